//! The log of one partition: record batches, segments, leader epochs, producer state, recovery.
//!
//! A [`PartitionLog`] is told the time and is lent the disk for each call; it never waits. Batches are kept as the bytes
//! in which they came and only the cleaner encodes them again: three header fields are stamped by the leader, nothing else changes.
//! Everything held in memory (index, epoch cache, producer state) is a function of the bytes on the disk (IDM-4, D-3),
//! therefore recovery, truncation and replication cannot disagree.
//!
//! | file | what is inside |
//! |---|---|
//! | [`BatchHeader`], [`Batch`], [`batches`], [`stamp`] (`batch.rs`) | record batch v2: header, checks, stamping |
//! | [`Record`], [`Records`] (`record.rs`) | one record, and the lazy iterator over a batch; both borrow its bytes |
//! | [`BatchBuilder`] (`batch_builder.rs`) | builds a batch from records |
//! | `compression.rs` | looks into compressed batches |
//! | `validate.rs` | what a leader demands of each record |
//! | [`PartitionLog`] (`partition_log.rs`) | what a log holds: offsets, epochs, high watermark |
//! | `loader.rs` | opening a log: recovery after a crash (LOG-4) |
//! | [`LogDir`], [`Home`] (`log_dir.rs`) | in which of `log.dirs` a log lies |
//! | [`FutureLog`] (`future.rs`) | a log on its way to another of them (KIP-113) |
//! | `adopt.rs` | opening a directory that Kafka wrote |
//! | `append.rs`, `read.rs`, `truncate.rs`, `flush.rs` | the verbs of [`PartitionLog`] |
//! | `roll.rs` | when a segment is closed (LOG-3) |
//! | `cleaner/` | compaction (CMP-1 to CMP-4) |
//! | `retention.rs` | which old segments may go (RET-1) |
//! | `start.rs` | moving a log's start up, and removing what lies below |
//! | `segment.rs` | one segment file and its index in memory |
//! | [`LeaderEpochCache`] (`leader_epochs.rs`) | which epoch began where (LOG-2) |
//! | [`ProducerStates`] (`producers.rs`) | the last five batches of each producer (IDM-1..4) |
//! | [`read_offset_checkpoint`], [`write_offset_checkpoint`] (`checkpoint.rs`) | offsets of all partitions of a node |
//! | [`Transactions`], [`Marker`] (`transactions.rs`) | which transactions are open, and which were aborted (TXN-6, TXN-7) |
//! | [`list_partitions`] (`partition_metadata.rs`) | names of log directories, and `partition.metadata` (KIP-516) |
//! | [`AppendError`], [`LogError`] (`error.rs`) | what can go wrong |

mod adopt;
mod append;
mod batch;
mod batch_builder;
mod checkpoint;
mod cleaner;
mod compression;
mod error;
#[cfg(test)]
mod fixture;
mod flush;
mod future;
mod leader_epochs;
mod loader;
mod log_dir;
mod partition_log;
mod partition_metadata;
mod producers;
mod read;
mod record;
mod retention;
mod roll;
mod segment;
mod start;
mod transactions;
mod truncate;
mod validate;

pub use batch::{Batch, BatchError, BatchHeader, Batches, HEADER_BYTES, batches, stamp};
pub use batch_builder::BatchBuilder;
pub use checkpoint::{
    CLEANED_ENDS, HIGH_WATERMARKS, RECOVERY_POINTS, read_offset_checkpoint, write_offset_checkpoint,
};
pub use cleaner::{Cleaning, CompactionSettings, Dirt};
pub(crate) use compression::ZSTD;
pub use error::{AppendError, LogError, RecordFlaw};
pub use future::{FutureLog, Moving, has_leftover, remove_leftover};
pub use leader_epochs::{EpochEnd, EpochEntry, LeaderEpochCache};
pub use log_dir::{Home, LogDir};
pub use partition_log::{AppendInfo, LogSettings, PartitionLog, RecoveryHints};
pub use partition_metadata::{directory, find_logs, list_partitions};
pub use producers::{ProducerBatch, ProducerState, ProducerStates, SequenceCheck, next_sequence};
pub use record::{Header, Record, Records};
pub use transactions::{AbortedTransaction, Marker, Transactions};
