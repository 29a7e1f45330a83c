//! Who votes: the sets that the log and its snapshots name, and the configured one before them (KIP-853).
//!
//! The newest set in the log counts, committed or not, and goes with its record when the log is cut. As long as no record
//! names any, `controller.quorum.voters` counts.
//!
//! Differs from Kafka: a configured quorum needs no upgrade of `kraft.version` before its first change; the first record
//! that names voters brings it, and does not say which disks the configured ones have. So such a voter votes on with an
//! empty disk, as before the first change.

use super::control_records::{ControlRecord, read_control_batch};
use crate::collections::VecMap;
use crate::ids::{NodeId, Offset, Uuid};
use crate::io::Address;
use crate::log::Batch;

/// How many of `voters` are a majority.
pub fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// One voter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Voter {
    /// Which disk votes; nil as long as nobody said (`controller.quorum.voters` does not).
    pub directory_id: Uuid,
    /// Its controller listener.
    pub address: Option<Address>,
}

impl Voter {
    /// Is it this disk? A voter of whom nobody said which disk it has is believed.
    pub fn has_disk(&self, directory_id: Uuid) -> bool {
        self.directory_id.is_nil() || directory_id.is_nil() || self.directory_id == directory_id
    }
}

/// The voters by id.
pub type VoterSet = VecMap<NodeId, Voter>;

/// Every set of voters that a node knows of, and from where on it counts (`KRaftControlRecordStateMachine`).
#[derive(Debug, Clone)]
pub struct VoterSets {
    configured: VoterSet,
    /// Offset of the record (the last offset of a snapshot), and the set. In order.
    named: Vec<(Offset, VoterSet)>,
}

impl VoterSets {
    /// Only the configured set.
    pub fn new(configured: &VecMap<NodeId, Address>) -> Self {
        let voter = |(id, address): (&NodeId, &Address)| {
            (*id, Voter { directory_id: Uuid::nil(), address: Some(address.clone()) })
        };
        VoterSets { configured: configured.iter().map(voter).collect(), named: Vec::new() }
    }

    /// The set of `controller.quorum.voters`.
    pub fn configured(&self) -> &VoterSet {
        &self.configured
    }

    /// Does everybody know the node from the configuration?
    pub fn is_configured(&self, id: NodeId) -> bool {
        self.configured.contains_key(&id)
    }

    /// The set that counts.
    pub fn latest(&self) -> &VoterSet {
        self.named.last().map_or(&self.configured, |(_, set)| set)
    }

    /// Where it was named; `None`: it is the configured one.
    pub fn latest_offset(&self) -> Option<Offset> {
        self.named.last().map(|(offset, _)| *offset)
    }

    /// The set that counts below `offset`, if a record named one.
    pub fn at(&self, offset: Offset) -> Option<&VoterSet> {
        self.named.iter().rev().find(|(named_at, _)| *named_at < offset).map(|(_, set)| set)
    }

    /// Was the node in any set before the newest one?
    pub fn ever_had(&self, id: NodeId) -> bool {
        let earlier = self.named.iter().rev().skip(1).map(|(_, set)| set);
        earlier.chain([&self.configured]).any(|set| set.contains_key(&id))
    }

    /// The record at `offset` names `set`.
    pub fn note(&mut self, offset: Offset, set: VoterSet) {
        self.truncate(offset);
        self.named.push((offset, set));
    }

    /// The log ends at `end` now.
    pub fn truncate(&mut self, end: Offset) {
        self.named.retain(|(offset, _)| *offset < end);
    }

    /// Everything is what a snapshot says; `None`: no record below its end named voters.
    pub fn restart(&mut self, end: Offset, set: Option<VoterSet>) {
        self.named = set.into_iter().map(|set| (end - 1, set)).collect();
    }
}

/// The sets that control records of `batch` name, and where.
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

    fn sets() -> VoterSets {
        let configured = [1, 2, 3].map(|id| (NodeId(id), Address::new("h", 9093))).into_iter().collect();
        let mut sets = VoterSets::new(&configured);
        sets.note(5, set(&[1, 2, 3, 4]));
        sets.note(9, set(&[1, 2, 4]));
        sets
    }

    fn ids(set: &VoterSet) -> Vec<i32> {
        set.keys().map(|id| id.0).collect()
    }

    #[test]
    fn the_newest_set_counts_until_its_record_is_cut() {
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
        assert!(sets.ever_had(NodeId(3)) && !sets.ever_had(NodeId(5)));
        sets.restart(20, Some(set(&[7])));
        assert_eq!((ids(sets.latest()), sets.latest_offset()), (vec![7], Some(19)));
        sets.restart(30, None);
        assert_eq!(ids(sets.latest()), [1, 2, 3]);
    }

    #[test]
    fn a_voter_is_its_disk() {
        let known = Voter { directory_id: Uuid::from_u128(1), address: None };
        let unknown = Voter { directory_id: Uuid::nil(), address: None };
        assert!(known.has_disk(Uuid::from_u128(1)) && !known.has_disk(Uuid::from_u128(2)));
        assert!(known.has_disk(Uuid::nil()) && unknown.has_disk(Uuid::from_u128(2)));
    }
}
