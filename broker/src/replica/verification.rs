//! Produces that would open a transaction in a partition: only after verification by the transaction coordinator (KIP-890).
//!
//! Without it a batch that arrives after its transaction was aborted would open another one, of which the coordinator knows
//! nothing and which nobody ever ends (KAFKA-14402).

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

/// What the log knew when the coordinator was asked: the last marker of the producer. If another one has come since, the answer
/// is about a transaction that is over (KAFKA-14884).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Guard(Option<Offset>);

/// A partition in which a producer is about to open a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verification {
    /// The partition.
    pub key: PartitionKey,
    /// Its name.
    pub partition: TopicPartition,
    /// Who writes.
    pub producer: (ProducerId, ProducerEpoch),
    /// To be shown with the write.
    pub guard: Guard,
}

/// What the coordinator said of each [`Verification`].
pub type VerificationResults = VecMap<PartitionKey, Result<Guard, ErrorCode>>;

/// What has to be verified before a produce is appended.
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

/// What has to be verified before a producer writes to a partition that is led here.
pub(super) fn verification_of(
    partitions: &Partitions,
    key: PartitionKey,
    producer: (ProducerId, ProducerEpoch),
) -> Option<Verification> {
    let partition = partitions.get(&key).filter(|partition| partition.is_leader())?;
    let (log, (id, epoch)) = (&partition.log, producer);
    // One of an older epoch is not this one: it has ended, and its marker is still to come.
    let known = log.producers().get(id).map(|state| state.epoch);
    let is_open = log.transactions().is_open(id) && known == Some(epoch);
    // The log refuses a producer of which it has seen a later epoch.
    (!is_open && known <= Some(epoch)).then(|| {
        let guard = guard(partitions, &key, id);
        Verification { key, partition: log.id().partition.clone(), producer, guard }
    })
}

/// The producer's last marker in a partition, as of now.
pub(super) fn guard(partitions: &Partitions, key: &PartitionKey, producer_id: ProducerId) -> Guard {
    let log = partitions.get(key).map(|partition| &partition.log);
    Guard(log.and_then(|log| log.transactions().last_marker(producer_id)))
}

/// May these records be appended? Errors: the coordinator's; INVALID_TXN_STATE if it was not asked, or its answer is about a
/// transaction that has ended.
pub(super) fn check_verification(
    partitions: &Partitions,
    key: PartitionKey,
    records: &Bytes,
    verified: &VerificationResults,
) -> Result<(), ErrorCode> {
    let Some(verification) = verification(partitions, key, records) else { return Ok(()) };
    let guard = (*verified.get(&key).unwrap_or(&Err(ErrorCode::InvalidTxnState)))?;
    if guard == verification.guard { Ok(()) } else { Err(ErrorCode::InvalidTxnState) }
}
