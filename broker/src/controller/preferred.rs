//! Periodic preferred leader election (`auto.leader.rebalance.enable`).

use super::ControllerContext;
use super::elections::{Election, PartitionChangeBuilder};
use crate::metadata::MetadataRecord;

/// Returns the records that move leadership back to the preferred replicas, however small the imbalance: only
/// ZooKeeper mode had an imbalance threshold. Source: KIP-460,
/// `ReplicationControlManager.maybeBalancePartitionLeaders`.
pub(super) fn balance_leaders(context: ControllerContext<'_>) -> Vec<MetadataRecord> {
    let partitions = context.image.partitions().filter(|(_, _, p)| p.leader != p.preferred());
    partitions
        .filter(|(_, _, p)| p.preferred().is_some_and(|preferred| context.image.is_active(preferred)))
        .filter_map(|(topic, number, partition)| {
            let change =
                PartitionChangeBuilder::new(context, topic, number, partition).election(Election::Preferred);
            change.build(|n| context.image.is_active(n))
        })
        .map(MetadataRecord::from)
        .collect()
}
