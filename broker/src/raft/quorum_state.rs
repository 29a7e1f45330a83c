//! The `quorum-state` file, in which a voter persists its epoch, leader and vote.

use bytes::Bytes;

use super::RaftError;
use crate::ids::{LeaderEpoch, NodeId};
use crate::io::{Disk, DiskError, SyncToken};

/// The path of the `quorum-state` file, next to the metadata log's segments as in Kafka.
pub const QUORUM_STATE_PATH: &str = "__cluster_metadata-0/quorum-state";

/// A node's persistent election state (the "quorum state" of KIP-595).
///
/// Differs from Kafka: `quorum-state` is stored as lines of text instead of JSON, and without directory ids
/// (KIP-853).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct QuorumState {
    /// The current epoch.
    pub epoch: LeaderEpoch,
    /// The leader of the epoch, if the node learned it.
    pub leader: Option<NodeId>,
    /// The candidate that this node voted for in the epoch.
    pub voted_for: Option<NodeId>,
}

impl QuorumState {
    fn encode(&self) -> Bytes {
        let id = |node: Option<NodeId>| node.map_or(-1, |n| n.0);
        Bytes::from(format!(
            "version 0\nepoch {}\nleader {}\nvoted {}\n",
            self.epoch,
            id(self.leader),
            id(self.voted_for)
        ))
    }

    fn decode(bytes: &[u8]) -> Option<QuorumState> {
        let mut lines = std::str::from_utf8(bytes).ok()?.lines();
        let mut field = |name: &str| -> Option<i32> {
            let (key, value) = lines.next()?.split_once(' ')?;
            if key == name { value.parse().ok() } else { None }
        };
        if field("version")? != 0 {
            return None;
        }
        let epoch = field("epoch")?;
        let node = |id: i32| (id >= 0).then_some(NodeId(id));
        let state = QuorumState { epoch, leader: node(field("leader")?), voted_for: node(field("voted")?) };
        (epoch >= 0).then_some(state)
    }
}

/// The `quorum-state` file, and which state is known to be durable in it.
///
/// A transition is made in memory first. No message that depends on it may be sent before
/// [`QuorumStateFile::on_synced`] confirms it (Q-2, D-2), so `machine.rs` holds back all outputs while
/// [`QuorumStateFile::is_writing`] is true.
#[derive(Debug)]
pub struct QuorumStateFile {
    durable: Option<QuorumState>,
    writing: Option<(SyncToken, QuorumState)>,
}

impl QuorumStateFile {
    /// Reads the file. The state read does not count as durable, because it may be unsynced page cache left
    /// by a crash, so it is rewritten during boot.
    ///
    /// # Errors
    ///
    /// Fails on a disk error, or if the content cannot be parsed.
    pub fn open(disk: &dyn Disk) -> Result<(QuorumStateFile, QuorumState), RaftError> {
        let state = match disk.read_file(QUORUM_STATE_PATH)? {
            None => QuorumState::default(),
            Some(bytes) => QuorumState::decode(&bytes).ok_or(RaftError::CorruptQuorumState)?,
        };
        Ok((QuorumStateFile { durable: None, writing: None }, state))
    }

    /// Returns whether a write is in flight.
    pub fn is_writing(&self) -> bool {
        self.writing.is_some()
    }

    /// Returns whether `state` should be written now: it is not durable and no write is in flight.
    pub fn needs(&self, state: &QuorumState) -> bool {
        self.writing.is_none() && self.durable.as_ref() != Some(state)
    }

    /// Starts writing `state`.
    ///
    /// # Errors
    ///
    /// Returns any disk error.
    pub fn write(&mut self, state: QuorumState, disk: &mut dyn Disk) -> Result<(), DiskError> {
        let token = disk.replace(QUORUM_STATE_PATH, state.encode())?;
        self.writing = Some((token, state));
        Ok(())
    }

    /// Handles a completed sync and returns the state that is now durable, or `None` if the token is not this
    /// file's.
    ///
    /// # Errors
    ///
    /// Fails if the write failed. The node then cannot know what is durable and must stop.
    pub fn on_synced(
        &mut self,
        token: SyncToken,
        result: &Result<(), DiskError>,
    ) -> Option<Result<QuorumState, DiskError>> {
        let (_, state) = self.writing.take_if(|(mine, _)| *mine == token)?;
        Some(result.clone().map(|()| {
            self.durable = Some(state);
            state
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_round_trips_through_the_file() {
        for state in [
            QuorumState::default(),
            QuorumState { epoch: 7, leader: Some(NodeId(0)), voted_for: None },
            QuorumState { epoch: i32::MAX, leader: None, voted_for: Some(NodeId(3)) },
        ] {
            assert_eq!(QuorumState::decode(&state.encode()), Some(state));
        }
    }

    #[test]
    fn a_corrupt_file_is_distinguished_from_a_missing_one() {
        let good = QuorumState { epoch: 12, leader: Some(NodeId(2)), voted_for: None }.encode();
        for bad in [&b""[..], b"version 1\nepoch 0\nleader -1\nvoted -1\n", b"\xff\xfe", &good[..12]] {
            assert_eq!(QuorumState::decode(bad), None, "{bad:?}");
        }
    }
}
