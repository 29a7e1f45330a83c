//! The streams rebalance protocol (KIP-1071): the members of a Kafka Streams application send their topology,
//! and the coordinator has the internal topics created and assigns the tasks. Epochs and reconciliation work
//! as in [`super::consumer`].
//!
//! | file | purpose |
//! |---|---|
//! | `record.rs` | [`StreamsRecord`]: Kafka's record formats |
//! | `group.rs` | [`StreamsGroup`]: record replay, validation of offset commits, events for observers |
//! | `configured_topology.rs` | [`ConfiguredTopology`]: a topology's task and partition counts on this cluster, or why it cannot run |
//! | `heartbeat.rs` | the steps by which a heartbeat updates the group |
//! | `assignor.rs` | the `sticky` task assignor |
//! | `reconcile.rs` | reconciliation of a member with its target assignment |
//!
//! *Invariant:* a task is active on at most one member, and no process has it twice (W-4).
//!
//! As in Kafka 4.4, there are no warm-up tasks and no regular expressions for source topics, and a group's
//! topology cannot change.
//!
//! Limit (simulation): in a streams group, racks and client tags do not affect the placement of standby tasks.

mod assignor;
mod configured_topology;
mod group;
mod heartbeat;
mod reconcile;
mod record;
#[cfg(test)]
mod tests;
mod transient;

pub use configured_topology::ConfiguredTopology;
pub use group::{StreamsGroup, StreamsMember};
pub(super) use heartbeat::{MemberHeartbeat, check_request};
pub use record::{CurrentTasks, MemberMetadata, StreamsEpoch, StreamsRecord, TaskEpochs, ValidatedEpoch};
pub(super) use transient::TransientState;
