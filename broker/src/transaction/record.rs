//! The records of `__transaction_state` in Kafka's format, and the state replayed from them.

use std::sync::Arc;

use bytes::Bytes;

use super::metadata::{NO_PRODUCER, ProducerIdAndEpoch, TransactionMetadata};
use super::state::TransactionState;
use crate::collections::VecMap;
use crate::coordinator::{Shard, ShardLoadError};
use crate::ids::{ProducerEpoch, ProducerId, TopicPartition};
use crate::records::{self, coded, coordinator_records, record};

coordinator_records! {
    /// The serialized form of a `__transaction_state` record.
    enum Stored {
        /// The state of a transactional id (`TransactionLogKey`).
        Transaction { id: Arc<str> } = 0 => StoredTransaction, plain 0;
    }
}

record! {
    /// The persisted state of a transactional id (`TransactionLogValue`).
    struct StoredTransaction {
        /// The current producer id.
        producer_id: ProducerId,
        /// The current producer epoch.
        producer_epoch: ProducerEpoch,
        /// The producer's `transaction.timeout.ms`.
        timeout_ms: i32,
        /// The state of the latest transaction.
        state: TransactionState,
        /// The transaction's partitions by topic. Null, rather than empty, if there is no transaction.
        partitions: Option<Vec<(Arc<str>, Vec<i32>)>>,
        /// The time of the last change, in milliseconds since the Unix epoch.
        last_update_ms: i64,
        /// The start time of the transaction, in milliseconds since the Unix epoch.
        start_ms: i64,
    }
}

coded!(TransactionState, "a transaction in an unknown state");

/// A record of `__transaction_state`: the new state of a transactional id, or its tombstone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionRecord {
    /// The `transactional.id`.
    pub id: Arc<str>,
    /// The new state, or `None` for a tombstone.
    pub value: Option<Arc<TransactionMetadata>>,
}

/// The state replayed from one partition of `__transaction_state`.
#[derive(Debug, Default, Clone)]
pub struct TransactionShard {
    /// The metadata by transactional id. The written and committed shards share the same `Arc` exactly when
    /// no change is pending.
    pub transactions: VecMap<Arc<str>, Arc<TransactionMetadata>>,
}

impl Shard for TransactionShard {
    type Record = TransactionRecord;

    fn encode(record: &TransactionRecord) -> (Bytes, Option<Bytes>) {
        let value = record.value.as_deref().map(StoredTransaction::new);
        records::encode(&Stored::Transaction { id: record.id.clone(), value })
    }

    fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<TransactionRecord>, ShardLoadError> {
        let record = records::decode(key, value)?;
        Ok(record.map(|Stored::Transaction { id, value }| TransactionRecord {
            id,
            value: value.map(|value| Arc::new(value.to_metadata())),
        }))
    }

    fn replay(&mut self, record: &TransactionRecord) {
        match &record.value {
            Some(value) => self.transactions.insert(record.id.clone(), value.clone()),
            None => self.transactions.remove(&record.id),
        };
    }
}

impl StoredTransaction {
    fn new(of: &TransactionMetadata) -> Self {
        let all: Vec<_> = of.partitions.iter().collect();
        let topics = all.chunk_by(|a, b| a.topic == b.topic);
        let topics =
            topics.map(|topic| (topic[0].topic.clone(), topic.iter().map(|p| p.partition).collect()));
        StoredTransaction {
            producer_id: of.producer.id,
            producer_epoch: of.producer.epoch,
            timeout_ms: of.timeout_ms,
            state: of.state,
            partitions: (of.state != TransactionState::Empty).then(|| topics.collect()),
            last_update_ms: of.last_update_ms,
            start_ms: of.start_ms,
        }
    }

    fn to_metadata(&self) -> TransactionMetadata {
        let topics = self.partitions.iter().flatten();
        let partitions =
            topics.flat_map(|(topic, all)| all.iter().map(|n| TopicPartition::new(topic.clone(), *n)));
        TransactionMetadata {
            producer: ProducerIdAndEpoch { id: self.producer_id, epoch: self.producer_epoch },
            previous: NO_PRODUCER,
            next_id: None,
            ends_with_bump: false,
            timeout_ms: self.timeout_ms,
            state: self.state,
            partitions: partitions.collect(),
            last_update_ms: self.last_update_ms,
            start_ms: self.start_ms,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_record_types_are_skipped_and_unknown_states_rejected() {
        assert_eq!(TransactionShard::decode(&[0, 1], None), Ok(None));
        let value = Some(Arc::new(TransactionMetadata::new(9, 60_000, 5)));
        let (key, value) = TransactionShard::encode(&TransactionRecord { id: "t".into(), value });
        let mut value = value.unwrap().to_vec();
        assert!(TransactionShard::decode(&key, Some(&value)).is_ok());
        value[16] = 7;
        assert!(TransactionShard::decode(&key, Some(&value)).is_err(), "no state has this number");
    }
}
