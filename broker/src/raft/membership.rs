//! A node's place in the quorum: who votes, whether it does, and where the others are reached (KIP-853).

use super::voters::{VoterSet, VoterSets};
use crate::collections::{VecMap, VecSet};
use crate::config::NodeConfig;
use crate::ids::{NodeId, Offset, Uuid};
use crate::io::{Address, Listener};
use crate::metadata::KRAFT_VERSION;

/// What follows for one node from the sets of voters that it knows.
#[derive(Debug)]
pub(super) struct Membership {
    me: NodeId,
    directory_id: Uuid,
    is_controller: bool,
    is_voter: bool,
    is_fixed: bool,
    sets: VoterSets,
    /// The ids of the newest of `sets`.
    ids: VecSet<NodeId>,
    own_address: Address,
    told_addresses: VecMap<NodeId, Address>,
}

impl Membership {
    /// As the configuration has it, for the node with this disk.
    pub fn new(config: &NodeConfig, directory_id: Uuid) -> Self {
        Membership {
            me: config.node_id,
            directory_id,
            is_controller: config.is_controller,
            is_voter: config.is_controller && config.voters.contains_key(&config.node_id),
            is_fixed: config.features.get(KRAFT_VERSION.name) == Some(&0),
            sets: VoterSets::new(&config.voters),
            ids: config.voters.keys().copied().collect(),
            own_address: Address::new(config.host.clone(), Listener::Controller.port()),
            told_addresses: VecMap::new(),
        }
    }

    /// Has this node the controller role, voter or not?
    pub fn is_controller(&self) -> bool {
        self.is_controller
    }

    /// May it vote and stand for election?
    pub fn is_voter(&self) -> bool {
        self.is_voter
    }

    /// Has the cluster `kraft.version` 0? Then the configured voters stay.
    pub fn is_fixed(&self) -> bool {
        self.is_fixed
    }

    /// Who votes.
    pub fn voters(&self) -> &VecSet<NodeId> {
        &self.ids
    }

    /// Every set that is known.
    pub fn sets(&self) -> &VoterSets {
        &self.sets
    }

    /// The same, to follow the log. Another newest one counts from [`Membership::adopt_latest`] on.
    pub fn sets_mut(&mut self) -> &mut VoterSets {
        &mut self.sets
    }

    /// The newest set counts.
    pub fn adopt_latest(&mut self, high_watermark: Offset) {
        self.ids = self.sets.latest().keys().copied().collect();
        self.is_voter = self.may_vote(high_watermark);
    }

    /// Leaders, whom maybe no set names, have said where they are reached.
    pub fn learn_addresses(&mut self, told: impl IntoIterator<Item = (NodeId, Address)>) {
        self.told_addresses.extend(told);
    }

    /// A node's controller listener: by the newest set, or as it said.
    pub fn address_of(&self, id: NodeId) -> Option<&Address> {
        let voter = self.sets.latest().get(&id).and_then(|voter| voter.address.as_ref());
        voter.or_else(|| self.told_addresses.get(&id))
    }

    /// The own controller listener, if peers cannot know it from their configuration.
    pub fn address_to_tell(&self) -> Option<&Address> {
        if self.sets.is_configured(self.me) { None } else { Some(&self.own_address) }
    }

    /// The high watermark moved: the removal of this node may be committed now.
    pub fn note_committed(&mut self, high_watermark: Offset) {
        if self.is_voter && !self.ids.contains(&self.me) {
            self.is_voter = self.may_vote(high_watermark);
        }
    }

    /// The set that counts, and where it was named; -1: it is the configured one.
    pub fn known(&self) -> (Offset, Vec<NodeId>) {
        (self.sets.latest_offset().unwrap_or(-1), self.ids.iter().copied().collect())
    }

    /// Is this node a voter, or was it until a record that may never be committed? Only it may have that record, and then
    /// nobody but it can be elected (Ongaro's thesis, 4.2.2).
    ///
    /// Differs from Kafka: there a node stands for election only if it is in its newest set. Two voters of which the leader
    /// removed itself and crashed before the other had the record never elect anybody again.
    fn may_vote(&self, high_watermark: Offset) -> bool {
        let has_me =
            |set: &VoterSet| set.get(&self.me).is_some_and(|voter| voter.has_disk(self.directory_id));
        let uncommitted = self.sets.latest_offset().filter(|offset| *offset >= high_watermark);
        let was_there = |offset| has_me(self.sets.at(offset).unwrap_or(self.sets.configured()));
        self.is_controller && (has_me(self.sets.latest()) || uncommitted.is_some_and(was_there))
    }
}
