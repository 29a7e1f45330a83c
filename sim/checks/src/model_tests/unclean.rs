//! Tests of the settings that allow an unclean election.

use plan::trace::CrashMode;
use scenarios::model::{AlterTarget, Operation};

use crate::fixture::*;

/// Runs a trace in which the only ISR member crashes with two acknowledged records, and another broker is
/// elected.
fn lost(before: impl FnOnce(&mut TraceBuilder)) -> (Outcome, Outcome) {
    let mut config = config().with_fault("force", "elect = { partition = 'orders/0', kind = 'unclean' }");
    let topic = |name: &str| AlterTarget::Topic(name.to_owned());
    for (id, whose) in [
        ("on", topic("orders")),
        ("off", topic("orders")),
        ("other", topic("other")),
        ("default", AlterTarget::Brokers),
    ] {
        let values = [("unclean.leader.election.enable".to_owned(), (id != "off").to_string())];
        config = config.with_operation(id, Operation::Alter { whose, config: values.into() });
    }
    let mut trace = TraceBuilder::started(config);
    trace.elect(Some(0), 0, &[0]).write(0, &[], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
    trace.ack(0, values(1..3)).crash(0, CrashMode::Process);
    before(&mut trace);
    trace.elect(Some(1), 1, &[1]).lead(1, 1, 0);
    let checks = trace.finish().findings;
    let of = |name: &str| checks.iter().find(|check| check.check == name).map(|check| check.outcome());
    (of("isr-legal").expect("it exists"), of("acked-writes-durable").expect("it exists"))
}

fn commit_enabled(trace: &mut TraceBuilder) {
    trace.commit_setting("unclean.leader.election.enable", Some("true"));
}

#[test]
fn unclean_elections_enabled_at_runtime_are_explained() {
    let labeled = (Outcome::Held, Outcome::Harm);
    let forbidden = (Outcome::Violated, Outcome::Violated);
    assert_eq!(lost(|_| ()), forbidden);
    assert_eq!(lost(|trace| commit_enabled(trace.fire_admin_fault("on"))), labeled);
    assert_eq!(lost(|trace| _ = trace.operate("other")), forbidden);
    assert_eq!(lost(|trace| _ = trace.operate("default")), labeled);
    assert_eq!(lost(commit_enabled), forbidden, "not requested");
    assert_eq!(lost(|trace| _ = trace.operate("default").operate("off")), forbidden);
}

#[test]
fn a_requested_unclean_election_is_allowed_until_its_response() {
    let labeled = (Outcome::Held, Outcome::Harm);
    assert_eq!(lost(|trace| _ = trace.fire_admin_fault("force")), labeled);
    assert_eq!(
        lost(|trace| _ = trace.fire_admin_fault("force").operate("force")),
        labeled,
        "the second is pending"
    );
    assert_eq!(lost(|trace| _ = trace.operate("force")).0, Outcome::Violated);
}
