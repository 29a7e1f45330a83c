//! A node's view of quorum membership: the voters, whether it is one, and the other nodes' addresses
//! (KIP-853).

use super::voters::{VoterSet, VoterSetHistory};
use crate::collections::{VecMap, VecSet};
use crate::config::NodeConfig;
use crate::defects::Hang;
use crate::ids::{NodeId, Offset, Uuid};
use crate::io::{Address, Listener};
use crate::metadata::KRAFT_VERSION;

/// One node's view of quorum membership, derived from the voter sets that it knows.
#[derive(Debug)]
pub(super) struct Membership {
    me: NodeId,
    directory_id: Uuid,
    is_controller: bool,
    is_voter: bool,
    /// Whether the configured voter set can make this node a voter.
    is_initial_controller: bool,
    /// Whether [`Hang::RemovedVoter`] is corrected.
    votes_until_commit: bool,
    /// The configured `kraft.version`.
    level: Option<i16>,
    sets: VoterSetHistory,
    /// The node ids of the latest voter set in `sets`.
    ids: VecSet<NodeId>,
    own_address: Address,
    learned_addresses: VecMap<NodeId, Address>,
}

impl Membership {
    /// Creates the membership from the configured voters, for the node with this directory id.
    pub fn new(config: &NodeConfig, directory_id: Uuid) -> Self {
        let level = match config.broker.release.supported_levels(KRAFT_VERSION).max {
            0 => Some(0),
            _ => config.features.get(KRAFT_VERSION).copied(),
        };
        let is_initial_controller = config.is_controller && (level < Some(1) || !config.is_restart);
        Membership {
            me: config.node_id,
            directory_id,
            is_controller: config.is_controller,
            is_voter: is_initial_controller && config.voters.contains_key(&config.node_id),
            is_initial_controller,
            votes_until_commit: config.defects.corrects(Hang::RemovedVoter),
            level,
            sets: VoterSetHistory::new(&config.voters),
            ids: config.voters.keys().copied().collect(),
            own_address: Address::new(config.host.clone(), Listener::Controller.port()),
            learned_addresses: VecMap::new(),
        }
    }

    /// Returns whether this node has the controller role, whether or not it is a voter.
    pub fn is_controller(&self) -> bool {
        self.is_controller
    }

    /// Returns whether this node may vote and become a candidate.
    pub fn is_voter(&self) -> bool {
        self.is_voter
    }

    /// Returns whether the cluster has `kraft.version` 0, in which the voter set is static.
    pub fn is_static(&self) -> bool {
        self.level.is_some() && !self.is_dynamic()
    }

    /// Raises `kraft.version` to 1. The other nodes learn that from the voter set which the leader then appends.
    pub fn make_dynamic(&mut self) {
        self.level = Some(1);
    }

    /// Returns whether the log stores the voter set: with `kraft.version` 1, or after a voter change.
    pub fn is_dynamic(&self) -> bool {
        self.level > Some(0) || self.sets.latest_offset().is_some()
    }

    /// Returns whether the latest voter set has this node with this disk.
    pub fn has_voter(&self, id: NodeId, directory_id: Uuid) -> bool {
        self.sets.latest().get(&id).is_some_and(|voter| voter.matches_directory(directory_id))
    }

    /// Returns the ids of the current voters.
    pub fn voters(&self) -> &VecSet<NodeId> {
        &self.ids
    }

    /// Returns all known voter sets.
    pub fn sets(&self) -> &VoterSetHistory {
        &self.sets
    }

    /// Returns the voter sets for updating as the log changes. A new latest set takes effect only after
    /// [`Membership::adopt_latest`].
    pub fn sets_mut(&mut self) -> &mut VoterSetHistory {
        &mut self.sets
    }

    /// Makes the latest voter set the current one.
    pub fn adopt_latest(&mut self, high_watermark: Offset) {
        self.ids = self.sets.latest().keys().copied().collect();
        self.is_voter = self.may_vote(high_watermark);
    }

    /// Records leader addresses received from peers. These leaders may not be in any known voter set.
    pub fn learn_addresses(&mut self, addresses: impl IntoIterator<Item = (NodeId, Address)>) {
        self.learned_addresses.extend(addresses);
    }

    /// Returns a node's controller listener, from the latest voter set or else as advertised by a peer.
    pub fn address_of(&self, id: NodeId) -> Option<&Address> {
        let voter = self.sets.latest().get(&id).and_then(|voter| voter.address.as_ref());
        voter.or_else(|| self.learned_addresses.get(&id))
    }

    /// Returns this node's controller listener, if peers cannot know it from their configuration.
    pub fn advertised_address(&self) -> Option<&Address> {
        if self.sets.is_configured(self.me) { None } else { Some(&self.own_address) }
    }

    /// Handles a high watermark advance, which may commit this node's removal from the voter set.
    pub fn note_committed(&mut self, high_watermark: Offset) {
        if self.is_voter && !self.has_voter(self.me, self.directory_id) {
            self.is_voter = self.may_vote(high_watermark);
        }
    }

    /// Returns the offset of the current voter set's record (-1 for the configured set) and the voters' ids.
    pub fn current_voters(&self) -> (Offset, Vec<NodeId>) {
        (self.sets.latest_offset().unwrap_or(-1), self.ids.iter().copied().collect())
    }

    /// Returns whether this node is in its latest voter set (`QuorumState.isVoter`). A removed leader may be the only
    /// node that has the record of its removal, and with two voters no other node can then be elected. The
    /// correction keeps it a voter until that record is committed (Ongaro's thesis, 4.2.2).
    fn may_vote(&self, high_watermark: Offset) -> bool {
        let has_me = |set: &VoterSet| {
            set.get(&self.me).is_some_and(|voter| voter.matches_directory(self.directory_id))
        };
        let uncommitted =
            self.sets.latest_offset().filter(|offset| self.votes_until_commit && *offset >= high_watermark);
        let was_there = |offset| has_me(self.sets.at(offset).unwrap_or(self.sets.configured()));
        let is_eligible =
            self.is_initial_controller || self.is_controller && self.sets.latest_offset().is_some();
        is_eligible && (has_me(self.sets.latest()) || uncommitted.is_some_and(was_there))
    }
}
