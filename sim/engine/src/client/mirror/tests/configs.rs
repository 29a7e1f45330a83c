//! The configs of copies, and those of a flow.

use broker::wire::ErrorCode;
use broker::wire::messages::IncrementalAlterConfigsRequest;

use super::*;
use crate::client::admin::set_configs;

const BROKER_RESOURCE: i8 = 4;

#[test]
fn the_source_of_a_config_decides_what_happens_on_the_copy() {
    let excluded =
        "min.insync.replicas=1 unclean.leader.election.enable=true message.timestamp.type=LogAppendTime";
    let mut sites = Sites::new(
        "",
        &format!("{excluded} segment.ms=70000"),
        "message.max.bytes=2000000 log.retention.hours=720",
    );
    let dynamic = set_configs(BROKER_RESOURCE, String::new(), &map("log.retention.bytes=9000000"));
    sites.send(A, IncrementalAlterConfigsRequest::default().with_resources(vec![dynamic]));
    sites.write_with(0..10, Write { age_ms: 5_000, ..Write::default() });
    sites.start(NODE);
    let copied = "segment.ms=70000 retention.bytes=9000000";
    assert_eq!(sites.overrides(B, "A.t"), map(copied));
    assert_eq!(sites.read(B, "A.t", 0, false), sites.read(A, "t", 0, false));

    let kept = "unclean.leader.election.enable=false max.message.bytes=500000";
    sites.alter(B, "A.t", &format!("{kept} segment.ms=80000 retention.ms=2592000000"));
    sites.pass(5);
    assert_eq!(sites.overrides(B, "A.t"), map(&format!("{copied} {kept}")));
}

#[test]
fn a_copied_timestamp_limit_fails_the_task() {
    let mut sites = Sites::new("", "message.timestamp.before.max.ms=5000", "");
    sites.write(0..10);
    sites.pass(5);
    sites.start(NODE);
    assert_eq!((sites.copy(0).len(), sites.failures()), (0, vec!["INVALID_TIMESTAMP"]));
}

#[test]
fn a_tiered_topic_loses_all_its_configs_on_a_target_without_tiered_storage() {
    let tiering =
        "remote.log.storage.system.enable=true rlmm.config.remote.log.metadata.topic.replication.factor=1";
    let mut sites = Sites::new("", "remote.storage.enable=true retention.ms=-1", tiering);
    sites.write(0..10);
    sites.start(NODE);
    sites.pass(10);
    let refusal =
        MirrorEvent::TopicConfigsRefused { topic: "t".into(), error: ErrorCode::InvalidConfig.into() };
    assert_eq!(sites.events().filter(|event| **event == refusal).count(), 3, "the creation and two syncs");
    assert_eq!((sites.copy(0), sites.overrides(B, "A.t")), (vec![(0, 9)], map("")));
}

#[test]
fn filters_match_whole_names_and_never_select_internal_topics() {
    let identity = "replication.policy.class=IdentityReplicationPolicy";
    for (configs, topic, is_copied) in [
        ("topics=a,b.*", "ab", false),
        ("topics=a,b.*", "bc", true),
        ("topics=a", "C.heartbeats", true),
        ("topics.exclude=", "__consumer_offsets", false),
        ("", "C.checkpoints.internal", false),
        ("", "t.replica", false),
        ("", "t.internal", true),
        ("", "C.B.t", false),
        ("", "t.B", true),
        ("replication.policy.separator=_", "B_t", false),
        (identity, "B.t", true),
        (identity, "B.heartbeats", false),
    ] {
        let config = MirrorConfig::from_config_map(&map(configs)).unwrap();
        assert_eq!(config.mirrors_topic(topic, "B"), is_copied, "{topic} with {configs}");
    }
}

#[test]
fn an_invalid_value_is_reported_with_its_name() {
    for config in
        ["topics=(", "producer.acks=2", "replication.policy.class=Mine", "replication.policy.separator="]
    {
        let error = MirrorConfig::from_config_map(&map(config)).unwrap_err();
        assert_eq!(format!("{}={}", error.name, error.value), config);
    }
}
