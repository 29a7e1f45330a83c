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
    /// For each partition, the highest offset that each consumer has ever reached.
    pub(super) farthest: VecMap<TopicPartition, VecMap<HostId, Offset>>,
    /// The topic id that each client associates with each topic name.
    pub(super) topic_ids: VecMap<HostId, VecMap<String, TopicId>>,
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
