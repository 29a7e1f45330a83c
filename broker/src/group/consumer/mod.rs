//! The consumer protocol of groups (KIP-848): members say what they want and what they have, the coordinator decides who
//! reads what, and each member gets there at its own pace (CG-5 to CG-8).
//!
//! ```text
//!   a subscription or a topic changes ──▶ group epoch ──assignor──▶ target assignment ──one by one──▶ members' assignments
//!                                            6                            6                            6, 6, 5 (must give up)
//! ```
//!
//! | file | job |
//! |---|---|
//! | `group.rs` | [`ConsumerGroup`]: the sum of its records, and who may commit |
//! | `member.rs` | [`ConsumerMember`]: what it wants ([`Subscription`]), what it has ([`CurrentAssignment`]) |
//! | `heartbeat.rs` | what a heartbeat does to the group, step by step |
//! | `reconcile.rs` | a member on its way from what it has to what it is to have |
//! | [`assignor`] | who is to have what: `uniform`, `range` |
//! | `record.rs` | [`ConsumerRecord`]: Kafka's formats of all that |
//! | `classic.rs` | members that speak the classic protocol |
//! | `facts.rs` | what the records mean to an observer |
//!
//! Nothing here changes a group but a record that is written; what is decided is a list of records.
//!
//! *Invariant:* a partition is given to a member only when no other has it or has yet to give it up (G-1).
//!
//! Source: `GroupMetadataManager` (its modern half), `ConsumerGroup`, KIP-848.

pub mod assignor;
mod classic;
mod facts;
mod group;
mod heartbeat;
mod member;
mod reconcile;
mod record;
#[cfg(test)]
pub(super) mod tests;

pub use classic::ClassicJoin;
pub(super) use classic::{by_id, told_share};
pub(super) use facts::{accepted_heartbeat, everything, facts, without};
pub(super) use group::COMMIT_VERSION;
pub use group::ConsumerGroup;
pub(super) use heartbeat::hash;
pub use heartbeat::{Beat, JOIN_EPOCH, LEAVE_EPOCH, LEAVE_STATIC_EPOCH};
pub use member::{Assignment, ClassicMetadata, ConsumerMember, CurrentAssignment, MemberState, Subscription};
pub use record::{ConsumerRecord, GroupEpoch, ResolvedRegex, TargetEpoch};
