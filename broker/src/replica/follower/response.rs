//! Applies one partition of a Fetch response to the follower's log (REP-4, REP-5).

use bytes::Bytes;

use crate::defects::Hang;
use crate::ids::{NO_EPOCH, Offset};
use crate::io::Disk;
use crate::log::{AppendError, LogError, PartitionLog, batches};
use crate::replica::Scope;
use crate::replica::partition::ReplicaSettings;
use crate::rpc::Outbox;
use crate::trace::{Observation, TruncationReason};
use crate::wire::ErrorCode;
use crate::wire::messages::fetch_response::{EpochEndOffset, PartitionData};

/// The outcome of applying one partition of a Fetch response.
#[derive(Debug)]
pub enum ReplicationOutcome {
    /// The log matches the leader's, and any fetched records were appended.
    Progress {
        /// Whether any records were appended.
        has_records: bool,
    },
    /// The log was truncated and must be fetched again.
    Truncated,
    /// The fetch must be retried after a backoff.
    Backoff,
    /// The leader epoch is fenced, or the partition has failed. Fetching resumes with a new leader epoch.
    Fenced,
    /// The disk failed.
    Failed(String),
}

/// Applies one partition of a Fetch response to the log. The caller has checked that it was requested at the
/// current log end offset and leader epoch.
pub fn process_partition_data(
    log: &mut PartitionLog,
    response: &PartitionData,
    rules: &ReplicaSettings,
    scope: &mut Scope<'_>,
) -> ReplicationOutcome {
    match ErrorCode::try_from_code(response.error_code) {
        None => {}
        Some(ErrorCode::OffsetOutOfRange) => {
            return handle_out_of_range(log, response, rules, scope.disk, scope.out);
        }
        Some(ErrorCode::FencedLeaderEpoch) => return ReplicationOutcome::Fenced,
        Some(_) => return ReplicationOutcome::Backoff,
    }
    if response.diverging_epoch.epoch != NO_EPOCH || response.diverging_epoch.end_offset >= 0 {
        return match truncate_diverged(log, &response.diverging_epoch, scope.disk, scope.out) {
            Ok(()) => ReplicationOutcome::Truncated,
            Err(error) => ReplicationOutcome::Failed(error.to_string()),
        };
    }
    let records = response.records.clone().unwrap_or_default();
    let has_records = !records.is_empty();
    if has_records {
        if let Some(base_offset) = batch_around_log_end(log, &records, response.log_start_offset) {
            // A log that is empty restarts at the batch's base offset, and adopts the leader's log start offset
            // afterwards. Source: `Partition.appendRecordsToFollowerOrFutureReplica`.
            let is_empty = log.log_start_offset() == log.log_end_offset();
            if !is_empty && !rules.defects.corrects(Hang::FollowerInsideBatch) {
                scope.out.emit(Observation::FollowerStopped { log: log.id().clone() });
                return ReplicationOutcome::Fenced;
            }
            if let Err(error) = log.truncate_fully_and_start_at(base_offset, scope.disk, scope.out) {
                return ReplicationOutcome::Failed(error.to_string());
            }
        }
        match log.append_as_follower(records, scope.now, scope.disk, scope.out) {
            Ok(_) => {}
            Err(AppendError::Disk(error)) => return ReplicationOutcome::Failed(error.to_string()),
            Err(_) => return ReplicationOutcome::Backoff,
        }
    }
    log.set_high_watermark(response.high_watermark, None, scope.out);
    // RET-2: adopt the leader's log start offset, which is never above the leader's high watermark.
    let start = response.log_start_offset.min(log.high_watermark());
    if let Err(error) = log.advance_log_start(start, scope.disk, scope.out) {
        return ReplicationOutcome::Failed(error.to_string());
    }
    ReplicationOutcome::Progress { has_records }
}

/// Returns the base offset of the first fetched batch, if this log ends inside it and has no record that the leader
/// still has. A leader's log start offset can lie inside a batch, which is fetched whole (KIP-107).
fn batch_around_log_end(log: &PartitionLog, records: &Bytes, leader_start: Offset) -> Option<Offset> {
    let end = log.log_end_offset();
    if log.log_start_offset().max(leader_start) < end {
        return None;
    }
    let first = batches(records.clone()).next()?.ok()?.header;
    (first.base_offset < end && end <= first.last_offset()).then_some(first.base_offset)
}

/// Truncates the log to the last offset at which it may match the leader's (KIP-101, KIP-279). If this log
/// does not have the leader's diverging epoch, the next fetch repeats the check with the latest remaining
/// epoch.
fn truncate_diverged(
    log: &mut PartitionLog,
    leader: &EpochEndOffset,
    disk: &mut dyn Disk,
    out: &mut Outbox,
) -> Result<(), LogError> {
    let log_end = log.log_end_offset();
    let to = match log.end_offset_for_epoch(leader.epoch) {
        Some(local) if local.epoch == leader.epoch => local.end_offset.min(leader.end_offset),
        Some(local) => local.end_offset,
        None => leader.end_offset,
    };
    log.truncate_to(to.min(log_end), TruncationReason::DivergingEpoch, disk, out)
}

/// Handles OFFSET_OUT_OF_RANGE. Truncates the log to the leader's log end offset if it is longer, and resets it to
/// the leader's log start offset if that is beyond its end. Otherwise the same fetch is repeated. Source:
/// `AbstractFetcherThread.fetchOffsetAndTruncate`.
fn handle_out_of_range(
    log: &mut PartitionLog,
    response: &PartitionData,
    rules: &ReplicaSettings,
    disk: &mut dyn Disk,
    out: &mut Outbox,
) -> ReplicationOutcome {
    let start = log.log_start_offset();
    let end = log.log_end_offset();
    let leader_end = response.diverging_epoch.end_offset;
    let done = if response.log_start_offset > end || (start == end && response.log_start_offset >= 0) {
        log.truncate_fully_and_start_at(response.log_start_offset, disk, out)
    } else if !rules.records_epoch_at_election() {
        log.truncate_to(log.high_watermark(), TruncationReason::HighWatermark, disk, out)
    } else if (0..end).contains(&leader_end) {
        log.truncate_to(leader_end, TruncationReason::DivergingEpoch, disk, out)
    } else {
        return ReplicationOutcome::Backoff;
    };
    match done {
        Ok(()) => ReplicationOutcome::Truncated,
        Err(error) => ReplicationOutcome::Failed(error.to_string()),
    }
}
