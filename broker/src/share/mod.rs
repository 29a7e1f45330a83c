//! Share groups (KIP-932): members take records of the same partitions under time-limited locks, and acknowledge each.
//!
//! ```text
//!  member ── ShareGroupHeartbeat ──▶ group coordinator ── Initialize, Delete, Summary ──▶ share coordinator
//!     └───── ShareFetch, ShareAcknowledge ──▶ partition leader ── Read, Write ──────────▶ (__share_group_state)
//! ```
//!
//! A *share-partition* is the state of one group in one partition. Its leader keeps the locks in memory, and the share
//! coordinator stores everything else. The assignment only tells members where to fetch: leaders never ask the group
//! coordinator, whose part is in [`crate::group`].
//!
//! | item | purpose |
//! |---|---|
//! | [`SharePartitionManager`] (`leader/`) | share sessions, locks, delivery counts and dead letters |
//! | [`ShareCoordinator`] (`coordinator/`) | the stored state, with its epochs, snapshots and pruning |
//! | `state.rs` | the stored state of a share-partition, and the operations on it |
//! | `state_messages.rs` | those operations and their results as requests and responses |
//! | `client.rs` | sends requests to other brokers, and retries them |
//! | `config.rs` | the effective settings of a group |
//! | [`ShareEvent`] (`events.rs`) | what checkers see |
//!
//! *Invariant:* an acknowledgement by the holder of a record succeeds only after the share coordinator has committed it.

mod client;
mod config;
mod coordinator;
mod events;
mod leader;
mod state;
mod state_messages;

pub(crate) use client::{RemoteOperation, RetryingClient};
pub(crate) use config::{OffsetReset, ShareGroupConfig, check_enabled};
pub use coordinator::{ShareCoordinator, ShareSnapshot, ShareStateRecord, ShareUpdate};
pub use events::{DeadLetterDrop, ShareChange, ShareEvent, Trigger, WireError};
pub use leader::{LeaderContext, SharePartitionManager};
pub(crate) use state::{PartitionState, ShareKey, StateOperation, StateResult};
pub(crate) use state_messages::refuse_state_request;

/// The internal topic that stores the state of share-partitions.
pub const SHARE_STATE_TOPIC: &str = "__share_group_state";

/// Returns the key that decides which partition of [`SHARE_STATE_TOPIC`] stores a group's state in a partition.
pub fn coordinator_key(group: &str, log: &crate::ids::LogId) -> String {
    ShareKey::new(&group.into(), log.topic_id, log.partition.partition).to_string()
}

/// The topic config with which a topic accepts dead letters (KIP-1191).
pub const ACCEPTS_DEAD_LETTERS: &str = "errors.deadletterqueue.group.enable";
