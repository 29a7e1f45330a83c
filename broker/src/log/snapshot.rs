//! The state that a tiered log needs about the records that are not on its disk (KIP-405).
//!
//! Differs from Kafka: tiered storage uses one encoding of this project instead of the `.snapshot` and
//! `leader-epoch-checkpoint` files.

use bytes::Bytes;

use super::batch::Batch;
use super::leader_epochs::LeaderEpochCache;
use super::partition_log::PartitionLog;
use super::producers::{ProducerBatch, ProducerState, ProducerStates};
use super::transactions::{AbortedTransaction, Marker, Transactions, is_marker};
use crate::ids::{LeaderEpoch, Offset};
use crate::io::{Disk, DiskError};
use crate::records::{Field, FieldReader, FieldWriter, Malformed};

/// The leader epochs, producers and open transactions of a log below some offset.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LogSnapshot {
    pub epochs: LeaderEpochCache,
    pub producers: ProducerStates,
    pub transactions: Transactions,
}

impl LogSnapshot {
    /// Moves the snapshot past the next batch, which is committed.
    pub fn apply(&mut self, batch: &Batch) {
        let marker = Marker::of(batch);
        self.epochs.note(&batch.header);
        self.producers.update(&batch.header, marker);
        self.transactions.update(&batch.header, marker);
        self.transactions.on_high_watermark_updated(Offset::MAX);
    }

    /// Moves the snapshot back to `offset`. Producers that have written since then are forgotten.
    pub(super) fn rewind(&mut self, offset: Offset) {
        self.epochs.truncate_from_end(offset);
        self.producers.by_id.retain(|_, state| state.last_offset() < offset);
        self.producers.has_expired_producers = true;
        self.transactions.open.retain(|_, first| *first < offset);
    }
}

/// The part of a log that is only in the object store.
#[derive(Debug, Clone)]
pub(super) struct RemotePrefix {
    /// The log start offset, which is below the local log start offset.
    pub log_start: Offset,
    /// The state at the local log start offset.
    pub state: LogSnapshot,
}

impl RemotePrefix {
    pub fn encode(&self) -> Bytes {
        let mut out = FieldWriter::plain();
        out.put(self);
        out.finish()
    }

    pub fn decode(bytes: &[u8]) -> Option<RemotePrefix> {
        FieldReader::plain(bytes).get().ok()
    }
}

impl PartitionLog {
    /// Returns the state below the local log start offset, with the producers and transactions of the local batches below `end`.
    pub(super) fn replay(&self, end: Offset, disk: &dyn Disk) -> Result<LogSnapshot, DiskError> {
        let (mut state, segments) = match &self.remote {
            Some(remote) => (remote.state.clone(), self.live_segments()),
            None => {
                let producers = self.deleted_producers.clone();
                (LogSnapshot { producers, ..LogSnapshot::default() }, &self.segments[..])
            }
        };
        for segment in segments.iter().take_while(|segment| segment.base_offset < end) {
            // Kafka takes a snapshot when it rolls a segment.
            state.producers.keep_last_batches();
            for entry in segment.index.iter() {
                let header = &entry.header;
                let marker = if is_marker(header) { Marker::of(&segment.batch(&entry, disk)?) } else { None };
                state.producers.update(header, marker);
                state.transactions.update(header, marker);
            }
        }
        Ok(state)
    }

    /// Returns the state below `offset`, at which a local segment begins. Fails on a disk error.
    pub(crate) fn snapshot_at(&self, offset: Offset, disk: &dyn Disk) -> Result<LogSnapshot, DiskError> {
        let mut state = LogSnapshot { epochs: self.epochs.clone(), ..self.replay(offset, disk)? };
        state.epochs.truncate_from_end(offset);
        state.transactions.on_high_watermark_updated(offset);
        state.transactions.truncate_from_start(offset);
        let checked_ms = self.settings.wall_clock_ms(self.producers_checked);
        state.producers.expire(checked_ms, self.settings.producer_id_expiration, &state.transactions);
        Ok(state)
    }
}

/// Encodes structs as the sequence of their fields.
macro_rules! fields {
    ($($type:ident { $($field:ident),+ })+) => {
        $(impl Field for $type {
            fn write(&self, out: &mut FieldWriter) {
                $(out.put(&self.$field);)+
            }

            fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
                Ok($type { $($field: from.get()?),+ })
            }
        })+
    };
}

fields! {
    RemotePrefix { log_start, state }
    ProducerBatch { first_sequence, last_sequence, base_offset, last_offset, timestamp }
    AbortedTransaction { producer_id, first_offset, last_offset }
}

impl Field for ProducerState {
    fn write(&self, out: &mut FieldWriter) {
        out.put(&self.epoch).put(&Vec::from(self.batches.clone()));
        out.put(&self.last_timestamp).put(&self.coordinator_epoch);
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        let epoch = from.get()?;
        let batches = from.get::<Vec<_>>()?.into();
        Ok(ProducerState { epoch, batches, last_timestamp: from.get()?, coordinator_epoch: from.get()? })
    }
}

impl Field for LogSnapshot {
    fn write(&self, out: &mut FieldWriter) {
        out.put(
            &self.epochs.entries().iter().map(|entry| (entry.epoch, entry.start_offset)).collect::<Vec<_>>(),
        );
        out.put(&self.producers.by_id.clone().into_iter().collect::<Vec<_>>())
            .put(&self.producers.has_expired_producers);
        out.put(&self.transactions.open.clone().into_iter().collect::<Vec<_>>());
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        let mut state = LogSnapshot::default();
        for (epoch, start) in from.get::<Vec<(LeaderEpoch, Offset)>>()? {
            state.epochs.assign(epoch, start);
        }
        state.producers.by_id = from.get::<Vec<_>>()?.into_iter().collect();
        state.producers.has_expired_producers = from.get()?;
        state.transactions.open = from.get::<Vec<_>>()?.into_iter().collect();
        Ok(state)
    }
}
