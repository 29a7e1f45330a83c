//! Queries on the committed state of a partition.

use broker::ids::NodeId;
use broker::trace::PartitionSnapshot;

/// Returns the name under which a report has a partition of the first cluster.
pub fn partition_name(partition: &broker::ids::TopicPartition) -> reports::model::PartitionName {
    reports::model::PartitionName::new(&partition.topic, partition.partition)
}

/// Returns `min.insync.replicas`, or the number of replicas if that is lower. Source: KIP-966.
pub fn effective_min_isr(state: &PartitionSnapshot) -> usize {
    usize::try_from(state.min_isr).unwrap_or(0).min(state.replicas.len())
}

/// Returns the replicas that any election can choose for a partition without a leader.
pub fn possible_leaders(state: &PartitionSnapshot, is_unclean: bool) -> impl Iterator<Item = NodeId> {
    let lists = [&state.isr, &state.elr, &state.last_known_elr];
    let first = lists.into_iter().find(|list| !list.is_empty() && !is_unclean);
    first.or(is_unclean.then_some(&state.replicas)).into_iter().flatten().copied()
}

/// Returns the replicas that a clean election can choose: the ISR, then the eligible leader replicas.
pub fn candidates(state: &PartitionSnapshot) -> impl Iterator<Item = NodeId> {
    state.isr.iter().chain(&state.elr).copied()
}

/// Returns the ids of nodes as numbers, as messages and reports list them.
pub fn node_ids(nodes: &[NodeId]) -> Vec<i32> {
    nodes.iter().map(|node| node.0).collect()
}
