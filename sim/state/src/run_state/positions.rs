//! How far consumers have read.

use std::collections::BTreeMap;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicId, TopicPartition};
use plan::HostId;

/// The offsets that consumers have reached, and the topics that these offsets belong to.
#[derive(Debug, Clone, Default)]
pub(super) struct ReadPositions {
    /// For each partition, the offset at which each consumer last caught up.
    pub(super) caught_up: BTreeMap<TopicPartition, VecMap<HostId, Offset>>,
    /// How far each consumer has ever polled.
    pub(super) polled: Farthest,
    /// How far each consumer with a processing time has ever committed.
    pub(super) committed: Farthest,
    /// The topic id that each client associates with each topic name.
    pub(super) topic_ids: VecMap<HostId, VecMap<String, TopicId>>,
}

/// The highest offset of each consumer in each partition. Repeating the same records is no progress.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Farthest(VecMap<TopicPartition, VecMap<HostId, Offset>>);

impl Farthest {
    pub(super) fn get(&self, host: HostId, partition: &TopicPartition) -> Option<&Offset> {
        self.0.get(partition)?.get(&host)
    }

    /// Notes an offset, and returns whether it is the consumer's highest.
    pub(super) fn advance(&mut self, host: HostId, partition: &TopicPartition, offset: Offset) -> bool {
        let farthest = self.0.get_or_insert_with(partition, VecMap::new).entry(host).or_default();
        let is_further = *farthest < offset;
        *farthest = offset.max(*farthest);
        is_further
    }
}

impl ReadPositions {
    /// Discards a consumer's read progress, for one topic or for all.
    pub(super) fn forget(&mut self, host: HostId, topic: Option<&str>) {
        let is_about = |partition: &TopicPartition| topic.is_none_or(|topic| *partition.topic == *topic);
        for (_, readers) in self.caught_up.iter_mut().filter(|(partition, _)| is_about(partition)) {
            readers.remove(&host);
        }
    }

    /// Notes the id that a client associates with a topic name.
    pub(super) fn record_topic_id(&mut self, host: HostId, topic: &str, topic_id: TopicId) {
        self.topic_ids.entry(host).or_default().insert(topic.to_owned(), topic_id);
    }
}
