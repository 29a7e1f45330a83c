//! Tests the ZooKeeper twins of scenarios: their faults, their summaries and what they refuse.

use crate::applications::assert_caught;
use crate::summary::{assert_has, run};
use crate::support::{directory, kafkasim, read, root};

/// Returns a scenario in ZooKeeper mode in which broker 0 leads the partition. The first fault is at 8 s.
fn twin(brokers: u32, fault: &str) -> String {
    let replicas = Vec::from_iter(0..brokers);
    format!(
        "format = 1
         name = 'a'
         cluster = {{ brokers = {brokers}, coordination = 'zookeeper' }}
         broker.config.zookeeper.session.timeout.ms = 6000
         topic = [{{ name = 't', assignment = [{replicas:?}], config.min.insync.replicas = {} }}]
         producer = [{{ topic = 't', rate = '20/s' }}]
         [[fault]]
         at = '8s'
         {fault}",
        brokers.min(2)
    )
}

#[test]
fn a_crashed_leader_is_replaced_when_its_session_expires() {
    let out = run(&twin(3, "crash = 'leader(t/0)'\nfor = '15s'"), 0);
    assert_has(&out, &["leader 0 -> 1", "session of broker 0 expired", "all acknowledged"]);
}

#[test]
fn a_broker_that_restarts_within_its_session_exits() {
    let out = run(&twin(3, "crash = 'broker(1)'\nfor = '100ms'").replace("= 6000", "= 18000"), 0);
    assert_has(&out, &["broker-1 exited with NodeExistsException"]);
}

#[test]
fn a_broker_registers_again_after_its_session_has_expired() {
    assert_has(&run(&twin(3, "expire_session = 'leader(t/0)'"), 0), &["session expiry", "all acknowledged"]);
}

#[test]
fn writes_continue_without_a_quorum() {
    let out = run(&twin(3, "crash = 'zookeepers'\nfor = '30s'"), 0);
    assert_has(&out, &["the ZooKeeper servers had no quorum", "all acknowledged"]);
    assert!(!out.contains("writes stop"), "{out}");
}

#[test]
fn a_restore_loses_committed_metadata() {
    let faults = "backup_zookeeper = 'zookeepers'
        [[fault]]\nat = '9s'\nadmin = { recreate_topic = 't' }
        [[fault]]\nat = '12s'\nrestore_zookeeper = 'zookeepers'
        [expect]\naccept = ['lost', 'failed']";
    assert_has(&run(&twin(3, faults), 0), &["ZooKeeper lost committed metadata"]);
}

#[test]
fn a_sole_broker_continues_its_leader_epoch_after_a_power_loss() {
    let text = twin(
        1,
        "crash = { target = 'broker(0)', mode = 'power' }\nfor = '10s'\n[expect]\naccept = ['lost', 'unread']",
    );
    assert_has(&run(&text, 0), &["EXPECTED LOSS"]);
}

#[test]
fn a_leader_need_not_wait_for_the_replicas_that_a_reassignment_has_released() {
    let text = twin(3, "reassign = { partition = 't/0', replicas = [0, 1] }").replace("20/s", "500/s");
    assert_has(&run(&text, 0), &["PASS"]);
}

#[test]
fn a_high_watermark_that_ignores_min_insync_replicas_is_still_caught() {
    let text = twin(2, "crash = 'broker(1)'\nfor = '15s'");
    assert_caught(&text, "R11", "high-watermark-on-quorum");
}

/// Returns a scenario in which a reassignment removes the leader while it has no session.
fn removed_leader() -> String {
    read(&root(), "scenarios/regressions/298-removed-leader-keeps-its-role.toml")
}

#[test]
fn consumers_of_a_removed_leader_continue_after_a_metadata_refresh() {
    let out = run(&removed_leader(), 0);
    assert_has(&out, &["PASS", "broker-0, which a reassignment had removed", "metadata.max.age.ms=5000"]);
}

#[test]
fn the_wait_for_a_metadata_refresh_does_not_hide_a_group_that_skips_records() {
    let slow = "processing = '1s'\nconfig = { max.poll.records = 20, auto";
    assert_caught(&removed_leader().replace("config = { auto", slow), "C05", "group-reads-all");
}

#[test]
fn what_only_kraft_has_is_refused() {
    let text = twin(3, "admin = { remove_voter = 'controller(0)' }");
    let ended = kafkasim(directory(&[("a.toml", &text)]).path(), &["run", "a.toml"]);
    assert_eq!(ended.code, Some(65), "{ended:?}");
    assert_has(&ended.err, &["`remove_voter` does not exist in ZooKeeper mode"]);
}

/// Each seed once failed. A change of the fingerprints may require other seeds with the same events.
#[test]
fn rare_races_of_the_chaos_scenarios_are_explained() {
    let cases = [
        ("chaos/zookeeper", "541", "broker-0 failed to register again"),
        ("chaos/zookeeper", "1062", "the replicas of orders/1 have different records"),
        ("chaos/zookeeper", "3184", "PASS"),
        ("chaos/migration", "1715", "the replicas of orders/0 have different records"),
        ("chaos/migration", "5028", "the replicas of orders/1 have different records"),
        ("chaos/migration", "2705", "the migration copied the partition without a leader"),
    ];
    for (name, seed, message) in cases {
        let ended = kafkasim(directory(&[]).path(), &["run", name, "--seed", seed]);
        assert_eq!(ended.code, Some(0), "{ended:?}");
        assert_has(&Vec::from_iter(ended.out.split_whitespace()).join(" "), &[message]);
    }
}

/// The checks of this plan stop before they have compared anything.
#[test]
fn random_search_exits_with_0_when_it_prints_pass() {
    let arguments = ["explore", "--kind", "zookeeper", "--runs", "1", "--first", "2026123000021"];
    let ended = kafkasim(directory(&[]).path(), &arguments);
    assert!(ended.out.starts_with("PASS") && ended.code == Some(0), "{ended:?}");
}

/// Each plan once failed: a discarded branch returns, the only replica is called a stale leader, and replicas
/// diverge in an epoch that starts at two offsets.
#[test]
fn rare_races_of_random_plans_are_explained() {
    for (kind, seed) in
        [("zookeeper", "2026123101035"), ("zookeeper", "2026123101135"), ("migration", "2026123100379")]
    {
        let ended =
            kafkasim(directory(&[]).path(), &["explore", "--kind", kind, "--runs", "1", "--first", seed]);
        assert_eq!(ended.code, Some(0), "{ended:?}");
    }
}

#[test]
fn the_settle_phase_deletes_a_stray_log_in_a_controlled_restart() {
    let text = read(&root(), "scenarios/zookeeper/stray-log.toml");
    let out = run(&text, 0);
    assert_has(
        &out,
        &["broker-2 refused its replica of orders/0", "delete the directory orders-0", "(caught up)"],
    );
    assert!(!out.contains("NodeExistsException"), "{out}");
}
