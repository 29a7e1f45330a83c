//! The metadata log as Raft uses it: a partition log with its flushed offset, high watermark and snapshots.

use bytes::{Bytes, BytesMut};

use super::RaftError;
use super::control_records::{ControlRecord, control_batch};
use super::snapshot_file::{SnapshotContent, SnapshotId};
use super::snapshots::Snapshots;
use super::timing::MAX_FETCH_SIZE_BYTES;
use crate::config::NodeConfig;
use crate::defects::Defect;
use crate::ids::{LeaderEpoch, LogId, METADATA_TOPIC, Offset};
use crate::io::{Disk, DiskError, SyncToken};
use crate::log::{AppendError, BatchBuilder, LogError, LogSettings, PartitionLog, RecoveryHints, batches};
use crate::metadata::CommittedBatch;
use crate::rpc::Outbox;
use crate::time::Instant;
use crate::trace::{BatchSummary, LeaderView, TruncationReason};

/// How a replica's log relates to this one (KIP-595, KIP-630).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FetchValidation {
    /// The replica's log is a prefix of this one, so it can fetch records.
    Prefix,
    /// The replica's log diverges. Holds the largest common epoch and its end offset in this log.
    Diverging(LeaderEpoch, Offset),
    /// The records that the replica needs are only available in this snapshot.
    Snapshot(SnapshotId),
    /// The records that the replica needs are in neither the log nor a snapshot. This happens only if the
    /// known bug K08 (KAFKA-14238) is enabled.
    OutOfRange,
}

/// What a completed disk sync belonged to.
#[derive(Debug)]
pub enum SyncOutcome {
    /// The sync was not requested by the metadata log.
    Unrelated,
    /// The sync was a flush of the log.
    Log,
    /// The sync made this snapshot durable.
    Snapshot(SnapshotContent),
}

/// The `__cluster_metadata` log, its snapshots, and the state of its in-flight flush.
///
/// *Invariant:* a log start offset above 0 is at or below the end offset of a snapshot.
#[derive(Debug)]
pub struct MetadataLog {
    log: PartitionLog,
    snapshots: Snapshots,
    sync_requested_to: Offset,
    /// Whether records are deleted only once a snapshot covers them (KAFKA-14238). False only if that bug is
    /// enabled (K08).
    needs_snapshots: bool,
}

impl MetadataLog {
    /// Opens or creates the log and loads the latest snapshot. The whole log is always recovered, because a
    /// crash may have lost unflushed data. If the log ends before the snapshot or diverges from it, it is
    /// reset to start at the snapshot's end offset, since everything in a snapshot is committed.
    ///
    /// # Errors
    ///
    /// Fails on a disk error, or if no snapshot covers the records below the log start offset (KAFKA-14240).
    pub fn open(
        config: &NodeConfig,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(Self, Option<SnapshotContent>), RaftError> {
        let settings = LogSettings {
            segment_bytes: config.broker.metadata_segment_bytes,
            max_message_bytes: i32::MAX,
            ..LogSettings::default()
        };
        let (snapshots, newest) = Snapshots::open(&format!("{METADATA_TOPIC}-0"), disk)?;
        let covered = newest.as_ref().map_or(0, |content| content.metadata.end_offset);
        let hints = RecoveryHints { clean_shutdown: false, recovery_point: 0, high_watermark: covered };
        let log = PartitionLog::open(LogId::metadata(), settings, hints, now, disk, out)?;
        let needs_snapshots = !config.defects.has(Defect::MetadataDeletedWithoutSnapshot);
        let sync_requested_to = log.recovery_point();
        let mut log = MetadataLog { log, snapshots, sync_requested_to, needs_snapshots };
        let start = log.log.log_start_offset();
        if start > covered && needs_snapshots {
            return Err(RaftError::SnapshotMissing { log_start: start });
        }
        if let Some(id) = newest.as_ref().map(SnapshotContent::id)
            && !log.is_consistent_with(id)
        {
            log.reset_to_snapshot(id, disk, out)?;
        }
        Ok((log, newest))
    }

    /// Returns whether the log is consistent with the snapshot: it starts at the snapshot's end offset, or
    /// contains the snapshot's last record with the same epoch.
    fn is_consistent_with(&self, id: SnapshotId) -> bool {
        let is_at_start = self.log.log_start_offset() == id.end_offset;
        self.end() >= id.end_offset && (is_at_start || self.log.epoch_of(id.end_offset - 1) == Some(id.epoch))
    }

    /// Deletes the whole log and restarts it at the snapshot's end offset.
    ///
    /// # Errors
    ///
    /// Returns any disk error.
    pub fn reset_to_snapshot(
        &mut self,
        id: SnapshotId,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), RaftError> {
        self.log.reset_to_snapshot_end(id.end_offset, disk, out)?;
        self.snapshots.remove_below(id, disk)?;
        self.sync_requested_to = self.log.recovery_point();
        Ok(())
    }

    /// Returns the log's snapshots.
    pub fn snapshots(&self) -> &Snapshots {
        &self.snapshots
    }

    /// Starts writing a snapshot. Completion is reported as [`SyncOutcome::Snapshot`].
    ///
    /// # Errors
    ///
    /// Returns any disk error.
    pub fn write_snapshot(
        &mut self,
        content: &SnapshotContent,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), RaftError> {
        if !self.needs_snapshots {
            // Defect K08: old records are deleted as in any other log, without writing a snapshot.
            return self.delete_up_to(content.metadata.end_offset, disk, out);
        }
        Ok(self.snapshots.write(content, disk)?)
    }

    /// Deletes old snapshots, and the records covered by the oldest remaining one.
    ///
    /// # Errors
    ///
    /// Returns any disk error.
    pub fn clean_up(&mut self, disk: &mut dyn Disk, out: &mut Outbox) -> Result<(), RaftError> {
        self.snapshots.remove_old(disk)?;
        let covered = self.snapshots.earliest().map_or(0, |id| id.end_offset);
        self.delete_up_to(covered, disk, out)
    }

    fn delete_up_to(&mut self, to: Offset, disk: &mut dyn Disk, out: &mut Outbox) -> Result<(), RaftError> {
        if to <= self.high_watermark() {
            self.log.advance_log_start(to, disk, out)?;
        }
        Ok(())
    }

    /// Returns the log end offset.
    pub fn end(&self) -> Offset {
        self.log.log_end_offset()
    }

    /// Returns the flushed offset, below which all records are on disk.
    pub fn flushed(&self) -> Offset {
        self.log.recovery_point().min(self.end())
    }

    /// Returns the high watermark, below which all records are known to be committed.
    pub fn high_watermark(&self) -> Offset {
        self.log.high_watermark()
    }

    /// Returns the epoch of the last record, even if it is only in a snapshot, or 0 if there never was a
    /// record.
    pub fn last_epoch(&self) -> LeaderEpoch {
        self.log.latest_epoch().or(self.epoch_before_start()).unwrap_or(0)
    }

    /// Returns the epoch of the last record before the log start offset.
    fn epoch_before_start(&self) -> Option<LeaderEpoch> {
        self.snapshots.ending_at(self.log.log_start_offset()).map(|id| id.epoch)
    }

    /// Returns the largest epoch in the log that is not above `epoch`, and its end offset. For an epoch
    /// beyond the log's last, this is the log end offset.
    fn end_of_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        let start = self.log.log_start_offset();
        match self.log.end_offset_for_epoch(epoch) {
            Some(found) if found.end_offset <= start && start > 0 => {
                (self.epoch_before_start().unwrap_or(found.epoch), start)
            }
            Some(found) => (found.epoch, found.end_offset),
            None => (self.last_epoch(), self.end()),
        }
    }

    /// Compares a replica's log, which ends at `offset` with `last_epoch`, with this one. An empty log is
    /// sent a snapshot, if there is one, even if no records were deleted. Source:
    /// `ReplicatedLog.validateOffsetAndEpoch`.
    pub fn validate_offset_and_epoch(&self, offset: Offset, last_epoch: LeaderEpoch) -> FetchValidation {
        let start = self.log.log_start_offset();
        let Some(latest) = self.snapshots.latest() else {
            return match offset {
                0 if start == 0 => FetchValidation::Prefix,
                _ => {
                    if offset < start {
                        FetchValidation::OutOfRange
                    } else {
                        self.compare(offset, last_epoch)
                    }
                }
            };
        };
        let diverges_at_start = offset == start && self.epoch_before_start() != Some(last_epoch);
        let has_older_epoch =
            || self.snapshots.earliest().is_some_and(|earliest| last_epoch < earliest.epoch);
        let is_below = start > 0 && (offset < start || diverges_at_start || has_older_epoch());
        if offset == 0 || is_below {
            FetchValidation::Snapshot(latest)
        } else {
            self.compare(offset, last_epoch)
        }
    }

    fn compare(&self, offset: Offset, last_epoch: LeaderEpoch) -> FetchValidation {
        let (epoch, end_offset) = self.end_of_epoch(last_epoch);
        let differs = epoch != last_epoch || end_offset < offset;
        if differs { FetchValidation::Diverging(epoch, end_offset) } else { FetchValidation::Prefix }
    }

    /// Truncates the log where it diverges from the leader's: at the lower of the two logs' end offsets for
    /// the epoch. Returns whether any records were removed.
    ///
    /// # Errors
    ///
    /// Fails on a disk error, or if the truncation would go below the high watermark.
    pub fn truncate_diverging(
        &mut self,
        epoch: LeaderEpoch,
        end_offset: Offset,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<bool, RaftError> {
        let (own_epoch, own_end) = self.end_of_epoch(epoch);
        let to = if own_epoch == epoch { own_end.min(end_offset) } else { own_end }.min(self.end());
        if to < self.high_watermark() {
            return Err(RaftError::TruncationBelowHighWatermark {
                to,
                high_watermark: self.high_watermark(),
            });
        }
        let before = self.end();
        self.log.truncate_to(to, TruncationReason::DivergingEpoch, disk, out)?;
        self.sync_requested_to = self.sync_requested_to.min(self.end());
        Ok(self.end() < before)
    }

    /// Appends control records as one batch of `epoch`. Returns the offset of the first one.
    pub fn append_control(
        &mut self,
        epoch: LeaderEpoch,
        records: &[ControlRecord],
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<Offset, AppendError> {
        let batch = control_batch(records, now.as_unix_ms()).build();
        self.log.append_as_leader(batch, epoch, now, disk, out).map(|info| info.base_offset)
    }

    /// Returns the control batches from offset `from` on, concatenated.
    ///
    /// # Errors
    ///
    /// Returns any disk error.
    pub fn control_batches(&self, from: Offset, disk: &dyn Disk) -> Result<Bytes, RaftError> {
        let mut found = BytesMut::new();
        let is_wanted = |batch: &BatchSummary| batch.is_control && batch.base_offset >= from;
        for batch in self.log.batch_summaries().filter(is_wanted) {
            found.extend_from_slice(&self.log.read(
                batch.base_offset,
                batch.last_offset + 1,
                0,
                true,
                disk,
            )?);
        }
        Ok(found.freeze())
    }

    /// Appends `records` as one batch of `epoch`.
    pub fn append(
        &mut self,
        epoch: LeaderEpoch,
        records: &[Bytes],
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), AppendError> {
        let mut batch = BatchBuilder::new();
        for record in records {
            batch.push(now.as_unix_ms(), None, Some(record), &[]);
        }
        self.log.append_as_leader(batch.build(), epoch, now, disk, out).map(|_| ())
    }

    /// Appends batches fetched from the leader.
    pub fn append_fetched(
        &mut self,
        records: Bytes,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), AppendError> {
        self.log.append_as_follower(records, now, disk, out).map(|_| ())
    }

    /// Starts a flush if there are records that are neither durable nor covered by an in-flight flush.
    pub fn request_flush(&mut self, disk: &mut dyn Disk) {
        if self.flushed() < self.end() && self.sync_requested_to < self.end() {
            // If the disk rejects the request, the next input retries it.
            if self.log.flush(disk).is_some() {
                self.sync_requested_to = self.end();
            }
        }
    }

    /// Handles a completed disk sync. A failed flush leaves the flushed offset unchanged.
    ///
    /// # Errors
    ///
    /// Fails if a flush or a snapshot write failed, or old segments could not be removed.
    pub fn on_synced(
        &mut self,
        token: SyncToken,
        result: &Result<(), DiskError>,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<SyncOutcome, RaftError> {
        if let Some(written) = self.snapshots.on_synced(token, result) {
            return Ok(SyncOutcome::Snapshot(written?));
        }
        if !self.log.on_synced(token, result, out) {
            return Ok(SyncOutcome::Unrelated);
        }
        result.clone()?;
        self.log.delete_obsolete_segments(disk, out)?;
        Ok(SyncOutcome::Log)
    }

    /// Raises the high watermark. A lower value is ignored, because committed records stay committed.
    pub fn raise_high_watermark(&mut self, to: Offset, leader: Option<LeaderView>, out: &mut Outbox) {
        if to > self.high_watermark() {
            self.log.set_high_watermark(to, leader, out);
        }
    }

    /// Reads whole batches from offset `from`, up to about `max_bytes` but at least one.
    pub fn read(&self, from: Offset, max_bytes: usize, disk: &dyn Disk) -> Result<Bytes, LogError> {
        if from >= self.end() {
            return Ok(Bytes::new());
        }
        self.log.read(from, self.end(), max_bytes, true, disk)
    }

    /// Returns the committed batches from offset `from` on.
    ///
    /// # Errors
    ///
    /// Fails if the log cannot be read.
    pub fn committed_from(&self, from: Offset, disk: &dyn Disk) -> Result<Vec<CommittedBatch>, RaftError> {
        let mut found = Vec::new();
        let mut at = from;
        while at < self.high_watermark() {
            let chunk =
                self.log.read(at, self.high_watermark(), MAX_FETCH_SIZE_BYTES as usize, true, disk)?;
            if chunk.is_empty() {
                break;
            }
            for batch in batches(chunk) {
                let batch = batch.map_err(|e| RaftError::DamagedLog { at, reason: e.to_string() })?;
                let mut records = Vec::new();
                if !batch.header.is_control() {
                    for record in batch.records() {
                        let record =
                            record.map_err(|e| RaftError::DamagedLog { at, reason: e.to_string() })?;
                        let value = record.value.map(|value| batch.bytes.slice_ref(value));
                        records.push((record.offset, value.unwrap_or_default()));
                    }
                }
                at = batch.header.last_offset() + 1;
                found.push(CommittedBatch {
                    base_offset: batch.header.base_offset,
                    last_offset: batch.header.last_offset(),
                    epoch: batch.header.leader_epoch,
                    timestamp_ms: batch.header.max_timestamp,
                    records,
                });
            }
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::Harness;
    use super::*;
    use crate::ids::NodeId;
    use crate::metadata::MetadataSnapshot;

    /// Returns a leader that took a snapshot at offset 1, which is all that remains when it restarts.
    fn cleaned(defects: &[Defect]) -> Harness {
        let mut harness = Harness::with_defects(1, defects.iter().copied());
        let epoch = harness.elect();
        harness.fetch(2, epoch, 1, epoch);
        let metadata = MetadataSnapshot { end_offset: 1, epoch, records: vec![Bytes::from_static(b"s")] };
        let now = harness.now;
        let mut out = Outbox::default();
        harness.raft.write_snapshot(metadata, now, &mut harness.disk, &mut out);
        harness.sync();
        harness
    }

    #[test]
    fn k08_deletes_records_that_no_snapshot_covers() {
        for (defects, snapshots) in [(vec![], 1), (vec![Defect::MetadataDeletedWithoutSnapshot], 0)] {
            let mut harness = cleaned(&defects);
            assert_eq!(harness.raft.state.log.log.log_start_offset(), 1);
            assert_eq!(harness.raft.state.log.snapshots().latest().iter().count(), snapshots);
            harness.restart();
            harness.sync();
            let loaded = harness.raft.take_events().into_iter().chain(std::mem::take(&mut harness.events));
            let loaded = loaded.filter(|e| matches!(e, super::super::RaftEvent::SnapshotLoaded(_))).count();
            assert_eq!(loaded, snapshots, "{defects:?}");
        }
    }

    #[test]
    fn a_log_start_offset_not_covered_by_a_snapshot_fails_the_boot() {
        let mut harness = cleaned(&[Defect::MetadataDeletedWithoutSnapshot]);
        let opened = MetadataLog::open(
            &super::super::testing::config(1),
            harness.now,
            &mut harness.disk,
            &mut Outbox::default(),
        );
        assert_eq!(opened.err(), Some(RaftError::SnapshotMissing { log_start: 1 }));
        assert_eq!(harness.raft.leader(), Some(NodeId(1)));
    }
}
