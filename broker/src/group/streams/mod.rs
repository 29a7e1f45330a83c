//! The streams protocol of groups (KIP-1071): the members of a Kafka Streams application tell their topology, and the coordinator
//! has its internal topics made and shares out tasks. Epochs, and the way from what a member has to what it is to have, are those
//! of [`super::consumer`].
//!
//! | file | job |
//! |---|---|
//! | `record.rs` | [`StreamsRecord`]: Kafka's formats of what is remembered |
//! | `group.rs` | [`StreamsGroup`]: the sum of its records, who may commit, what observers are told |
//! | `layout.rs` | [`Layout`]: how many tasks and partitions a topology has on this cluster, or why it cannot run |
//! | `heartbeat.rs` | what a heartbeat does to the group, step by step |
//! | `assignor.rs` | who is to have which task: `sticky` |
//! | `reconcile.rs` | a member on its way there |
//!
//! *Invariant:* a task is run by one member at most, and no process has it twice (W-4).
//!
//! As in Kafka 4.4 nobody warms a task up, sources are no patterns, and the topology of a group cannot change.
//!
//! Differs from Kafka: racks and tags do not steer where standbys go.

mod assignor;
mod group;
mod heartbeat;
mod layout;
mod reconcile;
mod record;
#[cfg(test)]
mod tests;
mod unwritten;

pub use group::{StreamsGroup, StreamsMember};
pub(super) use heartbeat::{Beat, check_request};
pub use layout::Layout;
pub use record::{CurrentTasks, MemberMetadata, StreamsEpoch, StreamsRecord, TaskEpochs, ValidatedEpoch};
pub(super) use unwritten::Unwritten;
