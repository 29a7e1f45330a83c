//! The consumer rebalance protocol (KIP-848): members report their subscriptions and owned partitions, the
//! coordinator computes a target assignment, and each member converges to it independently (CG-5 to CG-8).
//!
//! ```text
//!   a subscription or a topic changes ──▶ group epoch ──assignor──▶ target assignment ──one by one──▶ members' assignments
//!                                            6                            6                            6, 6, 5 (must revoke)
//! ```
//!
//! | file | purpose |
//! |---|---|
//! | `group.rs` | [`ConsumerGroup`]: record replay, and validation of offset commits |
//! | `member.rs` | [`ConsumerMember`]: its [`Subscription`] and [`CurrentAssignment`] |
//! | `heartbeat.rs` | the steps by which a heartbeat updates the group |
//! | `reconcile.rs` | reconciliation of a member with its target assignment |
//! | [`assignor`] | the server-side assignors: `uniform`, `range` |
//! | `record.rs` | [`ConsumerRecord`]: Kafka's record formats |
//! | `classic.rs` | members that use the classic protocol |
//! | `events.rs` | the events that records produce for observers |
//!
//! A group changes only by replaying records that have been written. Every decision is returned as a list of
//! records.
//!
//! *Invariant:* a partition is assigned to a member only when no other member owns it or has yet to revoke it
//! (G-1).
//!
//! Source: `GroupMetadataManager` (its modern half), `ConsumerGroup`, KIP-848.

pub mod assignor;
mod classic;
mod events;
mod group;
mod heartbeat;
mod member;
mod reconcile;
mod record;
#[cfg(test)]
pub(super) mod tests;

pub use classic::ClassicJoin;
pub(super) use classic::{assignment_by_topic_id, encode_assignment};
pub(super) use events::{accepted_heartbeat, downgrade_event, events, membership_snapshot};
pub(super) use group::COMMIT_VERSION;
pub use group::ConsumerGroup;
pub(super) use heartbeat::topics_hash;
pub use heartbeat::{JOIN_EPOCH, LEAVE_EPOCH, LEAVE_STATIC_EPOCH, MemberHeartbeat};
pub use member::{Assignment, ClassicMetadata, ConsumerMember, CurrentAssignment, MemberState, Subscription};
pub use record::{ConsumerRecord, GroupEpoch, ResolvedRegex, TargetEpoch};
