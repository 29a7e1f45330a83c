//! Groups and their offsets: who reads which partition, and how far a group has read (`GroupCoordinatorService`).
//!
//! The leader of the partition of `__consumer_offsets` on which a group's name falls is that group's coordinator. Requests
//! come in through [`GroupCoordinator`]; what must outlive the coordinator goes through the runtime of
//! [`crate::coordinator`] into the log.
//!
//! | item | job |
//! |---|---|
//! | [`GroupCoordinator`] (`service.rs`) | the door: requests, elections, timers. Its two parts are handed to the functions that answer |
//! | `groups.rs` | one part: the groups, and the writing of what they decide |
//! | `members.rs` | the other: ids of members, and what those of consumer and streams groups must do by the clock |
//! | [`Scope`] (`scope.rs`) | what a call may use; which partition a group falls on |
//! | `membership.rs` | JoinGroup, SyncGroup, Heartbeat, LeaveGroup |
//! | `consumer_membership.rs` | ConsumerGroupHeartbeat |
//! | `streams_membership.rs` | StreamsGroupHeartbeat, StreamsGroupDescribe |
//! | `migration.rs` | groups that change their protocol while they have members |
//! | `classic_members.rs` | JoinGroup and its like in a consumer group |
//! | `offsets.rs`, `retention.rs` | OffsetCommit, OffsetFetch, OffsetDelete; offsets that nobody needs any more |
//! | `transactional_offsets.rs` | TxnOffsetCommit: offsets that count when a transaction is committed (OFF-3) |
//! | `readers.rs` | a group of any protocol, as its offsets see it |
//! | `admin.rs`, `deletions.rs` | ListGroups, DescribeGroups, ConsumerGroupDescribe, DeleteGroups |
//! | [`classic`] | the state machine of one group of the classic protocol |
//! | [`consumer`] | the same of the consumer protocol (KIP-848) |
//! | [`streams`] | the same of the streams protocol (KIP-1071) |
//! | `shard.rs`, `record.rs` | what the log adds up to, and its records |
//!
//! A group follows one protocol, and its members may be on their way to the other. It changes it when somebody joins who speaks the
//! consumer protocol, or the last one leaves; an empty group follows whoever joins. The offsets stay. A streams group takes the
//! place of an empty classic one, and the other way round.
//!
//! *Invariant:* an answered commit is committed, and only an owner of the partition can have made it (OFF-1, OFF-2).
//!
//! Deliberately absent: share groups.

mod admin;
pub mod classic;
mod classic_members;
pub mod consumer;
mod consumer_membership;
mod deletions;
mod groups;
mod members;
mod membership;
mod migration;
mod offsets;
mod readers;
mod record;
mod retention;
mod scope;
mod service;
mod shard;
pub mod streams;
mod streams_membership;
#[cfg(test)]
mod tests;
mod transactional_offsets;

pub use record::{CommittedOffset, GroupRecord, StoredGroup, StoredMember};
pub use scope::{OFFSETS_TOPIC, Scope, partition_of};
pub use service::GroupCoordinator;
pub use shard::{GroupOffsets, GroupShard};
pub use transactional_offsets::PendingOffsets;
