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

fn fire(trace: &mut TraceBuilder, n: u32, target: u32) {
    let (id, targets) = ("slow".to_owned(), vec![HostId(target)]);
    trace.event(
        None,
        EventData::World(WorldEvent::FaultFired {
            id,
            n,
            kind: FaultType::Link,
            what: String::new(),
            targets,
        }),
    );
}

#[test]
fn minor_faults_extend_bounds_until_their_sum_can_cause_a_timeout() {
    let mut config = config();
    config.minor_faults.insert("slow".to_owned(), config.harmless_delay * 2 / 3);
    let mut trace = TraceBuilder::started(config);
    assert!(trace.model().fault_delay().is_zero());
    fire(&mut trace, 1, 0);
    assert_eq!(trace.model().fault_free_since(&[]), Some(Instant::ZERO));
    assert!(!trace.model().fault_delay().is_zero());
    fire(&mut trace, 2, 1);
    assert_eq!(trace.model().fault_free_since(&[]), None);
    assert_eq!([0, 1].map(|own| trace.model().is_disturbed(|host| host == HostId(own))), [false, true]);
}
