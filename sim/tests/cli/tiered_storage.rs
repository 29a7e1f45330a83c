//! Scenarios with tiered topics.

use serde_json::Value as Json;

use crate::applications::with_broker;
use crate::guides::follow;
use crate::summary::{assert_has, run};
use crate::support::{directory, kafkasim};

/// One broker, whose 60 records leave its disk.
const TIERED: &str = "format = 1
name = 'a'
cluster.brokers = 1
phase = [{ name = 'run', for = '40s' }]
[broker.config]
remote.log.storage.system.enable = true
remote.log.manager.task.interval.ms = 1000
log.retention.check.interval.ms = 1000
rlmm.config.remote.log.metadata.topic.replication.factor = 1
[[topic]]
name = 't'
config = { remote.storage.enable = true, segment.bytes = 11000, local.retention.ms = 1000 }
[[producer]]
topic = 't'
rate = '2/s'
value_bytes = 1000
records = 60
";

/// Runs a scenario twice with the same fingerprint, and returns the results of its topic.
fn results(more: &str) -> Json {
    let dir = directory(&[("a.toml", &format!("{TIERED}{more}"))]);
    let ended = kafkasim(dir.path(), &["run", "a.toml", "--determinism-check", "--format=json"]);
    assert_eq!(ended.code, Some(0), "{ended:?}");
    serde_json::from_str::<Json>(&ended.out).unwrap()["tiered_topics"]["t"].take()
}

#[test]
fn an_outage_needs_disk_space_for_all_its_writes() {
    let segments = |topic: &Json| topic["peak_excess_bytes"].as_u64().unwrap() / 10_000;
    let outage = results("[[fault]]\nat = '1s'\nobject_store.calls = ['write']\nfor = '35s'");
    assert_eq!([segments(&results("")), segments(&outage)], [1, 6]);
    assert!(outage["longest_upload_lag_us"].as_u64() > Some(25_000_000), "{outage}");
}

#[test]
fn a_topic_that_is_deleted_during_an_outage_leaves_unreferenced_segments() {
    let deletion =
        "[expect]\naccept = ['deleted-by-request']\n[[fault]]\nat = '38s'\nadmin.delete_topic = 't'\n";
    let outage = format!("{deletion}[[fault]]\nat = '37s'\nobject_store = 'brokers'\nfor = '2s'");
    assert_eq!([deletion, &outage].map(|more| results(more)["unreferenced_segments"].take()), [0, 6]);
}

#[test]
fn a_store_that_is_slower_than_the_fetch_wait_blocks_consumers() {
    let late = "[[consumer]]\ntopic = 't'\nconfig.auto.offset.reset = 'earliest'\n\
                [[fault]]\nat = '0s'\ncrash = 'client(c-0)'\nfor = '30s'\n";
    let out = run(&format!("{TIERED}{late}[tiered_storage]\nlatency = '700ms'"), 1);
    assert_has(&out, &["made no progress in t/0", "remote.fetch.max.wait.ms=2100"]);
}

#[test]
fn a_stall_names_both_the_absent_consumer_and_the_remote_reads() {
    for (store, reason) in [
        ("delay = '700ms'", "remote reads exceeded remote.fetch.max.wait.ms=500"),
        ("errors = 1.0", "remote reads failed with UNKNOWN_SERVER_ERROR"),
    ] {
        let late = format!(
            "[[consumer]]\ntopic = 't'\nconfig.auto.offset.reset = 'earliest'\n\
             [[fault]]\nat = '5s'\ncrash = 'client(c-0)'\nfor = '20s'\n\
             [[fault]]\nat = '5s'\nobject_store = {{ calls = ['read'], {store} }}\nfor = '35s'"
        );
        assert_has(
            &run(&format!("{TIERED}{late}"), 0),
            &["no consumer was running; for about", &format!("s {reason}")],
        );
    }
}

#[test]
fn a_stall_names_a_remote_read_that_is_slow_but_in_time() {
    let late = "[[consumer]]\ntopic = 't'\nconfig.auto.offset.reset = 'earliest'\n\
                [[fault]]\nat = '5s'\ncrash = 'client(c-0)'\nfor = '15s'\n\
                [[fault]]\nat = '5s'\nobject_store = { calls = ['read'], delay = '15s' }\nfor = '25s'";
    let text = with_broker(&format!("{TIERED}{late}"), "remote.fetch.max.wait.ms = 20000");
    assert_has(&run(&text, 0), &["s its fetches waited for remote reads"]);
}

#[test]
fn the_failing_remote_reads_of_a_share_group_are_reported() {
    let late = "[[share_group]]\nid = 'g'\nmembers = 1\ntopics = ['t']\nconfig.share.auto.offset.reset = 'earliest'\n\
                [[fault]]\nat = '5s'\nshutdown = 'members(g)'\nfor = '15s'\n\
                [[fault]]\nat = '5s'\nobject_store.calls = ['read']\nfor = '35s'";
    let one_replica = "offsets.topic.replication.factor = 1\n\
                       share.coordinator.state.topic = { replication.factor = 1, min.isr = 1 }";
    let out = run(&with_broker(&format!("{TIERED}{late}"), one_replica), 0);
    assert_has(&out, &["calls to the object store failed", "consumer g made no progress in t/0"]);
}

#[test]
fn retention_is_not_advised_for_a_disk_that_an_outage_has_filled() {
    let faults = ["object_store = 'brokers'", "disk = { target = 'brokers', mode = 'full', bytes = 100000 }"];
    let faults = faults.map(|fault| format!("[[fault]]\nat = '1s'\n{fault}\nfor = '35s'\n")).concat();
    let dir = directory(&[(
        "a.toml",
        &format!("{TIERED}{faults}").replace("records = 60", "").replace("2/s", "6/s"),
    )]);
    let out = Vec::from_iter(kafkasim(dir.path(), &["run", "a.toml"]).out.split_whitespace()).join(" ");
    assert_has(&out, &["no retention deletes a segment before its upload"]);
}

#[test]
fn a_cluster_that_cannot_tier_is_refused_with_the_setting() {
    for (old, new, expected) in [
        ("system.enable = true", "system.enable = false", "remote.log.storage.system.enable=true"),
        ("system.enable = true", "system.enable = false", "a.toml:10: topic t"),
        ("factor = 1", "factor = 3", "__remote_log_metadata cannot be created"),
        ("segment.bytes = 11000", "retention.ms = 500", "local.retention.ms=1000"),
    ] {
        let ended = kafkasim(directory(&[("a.toml", &TIERED.replace(old, new))]).path(), &["run", "a.toml"]);
        assert!(ended.code != Some(0) && ended.err.contains(expected), "{ended:?}");
    }
}

#[test]
fn the_guide_works() {
    let (_, all) = follow("docs/guides/tiered-storage.md");
    let line = |n: usize| Vec::from_iter(all[n].out.split_whitespace()).join(" ");
    assert_has(&line(0), &["beyond local retention", "consumer c-0 made no progress"]);
    assert_has(&line(1), &["a known defect of Kafka 4.4.0", "remote.log.copy.disable=true"]);
}
