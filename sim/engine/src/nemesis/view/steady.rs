//! Decides whether replicas and readers keep up with a load.

use broker::ids::{NodeId, Offset, TopicPartition};
use plan::HostId;
use plan::trace::HostState;

use super::ClusterView;

impl ClusterView {
    /// Returns the leader of a partition that accepts writes, and has exactly its running replicas in the ISR.
    pub(in crate::nemesis) fn settled_leader(&self, partition: &TopicPartition) -> Option<NodeId> {
        let is_running =
            |node: &NodeId| self.host_of(*node).is_some_and(|host| self.cluster.state(host) == HostState::Up);
        let state = self.partition(partition)?;
        let is_settled = state.replicas.iter().all(|node| is_running(node) == state.isr.contains(node))
            && state.isr.len() >= state::effective_min_isr(state);
        state.leader.filter(|_| is_settled)
    }

    /// Returns whether a partition is committed up to `end`, and whether one host of each of these readers has read so far.
    pub(in crate::nemesis) fn is_read_up_to<'a>(
        &self,
        partition: &TopicPartition,
        end: Offset,
        mut readers: impl Iterator<Item = &'a [HostId]>,
    ) -> bool {
        let has_read = |hosts: &[HostId]| {
            self.caught_up_readers(partition).any(|(host, offset)| {
                hosts.binary_search(host).is_ok()
                    && (*offset >= end || self.reached_offset(*host, partition) >= end)
            })
        };
        self.high_watermark(partition, None) >= Some(end) && readers.all(has_read)
    }
}
