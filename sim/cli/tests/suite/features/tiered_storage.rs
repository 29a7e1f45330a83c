//! Scenarios with tiered topics.

use crate::commands::guides::follow;
use crate::support::{assert_has, directory, kafkasim};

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
    let line = |n: usize| all[n].out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_has(&line(0), &["beyond local retention", "consumer c-0 made no progress"]);
    assert_has(&line(1), &["a known defect of Kafka 4.4.0"]);
}
