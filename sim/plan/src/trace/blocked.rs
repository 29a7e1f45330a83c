//! The clients, groups and partitions that the end of a run does not wait for.

use broker::collections::{VecMap, VecSet};
use broker::ids::TopicPartition;

use crate::HostId;

/// The clients, groups and partitions that cannot make progress for a recorded cause. The checker determines
/// them, and the settle phase does not wait for them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Blocked {
    /// Clients that cannot finish reading or writing.
    pub clients: VecSet<HostId>,
    /// Groups that cannot read at all.
    pub groups: VecSet<String>,
    /// Partitions that a group cannot read.
    pub reads: VecSet<(String, TopicPartition)>,
    /// Partitions that a consumer without a group cannot read.
    pub consumer_reads: VecSet<(HostId, TopicPartition)>,
    /// Partitions in which a transaction stays open, each with the `read_uncommitted` consumers, which can read
    /// beyond it.
    pub open_transactions: VecMap<TopicPartition, Vec<HostId>>,
    /// The `transactional.id`s whose coordinator has lost their state, so that a transaction may never complete.
    pub lost_transactions: VecSet<String>,
    /// Partitions whose high watermark cannot advance, because hosts stay out of service or they are stuck.
    pub unwritable: VecSet<TopicPartition>,
    /// The partitions that cannot be read to their end.
    pub unreadable: VecSet<TopicPartition>,
    /// Partitions whose ISR cannot change, because the ZooKeeper controller has not recognised its own write.
    pub stuck: VecSet<TopicPartition>,
    /// Whether too many voters stay out of service for the metadata quorum to have a leader.
    pub is_quorum_lost: bool,
}

impl Blocked {
    /// Returns whether a consumer without a group cannot read a partition to its end.
    pub fn is_unreadable_for(&self, consumer: HostId, partition: &TopicPartition) -> bool {
        self.unreadable.contains(partition) || self.consumer_reads.contains(&(consumer, partition.clone()))
    }
}
