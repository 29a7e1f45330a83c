//! Planted bugs next to tolerated anomalies. Each test first shows that the exemption applies without the bug.

use kafkasim::soak::{Kind, Trial};

use crate::applications::{assert_caught, fault, group, scenario};
use crate::summary::{assert_has, run};
use crate::support::{read, root};

/// Returns the scenario with this many dedicated controllers.
fn with_controllers(text: &str, count: u32) -> String {
    let cluster = format!("cluster = {{ brokers = 1, controllers = {count}, mode = 'isolated' }}");
    text.replace("cluster.brokers = 1", &cluster)
}

#[test]
fn a_lost_quorum_does_not_explain_a_controller_that_stays_active() {
    let crash = fault("crash = 'controllers - active_controller'\nfor = 'forever'");
    let text = with_controllers(&scenario("", &crash), 3);
    assert_has(&run(&text, 1), &["PERMITTED", "the metadata quorum stays unavailable"]);
    assert_caught(&text, "K05", "quorum-progress");
}

/// Returns a scenario in which the member with the only partition crashes for 70 s, and another one runs.
fn dead_member(tables: &str) -> String {
    let group = group("config.session.timeout.ms = 6000\nconfig.max.poll.interval.ms = 10000")
        .replace("members = 1", "members = 2");
    scenario("", &(group + &fault("crash = 'client(g-0)'\nfor = '70s'") + tables))
}

#[test]
fn a_loss_of_metadata_does_not_discard_an_earlier_violation() {
    let text =
        dead_member("[[fault]]\nat = '70s'\ncrash = { target = 'broker(0)', mode = 'wipe' }\nfor = '1s'");
    assert_has(&run(&text, 1), &["PERMITTED", "so all checks stopped there"]);
    assert_caught(&text, "C11", "partitions-reassigned");
}

#[test]
fn a_late_rebalance_during_a_network_fault_is_reported_as_not_checked() {
    let text = dead_member(&fault("link = { target = 'broker(0)', delay = '1ms' }\nfor = '70s'"));
    for (defects, is_late) in [("[]", false), ("['C11']", true)] {
        let out = run(&format!("defects = {defects}\n{text}"), 0);
        assert_eq!(out.contains("partitions-reassigned skipped"), is_late, "{out}");
    }
}

const LONG_BACKOFF: &str = "config.retry.backoff.ms = 120000\nconfig.retry.backoff.max.ms = 120000\n";

/// Returns a group whose only member crashes, and reads again once its old session has expired.
fn restarted_member(keys: &str) -> String {
    group(&format!("config.session.timeout.ms = 6000\n{keys}")) + &fault("crash = 'client(g-0)'\nfor = '2s'")
}

#[test]
fn a_restarted_member_must_get_its_partitions_before_the_rebalance_timeout() {
    let text = scenario("", &restarted_member("config.max.poll.interval.ms = 60000\nprocessing = '20s'"));
    assert_has(&run(&text, 0), &["PASS"]);
    assert_caught(&text, "C11", "partitions-reassigned");
}

#[test]
fn a_restarted_member_may_wait_for_the_initial_rebalance_delay() {
    let text = scenario("", &restarted_member("").replace("'12s'", "'80s'"))
        .replace("[broker.config]", "[broker.config]\ngroup.initial.rebalance.delay.ms = 70000");
    assert_has(&run(&text.replace("crash =", "shutdown ="), 0), &["PASS"]);
    assert_caught(&(text + "[[phase]]\nname = 'run'\nfor = '5m'"), "C11", "partitions-reassigned");
}

#[test]
fn a_group_without_running_members_does_not_hide_a_late_rebalance_of_another() {
    let text =
        dead_member(&(group("").replace("'g'", "'a'") + &fault("shutdown = 'members(a)'\nfor = '70s'")));
    assert_has(&run(&text, 0), &["PASS"]);
    assert_caught(&text, "C11", "partitions-reassigned");
}

#[test]
fn a_late_rebalance_after_a_broker_fault_is_reported_as_not_checked() {
    let tables =
        restarted_member("config.max.poll.interval.ms = 60000") + &fault("pause = 'broker(0)'\nfor = '1s'");
    for (defects, is_late) in [("[]", false), ("['C11']", true)] {
        let out = run(&format!("defects = {defects}\n{}", scenario("", &tables)), 0);
        assert_eq!(out.contains("partitions-reassigned skipped"), is_late, "{out}");
    }
}

#[test]
fn a_poison_record_does_not_explain_a_late_rebalance() {
    let tables = group("config.session.timeout.ms = 6000\npoison = { at = '10s', on_failure = 'crash' }")
        + "[[restart_policy]]\ntarget = 'members(g)'\n[[phase]]\nname = 'run'\nfor = '2m'";
    let text = scenario("", &tables);
    assert_has(&run(&text, 1), &["PERMITTED", "always fails to process"]);
    assert_caught(&text, "C11", "partitions-reassigned");
}

#[test]
fn a_lost_quorum_explains_a_stalled_group_only_if_it_needs_a_controller() {
    let tables = restarted_member("") + &fault("crash = 'controllers'\nfor = 'forever'");
    let text = with_controllers(&scenario("", &tables), 1);
    assert_has(&run(&text, 1), &["PERMITTED", "the metadata quorum stays unavailable"]);
    assert_caught(&text, "C11", "groups-converge");
    assert_caught(&text, "C11", "liveness");
    assert_has(&run(&(text + &fault("crash = 'broker(0)'\nfor = '1s'")), 1), &["PERMITTED"]);
}

#[test]
fn a_liveness_probe_explains_a_crash_loop_only_if_the_member_had_no_time_to_join() {
    let policy = "[[restart_policy]]\ntarget = 'members(g)'\nprobe = { period = '5s' }";
    let text = scenario("", &(restarted_member("") + policy));
    assert_has(&run(&text, 0), &["PASS"]);
    assert_caught(&text, "C11", "liveness");
    assert_has(&run(&text.replace("'5s'", "'500ms'"), 1), &["PERMITTED", "crash loop (liveness probe)"]);
}

#[test]
fn a_long_backoff_that_is_over_does_not_explain_a_stall() {
    let text = scenario("", &restarted_member(LONG_BACKOFF).replace("'12s'", "'130s'"));
    assert_has(&run(&text, 0), &["PASS", "group g made no progress"]);
    assert_caught(&text, "C11", "groups-converge");
}

#[test]
fn a_long_backoff_does_not_explain_a_stall_of_another_group() {
    let other = group(&LONG_BACKOFF.replace("120000", "400000")).replace("'g'", "'other'");
    let text = scenario("", &(restarted_member("") + &other + "config.session.timeout.ms = 6000"));
    assert_has(&run(&text, 0), &["PASS", "group other made no progress"]);
    assert_caught(&text, "C11", "groups-converge");
}

#[test]
fn a_long_backoff_of_a_consumer_does_not_explain_a_member_that_stays_fenced() {
    let museum = include_str!("../../../scenarios/museum/G12-reject-epoch-zero.toml");
    let lines = museum.lines().take_while(|line| !line.starts_with("[checks"));
    let text = lines.filter(|line| !line.starts_with("defects")).collect::<Vec<_>>().join("\n")
        + "\n[[consumer]]\ntopic = 'orders'\nconfig.auto.offset.reset = 'earliest'\n"
        + LONG_BACKOFF;
    assert_has(&run(&text, 0), &["PASS"]);
    assert_caught(&text, "G12", "groups-converge");
}

#[test]
fn a_member_with_a_refused_config_does_not_explain_a_stall_of_its_group() {
    let tables = group("config.session.timeout.ms = 6000")
        + &fault("crash = 'client(g-0)'\nfor = '2s'")
        + &group("name = 'v2'\nconfig.session.timeout.ms = 4000");
    let text = scenario("", &tables);
    assert_has(&run(&text, 0), &["v2-0 exited with INVALID_SESSION_TIMEOUT"]);
    assert_caught(&text, "C11", "groups-converge");
}

#[test]
fn a_liveness_probe_does_not_explain_skipped_records() {
    let tables = group("processing = '20s'\nconfig.max.poll.records = 5")
        + "[[restart_policy]]\ntarget = 'members(g)'\nprobe = { period = '5s' }";
    let text = scenario("", &tables);
    assert_has(&run(&text, 1), &["PERMITTED", "never consumed in t/0: crash loop (liveness probe)"]);
    assert_caught(&text, "C05", "group-reads-all");
}

/// The exemption of `regressions/270`. The bug needs the new leader epoch that the restart begins.
#[test]
fn a_transaction_without_a_coordinator_does_not_explain_a_rejected_batch() {
    let faults = fault("shutdown = 'broker(0)'\nfor = '1s'")
        + "[[fault]]\nat = '30s'\ncrash = 'broker(0)'\nfor = 'forever'";
    let text = with_controllers(&scenario("config.transactional.id = 'x'", &faults), 1);
    assert_has(&run(&text, 1), &["PERMITTED", "__transaction_state/0 stays unavailable"]);
    assert_caught(&text, "C13", "writes-succeed");
}

/// The exemption of `regressions/273`.
#[test]
fn an_injected_sequence_error_does_not_explain_an_early_expiry() {
    let faults = fault("error = { request = 'Produce', code = 'UNKNOWN_PRODUCER_ID', nth = 1 }")
        + "[[fault]]\nat = '13s'\npause = 'broker(0)'\nfor = '6s'";
    let text = scenario("config = { enable.idempotence = false, request.timeout.ms = 2000 }", &faults);
    assert_has(&run(&text, 1), &["PERMITTED", "UNKNOWN_PRODUCER_ID (injected by a fault)"]);
    assert_caught(&text, "C09", "writes-succeed");
}

#[test]
fn a_long_backoff_does_not_explain_skipped_records() {
    let keys = "config.retry.backoff.ms = 120000
                config.retry.backoff.max.ms = 120000
                config.max.poll.records = 5";
    let text = scenario("", &group(keys));
    assert_has(&run(&text, 0), &["PASS", "group g made no progress"]);
    assert_caught(&text, "C05", "group-reads-all");
}

#[test]
fn fencing_after_an_injected_unknown_id_does_not_explain_a_rejected_batch() {
    let faults = fault("error = { request = 'EndTxn', code = 'INVALID_PRODUCER_ID_MAPPING' }\nfor = '3s'")
        + "[[fault]]\nat = '20s'\nshutdown = 'broker(0)'\nfor = '1s'\n"
        + "[[restart_policy]]\ntarget = 'clients'";
    let text =
        scenario("client = 'librdkafka'\ncommit_interval = '2s'\nconfig.transactional.id = 'x'", &faults);
    assert_has(&run(&text, 1), &["PERMITTED", "p-0 exited with PRODUCER_FENCED"]);
    assert_caught(&text, "C13", "writes-succeed");
}

#[test]
fn an_injected_unreleased_instance_id_explains_later_exits_only_for_one_session() {
    let tables = group("static = true\nconfig.group.protocol = 'consumer'")
        + &fault("error = { request = 'ConsumerGroupHeartbeat', code = 'UNRELEASED_INSTANCE_ID', nth = 1 }")
        + "[[restart_policy]]\ntarget = 'members(g)'\n[[phase]]\nname = 'run'\nfor = '3m'";
    let text = scenario("", &tables);
    assert_has(&run(&text, 0), &["g-0 exited with UNRELEASED_INSTANCE_ID in a crash loop"]);
    assert_caught(&text, "C17", "no-fatal-errors");
}

/// The quorum is lost before a replica learns of an election, and an injected OFFSET_OUT_OF_RANGE rewinds a group.
/// A coordinator that cannot write expires a session long after the last fault.
#[test]
fn random_deployments_that_raised_false_alarms_pass() {
    for seed in [12_375, 14_245, 14_675, 2_026_122_801_326, 2_026_122_802_036] {
        assert_eq!(Trial::run(Kind::Deployments, seed).unwrap().problem, None, "{seed}");
    }
}

#[test]
fn a_lost_quorum_in_a_random_deployment_does_not_explain_an_early_expiry() {
    for seed in [2_026_122_801_326, 2_026_122_802_036] {
        let text = format!("defects = ['C09']\n{}", kafkasim::soak::file(Kind::Deployments, seed));
        assert_has(&run(&text, 1), &["FAIL", "writes-succeed"]);
    }
}

/// A stale leader commits a record after its successor has shut down. An unclean election then loses the record.
#[test]
fn a_record_can_be_committed_while_its_partition_has_no_leader() {
    assert_eq!(Trial::run(Kind::Any, 535_102).unwrap().problem, None);
}

/// In the rerun with `retention.ms=-1`, a consumer validates its position at a leader that copied a compacted log.
#[test]
fn a_truncation_is_not_detectable_if_the_new_epoch_starts_in_a_replication_gap() {
    assert_eq!(Trial::run(Kind::Any, 540_209).unwrap().problem, None);
    let text = kafkasim::soak::file(Kind::Any, 540_209).replace("retention.ms = 2000", "retention.ms = -1");
    assert_has(
        &run(&format!("defects = ['S07']\n{text}"), 1),
        &["FAIL: verifier-orders", "truncation-noticed"],
    );
}

#[test]
fn more_copies_of_one_topic_are_no_remedy_if_another_topic_of_the_stream_application_lost_records() {
    for seed in [706_540, 707_379] {
        assert_eq!(Trial::run(Kind::Any, seed).unwrap().problem, None, "{seed}");
    }
}

/// librdkafka commits a whole poll, and the member then exits at a poison record in its middle.
#[test]
fn an_early_commit_explains_the_rest_of_a_poll_but_no_skipped_records() {
    let text = kafkasim::soak::file(Kind::Deployments, 2_026_122_900_507);
    run(&text, 0);
    let text = text.replace("enable.auto.commit = true", "enable.auto.commit = true, max.poll.records = 5");
    assert_has(&run(&format!("defects = ['C04']\n{text}"), 1), &["FAIL", "no-aborted-reads"]);
}

#[test]
fn remedies_take_the_unavailable_output_of_a_transform_into_account() {
    for seed in [2_026_122_900_103, 2_026_122_900_737] {
        assert_eq!(Trial::run(Kind::Deployments, seed).unwrap().problem, None, "{seed}");
    }
}

#[test]
fn the_settle_phase_does_not_wait_for_a_transaction_that_its_coordinator_has_lost() {
    for seed in [2_026_122_901_152, 2_026_122_901_672] {
        assert_eq!(Trial::run(Kind::Deployments, seed).unwrap().problem, None, "{seed}");
    }
    let text = kafkasim::soak::file(Kind::Deployments, 2_026_122_901_152);
    assert_has(&run(&format!("defects = ['C04']\n{text}"), 1), &["FAIL", "no-aborted-reads"]);
}

/// Returns a regression with a planted bug, and with a further fault that triggers the bug.
fn planted(regression: &str, bug: &str, fault: &str) -> String {
    let text = read(&root(), &format!("scenarios/regressions/{regression}.toml"));
    format!("defects = ['{bug}']\n{text}\n[[fault]]\nid = 'planted'\n{fault}")
}

#[test]
fn a_stopped_source_task_does_not_explain_a_missing_election_on_its_target() {
    for (regression, cluster, broker, reason) in [
        (
            "313-mirror-task-fails-after-the-target-lost-writes",
            'a',
            2,
            "failed with OUT_OF_ORDER_SEQUENCE_NUMBER",
        ),
        ("314-target-loses-the-transaction-of-a-mirror", 'b', 1, "failed with INVALID_PRODUCER_EPOCH"),
        ("322-mirror-waits-for-a-lost-transaction", 'b', 2, "has lost the state of the transaction"),
    ] {
        let crash = format!("at = '90s'\ncluster = '{cluster}'\ncrash = 'broker({broker})'\nfor = '35s'");
        let text = planted(regression, "C10", &crash).replace("for = \"50s\"", "for = \"130s\"");
        assert_has(&run(&text, 1), &["FAIL", "x leader-elected", reason]);
    }
}

#[test]
fn a_held_request_does_not_explain_another_duplicate() {
    let drop = "phase = 'chaos'\nat = '5s'\ndrop = { message = 'Produce response', nth = 1 }";
    let text = planted("319-held-request-arrives-after-the-producer-expired", "C01", drop);
    assert_has(&run(&text, 1), &["FAIL", "x no-duplicates", "1 record duplicated in orders/0"]);
}
