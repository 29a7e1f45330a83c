//! What every coordinator of Kafka has in common: one replicated state machine per partition of an internal topic
//! (`CoordinatorRuntime`).
//!
//! The leader of a partition of `__consumer_offsets` coordinates the groups whose names fall on it. What it must not
//! forget it writes there as records, and its state is nothing but the fold of them ([`Shard`]). It answers only when the
//! high watermark has passed the records: what a client was told survives the coordinator (OFF-2).
//!
//! ```text
//!   request ──▶ decide on what is written ──▶ append (acks=all) ──▶ fold into `written`
//!                                                                          │ the high watermark passes them
//!   answer  ◀────────────────────────────── whoever waited ◀── fold into `committed` ◀── only readers look here
//! ```
//!
//! Records may be part of a transaction: then they count when the transaction coordinator's marker, which others write into the
//! same log, says so.
//!
//! *Invariant:* a shard exists exactly while this broker leads its partition, in one leader epoch. Losing the lead drops
//! all of it; the next leader begins with its own log.
//!
//! Differs from Kafka: instead of one state with snapshots to go back to there are two folds of the same records, one of
//! what is written and one of what is committed. An append that fails changes neither. Loading takes no time, since reads
//! of the page cache take none. There is no `group.coordinator.append.linger.ms`: each decision is a batch of its own.

mod active;
mod entry;
#[cfg(test)]
mod memory_log;
mod runtime;

pub use active::Active;
pub use entry::Writing;
#[cfg(test)]
pub(crate) use memory_log::MemoryLog;
pub use runtime::{CoordinatorLog, Runtime, Shard, Unreadable};
