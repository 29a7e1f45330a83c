//! A consumer in a group (`subscribe`): the classic protocol as the Java client speaks it (`ConsumerCoordinator`).
//!
//! ```text
//!  find the coordinator ─▶ JoinGroup ─▶ SyncGroup ─▶ OffsetFetch ─▶ read, heartbeat, commit ─▶ LeaveGroup
//!          ▲                  ▲ │ the leader assigns                        │
//!          │ it is gone       │ ▼                                           │ the group rebalances: commit, then
//!          └──────────────────┴───────────────────────────────◀─────────────┘ give everything up and join again
//! ```
//!
//! A cooperative member (KIP-429) gives nothing up when it joins again: it reads on, and is told by SyncGroup what it must
//! give up. Then it joins once more, and others may have that.
//!
//! | file | what |
//! |---|---|
//! | `consumer.rs` | [`GroupConsumer`]: the door; what membership means for what is read |
//! | `coordinator.rs` | the coordinator as one member reaches it |
//! | `membership.rs`, `answers.rs` | joining, staying alive, leaving; what the coordinator's answers mean |
//! | `remote.rs` | the same when the coordinator assigns (KIP-848) |
//! | `tasks.rs` | the same when it shares out the tasks of a stream application (KIP-1071) |
//! | `custom.rs` | the same when the application assigns |
//! | `metadata.rs` | [`GroupMetadata`]: who a member is, for others that commit for it |
//! | `offsets.rs` | how far the group has read: commits, and where to begin |
//! | `subscription.rs` | what members tell each other: topics, shares, claims |
//! | `assignor.rs`, `sticky.rs` | [`Assignor`]: who reads what |
//!
//! With `group.protocol=consumer` (KIP-848) the coordinator assigns, and `remote.rs` takes the place of joining and syncing; the
//! rest is the same.
//!
//! Differs from Kafka: each topic has connections of its own. A member that joins claims what it has with the generation in
//! which it was given that, not with the last one that it joined.

mod answers;
mod assignor;
mod consumer;
mod coordinator;
mod custom;
mod membership;
mod metadata;
mod offsets;
mod remote;
mod sticky;
mod subscription;
mod tasks;
#[cfg(test)]
mod tests;

pub use assignor::Assignor;
pub use consumer::{GroupConsumer, GroupMember};
pub(super) use custom::{Letter, Round};
pub use metadata::GroupMetadata;
pub(super) use tasks::TaskShare;
