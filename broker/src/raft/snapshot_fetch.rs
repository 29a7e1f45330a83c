//! Fetching a snapshot when the leader no longer has the records that a replica needs (KIP-630).
//!
//! Differs from Kafka: a fetched snapshot is collected in memory and written as one file, so there is never a
//! partial file.

use bytes::BytesMut;

use super::snapshot_file::{SnapshotContent, SnapshotId};
use super::snapshot_messages::{SnapshotChunk, SnapshotFetch, snapshot_request};
use super::state::RaftState;
use super::timing::MAX_FETCH_SIZE_BYTES;
use crate::ids::NodeId;

/// A snapshot that is being fetched from the leader.
#[derive(Debug, Clone)]
pub struct SnapshotDownload {
    id: SnapshotId,
    bytes: BytesMut,
}

impl SnapshotDownload {
    /// Starts an empty download of the given snapshot.
    pub fn new(id: SnapshotId) -> Self {
        SnapshotDownload { id, bytes: BytesMut::new() }
    }

    fn position(&self) -> i64 {
        self.bytes.len() as i64
    }

    /// Appends a chunk if it is the expected next one and is not empty. Returns whether it was appended.
    pub fn append_chunk(&mut self, chunk: &SnapshotChunk) -> bool {
        let fits = chunk.id == self.id
            && chunk.position == self.position()
            && !chunk.bytes.is_empty()
            && self.position() + chunk.bytes.len() as i64 <= chunk.size;
        if fits {
            self.bytes.extend_from_slice(&chunk.bytes);
        }
        fits
    }

    /// Sends `target` a FetchSnapshot request for the next chunk and returns the call id.
    pub fn request_chunk(&self, target: NodeId, state: &mut RaftState) -> u64 {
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

    /// Returns whether all `size` bytes of the snapshot have been received.
    pub fn is_complete(&self, size: i64) -> bool {
        self.position() == size
    }

    /// Decodes the received snapshot. Returns `None` if it is corrupt.
    pub fn content(self) -> Option<SnapshotContent> {
        SnapshotContent::decode(self.id, self.bytes.freeze())
    }
}
