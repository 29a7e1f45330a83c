//! The batches of a coordinator's log: how they are written, read and replayed.

use bytes::Bytes;

use super::runtime::{Shard, ShardLoadError};
use crate::ids::{ProducerEpoch, ProducerId};
use crate::log::{Batch, BatchBuilder, Marker};
use crate::records::Malformed;
use crate::time::Instant;

/// The records that a coordinator writes as one batch.
#[derive(Debug, Clone)]
pub struct WriteBatch<R> {
    /// The records. If there are none, nothing is written.
    pub records: Vec<R>,
    /// The producer id and epoch, if the records are part of a transaction.
    pub transaction: Option<(ProducerId, ProducerEpoch)>,
}

impl<R> From<Vec<R>> for WriteBatch<R> {
    fn from(records: Vec<R>) -> Self {
        WriteBatch { records, transaction: None }
    }
}

impl<R> WriteBatch<R> {
    /// Encodes the records as a record batch. Returns `None` if a key is so long that a string in it may not fit its
    /// 16-bit length, since the log could then not be loaded again.
    pub(super) fn to_batch<S: Shard<Record = R>>(&self, now: Instant) -> Option<Bytes> {
        let mut batch = BatchBuilder::new();
        if let Some((id, epoch)) = self.transaction {
            batch = batch.producer(id, epoch, -1).transactional();
        }
        for record in &self.records {
            let (key, value) = S::encode(record);
            i16::try_from(key.len()).ok()?;
            batch.push(now.as_unix_ms(), Some(&key), value.as_deref(), &[]);
        }
        Some(batch.build())
    }

    pub(super) fn into_entry(self) -> Entry<R> {
        Entry::Records { transaction: self.transaction.map(|(id, _)| id), records: self.records }
    }
}

/// The decoded content of one batch of the log.
#[derive(Debug, Clone)]
pub(super) enum Entry<R> {
    /// Coordinator records. With a producer id, they take effect when that producer's transaction commits.
    Records { transaction: Option<ProducerId>, records: Vec<R> },
    /// A marker that ends the producer's transaction.
    EndTransaction { producer: ProducerId, is_commit: bool },
}

impl<R> Entry<R> {
    /// Decodes a batch.
    ///
    /// # Errors
    ///
    /// Fails if a record is corrupt or malformed.
    pub(super) fn read<S: Shard<Record = R>>(batch: &Batch) -> Result<Entry<R>, ShardLoadError> {
        let producer = batch.header.producer_id;
        if let Some(Marker { is_commit, .. }) = Marker::of(batch) {
            return Ok(Entry::EndTransaction { producer, is_commit });
        }
        let mut records = Vec::new();
        if !batch.header.is_control() {
            for record in batch.records() {
                let record = record?;
                let key = record.key.ok_or(ShardLoadError::Record(Malformed("a record without a key")))?;
                records.extend(S::decode(key, record.value)?);
            }
        }
        Ok(Entry::Records { transaction: batch.header.is_transactional().then_some(producer), records })
    }

    /// Replays the entry into a shard.
    pub(super) fn replay_into<S: Shard<Record = R>>(&self, shard: &mut S) {
        match self {
            Entry::Records { transaction: None, records } => {
                for record in records {
                    shard.replay(record);
                }
            }
            Entry::Records { transaction: Some(producer), records } => {
                for record in records {
                    shard.replay_in_transaction(*producer, record);
                }
            }
            Entry::EndTransaction { producer, is_commit } => shard.end_transaction(*producer, *is_commit),
        }
    }
}
