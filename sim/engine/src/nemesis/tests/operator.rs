//! Tests of administrative actions: the operator's tasks, and how their results affect faults.

use super::*;
use crate::client::{AdminStep, AdminTask};

fn operate(operation: Operation) -> FaultAction {
    FaultAction::Operate { operation, refused: None }
}

fn elect(refused: Option<&str>) -> FaultAction {
    let operation = Operation::Elect { partition: orders(0), kind: ElectionKind::Preferred };
    FaultAction::Operate { operation, refused: refused.map(str::to_owned) }
}

fn after(id: &str) -> PlannedTrigger {
    PlannedTrigger::After { fault: id.to_owned(), condition: None, once: true, within_us: None }
}

fn report(fixture: &mut Fixture, fault: &str, refused: Option<&str>) {
    let refused = refused.map(str::to_owned);
    let event = HistoryEvent::Operated { fault: fault.to_owned(), n: 1, refused, message: None };
    fixture.observe(Some(HostId(0)), EventData::Client(event));
}

#[test]
fn operator_tasks_have_resolved_roles_and_complete_their_fault() {
    let to = Target::Random { count: 1, of: Box::new(Target::Follower(orders(0))) };
    let action = operate(Operation::MoveLeader { partition: orders(0), to });
    let next = FaultAction::Pause { target: Target::Broker(1), bind: None };
    let mut fixture = Fixture::new(vec![fault("move", at(10), action), fault("next", after("move"), next)]);
    fixture.wait(20);
    assert_eq!(fixture.fired(), [("move", &[HostId(0)][..])], "the old leader's machine");
    let [AdminTask { fault, n: 1, steps }] = &fixture.world.tasks[..] else {
        panic!("{:?}", fixture.world.tasks)
    };
    assert_eq!(fault, "move");
    let [AdminStep::Reassign { replicas, .. }, AdminStep::AwaitReplicas { .. }, AdminStep::Elect { .. }] =
        &steps[..]
    else {
        panic!("{steps:?}")
    };
    assert!(replicas == &[1, 0, 2] || replicas == &[2, 0, 1], "{replicas:?}");
    report(&mut fixture, "move", None);
    assert_eq!(fixture.fired().len(), 2, "the next fault waits for the admin response");
    assert_eq!(fixture.director.unfired(&fixture.view), []);
}

#[test]
fn a_broker_that_holds_no_replica_takes_the_place_of_the_preferred_leader() {
    let action = operate(Operation::MoveLeader { partition: orders(0), to: Target::Broker(0) });
    let mut fixture = Fixture::new(vec![fault("move", at(10), action)]);
    fixture.lead(0, 0, &[0, 1, 2]);
    fixture.wait(11);
    let steps = &fixture.world.tasks[0].steps;
    assert!(matches!(steps[..], [AdminStep::Elect { is_needed: false, .. }]), "it is preferred: {steps:?}");
}

#[test]
fn a_refusal_leaves_the_fault_without_effect_unless_it_was_expected() {
    let faults = vec![
        fault("plain", at(10), elect(None)),
        fault("expected", at(10), elect(Some("ELECTION_NOT_NEEDED"))),
        fault("accepted", at(10), elect(Some("ELECTION_NOT_NEEDED"))),
        fault("other", at(10), elect(Some("ELECTION_NOT_NEEDED"))),
        fault("slow", at(10), elect(None)),
    ];
    let mut fixture = Fixture::new(faults);
    fixture.wait(11);
    report(&mut fixture, "plain", Some("ELECTION_NOT_NEEDED"));
    report(&mut fixture, "expected", Some("ELECTION_NOT_NEEDED"));
    report(&mut fixture, "accepted", None);
    report(&mut fixture, "other", Some("NOT_CONTROLLER"));
    let unfired = fixture.director.unfired(&fixture.view);
    let message: Vec<(&str, UnfiredReason)> =
        unfired.iter().map(|fault| (fault.id.as_str(), fault.reason)).collect();
    let refused = UnfiredReason::Rejected;
    let wanted =
        [("plain", refused), ("accepted", refused), ("other", refused), ("slow", UnfiredReason::Unfinished)];
    assert_eq!(message, wanted);
    assert!(unfired[1].detail.contains("operation succeeded"), "{}", unfired[1].detail);
}

#[test]
fn a_run_does_not_settle_while_an_operator_task_is_pending() {
    let again = operate(Operation::RecreateTopic { topic: "orders".into() });
    let mut fixture = Fixture::new(vec![fault("again", at(110), again)]);
    fixture.take_over();
    fixture.wait(150);
    assert!(!fixture.world.is_ended);
    report(&mut fixture, "again", None);
    fixture.has_controller();
    fixture.wait(1);
    assert!(fixture.world.is_ended && fixture.director.is_settled());
}

#[test]
fn a_standby_broker_stays_down_until_a_fault_starts_it() {
    let back = FaultAction::Restart { target: Target::Broker(2) };
    for (faults, state) in [(vec![], HostState::Down), (vec![fault("grow", at(10), back)], HostState::Up)] {
        let mut fixture = Fixture::with_standby(faults, HostId(2));
        fixture.wait(125);
        assert_eq!(fixture.world.state(HostId(2)), state);
        fixture.view.state.refresh_host_states(|host| fixture.world.state(host));
        let is_new = if state == HostState::Up { NodeState::Fenced } else { NodeState::Down };
        assert_eq!(fixture.view.state(HostId(2)), is_new, "in the very event of its start");
        fixture.observe(Some(HostId(2)), EventData::World(WorldEvent::Started { incarnation: 0 }));
        assert_eq!(fixture.view.state(HostId(2)), NodeState::Fenced);
    }
}

/// Returns the steps of one operation and the affected hosts; `None` if it has no target.
fn order(operation: Operation) -> Option<(Vec<AdminStep>, Vec<HostId>)> {
    let mut fixture = Fixture::new(vec![fault("order", at(10), operate(operation))]);
    fixture.wait(20);
    let targets = fixture.fired().first().map(|(_, targets)| targets.to_vec())?;
    Some((fixture.world.tasks.first()?.steps.clone(), targets))
}

#[test]
fn records_are_deleted_from_each_matching_partition() {
    let partition = PartitionRef { topic: "orders".into(), partition: PartitionIndex::All };
    let (steps, targets) = order(Operation::DeleteRecords { partition, before: -1 }).expect("it exists");
    let below = |partition| AdminStep::DeleteRecords { topic: "orders".into(), partition, before: -1 };
    assert_eq!((steps, targets), (vec![below(0), below(1)], vec![HostId(0), HostId(1)]), "their leaders");
    assert_eq!(order(Operation::DeleteRecords { partition: orders(9), before: 5 }), None);
}

#[test]
fn a_rejection_is_reported_with_the_error_message() {
    let mut fixture = Fixture::new(vec![fault("plain", at(10), elect(None))]);
    fixture.wait(11);
    let refused = Some("INVALID_REQUEST".to_owned());
    let description = Some("Not that one.".to_owned());
    let event = HistoryEvent::Operated { fault: "plain".to_owned(), n: 1, refused, message: description };
    fixture.observe(Some(HostId(0)), EventData::Client(event));
    let unfired = fixture.director.unfired(&fixture.view);
    assert_eq!(unfired[0].detail, "the cluster rejected the operation: INVALID_REQUEST (Not that one.)");
}

#[test]
fn node_operations_use_node_ids() {
    let topic = "orders".to_owned();
    let count = 6;
    let (steps, _) = order(Operation::AddPartitions { topic: topic.clone(), count: 6 }).expect("it exists");
    assert_eq!(steps, [AdminStep::AddPartitions { topic, count }]);
    let unregister = |target| order(Operation::Unregister { target });
    let gone = (vec![AdminStep::Unregister { broker: 1 }], vec![HostId(1)]);
    assert_eq!(unregister(Target::Broker(1)), Some(gone));
    assert_eq!(unregister(Target::Clients), None, "they are no brokers");
    let voters = |target| order(Operation::RemoveVoter { target });
    assert_eq!(voters(Target::Clients), None, "they are no controllers");
    let (steps, targets) = voters(Target::Controllers).expect("there are some");
    assert!(matches!(steps[0], AdminStep::RemoveVoter { controller: 0 }), "{steps:?}");
    assert_eq!(steps.len(), targets.len());
    let (steps, _) = order(Operation::AddVoter { target: Target::Controllers }).expect("there are some");
    let AdminStep::AddVoter { controller: 0, host, port: 9093 } = &steps[0] else { panic!("{steps:?}") };
    assert!(!host.is_empty());
}

/// If it were restarted earlier, the operator's retry would unregister it again.
#[test]
fn an_unregistered_broker_is_restarted_after_the_operator_has_the_response() {
    let action = operate(Operation::Unregister { target: Target::Broker(1) });
    let mut fixture = Fixture::new(vec![fault("gone", at(119), action)]);
    fixture.wait(121);
    assert_eq!(fixture.phases().last(), Some(&"settle"));
    fixture.observe(Some(HostId(1)), EventData::Node(Observation::BrokerReplaced));
    assert_eq!(fixture.world.crashed, []);
    report(&mut fixture, "gone", None);
    assert_eq!(fixture.world.crashed.first(), Some(&HostId(1)));
    let is_back = WorldEvent::FaultHealed { id: "gone".to_owned(), n: 1 };
    assert!(fixture.events.contains(&is_back), "the restart is recorded as a heal");
}
