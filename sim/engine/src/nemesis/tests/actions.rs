//! Tests of the effects of faults on links, messages and machines.

use super::*;
use broker::io::ExitReason;

#[test]
fn inert_faults_are_reported_as_having_no_effect() {
    let mut fixture = Fixture::with(vec![fault("kill", at(10), crash(Target::Broker(0)))], true);
    fixture.wait(20);
    assert_eq!(fixture.fired(), []);
    assert_eq!(fixture.world.state(HostId(0)), HostState::Up);
    assert_eq!(fixture.director.unfired(&fixture.view)[0].reason, UnfiredReason::NoEffect);
}

fn partition(shape: PartitionShape) -> FaultAction {
    FaultAction::Partition { shape, one_way: None, links: Links::All, bind: None }
}

#[test]
fn a_network_partition_is_directed_and_heals_independently() {
    let isolate = |id: &str, one_way, links| {
        let shape = PartitionShape::Isolate { isolate: Target::Broker(0), from: Some(Target::Brokers) };
        fault(id, at(10), FaultAction::Partition { shape, one_way, links, bind: None })
    };
    let mut fixture = Fixture::new(vec![
        isolate("in", Some(Direction::Inbound), Links::Replication),
        isolate("both", None, Links::All),
        fault("undo", at(20), FaultAction::Heal { heal: Heal::Faults(vec!["both".into()]) }),
    ]);
    fixture.wait(11);
    assert_eq!(fixture.world.cuts.len(), 3);
    assert_eq!(fixture.world.cuts[0].1.from, [HostId(1), HostId(2)]);
    assert_eq!(fixture.world.cuts[0].1.to, [HostId(0)]);
    fixture.wait(10);
    assert_eq!(fixture.world.cuts.len(), 1);
    assert_eq!(fixture.world.cuts[0].1.classes, [crate::world::TrafficClass::Replication]);
}

#[test]
fn brokers_can_be_partitioned_from_each_other() {
    let shape = PartitionShape::Isolate { isolate: Target::Brokers, from: Some(Target::Brokers) };
    let action = FaultAction::Partition { shape, one_way: None, links: Links::Replication, bind: None };
    let mut fixture = Fixture::new(vec![fault("cut", at(10), action)]);
    fixture.wait(11);
    assert_eq!(fixture.world.cuts.len(), 1);
    assert_eq!(fixture.world.cuts[0].1.from, fixture.world.cuts[0].1.to);
}

#[test]
fn groups_bridges_and_rings_block_the_expected_links() {
    let cuts = |shape: PartitionShape| {
        let mut fixture = Fixture::new(vec![fault("cut", at(1), partition(shape))]);
        fixture.wait(2);
        let pairs = fixture.world.cuts.iter().map(|(_, cut)| (cut.from.clone(), cut.to.clone()));
        (pairs.collect::<Vec<_>>(), fixture.director.unfired(&fixture.view).len())
    };
    let only = |id| vec![HostId(id)];
    let groups = vec![Target::Broker(0), Target::Broker(1), Target::Broker(2)];
    let (pairs, _) = cuts(PartitionShape::Groups(groups));
    assert_eq!(pairs.len(), 6, "each pair, both ways");
    let (pairs, _) = cuts(PartitionShape::Bridge { bridge: Target::Broker(1) });
    assert!(pairs.contains(&(only(0), only(2))) && pairs.contains(&(only(2), only(0))), "{pairs:?}");
    assert!(pairs.iter().all(|(from, to)| !from.contains(&HostId(1)) && !to.contains(&HostId(1))));
    let all_hosts = Target::Union(Box::new(Target::Brokers), Box::new(Target::Clients));
    let (pairs, _) = cuts(PartitionShape::Ring { ring: all_hosts });
    assert!(!pairs.contains(&(only(0), only(1))) && pairs.contains(&(only(0), only(2))), "{pairs:?}");
    assert_eq!(
        cuts(PartitionShape::Ring { ring: Target::Brokers }),
        (Vec::new(), 1),
        "three are a ring already"
    );
}

#[test]
fn resets_name_both_ends() {
    let node = LinkScope::Node { target: Target::Broker(0) };
    let between = LinkScope::Between { one: Target::Broker(1), other: Target::Broker(2) };
    let mut fixture = Fixture::new(vec![
        fault("reset", at(1), FaultAction::Reset { scope: node }),
        fault("half", at(2), FaultAction::HalfOpen { scope: between }),
    ]);
    fixture.wait(3);
    assert_eq!(fixture.world.resets[1], (vec![HostId(1)], vec![HostId(2)], false));
    let (from, to, notifies_peer) = &fixture.world.resets[0];
    assert!(*notifies_peer && *from == vec![HostId(0)] && !to.contains(&HostId(0)) && to.len() > 2);
}

fn hold(from: Option<Target>, nth: Option<u32>) -> FaultAction {
    let message = Message { api: "AlterPartition".into(), key: 56, is_response: true };
    FaultAction::Hold { what: MessageFilter { message, from, to: None, nth }, bind: Some("held".into()) }
}

#[test]
fn a_hold_fires_only_if_it_intercepts_a_message_and_ends_after_its_duration() {
    let mut stall = fault("stall", at(10), hold(Some(Target::Leader(orders(0))), Some(2)));
    stall.hold_us = Some(5 * SECOND);
    let caught = compare(Measure::Caught("stall".into()), Compare::GreaterOrEqual, Operand::Int(1));
    let kill = fault("kill", when(caught), crash(Target::Bound("held".into())));
    let mut fixture = Fixture::new(vec![stall, kill]);
    fixture.wait(11);
    let rule = fixture.world.intercepts[0].1.clone();
    assert_eq!((rule.api_key, rule.is_response, rule.nth), (56, true, Some(2)));
    assert_eq!((rule.from, rule.to), (Some(vec![HostId(0)]), None));
    let unfired = fixture.director.unfired(&fixture.view);
    assert_eq!(unfired[0].reason, UnfiredReason::NoEffect);
    let data = WorldEvent::MessageHeld {
        fault: "stall".into(),
        message: "AlterPartition response".into(),
        from: HostId(0),
        to: HostId(1),
    };
    fixture.observe(Some(HostId(1)), EventData::World(data));
    assert_eq!(fixture.fired()[1], ("kill", &[HostId(0)][..]), "at the very event");
    assert_eq!(fixture.director.unfired(&fixture.view), []);
    fixture.wait(5);
    assert!(fixture.world.intercepts.is_empty());
}

#[test]
fn fence_and_lag_aim_at_brokers_only_and_count_as_isolation() {
    let lag = FaultAction::MetadataLag { target: Target::Broker(1), bind: None };
    let fence = |target| FaultAction::Fence { target, bind: None };
    let mut second = fault("second", at(12), fence(Target::Broker(2)));
    second.is_chaos = true;
    let mut fixture = Fixture::new(vec![
        fault("client", at(9), fence(Target::Clients)),
        fault("lag", at(10), lag),
        fault("fence", at(11), fence(Target::Broker(1))),
        second,
    ]);
    fixture.wait(13);
    let rules: Vec<_> = fixture.world.intercepts.iter().map(|(_, rule)| rule.clone()).collect();
    assert_eq!(rules.len(), 2, "the third broker may not be lost as well");
    assert_eq!((rules[0].api_key, rules[0].to.clone()), (1, Some(vec![HostId(1)])));
    assert_eq!((rules[1].api_key, rules[1].from.clone()), (63, Some(vec![HostId(1)])));
    assert_eq!(fixture.director.unfired(&fixture.view)[0].reason, UnfiredReason::NoTarget);
    assert_eq!(fixture.director.skipped(), 1);
}

#[test]
fn a_machine_that_shuts_down_boots_again_when_its_time_is_over_and_it_is_down() {
    let mut leave = fault("leave", at(10), FaultAction::Shutdown { target: Target::Broker(0), bind: None });
    leave.hold_us = Some(5 * SECOND);
    let mut fixture = Fixture::new(vec![leave]);
    fixture.wait(11);
    assert_eq!((fixture.world.notified.clone(), fixture.world.states[0]), (vec![HostId(0)], HostState::Up));
    fixture.wait(5);
    assert_eq!(fixture.world.states[0], HostState::Up, "shutdown takes time");
    fixture.world.states[0] = HostState::Down;
    let reason = ExitReason::ControlledShutdown;
    fixture
        .observe(Some(HostId(0)), EventData::World(WorldEvent::Stopped { kind: StopKind::Halt { reason } }));
    assert_eq!(fixture.world.states[0], HostState::Up, "as soon as it is down");
    assert_eq!(fixture.director.unfired(&fixture.view), []);
}

fn rolling(mode: RollingMode) -> FaultAction {
    let gap = Micros::from_secs(5);
    let down = Micros::from_secs(1);
    FaultAction::RollingRestart {
        release: None,
        target: Target::Brokers,
        mode,
        gap,
        down,
        replace_with: None,
        surge: false,
        await_ready: false,
        await_min_isr: false,
    }
}

/// Commits a broker's registration and fencing state.
fn is_known(fixture: &mut Fixture, broker: i32, is_fenced: bool) {
    fixture.offset += 1;
    let offset = fixture.offset;
    let broker = NodeId(broker);
    let record = if is_fenced {
        MetadataEvent::BrokerRegistered { broker, broker_epoch: offset }
    } else {
        MetadataEvent::BrokerUnfenced { broker }
    };
    fixture.observe(Some(HostId(0)), EventData::Node(Observation::MetadataCommitted { offset, record }));
}

#[test]
fn a_rolling_restart_waits_for_each_broker_to_be_back_in_service() {
    let roll = fault("roll", at(10), rolling(RollingMode::Process));
    let after = PlannedTrigger::After { fault: "roll".into(), condition: None, once: true, within_us: None };
    let mut fixture = Fixture::new(vec![roll, fault("after", after, crash(Target::Broker(0)))]);
    for broker in 0..3 {
        is_known(&mut fixture, broker, true);
        is_known(&mut fixture, broker, false);
    }
    fixture.wait(10);
    for broker in 0..3_usize {
        let down =
            |fixture: &Fixture| fixture.world.states.iter().position(|state| *state == HostState::Down);
        assert_eq!(down(&fixture), Some(broker), "one at a time");
        fixture.wait(1);
        assert_eq!(down(&fixture), None);
        let host = Some(HostId(broker as u32));
        fixture.observe(host, EventData::World(WorldEvent::Started { incarnation: 1 }));
        fixture.wait(20);
        assert_eq!(down(&fixture), None, "no other broker stops before this one is back");
        is_known(&mut fixture, broker as i32, true);
        is_known(&mut fixture, broker as i32, false);
        fixture.wait(4);
        assert_eq!(fixture.fired().len(), 1);
        fixture.wait(1);
    }
    assert_eq!(fixture.fired()[1].0, "after", "it completes with the last one");
}

#[test]
fn healing_cancels_a_rolling_restart_and_leaves_no_broker_down() {
    let heal = FaultAction::Heal { heal: Heal::Faults(vec!["roll".into()]) };
    let mut fixture =
        Fixture::new(vec![fault("roll", at(10), rolling(RollingMode::Power)), fault("stop", at(11), heal)]);
    fixture.wait(60);
    assert_eq!(fixture.fired().len(), 2);
    assert!(fixture.world.states.iter().all(|state| *state == HostState::Up));
    assert_eq!(fixture.director.unfired(&fixture.view), []);
}
