//! Tests of the reach and the size of faults.

use broker::time::Instant;
use plan::HostId;
use scenarios::model::FaultType;

use crate::fixture::*;

#[test]
fn a_fault_on_the_links_of_one_client_disturbs_only_that_client() {
    let mut trace = TraceBuilder::started(config());
    trace.fire("slow", FaultType::Link, &[CONSUMER]).wait(5_000);
    assert_eq!(trace.model().fault_free_since(&[HostId(PRODUCER)]), Some(Instant::ZERO));
    assert_eq!(trace.model().fault_free_since(&[HostId(CONSUMER)]), None);
    trace.heal("slow");
    assert_eq!(trace.model().fault_free_since(&[HostId(CONSUMER)]), Some(trace.at()));
}

#[test]
fn minor_faults_extend_bounds_until_their_sum_can_cause_a_timeout() {
    let config = config().with_fault("slow", "metadata_lag = 'broker(0)', for = '100us'");
    let mut trace = TraceBuilder::started(config);
    assert!(trace.model().fault_delay().is_zero());
    trace.fire("slow", FaultType::MetadataLag, &[0]);
    assert_eq!(trace.model().fault_free_since(&[]), Some(Instant::ZERO));
    assert_eq!(trace.model().fault_delay().as_micros(), 100);
    assert_eq!(trace.wait(2).register(0).model().fault_delay().as_micros(), 4_100);
    assert_eq!(trace.wait(1_000).register(0).model().fault_delay().as_micros(), 6_000);
    trace.fire("slow", FaultType::MetadataLag, &[1]);
    assert_eq!(trace.model().fault_free_since(&[]), None);
    assert_eq!([0, 1].map(|own| trace.model().is_disturbed(|host| host == HostId(own))), [false, true]);
}
