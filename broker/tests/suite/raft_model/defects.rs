//! Tests the checker itself: it must detect each historic bug of the quorum, and report nothing for the same
//! run without the bug.

use kafkasim_broker::UnsyncedData;
use kafkasim_broker::defects::Defect;
use kafkasim_broker::ids::NodeId;
use kafkasim_broker::time::Duration;
use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestError, TestRunner};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::world::World;
use super::{step, survives_with};

/// Returns the failure message of the first random run that exposes the defect.
fn first_failure(defect: Defect, voters: i32) -> String {
    let config = ProptestConfig {
        cases: 400,
        failure_persistence: None,
        max_shrink_iters: 0,
        rng_seed: RngSeed::Fixed(595),
        ..ProptestConfig::default()
    };
    let steps = prop::collection::vec(step(), 0..500);
    let ended = TestRunner::new(config).run(&steps, |steps| {
        survives_with(&[defect], voters, 1, &steps);
        Ok(())
    });
    match ended {
        Err(TestError::Fail(reason, _)) => reason.to_string(),
        other => panic!("{} is not found: {other:?}", defect.id()),
    }
}

#[test]
fn k01_is_found_by_a_vote_sent_before_it_is_durable() {
    let reported = first_failure(Defect::VoteNotDurable, 3);
    assert!(reported.contains("Q-2") || reported.contains("Q-3"), "{reported}");
}

#[test]
fn k03_is_found_by_a_commit_of_an_older_epoch() {
    let reported = first_failure(Defect::CommitByCountingOldEpochs, 3);
    assert!(reported.contains("Q-10") || reported.contains("before its own first record"), "{reported}");
}

#[test]
fn k04_and_k04b_are_found_by_a_commit_without_a_flushed_majority() {
    for defect in [Defect::UnsyncedFetchCounts, Defect::LeaderCountsUnsynced] {
        let reported = first_failure(defect, 3);
        assert!(reported.contains("Q-7"), "{reported}");
    }
}

/// Restarts a leader whose last record reached a follower but not its own disk, to see whether it resumes its
/// epoch.
fn restarted_leader(defects: &[Defect]) -> World {
    let mut world = World::with_defects(3, 0, defects);
    world.run_for(Duration::from_secs(10));
    let leader = world.leader().expect("a leader");
    world.append(leader);
    world.run_unsynced_for(leader, Duration::from_millis(40));
    world.crash(leader, Some(UnsyncedData::Dropped));
    world.boot(leader);
    world
}

#[test]
#[should_panic(expected = "Q-6")]
fn k02_is_found_by_a_leader_that_lacks_what_it_committed() {
    restarted_leader(&[Defect::LeaderResumesItsEpoch]).run_for(Duration::from_secs(20));
}

#[test]
fn a_leader_that_comes_back_without_its_last_record_does_not_write_another_one() {
    let mut world = restarted_leader(&[]);
    world.run_for(Duration::from_secs(20));
    assert!(world.leader().is_some());
}

/// Isolates the leader for a while and returns how many nodes then consider themselves leader.
fn leaders_while_one_is_isolated(defects: &[Defect]) -> usize {
    let mut world = World::with_defects(3, 1, defects);
    world.run_for(Duration::from_secs(10));
    let old = world.leader().expect("a leader");
    world.isolate(old);
    world.run_for(Duration::from_secs(10));
    assert!(world.leaders().iter().any(|leader| *leader != old), "the others go on");
    world.leaders().len()
}

#[test]
fn k05_leaves_two_leaders_where_there_is_one() {
    assert_eq!(leaders_while_one_is_isolated(&[]), 1);
    assert_eq!(leaders_while_one_is_isolated(&[Defect::NoCheckQuorum]), 2);
}

/// Returns how much the epoch grows while one voter cannot reach the leader but the leader can reach it.
fn epoch_growth_while_one_cannot_reach_the_leader(defects: &[Defect]) -> i32 {
    let mut world = World::with_defects(3, 1, defects);
    world.run_for(Duration::from_secs(10));
    let leader = world.leader().expect("a leader");
    let before = world.epoch();
    let voter = (1..=3).map(NodeId).find(|voter| *voter != leader).expect("another voter");
    world.block(voter, leader);
    world.run_for(Duration::from_secs(60));
    world.epoch() - before
}

#[test]
fn a_voter_that_cannot_reach_its_leader_does_not_disrupt_the_quorum() {
    assert_eq!(epoch_growth_while_one_cannot_reach_the_leader(&[]), 0);
}

#[test]
#[should_panic(expected = "Q-18")]
fn k06_is_found_by_an_epoch_bump_without_pre_votes() {
    epoch_growth_while_one_cannot_reach_the_leader(&[Defect::NoPreVote]);
}

#[test]
fn k07_never_elects_a_leader() {
    let mut world = World::with_defects(3, 0, &[Defect::FixedElectionTimeout]);
    world.run_for(Duration::from_secs(120));
    assert_eq!(world.leader(), None);
}

#[test]
fn power_losses_at_any_moment_of_an_election_give_no_second_leader() {
    for seed in 0..40 {
        let mut world = World::new(3, 0);
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        for _ in 0..60 {
            world.run_for(Duration::from_millis(rng.gen_range(1..700)));
            let victim = NodeId(rng.gen_range(1..=3));
            world.crash(victim, Some(UnsyncedData::Random(&mut rng)));
            world.boot(victim);
        }
    }
}
