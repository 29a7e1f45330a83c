//! Reads the log for a ShareFetch request and acquires its records (`DelayedShareFetch`).

use std::ops::Range;

use bytes::Bytes;

use super::acquire::{Acquisition, count};
use super::partitions::SharePartitions;
use super::request::{FetchLimits, PendingRequest};
use super::window::{Lock, Span, Window};
use super::{LeaderContext, remote};
use crate::ids::Offset;
use crate::io::Disk;
use crate::log::{AbortedTransaction, Batch, BatchHeader, LogError, PartitionLog, batches};
use crate::replica::PartitionKey;
use crate::share::{ShareGroupConfig, ShareKey};
use crate::wire::share::AcquiredRecords;

/// The size of one read. A request's byte limit is usually far more than its records need.
const READ_BYTES: usize = 64 << 10;

/// The batches that were read from an offset of a partition.
struct Read {
    key: PartitionKey,
    offset: Offset,
    batches: Result<Vec<Batch>, LogError>,
    /// The bytes that count for `min_bytes`: those of the batches, and of the next one if there is any.
    available: usize,
}

fn span(header: &BatchHeader) -> Span {
    Span::new(header.base_offset, header.last_offset())
}

/// Reads the batches of `range` that end within it, while `wants` accepts the next one after those read so far.
pub(super) fn read_while(
    log: &PartitionLog,
    range: Range<Offset>,
    disk: &dyn Disk,
    mut wants: impl FnMut(&[Batch], &Batch) -> bool,
) -> Result<Vec<Batch>, LogError> {
    let mut from = range.start;
    let mut read = Vec::new();
    loop {
        let before = read.len();
        for batch in batches(log.read(from, range.end, READ_BYTES, true, disk)?).map_while(Result::ok) {
            if !wants(&read, &batch) {
                return Ok(read);
            }
            from = batch.header.next_offset();
            read.push(batch);
        }
        if read.len() == before {
            return Ok(read);
        }
    }
}

/// Reads as much as a request can acquire, or needs for its `min_bytes`, and returns the available bytes too. With
/// `at_least_one`, the first batch may exceed `max_bytes` (KIP-74).
fn read(
    log: &PartitionLog,
    range: Range<Offset>,
    window_end: Offset,
    limits: FetchLimits,
    at_least_one: bool,
    disk: &dyn Disk,
) -> (Result<Vec<Batch>, LogError>, usize) {
    let mut bytes = 0;
    let batches = read_while(log, range, disk, |before, next| {
        let has_enough = before.first().is_some_and(|first| {
            bytes >= limits.min_bytes
                && next.header.base_offset - window_end.max(first.header.base_offset) >= limits.max_records
        });
        bytes += next.bytes.len();
        !has_enough && bytes <= limits.max_bytes || at_least_one && before.is_empty()
    });
    (batches, bytes)
}

/// Reads the partitions of a request in which records can be acquired. Those that this broker does not lead get an error.
/// Returns `None` while the request waits for the object store.
fn read_all(
    request: &mut PendingRequest,
    partitions: &mut SharePartitions,
    config: &ShareGroupConfig,
    context: &mut LeaderContext<'_>,
) -> Option<Vec<Read>> {
    let (limits, keys) = request.fetch.clone()?;
    let mut positions = Vec::new();
    for key in keys {
        match partitions.get_or_load(&ShareKey::new(&request.member.group, key.0, key.1), context) {
            Ok(window) => positions
                .extend(window.and_then(|window| Some((key, window.fetch_offset(config)?, window.end())))),
            Err(error) => request.fail_fetch(key, error),
        }
    }
    if remote::must_wait(
        request,
        positions.iter().map(|(key, offset, _)| (*key, *offset)),
        partitions,
        context,
    ) {
        return None;
    }
    let limits = FetchLimits { max_bytes: limits.max_bytes / positions.len().max(1), ..limits };
    let mut at_least_one = true;
    let reads = positions.into_iter().filter_map(|(key, offset, window_end)| {
        let log = &context.leader(&key).ok()?.log;
        let until = if config.is_read_committed { log.last_stable_offset() } else { log.high_watermark() };
        let (batches, available) = if log.is_remote(offset) {
            let records =
                remote::read(request, key, offset, limits.max_bytes, at_least_one, partitions, context)?;
            (Ok(batches(records.clone()).map_while(Result::ok).collect()), records.len())
        } else {
            read(log, offset..until, window_end, limits, at_least_one, context.disk)
        };
        at_least_one &= available == 0;
        Some(Read { key, offset, batches, available })
    });
    Some(reads.collect())
}

/// Ends the fetch of a request if there are enough bytes, nothing is left to wait for, or its time is up.
pub(super) fn try_fetch(
    request: &mut PendingRequest,
    partitions: &mut SharePartitions,
    context: &mut LeaderContext<'_>,
) {
    let config = partitions.config(&request.member.group, context.image);
    let Some(reads) = read_all(request, partitions, &config, context) else { return };
    let Some((limits, keys)) = &request.fetch else { return };
    let bytes: usize = reads.iter().map(|read| read.available).sum();
    let has_enough =
        !reads.is_empty() && bytes >= limits.min_bytes || reads.iter().any(|read| read.batches.is_err());
    if !has_enough && !keys.is_empty() && request.remote_reads.is_empty() && context.now < limits.deadline {
        return;
    }
    for call in std::mem::take(&mut request.remote_reads).into_values() {
        partitions.store.release(call);
    }
    let mut acquisition = Acquisition {
        lock: Lock { member: request.member.id.clone(), expires_at: context.now + config.lock_duration },
        max_records: limits.max_records,
        batch_size: limits.batch_size,
        is_record_limit: limits.is_record_limit,
        config: &config,
    };
    request.fetch = None;
    request.read = reads.iter().map(|read| read.key).collect();
    for Read { key, offset, batches, .. } in reads {
        let Ok(leader) = context.leader(&key) else { continue };
        let share_key = ShareKey::new(&request.member.group, key.0, key.1);
        match batches {
            Ok(batches) => {
                let end = batches.last().map_or(offset, |last| last.header.next_offset());
                let aborted = if !config.is_read_committed {
                    Ok(Vec::new())
                } else {
                    match context.replica.remote_log(&key) {
                        Some(remote) => remote.aborted(offset..end, context.disk),
                        None => Ok(leader.log.transactions().aborted(offset, end)),
                    }
                };
                let Ok(aborted) = aborted else { continue };
                let change = |window: &mut Window| acquire(window, offset, &batches, &acquisition, &aborted);
                let acquired = partitions.with_window(&share_key, context, change).unwrap_or_default();
                acquisition.max_records -= count(&acquired);
                if !acquired.is_empty() {
                    context.emit(&share_key, acquisition.event(&acquired));
                    let result = request.result(key);
                    result.records = records_of(&acquired, &batches);
                    result.acquired_records = acquired;
                }
            }
            // The member sees no error. Beyond the log end, after an unclean election, nothing changes.
            Err(LogError::OutOfRange { start, .. }) => {
                partitions.with_window(&share_key, context, |window| window.on_log_start(start));
            }
            Err(error) => request.fail_fetch(key, error.code()),
        }
    }
}

fn acquire(
    window: &mut Window,
    offset: Offset,
    batches: &[Batch],
    acquisition: &Acquisition<'_>,
    transactions: &[AbortedTransaction],
) -> Vec<AcquiredRecords> {
    let spans: Vec<_> = batches.iter().map(|batch| span(&batch.header)).collect();
    let mut acquired = window.acquire(offset, &spans, acquisition);
    if acquisition.config.is_read_committed && !spans.is_empty() {
        let is_aborted = |header: &&BatchHeader| {
            let mut of_producer =
                transactions.iter().filter(|aborted| aborted.producer_id == header.producer_id);
            !header.is_control()
                && of_producer
                    .any(|aborted| (aborted.first_offset..=aborted.last_offset).contains(&header.base_offset))
        };
        let aborted: Vec<_> =
            batches.iter().map(|batch| &batch.header).filter(is_aborted).map(span).collect();
        acquired = window.archive_aborted(acquired, &aborted);
    }
    // No acknowledgement will follow to move the start offset past what was archived.
    if acquired.is_empty() && !batches.is_empty() {
        window.advance();
    }
    acquired
}

/// Returns the batches from the one with the first acquired record to the one with the last.
fn records_of(acquired: &[AcquiredRecords], batches: &[Batch]) -> Bytes {
    let first = acquired[0].first_offset;
    let last = acquired[acquired.len() - 1].last_offset;
    let sent = batches
        .iter()
        .filter(|batch| batch.header.last_offset() >= first && batch.header.base_offset <= last);
    sent.map(|batch| &batch.bytes[..]).collect::<Vec<_>>().concat().into()
}
