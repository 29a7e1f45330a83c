//! Tests of the clocks of hosts.

use broker::time::Instant;
use plan::HostId;
use scenarios::model::FaultType;

use crate::fixture::*;

#[test]
fn a_clock_has_only_the_error_of_its_own_faults_so_far() {
    let config = config()
        .with_fault("jump", "clock = { target = 'broker(0)', jump = '60s' }")
        .with_fault("stop", "clock = { target = 'broker(0)', freeze = true }");
    let mut trace = TraceBuilder::started(config);
    trace.fire("jump", FaultType::Clock, &[0]).fire("stop", FaultType::Clock, &[0]).wait(9_999).heal("stop");
    let healed = trace.at();
    let model = trace.wait(5_000).register(1).model();
    assert_eq!([0, 1].map(|host| model.wall_clock_ms(HostId(host)) - model.now().as_unix_ms()), [50_000, 0]);
    assert_eq!(model.nodes_clock_loss().as_secs(), 10);
    let errors =
        [Instant::ZERO, healed].map(|since| model.coordinator_clock_error("orders", "id", since).as_secs());
    assert_eq!(errors, [60, 0], "a period after the faults is measured correctly");
}
