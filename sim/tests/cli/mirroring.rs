//! Scenarios with several clusters.

use serde_json::Value as Json;

use crate::applications::{assert_caught, fault, group, scenario};
use crate::guides::follow;
use crate::summary::{assert_has, run};
use crate::support::{directory, kafkasim, read, root};

pub const SYNC: &str = "sync.group.offsets.enabled = true\n";
pub const FAILOVER: &str = "failover.to = 'b'";

/// Returns a flow between clusters of one broker, with short intervals.
pub fn flow(from: &str, to: &str) -> String {
    let factors = ["", "checkpoints.topic.", "heartbeats.topic.", "offset-syncs.topic.", "offset.storage."];
    let intervals =
        ["emit.checkpoints", "sync.group.offsets", "refresh.groups", "refresh.topics", "sync.topic.configs"];
    let factors = factors.map(|name| format!("{name}replication.factor = 1\n")).concat();
    let intervals = intervals.map(|name| format!("{name}.interval.seconds = 2\n")).concat();
    format!("[[mirror]]\nfrom = '{from}'\nto = '{to}'\n[mirror.config]\n{factors}{intervals}")
}

/// Returns a scenario in which `a` is mirrored to `b`, with these keys of the producer, then these configs and tables.
pub fn mirrored(producer: &str, rest: &[&str]) -> String {
    let clusters = "cluster = [{ name = 'a', brokers = 1 }, { name = 'b', brokers = 1 }]";
    scenario(producer, &(flow("a", "b") + &rest.join("\n"))).replace("cluster.brokers = 1", clusters)
}

/// Like [`mirrored`], with a third cluster `c`.
pub fn with_third(rest: &[&str]) -> String {
    mirrored("", rest).replace("brokers = 1 }]", "brokers = 1 }, { name = 'c', brokers = 1 }]")
}

pub fn at(seconds: u32, keys: &str) -> String {
    fault(keys).replacen("12s", &format!("{seconds}s"), 1)
}

/// Runs a scenario twice with the same fingerprint, and returns its results across clusters.
pub fn results(text: &str, code: i32) -> Json {
    let ended = kafkasim(
        directory(&[("a.toml", text)]).path(),
        &["run", "a.toml", "--determinism-check", "--format=json"],
    );
    assert_eq!(ended.code, Some(code), "{ended:?}");
    serde_json::from_str::<Json>(&ended.out).unwrap()["mirroring"].take()
}

#[test]
fn the_recovery_point_is_what_was_written_since_the_link_failed() {
    let faults =
        [at(30, "partition_sites = ['a', 'b']"), at(35, "lose_site = 'a'"), at(45, FAILOVER)].concat();
    let failover = &results(&mirrored("", &[SYNC, &group(""), &faults]), 1)["failovers"][0];
    let seconds = |us: &Json| us.as_u64().unwrap() / 1_000_000;
    assert_eq!(failover["recovery_point"]["records"], 10);
    assert_eq!(
        [&failover["recovery_point"]["age_us"], &failover["writes_unavailable_us"]].map(seconds),
        [4, 10]
    );
    let group = &failover["groups"]["g"];
    assert!(group["read_again"].as_u64() > Some(45) && group["skipped"] == 0, "{group}");
}

#[test]
fn a_record_survives_if_any_site_has_a_copy() {
    let faults = [at(20, "partition_sites = ['a', 'b']"), at(25, "lose_site = 'a'")].concat();
    let results = results(&with_third(&[&flow("a", "c"), &faults]), 0);
    assert_eq!(results["lost_sites"][0]["recovery_point"]["records"], 0);
    assert_eq!(results["flows"][0]["max_lag"]["records"], 10);
}

#[test]
fn an_excluded_topic_counts_towards_the_recovery_point() {
    let failover = &results(&mirrored("", &["topics = 'u'", &at(20, FAILOVER)]), 0)["failovers"][0];
    assert!(failover["recovery_point"]["records"].as_u64() > Some(30), "{failover}");
}

#[test]
fn a_group_that_cannot_follow_its_producers_misses_their_records() {
    let stays = mirrored("", &[&group(""), &at(20, "failover = { to = 'b', clients = 'producers' }")]);
    assert_has(&run(&stays, 1), &["PERMITTED", "t/0@b", "moved their producers, but not group g"]);
    let unsupported = mirrored("", &[&group("config.group.protocol = 'consumer'"), &at(20, FAILOVER)])
        .replace("name = 'b',", "name = 'b', coordination = 'zookeeper',");
    assert_has(
        &run(&unsupported, 1),
        &["PERMITTED", "lacks group.protocol=consumer", "not all clients resumed"],
    );
}

#[test]
fn a_group_that_stays_must_read_its_own_cluster() {
    let stays = at(20, "failover = { to = 'b', clients = 'producers' }");
    assert_caught(
        &mirrored(
            "",
            &[&group("config.max.poll.records = 2"), &at(10, "shutdown = 'members(g)'\nfor = '5s'"), &stays],
        ),
        "C05",
        "group-reads-all",
    );
}

#[test]
fn promises_names_what_a_failover_leaves_behind() {
    let text = mirrored("", &["topics = 'u'", &group("config.group.protocol = 'consumer'")])
        .replace("name = 'b',", "name = 'b', coordination = 'zookeeper',");
    let out = kafkasim(directory(&[("a.toml", &text)]).path(), &["promises", "a.toml", "--format=json"]).out;
    assert_has(&out, &["a flow that excludes t", "a target in ZooKeeper mode"]);
}

#[test]
fn only_the_tasks_of_a_node_that_does_not_lead_wait_for_the_rebalance_delay() {
    let lag_in_minutes = |node| {
        let crash = at(20, &format!("crash = 'client(mirror-{node})'\nfor = 'forever'"));
        let text = mirrored("keys = { dist = 'uniform', n = 10 }", &["tasks.max = 2", &crash])
            .replace("[mirror.config]", "nodes = 2\n[mirror.config]")
            .replace("{ name = 't' }", "{ name = 't', partitions = 2 }");
        results(&text, 1)["flows"][0]["max_lag"]["age_us"].as_u64().unwrap() / 60_000_000
    };
    assert_eq!([0, 1].map(lag_in_minutes), [0, 5]);
}

#[test]
fn the_headline_counts_each_record_once() {
    let deletion = [
        at(10, "shutdown = 'client(mirror-0)'\nfor = '30s'"),
        at(30, "admin.delete_records = { partition = 't/0', before = 40 }"),
    ];
    assert_has(&run(&mirrored("", &[&deletion.concat()]), 1), &["PERMITTED: 40 records were lost"]);
    let unread = mirrored("records = 20", &[&group(""), &at(20, FAILOVER)]).replace("earliest", "none");
    assert_has(&run(&unread, 1), &["PERMITTED: 20 records were never consumed"]);
}

#[test]
fn lost_copies_and_heartbeats_are_no_further_records_of_the_application() {
    let power_loss = at(20, "cluster = 'b'\ncrash = { target = 'brokers', mode = 'wipe' }\nfor = '1s'");
    let text = mirrored("records = 20", &["offset.flush.interval.ms = 600000", &power_loss])
        .replace("name = 'b', brokers = 1", "name = 'b', brokers = 1, controllers = 1, mode = 'isolated'");
    assert_has(&run(&text, 1), &["PERMITTED: 20 records were lost", "partitions that MirrorMaker writes"]);
}

/// Returns a scenario in which `b` keeps records for 10 s by default.
fn with_short_retention(rest: &[&str]) -> String {
    let config =
        "config = { log.retention.ms = 10000, log.roll.ms = 2000, log.retention.check.interval.ms = 1000 }";
    mirrored("", rest).replace("name = 'b',", &format!("name = 'b', {config},"))
}

#[test]
fn copies_that_the_target_has_deleted_are_lost_with_the_source() {
    const SETTING: &str = "retention.ms=10000 on the copy, and 604800000 on the source";
    let text = with_short_retention(&[&at(50, "lose_site = 'a'")]);
    assert_has(&run(&text, 1), &["PERMITTED", SETTING, "retention.ms of a.t is 10000"]);
    let missing = results(&text, 1)["lost_sites"][0]["recovery_point"]["records"].as_u64().unwrap();
    assert!((70..=80).contains(&missing), "expected all but the last 10 to 12 s, found {missing}");
    assert_has(
        &kafkasim(directory(&[("a.toml", &text)]).path(), &["promises", "a.toml", "--format=json"]).out,
        &[SETTING],
    );
    assert_caught(&text.replace("log.roll.ms = 2000", "log.roll.ms = 8000"), "C07", "retention-legal");
}

#[test]
fn a_retention_that_both_sites_have_loses_nothing() {
    let text = with_short_retention(&[&at(50, "lose_site = 'a'")])
        .replace("{ name = 't' }", "{ name = 't', config.retention.ms = 10000 }");
    assert_eq!(results(&text, 0)["lost_sites"][0]["recovery_point"]["records"], 0);
}

#[test]
fn a_new_partition_is_unprotected_until_the_next_refresh() {
    let faults =
        [at(10, "admin.add_partitions = { topic = 't', count = 2 }"), at(30, "lose_site = 'a'")].concat();
    let text = mirrored("keys = { dist = 'uniform', n = 20 }\nconfig.metadata.max.age.ms = 1000", &[&faults]);
    let slow = text.replace("refresh.topics.interval.seconds = 2", "refresh.topics.interval.seconds = 600");
    let reason = "before MirrorMaker had found their partition (refresh.topics.interval.seconds=600)";
    assert_has(&run(&slow, 1), &[reason]);
    assert_eq!(results(&text, 0)["lost_sites"][0]["recovery_point"]["records"], 0);
}

#[test]
fn a_site_loss_names_what_had_stopped_the_flow() {
    for (action, expected) in [
        ("partition_sites = ['a', 'b']", ["no setting prevents it", "which is asynchronous"]),
        ("crash = 'client(mirror-0)'", ["the configuration allows it", "no node of MirrorMaker ran a task"]),
        ("pause = 'client(mirror-0)'", ["the configuration allows it", "no node of MirrorMaker ran a task"]),
        ("cluster = 'b'\ncrash = 'brokers'", ["the configuration allows it", "the target did not accept"]),
    ] {
        assert_has(&run(&mirrored("", &[&at(20, action), &at(30, "lose_site = 'a'")]), 1), &expected);
    }
}

#[test]
fn a_transaction_may_stay_open_while_its_copy_is_below_min_isr() {
    let text = read(&root(), "scenarios/regressions/323-mirror-marker-for-an-unwritable-copy.toml");
    let text = text.split("[expect]").next().unwrap();
    assert_has(&run(text, 1), &["PERMITTED", "primary.orders/0@backup stays unavailable"]);
    assert_caught(text, "C10", "liveness");
}

#[test]
fn the_lag_includes_records_that_never_arrive() {
    let faults = [
        at(10, "shutdown = 'client(mirror-0)'\nfor = '30s'"),
        at(30, "admin.delete_records = { partition = 't/0', before = -1 }"),
    ];
    let lag = &results(&mirrored("", &[&faults.concat()]), 1)["flows"][0]["max_lag"];
    assert!(lag["records"].as_u64() >= Some(60) && lag["age_us"].as_u64() >= Some(30_000_000), "{lag}");
}

#[test]
fn the_forecast_of_a_failover_includes_uncommitted_records() {
    let group = group("config.enable.auto.commit = true\nconfig.auto.commit.interval.ms = 20000");
    let text = mirrored("", &[SYNC, &group, &at(35, "lose_site = 'a'")]);
    let forecast = results(&text, 0)["flows"][0]["offsets"]["g"][0]["repeats"].take();
    let failover =
        results(&(text + &at(36, FAILOVER)), 0)["failovers"][0]["groups"]["g"]["read_again"].take();
    assert!(forecast.as_u64() > Some(20) && forecast == failover, "{forecast} and {failover}");
}

#[test]
fn certify_crashes_a_node_that_has_copied_records() {
    let files = directory(&[("a.toml", &mirrored("", &[]))]);
    let ended = kafkasim(files.path(), &["certify", "a.toml", "--only", "crash of any 1 application"]);
    assert_has(&ended.out, &["duplicated"]);
}

#[test]
fn a_planned_failover_repeats_nothing() {
    let text = mirrored("", &[SYNC, &group(""), &at(20, "failover = { to = 'b', planned = true }")]);
    let failover = &results(&text, 0)["failovers"][0];
    assert_eq!([&failover["recovery_point"]["records"], &failover["groups"]["g"]["read_again"]], [0, 0]);
}

#[test]
fn failing_back_does_not_translate_the_progress_in_a_copy() {
    let moves = [(20, 'b'), (70, 'a')]
        .map(|(time, to)| at(time, &format!("failover = {{ to = '{to}', clients = 'groups' }}")));
    let back = &results(&mirrored("", &[SYNC, &flow("b", "a"), SYNC, &group(""), &moves.concat()]), 0)["failovers"]
        [1];
    assert!(back["groups"]["g"]["read_again"].as_u64() >= Some(100), "{back}");
}

#[test]
fn a_group_without_offsets_skips_its_lag() {
    let text = mirrored("", &[&group(""), &fault("shutdown = 'members(g)'"), &at(22, FAILOVER)])
        .replace("earliest", "latest");
    assert_has(
        &run(&text, 1),
        &[
            "20 records never consumed in t/0",
            "(sync.group.offsets.enabled=false), and auto.offset.reset=latest",
        ],
    );
}

#[test]
fn a_rewind_does_not_reach_the_target() {
    let faults = [
        at(25, "shutdown = 'members(g)'"),
        at(30, "admin.reset_offsets = { group = 'g', to = 'earliest' }"),
        at(40, FAILOVER),
    ];
    let text = mirrored("", &[SYNC, "offset.lag.max = 0", &group(""), &faults.concat()]);
    assert_has(&run(&text, 1), &["PERMITTED", "group g was rewound on the source"]);
}

#[test]
fn a_crash_duplicates_records_unless_the_flow_is_exactly_once() {
    let crash = at(20, "crash = 'client(mirror-0)'\nfor = '1s'");
    assert_has(
        &run(&mirrored("", &[&crash]), 1),
        &["PERMITTED", "duplicated", "exactly.once.source.support=enabled"],
    );
    assert_eq!(
        results(&mirrored("", &["exactly.once.source.support = 'enabled'", &crash]), 0)["flows"][0]["duplicates"],
        0
    );
}

#[test]
fn silent_losses_name_their_cause() {
    let down = at(15, "shutdown = 'client(mirror-0)'\nfor = '40s'");
    for (action, reason) in [
        (
            "delete_records = { partition = 't/0', before = -1 }",
            "the source deleted them before MirrorMaker had copied them",
        ),
        ("recreate_topic = 't'", "the source topic was re-created"),
    ] {
        assert_has(
            &run(&mirrored("", &[&down, &at(20, &format!("admin.{action}"))]), 1),
            &["PERMITTED", reason],
        );
    }
    let excluded = mirrored("", &["topics = 'u'", &fault("lose_site = 'a'")]);
    assert_has(&run(&excluded, 1), &["PERMITTED", "they exist only on a"]);
    let large = mirrored("value_bytes = 3000", &["producer.max.request.size = 2000"]);
    assert_has(&run(&large, 1), &["PERMITTED", "source task failed with", "producer.max.request.size"]);
}

#[test]
fn aborted_records_are_copied_by_default() {
    let text = |config| {
        mirrored(
            "config.transactional.id = 'x'\ncommit_interval = '5s'",
            &[config, &at(15, "crash = 'client(p-0)'\nfor = '1s'")],
        )
    };
    let reason = "MirrorMaker reads with isolation.level=read_uncommitted";
    assert_has(&run(&text(""), 1), &["PERMITTED", reason]);
    let out = run(&text("consumer.isolation.level = 'read_committed'"), 1);
    assert!(out.contains("PERMITTED") && !out.contains("read_uncommitted"), "{out}");
}

#[test]
fn a_hanging_transaction_is_not_blamed_on_its_timeout() {
    let text = read(&root(), "scenarios/regressions/317-hanging-transaction-after-a-failover.toml");
    assert_has(&run(&text, 0), &["a hanging transaction, which no timeout ends"]);
}

#[test]
fn a_config_sync_deletes_the_retention_of_the_copy() {
    let change = at(20, "cluster = 'b'\nalter = { topic = 'a.t', config.retention.ms = -1 }");
    assert_has(&run(&mirrored("", &[&change]), 0), &["a config sync deleted retention.ms=-1 from a.t"]);
}

#[test]
fn a_bug_in_the_second_cluster_fails_the_run() {
    let own = "[[producer]]\ncluster = 'b'\ntopic = 'u'\nrate = '2/s'";
    let text = mirrored("", &[own, &at(20, "cluster = 'b'\ncrash = 'broker(1)'\nfor = 'forever'")])
        .replace("name = 'b', brokers = 1", "name = 'b', brokers = 2, controllers = 1")
        .replace("{ name = 't' }", "{ name = 't' }, { name = 'u', cluster = 'b', assignment = [[1, 0]] }");
    assert_caught(&text, "C10", "liveness");
}

#[test]
fn a_mistake_is_reported_with_its_remedy() {
    let identity = "replication.policy.class = 'org.apache.kafka.connect.mirror.IdentityReplicationPolicy'";
    for (text, expected) in [
        (mirrored("cluster = 'c'", &[]), "unknown cluster `c`"),
        (mirrored("", &[&fault("lose_site = 'a'\nfor = '1s'")]), "crash its brokers"),
        (mirrored("", &[&flow("a", "b")]), "there is already a flow"),
        (mirrored("", &[]).replace("\nreplication.factor = 1", ""), "set replication.factor = 1"),
        (mirrored("", &[identity, &flow("b", "a"), identity]), "each record without end"),
        (
            with_third(&[identity, &flow("b", "c"), identity, &flow("c", "a"), identity]),
            "each record without end",
        ),
        (scenario("", &fault(FAILOVER)), "the file has only one cluster"),
    ] {
        let ended = kafkasim(directory(&[("a.toml", &text)]).path(), &["run", "a.toml"]);
        assert_eq!(ended.code, Some(65), "{ended:?}");
        assert_has(&ended.err, &[expected]);
    }
}

#[test]
fn the_guide_works() {
    const GUIDE: &str = "docs/guides/mirroring.md";
    follow(GUIDE);
    let text = read(&root(), GUIDE);
    let example = text.split("```toml").nth(1).and_then(|rest| rest.split("```").next()).unwrap();
    assert_has(&run(example, 0), &["PASS", "refresh.groups.interval.seconds=600"]);
}

#[test]
fn a_task_that_fails_after_a_site_loss_is_not_its_reason() {
    let text = read(&root(), "scenarios/regressions/323-mirror-marker-for-an-unwritable-copy.toml");
    let text = text.split("[[phase]]").next().unwrap().to_owned() + &at(50, "lose_site = 'primary'");
    assert_has(&run(&text, 1), &["the target did not accept", "try a replication.factor in MirrorMaker"]);
}

#[test]
fn a_failover_can_exceed_a_limit_but_not_confirm_it() {
    let faults = [group(""), at(20, "lose_site = 'a'"), at(40, FAILOVER)].concat();
    let other = "[[group]]\nid = 'h'\ncluster = 'b'\ntopics = ['u']\n[expect]\n";
    let text = mirrored("", &[SYNC, &faults, other])
        .replace("{ name = 't' }", "{ name = 't' }, { name = 'u', cluster = 'b' }");
    let limited = |limit, code| run(&[text.as_str(), limit].concat(), code);
    assert_has(&limited("max_unavailable = '10s'", 1), &["in the failover to b, expected at most 10.000s"]);
    assert_has(&limited("max_unavailable = '60s'", 2), &["max_unavailable cannot be confirmed"]);
    assert_has(&limited("max_lag = 1000", 2), &["max_lag cannot be confirmed"]);
}

#[test]
fn a_partition_of_sites_counts_as_a_network_partition() {
    let fault = at(20, "partition_sites = ['a', 'b']\nfor = '2s'");
    run(&mirrored("", &[&fault, "[expect]\nreach.network_partitions = '== 1'"]), 0);
}

#[test]
fn a_target_that_cannot_have_a_coordinator_is_refused() {
    let files = directory(&[("a.toml", &mirrored("", &["exactly.once.source.support = 'enabled'"]))]);
    for topic in ["offsets.topic", "transaction.state.log"] {
        let setting = format!("{topic}.replication.factor=3");
        let ended =
            kafkasim(files.path(), &["run", "a.toml", "--set", &format!("cluster.b.config.{setting}")]);
        assert_eq!(ended.code, Some(65), "{ended:?}");
        assert_has(&ended.err, &["coordinator", &setting]);
    }
}
