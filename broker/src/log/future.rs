//! Moves a log to another log directory while it is in use (KIP-113).
//!
//! Segments are copied incrementally. Once the copy has caught up it is synced, and meanwhile the recovery
//! point does not advance past the copied data. Then, in one step, the remainder is copied, the log switches
//! to the new files, and `partition.metadata` is written for them. If two directories hold the log, the one
//! with the newer `partition.metadata` wins. The old directory can be removed once that file is durable. A
//! process crash at any point therefore loses nothing, and a power loss loses nothing that was flushed.
//!
//! Differs from Kafka: a move between log directories copies files byte for byte, whereas Kafka appends
//! batches to a log in a `-future` directory.

use bytes::Bytes;

use super::log_dir::{LogDir, LogLocation};
use super::partition_log::PartitionLog;
use super::partition_metadata::{directory, metadata_path, parse_metadata};
use super::segment::Segment;
use crate::collections::{VecMap, VecSet};
use crate::ids::{LogId, Offset, TopicPartition};
use crate::io::{Disk, DiskError, FileId, SyncToken};
use crate::time::Instant;

/// The copy of a log in another log directory, which replaces the log once it has caught up.
#[derive(Debug)]
pub struct FutureLog {
    log_dir: LogDir,
    dir: String,
    /// The segment copies, keyed by the source segment's file.
    segments: VecMap<FileId, SegmentCopy>,
    /// The copied auxiliary files that recovery relies on, by name.
    side_files: VecMap<String, Bytes>,
    syncs: VecSet<SyncToken>,
    /// Whether the copy has caught up and syncs were requested for all of it, so only later appends remain.
    is_covered: bool,
}

#[derive(Debug)]
struct SegmentCopy {
    path: String,
    file: FileId,
    size: u64,
}

impl SegmentCopy {
    /// Opens an existing copy of `segment`, and truncates it at the first byte in which they differ.
    fn reopen(path: String, segment: &Segment, disk: &mut dyn Disk) -> Result<SegmentCopy, DiskError> {
        let file = disk.open(&path, false)?;
        let length = disk.len(file).min(segment.size) as usize;
        let copied = disk.read(file, 0, length)?;
        let original = disk.read(segment.file, 0, length)?;
        let size = copied.iter().zip(&original).take_while(|(copy, byte)| copy == byte).count() as u64;
        disk.truncate(file, size)?;
        Ok(SegmentCopy { path, file, size })
    }
}

/// The state of a log directory move after a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MoveStatus {
    /// More data remains to be copied, or syncs are in flight.
    InProgress,
    /// The copy has caught up and is being synced.
    CaughtUp,
    /// The log now uses its new directory. Once this sync completes, the old one can be removed with
    /// [`remove_leftover`].
    Moved(SyncToken),
}

impl FutureLog {
    /// Starts moving `log` to `log_dir`.
    ///
    /// # Errors
    ///
    /// Any disk error in the log's current directory.
    pub fn begin(
        log: &mut PartitionLog,
        log_dir: LogDir,
        disk: &mut dyn Disk,
    ) -> Result<FutureLog, DiskError> {
        log.abort_cleaning(disk)?;
        log.is_moving = true;
        let dir = directory(log_dir, &log.id.partition);
        Ok(FutureLog {
            log_dir,
            dir,
            segments: VecMap::new(),
            side_files: VecMap::new(),
            syncs: VecSet::new(),
            is_covered: false,
        })
    }

    /// Continues a move that a restart has interrupted (`LogManager.loadLog`). It keeps what the copy shares with
    /// `log`, and deletes the rest.
    ///
    /// # Errors
    ///
    /// Any disk error.
    pub fn resume(
        log: &mut PartitionLog,
        log_dir: LogDir,
        disk: &mut dyn Disk,
    ) -> Result<FutureLog, DiskError> {
        let dir = directory(log_dir, &log.id.partition);
        let mut segments = VecMap::new();
        for name in disk.list(&dir) {
            let path = format!("{dir}/{name}");
            match log.segments.iter().find(|segment| segment.name.path(&dir) == path) {
                Some(segment) => {
                    drop(segments.insert(segment.file, SegmentCopy::reopen(path, segment, disk)?))
                }
                None => disk.remove(&path)?,
            }
        }
        Ok(FutureLog { segments, ..FutureLog::begin(log, log_dir, disk)? })
    }

    /// Returns the destination log directory.
    pub fn log_dir(&self) -> LogDir {
        self.log_dir
    }

    /// Returns the number of bytes copied so far.
    pub fn size_bytes(&self) -> u64 {
        self.segments.values().map(|copy| copy.size).sum()
    }

    /// Returns the number of offsets of `log` that have not been copied yet.
    pub fn lag(&self, log: &PartitionLog) -> Offset {
        let first_missing = |segment: &Segment| {
            let copied = self.segments.get(&segment.file).map_or(0, |copy| copy.size);
            let next = segment.index.partition_point(|entry| entry.end_position() <= copied);
            Some(segment.index.get(next)?.header.base_offset)
        };
        log.segments.iter().find_map(first_missing).map_or(0, |offset| log.log_end_offset() - offset)
    }

    /// Handles a completed sync. Returns whether this future log requested it.
    pub fn on_synced(&mut self, token: SyncToken) -> bool {
        self.syncs.remove(&token)
    }

    /// Advances the move and subtracts the copied bytes from `budget`. The final step may exceed the budget.
    ///
    /// # Errors
    ///
    /// Any disk error.
    pub fn step(
        &mut self,
        log: &mut PartitionLog,
        budget: &mut u64,
        now: Instant,
        disk: &mut dyn Disk,
    ) -> Result<MoveStatus, DiskError> {
        if !self.syncs.is_empty() {
            return Ok(MoveStatus::InProgress);
        }
        self.reconcile(log, disk)?;
        if self.is_covered {
            self.copy(log, &mut { u64::MAX }, disk)?;
            return self.replace_current_log(log, now, disk).map(MoveStatus::Moved);
        }
        self.copy(log, budget, disk)?;
        if self.size_bytes() < log.size_bytes() {
            log.limit_recovery_point(None, disk);
            return Ok(MoveStatus::InProgress);
        }
        self.syncs.extend(self.segments.values().map(|copy| disk.sync(copy.file)));
        self.syncs.insert(disk.sync_dir(&self.dir));
        self.is_covered = true;
        log.limit_recovery_point(Some(log.log_end_offset()), disk);
        Ok(MoveStatus::CaughtUp)
    }

    /// Drops the copies of segments that were truncated or deleted, and copies auxiliary files that changed.
    fn reconcile(&mut self, log: &PartitionLog, disk: &mut dyn Disk) -> Result<(), DiskError> {
        for (file, copy) in std::mem::take(&mut self.segments) {
            if log.segments.iter().any(|segment| segment.file == file && segment.size >= copy.size) {
                self.segments.insert(file, copy);
            } else {
                disk.remove(&copy.path)?;
                self.is_covered = false;
            }
        }
        // Skip segments and `partition.metadata`, whose names contain a dot.
        for name in disk.list(&log.dir).into_iter().filter(|name| !name.contains('.')) {
            let content = disk.read_file(&format!("{}/{name}", log.dir))?.unwrap_or_default();
            if self.side_files.get(&name) != Some(&content) {
                disk.replace(&format!("{}/{name}", self.dir), content.clone())?;
                self.side_files.insert(name, content);
                self.is_covered = false;
            }
        }
        Ok(())
    }

    fn copy(&mut self, log: &PartitionLog, budget: &mut u64, disk: &mut dyn Disk) -> Result<(), DiskError> {
        for segment in &log.segments {
            let mut copy = match self.segments.remove(&segment.file) {
                Some(copy) => copy,
                None => {
                    let Segment { path, file, size, .. } = Segment::create(&self.dir, segment.name, 0, disk)?;
                    SegmentCopy { path, file, size }
                }
            };
            let bytes = (segment.size - copy.size).min(*budget);
            if bytes > 0 {
                disk.append(copy.file, disk.read(segment.file, copy.size, bytes as usize)?)?;
                copy.size += bytes;
                *budget -= bytes;
            }
            self.segments.insert(segment.file, copy);
        }
        Ok(())
    }

    fn replace_current_log(
        &self,
        log: &mut PartitionLog,
        now: Instant,
        disk: &mut dyn Disk,
    ) -> Result<SyncToken, DiskError> {
        let location = LogLocation {
            since: now.as_micros().max(log.location.since.saturating_add(1)),
            log_dir: self.log_dir,
        };
        let before = (
            std::mem::replace(&mut log.location, location),
            std::mem::replace(&mut log.dir, self.dir.clone()),
        );
        let token = log.write_partition_metadata(disk).inspect_err(|_| (log.location, log.dir) = before)?;
        let write = log.sync.next_write();
        for segment in &mut log.segments {
            let copy = &self.segments[&segment.file];
            segment.path = copy.path.clone();
            segment.file = copy.file;
            segment.dirty = Some(write);
        }
        log.sync.detach_flushes();
        log.sync.note_directory_change();
        log.stop_moving(disk);
        Ok(token)
    }
}

impl PartitionLog {
    /// Ends a log directory move, leaving the log in its current directory.
    pub fn stop_moving(&mut self, disk: &mut dyn Disk) {
        self.is_moving = false;
        self.limit_recovery_point(None, disk);
    }

    /// Sets the upper limit on the recovery point. Repeats the flush if the previous limit may have discarded
    /// one.
    fn limit_recovery_point(&mut self, ceiling: Option<Offset>, disk: &mut dyn Disk) {
        if std::mem::replace(&mut self.sync.ceiling, ceiling).is_some() {
            self.flush(disk);
        }
    }
}

/// Returns whether `log_dir`, which is not the log's current log directory, contains leftover files of the
/// log.
pub fn has_leftover(log_dir: LogDir, id: &LogId, disk: &dyn Disk) -> bool {
    let dir = directory(log_dir, &id.partition);
    let owner = disk.read_file(&metadata_path(&dir)).ok().flatten().and_then(|text| parse_metadata(&text));
    owner.is_none_or(|owner| owner == id.topic_id) && !disk.list(&dir).is_empty()
}

/// Returns whether the [leftover files](has_leftover) in `log_dir` are of a move to it that has not completed.
pub fn is_unfinished_copy(log_dir: LogDir, partition: &TopicPartition, disk: &dyn Disk) -> bool {
    matches!(disk.read_file(&metadata_path(&directory(log_dir, partition))), Ok(None))
}

/// Removes a partition's leftover files and checkpoint entries from `log_dir`.
///
/// # Errors
///
/// Any disk error.
pub fn remove_leftover(
    log_dir: LogDir,
    partition: &TopicPartition,
    disk: &mut dyn Disk,
) -> Result<(), DiskError> {
    let dir = directory(log_dir, partition);
    if !disk.list(&dir).is_empty() {
        disk.remove_dir(&dir)?;
        disk.sync_dir(&dir);
    }
    super::checkpoint::remove_partition(log_dir, partition, disk)
}

#[cfg(test)]
mod tests {
    use rand::seq::SliceRandom;
    use rand::{Rng, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::disk::{MemoryDisk, UnsyncedData};
    use crate::ids::Uuid;
    use crate::log::{BatchBuilder, LogSettings, RecoveryHints, find_logs};
    use crate::rpc::Outbox;

    fn open(disk: &mut MemoryDisk) -> PartitionLog {
        let id = LogId { partition: TopicPartition::new("t", 0), topic_id: Uuid::from_u128(5) };
        let location = find_logs(disk).first().map(|(_, location)| *location).unwrap_or_default();
        let settings = LogSettings { segment_bytes: 300, ..LogSettings::default() };
        PartitionLog::open_at(
            location,
            id,
            settings,
            RecoveryHints::default(),
            Instant::ZERO,
            disk,
            &mut Outbox::default(),
        )
        .unwrap()
    }

    /// Runs appends, move steps and syncs in random order, and stops at a random point.
    fn moving(rng: &mut ChaCha8Rng, disk: &mut MemoryDisk) -> PartitionLog {
        let mut log = open(disk);
        let out = &mut Outbox::default();
        let mut future = FutureLog::begin(&mut log, LogDir(1), disk).unwrap();
        let mut last = MoveStatus::InProgress;
        for _ in 0..rng.gen_range(0..60) {
            match (rng.gen_range(0..6), disk.pending_syncs().choose(rng).copied()) {
                (0, _) => {
                    let mut batch = BatchBuilder::new();
                    batch.push(0, None, Some(b"v"), &[]);
                    log.append_as_leader(batch.build(), 0, Instant::ZERO, disk, out).unwrap();
                    log.flush(disk);
                }
                (1, _) if log.is_moving() => {
                    last = future.step(&mut log, &mut 200, Instant::ZERO, disk).unwrap()
                }
                (_, Some(token)) => {
                    log.on_synced(token, &disk.complete(token).unwrap(), out);
                    future.on_synced(token);
                    if last == MoveStatus::Moved(token) {
                        remove_leftover(LogDir::FIRST, &log.id.partition, disk).unwrap();
                    }
                }
                _ => {}
            }
        }
        log
    }

    #[test]
    fn a_resumed_move_keeps_what_was_copied_and_ends_with_the_same_records() {
        let mut resumed_bytes = 0;
        for seed in 0..300 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let mut disk = MemoryDisk::new();
            moving(&mut rng, &mut disk);
            disk.power_loss(UnsyncedData::Random(&mut rng));
            let mut log = open(&mut disk);
            if log.log_dir() == LogDir(1) {
                continue;
            }
            let mut future = FutureLog::resume(&mut log, LogDir(1), &mut disk).unwrap();
            resumed_bytes += future.size_bytes();
            while log.is_moving() {
                future.step(&mut log, &mut 200, Instant::ZERO, &mut disk).unwrap();
                for token in disk.complete_all() {
                    future.on_synced(token);
                }
            }
            let moved = open(&mut disk);
            assert_eq!(
                (moved.log_dir(), moved.log_end_offset()),
                (LogDir(1), log.log_end_offset()),
                "seed {seed}"
            );
        }
        assert_ne!(resumed_bytes, 0);
    }

    #[test]
    fn crash_during_a_move_loses_nothing_and_power_loss_keeps_flushed_records() {
        let mut homes = VecSet::new();
        for seed in 0..3_000 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let mut disk = MemoryDisk::new();
            let before = moving(&mut rng, &mut disk);
            let (remains, due) = match seed % 3 {
                0 => (UnsyncedData::Kept, before.log_end_offset()),
                _ => (UnsyncedData::Random(&mut rng), before.recovery_point()),
            };
            disk.power_loss(remains);
            let after = open(&mut disk);
            assert!(after.log_end_offset() >= due, "seed {seed}");
            homes.insert((before.log_dir(), after.log_dir()));
        }
        assert_eq!(homes.len(), 3, "not moved yet, moved, and taken back by the power loss");
    }
}
