//! Tests of triggers: at a time, periodically, on a condition, on an event, and after another fault.

use super::*;

#[test]
fn when_fires_once_and_in_the_same_event() {
    let shrunk = compare(Measure::IsrSize(orders(0)), Compare::Less, Operand::Int(3));
    let mut fixture = Fixture::new(vec![fault("kill", when(shrunk), crash(Target::Leader(orders(0))))]);
    fixture.wait(5);
    assert_eq!(fixture.fired(), []);
    fixture.lead(0, 1, &[1, 2]);
    assert_eq!(fixture.fired(), [("kill", &[HostId(1)][..])]);
    fixture.lead(0, 2, &[0, 1, 2]);
    fixture.lead(0, 2, &[2]);
    assert_eq!(fixture.fired().len(), 1);
}

#[test]
fn kip_98_the_last_stable_offset_lies_where_the_first_open_transaction_begins() {
    let is_open = Condition::Compare {
        left: Operand::Measure(Measure::LastStableOffset(orders(0), None)),
        op: Compare::Less,
        right: Operand::Measure(Measure::HighWatermark(orders(0), None)),
    };
    let mut fixture = Fixture::new(vec![fault("kill", when(is_open), crash(Target::Broker(1)))]);
    let undecided = |offset| Observation::FirstUndecided { log: log(0), offset };
    let moves = |from, to| Observation::HighWatermark {
        log: log(0),
        from,
        to,
        log_start: 0,
        log_end: 9,
        leader: None,
    };
    for data in [moves(0, 4), undecided(Some(4)), undecided(None), moves(4, 6), undecided(Some(6))] {
        fixture.observe(Some(HostId(0)), EventData::Node(data));
        assert_eq!(fixture.fired(), [], "nothing of a transaction is below the high watermark");
    }
    fixture.observe(Some(HostId(0)), EventData::Node(moves(6, 7)));
    assert_eq!(fixture.fired(), [("kill", &[HostId(1)][..])]);
}

#[test]
fn a_condition_that_comes_too_late_leaves_the_fault_unfired() {
    let shrunk = compare(Measure::IsrSize(orders(0)), Compare::Less, Operand::Int(3));
    let trigger = PlannedTrigger::When { condition: shrunk, once: true, within_us: Some(10 * SECOND) };
    let mut fixture = Fixture::new(vec![fault("kill", trigger, crash(Target::Broker(0)))]);
    fixture.wait(11);
    fixture.lead(0, 1, &[1]);
    assert_eq!(fixture.fired(), []);
    let unfired = fixture.director.unfired(&fixture.view);
    assert_eq!(unfired[0].reason, UnfiredReason::ConditionUnmet);
    assert_eq!(unfired[0].detail, "the trigger never fired: when isr_size(orders/0) < 3");
}

#[test]
fn after_waits_for_the_hold_to_be_over_and_then_for_its_condition() {
    let mut first = fault("first", at(10), crash(Target::Broker(0)));
    first.hold_us = Some(5 * SECOND);
    let acked = compare(Measure::AckedSince("first".into()), Compare::GreaterOrEqual, Operand::Int(50));
    let trigger =
        PlannedTrigger::After { fault: "first".into(), condition: Some(acked), once: true, within_us: None };
    let mut fixture = Fixture::new(vec![fault("second", trigger, crash(Target::Broker(1))), first]);
    fixture.ack(1_000);
    fixture.wait(12);
    fixture.ack(60);
    assert_eq!(fixture.fired().len(), 1, "the first one still holds");
    assert_eq!(fixture.world.states[0], HostState::Down);
    fixture.wait(4);
    assert_eq!(fixture.world.states[0], HostState::Up, "restarted by itself");
    assert_eq!(fixture.fired().len(), 2);
    assert!(fixture.events.contains(&WorldEvent::FaultHealed { id: "first".into(), n: 1 }));
}

#[test]
fn a_leader_that_was_just_killed_does_not_run_in_the_same_event() {
    let runs = compare(
        Measure::State(Target::Leader(orders(0))),
        Compare::Equal,
        Operand::State(NodeState::Running),
    );
    let after =
        PlannedTrigger::After { fault: "first".into(), condition: Some(runs), once: true, within_us: None };
    let leader = || crash(Target::Leader(orders(0)));
    let mut fixture = Fixture::new(vec![fault("first", at(10), leader()), fault("second", after, leader())]);
    fixture.wait(11);
    assert_eq!(fixture.fired(), [("first", &[HostId(0)][..])]);
    fixture.lead(0, 1, &[1, 2]);
    assert_eq!(fixture.fired()[1], ("second", &[HostId(1)][..]));
}

#[test]
fn every_fires_each_period_up_to_its_count() {
    let trigger = PlannedTrigger::Every { every_us: 10 * SECOND, jitter_us: SECOND, count: Some(3) };
    let mut pause = fault("doze", trigger, FaultAction::Pause { target: Target::Broker(0), bind: None });
    pause.hold_us = Some(2 * SECOND);
    let mut fixture = Fixture::new(vec![pause]);
    fixture.wait(9);
    assert_eq!(fixture.fired().len(), 0);
    fixture.wait(3);
    assert_eq!(fixture.fired().len(), 1);
    fixture.wait(70);
    assert_eq!(fixture.fired().len(), 3);
    assert_eq!(fixture.world.states[0], HostState::Up);
}

fn proposes(host: u32, partition: i32, from: &[i32], to: &[i32]) -> (Option<HostId>, EventData) {
    let nodes = |ids: &[i32]| ids.iter().map(|id| NodeId(*id)).collect();
    let log = LogId { partition: TopicPartition::new("orders", partition), topic_id: TopicId::from_u128(7) };
    let data = Observation::IsrProposed { log, leader_epoch: 1, from: nodes(from), to: nodes(to) };
    (Some(HostId(host)), EventData::Node(data))
}

#[test]
fn a_fault_fires_at_the_awaited_event() {
    let point = Point {
        point: "isr.shrink_proposed".into(),
        node: Some(Target::Leader(orders(0))),
        partition: Some(orders(0)),
        nth: 2,
    };
    let on = PlannedTrigger::On { point, after: None, from_us: None, within_us: None };
    let mut fixture = Fixture::new(vec![fault("kill", on, crash(Target::Leader(orders(0))))]);
    fixture.wait(1);
    let shrink = proposes(0, 0, &[0, 1, 2], &[0, 1]);
    fixture.observe(shrink.0, shrink.1.clone());
    for other in [
        proposes(1, 0, &[0, 1, 2], &[0, 1]),
        proposes(0, 1, &[0, 1, 2], &[0, 1]),
        proposes(0, 0, &[0, 1], &[0, 1, 2]),
    ] {
        fixture.observe(other.0, other.1);
        assert_eq!(fixture.fired(), [], "another node, another partition, another point");
    }
    fixture.observe(shrink.0, shrink.1.clone());
    assert_eq!(fixture.fired(), [("kill", &[HostId(0)][..])]);
    fixture.observe(shrink.0, shrink.1);
    assert_eq!(fixture.fired().len(), 1, "once");
}

#[test]
fn an_event_condition_holds_only_during_the_event() {
    let event = || {
        let point = Point { point: "isr.proposed".into(), node: None, partition: Some(orders(1)), nth: 1 };
        Condition::Event(point)
    };
    let shrunk = Condition::Compare {
        left: Operand::Measure(Measure::IsrSize(orders(0))),
        op: Compare::Less,
        right: Operand::Int(3),
    };
    let when = |condition, once| PlannedTrigger::When { condition, once, within_us: None };
    let mut fixture = Fixture::new(vec![
        fault("both", when(Condition::And(vec![event(), shrunk]), true), crash(Target::Broker(1))),
        fault("each", when(event(), false), FaultAction::Pause { target: Target::Broker(2), bind: None }),
        fault("on", at(3), FaultAction::Heal { heal: Heal::All }),
    ]);
    let (host, data) = proposes(0, 1, &[0, 1, 2], &[0, 1]);
    fixture.wait(1);
    fixture.observe(host, proposes(0, 0, &[0, 1, 2], &[0, 1]).1);
    assert_eq!(fixture.fired(), [], "another partition");
    fixture.observe(host, data.clone());
    assert_eq!(fixture.fired(), [("each", &[HostId(2)][..])]);
    fixture.lead(0, 0, &[0, 1]);
    fixture.wait(4);
    assert_eq!(fixture.fired().len(), 2, "the event is over when the ISR is smaller");
    fixture.observe(host, data);
    let fired: Vec<&str> = fixture.fired().iter().map(|(id, _)| *id).collect();
    assert_eq!(fired, ["each", "on", "both", "each"]);
}

#[test]
fn an_injection_point_before_the_start_time_is_ignored() {
    let point = Point { point: "isr.proposed".into(), node: None, partition: None, nth: 1 };
    let on = PlannedTrigger::On { point, after: None, from_us: Some(5_000_000), within_us: None };
    let mut fixture = Fixture::new(vec![fault("kill", on, crash(Target::Broker(1)))]);
    let (host, data) = proposes(0, 0, &[0, 1, 2], &[0, 1]);
    fixture.wait(4);
    fixture.observe(host, data.clone());
    assert_eq!(fixture.fired(), []);
    fixture.wait(2);
    assert_eq!(fixture.fired(), [], "its time alone is not enough");
    fixture.observe(host, data);
    assert_eq!(fixture.fired(), [("kill", &[HostId(1)][..])]);
}

/// A controller has committed that broker 1 is fenced.
fn fenced(fixture: &mut Fixture, host: u32, offset: i64) {
    let record = MetadataEvent::BrokerFenced { broker: NodeId(1) };
    fixture.observe(Some(HostId(host)), EventData::Node(Observation::MetadataCommitted { offset, record }));
}

#[test]
fn a_controller_replaying_its_log_triggers_no_fault() {
    let point = Point { point: "broker.fenced".into(), node: None, partition: None, nth: 2 };
    let on = PlannedTrigger::On { point, after: None, from_us: None, within_us: None };
    let mut fixture = Fixture::new(vec![fault("second", on, crash(Target::Broker(2)))]);
    fenced(&mut fixture, 0, 50);
    fenced(&mut fixture, 0, 50);
    assert_eq!(fixture.fired(), [], "it is the same record");
    fenced(&mut fixture, 0, 51);
    assert_eq!(fixture.fired()[0].0, "second");
}

#[test]
fn a_committed_record_counts_once_and_only_after_what_the_fault_waits_for() {
    let point = Point { point: "broker.fenced".into(), node: None, partition: None, nth: 1 };
    let on = PlannedTrigger::On { point, after: Some("first".into()), from_us: None, within_us: None };
    let mut fixture = Fixture::new(vec![
        fault("first", at(10), crash(Target::Broker(1))),
        fault("second", on, crash(Target::Broker(2))),
    ]);
    fixture.wait(5);
    fenced(&mut fixture, 0, 50);
    fixture.wait(6);
    assert_eq!(fixture.fired().len(), 1, "before the first fault it did not count");
    fenced(&mut fixture, 0, 51);
    assert_eq!(fixture.fired()[1].0, "second");
}
