//! Random plans that once raised a false alarm.

use kafkasim::soak::Kind;

use crate::support::{assert_has, directory, execute, run, saved_plan, saved_trial};

/// The quorum is lost before a replica learns of an election, and an injected OFFSET_OUT_OF_RANGE rewinds a group.
/// A coordinator that cannot write expires a session long after the last fault.
#[test]
fn random_deployments_that_raised_false_alarms_pass() {
    for seed in [12_375, 14_245, 14_675, 2_026_122_801_326, 2_026_122_802_036] {
        assert_eq!(saved_trial(Kind::Deployments, seed).problem, None, "{seed}");
    }
}

#[test]
fn a_member_that_restarts_at_the_moment_of_a_failover_does_not_bring_its_group_back() {
    assert_eq!(saved_trial(Kind::Mixed, 254_221_626_200_009).problem, None);
}

/// A stale leader commits a record after its successor has shut down. An unclean election then loses the record.
#[test]
fn a_record_can_be_committed_while_its_partition_has_no_leader() {
    assert_eq!(saved_trial(Kind::Any, 535_102).problem, None);
}

/// In the rerun with `retention.ms=-1`, a consumer validates its position at a leader that copied a compacted log.
#[test]
fn a_truncation_is_not_detectable_if_the_new_epoch_starts_in_a_replication_gap() {
    assert_eq!(saved_trial(Kind::Any, 540_209).problem, None);
    let text = saved_plan(Kind::Any, 540_209).replace("retention.ms = 2000", "retention.ms = -1");
    assert_has(
        &run(&format!("defects = ['S07']\n{text}"), 1),
        &["FAIL", "verifier-orders", "truncation-noticed"],
    );
}

#[test]
fn the_settle_phase_does_not_wait_for_a_transaction_that_its_coordinator_has_lost() {
    for seed in [2_026_122_901_152, 2_026_122_901_672] {
        assert_eq!(saved_trial(Kind::Deployments, seed).problem, None, "{seed}");
    }
    let text = saved_plan(Kind::Deployments, 2_026_122_901_152);
    assert_has(&run(&format!("defects = ['C04']\n{text}"), 1), &["HARM", "cause unknown"]);
}

/// A group resets to a log start offset that a crash has reverted, gets its coordinator only at the end of the run, or
/// commits a lower offset after a truncation.
#[test]
fn random_plans_of_older_releases_that_raised_false_alarms_pass() {
    for seed in [11_157, 12_286, 12_819] {
        assert_eq!(saved_trial(Kind::Releases, seed).problem, None, "{seed}");
    }
}

#[test]
fn the_session_of_a_stream_thread_expires_after_its_replacement_or_shutdown() {
    assert_eq!(saved_trial(Kind::Upgrade, 20_645).problem, None);
    assert_eq!(saved_trial(Kind::Mixed, 51_455).problem, None);
}

fn assert_summaries_fit(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let files = directory(&[("a.toml", &kafkasim::soak::file(Kind::Mixed, seed))]);
        let out = execute(files.path(), &["run", "a.toml", "--reruns=1"]).out;
        assert!(
            (5..=24).contains(&out.lines().count()) && out.lines().all(|line| line.chars().count() <= 80),
            "{out}"
        );
    }
}

#[test]
fn the_summaries_of_some_random_plans_fit_on_a_screen() {
    assert_summaries_fit(1..4);
}

#[test]
#[ignore = "a campaign"]
fn the_summaries_of_many_random_plans_fit_on_a_screen() {
    assert_summaries_fit(4..150);
}

/// A replaced mirror task reads what its successor has skipped in a re-created
/// topic; a transaction's state is lost twice; a migration copies an ISR with a fenced member; MirrorMaker lists the
/// groups of a broker that is down; a request that has timed out arrives after its producer has expired.
#[test]
fn random_plans_that_combine_features_and_raised_false_alarms_pass() {
    for seed in [53_065, 53_883, 54_229] {
        assert_eq!(saved_trial(Kind::Mixed, seed).problem, None, "{seed}");
    }
    // Their stream applications do not finish, so some results cannot be checked.
    for seed in [53_257, 60_782] {
        assert_eq!(saved_trial(Kind::Mixed, seed).problem.unwrap().check, "inconclusive", "{seed}");
    }
}

#[test]
fn a_broker_can_register_in_a_session_that_a_fault_has_just_expired() {
    assert_eq!(saved_trial(Kind::Mixed, 149_083_617_202_220).problem, None);
}

#[test]
fn brokers_exit_if_too_few_remain_to_create_the_remote_log_metadata_topic() {
    assert_eq!(saved_trial(Kind::Mixed, 149_083_617_200_728).problem, None);
}

/// The broker closes the connection later than usual, and a write to another partition is lost with it.
#[test]
fn a_rejected_write_with_acks_0_can_lose_the_next_one() {
    assert_eq!(saved_trial(Kind::Mixed, 227_499_107_200_520).problem, None);
}
