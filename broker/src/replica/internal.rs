//! Tracks the internal topics (`__consumer_offsets`, `__transaction_state`, `__share_group_state`) so that their coordinators are
//! notified of every change.

use crate::collections::{VecMap, VecSet};
use crate::group::OFFSETS_TOPIC;
use crate::ids::{LeaderEpoch, Offset, TopicId};
use crate::metadata::MetadataImage;
use crate::replica::PartitionKey;
use crate::replica::partitions::Partitions;
use crate::share::SHARE_STATE_TOPIC;
use crate::transaction::TRANSACTION_STATE_TOPIC;

/// The internal topics, and their partitions with pending change notifications.
#[derive(Debug, Default)]
pub(super) struct InternalTopics {
    /// Every topic id ever seen for an internal topic. Deleted ones are kept for their final notification.
    names: VecMap<TopicId, &'static str>,
    changed: VecSet<PartitionKey>,
}

impl InternalTopics {
    /// Learns the ids of the internal topics. In ZooKeeper mode their partitions can have roles before that.
    pub(super) fn update_topic_ids(&mut self, image: &MetadataImage, partitions: &Partitions) {
        for name in [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC, SHARE_STATE_TOPIC] {
            if let Some(id) = image.topic_id(name)
                && self.names.insert(id, name).is_none()
            {
                self.changed.extend(partitions.of_topic(id));
            }
        }
    }

    pub(super) fn contains(&self, topic: &TopicId) -> bool {
        self.names.contains_key(topic)
    }

    /// Queues a notification for the partition if it belongs to an internal topic.
    pub(super) fn mark_changed(&mut self, key: &PartitionKey) {
        if self.contains(&key.0) {
            self.changed.insert(*key);
        }
    }

    /// Returns the next partition that has changed since its last notification.
    pub(super) fn next_coordinator_update(&mut self, partitions: &Partitions) -> Option<CoordinatorUpdate> {
        let key = self.changed.pop_first()?;
        let topic = self.names.get(&key.0)?;
        let partition = partitions.get(&key).filter(|partition| partition.is_leader());
        let leadership =
            partition.map(|partition| (partition.leader_epoch(), partition.log.high_watermark()));
        let bytes = partition.map_or(0, |partition| partition.log.size_bytes());
        Some(CoordinatorUpdate { topic, partition: key.1, leadership, bytes })
    }
}

/// A notification to a coordinator that a partition of its internal topic has changed.
#[derive(Debug, Clone, Copy)]
pub struct CoordinatorUpdate {
    /// The topic's name.
    pub topic: &'static str,
    /// The partition's number.
    pub partition: i32,
    /// The leader epoch and high watermark, if this broker leads the partition.
    pub leadership: Option<(LeaderEpoch, Offset)>,
    /// The size of the partition's log, if this broker leads it.
    pub bytes: u64,
}
