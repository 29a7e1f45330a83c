//! The epoch and the voters of the metadata quorum.

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, NodeId, Offset};
use plan::{HostId, Plan};

use super::StateChanges;

/// The state of the metadata quorum.
#[derive(Debug, Clone, Default)]
pub(super) struct Quorum {
    /// The newest epoch of the metadata quorum that any node is in.
    pub(super) epoch: LeaderEpoch,
    /// Whether a quorum leader lacks committed metadata, in which case there is nothing left to wait for.
    pub(super) is_metadata_lost: bool,
    /// The committed voters of the metadata quorum, and the offset of their record.
    voters: (Offset, Vec<NodeId>),
    /// The voter set that each node knows, which may not be committed yet.
    known_voters: VecMap<HostId, (Offset, Vec<NodeId>)>,
}

impl Quorum {
    pub(super) fn new(plan: &Plan) -> Quorum {
        let voters = plan.voters().into_iter().filter_map(|host| plan.node_id(host)).collect();
        Quorum { epoch: 0, is_metadata_lost: false, voters: (-1, voters), known_voters: VecMap::new() }
    }

    /// Returns the committed voters.
    pub(super) fn voters(&self) -> &[NodeId] {
        &self.voters.1
    }

    /// Returns the voter set that a node knows, if it is newer than the committed one.
    pub(super) fn uncommitted_voters(&self, host: HostId) -> Option<&[NodeId]> {
        let (offset, voters) = self.known_voters.get(&host)?;
        (*offset > self.voters.0).then_some(voters)
    }

    /// Notes the voter set that a node has read at this offset.
    pub(super) fn note_voters(&mut self, host: HostId, offset: Offset, voters: &[NodeId]) {
        self.known_voters.insert(host, (offset, voters.to_vec()));
    }

    /// Commits the voter set that this node knows, if its record is below the node's high watermark
    /// `committed`.
    pub(super) fn commit_voters(&mut self, host: HostId, committed: Offset) -> StateChanges {
        match self.known_voters.get(&host) {
            Some(named) if named.0 < committed && named.0 > self.voters.0 => {
                self.voters = named.clone();
                StateChanges::METADATA
            }
            _ => StateChanges::NONE,
        }
    }

    /// Forgets the epochs and the offsets of a quorum that a rollback has removed.
    pub(super) fn forget(&mut self) {
        self.known_voters.clear();
        self.epoch = 0;
        self.voters.0 = -1;
    }
}
