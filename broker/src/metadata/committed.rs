//! The interface between Raft and the readers and writers of metadata: committed batches, appends, and the
//! not-leader error.

use bytes::Bytes;

use crate::ids::{LeaderEpoch, NodeId, Offset};
use crate::time::Instant;

/// One committed batch of the metadata log. All its records are committed and cannot be lost (KIP-595).
///
/// Batches arrive in offset order, each exactly once per boot. Control batches arrive without records, so
/// that the receiver's applied offset advances past them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedBatch {
    /// Offset of the batch's first record.
    pub base_offset: Offset,
    /// Offset of the batch's last record (inclusive).
    pub last_offset: Offset,
    /// The epoch of the quorum leader that appended the batch.
    pub epoch: LeaderEpoch,
    /// When the quorum leader appended the batch, in milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
    /// The data records with their offsets: the encoded metadata records. Empty for a control batch.
    pub records: Vec<(Offset, Bytes)>,
}

/// The error of an append on a node that is not the quorum leader in the writer's epoch. Nothing was
/// appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not the leader of the metadata quorum in this epoch (current epoch {epoch}, leader {leader:?})")]
pub struct NotLeader {
    /// The node's current epoch.
    pub epoch: LeaderEpoch,
    /// The quorum leader in the current epoch, as far as this node knows.
    pub leader: Option<NodeId>,
}

/// The log to which the active controller appends. Implemented by Raft, and by an in-memory list in tests.
/// Source: KIP-595 (`scheduleAtomicAppend`).
pub trait MetadataLog {
    /// Appends `records`, which is never empty, as one atomic batch and returns the offset that the last one
    /// will get. The batch is not committed yet.
    ///
    /// # Errors
    ///
    /// Returns [`NotLeader`] if the node is not the leader of `epoch`.
    fn append(&mut self, epoch: LeaderEpoch, records: Vec<Bytes>, now: Instant) -> Result<Offset, NotLeader>;

    /// Returns the offset that the next record will get, or `None` if it is only known from the results of
    /// appends. Raft's control records (KIP-853) can advance it between two appends.
    fn next_offset(&self) -> Option<Offset> {
        None
    }

    /// Returns the level of `kraft.version` (KIP-853).
    fn kraft_version(&self) -> i16 {
        0
    }

    /// Raises `kraft.version` to 1, unless `validate_only`. Returns `false` if that is not possible now.
    fn make_quorum_dynamic(&mut self, _validate_only: bool) -> bool {
        false
    }
}
