//! Topics that only a coordinator writes (`__consumer_offsets`, `__transaction_state`): told apart so that
//! each coordinator hears of every change.

use crate::collections::{VecMap, VecSet};
use crate::group::OFFSETS_TOPIC;
use crate::ids::{LeaderEpoch, Offset, TopicId};
use crate::metadata::MetadataImage;
use crate::replica::PartitionKey;
use crate::replica::partitions::Partitions;
use crate::transaction::TRANSACTION_STATE_TOPIC;

/// The topics of coordinators, and which of their partitions have news.
#[derive(Debug, Default)]
pub(super) struct InternalTopics {
    /// Each incarnation that was ever known: a deleted one has last news.
    names: VecMap<TopicId, &'static str>,
    news: VecSet<PartitionKey>,
}

impl InternalTopics {
    pub(super) fn learn(&mut self, image: &MetadataImage) {
        for name in [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC] {
            self.names.extend(image.topic_id(name).map(|id| (id, name)));
        }
    }

    pub(super) fn contains(&self, topic: &TopicId) -> bool {
        self.names.contains_key(topic)
    }

    /// Something happened to a partition.
    pub(super) fn note(&mut self, key: &PartitionKey) {
        if self.contains(&key.0) {
            self.news.insert(*key);
        }
    }

    /// The next partition to which something happened since it was last told.
    pub(super) fn next_news(&mut self, partitions: &Partitions) -> Option<CoordinatorNews> {
        let key = self.news.pop_first()?;
        let topic = self.names.get(&key.0)?;
        let partition = partitions.get(&key).filter(|partition| partition.is_leader());
        let lead = partition.map(|partition| (partition.leader_epoch(), partition.log.high_watermark()));
        Some(CoordinatorNews { topic, partition: key.1, lead })
    }
}

/// A partition of an internal topic to which something happened.
#[derive(Debug)]
pub struct CoordinatorNews {
    /// The topic's name.
    pub topic: &'static str,
    /// The partition's number.
    pub partition: i32,
    /// If this broker leads it: in which epoch, and where its high watermark stands.
    pub lead: Option<(LeaderEpoch, Offset)>,
}
