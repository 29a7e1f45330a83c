//! Log loading and recovery. The same code runs on first boot, after a clean shutdown and after a crash
//! (LOG-4).
//!
//! Batch headers are always read, because the index, leader epoch cache and producer state are derived from
//! them. After an unclean shutdown the CRCs are verified too, from the segment with the recovery point on
//! (`LogLoader.recoverLog`). The log is truncated at the first batch that is incomplete, corrupt or does not
//! follow its predecessor. A corrupt batch in an older segment stays, and is served.
//!
//! A power failure can also undo individual file creations and deletions. The directory may therefore mix
//! segments from before and after truncations that did or did not become durable. Each segment's name
//! includes the generation of the previous segment. The log consists of the newest segment that can be traced
//! back to a first segment, and its predecessors. Data in a segment at or beyond the next segment's base
//! offset predates a truncation and is dropped. All other segments are deleted.
//!
//! Limit (simulation): the leader epoch cache is rebuilt from the batches, so it cannot be stale.
//! `leader-epoch-checkpoint` is read only for gaps left by compaction.

use super::cleaner::{Extents, extents_path, finish_swaps};
use super::error::LogError;
use super::flush::SyncState;
use super::import::import_kafka_log;
use super::leader_epochs::LeaderEpochCache;
use super::log_dir::LogLocation;
use super::partition_log::{LogSettings, PartitionLog, RecoveryHints};
use super::partition_metadata::{directory, metadata_path, parse_metadata};
use super::producers::ProducerStates;
use super::segment::{Segment, SegmentName};
use super::snapshot::LogSnapshot;
use super::start::{LogStartCheckpoint, StartState, start_path};
use super::transactions::Transactions;
use crate::defects::Defect;
use crate::ids::*;
use crate::io::{Disk, DiskError};
use crate::rpc::Outbox;
use crate::tiered::PrefixSource;
use crate::time::Instant;
use crate::trace::{Observation, TruncationReason};

impl PartitionLog {
    /// Opens the log in `<topic>-<partition>` under the first log directory, creating it if it does not
    /// exist.
    ///
    /// Emits `LogCreated` or `LogOpened`. The latter is preceded by `Truncated` if recovery dropped batches
    /// whose headers were still readable. Source: `LogLoader`, LOG-4.
    ///
    /// # Errors
    ///
    /// `Disk`, `InconsistentTopicId` or `Metadata`.
    pub fn open(
        id: LogId,
        settings: LogSettings,
        hints: RecoveryHints,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<PartitionLog, LogError> {
        PartitionLog::open_at(LogLocation::default(), id, settings, hints, now, disk, out)
    }

    /// Opens or creates the log in the log directory given by `location`.
    ///
    /// # Errors
    ///
    /// `Disk`, `InconsistentTopicId` or `Metadata`.
    pub fn open_at(
        location: LogLocation,
        id: LogId,
        settings: LogSettings,
        hints: RecoveryHints,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<PartitionLog, LogError> {
        let dir = directory(location.log_dir, &id.partition);
        let existed = has_partition_metadata(&id, &dir, disk)?;
        finish_swaps(&dir, disk)?;
        if existed && !id.is_metadata() {
            import_kafka_log(&dir, disk)?;
        }
        let stray_generation = if existed { None } else { remove_stray_segments(&dir, disk)? };
        let recorded = if existed { LogStartCheckpoint::read(&dir, disk)? } else { None };
        let extents = Extents::read(&dir, disk)?;
        let mut loaded = load_segments(&dir, &hints, recorded, extents.as_ref(), disk)?;
        let had_segments = !loaded.segments.is_empty();
        let mut prefix = recorded.map_or(Ok(None), |recorded| recorded.read_prefix(&dir, disk))?;
        let remote =
            prefix.take_if(|prefix| recorded.is_some_and(|recorded| prefix.log_start < recorded.offset));
        let remote = if settings.defects.has(Defect::RestartForgetsRemoteLog) { None } else { remote };
        let log_start = recover_log_start(&mut loaded, recorded, remote.is_some(), &dir, disk)?;
        if loaded.segments.is_empty() {
            // Deleted segments may reappear after a power loss. Use a new generation so that they cannot
            // chain onto this segment.
            let seen = loaded.seen_generation.max(stray_generation);
            let first = match (seen, log_start) {
                (None, 0) => SegmentName::FIRST,
                (seen, start) => SegmentName::root(seen.map_or(1, |seen| seen + 1), start),
            };
            loaded.seen_generation = Some(first.generation);
            loaded.segments.push(Segment::create(&dir, first, 0, disk)?);
        }
        let is_trusted = hints.clean_shutdown && existed && had_segments && !loaded.was_truncated;
        let log_end = loaded.segments.last().map_or(0, Segment::next_offset);
        let is_durable = is_trusted || settings.defects.has(Defect::RecoveredCountsAsFlushed);
        let recovery_point = if is_durable { log_end } else { hints.recovery_point.min(log_end) };
        // The last segment may have been truncated, here or before the crash; see `truncate.rs`.
        let roll_next = existed && had_segments && !is_trusted;
        let seen = loaded.seen_generation.unwrap_or(0);
        let mut log = PartitionLog {
            id,
            location,
            dir,
            is_moving: false,
            settings,
            segments: loaded.segments,
            log_start,
            remote,
            deleted_producers: prefix
                .filter(|prefix| prefix.log_start == log_start)
                .map(|prefix| prefix.state.producers)
                .unwrap_or_default(),
            highest_uploaded: -1,
            start: StartState::default(),
            high_watermark: 0,
            epochs: LeaderEpochCache::default(),
            producers: ProducerStates::default(),
            producers_checked: now,
            transactions: Transactions::default(),
            first_unstable_offset: None,
            // Segments deleted before the crash may reappear after the next one, and their generations are
            // unknown. The current time is an upper bound, because a log is truncated less than once per
            // microsecond.
            generation: if roll_next { seen.max(now.as_micros()) } else { seen },
            sync: SyncState::new(recovery_point, is_trusted),
            roll_next,
            has_gaps: extents.is_some(),
            pass: None,
            replaced: None,
        };
        log.remove_when_durable(loaded.replaced, disk);
        for segment in &mut log.segments {
            segment.first_write_at = now;
            segment.modified_at = now;
        }
        log.high_watermark = hints.high_watermark.clamp(log_start, log_end);
        log.find_continued_segments();
        log.rebuild_epoch_cache(disk)?;
        log.rebuild_producer_state(disk)?;
        if is_trusted {
            // A clean shutdown takes a snapshot at the log end offset.
            log.producers.keep_last_batches();
        }
        if !is_durable {
            log.mark_unflushed(recovery_point);
        }
        if !existed {
            log.write_partition_metadata(disk)?;
        }
        log.refresh_epoch_file(disk)?;
        log.emit_opened(existed, loaded.claimed_end, out);
        Ok(log)
    }

    /// Rebuilds the leader epoch cache. An epoch whose first batches were compacted away keeps its start
    /// offset from the checkpoint file, because followers truncate to that offset.
    fn rebuild_epoch_cache(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        let is_needed = self.has_gaps && !self.settings.defects.has(Defect::EpochCheckpointLost);
        let file =
            if is_needed { disk.read_file(&format!("{}/leader-epoch-checkpoint", self.dir))? } else { None };
        let mut written =
            LeaderEpochCache::parse_checkpoint(&file.unwrap_or_default()).into_iter().peekable();
        self.epochs = self.remote.as_ref().map(|remote| remote.state.epochs.clone()).unwrap_or_default();
        let mut gap_from = 0;
        let headers =
            self.segments.iter().flat_map(|segment| segment.index.iter()).map(|entry| Some(entry.header));
        for header in headers.chain([None]) {
            let (gap_to, next_epoch) = header.map_or((self.log_end_offset(), LeaderEpoch::MAX), |next| {
                (next.base_offset, next.leader_epoch)
            });
            while let Some(entry) = written.next_if(|entry| entry.start_offset < gap_to) {
                if gap_from <= entry.start_offset
                    && self.epochs.latest() < Some(entry.epoch)
                    && entry.epoch <= next_epoch
                {
                    self.epochs.assign(entry.epoch, entry.start_offset);
                }
            }
            if let Some(header) = header {
                self.epochs.note(&header);
                gap_from = header.next_offset();
            }
        }
        self.epochs.truncate_from_start(self.log_start_offset());
        Ok(())
    }

    /// Rebuilds producer and transaction state from the batches, with the result of loading Kafka's newest snapshot and
    /// replaying the batches after it (`UnifiedLog.rebuildProducerState`). Fails on a disk error.
    pub(super) fn rebuild_producer_state(&mut self, disk: &dyn Disk) -> Result<(), DiskError> {
        let LogSnapshot { mut producers, mut transactions, .. } = self.replay(Offset::MAX, disk)?;
        transactions.on_high_watermark_updated(self.high_watermark);
        transactions.truncate_from_start(self.log_start);
        let expiration = self.settings.producer_id_expiration;
        producers.expire(self.settings.wall_clock_ms(self.producers_checked), expiration, &transactions);
        self.producers = producers;
        self.transactions = transactions;
        Ok(())
    }

    /// Marks the active segment, and every segment that extends above the recovery point, as unflushed.
    fn mark_unflushed(&mut self, recovery_point: Offset) {
        for segment in self.segments.iter_mut().filter(|segment| segment.next_offset() > recovery_point) {
            segment.dirty.get_or_insert(0);
        }
        self.active_mut().dirty.get_or_insert(0);
    }

    fn emit_opened(&mut self, existed: bool, claimed_end: Offset, out: &mut Outbox) {
        let log = self.id.clone();
        let log_end = self.log_end_offset();
        if !existed {
            out.emit(Observation::LogCreated { log });
            return;
        }
        if claimed_end > log_end {
            let reason = TruncationReason::Recovery;
            out.emit(Observation::Truncated { log: log.clone(), from: claimed_end, to: log_end, reason });
        }
        self.emit_remote_prefix(PrefixSource::Disk, out);
        if self.has_gaps {
            out.emit(Observation::FoundCompacted { log: log.clone(), log_end });
        }
        out.emit(Observation::LogOpened {
            log,
            log_start: self.log_start_offset(),
            log_end,
            high_watermark: self.high_watermark,
            batches: self.all_batch_summaries(),
        });
        self.emit_producer_state(out);
        self.emit_first_unstable_offset(out);
    }
}

/// Returns whether the directory's `partition.metadata` identifies this log. Fails if it is malformed or has
/// another topic id.
fn has_partition_metadata(id: &LogId, dir: &str, disk: &dyn Disk) -> Result<bool, LogError> {
    let path = metadata_path(dir);
    let Some(content) = disk.read_file(&path)? else { return Ok(false) };
    match parse_metadata(&content) {
        Some(topic_id) if topic_id == id.topic_id => Ok(true),
        Some(found) => Err(LogError::InconsistentTopicId { dir: dir.to_owned(), found }),
        None => Err(LogError::Metadata(path)),
    }
}

/// Deletes the segments of a directory without `partition.metadata`, which are left over from an interrupted
/// deletion or from a log that never became durable. Returns the highest generation deleted.
fn remove_stray_segments(dir: &str, disk: &mut dyn Disk) -> Result<Option<u64>, DiskError> {
    let names = segment_names(dir, disk);
    for name in &names {
        disk.remove(&name.path(dir))?;
    }
    // These describe the deleted segments, and would apply to the new log when it is next opened.
    for path in [extents_path(dir), start_path(dir)] {
        if disk.read_file(&path)?.is_some() {
            disk.remove(&path)?;
        }
    }
    Ok(names.last().map(|name| name.generation))
}

/// Lists the segments by generation, then by base offset, so that each comes after its predecessor.
fn segment_names(dir: &str, disk: &dyn Disk) -> Vec<SegmentName> {
    let mut names: Vec<_> = disk.list(dir).iter().filter_map(|name| SegmentName::parse(name)).collect();
    names.sort_unstable();
    names
}

/// Returns the base offset of the first segment whose CRCs are verified. A file that a truncation or a crash has
/// started continues its predecessor, where Kafka has one segment.
fn first_verified_offset(names: &[SegmentName], hints: &RecoveryHints) -> Offset {
    if hints.clean_shutdown {
        return Offset::MAX;
    }
    // A file from before a truncation may have reappeared, and has a higher base offset than a newer one.
    let mut end = hints.recovery_point;
    for name in names.iter().rev() {
        if name.base_offset <= end && name.previous == Some(name.generation) {
            return name.base_offset;
        }
        end = end.min(name.base_offset);
    }
    0
}

struct LoadedSegments {
    /// Paths of segments that a cleaned segment has replaced.
    replaced: Vec<String>,
    segments: Vec<Segment>,
    was_truncated: bool,
    /// The log end offset before recovery truncated the log, as far as headers were readable.
    claimed_end: Offset,
    /// The highest truncation generation (part of a segment's file name) found in the log's directory. A new
    /// segment must not reuse the name of a lost one.
    seen_generation: Option<u64>,
}

/// A segment found during recovery that has an unbroken chain of predecessors back to a log's first segment.
struct Candidate {
    segment: Segment,
    /// Index of the previous segment among the candidates.
    before: Option<usize>,
    has_bad_tail: bool,
}

fn load_segments(
    dir: &str,
    hints: &RecoveryHints,
    recorded: Option<LogStartCheckpoint>,
    extents: Option<&Extents>,
    disk: &mut dyn Disk,
) -> Result<LoadedSegments, DiskError> {
    let names = segment_names(dir, disk);
    let newest = names.last().map(|name| name.generation);
    let mut loaded = LoadedSegments {
        replaced: Vec::new(),
        segments: Vec::new(),
        was_truncated: false,
        claimed_end: 0,
        seen_generation: newest.max(recorded.map(|recorded| recorded.generation)),
    };
    let verified_from = first_verified_offset(&names, hints);
    let mut candidates: Vec<Candidate> = Vec::new();
    for name in names {
        if extents.is_some() && candidates.iter().any(|candidate| candidate.segment.replaces(&name)) {
            loaded.replaced.push(name.path(dir));
            continue;
        }
        let check_crc = name.base_offset >= verified_from;
        let (mut segment, has_bad_tail) = Segment::open(dir, name, check_crc, extents.is_some(), disk)?;
        segment.extent = extents.and_then(|extents| extents.of(&segment));
        if extents
            .is_some_and(|extents| candidates.iter().any(|copy| extents.is_within(&segment, &copy.segment)))
        {
            loaded.replaced.push(segment.path);
            continue;
        }
        let claimed = if has_bad_tail { segment.claimed_end(disk)? } else { None };
        loaded.claimed_end = loaded.claimed_end.max(claimed.unwrap_or(segment.next_offset()));
        let before = find_predecessor(&candidates, &name);
        let is_first = name.previous.is_none() || recorded.is_some_and(|recorded| recorded.refers_to(&name));
        if !is_first && before.is_none() {
            disk.remove(&segment.path)?;
            loaded.was_truncated = true;
            continue;
        }
        candidates.push(Candidate { segment, before, has_bad_tail });
    }
    let chain = chain_of_last(&candidates);
    for (index, candidate) in candidates.into_iter().enumerate() {
        let Candidate { mut segment, has_bad_tail, .. } = candidate;
        let Some(at) = chain.iter().position(|member| *member == index) else {
            disk.remove(&segment.path)?;
            loaded.was_truncated = true;
            continue;
        };
        if has_bad_tail {
            disk.truncate(segment.file, segment.size)?;
            segment.dirty = Some(0);
            loaded.was_truncated = true;
        }
        loaded.segments.push(segment);
        crate::invariant!(at + 1 == loaded.segments.len(), "{dir}: segments out of order");
    }
    for next in 1..loaded.segments.len() {
        let base_offset = loaded.segments[next].base_offset;
        let segment = &mut loaded.segments[next - 1];
        if base_offset < segment.next_offset() {
            segment.truncate(base_offset, 0, disk)?;
            loaded.was_truncated = true;
        }
    }
    Ok(loaded)
}

/// Returns the log start offset: the recorded one, if the segment that it was recorded for is in the log.
/// Deletes the segments before that one, or all segments if the log ends below its start offset
/// (`LogLoader`).
fn recover_log_start(
    loaded: &mut LoadedSegments,
    recorded: Option<LogStartCheckpoint>,
    has_remote_prefix: bool,
    dir: &str,
    disk: &mut dyn Disk,
) -> Result<Offset, DiskError> {
    let first = loaded.segments.first().map_or(0, |segment| segment.base_offset);
    let Some(recorded) = recorded else { return Ok(first) };
    let is_empty = loaded.segments.is_empty();
    let holder = loaded.segments.iter().position(|segment| recorded.refers_to(&segment.name));
    let end = loaded.segments.last().map_or(0, Segment::next_offset);
    let dead = match holder {
        Some(_) if end < recorded.offset => loaded.segments.len(),
        Some(holder) => holder,
        None if is_empty => 0,
        // These segments do not continue the remote part of the log.
        None if has_remote_prefix && first != recorded.offset => loaded.segments.len(),
        None => return Ok(first),
    };
    for segment in loaded.segments.drain(..dead) {
        disk.remove(&segment.path)?;
        loaded.was_truncated = true;
    }
    crate::invariant!(
        first <= recorded.offset || holder.is_none(),
        "{dir}: starts at {first} > {}",
        recorded.offset
    );
    Ok(recorded.offset)
}

/// Finds the predecessor of `name`: the candidate that has the generation `name` refers to and extends to its
/// base offset. If that segment is now shorter or missing, data in between was lost and `name` is unusable.
fn find_predecessor(candidates: &[Candidate], name: &SegmentName) -> Option<usize> {
    candidates.iter().rposition(|Candidate { segment, .. }| {
        let ends_there = segment.extent.filter(|extent| extent.end == name.base_offset);
        let has_generation = Some(segment.name.generation) == name.previous;
        let is_cleaned_copy = ends_there.is_some_and(|extent| Some(extent.generation) == name.previous);
        let reaches_base =
            segment.base_offset < name.base_offset && name.base_offset <= segment.next_offset();
        (has_generation || is_cleaned_copy) && reaches_base && segment.has_boundary_at(name.base_offset)
    })
}

/// Returns the indexes of the segments that form the recovered log: the newest one and its predecessors,
/// oldest first.
fn chain_of_last(candidates: &[Candidate]) -> Vec<usize> {
    let mut chain: Vec<usize> =
        std::iter::successors(candidates.len().checked_sub(1), |index| candidates[*index].before).collect();
    chain.reverse();
    chain
}

#[cfg(test)]
mod tests {
    use super::super::fixture::*;
    use super::super::write_offset_checkpoint;
    use super::*;
    use crate::disk::MemoryDisk;
    use crate::trace::ProducerSummary;

    const SEGMENT: &str = "orders-0/00000000000000000000.log";

    fn log() -> Fixture {
        let mut log = Fixture::new(LogSettings::default());
        for sequence in 0..3 {
            log.append(idempotent_batch(1, 0, sequence, 1), sequence).unwrap();
        }
        log
    }

    fn hints(clean_shutdown: bool, recovery_point: Offset, high_watermark: Offset) -> RecoveryHints {
        RecoveryHints { clean_shutdown, recovery_point, high_watermark }
    }

    #[test]
    fn the_first_open_creates_and_the_second_finds() {
        let mut log = Fixture::new(LogSettings::default());
        assert_eq!(log.events(), [Observation::LogCreated { log: log_id() }]);
        log.reopen(hints(false, 0, 0)).unwrap();
        assert!(matches!(&log.events()[..],
            [Observation::LogOpened { batches, .. }, Observation::ProducerStates { states, .. }]
                if batches.is_empty() && states.is_empty()));
    }

    #[test]
    fn in_memory_state_is_rebuilt_from_disk() {
        let mut log = log();
        let epochs = log.log.epochs().clone();
        let producers = log.log.producers().clone();
        let events: Vec<_> = log.log.batch_summaries().collect();
        log.reopen(hints(false, 1, 2)).unwrap();
        assert_eq!((log.log.epochs(), log.log.producers()), (&epochs, &producers));
        assert_eq!((log.log.high_watermark(), log.log.recovery_point()), (2, 1));
        let opened = Observation::LogOpened {
            log: log_id(),
            log_start: 0,
            log_end: 3,
            high_watermark: 2,
            batches: events,
        };
        let producer =
            ProducerSummary { producer_id: 1, producer_epoch: 0, last_sequence: 2, last_offset: 2 };
        let producers = Observation::ProducerStates { log: log_id(), log_end: 3, states: vec![producer] };
        assert_eq!(log.events(), [opened, producers]);
    }

    #[test]
    fn log_4_recovery_truncates_at_the_corrupt_batch() {
        let mut log = log();
        let second = log.log.segments[0].index.get(1).unwrap().position;
        log.disk.corrupt_byte(SEGMENT, second + 65);
        log.reopen(hints(false, 3, 3)).unwrap();
        assert_eq!((log.log.log_end_offset(), log.log.high_watermark(), log.log.recovery_point()), (1, 1, 1));
        assert_eq!(
            (log.log.latest_epoch(), log.log.producers().get(1).unwrap().last_sequence()),
            (Some(0), 0)
        );
        let events = log.events();
        assert!(matches!(
            events[0],
            Observation::Truncated { from: 2, to: 1, reason: TruncationReason::Recovery, .. }
        ));
        assert!(matches!(events[1], Observation::LogOpened { log_end: 1, .. }));
    }

    #[test]
    fn log_4_only_the_segments_from_the_recovery_point_on_are_verified() {
        for (recovery_point, log_end) in [(1, 1), (2, 4), (4, 4)] {
            let segment_bytes = batch(1, 1).len() as i32;
            let mut log = Fixture::new(LogSettings { segment_bytes, ..Default::default() });
            log.append_epochs(&[0, 0, 0, 0]);
            log.disk.corrupt_byte("orders-0/00000000000000000001.log", 65);
            log.reopen(hints(false, recovery_point, 0)).unwrap();
            assert_eq!(log.log.log_end_offset(), log_end, "recovery point {recovery_point}");
        }
    }

    #[test]
    fn log_4_a_clean_shutdown_is_trusted() {
        let mut log = log();
        let second = log.log.segments[0].index.get(1).unwrap().position;
        log.disk.corrupt_byte(SEGMENT, second + 65);
        log.reopen(hints(true, 0, 3)).unwrap();
        assert_eq!((log.log.log_end_offset(), log.log.recovery_point()), (3, 3));
    }

    #[test]
    fn log_5_checkpoints_are_clamped() {
        let mut log = log();
        log.reopen(hints(false, 90, 90)).unwrap();
        assert_eq!((log.log.high_watermark(), log.log.recovery_point()), (3, 3));
        log.log.truncate_fully_and_start_at(40, &mut log.disk, &mut log.out).unwrap();
        log.reopen(hints(false, 0, 7)).unwrap();
        assert_eq!((log.log.log_start_offset(), log.log.high_watermark()), (40, 40));
    }

    #[test]
    fn log_4_segments_after_a_gap_are_deleted() {
        let segment_bytes = batch(1, 1).len() as i32;
        let mut log = Fixture::new(LogSettings { segment_bytes, ..Default::default() });
        log.append_epochs(&[0, 0, 0, 0]);
        log.disk.remove("orders-0/00000000000000000001.log").unwrap();
        log.reopen(hints(false, 0, 0)).unwrap();
        assert_eq!(log.log.log_end_offset(), 1);
        assert_eq!(log.disk.list("orders-0").iter().filter(|name| name.ends_with(".log")).count(), 1);
        log.append_epochs(&[1]);
        assert_eq!(log.log.log_end_offset(), 2);
    }

    #[test]
    fn deleted_segment_that_reappears_is_not_part_of_the_log() {
        let segment_bytes = batch(1, 1).len() as i32;
        let mut log = Fixture::new(LogSettings { segment_bytes, ..Default::default() });
        log.append_epochs(&[0, 1, 2]);
        let removed = log.disk.read_file("orders-0/00000000000000000002.log").unwrap().unwrap();
        log.truncate(1);
        log.append_epochs(&[3]);
        let end = log.log.log_end_offset();
        let back = log.disk.open("orders-0/00000000000000000002.log", true).unwrap();
        log.disk.append(back, removed).unwrap();
        log.reopen(hints(false, 0, 0)).unwrap();
        assert_eq!((log.log.log_end_offset(), log.log.latest_epoch()), (end, Some(3)));
        assert_eq!(log.log.segments.len(), 2);
        assert_eq!(log.disk.list("orders-0").iter().filter(|name| name.ends_with(".log")).count(), 2);
    }

    #[test]
    fn segments_deleted_before_a_crash_do_not_chain_onto_later_ones() {
        let segment_bytes = batch(1, 1).len() as i32;
        let mut log = Fixture::new(LogSettings { segment_bytes, ..Default::default() });
        log.append_epochs(&[0, 0]);
        log.truncate(1);
        log.append_epochs(&[1, 1]);
        log.truncate(2);
        log.append_epochs(&[1]);
        let removed = "orders-0/00000000000000000002.2.1.log";
        let content = log.disk.read_file(removed).unwrap().unwrap();
        log.truncate(1);
        log.reopen(hints(false, 0, 0)).unwrap();
        log.append_epochs(&[3]);
        let back = log.disk.open(removed, true).unwrap();
        log.disk.append(back, content).unwrap();
        log.reopen(hints(false, 0, 0)).unwrap();
        assert_eq!((log.log.log_end_offset(), log.log.latest_epoch()), (2, Some(3)));
    }

    #[test]
    fn a_directory_of_another_incarnation_is_not_opened() {
        let mut log = log();
        let other = LogId { topic_id: Uuid::from_u128(1_000), ..log_id() };
        let opened = PartitionLog::open(
            other,
            LogSettings::default(),
            hints(true, 0, 0),
            NOW,
            &mut log.disk,
            &mut log.out,
        );
        let found = log_id().topic_id;
        assert_eq!(opened.err(), Some(LogError::InconsistentTopicId { dir: "orders-0".to_owned(), found }));
    }

    #[test]
    fn segments_without_partition_metadata_are_discarded() {
        let mut log = log();
        log.disk.remove("orders-0/partition.metadata").unwrap();
        log.reopen(hints(true, 3, 3)).unwrap();
        assert_eq!(log.log.log_end_offset(), 0);
        assert_eq!(log.events(), [Observation::LogCreated { log: log_id() }]);
    }

    #[test]
    fn a_deleted_log_leaves_nothing() {
        let Fixture { mut disk, log, mut out } = log();
        write_offset_checkpoint("other", &[], &mut disk).unwrap();
        log.delete(&mut disk, &mut out).unwrap();
        assert_eq!(disk.list(""), ["other"]);
        assert_eq!(disk.list("orders-0"), Vec::<String>::new());
        let again =
            PartitionLog::open(log_id(), LogSettings::default(), hints(true, 3, 3), NOW, &mut disk, &mut out);
        assert_eq!(again.unwrap().log_end_offset(), 0);
        assert_eq!(MemoryDisk::new().list(""), Vec::<String>::new());
    }
}
