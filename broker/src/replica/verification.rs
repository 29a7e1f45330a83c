//! Transaction verification (KIP-890): a write that starts a transaction in a partition must first be
//! verified by the transaction coordinator.
//!
//! Otherwise a batch that arrives after its transaction was aborted would start a hanging transaction, which
//! the coordinator does not know about and never ends (KAFKA-14402).

use bytes::Bytes;

use crate::collections::VecMap;
use crate::ids::{Offset, ProducerEpoch, ProducerId, TopicPartition};
use crate::log::BatchHeader;
use crate::metadata::MetadataImage;
use crate::replica::PartitionKey;
use crate::replica::internal::InternalTopics;
use crate::replica::partitions::Partitions;
use crate::replica::produce::produced_topic;
use crate::wire::ErrorCode;
use crate::wire::messages::ProduceRequest;

/// The verification guard: the offset of the producer's last marker when verification started. If another
/// marker has been appended since, the verified transaction has already ended (KAFKA-14884). The deletion of the
/// marker by retention ends nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct VerificationGuard(Option<Offset>);

/// A partition in which a producer is about to open a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verification {
    /// The partition.
    pub key: PartitionKey,
    /// The topic name and partition index.
    pub partition: TopicPartition,
    /// The producer id and epoch.
    pub producer: (ProducerId, ProducerEpoch),
    /// The guard that must still match when the batch is appended.
    pub guard: VerificationGuard,
}

/// The coordinator's result for each `Verification`.
pub type VerificationResults = VecMap<PartitionKey, Result<VerificationGuard, ErrorCode>>;

/// The first Produce version in which the leader adds the partition to the transaction (`transaction.version` 2).
pub const ADDING_PRODUCE_VERSION: i16 = 12;

/// The lowest sequence number that a leader has seen from each transactional producer of which it has no batch, with
/// the producer's epoch. Source: `VerificationStateEntry`.
#[derive(Debug, Default)]
pub struct FirstSequences(VecMap<ProducerId, (ProducerEpoch, i32)>);

impl FirstSequences {
    fn note(&mut self, header: &BatchHeader) {
        let seen = (header.producer_epoch, header.base_sequence);
        let (epoch, lowest) = *self.0.entry(header.producer_id).or_insert(seen);
        if seen.0 > epoch || seen.0 == epoch && seen.1 < lowest {
            self.0.insert(header.producer_id, seen);
        }
    }

    /// Fails with OUT_OF_ORDER_SEQUENCE_NUMBER if an earlier batch was seen. Otherwise forgets the producer.
    fn admit(&mut self, header: &BatchHeader) -> Result<(), ErrorCode> {
        if self.0.get(&header.producer_id).is_some_and(|(_, lowest)| *lowest < header.base_sequence) {
            return Err(ErrorCode::OutOfOrderSequenceNumber);
        }
        self.0.remove(&header.producer_id);
        Ok(())
    }
}

/// Returns the verifications that a Produce request needs before it can be appended.
pub(super) fn verifications(
    partitions: &mut Partitions,
    internal: &InternalTopics,
    request: &ProduceRequest,
    version: i16,
    image: &MetadataImage,
) -> Vec<Verification> {
    let mut needed = Vec::new();
    for topic in &request.topic_data {
        let Ok(id) = produced_topic(internal, version, &topic.name, topic.topic_id, image) else { continue };
        for data in &topic.partition_data {
            let key = (id, data.index);
            let records = data.records.as_ref();
            let Some((header, verification)) =
                records.and_then(|records| verification(partitions, key, records, version))
            else {
                continue;
            };
            if let Some(partition) = partitions.get_mut(&key)
                && partition.log.producers().get(header.producer_id).is_none()
            {
                partition.first_sequences.note(&header);
            }
            needed.push(verification);
        }
    }
    needed
}

/// Returns the verification that a batch needs, if any, with its header.
fn verification(
    partitions: &Partitions,
    key: PartitionKey,
    records: &Bytes,
    version: i16,
) -> Option<(BatchHeader, Verification)> {
    let header = BatchHeader::parse(records).ok().filter(BatchHeader::is_transactional)?;
    let producer = (header.producer_id, header.producer_epoch);
    Some((header, verification_of(partitions, key, producer, version >= ADDING_PRODUCE_VERSION)?))
}

/// Returns the verification that a producer needs before it writes to a partition led by this broker, if any.
/// `is_adding`: the leader adds the partition to the transaction, which no config switches off.
pub(super) fn verification_of(
    partitions: &Partitions,
    key: PartitionKey,
    producer: (ProducerId, ProducerEpoch),
    is_adding: bool,
) -> Option<Verification> {
    if !is_adding && !partitions.config().verifies_transactions {
        return None;
    }
    let partition = partitions.get(&key).filter(|partition| partition.is_leader())?;
    let log = &partition.log;
    let (id, epoch) = producer;
    // An open transaction from an older producer epoch does not count: it has ended and only its marker is
    // outstanding.
    let current_epoch = log.producers().get(id).map(|state| state.epoch);
    let is_open = log.transactions().is_open(id) && current_epoch == Some(epoch);
    // A producer with a stale epoch needs no verification, because the log rejects it.
    if is_open || current_epoch > Some(epoch) {
        return None;
    }
    let guard = guard(partitions, &key, id);
    Some(Verification { key, partition: log.id().partition.clone(), producer, guard })
}

/// Returns the current guard: the offset of the producer's last marker in the partition.
pub(super) fn guard(
    partitions: &Partitions,
    key: &PartitionKey,
    producer_id: ProducerId,
) -> VerificationGuard {
    let log = partitions.get(key).map(|partition| &partition.log);
    VerificationGuard(log.and_then(|log| log.transactions().last_marker(producer_id)))
}

/// Checks that the records need no verification or have passed it. Fails with the coordinator's error, with
/// INVALID_TXN_STATE if they were not verified or the verified transaction has ended, or with
/// OUT_OF_ORDER_SEQUENCE_NUMBER if they have overtaken their producer's first batch (`ProducerAppendInfo.checkSequence`).
pub(super) fn check_verification(
    partitions: &mut Partitions,
    key: PartitionKey,
    records: &Bytes,
    version: i16,
    verified: &VerificationResults,
) -> Result<(), ErrorCode> {
    let Some((header, verification)) = verification(partitions, key, records, version) else { return Ok(()) };
    let guard = (*verified.get(&key).unwrap_or(&Err(ErrorCode::InvalidTxnState)))?;
    if verification.guard > guard {
        return Err(ErrorCode::InvalidTxnState);
    }
    let Some(partition) = partitions.get_mut(&key) else { return Ok(()) };
    if partition.log.producers().get(header.producer_id).is_some() {
        return Ok(());
    }
    if version >= ADDING_PRODUCE_VERSION && header.base_sequence != 0 {
        return Err(ErrorCode::OutOfOrderSequenceNumber);
    }
    partition.first_sequences.admit(&header)
}
