//! Eligible leader replicas (ELR, KIP-966): replicas outside the ISR that can still be elected without data
//! loss.
//!
//! While the ISR is smaller than `min.insync.replicas`, the high watermark does not advance (REP-5). A
//! replica that leaves such an ISR, or whose removal makes the ISR too small, therefore still has every
//! record acknowledged with acks=all. The controller tracks these replicas and elects one of them when the
//! ISR is empty. A replica whose broker shut down uncleanly may have lost the tail of its log, and is removed
//! from the ELR when the broker registers again.

use super::ControllerContext;
use crate::defects::Defect;
use crate::ids::NodeId;
use crate::metadata::{
    ELIGIBLE_LEADER_REPLICAS, MetadataRecord, PartitionChangeRecord, PartitionRegistration,
};

/// Returns whether ELR is enabled. Without it the last member of an ISR stays in the ISR, even after an
/// unclean shutdown. Injected bug R10 disables ELR.
pub(super) fn is_enabled(context: ControllerContext<'_>) -> bool {
    let level = context.image.features.get(ELIGIBLE_LEADER_REPLICAS).copied().unwrap_or(0);
    level >= 1 && !context.defects.has(Defect::LastReplicaStanding)
}

/// Returns the ELR after the ISR changes to `isr`, in assignment order. It is empty if `isr` has at least
/// `min_isr` members (ELR-1, ELR-2). `unclean_shutdown` is a replica that may have lost the tail of its log,
/// and is excluded.
pub(super) fn eligible_after(
    before: &PartitionRegistration,
    replicas: &[NodeId],
    isr: &[NodeId],
    min_isr: usize,
    unclean_shutdown: Option<NodeId>,
) -> Vec<NodeId> {
    if isr.len() >= min_isr.min(replicas.len()) {
        return Vec::new();
    }
    let had_all = |n: &NodeId| before.elr.contains(n) || before.isr.contains(n);
    let stays = |n: &NodeId| had_all(n) && !isr.contains(n) && Some(*n) != unclean_shutdown;
    replicas.iter().copied().filter(stays).collect()
}

/// Returns the last known leader after a change (ELR-4). It is recorded when the partition becomes
/// leaderless, and kept until there is a leader again or it is no longer a replica. The ISR need not be
/// empty: its members may be in failed log directories. Source: `maybeUpdateLastKnownLeader`.
///
/// Differs from Kafka: after eligible leader replicas are disabled, a partition forgets its last known leader
/// once it has a leader. Kafka keeps it.
pub(super) fn last_known_after(
    before: &PartitionRegistration,
    replicas: &[NodeId],
    leader: Option<NodeId>,
    elr_enabled: bool,
) -> Vec<NodeId> {
    if leader.is_some() {
        return Vec::new();
    }
    match before.leader.filter(|last| replicas.contains(last)) {
        Some(last) if elr_enabled => vec![last],
        _ => before.last_known_elr.iter().copied().filter(|last| replicas.contains(last)).collect(),
    }
}

/// Returns the records that clear the ELR of one topic, or of all topics if `topic` is `None`. An ELR is only
/// safe for the `min.insync.replicas` under which it was built (ELR-5).
///
/// Differs from Kafka: the controller clears eligible leader replicas with one PartitionChange record per
/// partition instead of one ClearElr record. The resulting state is the same.
pub(super) fn clear(context: ControllerContext<'_>, topic: Option<&str>) -> Vec<MetadataRecord> {
    let cleared = |list: &[NodeId]| (!list.is_empty()).then(Vec::new);
    let partitions = context.image.partitions().filter(|(t, ..)| topic.is_none_or(|name| name == &*t.name));
    let changes = partitions.map(|(topic, number, partition)| PartitionChangeRecord {
        elr: cleared(&partition.elr),
        last_known_elr: cleared(&partition.last_known_elr),
        ..PartitionChangeRecord::new(topic.id, number)
    });
    changes.filter(|change| !change.is_noop()).map(MetadataRecord::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BrokerConfig;
    use crate::controller::elections::registration;
    use crate::defects::DefectSet;
    use crate::ids::Uuid;
    use crate::metadata::{MetadataImage, TopicImage};

    fn nodes(ids: &[i32]) -> Vec<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn elr_1_a_replica_that_leaves_an_isr_below_min_isr_joins_the_elr() {
        let p = registration(&[1, 2, 3], &[1, 2, 3], Some(1));
        let after = |isr: &[i32]| eligible_after(&p, &nodes(&[1, 2, 3]), &nodes(isr), 2, None);
        assert_eq!(after(&[1, 2]), [], "two are enough: broker 3 may miss what they acknowledge");
        assert_eq!(after(&[1]), nodes(&[2, 3]));
        assert_eq!(after(&[]), nodes(&[1, 2, 3]));
    }

    #[test]
    fn elr_1_the_elr_is_kept_until_the_isr_reaches_min_isr() {
        let mut p = registration(&[1, 2, 3], &[1], Some(1));
        p.elr = nodes(&[2]);
        assert_eq!(eligible_after(&p, &p.replicas, &nodes(&[]), 2, None), nodes(&[1, 2]));
        assert_eq!(eligible_after(&p, &p.replicas, &nodes(&[1, 3]), 2, None), []);
        let alone = registration(&[1], &[1], Some(1));
        assert_eq!(
            eligible_after(&alone, &alone.replicas, &nodes(&[1]), 2, None),
            [],
            "min ISR is capped at the single replica"
        );
    }

    #[test]
    fn an_uncleanly_shut_down_replica_is_not_in_the_elr() {
        let mut p = registration(&[1, 2, 3], &[1], Some(1));
        p.elr = nodes(&[2]);
        assert_eq!(eligible_after(&p, &p.replicas, &nodes(&[1]), 2, Some(NodeId(2))), []);
        assert_eq!(eligible_after(&p, &p.replicas, &nodes(&[]), 2, Some(NodeId(1))), nodes(&[2]));
    }

    #[test]
    fn elr_5_changing_min_isr_clears_the_elr() {
        let mut image = MetadataImage::default();
        let settings = BrokerConfig::default();
        let id = Uuid::from_u128(5);
        let mut p = registration(&[1, 2], &[1], Some(1));
        p.elr = nodes(&[2]);
        let partitions = [(0, registration(&[1, 2], &[1], Some(1))), (1, p)].into();
        image.topics.insert(id, TopicImage { name: "t".into(), id, partitions });
        let context = ControllerContext {
            image: &image,
            node_id: None,
            settings: &settings,
            defects: &DefectSet::none(),
        };
        let change = PartitionChangeRecord { elr: Some(vec![]), ..PartitionChangeRecord::new(id, 1) };
        assert_eq!(clear(context, Some("t")), [change.clone().into()]);
        assert_eq!(clear(context, None), [change.into()]);
        assert_eq!(clear(context, Some("other")), []);
    }

    #[test]
    fn elr_4_the_last_leader_is_remembered_until_there_is_another() {
        let mut p = registration(&[1, 2], &[1, 2], Some(1));
        assert_eq!(last_known_after(&p, &p.replicas, None, false), []);
        assert_eq!(last_known_after(&p, &p.replicas, None, true), nodes(&[1]));
        p.leader = None;
        p.isr = vec![];
        p.last_known_elr = nodes(&[1]);
        assert_eq!(last_known_after(&p, &p.replicas, None, true), nodes(&[1]));
        assert_eq!(last_known_after(&p, &p.replicas, Some(NodeId(2)), true), []);
    }
}
