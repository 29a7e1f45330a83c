//! Validates and reads one partition of a Fetch request (REP-3, REP-4, REP-11).

use bytes::Bytes;

use crate::defects::{Defect, DefectSet};
use crate::ids::{BrokerEpoch, NO_EPOCH, NodeId, Offset};
use crate::io::Disk;
use crate::log::{EpochEnd, LogError, PartitionLog, batches};
use crate::metadata::MetadataImage;
use crate::replica::partition::Partition;
use crate::replica::partitions::Partitions;
use crate::replica::remote::{RemoteReads, add_start_hints};
use crate::replica::{PartitionKey, Scope};
use crate::tiered::{RemoteRecords, TieredChange};
use crate::wire::ErrorCode;
use crate::wire::messages::fetch_request::FetchPartition;
use crate::wire::messages::fetch_response::{AbortedTransaction, EpochEndOffset, PartitionData};

/// The broker epoch of a follower whose request does not include one.
pub const NO_BROKER_EPOCH: BrokerEpoch = -1;

/// The sender of a Fetch request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FetchSender {
    /// A follower, which reads up to the log end offset and whose progress the leader tracks.
    Follower {
        /// The follower's broker id.
        id: NodeId,
        /// The follower's broker epoch, or -1 if the request version has none.
        broker_epoch: BrokerEpoch,
    },
    /// A consumer, which reads only committed records.
    Consumer {
        /// Whether the consumer is `read_committed`, and so reads only up to the last stable offset.
        is_read_committed: bool,
        /// Whether a follower may serve the consumer (KIP-392).
        may_read_follower: bool,
    },
}

impl FetchSender {
    /// Returns whether the sender is a follower.
    pub fn is_follower(self) -> bool {
        matches!(self, FetchSender::Follower { .. })
    }

    /// Returns which offset a delayed fetch waits on: the log end offset for a follower, the high watermark
    /// for a consumer.
    pub fn watch(self) -> WatchedOffset {
        if self.is_follower() { WatchedOffset::LogEnd } else { WatchedOffset::HighWatermark }
    }

    /// Returns whether the sender is a follower with a stale broker epoch (KIP-903). A request without a
    /// broker epoch is never stale.
    pub fn is_outdated(self, image: &MetadataImage) -> bool {
        let FetchSender::Follower { id, broker_epoch } = self else { return false };
        broker_epoch != NO_BROKER_EPOCH
            && image.broker(id).is_some_and(|broker| broker_epoch < broker.broker_epoch)
    }
}

/// The offset that a delayed fetch waits on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum WatchedOffset {
    /// A follower waits for the log end.
    LogEnd,
    /// A consumer waits for the high watermark.
    HighWatermark,
}

/// The result of reading one partition, with the leader's log end offset for tracking follower progress.
pub(super) struct ReadResult {
    pub data: PartitionData,
    pub leader_end: Offset,
    pub is_diverging: bool,
    /// Whether the records must come from the object store: see [`read_remote`].
    pub is_remote: bool,
}

/// The size limit of a read. With `at_least_one`, the first batch may exceed it.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReadLimit {
    pub max_bytes: usize,
    pub at_least_one: bool,
}

/// Reads one partition for a follower or consumer.
pub(super) fn read_partition(
    partitions: &Partitions,
    key: &PartitionKey,
    requested: &FetchPartition,
    reader: FetchSender,
    budget: ReadLimit,
    image: &MetadataImage,
    disk: &dyn Disk,
) -> Result<ReadResult, ErrorCode> {
    image.topic(&key.0).ok_or(ErrorCode::UnknownTopicId)?;
    let Some(partition) = partitions.get(key) else {
        return Err(match image.partition(&key.0, key.1) {
            Some(_) => partitions.error_for_absent(key),
            None => ErrorCode::UnknownTopicOrPartition,
        });
    };
    check_reader(partition, requested, reader, image)?;
    let log = &partition.log;
    let offset = requested.fetch_offset;
    let leader_end = log.log_end_offset();
    let mut data = PartitionData::default()
        .with_partition_index(requested.partition)
        .with_high_watermark(log.high_watermark())
        .with_last_stable_offset(log.last_stable_offset())
        .with_log_start_offset(log.log_start_offset())
        .with_preferred_read_replica((-1).into())
        .with_records(Some(Bytes::new()));
    if !matches!(reader, FetchSender::Consumer { is_read_committed: true, .. }) {
        data.aborted_transactions = None;
    }
    if let Some(diverging) = diverging_epoch(partition, requested, &partitions.rules().defects)? {
        data.diverging_epoch = diverging;
        return Ok(ReadResult { data, leader_end, is_diverging: true, is_remote: false });
    }
    if offset < log.log_start_offset() || offset > leader_end {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    let is_remote = log.is_remote(offset);
    if is_remote && reader.is_follower() {
        return Err(ErrorCode::OffsetMovedToTieredStorage);
    }
    let until = readable_end(partition, reader);
    if offset < until && !is_remote {
        let max_bytes = budget.max_bytes.min(usize::try_from(requested.partition_max_bytes).unwrap_or(0));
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
    Ok(ReadResult { data, leader_end, is_diverging: false, is_remote })
}

/// Adds the records at a remote offset to a partition's response. Returns `false` if the store has yet to respond.
pub(super) fn read_remote(
    partitions: &Partitions,
    key: &PartitionKey,
    offset: Offset,
    budget: ReadLimit,
    reads: &RemoteReads,
    data: &mut PartitionData,
    scope: &mut Scope<'_>,
) -> Result<bool, ErrorCode> {
    let remote = partitions.remote_log(key)?;
    remote.segment_at(offset).ok_or(ErrorCode::OffsetOutOfRange)?;
    if reads.result(key, partitions).transpose()?.is_none() {
        return Ok(false);
    }
    let RemoteRecords { segment, offsets, records } =
        remote.read(offset, budget.max_bytes, budget.at_least_one, scope.disk)?;
    if let Some(aborted) = &mut data.aborted_transactions {
        *aborted = to_wire(remote.aborted(offset..end_of(offset, &records), scope.disk)?);
    }
    if !offsets.is_empty() {
        TieredChange::Read { segment, offsets }.emit(remote.log.id(), scope.out);
    }
    data.records = Some(records);
    Ok(true)
}

/// Builds the response for a partition that cannot be read.
///
/// Differs from Kafka: a Fetch response with OFFSET_OUT_OF_RANGE includes the log start offset, and for a
/// follower also the log end offset, so that a follower needs no ListOffsets requests to find them.
pub(super) fn read_error_response(
    partitions: &Partitions,
    key: &PartitionKey,
    reader: FetchSender,
    error: ErrorCode,
) -> PartitionData {
    let mut data = error_response(key.1, error);
    match (error, partitions.get(key)) {
        (ErrorCode::OffsetOutOfRange, Some(partition)) => {
            data.log_start_offset = partition.log.log_start_offset();
            if reader.is_follower() {
                data.diverging_epoch.end_offset = partition.log.log_end_offset();
            }
        }
        (ErrorCode::OffsetMovedToTieredStorage, Some(partition)) => {
            add_start_hints(&mut data, &partition.log)
        }
        _ => {}
    }
    data
}

/// Returns the aborted transactions that overlap `records`, which were read from `offset` (TXN-7).
fn aborted_in(log: &PartitionLog, offset: Offset, records: &Bytes) -> Vec<AbortedTransaction> {
    if log.transactions().aborted(offset, Offset::MAX).is_empty() {
        return Vec::new();
    }
    to_wire(log.transactions().aborted(offset, end_of(offset, records)))
}

/// Returns the offset after `records`, which were read from `offset`.
fn end_of(offset: Offset, records: &Bytes) -> Offset {
    let read = batches(records.clone()).filter_map(Result::ok).last();
    read.map_or(offset, |batch| batch.header.next_offset())
}

fn to_wire(aborted: Vec<crate::log::AbortedTransaction>) -> Vec<AbortedTransaction> {
    let found = aborted.into_iter().map(|aborted| {
        AbortedTransaction::default()
            .with_producer_id(aborted.producer_id.into())
            .with_first_offset(aborted.first_offset)
    });
    found.collect()
}

/// Builds a partition response that contains only an error.
pub(super) fn error_response(number: i32, error: ErrorCode) -> PartitionData {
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

/// Checks that the sender may fetch from this replica in its leader epoch (REP-3).
fn check_reader(
    partition: &Partition,
    requested: &FetchPartition,
    reader: FetchSender,
    image: &MetadataImage,
) -> Result<(), ErrorCode> {
    partition.check_epoch(requested.current_leader_epoch)?;
    match reader {
        FetchSender::Consumer { may_read_follower, .. } => {
            if !partition.is_leader() && !may_read_follower {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
        }
        FetchSender::Follower { id, .. } => {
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
pub(super) fn readable_end(partition: &Partition, reader: FetchSender) -> Offset {
    match reader {
        FetchSender::Follower { .. } => partition.log.log_end_offset(),
        FetchSender::Consumer { is_read_committed: true, .. } => partition.log.last_stable_offset(),
        FetchSender::Consumer { is_read_committed: false, .. } => partition.log.high_watermark(),
    }
}

/// Detects log divergence (REP-4, KIP-595). If the fetcher's log diverges, returns the end offset of its last
/// fetched epoch in this log. If this log never had that epoch, returns the largest epoch below it and its
/// end offset (KIP-279).
fn diverging_epoch(
    partition: &Partition,
    requested: &FetchPartition,
    defects: &DefectSet,
) -> Result<Option<EpochEndOffset>, ErrorCode> {
    if requested.last_fetched_epoch == NO_EPOCH {
        return Ok(None);
    }
    let found = if defects.has(Defect::OffsetOnlyDivergence) {
        EpochEnd { epoch: requested.last_fetched_epoch, end_offset: partition.log.log_end_offset() }
    } else {
        let found = partition.log.end_offset_for_epoch(requested.last_fetched_epoch);
        found.ok_or(ErrorCode::OffsetOutOfRange)?
    };
    let found = if defects.has(Defect::NextEpochLookup) {
        EpochEnd { epoch: requested.last_fetched_epoch, ..found }
    } else {
        found
    };
    if requested.fetch_offset < partition.log.log_start_offset() {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    let is_diverging =
        found.epoch < requested.last_fetched_epoch || found.end_offset < requested.fetch_offset;
    if !is_diverging {
        return Ok(None);
    }
    Ok(Some(EpochEndOffset::default().with_epoch(found.epoch).with_end_offset(found.end_offset)))
}
