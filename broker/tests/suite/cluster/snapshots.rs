//! Metadata snapshots in whole nodes (KIP-630): metadata deleted from the log must still reach nodes that
//! join or return later.

use kafkasim_broker::config::BrokerConfig;
use kafkasim_broker::ids::NodeId;
use kafkasim_broker::time::Duration;
use kafkasim_broker::wire::Response;

use super::leader_of;
use crate::harness::net::{TestCluster, create_topic, metadata};

const SECOND: Duration = Duration::from_secs(1);

/// Returns three combined broker/controller nodes and one more broker, with frequent snapshots and small
/// segments.
fn cluster() -> TestCluster {
    let settings =
        BrokerConfig { snapshot_max_bytes: 600, metadata_segment_bytes: 2_000, ..BrokerConfig::default() };
    let mut cluster = TestCluster::configured(4, 3, &settings);
    cluster.run_for(SECOND * 10);
    cluster
}

fn create(cluster: &mut TestCluster, topics: std::ops::Range<usize>) {
    for number in topics {
        let Some(Response::CreateTopics(created)) =
            cluster.call(NodeId(0), create_topic(&format!("topic-{number}"), 3, 2))
        else {
            panic!("a response");
        };
        assert_eq!(created.topics[0].error_code, 0);
        cluster.run_for(SECOND);
    }
}

fn snapshots(cluster: &TestCluster, node: NodeId) -> usize {
    cluster
        .metadata_files(node)
        .iter()
        .filter(|name| name.ends_with(".checkpoint") && name.len() == 42)
        .count()
}

/// Asserts Q-17: all nodes report the same metadata digest at the same offset.
fn assert_same_metadata(cluster: &TestCluster) {
    assert!(cluster.digests.len() >= 3, "{:?}", cluster.digests);
    for (offset, digests) in &cluster.digests {
        assert_eq!(digests.len(), 1, "states at {offset}");
    }
}

#[test]
fn old_metadata_records_are_deleted_and_their_state_is_kept() {
    let mut cluster = cluster();
    create(&mut cluster, 0..12);
    for node in (0..4).map(NodeId) {
        assert_eq!(snapshots(&cluster, node), 2, "{:?}", cluster.metadata_files(node));
        let names = cluster.metadata_files(node);
        assert!(!names.iter().any(|name| name == "00000000000000000000.log"), "{names:?}");
    }
    assert_same_metadata(&cluster);
}

#[test]
fn a_broker_that_was_offline_during_cleaning_gets_a_snapshot() {
    let mut cluster = cluster();
    create(&mut cluster, 0..1);
    cluster.crash(NodeId(3));
    create(&mut cluster, 1..8);
    cluster.loaded.clear();
    cluster.restart(NodeId(3));
    cluster.run_for(SECOND * 15);
    assert!(cluster.loaded.contains(&NodeId(3)));
    for number in 0..8 {
        assert!(leader_of(&mut cluster, NodeId(3), &format!("topic-{number}")).is_some(), "topic {number}");
    }
    let Some(Response::Metadata(response)) = cluster.call(NodeId(3), metadata("topic-7")) else { panic!() };
    assert_eq!(response.brokers.len(), 4);
    assert_same_metadata(&cluster);
}

#[test]
fn a_new_broker_learns_everything_from_a_snapshot() {
    let mut cluster = cluster();
    create(&mut cluster, 0..6);
    let new = cluster.add_broker();
    cluster.run_for(SECOND * 15);
    assert!(cluster.loaded.contains(&new));
    for number in 0..6 {
        assert!(leader_of(&mut cluster, new, &format!("topic-{number}")).is_some(), "topic {number}");
    }
    assert_same_metadata(&cluster);
}

#[test]
fn a_full_cluster_restart_keeps_all_metadata() {
    let mut cluster = cluster();
    create(&mut cluster, 0..6);
    let logs = cluster.logs(NodeId(0));
    for node in (0..4).map(NodeId) {
        cluster.crash(node);
    }
    for node in (0..4).map(NodeId) {
        cluster.restart(node);
    }
    cluster.run_for(SECOND * 30);
    for number in 0..6 {
        assert!(leader_of(&mut cluster, NodeId(1), &format!("topic-{number}")).is_some(), "topic {number}");
    }
    assert_eq!(cluster.logs(NodeId(0)), logs, "no log was treated as a stray");
    create(&mut cluster, 6..8);
    assert_same_metadata(&cluster);
}
