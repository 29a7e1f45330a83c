//! Periodic preferred leader election (`auto.leader.rebalance.enable`).

use super::View;
use super::elections::{Election, PartitionChange};
use crate::metadata::MetadataRecord;

/// Returns the records that move leadership back to the preferred replicas, however small the imbalance: only
/// ZooKeeper mode had an imbalance threshold. Source: KIP-460,
/// `ReplicationControlManager.maybeBalancePartitionLeaders`.
pub(super) fn balance_leaders(view: View<'_>) -> Vec<MetadataRecord> {
    let partitions = view.image.partitions().filter(|(_, _, p)| p.leader != p.preferred());
    partitions
        .filter(|(_, _, p)| p.preferred().is_some_and(|preferred| view.image.is_active(preferred)))
        .filter_map(|(topic, number, partition)| {
            let change = PartitionChange::new(view, topic, number, partition).election(Election::Preferred);
            change.build(|n| view.image.is_active(n))
        })
        .map(MetadataRecord::from)
        .collect()
}
