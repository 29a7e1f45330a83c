//! The measurements of a run whose checks stopped early: the cluster lost its metadata, or replicas diverged.

use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use plan::MetadataQuorum;
use plan::trace::Cluster;
use reports::model::{Notice, NoticeKind};
use reports::time::seconds;

use super::Measurements;

impl Measurements {
    /// Removes the waits that had not ended at this time. No later event was observed, so their lengths are unknown.
    fn remove_open_waits(&mut self, at: Instant) {
        for partition in self.availability.values_mut() {
            partition.windows.retain(|window| window.to_us <= at.0);
            if partition.unreadable_from_us + partition.unreadable_us > at.0 {
                (partition.unreadable_us, partition.unreadable_reason) = (0, None);
                partition.is_unreadable_at_end = false;
            }
        }
        for group in self.groups.values_mut() {
            group.stalls.retain(|stall| stall.to_us <= at.0);
            let from_us = group.unconsumed_from_us;
            group.unconsumed_us.retain(|_, time| from_us + *time <= at.0);
        }
    }

    /// Ends the measurements where the replicas of a partition diverged, and says so in a notice.
    pub(crate) fn end_at_divergence(&mut self, at: Instant, partition: &TopicPartition, offset: Offset) {
        self.remove_open_waits(at);
        self.notices.push(Notice {
            kind: NoticeKind::ReplicasDiverged,
            description: format!("the replicas of {partition} have different records at offset {offset}"),
            detail: format!(
                "a leader in ZooKeeper mode lost records, restarted unnoticed and continued its leader epoch, so no \
                 follower truncates; flush.messages=1 avoids the loss; nothing was checked or measured after {}",
                seconds(at.0)
            ),
        });
    }

    /// Ends the measurements where the metadata was lost, and says so in a notice.
    pub(crate) fn end_at_metadata_loss(&mut self, at: Instant, cluster: &Cluster) {
        self.remove_open_waits(at);
        let quorum = if cluster.ensemble().has_lost_commits() {
            MetadataQuorum::ZooKeeper
        } else {
            MetadataQuorum::KRaft
        };
        let (description, effect) = match quorum {
            _ if let Some(breakdown) = cluster.migration().breakdown() => {
                super::migration::effects(breakdown)
            }
            MetadataQuorum::KRaft => (
                "clients get UNKNOWN_TOPIC_OR_PARTITION for each lost topic until it is created again",
                "the lost metadata includes topics and their configs",
            ),
            MetadataQuorum::ZooKeeper => (
                "elections, ISR changes and restarts of brokers can fail until the znodes are repaired",
                "ZooKeeper lost committed metadata, and running brokers serve from their caches",
            ),
        };
        self.notices.push(Notice {
            kind: NoticeKind::MetadataLost,
            description: description.to_owned(),
            detail: format!("{effect}; outages and stalls were not measured after {}", seconds(at.0)),
        });
    }
}
