//! What a replica derives from the remote segments: its offsets, and the segments that have expired.

use std::sync::Arc;

use crate::defects::{Defect, TieringDefect};
use crate::ids::Offset;
use crate::tiered::{RemoteLog, RemoteSegment, SegmentState};
use crate::time::Instant;

/// Returns the highest uploaded offset of the log's newest epoch that has ever had an upload, or -1. As in Kafka
/// 4.4.0, deleted segments count too. Source: `RemoteLogManager.findHighestRemoteOffset`.
pub(super) fn highest_uploaded(remote: RemoteLog<'_>) -> Offset {
    let log = remote.log;
    let defects = &remote.log.settings().defects;
    if defects.corrects(TieringDefect::Reenabled) {
        let start = log.local_log_start_offset();
        return remote.chain(start).last().map_or(start, |(_, offsets)| offsets.end) - 1;
    }
    let found = log.epochs().entries().iter().rev().find_map(|entry| {
        let highest = remote.segments.highest_in(entry.epoch)?;
        let end = if defects.has(Defect::ResumeBeyondEpochEnd) {
            None
        } else {
            log.end_offset_for_epoch(entry.epoch)
        };
        Some(end.map_or(highest, |end| highest.min(end.end_offset - 1)))
    });
    found.unwrap_or(-1)
}

/// Returns the first offset that a leader can serve: that of its first remote segment, or else of its local log.
/// Source: `RemoteLogManager.findLogStartOffset`.
pub(super) fn first_available(RemoteLog { log, segments }: RemoteLog<'_>) -> Offset {
    let is_own = |segment: &&Arc<RemoteSegment>| {
        let from = segment.offsets.start.max(log.log_start_offset());
        segment.agrees_until(log, from) > from
    };
    let first = segments.finished().find(is_own).map_or(Offset::MAX, |segment| segment.offsets.start);
    first.min(log.local_log_start_offset())
}

/// Returns the log start offset after `retention.ms` and `retention.bytes` are applied to the remote segments.
/// Source: `RLMExpirationTask.cleanupExpiredRemoteLogSegments`.
pub(super) fn retained_from(remote: RemoteLog<'_>, now: Instant) -> Offset {
    let log = remote.log;
    let settings = remote.log.settings();
    let valid: Vec<_> = remote.segments.finished().filter(|segment| segment.is_valid(log)).collect();
    let sizes = sizes(remote, &valid);
    let is_expired = |segment: &&&Arc<RemoteSegment>| {
        let age_ms = settings.wall_clock_ms(now).saturating_sub(segment.max_timestamp);
        let rest = sizes.iter().filter(|(start, _)| *start > segment.offsets.start).map(|(_, bytes)| bytes);
        let is_excess = u64::try_from(settings.retention_bytes).is_ok_and(|limit| rest.sum::<u64>() >= limit);
        settings.cleanup_policy.deletes
            && segment.offsets.end <= log.high_watermark()
            && (is_excess || (0..age_ms).contains(&settings.retention_ms))
    };
    valid
        .iter()
        .take_while(is_expired)
        .map(|segment| segment.offsets.end)
        .fold(log.log_start_offset(), Offset::max)
}

/// Returns the first offset and size of each segment that counts for `retention.bytes`: the valid remote ones, and
/// the local ones above them. Remote segments that overlap all count (`RemoteLogManager.buildRetentionSizeData`).
fn sizes(RemoteLog { log, segments }: RemoteLog<'_>, valid: &[&Arc<RemoteSegment>]) -> Vec<(Offset, u64)> {
    let mut sizes = Vec::new();
    let mut end = 0;
    let defects = &log.settings().defects;
    for segment in valid {
        sizes.push((segment.offsets.start, segment.bytes));
        end = end.max(segment.offsets.end);
    }
    if defects.has(Defect::UnfinishedUploadsCounted) {
        let unfinished = segments.listed().filter(|(_, state)| *state != SegmentState::CopyFinished);
        sizes.extend(unfinished.map(|(segment, _)| (segment.offsets.start, segment.bytes)));
    }
    if defects.has(Defect::LocalLogCountedTwice) {
        end = log.highest_uploaded_offset() + 1;
    }
    sizes.extend(
        log.local_segments().filter(|local| local.start >= end).map(|local| (local.start, local.bytes)),
    );
    sizes
}

/// Returns the segments to delete once the log starts at `start`: those below it, those of earlier epochs, and those
/// whose deletion has failed. A segment of a later epoch than the first may belong to a newer leader.
pub(super) fn obsolete(RemoteLog { log, segments }: RemoteLog<'_>, start: Offset) -> Vec<Arc<RemoteSegment>> {
    let first_epoch = log.epoch_of(start);
    let obsolete = segments.listed().filter(|(segment, state)| {
        let last_epoch = segment.epochs.last().map(|(epoch, _)| *epoch);
        *state == SegmentState::DeleteStarted
            || last_epoch < first_epoch
            || last_epoch == first_epoch && segment.offsets.end <= start
    });
    obsolete.map(|(segment, _)| segment.clone()).collect()
}
