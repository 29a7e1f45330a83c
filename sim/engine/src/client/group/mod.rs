//! A consumer in a group (`subscribe`): the classic protocol as the Java client implements it
//! (`ConsumerCoordinator`).
//!
//! ```text
//!  find the coordinator ─▶ JoinGroup ─▶ SyncGroup ─▶ OffsetFetch ─▶ read, heartbeat, commit ─▶ LeaveGroup
//!          ▲                  ▲ │ the leader assigns                        │
//!          │ coordinator lost │ ▼                                           │ the group rebalances: commit, then
//!          └──────────────────┴───────────────────────────────◀─────────────┘ revoke everything and rejoin
//! ```
//!
//! A cooperative member (KIP-429) revokes nothing when it rejoins. It keeps reading, revokes what its new
//! assignment lacks, and joins once more so that other members can get those partitions.
//!
//! | file | contents |
//! |---|---|
//! | `consumer.rs` | [`GroupConsumer`]: the entry point; applies membership changes to reading |
//! | `consumer/external.rs` | what an application with its own code needs: rebalance callbacks, single commits |
//! | `coordinator.rs` | coordinator discovery and connection |
//! | `membership.rs`, `responses.rs` | joining, heartbeats, leaving; handling of the coordinator's responses |
//! | `consumer_protocol.rs` | membership with server-side assignment (KIP-848) |
//! | `streams_protocol.rs` | membership with server-side assignment of stream tasks (KIP-1071) |
//! | `custom_assignor.rs` | membership with assignment by the application |
//! | `metadata.rs` | [`GroupMetadata`]: a member's identity, for transactional commits |
//! | `offsets.rs` | committing and fetching offsets |
//! | `readers.rs` | the reader of each subscribed topic |
//! | `subscription.rs` | encoding of subscriptions, assignments and ownership claims |
//! | `assignor.rs`, `sticky.rs` | [`Assignor`]: the client-side assignors |
//!
//! With `group.protocol=consumer` (KIP-848) the coordinator computes assignments and `consumer_protocol.rs`
//! replaces JoinGroup and SyncGroup; the rest is the same.
//!
//! Differs from Kafka: a group member has separate connections for each topic, and none for its coordinator alone. It
//! asks for metadata on the connection with its JoinGroup only if it knows no other broker.
//!
//! Differs from Kafka: a joining member claims its partitions with the generation in which they were assigned,
//! not with the last generation that it joined.
//!
//! Differs from Kafka: a librdkafka member gives up the partitions of a deleted topic at once, as in Java.

mod assignor;
mod consumer;
mod consumer_protocol;
pub(super) mod coordinator;
mod custom_assignor;
mod membership;
mod metadata;
mod offsets;
mod readers;
mod responses;
mod sticky;
mod streams_protocol;
mod subscription;
#[cfg(test)]
mod tests;

pub use assignor::Assignor;
pub use consumer::{GroupConsumer, GroupMember};
pub(super) use custom_assignor::{AssignmentRound, MemberPayload};
pub use metadata::GroupMetadata;
pub(super) use streams_protocol::{InvalidTopics, TaskAssignmentResult};
