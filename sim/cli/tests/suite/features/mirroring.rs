//! Scenarios with several clusters.

use serde_json::Value as Json;

use crate::commands::guides::follow;
use crate::support::{
    assert_caught, assert_has, directory, fault, group, kafkasim, read, root, run, scenario,
};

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
    serde_json::from_str::<Json>(&ended.out).unwrap()["cluster"]["mirroring"].take()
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
    assert_has(&run(&text, 1), &["HARM", SETTING, "retention.ms of a.t is 10000"]);
    let missing = results(&text, 1)["lost_sites"][0]["recovery_point"]["records"].as_u64().unwrap();
    assert!((70..=80).contains(&missing), "expected all but the last 10 to 12 s, found {missing}");
    assert_caught(&text.replace("log.roll.ms = 2000", "log.roll.ms = 8000"), "C07", "retention-legal");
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
        (
            mirrored("", &[&group("config.group.protocol = 'consumer'"), &fault(FAILOVER)])
                .replace("name = 'b',", "name = 'b', coordination = 'zookeeper',"),
            "give group g group.protocol=classic",
        ),
        (
            mirrored("", &[&group(""), &group("cluster = 'b'").replace("'t'", "'a.t'"), &fault(FAILOVER)]),
            "has its own group g",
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
