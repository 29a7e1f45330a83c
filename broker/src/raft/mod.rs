//! The KRaft metadata quorum (KIP-595). Voters elect a leader, replicas fetch its log, and a majority commits
//! records.
//!
//! Each node has one [`Raft`]. Broker-only nodes run it as observers: they fetch, never become candidates,
//! and deliver only committed records. The log is an ordinary [`crate::log::PartitionLog`], with two
//! additional durability guarantees:
//!
//! - After a change of epoch, leader or vote, the node sends nothing until `quorum-state` is durable (Q-2,
//!   D-2). Kafka's Raft thread blocks in `fsync` during that time. This state machine queues its inputs
//!   instead.
//! - A voter fetches at offset `f` only once everything below `f` is on its disk, so the leader can count it
//!   towards the high watermark.
//!
//! ```text
//!                 higher epoch seen, no leader known
//!        ┌──────────────────────(from anywhere)──────────────────────┐
//!        ▼                                                           │
//!  ┌────────────┐ election timeout  ┌─────────────┐ majority   ┌─────┴─────┐ majority ┌────────┐ resign(), no majority ┌──────────┐
//!  │ Unattached ├──────────────────▶│ Prospective ├───────────▶│ Candidate ├─────────▶│ Leader ├──────────────────────▶│ Resigned │
//!  └─────┬──▲───┘◀──────────────────┤ same epoch  │ grants,    └─────┬─────┘          └────────┘    fetches            └─────┬────┘
//!        │  │      rejected         └──┬──────▲───┘ epoch + 1        │                                                     │
//!        │  │                 rejected │      └──────────────────────┘  lost, backoff                                      │
//!        │  └──────────────────────────┼──── election timeout, epoch + 1 ──────────────────────────────────────────────────┘
//!        ▼ leader known                ▼
//!  ┌────────────────────────────────────┐
//!  │             Follower               ├──── fetch timeout (voters): Prospective
//!  └────────────────────────────────────┘     boot as the recorded leader: Resigned
//! ```
//!
//! | file | responsibility |
//! |---|---|
//! | `machine.rs` | [`Raft`]: the public interface; routes inputs, holds outputs until state is durable |
//! | `state.rs` | the state shared by all roles |
//! | `roles.rs` | the six roles and all transitions between them |
//! | `quorum_state.rs` | the `quorum-state` file |
//! | `voting.rs` | handles Vote, BeginQuorumEpoch and EndQuorumEpoch requests |
//! | `prospective.rs` | the Prospective role: pre-vote (KIP-996) |
//! | `candidate.rs` | the Candidate role, and the backoff after a lost election |
//! | `election.rs` | requests and counts votes, for both of these roles |
//! | `leader.rs` | the Leader role: appends, tracks the voters, advances the high watermark |
//! | `resigned.rs` | the Resigned role: after shutdown, removal as a voter, or loss of the majority |
//! | `leader_fetch.rs` | serves Fetch (validation, long polling) and FetchSnapshot |
//! | `follower.rs` | the Follower role: fetches, truncates, appends |
//! | `metadata_log.rs` | the metadata log as Raft uses it |
//! | `snapshot_file.rs`, `snapshots.rs` | the snapshot file format, and the snapshots on disk (KIP-630) |
//! | `snapshot_policy.rs` | when a snapshot is written |
//! | `snapshot_fetch.rs`, `snapshot_messages.rs` | fetching a snapshot |
//! | `control_records.rs` | Raft's control records |
//! | `voters.rs` | the history of voter sets (KIP-853) |
//! | `membership.rs` | whether this node is a voter, and the other nodes' addresses |
//! | `voter_changes.rs` | AddRaftVoter, RemoveRaftVoter, UpdateRaftVoter |
//! | `directory.rs` | the directory id |
//! | `peer_calls.rs` | sends a request to every voter until each has responded |
//! | `describe.rs` | handles DescribeQuorum |
//! | `timing.rs` | timeouts and their randomization |
//! | `messages.rs`, `fetch_messages.rs`, `response.rs` | building and parsing messages |
//!
//! Deliberately not modelled (KIP-853): a vote is persisted with the candidate's node id only, without its
//! directory id, and controllers do not join the quorum automatically.

mod candidate;
mod control_records;
mod describe;
pub(crate) mod directory;
mod election;
mod fetch_messages;
mod follower;
mod leader;
mod leader_fetch;
mod machine;
mod membership;
mod messages;
mod metadata_log;
mod peer_calls;
mod prospective;
mod quorum_state;
mod resigned;
mod response;
mod roles;
mod snapshot_fetch;
mod snapshot_file;
mod snapshot_messages;
mod snapshot_policy;
mod snapshots;
mod state;
#[cfg(test)]
mod testing;
mod timing;
mod voter_changes;
mod voters;
mod voting;

pub use machine::Raft;
pub use quorum_state::QUORUM_STATE_PATH;
pub use timing::MAX_FETCH_WAIT;

use crate::ids::{LeaderEpoch, NodeId, Offset};
use crate::io::DiskError;
use crate::log::{AppendError, LogError};
use crate::metadata::{CommittedBatch, MetadataSnapshot};

/// An epoch and its leader, as known to one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leadership {
    /// The quorum epoch.
    pub epoch: LeaderEpoch,
    /// The leader of the epoch, if known.
    pub leader: Option<NodeId>,
}

/// An event that the Raft layer delivers to its node, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RaftEvent {
    /// A batch is committed. Batches are delivered in offset order, once per boot, from the start of the log
    /// or the end of a snapshot.
    Committed(CommittedBatch),
    /// This snapshot replaces all metadata delivered so far, and batches continue from its end offset.
    /// Emitted at boot, and when the leader no longer has the records that this node needs. Never emitted on
    /// a leader (Q-15).
    SnapshotLoaded(MetadataSnapshot),
    /// The node is the leader, and everything up to its own LeaderChange record is committed and has been
    /// delivered.
    BecameLeader {
        /// The epoch that the node leads.
        epoch: LeaderEpoch,
    },
    /// The node is no longer the leader. Only emitted after [`RaftEvent::BecameLeader`] for the same epoch.
    Resigned {
        /// The epoch that the node led.
        epoch: LeaderEpoch,
    },
    /// The epoch or leader known to the node changed.
    LeaderChanged {
        /// The leader, if known.
        leader: Option<NodeId>,
        /// The current quorum epoch.
        epoch: LeaderEpoch,
    },
}

/// An error that prevents Raft from booting or continuing. At run time each of them halts the node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RaftError {
    /// `controller.quorum.voters` is empty.
    #[error("no voters are configured")]
    NoVoters,
    /// The `quorum-state` file exists but cannot be parsed.
    #[error("{QUORUM_STATE_PATH} is not readable")]
    CorruptQuorumState,
    /// A disk operation on the metadata log, a snapshot, `quorum-state` or `meta.properties` failed.
    #[error("failed to access the metadata log directory: {0}")]
    Disk(#[from] DiskError),
    /// An operation on the metadata log failed.
    #[error("failed to use the metadata log: {0}")]
    Log(#[from] LogError),
    /// The metadata log rejected a batch.
    #[error("failed to append to the metadata log: {0}")]
    Append(#[from] AppendError),
    /// One epoch has two leaders, which violates election safety (Q-1).
    #[error("epoch {epoch} has two leaders, {known} and {claimed}")]
    InconsistentLeader {
        /// The epoch with two leaders.
        epoch: LeaderEpoch,
        /// The leader known to this node.
        known: NodeId,
        /// The leader reported by a peer.
        claimed: NodeId,
    },
    /// The leader's log lacks records that are committed on this node (Q-9), so the quorum has lost committed
    /// metadata.
    #[error(
        "the leader's log requires a truncation to offset {to}, below the high watermark {high_watermark}"
    )]
    TruncationBelowHighWatermark {
        /// The offset to which the log would have been truncated.
        to: Offset,
        /// This node's high watermark.
        high_watermark: Offset,
    },
    /// The log start offset is above 0, and no snapshot covers the earlier records (KAFKA-14240).
    #[error("the metadata log starts at offset {log_start}, but no snapshot covers the earlier records")]
    SnapshotMissing {
        /// The log start offset.
        log_start: Offset,
    },
    /// Part of the local log cannot be parsed as record batches.
    #[error("the metadata log is damaged at offset {at}: {reason}")]
    DamagedLog {
        /// The offset at which the read started.
        at: Offset,
        /// A description of the corruption.
        reason: String,
    },
}
