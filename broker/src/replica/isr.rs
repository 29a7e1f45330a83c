//! The leader's ISR state for one partition, including a pending shrink or expansion (KIP-497, REP-7..9).

use crate::ids::NodeId;

/// The ISR as committed by the controller, with at most one proposed change in flight.
///
/// The next change waits until the controller's response or newer metadata resolves the previous one. Members
/// are kept sorted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Isr {
    /// No change is in flight.
    Committed {
        /// The ISR last committed by the controller.
        isr: Vec<NodeId>,
    },
    /// The leader has proposed adding a member.
    PendingExpand {
        /// The ISR last committed by the controller.
        committed: Vec<NodeId>,
        /// The proposed ISR.
        proposed: Vec<NodeId>,
        /// The proposal number, which matches the response to the request (R23).
        proposal: u64,
    },
    /// The leader has proposed removing members.
    PendingShrink {
        /// The ISR last committed by the controller.
        committed: Vec<NodeId>,
        /// The proposed ISR.
        proposed: Vec<NodeId>,
        /// The proposal number, which matches the response to the request (R23).
        proposal: u64,
    },
}

impl Isr {
    /// Creates a committed ISR with these members.
    pub fn committed_as(mut isr: Vec<NodeId>) -> Isr {
        isr.sort_unstable();
        isr.dedup();
        Isr::Committed { isr }
    }

    /// Returns the ISR last committed by the controller. The `min.insync.replicas` check for acks=all uses it
    /// (REP-10).
    pub fn committed(&self) -> &[NodeId] {
        match self {
            Isr::Committed { isr } => isr,
            Isr::PendingExpand { committed, .. } | Isr::PendingShrink { committed, .. } => committed,
        }
    }

    /// Returns the maximal ISR: the union of the committed and the proposed ISR. The high watermark waits for
    /// all its members, because the controller may have committed either (KIP-497). A shrink removes no
    /// member until it is confirmed (R07).
    pub fn maximal(&self) -> &[NodeId] {
        match self {
            Isr::Committed { isr } => isr,
            Isr::PendingExpand { proposed, .. } => proposed,
            Isr::PendingShrink { committed, .. } => committed,
        }
    }

    /// Returns the proposed ISR, or the committed one if no proposal is in flight.
    pub fn proposed(&self) -> &[NodeId] {
        match self {
            Isr::Committed { isr } => isr,
            Isr::PendingExpand { proposed, .. } | Isr::PendingShrink { proposed, .. } => proposed,
        }
    }

    /// Returns the number of the in-flight proposal, if any.
    pub fn pending(&self) -> Option<u64> {
        match self {
            Isr::Committed { .. } => None,
            Isr::PendingExpand { proposal, .. } | Isr::PendingShrink { proposal, .. } => Some(*proposal),
        }
    }

    /// Proposes adding `member` and returns the proposed ISR. Returns `None` if a proposal is in flight or
    /// `member` is already in the ISR.
    pub fn propose_expand(&mut self, member: NodeId, proposal: u64) -> Option<Vec<NodeId>> {
        let Isr::Committed { isr } = self else { return None };
        let at = isr.binary_search(&member).err()?;
        let mut proposed = isr.clone();
        proposed.insert(at, member);
        *self = Isr::PendingExpand { committed: std::mem::take(isr), proposed: proposed.clone(), proposal };
        Some(proposed)
    }

    /// Proposes removing the replicas in `leaving` and returns the proposed ISR. Returns `None` if a proposal
    /// is in flight or none of them is in the ISR.
    pub fn propose_shrink(&mut self, leaving: &[NodeId], proposal: u64) -> Option<Vec<NodeId>> {
        let Isr::Committed { isr } = self else { return None };
        let proposed: Vec<NodeId> = isr.iter().copied().filter(|id| !leaving.contains(id)).collect();
        if proposed.len() == isr.len() {
            return None;
        }
        *self = Isr::PendingShrink { committed: std::mem::take(isr), proposed: proposed.clone(), proposal };
        Some(proposed)
    }

    /// Sets the ISR that the controller has committed, which resolves any in-flight proposal.
    pub fn commit(&mut self, isr: Vec<NodeId>) {
        *self = Isr::committed_as(isr);
    }

    /// Reverts to the committed ISR after the controller has definitively rejected the proposal.
    pub fn roll_back(&mut self) {
        if let Isr::PendingExpand { committed, .. } | Isr::PendingShrink { committed, .. } = self {
            *self = Isr::Committed { isr: std::mem::take(committed) };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[i32]) -> Vec<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn an_expansion_counts_at_once_and_a_shrink_only_when_committed() {
        let mut isr = Isr::committed_as(nodes(&[3, 1]));
        assert_eq!(isr.propose_expand(NodeId(2), 7), Some(nodes(&[1, 2, 3])));
        assert_eq!((isr.committed(), isr.maximal()), (&nodes(&[1, 3])[..], &nodes(&[1, 2, 3])[..]));

        let mut isr = Isr::committed_as(nodes(&[1, 2, 3]));
        assert_eq!(isr.propose_shrink(&nodes(&[2]), 8), Some(nodes(&[1, 3])));
        assert_eq!((isr.committed(), isr.maximal()), (&nodes(&[1, 2, 3])[..], &nodes(&[1, 2, 3])[..]));
    }

    #[test]
    fn there_is_one_proposal_at_a_time() {
        let mut isr = Isr::committed_as(nodes(&[1, 2]));
        assert!(isr.propose_expand(NodeId(3), 1).is_some());
        assert_eq!(isr.propose_expand(NodeId(4), 2), None);
        assert_eq!(isr.propose_shrink(&nodes(&[2]), 2), None);
        assert_eq!(isr.pending(), Some(1));
    }

    #[test]
    fn a_roll_back_restores_what_was_committed() {
        let mut isr = Isr::committed_as(nodes(&[1, 2]));
        isr.propose_expand(NodeId(3), 1);
        isr.roll_back();
        assert_eq!(isr, Isr::committed_as(nodes(&[1, 2])));
    }

    #[test]
    fn expanding_by_a_member_or_shrinking_by_a_non_member_is_a_no_op() {
        let mut isr = Isr::committed_as(nodes(&[1, 2]));
        assert_eq!(isr.propose_expand(NodeId(2), 1), None);
        assert_eq!(isr.propose_shrink(&nodes(&[5]), 1), None);
        assert_eq!(isr.pending(), None);
    }
}
