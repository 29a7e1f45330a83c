//! Fetching a snapshot in the place of a log that the leader does not have any more (KIP-630).
//!
//! Differs from Kafka: the parts are collected in memory and written as one file, so that there is never a partial file.

use bytes::BytesMut;

use super::snapshot_file::{SnapshotContent, SnapshotId};
use super::snapshot_messages::{SnapshotFetch, SnapshotPart, snapshot_request};
use super::state::RaftState;
use super::timing::MAX_FETCH_SIZE_BYTES;
use crate::ids::NodeId;

/// A snapshot on its way from the leader.
#[derive(Debug, Clone)]
pub struct Download {
    id: SnapshotId,
    bytes: BytesMut,
}

impl Download {
    /// Nothing of it is here yet.
    pub fn new(id: SnapshotId) -> Self {
        Download { id, bytes: BytesMut::new() }
    }

    fn position(&self) -> i64 {
        self.bytes.len() as i64
    }

    /// Adds a part. Returns whether it is one that was asked for and brings the download on.
    pub fn take(&mut self, part: &SnapshotPart) -> bool {
        let fits = part.id == self.id
            && part.position == self.position()
            && !part.bytes.is_empty()
            && self.position() + part.bytes.len() as i64 <= part.size;
        if fits {
            self.bytes.extend_from_slice(&part.bytes);
        }
        fits
    }

    /// Asks `target` for the next part; returns the call's id.
    pub fn ask(&self, target: NodeId, state: &mut RaftState) -> u64 {
        let fetch = SnapshotFetch {
            replica: state.me,
            directory_id: state.directory_id,
            epoch: state.quorum.epoch,
            id: self.id,
            position: self.position(),
            max_bytes: MAX_FETCH_SIZE_BYTES,
        };
        state.call(target, snapshot_request(&state.cluster_id, &fetch))
    }

    /// Is a snapshot of `size` bytes all here?
    pub fn is_complete(&self, size: i64) -> bool {
        self.position() == size
    }

    /// What has come; `None`: it was damaged on its way.
    pub fn content(self) -> Option<SnapshotContent> {
        SnapshotContent::decode(self.id, self.bytes.freeze())
    }
}
