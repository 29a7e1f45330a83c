//! Tests of the coverage counters.

use broker::ids::NodeId;
use broker::io::ExitReason;
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{CrashMode, StopKind, WorldEvent};
use scenarios::model::FaultType;

use crate::fixture::*;

#[test]
fn events_are_counted() {
    let mut trace = TraceBuilder::started(config());
    trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2).ack(0, values(1..3)).poll(0, values(1..3));
    trace.elect(Some(0), 0, &[0]).elect(Some(1), 1, &[1]).elect(Some(1), 1, &[1, 2]);
    trace
        .truncate(0, 2, 0)
        .crash(0, CrashMode::Power)
        .crash(2, CrashMode::Process)
        .world(1, WorldEvent::Paused);
    trace.fire("f", FaultType::Partition, &[0]);
    let fault = "f".to_owned();
    let message = "Fetch response".to_owned();
    let from = HostId(0);
    let to = HostId(1);
    trace.world(1, WorldEvent::MessageHeld { fault: fault.clone(), message: message.clone(), from, to });
    trace.world(1, WorldEvent::MessageDropped { fault, message, from, to });
    for reason in [ExitReason::ControlledShutdown, ExitReason::fatal("disk failure")] {
        trace.world(0, WorldEvent::Stopped { kind: StopKind::Halt { reason } });
    }
    trace.client(CONSUMER, HistoryEvent::Referred { partition: partition(), replica: NodeId(1) });
    let coverage = trace.finish().coverage;
    let got: Vec<u64> = coverage.all().into_iter().map(|(_, count)| count).collect();
    assert_eq!(
        got,
        [1, 1, 1, 1, 2, 2, 2, 1, 1, 1, 1, 0, 1, 2, 1, 1, 0, 1, 1, 0, 0, 0, 0],
        "{:?}",
        coverage.all()
    );
}
