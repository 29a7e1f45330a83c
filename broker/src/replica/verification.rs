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

/// Returns the verifications that a Produce request needs before it can be appended.
pub(super) fn verifications(
    partitions: &Partitions,
    internal: &InternalTopics,
    request: &ProduceRequest,
    version: i16,
    image: &MetadataImage,
) -> Vec<Verification> {
    let topics = request.topic_data.iter().filter_map(|topic| {
        let id = produced_topic(internal, version, &topic.name, topic.topic_id, image).ok()?;
        Some((id, &topic.partition_data))
    });
    let written = topics.flat_map(|(id, all)| all.iter().map(move |data| ((id, data.index), &data.records)));
    written.filter_map(|(key, records)| verification(partitions, key, records.as_ref()?)).collect()
}

fn verification(partitions: &Partitions, key: PartitionKey, records: &Bytes) -> Option<Verification> {
    let header = BatchHeader::parse(records).ok().filter(BatchHeader::is_transactional)?;
    verification_of(partitions, key, (header.producer_id, header.producer_epoch))
}

/// Returns the verification that a producer needs before it writes to a partition led by this broker, if any.
pub(super) fn verification_of(
    partitions: &Partitions,
    key: PartitionKey,
    producer: (ProducerId, ProducerEpoch),
) -> Option<Verification> {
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

/// Checks that the records need no verification or have passed it. Fails with the coordinator's error, or
/// with INVALID_TXN_STATE if they were not verified or the verified transaction has ended.
pub(super) fn check_verification(
    partitions: &Partitions,
    key: PartitionKey,
    records: &Bytes,
    verified: &VerificationResults,
) -> Result<(), ErrorCode> {
    let Some(verification) = verification(partitions, key, records) else { return Ok(()) };
    let guard = (*verified.get(&key).unwrap_or(&Err(ErrorCode::InvalidTxnState)))?;
    if verification.guard <= guard { Ok(()) } else { Err(ErrorCode::InvalidTxnState) }
}
