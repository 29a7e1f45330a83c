//! DeleteRecords and retention over the wire: deleted records are deleted on all replicas.

use kafkasim_broker::ids::NodeId;
use kafkasim_broker::io::Listener;
use kafkasim_broker::time::Duration;
use kafkasim_broker::wire::messages::*;
use kafkasim_broker::wire::{ErrorCode, Response};

use super::samples::*;

/// Sends DeleteRecords and returns the error code and the low watermark.
fn delete(fixture: &mut Fixture, node: NodeId, before: i64, version: i16) -> (i16, i64) {
    match fixture.call(node, Listener::Client, &delete_records(TOPIC, before), version) {
        Some(Response::DeleteRecords(r)) => {
            let partition = &r.topics[0].partitions[0];
            (partition.error_code, partition.low_watermark)
        }
        other => panic!("DeleteRecords v{version}: {other:?}"),
    }
}

fn earliest(fixture: &mut Fixture) -> i64 {
    let partition = list_offsets_request::ListOffsetsPartition::default()
        .with_timestamp(-2)
        .with_current_leader_epoch(-1);
    let topic = list_offsets_request::ListOffsetsTopic::default()
        .with_name(topic_name(TOPIC))
        .with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]).into();
    let leader = fixture.leader;
    match fixture.call(leader, Listener::Client, &request, 7) {
        Some(Response::ListOffsets(r)) => r.topics[0].partitions[0].offset,
        other => panic!("ListOffsets: {other:?}"),
    }
}

#[test]
fn kip_107_delete_records_completes_when_every_live_replica_has_deleted_them() {
    let mut fixture = Fixture::new();
    for offset in 0..6 {
        assert_eq!(fixture.produce(batch()), (0, offset));
    }
    let leader = fixture.leader;
    let follower = fixture.follower;
    assert_eq!(
        delete(&mut fixture, leader, 7, 2),
        (ErrorCode::OffsetOutOfRange.code(), -1),
        "beyond the end"
    );
    assert_eq!(delete(&mut fixture, leader, -2, 2), (ErrorCode::OffsetOutOfRange.code(), -1));
    assert_eq!(delete(&mut fixture, follower, 1, 2), (ErrorCode::NotLeaderOrFollower.code(), -1));
    for (version, before) in [(0, 1), (1, 2), (2, 3)] {
        assert_eq!(delete(&mut fixture, leader, before, version), (0, before));
        assert_eq!(earliest(&mut fixture), before);
    }
    assert_eq!(delete(&mut fixture, leader, 1, 2), (0, 3), "it is gone already");
    let third = (0..3).map(NodeId).find(|n| *n != leader && *n != follower).expect("three nodes");
    fixture.cluster.crash(third);
    fixture.cluster.run_for(Duration::from_secs(12));
    assert_eq!(
        delete(&mut fixture, leader, -1, 2),
        (0, 6),
        "-1 means the high watermark, and dead replicas do not count"
    );
    assert_eq!(earliest(&mut fixture), 6);
    fixture.cluster.crash(leader);
    fixture.cluster.restart(third);
    fixture.cluster.run_for(Duration::from_secs(20));
    fixture.refresh(follower);
    assert_eq!(earliest(&mut fixture), 6, "the next leader has the same log start offset");
    assert_eq!(fixture.produce(batch()), (0, 6));
}

#[test]
fn retention_is_first_applied_half_a_minute_after_the_boot() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.produce(batch()), (0, 0));
    let leader = fixture.leader;
    fixture.call(leader, Listener::Client, &alter_config(TOPIC, "retention.ms", "1000"), 1);
    fixture.cluster.run_for(Duration::from_secs(15));
    assert_eq!(earliest(&mut fixture), 0, "the record has expired, but retention has not run yet");
    fixture.cluster.run_for(Duration::from_secs(10));
    assert_eq!(earliest(&mut fixture), 1);
}

#[test]
fn nothing_is_deleted_where_the_policy_is_to_compact() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.produce(batch()), (0, 0));
    let leader = fixture.leader;
    fixture.call(leader, Listener::Client, &alter_config(TOPIC, "cleanup.policy", "compact"), 1);
    fixture.cluster.run_for(Duration::from_secs(1));
    assert_eq!(delete(&mut fixture, leader, 1, 2), (ErrorCode::PolicyViolation.code(), -1));
    assert_eq!(earliest(&mut fixture), 0);
}

#[test]
fn a_replica_that_is_alive_and_does_not_follow_times_the_request_out() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.produce(batch()), (0, 0));
    let leader = fixture.leader;
    let follower = fixture.follower;
    fixture.cluster.crash(follower);
    assert_eq!(delete(&mut fixture, leader, 1, 2), (ErrorCode::RequestTimedOut.code(), -1));
    assert_eq!(earliest(&mut fixture), 1, "the leader has done its part");
}

#[test]
fn topics_grow_by_whole_partitions() {
    let mut fixture = Fixture::new();
    for (version, count) in [(0, 2), (1, 3), (2, 5), (3, 6)] {
        let request = create_partitions(TOPIC, count);
        let Some(Response::CreatePartitions(r)) =
            fixture.call(NodeId(1), Listener::Client, &request, version)
        else {
            panic!("CreatePartitions v{version}")
        };
        assert_eq!(r.results[0].error_code, 0, "{:?}", r.results[0].error_message);
        fixture.cluster.run_for(Duration::from_secs(1));
        let Some(Response::Metadata(r)) =
            fixture.cluster.call(NodeId(2), crate::harness::net::metadata(TOPIC))
        else {
            panic!("Metadata")
        };
        let partitions = &r.topics[0].partitions;
        assert_eq!(partitions.len(), count as usize);
        assert!(partitions.iter().all(|p| p.leader_id.0 >= 0 && p.replica_nodes.len() == 3));
    }
    fixture.assert_healthy();
}

/// The old log is longer than the new one, so serving it by mistake would expose records of the deleted topic
/// (R22).
#[test]
fn kip_516_a_broker_that_missed_a_topics_re_creation_deletes_the_old_log() {
    let mut fixture = Fixture::new();
    for offset in 0..5 {
        assert_eq!(fixture.produce(batch()), (0, offset));
    }
    let leader = fixture.leader;
    let follower = fixture.follower;
    fixture.cluster.crash(follower);
    fixture.cluster.run_for(Duration::from_secs(12));
    fixture.call(leader, Listener::Client, &delete_topics(TOPIC, 6), 6).expect("a response");
    fixture.cluster.run_for(Duration::from_secs(1));
    fixture.call(leader, Listener::Client, &create_topics(TOPIC, 1), 7).expect("a response");
    fixture.cluster.run_for(Duration::from_secs(1));
    fixture.topic_id = fixture.cluster.topic_id(leader, TOPIC);
    fixture.refresh(leader);
    assert_eq!(fixture.produce(batch()), (0, 0), "a new topic begins at 0");
    fixture.cluster.restart(follower);
    fixture.cluster.run_for(Duration::from_secs(10));
    let leader = fixture.leader;
    fixture.cluster.crash(leader);
    fixture.cluster.run_for(Duration::from_secs(15));
    fixture.refresh((0..3).map(NodeId).find(|n| *n != leader).expect("two live"));
    assert_eq!(fixture.produce(batch()), (0, 1), "the old topic's records are gone");
}
