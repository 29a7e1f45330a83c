//! The ListOffsets and OffsetForLeaderEpoch handlers (KIP-79, KIP-207, KIP-320).

use crate::collections::VecSet;
use crate::defects::Defect;
use crate::ids::{LeaderEpoch, NO_EPOCH, Offset, TopicId};
use crate::io::Disk;
use crate::log::PartitionLog;
use crate::metadata::MetadataImage;
use crate::replica::Scope;
use crate::replica::partition::Partition;
use crate::replica::partitions::Partitions;
use crate::replica::remote::RemoteReads;
use crate::rpc::{Outbox, ReplyTo};
use crate::wire::ErrorCode;
use crate::wire::messages::list_offsets_request::ListOffsetsPartition;
use crate::wire::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use crate::wire::messages::offset_for_leader_epoch_request::OffsetForLeaderPartition;
use crate::wire::messages::offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
use crate::wire::messages::{
    ListOffsetsRequest, ListOffsetsResponse, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
};

/// The sentinel timestamps of ListOffsets. Source: Kafka's `ListOffsetsRequest`.
mod special {
    /// The ListOffsets timestamp that requests the offset after the last readable record.
    pub const LATEST: i64 = -1;
    /// The ListOffsets timestamp that requests the log start offset.
    pub const EARLIEST: i64 = -2;
    /// The record with the largest timestamp (KIP-734).
    pub const MAX_TIMESTAMP: i64 = -3;
    /// The first record in local storage (KIP-405). Without tiered storage this is the first record.
    pub const EARLIEST_LOCAL: i64 = -4;
    /// The last record in remote storage (KIP-1005). Without tiered storage there is none.
    pub const LATEST_TIERED: i64 = -5;
    /// The first record that awaits its upload to remote storage (KIP-1023). Without tiered storage there is
    /// none.
    pub const EARLIEST_PENDING_UPLOAD: i64 = -6;

    /// Returns the first ListOffsets version that supports this timestamp value.
    pub fn first_version(timestamp: i64) -> i16 {
        match timestamp {
            EARLIEST.. => 0,
            MAX_TIMESTAMP => 7,
            EARLIEST_LOCAL => 8,
            LATEST_TIERED => 9,
            EARLIEST_PENDING_UPLOAD => 11,
            _ => i16::MAX,
        }
    }
}

/// The first version whose response includes the offset's leader epoch (KIP-320).
const LEADER_EPOCH_VERSION: i16 = 4;
/// From this version on OFFSET_NOT_AVAILABLE is understood (KIP-207).
const OFFSET_NOT_AVAILABLE_VERSION: i16 = 5;

/// A lookup result: the timestamp (-1 unless a record was matched), the offset and its leader epoch.
type TimestampAndOffset = (i64, Offset, LeaderEpoch);
const NOT_FOUND: TimestampAndOffset = (-1, -1, NO_EPOCH);

/// Handles a ListOffsets request. All errors are per partition.
pub(super) fn list_offsets(
    partitions: &Partitions,
    to: ReplyTo,
    request: ListOffsetsRequest,
    reads: &RemoteReads,
    scope: &mut Scope<'_>,
) {
    let is_client = request.replica_id.0 < 0;
    let is_read_committed = request.isolation_level == 1;
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let id = scope.image.topic_id(topic.name.0.as_str());
        let mut seen = VecSet::new();
        let mut handled = VecSet::new();
        let duplicates: VecSet<i32> = topic
            .partitions
            .iter()
            .map(|requested| requested.partition_index)
            .filter(|index| !seen.insert(*index))
            .collect();
        let responses = topic
            .partitions
            .iter()
            .filter(|requested| handled.insert(requested.partition_index))
            .map(|requested| {
                let index = requested.partition_index;
                let partition = if duplicates.contains(&index) {
                    Err(ErrorCode::InvalidRequest)
                } else if to.api_version < special::first_version(requested.timestamp) {
                    Err(ErrorCode::UnsupportedVersion)
                } else {
                    leader_partition(partitions, id, index, requested.current_leader_epoch, scope.image)
                };
                let found = partition.and_then(|found| {
                    find_offset(found, requested, is_client, is_read_committed, partitions, reads, scope.disk)
                });
                let response = ListOffsetsPartitionResponse::default().with_partition_index(index);
                match found {
                    Ok((timestamp, offset, epoch)) => {
                        let epoch = if to.api_version >= LEADER_EPOCH_VERSION { epoch } else { NO_EPOCH };
                        response.with_timestamp(timestamp).with_offset(offset).with_leader_epoch(epoch)
                    }
                    Err(error) => response.with_error_code(for_version(error, to.api_version).code()),
                }
            });
        let responses = responses.collect();
        topics.push(
            ListOffsetsTopicResponse::default().with_partitions(responses).with_name(topic.name.clone()),
        );
    }
    scope.out.reply(to, ListOffsetsResponse::default().with_topics(topics));
}

/// Handles an OffsetForLeaderEpoch request. All errors are per partition.
pub(super) fn offset_for_leader_epoch(
    partitions: &Partitions,
    to: ReplyTo,
    request: OffsetForLeaderEpochRequest,
    image: &MetadataImage,
    out: &mut Outbox,
) {
    let partition_response = |id: Option<TopicId>, requested: &OffsetForLeaderPartition| {
        let response = EpochEndOffset::default().with_partition(requested.partition);
        match leader_partition(partitions, id, requested.partition, requested.current_leader_epoch, image) {
            Err(error) => response.with_error_code(error.code()),
            Ok(partition) => match partition.log.end_offset_for_epoch(requested.leader_epoch) {
                Some(end) => response.with_leader_epoch(end.epoch).with_end_offset(end.end_offset),
                None => response,
            },
        }
    };
    let topics = request.topics.into_iter().map(|topic| {
        let id = image.topic_id(topic.topic.0.as_str());
        let responses = topic.partitions.iter().map(|requested| partition_response(id, requested)).collect();
        OffsetForLeaderTopicResult::default().with_topic(topic.topic).with_partitions(responses)
    });
    let topics = topics.collect();
    out.reply(to, OffsetForLeaderEpochResponse::default().with_topics(topics));
}

/// Returns the partition if this broker leads it in the request's current leader epoch, and otherwise the
/// error code.
fn leader_partition<'a>(
    partitions: &'a Partitions,
    id: Option<TopicId>,
    partition: i32,
    epoch: LeaderEpoch,
    image: &MetadataImage,
) -> Result<&'a Partition, ErrorCode> {
    let id = id.ok_or(ErrorCode::UnknownTopicOrPartition)?;
    image.partition(&id, partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let partition =
        partitions.get(&(id, partition)).ok_or_else(|| partitions.error_for_absent(&(id, partition)))?;
    partition.check_epoch(epoch)?;
    if partition.is_leader() { Ok(partition) } else { Err(ErrorCode::NotLeaderOrFollower) }
}

/// Resolves one partition of a ListOffsets request against the leader's log.
fn find_offset(
    partition: &Partition,
    requested: &ListOffsetsPartition,
    is_client: bool,
    is_read_committed: bool,
    partitions: &Partitions,
    reads: &RemoteReads,
    disk: &dyn Disk,
) -> Result<TimestampAndOffset, ErrorCode> {
    let log = &partition.log;
    let epoch_of = |offset| log.epoch_of(offset).unwrap_or(NO_EPOCH);
    let at = |offset| (-1, offset, epoch_of(offset));
    let end = match (is_client, is_read_committed) {
        (false, _) => log.log_end_offset(),
        (true, true) => log.last_stable_offset(),
        (true, false) => log.high_watermark(),
    };
    // After an election, the new leader's high watermark may be below the one that the previous leader
    // exposed to clients (KIP-207).
    let epoch_start = partition.leadership().map_or(0, |leadership| leadership.epoch_start);
    let is_end_reliable = !is_client
        || log.high_watermark() >= epoch_start
        || partitions.rules().defects.has(Defect::ListOffsetsBelowEpochStart);
    let found = match requested.timestamp {
        special::LATEST if is_end_reliable => return Ok((-1, end, partition.leader_epoch())),
        special::LATEST => return Err(ErrorCode::OffsetNotAvailable),
        special::EARLIEST => return Ok(at(log.log_start_offset())),
        special::EARLIEST_LOCAL => return Ok(at(log.local_log_start_offset())),
        special::LATEST_TIERED | special::EARLIEST_PENDING_UPLOAD => {
            let offset = tiered_offset(log, requested.timestamp);
            return Ok(offset.filter(|offset| (0..end).contains(offset)).map_or(NOT_FOUND, at));
        }
        special::MAX_TIMESTAMP => log.max_timestamp(disk).map_err(|error| error.code())?,
        timestamp => offset_for_timestamp(log, timestamp, partitions, reads, disk)?,
    };
    match found {
        Some((timestamp, offset)) if offset < end => Ok((timestamp, offset, epoch_of(offset))),
        _ => {
            if is_end_reliable {
                Ok(NOT_FOUND)
            } else {
                Err(ErrorCode::OffsetNotAvailable)
            }
        }
    }
}

/// Returns the last uploaded offset or the first one that awaits its upload, if the leader knows it.
fn tiered_offset(log: &PartitionLog, timestamp: i64) -> Option<Offset> {
    let highest = log.settings().tiering.map(|_| log.highest_uploaded_offset())?;
    let start = log.log_start_offset();
    match timestamp {
        special::LATEST_TIERED => Some(highest),
        _ => {
            if highest >= 0 || !log.is_remote(start) {
                Some(start.max(highest + 1))
            } else {
                None
            }
        }
    }
}

/// Looks a timestamp up in the remote segments, and then in the local ones.
fn offset_for_timestamp(
    log: &PartitionLog,
    timestamp: i64,
    partitions: &Partitions,
    reads: &RemoteReads,
    disk: &dyn Disk,
) -> Result<Option<(i64, Offset)>, ErrorCode> {
    if log.is_remote(log.log_start_offset()) {
        let key = (log.id().topic_id, log.id().partition.partition);
        let remote = partitions.remote_log(&key)?;
        if let Some(segment) = remote.segment_for_timestamp(timestamp) {
            reads.result(&key, partitions).ok_or(ErrorCode::RequestTimedOut)??;
            if let Some(found) = remote.search(segment, timestamp, disk)? {
                return Ok(Some(found));
            }
        }
    }
    log.offset_for_timestamp(timestamp, disk).map_err(|error| error.code())
}

fn for_version(error: ErrorCode, version: i16) -> ErrorCode {
    match error {
        ErrorCode::OffsetNotAvailable if version < OFFSET_NOT_AVAILABLE_VERSION => {
            ErrorCode::LeaderNotAvailable
        }
        other => other,
    }
}
