//! What clients experience in a failover between clusters, and its recovery point and time.

use serde_json::Value as Json;

use crate::applications::{assert_caught, group};
use crate::mirroring::{FAILOVER, SYNC, at, flow, mirrored, results, with_third};
use crate::summary::{assert_has, run};
use crate::support::{read, root};

const FAILBACK: &str = "failover.to = 'a'";
const IDENTITY: &str =
    "replication.policy.class = 'org.apache.kafka.connect.mirror.IdentityReplicationPolicy'";
const LOSS: &str = "lose_site = 'a'";
const LINK_FAILURE: &str = "partition_sites = ['a', 'b']";
const TIMEOUTS: &str =
    "error = { request = 'Produce', code = 'REQUEST_TIMED_OUT', applied = true }\nfor = '2s'";
const TRANSACTIONS: &str = "commit_interval = '7s'\nconfig.transactional.id = 'x'";

fn on_b(seconds: u32, keys: &str) -> String {
    at(seconds, &format!("cluster = 'b'\n{keys}"))
}

fn seconds(us: &Json) -> u64 {
    us.as_u64().unwrap() / 1_000_000
}

#[test]
fn the_duplicates_of_a_moved_producer_are_reported() {
    for faults in [on_b(30, TIMEOUTS), at(20, FAILBACK) + &at(30, TIMEOUTS)] {
        let text = |producer| mirrored(producer, &[&at(10, FAILOVER), &faults]);
        assert_has(&run(&text("config.enable.idempotence = false"), 1), &["PERMITTED", "duplicated in t/0"]);
        run(&text(""), 0);
        assert_caught(&text(""), "C01", "no-duplicates");
    }
}

#[test]
fn added_partitions_move_the_keys_of_a_moved_producer() {
    let producer = "keys = { dist = 'uniform', n = 10 }\nconfig.metadata.max.age.ms = 3000";
    let add = "admin.add_partitions = { topic = 't', count = 3 }";
    let text =
        |policy, addition: &str| mirrored(producer, &[policy, &group(""), &at(10, FAILOVER), addition]);
    for text in [text("", &on_b(20, add)), text(IDENTITY, &at(20, add))] {
        assert_has(&run(&text, 1), &["PERMITTED", "on b, partitions were added to t"]);
    }
    // MirrorMaker expands only a.t, to which the producer does not write.
    run(&text("", &at(20, add)), 0);
}

#[test]
fn a_producer_that_never_resumes_is_reported() {
    let limit = on_b(10, "alter = { topic = 't', config.max.message.bytes = 10 }");
    let text = mirrored("", &["sync.topic.configs.enabled = false", &group(""), &limit, &at(20, FAILOVER)]);
    assert_has(&run(&text, 1), &["PERMITTED", "max.message.bytes", "not all clients resumed"]);
}

#[test]
fn a_failback_aborts_the_open_transaction_of_a_moved_producer() {
    let text = mirrored(TRANSACTIONS, &[&at(10, FAILOVER), &at(20, FAILBACK)]);
    assert_has(&run(&text, 1), &["PERMITTED", "lost in t: on b, the producer"]);
}

#[test]
fn a_transaction_that_is_open_at_the_loss_is_never_committed() {
    let text = |config| mirrored(TRANSACTIONS, &[config, &at(20, LOSS)]);
    assert_has(&run(&text(""), 1), &["PERMITTED", "isolation.level=read_uncommitted, and its copies"]);
    run(&text("consumer.isolation.level = 'read_committed'"), 0);
}

#[test]
fn records_without_acknowledgements_need_a_copy() {
    let text = |faults: &str| mirrored("config.acks = 0", &[&at(20, LINK_FAILURE), faults]);
    assert_eq!(results(&text(&at(25, LOSS)), 1)["lost_sites"][0]["recovery_point"]["records"], 10);
    run(&text(""), 0);
}

#[test]
fn records_on_a_third_site_are_unread() {
    let stop = at(15, "shutdown = 'members(g)'");
    let faults = [stop, at(20, LINK_FAILURE), at(25, LOSS), at(30, FAILOVER)].concat();
    let text = with_third(&[&flow("a", "c"), &group("config.max.poll.records = 5"), &faults]);
    assert_has(&run(&text, 1), &["PERMITTED: 10 records", "on another site than group g", "skipped 10"]);
    assert_caught(&text, "C05", "failover-reads-all");
}

#[test]
fn a_reader_that_cannot_move_leaves_records_unread() {
    let transform = "[[transform]]\nname = 'x'\nfrom = 't'\nto = 'u'\nconfig.auto.offset.reset = 'earliest'";
    let text = mirrored("", &[transform, &at(20, FAILOVER)])
        .replace("{ name = 't' }", "{ name = 't' }, { name = 'u' }");
    assert_has(&run(&text, 1), &["PERMITTED", "a failover moved their producers, but not x"]);
    assert_caught(&(text + &group("config.max.poll.records = 2")), "C05", "failover-reads-all");
}

#[test]
fn a_lost_group_is_not_said_to_have_consumed_everything() {
    assert_has(
        &run(&mirrored("", &[&group(""), &at(20, LOSS)]), 0),
        &["nothing was lost, duplicated or reordered in", "groups were lost with their site"],
    );
}

#[test]
fn a_translation_skips_the_records_between_the_copies() {
    let moves = |time, clients| at(time, &format!("{FAILOVER}\nfailover.clients = '{clients}'"));
    let faults =
        [at(12, LINK_FAILURE) + "for = '6s'\n", moves(15, "producers"), moves(40, "groups")].concat();
    let text = mirrored(
        "",
        &[SYNC, IDENTITY, "offset.flush.interval.ms = 2000", &group("config.max.poll.records = 5"), &faults],
    );
    assert_has(&run(&text, 1), &["PERMITTED", "written between the copies"]);
    assert_caught(&text, "C05", "failover-reads-all");
}

#[test]
fn a_failover_does_not_merge_two_groups() {
    let text = mirrored("", &[&group(""), &group("cluster = 'b'\nname = 'h'"), &at(20, FAILOVER)])
        .replace("{ name = 't' }", "{ name = 't' }, { name = 't', cluster = 'b' }");
    assert_has(&run(&text, 2), &["b has its own group g"]);
}

#[test]
fn the_recovery_time_includes_an_outage_but_no_idle_time() {
    let time = |producer, outage: &str| {
        let rest = [SYNC, "offset.flush.interval.ms = 2000", &group(""), outage, &at(40, FAILOVER)];
        seconds(&results(&mirrored(producer, &rest), 0)["failovers"][0]["recovery_time_us"])
    };
    // The first rebalance waits for group.initial.rebalance.delay.ms=3000.
    assert_eq!(time("records = 10", ""), 3);
    assert_eq!(time("records = 10", &at(20, LOSS)), 23);
    assert_eq!(time("", &at(20, "pause = 'brokers'\nfor = '25s'")), 22);
}

#[test]
fn the_recovery_time_is_that_of_the_slowest_producer() {
    let limit =
        |time, bytes| on_b(time, &format!("alter = {{ topic = 'u', config.max.message.bytes = {bytes} }}"));
    let faults = [limit(10, 10), at(20, FAILOVER), limit(30, 9000)].concat();
    let text = mirrored("[[producer]]\ntopic = 'u'\nrate = '2/s'", &[&faults])
        .replace("{ name = 't' }", "{ name = 't' }, { name = 'u' }");
    assert_eq!(seconds(&results(&text, 1)["failovers"][0]["recovery_time_us"]), 10);
}

#[test]
fn the_recovery_point_counts_the_copies_at_its_own_time() {
    let lost = results(&mirrored("records = 10", &[&at(20, "lose_site = 'b'"), &at(25, LOSS)]), 1);
    assert_eq!(lost["lost_sites"][0]["recovery_point"]["records"], 10);
    let faults = [at(20, FAILOVER), on_b(25, "admin.delete_topic = 'a.t'")].concat();
    assert_eq!(
        results(&mirrored("records = 10", &[&faults]), 1)["failovers"][0]["recovery_point"]["records"],
        0
    );
}

#[test]
fn compaction_does_not_lower_the_age_of_the_recovery_point() {
    let text = mirrored("keys = { dist = 'uniform', n = 2 }", &[&at(20, LINK_FAILURE), &at(50, LOSS)])
        .replace(
            "{ name = 't' }",
            "{ name = 't', config = { cleanup.policy = 'compact', segment.ms = 3000 } }",
        );
    let point = &results(&text, 1)["lost_sites"][0]["recovery_point"];
    assert!(point["records"].as_u64() < Some(40) && seconds(&point["age_us"]) == 29, "{point}");
}

#[test]
fn retention_does_not_affect_the_records_that_a_moved_group_has_read() {
    for acks in ["config.acks = 0", ""] {
        let text = mirrored(
            acks,
            &[
                SYNC,
                &group("config.session.timeout.ms = 6000"),
                &at(10, FAILOVER),
                &at(50, FAILBACK),
                "[[phase]]\nname = 'run'\nfor = '90s'",
            ],
        )
        .replace("{ name = 't' }", "{ name = 't', config = { retention.ms = 15000, segment.ms = 1000 } }")
        .replace("[broker.config]", "[broker.config]\nlog.retention.check.interval.ms = 1000");
        assert_eq!(seconds(&results(&text, 0)["failovers"][0]["writes_unavailable_us"]), 0);
    }
}

#[test]
fn a_producer_is_idle_after_a_commit_or_a_rejection() {
    let limit =
        |time, bytes| at(time, &format!("alter = {{ topic = 't', config.max.message.bytes = {bytes} }}"));
    for (producer, faults, code) in [(TRANSACTIONS, String::new(), 0), ("", limit(20, 10), 1)] {
        let text = mirrored(producer, &[&faults, &at(55, FAILOVER)]).replace("2/s", "2/m");
        assert!(seconds(&results(&text, code)["failovers"][0]["recovery_time_us"]) < 3, "{text}");
    }
}

#[test]
fn a_failback_fences_a_checkpointed_transaction() {
    let producer = "checkpoints = true\ncommit_interval = '2s'\nconfig.transactional.id = 'x'";
    let stall = at(8, "error = { request = 'EndTxn', code = 'COORDINATOR_LOAD_IN_PROGRESS' }\nfor = '6s'");
    let text = mirrored(producer, &[&stall, &at(12, FAILOVER), &at(20, FAILBACK)]);
    assert_has(&run(&text, 1), &["PERMITTED", "p-0.a fenced p-0"]);
}

#[test]
fn an_offset_in_a_deleted_topic_explains_only_the_records_below_it() {
    for name in ["325-failback-to-an-offset", "327-failback-to-an-older-offset"] {
        let text = read(&root(), &format!("scenarios/regressions/{name}-in-a-deleted-topic.toml"))
            .replace("metadata.max.age.ms", "max.poll.records = 5, metadata.max.age.ms");
        assert_has(&run(&text, 0), &["group billing kept its offset in the old one"]);
        assert_caught(&text, "C05", "failover-reads-all");
    }
}

#[test]
fn a_replaced_task_does_not_explain_a_wrong_translation() {
    let text = read(&root(), "scenarios/regressions/324-replaced-mirror-task-writes-late.toml");
    assert_has(&run(&text, 0), &["a replaced task of MirrorMaker wrote them late"]);
    assert_caught(&text, "M01", "mirror-translation");
}

#[test]
fn a_reused_producer_epoch_does_not_explain_a_wrong_offset_of_a_retry() {
    let text = read(&root(), "scenarios/regressions/328-failback-reuses-a-producer-epoch.toml");
    assert_caught(&text, "C03", "retry-same-offset");
}
