//! The notices of a run whose checks stopped early: the cluster lost its metadata, or replicas diverged.

use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use plan::MetadataQuorum;
use reports::model::{Notice, NoticeKind};
use reports::time::seconds;
use state::cluster::ClusterNodes;

use super::notice;

/// Returns the notice that the replicas of a partition diverged.
pub(crate) fn of_divergence(at: Instant, partition: &TopicPartition, offset: Offset) -> Notice {
    let description = format!("the replicas of {partition} have different records at offset {offset}");
    let detail = format!(
        "a leader in ZooKeeper mode lost records, restarted unnoticed and continued its leader epoch, so no \
         follower truncates; flush.messages=1 avoids the loss; nothing was checked or measured after {}",
        seconds(at.0)
    );
    notice(NoticeKind::ReplicasDiverged, description, detail)
}

/// Returns the notice that the metadata was lost.
pub(crate) fn of_lost_metadata(at: Instant, cluster: &ClusterNodes) -> Notice {
    let quorum =
        if cluster.ensemble().has_lost_commits() { MetadataQuorum::ZooKeeper } else { MetadataQuorum::KRaft };
    let (description, effect) = if let Some(breakdown) = cluster.migration().breakdown() {
        super::migration::effects(breakdown)
    } else {
        match quorum {
            MetadataQuorum::KRaft => (
                "clients get UNKNOWN_TOPIC_OR_PARTITION for each lost topic until it is created again",
                "the lost metadata includes topics and their configs",
            ),
            MetadataQuorum::ZooKeeper => (
                "elections, ISR changes and restarts of brokers can fail until the znodes are repaired",
                "ZooKeeper lost committed metadata, and running brokers serve from their caches",
            ),
        }
    };
    let detail = format!("{effect}; outages and stalls were not measured after {}", seconds(at.0));
    notice(NoticeKind::MetadataLost, description, detail)
}
