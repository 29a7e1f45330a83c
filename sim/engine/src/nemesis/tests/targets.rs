//! Tests of target resolution and of the cluster view.

use super::*;

#[test]
fn roles_are_resolved_when_the_fault_fires_and_pinned() {
    let mut fixture = Fixture::new(vec![
        fault("kill", at(10), crash(Target::Leader(orders(0)))),
        fault("back", at(20), FaultAction::Restart { target: Target::Bound("victim".into()) }),
    ]);
    fixture.lead(0, 2, &[0, 1, 2]);
    fixture.wait(11);
    fixture.lead(0, 1, &[0, 1]);
    assert_eq!(fixture.world.states[2], HostState::Down);
    fixture.wait(10);
    assert_eq!(fixture.fired(), [("kill", &[HostId(2)][..]), ("back", &[HostId(2)][..])]);
    assert_eq!(fixture.world.states[2], HostState::Up);
    assert_eq!(fixture.director.unfired(&fixture.view), []);
}

#[test]
fn faults_without_target_or_effect_are_reported() {
    let mut fixture = Fixture::new(vec![
        fault("headless", at(10), crash(Target::ActiveController)),
        fault("idle", at(10), FaultAction::Restart { target: Target::Broker(0) }),
    ]);
    fixture.wait(20);
    let reasons: Vec<_> =
        fixture.director.unfired(&fixture.view).into_iter().map(|unfired| unfired.reason).collect();
    assert_eq!(reasons, [UnfiredReason::NoTarget, UnfiredReason::NoEffect]);
}

#[test]
fn set_and_random_targets_resolve_to_the_right_hosts() {
    let plan = Plan::from_scenario(&scenario(), "", Seed(1)).unwrap();
    let fixture = Fixture::new(Vec::new());
    let hosts_of = |target: Target| {
        let mut rng = Seed(1).stream("test");
        resolve(&target, &plan, &fixture.view, &Bindings::new(), &mut rng)
    };
    let hosts = |ids: &[u32]| ids.iter().map(|id| HostId(*id)).collect::<Vec<_>>();
    let boxed = Box::new;
    assert_eq!(hosts_of(Target::Follower(orders(0))), hosts(&[1, 2]));
    assert_eq!(hosts_of(Target::Replica(orders(1), 2)), hosts(&[0]));
    assert_eq!(hosts_of(Target::PreferredLeader(orders(1))), hosts(&[1]));
    assert_eq!(hosts_of(Target::NonIsr(orders(0))), hosts(&[]));
    assert_eq!(hosts_of(Target::Leader(all_orders())), hosts(&[0, 1]));
    assert_eq!(
        hosts_of(Target::Minus(boxed(Target::Brokers), boxed(Target::Leader(orders(0))))),
        hosts(&[1, 2])
    );
    assert_eq!(
        hosts_of(Target::Intersection(boxed(Target::Rack("a".into())), boxed(Target::Broker(1)))),
        hosts(&[1])
    );
    assert_eq!(hosts_of(Target::Clients), hosts(&[4, 5]), "the verifier is not among them");
    assert_eq!(hosts_of(Target::ActiveController), hosts(&[]));
    let drawn = hosts_of(Target::Random { count: 2, of: boxed(Target::Brokers) });
    assert_eq!(drawn.len(), 2);
    assert_eq!(hosts_of(Target::Random { count: 9, of: boxed(Target::Brokers) }), hosts(&[0, 1, 2]));
}

#[test]
fn conditions_read_the_committed_state() {
    let plan = Plan::from_scenario(&scenario(), "", Seed(1)).unwrap();
    let mut fixture = Fixture::new(Vec::new());
    fixture.lead(0, 0, &[0, 2]);
    fixture.lead(1, -1, &[1]);
    let now = Instant(5 * SECOND);
    let is = |condition: Condition| {
        let view = &fixture.view;
        let bindings = &Bindings::new();
        ConditionContext { plan: &plan, view, bindings, events: &[], now }.holds(&condition)
    };
    use Compare::*;
    assert!(is(compare(Measure::IsrSize(orders(0)), Equal, Operand::Int(2))));
    assert!(is(compare(Measure::Isr(orders(0)), Equal, Operand::Set(vec![0, 2]))));
    assert!(is(compare(Measure::Leader(orders(1)), Equal, Operand::None)));
    assert!(!is(compare(Measure::Leader(orders(0)), Equal, Operand::None)));
    assert!(is(compare(Measure::Leader(orders(0)), Equal, Operand::Int(0))));
    assert!(!is(compare(Measure::Leader(orders(0)), NotEqual, Operand::Int(0))));
    assert!(is(compare(Measure::IsrSize(all_orders()), LessOrEqual, Operand::Int(2))));
    assert!(!is(compare(Measure::IsrSize(all_orders()), Equal, Operand::Int(2))), "a wildcard means all");
    assert!(is(compare(Measure::Time, GreaterOrEqual, Operand::Duration(Micros(5 * SECOND)))));
    assert!(
        !is(compare(Measure::IsrSize(orders(9)), NotEqual, Operand::Int(7))),
        "a missing operand gives false"
    );
    assert!(is(compare(Measure::State(Target::Brokers), Equal, Operand::State(NodeState::Running))));
    assert!(!is(Condition::AllIsrFull));
    assert!(is(Condition::Not(Box::new(Condition::And(vec![Condition::AllIsrFull])))));
}

#[test]
fn a_stale_controller_does_not_turn_the_view_back() {
    let mut fixture = Fixture::new(Vec::new());
    fixture.lead(0, 2, &[2]);
    let stale = fixture.offset - 1;
    let log = LogId { partition: TopicPartition::new("orders", 0), topic_id: TopicId::from_u128(7) };
    let state = PartitionSnapshot {
        leader: Some(NodeId(1)),
        leader_epoch: 1,
        partition_epoch: 0,
        replicas: vec![NodeId(0)],
        isr: vec![NodeId(1)],
        min_isr: 1,
        elr: vec![],
        last_known_elr: vec![],
        adding: vec![],
        removing: vec![],
        is_recovering: false,
    };
    let record = MetadataEvent::PartitionChanged { log, election: Election::Clean, state };
    fixture
        .observe(Some(HostId(1)), EventData::Node(Observation::MetadataCommitted { offset: stale, record }));
    assert_eq!(fixture.view.partition(&TopicPartition::new("orders", 0)).unwrap().leader, Some(NodeId(2)));
}

/// Node 0 learns that the record at this offset names these voters, and then how far the metadata log is
/// committed.
fn voters_named(fixture: &mut Fixture, offset: i64, voters: &[i32], committed: i64) {
    let voters = voters.iter().map(|id| NodeId(*id)).collect();
    fixture.observe(Some(HostId(0)), EventData::Node(Observation::VotersChanged { offset, voters }));
    let log = LogId::metadata();
    let to = committed;
    let moved = Observation::HighWatermark { log, from: 0, to, log_start: 0, log_end: to, leader: None };
    fixture.observe(Some(HostId(0)), EventData::Node(moved));
}

#[test]
fn voters_count_once_they_are_committed() {
    let two_left = compare(Measure::Voters, Compare::Equal, Operand::Set(vec![0, 2]));
    let mut fixture = Fixture::new(vec![fault("gone", when(two_left), crash(Target::Broker(0)))]);
    voters_named(&mut fixture, 40, &[0, 2], 40);
    assert_eq!(fixture.fired(), [], "the record at 40 is not below 40");
    voters_named(&mut fixture, 40, &[0, 2], 41);
    assert_eq!(fixture.fired().len(), 1);
    assert_eq!(fixture.view.voters(), [NodeId(0), NodeId(2)]);
}

#[test]
fn eligible_leader_replicas_are_read_from_the_registration() {
    let no_elr = compare(Measure::Elr(orders(0)), Compare::Equal, Operand::Set(Vec::new()));
    let mut fixture = Fixture::new(vec![fault("none", when(no_elr), crash(Target::Broker(0)))]);
    fixture.wait(1);
    assert_eq!(
        fixture.fired().len(),
        1,
        "Kafka says nothing of eligible replicas while the ISR is large enough"
    );
}
