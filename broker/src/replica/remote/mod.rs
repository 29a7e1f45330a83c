//! The work of a broker's tiered partitions (KIP-405, `RemoteLogManager`).
//!
//! | file | contents |
//! |---|---|
//! | `manager.rs` | which tasks run, and when |
//! | `job.rs` | the steps of an upload or a deletion |
//! | `rules.rs` | where a leader resumes, and what retention deletes |
//! | `follower.rs` | followers that start from remote state |
//! | `requests.rs` | the remote reads that a Fetch or ListOffsets request waits for |

mod follower;
mod job;
mod manager;
mod requests;
mod rules;

pub(super) use follower::{RemoteStart, add_start_hints};
pub(super) use manager::RemoteLogManager;
pub(super) use requests::{DelayedLookups, RemoteReads};

use super::PartitionKey;
use super::partitions::Partitions;
use crate::tiered::{MetadataTopic, RemoteLog, StoreCalls};
use crate::wire::ErrorCode;

/// The state of tiered storage that tasks and requests share.
#[derive(Debug, Default)]
pub(super) struct RemoteState {
    pub metadata: MetadataTopic,
    pub calls: StoreCalls,
}

impl Partitions {
    /// Returns a log with its remote segments. Fails with REPLICA_NOT_AVAILABLE until their metadata is loaded.
    pub fn remote_log(&self, key: &PartitionKey) -> Result<RemoteLog<'_>, ErrorCode> {
        let both = self.get(key).zip(self.remote.metadata.segments(key));
        both.map(|(partition, segments)| RemoteLog { log: &partition.log, segments })
            .ok_or(ErrorCode::ReplicaNotAvailable)
    }
}
