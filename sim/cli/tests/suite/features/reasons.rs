//! The reasons and the advice that the summary gives for stalls, redeliveries and outages.

use crate::support::{assert_has, fault, group, run, scenario};

/// Like [`scenario`], with three replicas of every partition. Broker 0 leads `t`.
fn replicated(producer: &str, tables: &str) -> String {
    scenario(producer, tables)
        .replace("cluster.brokers = 1", "cluster.brokers = 3")
        .replace("offsets.topic.replication.factor = 1", "offsets.topic.replication.factor = 3")
        .replace("name = 't'", "name = 't', assignment = [[0, 1, 2]]")
}

#[test]
fn stalled_processing_is_reported_before_slightly_longer_stalled_commits() {
    let tables = group("client = 'librdkafka'") + &fault("crash = 'coordinator(group:g)'\nfor = '5m'");
    let text = replicated("", &tables)
        .replace("offsets.topic.replication.factor = 3", "offsets.topic.replication.factor = 1");
    let out = run(&text, 0);
    assert_has(&out[..out.find("committed no offset").unwrap_or(out.len())], &["made no progress"]);
}
