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
use crate::replica::manager::ReplicaManager;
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

impl ReplicaManager {
    /// Where this produce would open a transaction.
    pub fn verifications(
        &self,
        request: &ProduceRequest,
        version: i16,
        image: &MetadataImage,
    ) -> Vec<Verification> {
        let topics = request.topic_data.iter().filter_map(|topic| {
            let id = self.produced_topic(version, &topic.name, topic.topic_id, image).ok()?;
            Some((id, &topic.partition_data))
        });
        let partitions =
            topics.flat_map(|(id, all)| all.iter().map(move |data| ((id, data.index), &data.records)));
        partitions.filter_map(|(key, records)| self.verification(key, records.as_ref()?)).collect()
    }

    fn verification(&self, key: PartitionKey, records: &Bytes) -> Option<Verification> {
        let header = BatchHeader::parse(records).ok().filter(BatchHeader::is_transactional)?;
        self.verification_of(key, (header.producer_id, header.producer_epoch)).filter(|_| {
            let log = &self.partitions[&key].log;
            !log.producers().is_duplicate(&header)
        })
    }

    /// The same for what a coordinator writes on behalf of a producer; `None` if its transaction is open there already, or this
    /// broker does not lead the partition.
    pub fn verification_of(
        &self,
        key: PartitionKey,
        producer: (ProducerId, ProducerEpoch),
    ) -> Option<Verification> {
        let partition = self.partitions.get(&key).filter(|partition| partition.is_leader())?;
        let (log, (id, epoch)) = (&partition.log, producer);
        // One of an older epoch is not this one: it has ended, and its marker is still to come.
        let is_its = log.producers().get(id).is_some_and(|state| state.epoch == epoch);
        (!log.transactions().is_open(id) || !is_its).then(|| {
            let guard = self.guard(&key, id);
            Verification { key, partition: log.id().partition.clone(), producer, guard }
        })
    }

    /// What the log of a partition knows now.
    pub fn guard(&self, key: &PartitionKey, producer_id: ProducerId) -> Guard {
        let log = self.partitions.get(key).map(|partition| &partition.log);
        Guard(log.and_then(|log| log.transactions().last_marker(producer_id)))
    }

    /// May these records be appended? Errors: the coordinator's; INVALID_TXN_STATE if it was not asked, or its answer is about a
    /// transaction that has ended.
    pub(super) fn check_verification(
        &self,
        key: PartitionKey,
        records: &Bytes,
        verified: &VerificationResults,
    ) -> Result<(), ErrorCode> {
        let Some(verification) = self.verification(key, records) else { return Ok(()) };
        let guard = (*verified.get(&key).unwrap_or(&Err(ErrorCode::InvalidTxnState)))?;
        if guard == verification.guard { Ok(()) } else { Err(ErrorCode::InvalidTxnState) }
    }
}
