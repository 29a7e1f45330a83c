//! The group coordinator: group membership, partition assignment and committed offsets
//! (`GroupCoordinatorService`).
//!
//! A group's coordinator is the leader of the `__consumer_offsets` partition that the group id maps to.
//! Requests enter through [`GroupCoordinator`]. State that must survive a coordinator change is written to
//! the log through the runtime in `crate::coordinator`.
//!
//! | item | purpose |
//! |---|---|
//! | [`GroupCoordinator`] (`service.rs`) | entry point for requests, elections and timers; passes its two parts to the request handlers |
//! | `groups.rs` | first part: the groups, and writing their records |
//! | `members.rs` | second part: member ids, and the timeouts of members of consumer and streams groups |
//! | [`CoordinatorContext`] (`context.rs`) | the context of a call; mapping a group to its partition |
//! | `membership.rs` | JoinGroup, SyncGroup, Heartbeat, LeaveGroup |
//! | `consumer_membership.rs` | ConsumerGroupHeartbeat |
//! | `streams_membership.rs` | StreamsGroupHeartbeat, StreamsGroupDescribe |
//! | `migration.rs` | online migration between the classic and consumer protocols |
//! | `classic_members.rs` | classic-protocol requests to a consumer group |
//! | `offsets.rs`, `retention.rs` | OffsetCommit, OffsetFetch, OffsetDelete; offset expiration |
//! | `transactional_offsets.rs` | TxnOffsetCommit: offsets that take effect when their transaction commits (OFF-3) |
//! | `summary.rs` | a protocol-independent summary of a group, for offset management |
//! | `admin.rs`, `deletions.rs` | ListGroups, DescribeGroups, ConsumerGroupDescribe, DeleteGroups |
//! | [`classic`] | the state machine of a classic group |
//! | [`consumer`] | the state machine of a consumer group (KIP-848) |
//! | [`streams`] | the state machine of a streams group (KIP-1071) |
//! | [`share`] | share groups (KIP-932): their state machine and their APIs |
//! | `shard.rs`, `record.rs` | the state replayed from a partition, and its records |
//!
//! A group has one protocol, although its members may be migrating to the other. A group is upgraded when a
//! consumer-protocol member joins and downgraded when the last such member leaves. An empty group takes the
//! protocol of the next member to join. Committed offsets are kept in each case. A streams group can replace
//! an empty classic group, and vice versa. A share group never changes its type, nor does another become one.
//!
//! *Invariant:* an acknowledged offset commit is committed in the log, and only an owner of the partition can
//! have made it (OFF-1, OFF-2).

mod admin;
pub mod classic;
mod classic_members;
pub mod consumer;
mod consumer_membership;
mod context;
mod deletions;
mod groups;
mod members;
mod membership;
mod migration;
mod offsets;
mod record;
mod retention;
mod service;
mod shard;
pub mod share;
pub mod streams;
mod streams_membership;
mod summary;
#[cfg(test)]
mod tests;
mod transactional_offsets;

pub use context::{CoordinatorContext, OFFSETS_TOPIC, java_hash, partition_in, partition_of};
pub(crate) use context::{client_error, group_config, group_duration_config};
pub use record::{CommittedOffset, GroupRecord, StoredGroup, StoredMember};
pub use service::GroupCoordinator;
pub use shard::{GroupOffsets, GroupShard};
pub use transactional_offsets::PendingOffsets;
