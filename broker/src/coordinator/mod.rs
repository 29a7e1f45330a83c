//! The runtime shared by all coordinators: one replicated state machine per partition of an internal topic
//! (`CoordinatorRuntime`).
//!
//! For example, the leader of a `__consumer_offsets` partition coordinates the groups that map to it. It
//! persists its state there as records, and the state is the result of replaying them ([`Shard`]). It
//! responds only once the high watermark has passed the records, so whatever a client was told survives a
//! coordinator change (OFF-2).
//!
//! ```text
//!   request ──▶ decide on the written state ──▶ append to the log ──▶ replay into `written`
//!                                                                            │ the high watermark passes them
//!   response ◀──────────────────────── waiting operations ◀── replay into `committed` ◀── read operations
//! ```
//!
//! Records may be part of a transaction. They then take effect when the transaction coordinator's commit
//! marker is written to the same log.
//!
//! *Invariant:* a shard exists exactly while this broker leads its partition, in one leader epoch. Losing
//! leadership drops the shard, and the next leader loads it from its own log.
//!
//! Differs from Kafka: a coordinator keeps two copies of its state, for written and for committed records,
//! instead of snapshots to roll back to. A failed append changes neither.
//!
//! Differs from Kafka: a coordinator writes each operation at once as its own batch. There is no
//! `group.coordinator.append.linger.ms`.

mod active;
mod entry;
#[cfg(test)]
mod memory_log;
mod runtime;

pub use entry::WriteBatch;
#[cfg(test)]
pub(crate) use memory_log::MemoryLog;
pub use runtime::{CoordinatorLog, CoordinatorRuntime, Shard, ShardLoadError};
