//! Log flushing: tracks what is durable and what in-flight syncs will make durable (D-2).
//!
//! A flush syncs every file and directory entry that a power failure could lose. The recovery point advances
//! only when all of those syncs have completed, and only to the log end offset at the start of the flush.

use super::error::LogError;
use super::partition_log::PartitionLog;
use super::partition_metadata::{metadata_path, metadata_text};
use crate::collections::VecSet;
use crate::defects::Defect;
use crate::ids::*;
use crate::io::{Disk, DiskError, SyncToken};
use crate::rpc::Outbox;
use crate::time::Instant;
use crate::trace::Observation;

/// An in-flight flush.
#[derive(Debug, Clone)]
struct Flush {
    /// The log end offset at the start of the flush. Truncation lowers it.
    up_to: Offset,
    /// The writes that the flush makes durable.
    covers: Covered,
    /// The token of the flush's last sync, which identifies the flush to its caller.
    last_token: SyncToken,
    outstanding: VecSet<SyncToken>,
}

/// The writes that a flush makes durable: the base offset and last write number of each dirty segment, and
/// the number of the last directory change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Covered {
    segments: Vec<(Offset, u64)>,
    directory: Option<u64>,
}

/// Durability state of `partition.metadata`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Metadata {
    Durable,
    Syncing(SyncToken),
    Unknown,
}

/// Durability state of a log: its recovery point and in-flight syncs.
#[derive(Debug)]
pub(super) struct SyncState {
    recovery_point: Offset,
    /// The offset below which `flush.messages` requires records to be durable before they are acknowledged.
    required: Offset,
    /// When the flush scheduler last flushed the log.
    scheduled_at: Option<Instant>,
    /// Upper limit on the recovery point while the log moves to another log directory (see `future.rs`).
    pub ceiling: Option<Offset>,
    writes: u64,
    /// The write number of the last unsynced file creation or removal in the log's directory, if any.
    directory: Option<u64>,
    metadata: Metadata,
    flushes: Vec<Flush>,
    /// In-flight syncs of this log that no flush waits for.
    side: VecSet<SyncToken>,
}

impl SyncState {
    /// Creates the state for a newly opened log. Directory entries are assumed durable only if `is_trusted`.
    pub fn new(recovery_point: Offset, is_trusted: bool) -> SyncState {
        SyncState {
            recovery_point,
            required: 0,
            scheduled_at: None,
            ceiling: None,
            writes: 0,
            directory: (!is_trusted).then_some(0),
            metadata: if is_trusted { Metadata::Durable } else { Metadata::Unknown },
            flushes: Vec::new(),
            side: VecSet::new(),
        }
    }

    pub fn recovery_point(&self) -> Offset {
        self.recovery_point
    }

    /// Returns the next write sequence number.
    pub fn next_write(&mut self) -> u64 {
        self.writes += 1;
        self.writes
    }

    /// Records that a file was created or removed, so that the next flush syncs the directory.
    pub fn note_directory_change(&mut self) {
        self.directory = Some(self.next_write());
    }

    /// Records the sync of an auxiliary file that no durability guarantee depends on.
    pub fn note_side_file(&mut self, token: SyncToken) {
        self.side.insert(token);
    }

    pub fn note_metadata(&mut self, token: SyncToken) {
        self.metadata = Metadata::Syncing(token);
    }

    /// Lowers the recovery point, and the targets of in-flight flushes, to at most `to`.
    pub fn lower(&mut self, to: Offset) {
        self.recovery_point = self.recovery_point.min(to);
        self.required = self.required.min(to);
        for flush in &mut self.flushes {
            flush.up_to = flush.up_to.min(to);
        }
    }

    /// Detaches the in-flight flushes, so that their completion does not advance the recovery point.
    pub fn detach_flushes(&mut self) {
        self.side.extend(self.flushes.drain(..).flat_map(|flush| flush.outstanding));
    }

    fn on_metadata_synced(&mut self, token: SyncToken, is_durable: bool) -> bool {
        let is_match = self.metadata == Metadata::Syncing(token);
        if is_match {
            self.metadata = if is_durable { Metadata::Durable } else { Metadata::Unknown };
        }
        is_match
    }
}

impl PartitionLog {
    /// Returns whether at least `flush.messages` records are neither durable nor awaited. Those that only a
    /// background flush is syncing count too (`LocalLog.unflushedMessages`).
    pub fn needs_flush(&self) -> bool {
        let requested = self.sync.flushes.iter().map(|flush| flush.up_to).max();
        let covered = requested.unwrap_or(0).min(self.sync.required).max(self.sync.recovery_point);
        self.log_end_offset() - covered >= self.settings.flush_messages
    }

    /// Starts a flush if `flush.messages` requires one. The log then [awaits](Self::awaits_flush) its
    /// completion.
    pub fn maybe_flush(&mut self, disk: &mut dyn Disk) {
        if self.needs_flush() && !self.settings.defects.has(Defect::FlushMessagesIgnored) {
            self.sync.required = self.log_end_offset();
            self.flush(disk);
        }
    }

    /// Starts a flush for the flush scheduler if `flush.ms` has passed since its last one (`LogManager.flushDirtyLogs`).
    /// Appends do not wait for it.
    ///
    /// Differs from Kafka (affects results): `flush.ms` counts from the scheduler's first run after a write, and from its own flushes. In
    /// Kafka it counts from the opening of the log and from any flush, so the flushes have another phase.
    pub fn flush_if_due(&mut self, now: Instant, disk: &mut dyn Disk) {
        if self.is_dirty() && now - *self.sync.scheduled_at.get_or_insert(now) >= self.settings.flush_interval
        {
            self.sync.scheduled_at = Some(now);
            self.flush(disk);
        }
    }

    /// Returns whether a flush required by `flush.messages` is in flight. Kafka's append blocks during such a
    /// flush, so until it completes the leader acknowledges nothing new and a follower does not fetch.
    pub fn awaits_flush(&self) -> bool {
        self.sync.required > self.sync.recovery_point
    }

    /// Returns the end offset of the in-flight flush that `flush.messages` requires, if there is one.
    pub fn awaited_flush(&self) -> Option<Offset> {
        self.awaits_flush().then_some(self.sync.required)
    }

    /// Returns the leader's own end offset for computing the high watermark: the recovery point during a
    /// flush required by `flush.messages`, otherwise the log end offset.
    pub fn acknowledgeable_end(&self) -> Offset {
        if self.awaits_flush() { self.sync.recovery_point } else { self.log_end_offset() }
    }

    /// Returns whether a power failure could lose a write or a directory entry of this log.
    pub fn is_dirty(&self) -> bool {
        self.sync.directory.is_some() || self.segments.iter().any(|segment| segment.dirty.is_some())
    }

    /// Starts making the whole log durable. Returns `None` if it already is. A repeated call with no change
    /// in between starts no sync and returns the same token.
    ///
    /// A flush may consist of several syncs, so wait for [`recovery_point`](Self::recovery_point) to advance,
    /// not for the token.
    pub fn flush(&mut self, disk: &mut dyn Disk) -> Option<SyncToken> {
        let segments = self.segments.iter().filter_map(|s| s.dirty.map(|write| (s.base_offset, write)));
        let covers = Covered { segments: segments.collect(), directory: self.sync.directory };
        let up_to = self.log_end_offset();
        if let Some(running) = self.sync.flushes.last()
            && (running.up_to, &running.covers) == (up_to, &covers)
        {
            return Some(running.last_token);
        }
        let mut outstanding = VecSet::new();
        let mut last_token = None;
        if self.sync.metadata == Metadata::Unknown
            && let Ok(token) =
                disk.replace(&metadata_path(&self.dir), metadata_text(self.id.topic_id, self.location))
        {
            self.sync.metadata = Metadata::Syncing(token);
        }
        match self.sync.metadata {
            Metadata::Syncing(token) => last_token = Some(token),
            Metadata::Durable => {}
            Metadata::Unknown => return None, // disk error: the recovery point does not advance
        }
        outstanding.extend(last_token);
        for segment in self.segments.iter().filter(|segment| segment.dirty.is_some()) {
            last_token = Some(disk.sync(segment.file));
            outstanding.extend(last_token);
        }
        if covers.directory.is_some() && !self.settings.defects.has(Defect::DirectoryNotSynced) {
            last_token = Some(disk.sync_dir(&self.dir));
            outstanding.extend(last_token);
        }
        let last_token = last_token?;
        self.sync.flushes.push(Flush { up_to, covers, last_token, outstanding });
        Some(last_token)
    }

    /// Returns the bytes that Kafka reads after an unclean stop: the whole segment that holds the recovery
    /// point, and all later ones (`LogLoader.recoverLog`).
    pub fn bytes_to_recover(&self) -> u64 {
        let first = self.segments.iter().rposition(|segment| segment.base_offset <= self.sync.recovery_point);
        self.segments[first.unwrap_or(0)..].iter().map(|segment| segment.size).sum()
    }

    /// Returns the tokens of this log's in-flight syncs.
    pub fn pending_syncs(&self) -> impl Iterator<Item = SyncToken> {
        let metadata = match self.sync.metadata {
            Metadata::Syncing(token) => Some(token),
            Metadata::Durable | Metadata::Unknown => None,
        };
        let flushes = self.sync.flushes.iter().flat_map(|flush| &flush.outstanding);
        metadata
            .into_iter()
            .chain(self.start.pending_sync())
            .chain(self.sync.side.iter().chain(flushes).copied())
    }

    /// Handles a completed sync. Returns false if this log did not request it.
    ///
    /// When all syncs of a flush have succeeded, advances the recovery point and emits `Flushed`. After a
    /// failure the recovery point is unchanged and the next flush retries.
    pub fn on_synced(&mut self, token: SyncToken, result: &Result<(), DiskError>, out: &mut Outbox) -> bool {
        let mut was_mine = self.sync.side.remove(&token);
        was_mine |= self.sync.on_metadata_synced(token, result.is_ok());
        was_mine |= self.start.on_synced(token, result.is_ok());
        let mut finished = Vec::new();
        let mut detached = VecSet::new();
        for mut flush in std::mem::take(&mut self.sync.flushes) {
            let concerns = flush.outstanding.remove(&token);
            was_mine |= concerns;
            if concerns && result.is_err() {
                detached.append(&mut flush.outstanding);
            } else if concerns && flush.outstanding.is_empty() {
                finished.push(flush);
            } else {
                self.sync.flushes.push(flush);
            }
        }
        self.sync.side.append(&mut detached);
        if was_mine && result.is_err() {
            self.pass = None;
            self.replaced = None; // recovery cleans up their files
        }
        for flush in finished {
            self.finish(flush, out);
        }
        was_mine
    }

    fn finish(&mut self, flush: Flush, out: &mut Outbox) {
        if self.sync.ceiling.is_some_and(|ceiling| flush.up_to > ceiling) {
            return;
        }
        for (base_offset, write) in &flush.covers.segments {
            let covered =
                |s: &&mut super::segment::Segment| s.base_offset == *base_offset && s.dirty == Some(*write);
            if let Some(segment) = self.segments.iter_mut().find(covered) {
                segment.dirty = None;
            }
        }
        if self.sync.directory == flush.covers.directory {
            self.sync.directory = None;
        }
        if flush.up_to > self.sync.recovery_point {
            crate::invariant!(flush.up_to <= self.log_end_offset(), "{} flushed beyond its end", self.id);
            self.sync.recovery_point = flush.up_to;
            out.emit(Observation::Flushed { log: self.id.clone(), up_to: flush.up_to });
        }
    }

    /// Rewrites `leader-epoch-checkpoint` if it differs from the leader epoch cache. Fails on a disk error.
    pub(super) fn refresh_epoch_file(&mut self, disk: &mut dyn Disk) -> Result<(), LogError> {
        let path = format!("{}/leader-epoch-checkpoint", self.dir);
        let wanted = self.epochs.to_checkpoint();
        let found = disk.read_file(&path)?;
        if found.as_ref() != Some(&wanted) && (found.is_some() || !self.epochs.entries().is_empty()) {
            let token = disk.replace(&path, wanted)?;
            self.sync.note_side_file(token);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::LogSettings;
    use super::super::fixture::*;
    use super::*;

    fn finish_all(log: &mut Fixture) {
        for token in log.disk.complete_all() {
            assert!(log.log.on_synced(token, &Ok(()), &mut log.out));
        }
    }

    #[test]
    fn recovery_point_advances_to_the_log_end_at_flush_start() {
        let mut log = Fixture::new(LogSettings::default());
        log.append_epochs(&[0, 0]);
        assert!(log.log.flush(&mut log.disk).is_some());
        log.append_epochs(&[0]);
        log.events();
        finish_all(&mut log);
        assert_eq!(log.log.recovery_point(), 2);
        assert_eq!(log.events(), [Observation::Flushed { log: log_id(), up_to: 2 }]);
        log.flush();
        assert_eq!((log.log.recovery_point(), log.log.flush(&mut log.disk)), (3, None));
    }

    #[test]
    fn repeated_flush_without_changes_starts_no_sync() {
        let mut log = Fixture::new(LogSettings::default());
        log.append_epochs(&[0]);
        let first = log.log.flush(&mut log.disk);
        let pending = log.disk.pending_syncs();
        assert_eq!(log.log.flush(&mut log.disk), first);
        assert_eq!(log.disk.pending_syncs(), pending);
    }

    #[test]
    fn the_recovery_point_waits_for_the_directory_of_a_new_segment() {
        let segment_bytes = batch(1, 1).len() as i32;
        let mut log = Fixture::new(LogSettings { segment_bytes, ..Default::default() });
        log.append_epochs(&[0]);
        log.flush();
        log.log.roll(&mut log.disk).unwrap();
        log.append_epochs(&[0]);
        log.log.flush(&mut log.disk);
        let syncs = log.disk.pending_syncs();
        assert_eq!(syncs.len(), 2, "the segment and the directory");
        assert!(log.log.on_synced(syncs[0], &Ok(()), &mut log.out));
        assert_eq!(log.log.recovery_point(), 1);
        assert!(log.log.on_synced(syncs[1], &Ok(()), &mut log.out));
        assert_eq!(log.log.recovery_point(), 2);
    }

    #[test]
    fn a_segment_is_flushed_when_it_rolls() {
        let segment_bytes = 2 * batch(1, 1).len() as i32;
        let mut log = Fixture::new(LogSettings { segment_bytes, ..Default::default() });
        log.append_epochs(&[0, 0, 0, 0]);
        for token in log.disk.complete_all() {
            log.log.on_synced(token, &Ok(()), &mut log.out);
        }
        assert_eq!(log.log.recovery_point(), 2);
    }

    #[test]
    fn a_failed_sync_leaves_the_recovery_point_and_may_be_repeated() {
        let mut log = Fixture::new(LogSettings::default());
        log.append_epochs(&[0]);
        log.log.flush(&mut log.disk);
        let failure = Err(DiskError::Io("disk".to_owned()));
        for token in log.disk.complete_all() {
            assert!(
                log.log.on_synced(token, &failure, &mut log.out),
                "the log recognizes the remaining syncs of a failed flush"
            );
        }
        assert_eq!(log.log.recovery_point(), 0);
        log.flush();
        assert_eq!(log.log.recovery_point(), 1);
        assert!(!log.log.on_synced(SyncToken(9_999), &Ok(()), &mut log.out));
    }

    #[test]
    fn truncation_lowers_an_in_flight_flush() {
        let mut log = Fixture::new(LogSettings::default());
        log.append_epochs(&[0, 0, 0]);
        log.log.flush(&mut log.disk);
        log.truncate(1);
        log.append_epochs(&[1, 1, 1]);
        finish_all(&mut log);
        assert_eq!(log.log.recovery_point(), 1);
        log.truncate(0);
        assert_eq!(log.log.recovery_point(), 0);
    }

    #[test]
    fn flush_messages_counts_what_no_awaited_flush_covers() {
        let mut log = Fixture::new(LogSettings { flush_messages: 2, ..Default::default() });
        log.append_epochs(&[0]);
        assert!(!log.log.needs_flush());
        log.log.flush(&mut log.disk);
        log.append_epochs(&[0]);
        assert!(log.log.needs_flush());
        log.log.maybe_flush(&mut log.disk);
        assert!(!log.log.needs_flush(), "a flush is already in flight");
        assert!(log.log.awaits_flush() && log.log.acknowledgeable_end() == 0, "nothing is durable yet");
        log.flush();
        assert!(!log.log.awaits_flush() && log.log.acknowledgeable_end() == 2);
    }
}
