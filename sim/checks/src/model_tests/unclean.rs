//! Tests of the settings that allow an unclean election.

use broker::trace::{ConfigResource, MetadataEvent};
use plan::history::HistoryEvent;
use plan::trace::{CrashMode, EventData, WorldEvent};
use scenarios::model::{AlterTarget, FaultType};

use crate::CheckResult;
use crate::fixture::*;

/// Runs a trace in which the only ISR member crashes with two acknowledged records, and another broker is
/// elected.
fn lost(before: impl FnOnce(&mut TraceBuilder)) -> (CheckResult, CheckResult) {
    let mut config = config().with_change(
        AlterTarget::Topic("orders".to_owned()),
        "unclean.leader.election.enable",
        "true",
    );
    config.unclean_requests.insert("force".to_owned(), "orders".to_owned());
    let mut trace = TraceBuilder::started(config);
    trace.elect(Some(0), 0, &[0]).write(0, &[], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
    trace.ack(0, values(1..3)).crash(0, CrashMode::Process);
    before(&mut trace);
    trace.elect(Some(1), 1, &[1]).lead(1, 1, 0);
    let checks = trace.finish().findings;
    let of = |name: &str| checks.iter().find(|check| check.check == name).map(|check| check.result);
    (of("isr-legal").expect("it exists"), of("acked-writes-durable").expect("it exists"))
}

fn set(trace: &mut TraceBuilder, resource: &ConfigResource, value: &str) {
    trace.fire_admin_fault(CONFIGURE);
    commit_setting(trace, resource, value);
}

fn commit_setting(trace: &mut TraceBuilder, resource: &ConfigResource, value: &str) {
    trace.commit_metadata(MetadataEvent::ConfigChanged {
        resource: resource.to_owned(),
        name: "unclean.leader.election.enable".to_owned(),
        value: Some(value.to_owned()),
    });
}

#[test]
fn unclean_elections_enabled_at_runtime_are_permitted() {
    let permitted = (CheckResult::Held, CheckResult::PermittedLoss);
    let forbidden = (CheckResult::Violated, CheckResult::Violated);
    assert_eq!(lost(|_| ()), forbidden);
    assert_eq!(lost(|trace| set(trace, &ConfigResource::Topic("orders".into()), "true")), permitted);
    assert_eq!(lost(|trace| set(trace, &ConfigResource::Topic("other".into()), "true")), forbidden);
    assert_eq!(lost(|trace| set(trace, &ConfigResource::Brokers, "true")), permitted);
    assert_eq!(
        lost(|trace| commit_setting(trace, &ConfigResource::Topic("orders".into()), "true")),
        forbidden,
        "not requested"
    );
    let off_again = |trace: &mut TraceBuilder| {
        set(trace, &ConfigResource::Brokers, "true");
        set(trace, &ConfigResource::Topic("orders".into()), "false");
    };
    assert_eq!(lost(off_again), forbidden);
}

#[test]
fn a_requested_unclean_election_is_allowed_until_its_response() {
    let request = |trace: &mut TraceBuilder, n: u32| {
        let (id, kind) = ("force".to_owned(), FaultType::Elect);
        let fired = WorldEvent::FaultFired { id, n, kind, what: String::new(), targets: Vec::new() };
        trace.event(None, EventData::World(fired));
    };
    let permitted = (CheckResult::Held, CheckResult::PermittedLoss);
    assert_eq!(lost(|trace| request(trace, 1)), permitted);
    let again = |trace: &mut TraceBuilder| {
        request(trace, 1);
        request(trace, 2);
        trace.client(
            PRODUCER,
            HistoryEvent::Operated { fault: "force".to_owned(), n: 1, refused: None, message: None },
        );
    };
    assert_eq!(lost(again), permitted);
    let too_late = |trace: &mut TraceBuilder| {
        request(trace, 1);
        trace.client(
            PRODUCER,
            HistoryEvent::Operated { fault: "force".to_owned(), n: 1, refused: None, message: None },
        );
    };
    assert_eq!(lost(too_late).0, CheckResult::Violated);
}
