//! Randomized tests of the metadata quorum under faults: reordering, message loss, timeouts of calls that did
//! execute, crashes and power failures. The invariants of `checks.rs` must hold after every step. Once the
//! faults stop, a leader must be elected within a bounded time and an append must commit on all nodes.
//! `defects.rs` enables the quorum's historic bugs.

mod checks;
mod defects;
mod hostile;
mod world;

use kafkasim_broker::UnsyncedData;
use kafkasim_broker::defects::Defect;
use kafkasim_broker::ids::NodeId;
use kafkasim_broker::time::Duration;
use kafkasim_broker::wire::{ErrorCode, Response};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use world::World;

#[derive(Debug, Clone)]
enum Step {
    Deliver(usize),
    Lose(usize),
    DeliverAndTimeOut(usize),
    Sync(usize, Option<usize>),
    Tick(usize),
    Append(usize),
    Crash(usize),
    PowerLoss(usize, u64),
    Boot(usize),
    Resign(usize),
    Snapshot(usize),
    BlockLink(usize, usize),
    Isolate(usize),
    Heal,
    AddVoter(usize),
    RemoveVoter(usize),
    RunWithoutFaults(u64),
}

fn step() -> impl Strategy<Value = Step> {
    let n = 0usize..1000;
    prop_oneof![
        40 => n.clone().prop_map(Step::Deliver),
        4 => n.clone().prop_map(Step::Lose),
        4 => n.clone().prop_map(Step::DeliverAndTimeOut),
        12 => n.clone().prop_map(|node| Step::Sync(node, None)),
        8 => (n.clone(), n.clone()).prop_map(|(node, k)| Step::Sync(node, Some(k))),
        14 => n.clone().prop_map(Step::Tick),
        10 => n.clone().prop_map(Step::Append),
        1 => n.clone().prop_map(Step::Crash),
        2 => (n.clone(), any::<u64>()).prop_map(|(node, rng)| Step::PowerLoss(node, rng)),
        6 => n.clone().prop_map(Step::Boot),
        1 => n.clone().prop_map(Step::Resign),
        3 => n.clone().prop_map(Step::Snapshot),
        1 => (n.clone(), n.clone()).prop_map(|(from, to)| Step::BlockLink(from, to)),
        1 => n.prop_map(Step::Isolate),
        2 => Just(Step::Heal),
        3 => (1u64..3000).prop_map(Step::RunWithoutFaults),
    ]
}

/// Generates a random step that may also add or remove a voter.
fn changing_step() -> impl Strategy<Value = Step> {
    let n = 0usize..1000;
    prop_oneof![
        18 => step(),
        1 => n.clone().prop_map(Step::AddVoter),
        1 => n.prop_map(Step::RemoveVoter),
    ]
}

fn apply(world: &mut World, step: &Step) {
    let nodes = world.nodes();
    let node = |k: &usize| nodes[k % nodes.len()];
    let flights = world.in_flight();
    match step {
        Step::Deliver(_) | Step::Lose(_) | Step::DeliverAndTimeOut(_) if flights == 0 => {}
        Step::Deliver(k) => world.deliver(k % flights),
        Step::Lose(k) => world.lose(k % flights),
        Step::DeliverAndTimeOut(k) => world.deliver_and_time_out(k % flights),
        Step::Sync(k, which) => world.sync(node(k), *which),
        Step::Tick(k) => world.tick(node(k)),
        Step::Append(k) => {
            let leader = world.leader();
            let at = if k % 2 == 0 { leader.unwrap_or(node(k)) } else { node(k) };
            world.append(at);
        }
        Step::Crash(k) => world.crash(node(k), None),
        Step::PowerLoss(k, seed) => {
            world.crash(node(k), Some(UnsyncedData::Random(&mut ChaCha8Rng::seed_from_u64(*seed))))
        }
        Step::Boot(k) => world.boot(node(k)),
        Step::Resign(k) => world.resign(node(k)),
        Step::AddVoter(k) | Step::RemoveVoter(k) => {
            let controllers = world.controllers();
            let requested = match world.leader() {
                Some(leader) if k % 4 > 0 => leader,
                _ => node(k),
            };
            let voter = controllers[k / 7 % controllers.len()];
            match step {
                Step::AddVoter(_) => world.add_voter(requested, voter),
                _ => world.remove_voter(requested, voter),
            }
        }
        Step::Snapshot(k) => world.snapshot(node(k)),
        Step::BlockLink(from, to) => world.block(node(from), node(to)),
        Step::Isolate(k) => world.isolate(node(k)),
        Step::Heal => world.heal_links(),
        Step::RunWithoutFaults(ms) => world.run_for(Duration::from_millis(*ms)),
    }
}

/// Checks L-Q1 and L-Q2: without faults, a leader is elected within a few elections, and its appends commit
/// on all nodes.
fn assert_recovers(world: &mut World) {
    world.heal_links();
    for node in world.nodes() {
        world.boot(node);
    }
    world.run_for(Duration::from_secs(20));
    let leader = world.leader().expect("L-Q1: a leader");
    let confirmed = world.checks.confirmed;
    let offset = world.append(leader).expect("a leader takes appends");
    world.run_for(Duration::from_secs(2));
    for (node, host) in &world.hosts {
        let raft = host.running();
        assert!(raft.high_watermark() > offset, "L-Q2: {node} has {} of {offset}", raft.high_watermark());
        assert_eq!(raft.leader(), Some(leader));
    }
    assert!(world.checks.confirmed >= confirmed + world.hosts.len(), "handed up at every node");
}

/// Checks L-Q3: without faults, voters can be changed one at a time and the quorum keeps working.
fn changes(world: &mut World) {
    for (adds, voter) in [(true, NodeId(5)), (true, NodeId(6)), (false, NodeId(1)), (true, NodeId(1))] {
        let leader = world.leader().expect("a leader");
        let reported = world.operator_responses.len();
        if adds {
            world.add_voter(leader, voter);
        } else {
            world.remove_voter(leader, voter);
        }
        world.run_for(Duration::from_secs(10));
        let response = world.operator_responses[reported..].last().cloned().flatten();
        let code = match response.expect("a response") {
            Response::AddRaftVoter(r) => r.error_code,
            Response::RemoveRaftVoter(r) => r.error_code,
            other => panic!("{other:?}"),
        };
        let is_so_already = [ErrorCode::DuplicateVoter.code(), ErrorCode::VoterNotFound.code()];
        assert!(code == 0 || is_so_already.contains(&code), "L-Q3: {voter} {adds}: {code}");
    }
    assert_recovers(world);
}

fn survives(voters: i32, observers: i32, steps: &[Step]) {
    survives_with(&[], voters, observers, steps);
}

fn survives_with(defects: &[Defect], voters: i32, observers: i32, steps: &[Step]) {
    let mut world = World::with_defects(voters, observers, defects);
    for step in steps {
        apply(&mut world, step);
    }
    assert_recovers(&mut world);
}

proptest! {
    // A fixed seed keeps the result deterministic. PROPTEST_CASES runs more cases.
    #![proptest_config(ProptestConfig { failure_persistence: None, rng_seed: RngSeed::Fixed(595), ..ProptestConfig::default() })]

    #[test]
    fn a_lone_voter_and_its_observer_survive(steps in prop::collection::vec(step(), 0..200)) {
        survives(1, 1, &steps);
    }

    #[test]
    fn three_voters_and_an_observer_survive(steps in prop::collection::vec(step(), 0..500)) {
        survives(3, 1, &steps);
    }

    #[test]
    fn five_voters_survive(steps in prop::collection::vec(step(), 0..500)) {
        survives(5, 0, &steps);
    }

    #[test]
    fn a_quorum_with_voter_changes_survives(steps in prop::collection::vec(changing_step(), 0..500)) {
        let mut world = World::with_spares(3, 1, 2, &[]);
        for step in &steps {
            apply(&mut world, step);
        }
        assert_recovers(&mut world);
        changes(&mut world);
    }

    #[test]
    fn no_peer_can_panic_a_voter_or_an_observer(reported in prop::collection::vec(hostile::fields(), 0..200)) {
        hostile::feed_messages(NodeId(1), &reported);
        hostile::feed_messages(NodeId(4), &reported);
    }
}

#[test]
fn a_lone_voter_elects_itself_at_once() {
    let mut world = World::new(1, 0);
    world.run_for(Duration::from_millis(20));
    assert_eq!(world.leader(), Some(NodeId(1)));
}

#[test]
fn a_healthy_quorum_elects_once_and_keeps_its_leader() {
    let mut world = World::new(3, 2);
    world.run_for(Duration::from_secs(10));
    let leader = world.leader().unwrap();
    let epoch = world.hosts[&leader].running().epoch();
    world.run_for(Duration::from_secs(60));
    assert_eq!(world.leader(), Some(leader));
    assert_eq!(world.hosts[&leader].running().epoch(), epoch);
}

#[test]
fn a_commit_reaches_observers_without_waiting_for_the_long_poll() {
    let mut world = World::new(3, 1);
    world.run_for(Duration::from_secs(10));
    let leader = world.leader().unwrap();
    let offset = world.append(leader).unwrap();
    world.run_for(Duration::from_millis(60));
    for host in world.hosts.values() {
        assert!(host.running().high_watermark() > offset);
    }
}

#[test]
fn a_leader_that_restarts_does_not_lead_its_epoch_again() {
    let mut world = World::new(3, 0);
    world.run_for(Duration::from_secs(10));
    let leader = world.leader().unwrap();
    let epoch = world.hosts[&leader].running().epoch();
    world.append(leader);
    world.crash(leader, Some(UnsyncedData::Random(&mut ChaCha8Rng::seed_from_u64(7))));
    world.boot(leader);
    assert!(!world.hosts[&leader].running().is_leader());
    assert_recovers(&mut world);
    assert!(world.hosts[&leader].running().epoch() > epoch);
}

#[test]
fn a_graceful_resignation_elects_the_first_successor_without_a_timeout() {
    let mut world = World::new(3, 0);
    world.run_for(Duration::from_secs(10));
    let old = world.leader().unwrap();
    world.resign(old);
    world.run_for(Duration::from_millis(300));
    assert!(world.leader().is_some_and(|new| new != old));
}

/// A node that was offline while the others cleaned their logs gets a snapshot and the rest of the log,
/// whether it is a voter or an observer and has an old log or a new disk.
#[test]
fn a_node_that_was_offline_during_cleaning_gets_a_snapshot() {
    for away in [NodeId(3), NodeId(4)] {
        for boots_first in [false, true] {
            let mut world = World::new(3, 1);
            if boots_first {
                world.run_for(Duration::from_secs(5));
            }
            world.crash(away, None);
            for _ in 0..4 {
                world.run_for(Duration::from_secs(5));
                let leader = world.leader().expect("two of three are enough");
                world.append(leader).expect("a leader takes appends");
                world.run_for(Duration::from_secs(1));
                for node in world.nodes() {
                    world.snapshot(node);
                }
            }
            let before = world.checks.installed;
            assert_recovers(&mut world);
            let installed = world.checks.installed - before;
            assert_eq!(installed, 1, "node {away}, booted before: {boots_first}");
            for node in world.nodes() {
                world.crash(node, Some(UnsyncedData::Random(&mut ChaCha8Rng::seed_from_u64(7))));
            }
            assert_recovers(&mut world);
        }
    }
}
