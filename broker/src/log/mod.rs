//! The log of one partition: record batches, segments, leader epochs, producer state and recovery.
//!
//! A [`PartitionLog`] never blocks. Each call receives the current time and borrows the disk. Batches are
//! stored as received, apart from three header fields that the leader sets, and only the cleaner re-encodes
//! them. All in-memory state (index, leader epoch cache, producer state) is derived from the bytes on disk
//! (IDM-4, D-3), so recovery, truncation and replication cannot disagree.
//!
//! | file | contents |
//! |---|---|
//! | [`BatchHeader`], [`Batch`], [`batches`], [`stamp`] (`batch.rs`) | record batch v2: header, validation, offset assignment |
//! | [`Record`], [`Records`] (`record.rs`) | a record, and a lazy zero-copy iterator over a batch |
//! | [`BatchBuilder`] (`batch_builder.rs`) | builds a batch from records |
//! | `successors.rs` | sequences of generated records |
//! | `compression.rs` | compression codecs |
//! | `validate.rs` | leader-side record validation |
//! | [`PartitionLog`] (`partition_log.rs`) | log state: offsets, epochs, high watermark |
//! | `loader.rs` | log loading and crash recovery (LOG-4) |
//! | [`LogDir`], [`LogLocation`] (`log_dir.rs`) | which of `log.dirs` holds a log |
//! | [`FutureLog`] (`future.rs`) | moving a log to another log directory (KIP-113) |
//! | `import.rs` | importing a directory that Kafka wrote |
//! | `append.rs`, `read.rs`, `truncate.rs`, `flush.rs` | the operations of [`PartitionLog`] |
//! | `roll.rs` | segment rolling (LOG-3) |
//! | `cleaner/` | compaction (CMP-1 to CMP-4) |
//! | `retention.rs` | time- and size-based retention (RET-1) |
//! | `tiering.rs`, `snapshot.rs` | local retention of a tiered log, and the state of its remote part (KIP-405) |
//! | `start.rs` | advancing the log start offset and deleting segments below it |
//! | `segment.rs`, `index.rs` | a segment file and its in-memory index |
//! | `packing.rs` | the form in which old batches are kept in memory |
//! | [`LeaderEpochCache`] (`leader_epochs.rs`) | the start offset of each leader epoch (LOG-2) |
//! | [`ProducerStates`] (`producers.rs`) | duplicate detection: each producer's last five batches (IDM-1..4) |
//! | [`read_offset_checkpoint`], [`write_offset_checkpoint`] (`checkpoint.rs`) | offset checkpoint files |
//! | [`Transactions`], [`Marker`] (`transactions.rs`) | open and aborted transactions (TXN-6, TXN-7) |
//! | [`list_partitions`] (`partition_metadata.rs`) | partition directory names and `partition.metadata` (KIP-516) |
//! | [`AppendError`], [`LogError`] (`error.rs`) | error types |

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
mod import;
mod index;
mod leader_epochs;
mod loader;
mod log_dir;
mod packing;
mod partition_log;
mod partition_metadata;
mod producers;
mod read;
mod record;
mod retention;
mod roll;
mod segment;
mod snapshot;
mod start;
mod successors;
mod tiering;
mod transactions;
mod truncate;
mod validate;

pub use batch::{Batch, BatchError, BatchHeader, Batches, HEADER_BYTES, batches, stamp};
pub use batch_builder::BatchBuilder;
pub use checkpoint::{
    CLEANER_OFFSETS, HIGH_WATERMARKS, RECOVERY_POINTS, read_offset_checkpoint, write_offset_checkpoint,
};
pub use cleaner::{CleaningStatus, CompactionSettings, DirtyRange};
pub(crate) use compression::ZSTD;
pub use compression::{Codec, readable_batches};
pub use error::{AppendError, LogError, RecordValidationError};
pub use future::{FutureLog, MoveStatus, has_leftover, is_unfinished_copy, remove_leftover};
pub use leader_epochs::{EpochEnd, EpochEntry, LeaderEpochCache};
pub use log_dir::{LogDir, LogLocation};
pub(crate) use packing::PackedAppends;
pub use partition_log::{AppendInfo, LogSettings, PartitionLog, RecoveryHints};
pub(crate) use partition_metadata::{decode_id, encode_id};
pub use partition_metadata::{delete_log, directory, find_logs, list_partitions};
pub use producers::{ProducerBatch, ProducerState, ProducerStates, SequenceCheck, next_sequence};
pub(crate) use read::first_record_at_or_after;
pub use record::{Header, Record, Records};
pub(crate) use snapshot::LogSnapshot;
pub(crate) use tiering::LocalSegment;
pub use transactions::{AbortedTransaction, Marker, Transactions};
