//! What a reader gets of one partition, and whether it may read it at all (REP-3, REP-4, REP-11).

use bytes::Bytes;

use crate::defects::{Defect, DefectSet};
use crate::ids::{BrokerEpoch, NO_EPOCH, NodeId, Offset};
use crate::io::Disk;
use crate::log::{EpochEnd, LogError, PartitionLog, batches};
use crate::metadata::MetadataImage;
use crate::replica::PartitionKey;
use crate::replica::partition::Partition;
use crate::replica::partitions::Partitions;
use crate::wire::ErrorCode;
use crate::wire::messages::fetch_request::FetchPartition;
use crate::wire::messages::fetch_response::{AbortedTransaction, EpochEndOffset, PartitionData};

/// The broker epoch of a follower that does not tell it.
pub const NO_BROKER_EPOCH: BrokerEpoch = -1;

/// Who reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reader {
    /// Another replica: reads to the log end, and its progress counts.
    Follower {
        /// The broker.
        id: NodeId,
        /// Under which registration it fetches; -1 if the request's version does not tell.
        broker_epoch: BrokerEpoch,
    },
    /// A client: reads what is committed.
    Consumer {
        /// Only up to the last stable offset.
        is_read_committed: bool,
        /// May be served by a follower.
        may_read_follower: bool,
    },
}

impl Reader {
    /// Is it a replica?
    pub fn is_follower(self) -> bool {
        matches!(self, Reader::Follower { .. })
    }

    /// What it waits for.
    pub fn watch(self) -> Watch {
        if self.is_follower() { Watch::LogEnd } else { Watch::HighWatermark }
    }

    /// Is it a broker that has registered anew since (KIP-903)? A request that has no field for the broker epoch is not
    /// from a past incarnation for that.
    pub fn is_outdated(self, image: &MetadataImage) -> bool {
        let Reader::Follower { id, broker_epoch } = self else { return false };
        broker_epoch != NO_BROKER_EPOCH
            && image.broker(id).is_some_and(|broker| broker_epoch < broker.broker_epoch)
    }
}

/// What a waiting fetch looks at: everything in the log, or what is committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Watch {
    /// A follower waits for the log end.
    LogEnd,
    /// A consumer waits for the high watermark.
    HighWatermark,
}

/// What one partition answers: its data, and the log end for a follower's bookkeeping.
pub(super) struct Read {
    pub data: PartitionData,
    pub leader_end: Offset,
    pub is_diverging: bool,
}

/// How much may be read: not more than this, but for a first batch that is larger.
#[derive(Debug, Clone, Copy)]
pub(super) struct Budget {
    pub max_bytes: usize,
    pub at_least_one: bool,
}

/// Reads one partition for somebody.
pub(super) fn read_one(
    partitions: &Partitions,
    key: &PartitionKey,
    asked: &FetchPartition,
    reader: Reader,
    budget: Budget,
    image: &MetadataImage,
    disk: &dyn Disk,
) -> Result<Read, ErrorCode> {
    image.topic(&key.0).ok_or(ErrorCode::UnknownTopicId)?;
    let Some(partition) = partitions.get(key) else {
        return Err(match image.partition(&key.0, key.1) {
            Some(_) => partitions.why_absent(key),
            None => ErrorCode::UnknownTopicOrPartition,
        });
    };
    check_reader(partition, asked, reader, image)?;
    let log = &partition.log;
    let (offset, leader_end) = (asked.fetch_offset, log.log_end_offset());
    let mut data = PartitionData::default()
        .with_partition_index(asked.partition)
        .with_high_watermark(log.high_watermark())
        .with_last_stable_offset(log.last_stable_offset())
        .with_log_start_offset(log.log_start_offset())
        .with_preferred_read_replica((-1).into())
        .with_records(Some(Bytes::new()));
    if !matches!(reader, Reader::Consumer { is_read_committed: true, .. }) {
        data.aborted_transactions = None;
    }
    if let Some(diverging) = divergence(partition, asked, &partitions.rules().defects)? {
        data.diverging_epoch = diverging;
        return Ok(Read { data, leader_end, is_diverging: true });
    }
    if offset < log.log_start_offset() || offset > leader_end {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    let until = readable_end(partition, reader);
    if offset < until {
        let max_bytes = budget.max_bytes.min(usize::try_from(asked.partition_max_bytes).unwrap_or(0));
        let records = log
            .read(offset, until, max_bytes, budget.at_least_one, disk)
            .map_err(|error: LogError| error.code())?;
        if let Some(aborted) = &mut data.aborted_transactions {
            *aborted = aborted_in(log, offset, &records);
            if !aborted.is_empty() && partitions.rules().defects.has(Defect::AbortedTransactionOmitted) {
                aborted.remove(0);
            }
        }
        data.records = Some(records);
    }
    Ok(Read { data, leader_end, is_diverging: false })
}

/// The answer for a partition that cannot be read.
///
/// Differs from Kafka: OFFSET_OUT_OF_RANGE carries the log start, so that a follower needs no ListOffsets to find it.
pub(super) fn refusal(partitions: &Partitions, key: &PartitionKey, error: ErrorCode) -> PartitionData {
    let mut data = refused(key.1, error);
    let partition = partitions.get(key);
    if let (ErrorCode::OffsetOutOfRange, Some(partition)) = (error, partition) {
        data.log_start_offset = partition.log.log_start_offset();
    }
    data
}

/// The aborted transactions that have records among these, which are read from `offset` on (TXN-7).
fn aborted_in(log: &PartitionLog, offset: Offset, records: &Bytes) -> Vec<AbortedTransaction> {
    if log.transactions().aborted(offset, Offset::MAX).is_empty() {
        return Vec::new();
    }
    let read = batches(records.clone()).filter_map(Result::ok).last();
    let until = read.map_or(offset, |batch| batch.header.next_offset());
    let found = log.transactions().aborted(offset, until).into_iter().map(|aborted| {
        AbortedTransaction::default()
            .with_producer_id(aborted.producer_id.into())
            .with_first_offset(aborted.first_offset)
    });
    found.collect()
}

/// The answer for a partition that is refused.
pub(super) fn refused(number: i32, error: ErrorCode) -> PartitionData {
    PartitionData::default()
        .with_partition_index(number)
        .with_error_code(error.code())
        .with_high_watermark(-1)
        .with_last_stable_offset(-1)
        .with_log_start_offset(-1)
        .with_aborted_transactions(None)
        .with_preferred_read_replica((-1).into())
        .with_records(Some(Bytes::new()))
}

/// May this reader read here (REP-3)?
fn check_reader(
    partition: &Partition,
    asked: &FetchPartition,
    reader: Reader,
    image: &MetadataImage,
) -> Result<(), ErrorCode> {
    partition.check_epoch(asked.current_leader_epoch)?;
    match reader {
        Reader::Consumer { may_read_follower, .. } => {
            if !partition.is_leader() && !may_read_follower {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
        }
        Reader::Follower { id, .. } => {
            if !partition.is_leader() {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
            if !partition.has_replica(id) {
                return Err(ErrorCode::UnknownLeaderEpoch);
            }
            if reader.is_outdated(image) {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
        }
    }
    Ok(())
}

/// The exclusive end of what the reader may see (REP-11).
pub(super) fn readable_end(partition: &Partition, reader: Reader) -> Offset {
    match reader {
        Reader::Follower { .. } => partition.log.log_end_offset(),
        Reader::Consumer { is_read_committed: true, .. } => partition.log.last_stable_offset(),
        Reader::Consumer { is_read_committed: false, .. } => partition.log.high_watermark(),
    }
}

/// Does the reader's history differ from this log (REP-4, KIP-595)? Then where this log ends that epoch, or the largest
/// one below it: the reader may hold records of an epoch that never was in this log (KIP-279).
fn divergence(
    partition: &Partition,
    asked: &FetchPartition,
    defects: &DefectSet,
) -> Result<Option<EpochEndOffset>, ErrorCode> {
    if asked.last_fetched_epoch == NO_EPOCH {
        return Ok(None);
    }
    let found = if defects.has(Defect::OffsetOnlyDivergence) {
        EpochEnd { epoch: asked.last_fetched_epoch, end_offset: partition.log.log_end_offset() }
    } else {
        let found = partition.log.end_offset_for_epoch(asked.last_fetched_epoch);
        found.ok_or(ErrorCode::OffsetOutOfRange)?
    };
    let found = if defects.has(Defect::NextEpochLookup) {
        EpochEnd { epoch: asked.last_fetched_epoch, ..found }
    } else {
        found
    };
    if asked.fetch_offset < partition.log.log_start_offset() {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    let is_diverging = found.epoch < asked.last_fetched_epoch || found.end_offset < asked.fetch_offset;
    Ok(is_diverging
        .then(|| EpochEndOffset::default().with_epoch(found.epoch).with_end_offset(found.end_offset)))
}
