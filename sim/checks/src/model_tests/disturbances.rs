//! Tests of the reach and the size of faults.

use broker::time::Instant;
use plan::HostId;
use plan::trace::{EventData, WorldEvent};
use scenarios::model::FaultType;

use crate::fixture::*;

#[test]
fn a_fault_on_the_links_of_one_client_disturbs_only_that_client() {
    let mut trace = TraceBuilder::started(config());
    let (id, kind, description) = ("slow".to_owned(), FaultType::Link, String::new());
    let fired = WorldEvent::FaultFired {
        id: id.clone(),
        n: 1,
        kind,
        what: description,
        targets: vec![HostId(CONSUMER)],
    };
    trace.event(None, EventData::World(fired)).wait(5_000);
    assert_eq!(trace.model().fault_free_since(&[HostId(PRODUCER)]), Some(Instant::ZERO));
    assert_eq!(trace.model().fault_free_since(&[HostId(CONSUMER)]), None);
    trace.event(None, EventData::World(WorldEvent::FaultHealed { id, n: 1 }));
    assert_eq!(trace.model().fault_free_since(&[HostId(CONSUMER)]), Some(trace.at()));
}
