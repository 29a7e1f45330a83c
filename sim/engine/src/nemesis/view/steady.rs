//! Decides whether replicas and readers keep up with the load.

use broker::collections::VecMap;
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::trace::PartitionSnapshot;
use plan::HostId;
use scenarios::model::NodeState;

use super::ClusterView;

impl ClusterView {
    /// Returns whether the partitions are committed up to these offsets, accept writes, and have exactly their running
    /// replicas in the ISR.
    pub(in crate::nemesis) fn is_replicated_to(&self, ends: &VecMap<TopicPartition, Offset>) -> bool {
        let is_running =
            |node: &NodeId| self.host_of(*node).is_some_and(|host| self.cluster.state(host).is_running());
        let is_settled = |state: &PartitionSnapshot| {
            state.replicas.iter().all(|node| is_running(node) == state.isr.contains(node))
                && state.leader.is_some()
                && state.isr.len() >= state::effective_min_isr(state)
        };
        self.partitions().all(is_settled)
            && ends.iter().all(|(partition, end)| self.high_watermark(partition, None) >= Some(*end))
    }

    /// Returns whether every consumer and every group runs, and has read its partitions up to these offsets.
    pub(in crate::nemesis) fn is_read_up_to(&self, ends: &VecMap<TopicPartition, Offset>) -> bool {
        let has_read = |reader: &HostId, partition: &TopicPartition| {
            self.state(*reader) == NodeState::Running
                && ends.get(partition).is_some_and(|end| self.reached_offset(*reader, partition) >= *end)
        };
        self.readers.iter().all(|(reader, partition)| has_read(reader, partition))
            && self.groups.iter().all(|group| {
                let mut subscribed =
                    ends.keys().filter(|partition| group.subscribers.contains_key(&*partition.topic));
                subscribed.all(|partition| group.members.iter().any(|member| has_read(member, partition)))
            })
    }
}
