//! The history of voter sets: the configured one, then those in the log and its snapshots (KIP-853).
//!
//! The latest set in the log is in effect, committed or not, and is discarded if its record is truncated.
//! Until the log has a voter set, `controller.quorum.voters` applies.
//!
//! The configured voters have no directory ids. In a dynamic quorum the leader records each id once it knows
//! it. A controller whose disk is replaced after that returns as an observer, until an operator removes the
//! old voter and adds the new one. It is no voter before it has fetched the voter set either, as after
//! `kafka-storage.sh format --no-initial-controllers`, so two such controllers cannot elect each other.

use super::control_records::{ControlRecord, read_control_batch};
use crate::collections::VecMap;
use crate::ids::{NodeId, Offset, Uuid};
use crate::io::Address;
use crate::log::Batch;

/// Returns the size of a majority of `voters` voters.
pub fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// A member of a voter set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Voter {
    /// The voter's directory id, or nil if unknown (`controller.quorum.voters` has none).
    pub directory_id: Uuid,
    /// The address of the voter's controller listener.
    pub address: Option<Address>,
}

impl Voter {
    /// Returns whether `directory_id` matches this voter's. A nil id on either side matches any.
    pub fn matches_directory(&self, directory_id: Uuid) -> bool {
        self.directory_id.is_nil() || directory_id.is_nil() || self.directory_id == directory_id
    }
}

/// A set of voters, keyed by node id.
pub type VoterSet = VecMap<NodeId, Voter>;

/// All voter sets known to a node, with the offset at which each takes effect
/// (`KRaftControlRecordStateMachine`).
#[derive(Debug, Clone)]
pub struct VoterSetHistory {
    configured: VoterSet,
    /// The voter sets from the log, in order, each with its record's offset (or the last offset of its
    /// snapshot).
    entries: Vec<(Offset, VoterSet)>,
}

impl VoterSetHistory {
    /// Creates a history that has only the configured voter set.
    pub fn new(configured: &VecMap<NodeId, Address>) -> Self {
        let voter = |(id, address): (&NodeId, &Address)| {
            (*id, Voter { directory_id: Uuid::nil(), address: Some(address.clone()) })
        };
        VoterSetHistory { configured: configured.iter().map(voter).collect(), entries: Vec::new() }
    }

    /// Returns the voter set of `controller.quorum.voters`.
    pub fn configured(&self) -> &VoterSet {
        &self.configured
    }

    /// Returns whether the node is in `controller.quorum.voters`, so that all nodes know its address.
    pub fn is_configured(&self, id: NodeId) -> bool {
        self.configured.contains_key(&id)
    }

    /// Returns the voter set that is in effect.
    pub fn latest(&self) -> &VoterSet {
        self.entries.last().map_or(&self.configured, |(_, set)| set)
    }

    /// Returns the offset of the latest voter set's record, or `None` if the configured set is in effect.
    pub fn latest_offset(&self) -> Option<Offset> {
        self.entries.last().map(|(offset, _)| *offset)
    }

    /// Returns the latest voter set recorded below `offset`, if any.
    pub fn at(&self, offset: Offset) -> Option<&VoterSet> {
        self.entries.iter().rev().find(|(entry_offset, _)| *entry_offset < offset).map(|(_, set)| set)
    }

    /// Returns whether the node was in any voter set before the latest one.
    pub fn was_voter(&self, id: NodeId) -> bool {
        let earlier = self.entries.iter().rev().skip(1).map(|(_, set)| set);
        earlier.chain([&self.configured]).any(|set| set.contains_key(&id))
    }

    /// Adds the voter set of the record at `offset`.
    pub fn add(&mut self, offset: Offset, set: VoterSet) {
        self.truncate(offset);
        self.entries.push((offset, set));
    }

    /// Discards the voter sets at or above `end`, the new log end offset.
    pub fn truncate(&mut self, end: Offset) {
        self.entries.retain(|(offset, _)| *offset < end);
    }

    /// Resets the history to the voter set of a snapshot with end offset `end`. `set` is `None` if the
    /// snapshot has none.
    pub fn reset(&mut self, end: Offset, set: Option<VoterSet>) {
        self.entries = set.into_iter().map(|set| (end - 1, set)).collect();
    }
}

/// Returns the voter sets in the control records of `batch`, with their offsets.
pub fn sets_in(batch: &Batch) -> impl Iterator<Item = (Offset, VoterSet)> {
    let records = if batch.header.is_control() { read_control_batch(batch) } else { None };
    let offsets = batch.header.base_offset..;
    offsets.zip(records.unwrap_or_default()).filter_map(|(offset, record)| match record {
        ControlRecord::Voters(set) => Some((offset, set)),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(ids: &[i32]) -> VoterSet {
        let voter = |id: &i32| (NodeId(*id), Voter { directory_id: Uuid::nil(), address: None });
        ids.iter().map(voter).collect()
    }

    fn sets() -> VoterSetHistory {
        let configured = [1, 2, 3].map(|id| (NodeId(id), Address::new("h", 9093))).into_iter().collect();
        let mut sets = VoterSetHistory::new(&configured);
        sets.add(5, set(&[1, 2, 3, 4]));
        sets.add(9, set(&[1, 2, 4]));
        sets
    }

    fn ids(set: &VoterSet) -> Vec<i32> {
        set.keys().map(|id| id.0).collect()
    }

    #[test]
    fn the_latest_set_applies_until_its_record_is_truncated() {
        let mut sets = sets();
        assert_eq!((ids(sets.latest()), sets.latest_offset()), (vec![1, 2, 4], Some(9)));
        sets.truncate(9);
        assert_eq!((ids(sets.latest()), sets.latest_offset()), (vec![1, 2, 3, 4], Some(5)));
        sets.truncate(0);
        assert_eq!((ids(sets.latest()), sets.latest_offset()), (vec![1, 2, 3], None));
    }

    #[test]
    fn a_snapshot_names_the_set_below_its_end() {
        let mut sets = sets();
        assert_eq!(sets.at(5), None);
        assert_eq!(
            (sets.at(6).map(ids), sets.at(10).map(ids)),
            (Some(vec![1, 2, 3, 4]), Some(vec![1, 2, 4]))
        );
        assert!(sets.was_voter(NodeId(3)) && !sets.was_voter(NodeId(5)));
        sets.reset(20, Some(set(&[7])));
        assert_eq!((ids(sets.latest()), sets.latest_offset()), (vec![7], Some(19)));
        sets.reset(30, None);
        assert_eq!(ids(sets.latest()), [1, 2, 3]);
    }

    #[test]
    fn a_voter_is_identified_by_its_directory_id() {
        let known = Voter { directory_id: Uuid::from_u128(1), address: None };
        let unknown = Voter { directory_id: Uuid::nil(), address: None };
        assert!(known.matches_directory(Uuid::from_u128(1)) && !known.matches_directory(Uuid::from_u128(2)));
        assert!(known.matches_directory(Uuid::nil()) && unknown.matches_directory(Uuid::from_u128(2)));
    }
}
