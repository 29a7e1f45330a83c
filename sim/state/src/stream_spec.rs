//! The description of a stream application.

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::Duration;
use plan::history::Value;
use streams::Topology;
use streams::assignor::TaskId;
use streams::format::RawRecord;

/// The checker's description of a stream application, apart from its consumer group.
#[derive(Debug, Clone, PartialEq)]
pub struct StreamSpec {
    /// The application's queries, and the topics that they use.
    pub topology: Topology,
    /// Whether `processing.guarantee` is `exactly_once_v2`.
    pub is_exactly_once: bool,
    /// `probing.rebalance.interval.ms`.
    pub probing_interval: Duration,
    /// Whether `statestore.cache.max.bytes` is large enough for a row.
    pub has_cache: bool,
}

impl StreamSpec {
    /// Returns the task that reads a partition or has it as a changelog.
    pub fn task_of(&self, partition: &TopicPartition) -> Option<TaskId> {
        let part = self.topology.subtopology_of(self.topology.find(&partition.topic)?)?;
        Some((part as u32, partition.partition as u32))
    }

    /// Returns whether a topic is that of one of its global tables.
    pub fn is_global(&self, topic: &str) -> bool {
        self.topology.find(topic).is_some_and(|id| self.topology.global_tables.contains(&id))
    }

    /// Returns whether a topic is the changelog of one of its stores.
    pub fn is_changelog(&self, topic: &str) -> bool {
        self.topology
            .find(topic)
            .is_some_and(|id| self.topology.subtopologies.iter().any(|part| part.stores.contains(&id)))
    }
}

/// The records of the topics of applications, with their identities, up to the first open transaction.
pub type StreamContents = VecMap<TopicPartition, Vec<(Offset, Option<Value>, RawRecord)>>;
