//! Advances and persists the log start offset (RET-1, RET-2, KIP-107, KIP-630).
//!
//! There are three steps. The offset advances in memory, which a crash undoes, so records that DeleteRecords
//! has deleted can come back. A checkpoint writes it to the file `log-start-offset`. Once that file is
//! durable and a retention check has run, the segments entirely below the offset are deleted. Recovery treats the
//! segment named in the file as the first one, whether or not earlier ones still exist. The file is ignored if a later
//! truncation or reset has replaced that segment.
//!
//! In a tiered log the offset is the local log start offset, and the same file has the [`RemotePrefix`]. In another log it
//! has the producers whose last batch is below the offset, which Kafka keeps in its `.snapshot` files.
//!
//! Differs from Kafka: each log has its own file for the log start offset, instead of one checkpoint for all
//! logs.

use super::cleaner::DELETED;
use super::error::LogError;
use super::partition_log::PartitionLog;
use super::producers::ProducerStates;
use super::segment::{Segment, SegmentName};
use super::snapshot::{LogSnapshot, RemotePrefix};
use crate::ids::Offset;
use crate::io::{Disk, DiskError, SyncToken};
use crate::rpc::{Outbox, Outgoing};
use crate::trace::Observation;

/// The name of the file in each partition's directory that stores the log start offset.
const FILE: &str = "log-start-offset";

/// The byte between the text of `log-start-offset` and the remote prefix: ASCII's record separator. It is not 0,
/// because zeros at the end of a damaged file would then decode as a prefix that starts at offset 0.
const SEPARATOR: u8 = 0x1e;

/// The content of `log-start-offset`: the log start offset and the segment that contains it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LogStartCheckpoint {
    pub offset: Offset,
    pub generation: u64,
    base_offset: Offset,
}

impl LogStartCheckpoint {
    /// Reads the log's `log-start-offset` file. Returns `None` if it is missing or malformed, and fails on a
    /// disk error.
    pub fn read(dir: &str, disk: &dyn Disk) -> Result<Option<LogStartCheckpoint>, DiskError> {
        let content = disk.read_file(&start_path(dir))?;
        let text = content.as_ref().and_then(|bytes| bytes.split(|byte| *byte == SEPARATOR).next());
        Ok(text.and_then(|text| LogStartCheckpoint::parse(std::str::from_utf8(text).ok()?)))
    }

    /// Reads the state below the offset that was written with this entry, if any. Its log start offset is lower
    /// only if the object store has records of the log. Fails on a disk error.
    pub fn read_prefix(&self, dir: &str, disk: &dyn Disk) -> Result<Option<Box<RemotePrefix>>, DiskError> {
        let content = disk.read_file(&start_path(dir))?.unwrap_or_default();
        let prefix = content.splitn(2, |byte| *byte == SEPARATOR).nth(1).and_then(RemotePrefix::decode);
        Ok(prefix.filter(|prefix| (0..=self.offset).contains(&prefix.log_start)).map(Box::new))
    }

    fn parse(text: &str) -> Option<LogStartCheckpoint> {
        let mut lines = text.lines();
        if lines.next()? != "0" {
            return None;
        }
        let mut fields = lines.next()?.split(' ');
        let offset = fields.next()?.parse().ok()?;
        let generation = fields.next()?.parse().ok()?;
        let base_offset = fields.next()?.parse().ok()?;
        let is_whole = fields.next().is_none() && lines.next().is_none();
        // The generation must leave room for a successor.
        if is_whole && generation < u64::MAX && 0 <= base_offset && base_offset <= offset {
            Some(LogStartCheckpoint { offset, generation, base_offset })
        } else {
            None
        }
    }

    /// Creates the entry for a log that starts at `offset` in `segment`.
    pub fn within(segment: &SegmentName, offset: Offset) -> LogStartCheckpoint {
        LogStartCheckpoint { offset, generation: segment.generation, base_offset: segment.base_offset }
    }

    /// Atomically replaces the log's `log-start-offset` file. Fails on a disk error.
    pub fn write(&self, dir: &str, disk: &mut dyn Disk) -> Result<SyncToken, DiskError> {
        disk.replace(&start_path(dir), self.text().into())
    }

    fn text(&self) -> String {
        format!("0\n{} {} {}\n", self.offset, self.generation, self.base_offset)
    }

    /// Returns whether `segment` is the one that contained the log start offset when it was persisted.
    pub fn refers_to(&self, segment: &SegmentName) -> bool {
        (self.generation, self.base_offset) == (segment.generation, segment.base_offset)
    }
}

/// Returns the path of a log's `log-start-offset` file.
pub(super) fn start_path(dir: &str) -> String {
    format!("{dir}/{FILE}")
}

/// Durability state of the `log-start-offset` file.
#[derive(Debug, Default)]
pub(super) struct StartState {
    writing: Option<SyncToken>,
    /// The content most recently written to the `log-start-offset` file.
    recorded: Option<LogStartCheckpoint>,
    /// Whether the new log start offset is durable, so that the segments below it can be deleted.
    may_remove: bool,
    /// Whether the log start offset has advanced since the file was written.
    is_stale: bool,
    /// Whether the segments below the log start offset stay until the next retention check.
    awaits_retention: bool,
}

impl StartState {
    /// Returns the token of the in-flight write of the `log-start-offset` file, if any.
    pub fn pending_sync(&self) -> Option<SyncToken> {
        self.writing
    }

    /// Handles a completed sync. Returns false if it was not for this file. After a failure, no segment is
    /// deleted until the log start offset advances again.
    pub fn on_synced(&mut self, token: SyncToken, is_durable: bool) -> bool {
        let is_mine = self.writing.take_if(|mine| *mine == token).is_some();
        self.may_remove |= is_mine && is_durable && !self.awaits_retention;
        is_mine
    }
}

impl PartitionLog {
    /// Advances the log start offset to `to`. Does nothing if `to` is not above it. Segments are deleted
    /// later, by [`PartitionLog::delete_obsolete_segments`]. Source:
    /// `UnifiedLog.maybeIncrementLogStartOffset`.
    ///
    /// # Errors
    ///
    /// `OutOfRange` if `to` is above the high watermark (P-8), or `Disk`. The log start offset is then
    /// unchanged.
    pub fn advance_log_start(
        &mut self,
        to: Offset,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), LogError> {
        let from = self.log_start_offset();
        if to <= from {
            return Ok(());
        }
        if to > self.high_watermark {
            return Err(LogError::OutOfRange { offset: to, start: from, end: self.high_watermark });
        }
        self.move_log_start(to, disk, out)
    }

    /// Advances the log start offset to `to`, which must be within the log. A disk error leaves it unchanged.
    pub(super) fn move_log_start(
        &mut self,
        to: Offset,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), LogError> {
        let from = self.log_start_offset();
        if self.id.is_metadata() {
            self.set_local_start(to, None, disk)?;
        } else {
            self.abort_cleaning(disk)?;
            self.log_start = self.log_start.max(to);
            self.remote.take_if(|_| to == self.log_start);
            if let Some(remote) = &mut self.remote {
                remote.log_start = to;
            }
            self.start.is_stale = true;
            self.transactions.truncate_from_start(self.log_start);
        }
        if self.epochs.truncate_from_start(to) {
            let epochs = self.epochs.clone();
            self.write_epochs(&epochs, disk)?;
        }
        out.emit(Observation::LogStartAdvanced { log: self.id.clone(), from, to });
        Ok(())
    }

    /// Returns whether a crash would revert the log start offset.
    pub fn needs_start_checkpoint(&self) -> bool {
        self.start.is_stale
    }

    /// Writes the log start offset if it has advanced (`LogManager.checkpointLogStartOffsets`).
    ///
    /// # Errors
    ///
    /// Any disk error.
    pub fn checkpoint_log_start(&mut self, disk: &mut dyn Disk) -> Result<(), LogError> {
        if self.start.is_stale {
            self.write_start(disk)?;
            self.start.awaits_retention = true;
        }
        Ok(())
    }

    /// Lets the segments below the log start offset be deleted as soon as that offset is durable
    /// (`UnifiedLog.deleteLogStartOffsetBreachedSegments`). Fails on a disk error.
    pub(super) fn release_segments(&mut self, disk: &mut dyn Disk) -> Result<(), LogError> {
        if self.start.is_stale || self.start.awaits_retention {
            self.write_start(disk)?;
        }
        Ok(())
    }

    fn write_start(&mut self, disk: &mut dyn Disk) -> Result<(), LogError> {
        self.set_local_start(self.log_start, self.remote.as_deref().cloned(), disk)
    }

    /// Persists and sets the local log start offset, and the part of the log below it unless that is empty.
    pub(super) fn set_local_start(
        &mut self,
        to: Offset,
        remote: Option<RemotePrefix>,
        disk: &mut dyn Disk,
    ) -> Result<(), LogError> {
        self.abort_cleaning(disk)?;
        let remote = remote.filter(|remote| remote.log_start < to);
        let recorded = LogStartCheckpoint::within(&self.segments[self.segment_containing(to)].name, to);
        let mut content = recorded.text().into_bytes();
        let deleted_producers =
            if remote.is_some() { ProducerStates::default() } else { self.producers.entirely_below(to) };
        let state = LogSnapshot { producers: deleted_producers.clone(), ..LogSnapshot::default() };
        let deleted = (!deleted_producers.by_id.is_empty()).then_some(RemotePrefix { log_start: to, state });
        if let Some(prefix) = remote.as_ref().or(deleted.as_ref()) {
            content.push(SEPARATOR);
            content.extend(prefix.encode());
        }
        let token = disk.replace(&start_path(&self.dir), content.into())?;
        self.start = StartState { writing: Some(token), recorded: Some(recorded), ..StartState::default() };
        self.deleted_producers = deleted_producers;
        self.log_start = to;
        self.remote = remote.map(Box::new);
        self.transactions.truncate_from_start(to);
        Ok(())
    }

    /// Deletes the segments entirely below the log start offset, once that offset is durable. Cheap if there
    /// are none. A segment is renamed at once, and frees its space after `file.delete.delay.ms`
    /// (`LocalLog.deleteSegmentFiles`).
    ///
    /// The segment named in `log-start-offset` is kept even if the log has rolled exactly at its start
    /// offset, because recovery needs it to identify the first segment.
    ///
    /// # Errors
    ///
    /// Any disk error.
    pub fn delete_obsolete_segments(
        &mut self,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), DiskError> {
        if self
            .replaced
            .as_ref()
            .is_some_and(|(awaited, _)| self.pending_syncs().all(|token| token != *awaited))
        {
            self.remove_replaced(disk)?;
        }
        if !std::mem::take(&mut self.start.may_remove) {
            return Ok(());
        }
        let is_named =
            |segment: &Segment| self.start.recorded.is_some_and(|start| start.refers_to(&segment.name));
        let dead = self.segments.iter().position(is_named).unwrap_or(0);
        let delay = self.settings.file_delete_delay;
        for mut segment in self.segments.drain(..dead) {
            if delay.is_zero() {
                disk.remove(&segment.path)?;
            } else {
                segment.rename(&self.dir, DELETED, disk)?;
                out.list.push(Outgoing::RemoveFile { path: segment.path, delay });
            }
            self.sync.note_directory_change();
        }
        Ok(())
    }

    /// Returns the segment that contains the log start offset and all later ones.
    pub(super) fn live_segments(&self) -> &[Segment] {
        &self.segments[self.segment_containing(self.log_start)..]
    }

    /// Returns the index of the segment that contains, or would contain, `offset`.
    pub(super) fn segment_containing(&self, offset: Offset) -> usize {
        self.segments.partition_point(|segment| segment.base_offset <= offset).saturating_sub(1)
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixture::*;
    use super::super::{LogSettings, RecoveryHints};
    use super::*;
    use crate::disk::UnsyncedData;

    /// Six records, one a segment, all committed and durable.
    fn log() -> Fixture {
        let segment_bytes = batch(1, 1).len() as i32;
        let mut log = Fixture::new(LogSettings { segment_bytes, ..Default::default() });
        log.append_epochs(&[0, 0, 1, 1, 2, 2]);
        log.log.set_high_watermark(6, None, &mut log.out);
        log.flush();
        log.events();
        log
    }

    fn segments(log: &Fixture) -> usize {
        log.disk.list("orders-0").iter().filter(|name| name.ends_with(".log")).count()
    }

    fn advance(log: &mut Fixture, to: Offset) {
        log.log.advance_log_start(to, &mut log.disk, &mut log.out).unwrap();
        log.log.checkpoint_log_start(&mut log.disk).unwrap();
    }

    #[test]
    fn a_crash_before_the_checkpoint_reverts_the_start() {
        let mut log = log();
        advance(&mut log, 1);
        log.log.advance_log_start(3, &mut log.disk, &mut log.out).unwrap();
        finish_syncs(&mut log);
        assert_eq!(log.log.log_start_offset(), 3);
        log.reopen(RecoveryHints::default()).unwrap();
        assert_eq!((log.log.log_start_offset(), log.log.log_end_offset()), (1, 6));
    }

    fn finish_syncs(log: &mut Fixture) {
        for token in log.disk.complete_all() {
            log.log.on_synced(token, &Ok(()), &mut log.out);
        }
        log.log.delete_obsolete_segments(&mut log.disk, &mut log.out).unwrap();
    }

    #[test]
    fn segments_are_deleted_only_after_a_retention_check_and_once_the_log_start_is_durable() {
        let mut log = log();
        advance(&mut log, 3);
        finish_syncs(&mut log);
        assert_eq!(segments(&log), 6, "a checkpoint deletes nothing");
        log.log.release_segments(&mut log.disk).unwrap();
        log.log.delete_obsolete_segments(&mut log.disk, &mut log.out).unwrap();
        assert_eq!((log.log.log_start_offset(), segments(&log)), (3, 6));
        finish_syncs(&mut log);
        assert_eq!((log.log.log_start_offset(), log.log.log_end_offset(), segments(&log)), (3, 6, 3));
        let moved = Observation::LogStartAdvanced { log: log_id(), from: 0, to: 3 };
        assert_eq!(log.events(), [moved]);
        assert!(log.log.read(2, 6, 99, true, &log.disk).is_err());
        assert!(!log.log.read(3, 6, 99, true, &log.disk).unwrap().is_empty());
    }

    #[test]
    fn p_8_the_start_never_passes_the_high_watermark_and_never_falls() {
        let mut log = log();
        let refused = log.log.advance_log_start(7, &mut log.disk, &mut log.out);
        assert_eq!(refused, Err(LogError::OutOfRange { offset: 7, start: 0, end: 6 }));
        advance(&mut log, 4);
        advance(&mut log, 2);
        assert_eq!(log.log.log_start_offset(), 4);
    }

    #[test]
    fn epochs_that_ended_below_the_start_are_forgotten() {
        let mut log = log();
        advance(&mut log, 3);
        let epochs: Vec<_> = log.log.epochs().entries().iter().map(|e| (e.epoch, e.start_offset)).collect();
        assert_eq!(epochs, [(1, 3), (2, 4)]);
    }

    #[test]
    fn a_start_survives_a_restart_wherever_the_crash_came() {
        for (durable, removed) in [(false, false), (true, false), (true, true)] {
            let mut log = log();
            advance(&mut log, 3);
            for token in if durable { log.disk.complete_all() } else { vec![] } {
                log.log.on_synced(token, &Ok(()), &mut log.out);
            }
            if removed {
                log.log.delete_obsolete_segments(&mut log.disk, &mut log.out).unwrap();
            }
            log.events();
            log.reopen(RecoveryHints::default()).unwrap();
            let found = (log.log.log_start_offset(), log.log.log_end_offset(), log.log.high_watermark());
            assert_eq!(found, (3, 6, 3), "durable {durable}, removed {removed}");
            assert_eq!(segments(&log), 3);
            assert_eq!(log.log.epochs().entries()[0].start_offset, 3);
            let events = log.events();
            assert!(
                matches!(&events[..], [Observation::LogOpened { log_start: 3, batches, .. }, _] if batches.len() == 3),
                "{events:?}"
            );
            log.append_epochs(&[2]);
            assert_eq!(log.log.log_end_offset(), 7);
        }
    }

    #[test]
    fn a_log_that_goes_on_in_a_new_segment_at_its_start_survives_a_restart() {
        let mut log = Fixture::new(LogSettings::default());
        log.append_epochs(&[0, 0, 0]);
        log.reopen(RecoveryHints { high_watermark: 3, ..Default::default() }).unwrap();
        advance(&mut log, 3);
        log.append_epochs(&[1, 1]);
        finish_syncs(&mut log);
        log.reopen(RecoveryHints::default()).unwrap();
        assert_eq!((log.log.log_start_offset(), log.log.log_end_offset()), (3, 5));
    }

    #[test]
    fn a_power_failure_brings_back_the_old_start_or_keeps_the_new_one() {
        for remains in [UnsyncedData::Dropped, UnsyncedData::Kept] {
            let mut log = log();
            advance(&mut log, 3);
            log.disk.power_loss(remains);
            log.reopen(RecoveryHints::default()).unwrap();
            assert!([0, 3].contains(&log.log.log_start_offset()));
            assert_eq!(log.log.log_end_offset(), 6);
        }
    }

    #[test]
    fn log_start_above_the_surviving_records_resets_the_log() {
        let mut log = Fixture::new(LogSettings::default());
        log.append_epochs(&[0, 0, 0]);
        log.flush();
        log.append_epochs(&[0, 0]);
        log.log.set_high_watermark(5, None, &mut log.out);
        advance(&mut log, 5);
        let start = log.disk.pending_syncs();
        for token in &start {
            log.disk.complete(*token);
        }
        log.disk.power_loss(UnsyncedData::Dropped);
        log.reopen(RecoveryHints::default()).unwrap();
        assert_eq!((log.log.log_start_offset(), log.log.log_end_offset()), (5, 5));
        log.append_epochs(&[1]);
        log.reopen(RecoveryHints::default()).unwrap();
        assert_eq!((log.log.log_start_offset(), log.log.log_end_offset()), (5, 6));
    }

    #[test]
    fn start_file_for_a_replaced_segment_is_ignored() {
        let mut log = log();
        advance(&mut log, 3);
        finish_syncs(&mut log);
        log.log.truncate_fully_and_start_at(2, &mut log.disk, &mut log.out).unwrap();
        log.append_epochs(&[3]);
        log.reopen(RecoveryHints::default()).unwrap();
        assert_eq!((log.log.log_start_offset(), log.log.log_end_offset()), (2, 3));
    }

    #[test]
    fn start_file_for_a_lost_segment_does_not_apply_to_its_successor() {
        let mut log = Fixture::new(LogSettings::default());
        log.append_epochs(&[0, 0]);
        log.truncate(1);
        log.append_epochs(&[1, 1]);
        log.log.set_high_watermark(3, None, &mut log.out);
        advance(&mut log, 3);
        log.disk.remove("orders-0/00000000000000000001.1.0.log").unwrap();
        log.reopen(RecoveryHints::default()).unwrap();
        log.append_epochs(&[2]);
        log.reopen(RecoveryHints::default()).unwrap();
        assert_eq!((log.log.log_start_offset(), log.log.log_end_offset()), (0, 2));
    }

    #[test]
    fn malformed_start_file_is_ignored() {
        for bad in ["", "1\n3 0 3\n", "0\n3 0\n", "0\n3 0 4\n", "0\n3 0 3 9\n", "0\n-1 0 -1\n", "0\n3 0 3\nx"]
        {
            assert_eq!(LogStartCheckpoint::parse(bad), None, "{bad:?}");
        }
        assert_eq!(LogStartCheckpoint::parse(&format!("0\n3 {} 3\n", u64::MAX)), None);
        let good = LogStartCheckpoint { offset: 7, generation: 2, base_offset: 5 };
        assert_eq!(LogStartCheckpoint::parse(&good.text()), Some(good));
    }
}
