//! Log truncation (LOG-6).
//!
//! A truncation is not immediately durable. A power failure may undo it in one file while another file
//! already holds later records, and the two would look like one log. A truncated file is therefore never
//! appended to: the next append rolls a segment in a new generation. This lets recovery determine which files
//! belong together (see `loader.rs`).
//!
//! Differs from Kafka: after a truncation or a crash, appends go to a new file, so a power failure cannot mix old
//! and new records in one file. Rolling, retention, compaction and uploads treat both files as one segment. Reading
//! across that point takes one more fetch.

use super::cleaner::Extent;
use super::error::LogError;
use super::partition_log::PartitionLog;
use super::producers::ProducerStates;
use super::segment::{Segment, SegmentName};
use super::snapshot::RemotePrefix;
use super::start::StartState;
use crate::defects::Defect;
use crate::ids::*;
use crate::io::Disk;
use crate::rpc::Outbox;
use crate::tiered::PrefixSource;
use crate::trace::{Observation, TruncationReason};

impl PartitionLog {
    /// Truncates the log to `to`, lowers the high watermark if needed and rebuilds the producer state.
    ///
    /// If `to` is at or above the log end offset, only the epochs of leaders that never appended are removed.
    /// If `to` is in a gap that compaction has left, the log ends there. Otherwise, if no record remains, the log is
    /// reset to the lower of `to` and its log start offset. Source: `UnifiedLog.truncateTo`, LOG-6.
    ///
    /// Differs from Kafka: a truncation to an offset inside a batch is rounded down to the start of that batch.
    ///
    /// # Errors
    ///
    /// Any disk error. The log may then be partly truncated, but is consistent.
    pub fn truncate_to(
        &mut self,
        to: Offset,
        reason: TruncationReason,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), LogError> {
        let start = self.log_start_offset();
        let from = self.log_end_offset();
        let first = self.batch_summaries().next();
        self.forget_uploads_from(to);
        let is_in_first_gap =
            self.log_start < to && first.as_ref().is_none_or(|first| to <= first.base_offset);
        if to < start || !is_in_first_gap && first.map_or(to < from, |first| to <= first.last_offset) {
            if self.remote.is_some() && to > start {
                return self.truncate_to_remote_prefix(to, reason, disk, out);
            }
            return self.reset_to(to.min(start), reason, disk, out);
        }
        if to < from {
            let truncated = self.truncate_segments(to, disk);
            self.finish_truncation(from, reason, disk, out)?;
            truncated?;
        } else if self.settings.defects.has(Defect::EpochsKeptOnEmptyTruncate) {
            return Ok(());
        }
        if self.epochs.truncate_from_end(self.log_end_offset()) {
            let epochs = self.epochs.clone();
            self.write_epochs(&epochs, disk)?;
        }
        Ok(())
    }

    fn truncate_segments(&mut self, to: Offset, disk: &mut dyn Disk) -> Result<(), LogError> {
        self.abort_cleaning(disk)?;
        let was_cleaned = to < self.first_dirty_offset();
        self.roll_next = true;
        while self.segments.len() > 1 && self.active().base_offset >= to {
            disk.remove(&self.active().path)?;
            self.segments.pop();
            self.sync.note_directory_change();
        }
        let write = self.sync.next_write();
        let active = self.active_mut();
        let end = active.index.get(active.find(to)).map_or(to, |entry| entry.header.base_offset.min(to));
        let generation = active.extent.map_or(active.name.generation, |extent| extent.generation);
        active.truncate(to, write, disk)?;
        let ends_in_gap = active.next_offset() < end;
        if ends_in_gap {
            active.extent = Some(Extent { end, generation, digest: active.digest() });
        }
        if was_cleaned || ends_in_gap {
            self.write_extents(None, disk)?;
        }
        Ok(())
    }

    /// Updates the in-memory state and emits events after the segments were truncated.
    fn finish_truncation(
        &mut self,
        from: Offset,
        reason: TruncationReason,
        disk: &dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), LogError> {
        let to = self.log_end_offset();
        self.sync.lower(to);
        let rebuilt = self.rebuild_producer_state(disk);
        out.emit(Observation::Truncated { log: self.id.clone(), from, to, reason });
        self.emit_producer_state(out);
        self.emit_first_unstable_offset(out);
        self.set_high_watermark(self.high_watermark.min(to), None, out);
        Ok(rebuilt?)
    }

    /// Deletes all records and restarts the log at `offset`. A follower does this when the leader no longer
    /// has its fetch offset. Source: `UnifiedLog.truncateFullyAndStartAt`.
    ///
    /// # Errors
    ///
    /// Any disk error.
    pub fn truncate_fully_and_start_at(
        &mut self,
        offset: Offset,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), LogError> {
        self.reset_to(offset, TruncationReason::OutOfRange, disk, out)
    }

    /// Deletes all records and restarts the log at `offset`, the end offset of a snapshot that replaces them
    /// (KIP-630).
    ///
    /// # Errors
    ///
    /// Any disk error.
    pub fn reset_to_snapshot_end(
        &mut self,
        offset: Offset,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), LogError> {
        self.reset_to(offset, TruncationReason::Snapshot, disk, out)
    }

    fn reset_to(
        &mut self,
        offset: Offset,
        reason: TruncationReason,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), LogError> {
        self.restart_at(offset, None, reason, disk, out)
    }

    /// Deletes all local records and restarts the log at `offset`, after a remote part if there is one.
    pub(super) fn restart_at(
        &mut self,
        offset: Offset,
        remote: Option<RemotePrefix>,
        reason: TruncationReason,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), LogError> {
        self.forget_uploads_from(offset);
        let from = self.log_end_offset();
        self.abort_cleaning(disk)?;
        let generation = self.generation + 1;
        // Recovery must not take the segment for the start of the log if a power failure loses the remote prefix.
        let name =
            SegmentName { generation, base_offset: offset, previous: remote.as_ref().map(|_| generation) };
        let segment = Segment::create(&self.dir, name, self.sync.next_write(), disk)?;
        self.generation = generation;
        self.sync.note_directory_change();
        for segment in self.segments.iter().rev() {
            disk.remove(&segment.path)?;
        }
        self.sync.lower(offset);
        self.segments = vec![segment];
        self.log_start = offset;
        self.start = StartState::default();
        self.roll_next = false;
        let state = remote.as_ref().map(|remote| remote.state.clone()).unwrap_or_default();
        self.producers = state.producers;
        self.deleted_producers = ProducerStates::default();
        self.transactions = state.transactions;
        self.epochs = state.epochs;
        if self.remote.take().is_some() || remote.is_some() {
            self.set_local_start(offset, remote, disk)?;
        }
        out.emit(Observation::Truncated { log: self.id.clone(), from, to: offset, reason });
        let is_fetched = reason == TruncationReason::MovedToTieredStorage;
        self.emit_remote_prefix(if is_fetched { PrefixSource::Store } else { PrefixSource::Truncation }, out);
        self.emit_producer_state(out);
        self.emit_first_unstable_offset(out);
        self.set_high_watermark(offset, None, out);
        let epochs = self.epochs.clone();
        Ok(self.write_epochs(&epochs, disk)?)
    }
}

#[cfg(test)]
mod tests {
    use super::super::LogSettings;
    use super::super::fixture::*;
    use super::*;
    use crate::defects::DefectSet;
    use crate::trace::ProducerSummary;

    fn log() -> Fixture {
        let segment_bytes = 2 * batch(1, 1).len() as i32;
        Fixture::new(LogSettings { segment_bytes, ..Default::default() })
    }

    #[test]
    fn log_6_truncation_covers_records_epochs_producers_and_the_high_watermark() {
        let mut log = log();
        for sequence in 0..6 {
            log.append(idempotent_batch(3, 0, sequence, 1), sequence / 2).unwrap();
        }
        log.log.set_high_watermark(5, None, &mut log.out);
        log.events();
        log.truncate(3);
        assert_eq!((log.log.log_end_offset(), log.log.high_watermark()), (3, 3));
        assert_eq!(log.log.latest_epoch(), Some(1));
        assert_eq!(log.log.producers().get(3).map(|state| state.last_sequence()), Some(2));
        let id = log_id();
        let truncated = Observation::Truncated {
            log: id.clone(),
            from: 6,
            to: 3,
            reason: TruncationReason::DivergingEpoch,
        };
        let lowered =
            Observation::HighWatermark { log: id, from: 5, to: 3, log_start: 0, log_end: 3, leader: None };
        let producer =
            ProducerSummary { producer_id: 3, producer_epoch: 0, last_sequence: 2, last_offset: 2 };
        let producers = Observation::ProducerStates { log: log_id(), log_end: 3, states: vec![producer] };
        assert_eq!(log.events(), [truncated, producers, lowered]);
    }

    #[test]
    fn log_6_truncation_beyond_the_end_still_trims_the_epochs() {
        let mut log = log();
        log.append_epochs(&[1, 1]);
        log.log.assign_epoch(5, 2, &mut log.disk).unwrap();
        assert_eq!(log.log.latest_epoch(), Some(5));
        log.events();
        log.truncate(7);
        assert_eq!((log.log.latest_epoch(), log.log.log_end_offset()), (Some(1), 2));
        assert_eq!(log.events(), []);
        let file = log.disk.read_file("orders-0/leader-epoch-checkpoint").unwrap().unwrap();
        assert_eq!(file, "0\n1\n1 0\n");
    }

    #[test]
    fn r14_keeps_the_epoch_of_a_leader_that_never_appended() {
        let defects = DefectSet::of([Defect::EpochsKeptOnEmptyTruncate]);
        let mut log = Fixture::new(LogSettings { defects, ..Default::default() });
        log.append_epochs(&[1, 1]);
        log.log.assign_epoch(5, 2, &mut log.disk).unwrap();
        log.truncate(2);
        assert_eq!(log.log.latest_epoch(), Some(5));
    }

    #[test]
    fn truncation_inside_a_batch_removes_the_batch() {
        let mut log = Fixture::new(LogSettings::default());
        log.append(batch(2, 1), 0).unwrap();
        log.append(batch(4, 1), 0).unwrap();
        log.truncate(4);
        assert_eq!(log.log.log_end_offset(), 2);
    }

    #[test]
    fn truncation_inside_the_first_batch_leaves_an_empty_log_at_the_start_offset() {
        for to in [1, 2, 3] {
            let mut log = Fixture::new(LogSettings::default());
            log.append(batch(4, 1), 0).unwrap();
            log.append(batch(2, 1), 0).unwrap();
            log.log.set_high_watermark(6, None, &mut log.out);
            log.log.advance_log_start(1, &mut log.disk, &mut log.out).unwrap();
            log.truncate(to);
            let log = &log.log;
            assert_eq!((log.log_start_offset(), log.log_end_offset(), log.high_watermark()), (1, 1, 1));
            assert_eq!(log.latest_epoch(), None);
        }
    }

    #[test]
    fn log_6_truncation_below_the_log_start_resets_the_log() {
        let mut log = log();
        log.log.truncate_fully_and_start_at(50, &mut log.disk, &mut log.out).unwrap();
        assert_eq!((log.log.log_start_offset(), log.log.high_watermark()), (50, 50));
        log.append_epochs(&[2]);
        log.events();
        log.truncate(20);
        let log_ = &log.log;
        assert_eq!((log_.log_start_offset(), log_.log_end_offset(), log_.high_watermark()), (20, 20, 20));
        assert_eq!(log_.latest_epoch(), None);
        assert_eq!(log.disk.list("orders-0").iter().filter(|name| name.ends_with(".log")).count(), 1);
    }

    #[test]
    fn truncated_file_is_never_appended_to() {
        let mut log = Fixture::new(LogSettings::default());
        log.append_epochs(&[0, 0, 0]);
        log.truncate(2);
        log.append_epochs(&[1, 1]);
        let bases: Vec<_> = log.log.segments.iter().map(|segment| segment.base_offset).collect();
        assert_eq!(bases, [0, 2]);
    }
}
