//! The local part of a tiered log: which segments can be uploaded, and when they leave the disk (KIP-405).

use bytes::Bytes;

use super::error::LogError;
use super::partition_log::PartitionLog;
use super::segment::Segment;
use super::snapshot::{LogSnapshot, RemotePrefix};
use crate::config::Tiering;
use crate::defects::{Defect, TieringDefect};
use crate::ids::Offset;
use crate::io::{Disk, DiskError};
use crate::rpc::Outbox;
use crate::tiered::{LocalUsage, PrefixSource, TieredChange};
use crate::time::Instant;
use crate::trace::TruncationReason;

/// A segment as Kafka would have it. It can consist of several files here: see `truncate.rs`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LocalSegment {
    pub start: Offset,
    /// The offset after the segment's last record.
    pub end: Offset,
    pub bytes: u64,
    /// The size of all later segments.
    newer_bytes: u64,
    pub largest_timestamp: i64,
    is_active: bool,
}

impl LocalSegment {
    /// Returns whether the copy lag is over (KIP-1241). A timestamp in the future does not delay the upload.
    fn is_due(&self, tiering: Tiering, now_ms: i64) -> bool {
        let age_ms = now_ms.saturating_sub(self.largest_timestamp);
        tiering.copy_lag_ms >= 0 && !(0..tiering.copy_lag_ms).contains(&age_ms)
            || self.is_followed_by(tiering.copy_lag_bytes)
    }

    fn breaches_local_retention(&self, tiering: Tiering, now_ms: i64) -> bool {
        let is_old = (0..now_ms.saturating_sub(self.largest_timestamp)).contains(&tiering.local_retention_ms);
        self.start < self.end && (is_old || self.is_followed_by(tiering.local_retention_bytes))
    }

    fn is_followed_by(&self, limit: i64) -> bool {
        u64::try_from(limit).is_ok_and(|limit| self.newer_bytes >= limit)
    }
}

impl PartitionLog {
    /// Returns the first offset on this broker's disk. Without tiered storage it is the log start offset.
    pub fn local_log_start_offset(&self) -> Offset {
        self.log_start
    }

    /// Returns whether an offset is in the log but not on this broker's disk.
    pub fn is_remote(&self, offset: Offset) -> bool {
        (self.log_start_offset()..self.log_start).contains(&offset)
    }

    /// Returns the highest offset that this process takes to be in the object store, or -1.
    pub fn highest_uploaded_offset(&self) -> Offset {
        self.highest_uploaded
    }

    /// Sets the highest uploaded offset, up to which local retention deletes segments.
    pub(crate) fn set_highest_uploaded_offset(&mut self, offset: Offset, out: &mut Outbox) {
        if std::mem::replace(&mut self.highest_uploaded, offset) != offset {
            TieredChange::HighestUploaded { offset }.emit(&self.id, out);
        }
    }

    /// Lowers the highest uploaded offset at a truncation. Kafka 4.4.0 does not.
    pub(super) fn forget_uploads_from(&mut self, offset: Offset) {
        if self.settings.defects.corrects(TieringDefect::StaleUploadOffset) {
            self.highest_uploaded = self.highest_uploaded.min(offset - 1);
        }
    }

    /// Returns the segments from the local log start offset on.
    pub(crate) fn local_segments(&self) -> impl Iterator<Item = LocalSegment> {
        let size = |files: &[Segment]| files.iter().map(|file| file.size).sum::<u64>();
        let mut newer_bytes = size(self.live_segments());
        self.whole_segments().map(move |files| {
            let last = &files[files.len() - 1];
            newer_bytes -= size(files);
            LocalSegment {
                start: files[0].base_offset,
                end: last.next_offset(),
                bytes: size(files),
                newer_bytes,
                largest_timestamp: files.iter().map(Segment::largest_timestamp).fold(-1, i64::max),
                is_active: last.name == self.active().name,
            }
        })
    }

    /// Returns the segments with offsets above `uploaded` that can be uploaded now: they are closed, below the last
    /// stable offset and past the copy lag. Source: `RLMCopyTask.candidateLogSegments`.
    pub(crate) fn upload_candidates(
        &self,
        uploaded: Offset,
        now: Instant,
    ) -> impl Iterator<Item = LocalSegment> {
        let is_unbounded = self.settings.defects.has(Defect::UnstableSegmentUploaded);
        let bound = if is_unbounded { self.log_end_offset() } else { self.last_stable_offset() };
        let tiering = self.settings.tiering;
        let now_ms = self.settings.wall_clock_ms(now);
        self.local_segments().skip_while(move |segment| segment.end <= uploaded + 1).take_while(
            move |segment| {
                !segment.is_active
                    && segment.end <= bound
                    && tiering.is_some_and(|config| config.copies && segment.is_due(config, now_ms))
            },
        )
    }

    /// Reads all batches of a segment. Fails on a disk error.
    pub(crate) fn read_segment(&self, segment: &LocalSegment, disk: &dyn Disk) -> Result<Bytes, DiskError> {
        let files =
            self.segments.iter().filter(|file| (segment.start..segment.end).contains(&file.base_offset));
        let parts = files.map(|file| disk.read(file.file, 0, file.size as usize));
        Ok(parts.collect::<Result<Vec<_>, _>>()?.concat().into())
    }

    /// Returns how much of the local log waits for the object store.
    pub(crate) fn local_usage(&self, tiering: Tiering, now: Instant) -> LocalUsage {
        let now_ms = self.settings.wall_clock_ms(now);
        let breaching =
            self.local_segments().take_while(|segment| segment.breaches_local_retention(tiering, now_ms));
        LocalUsage {
            bytes: self.local_segments().map(|segment| segment.bytes).sum(),
            excess_bytes: breaching.map(|segment| segment.bytes).sum(),
            pending_bytes: self
                .upload_candidates(self.highest_uploaded, now)
                .map(|segment| segment.bytes)
                .sum(),
        }
    }

    /// Deletes the oldest segments that breach local retention and are uploaded. If the active segment is next, it is
    /// rolled so that it can be uploaded. Source: `UnifiedLog.deletableSegments`.
    pub(super) fn apply_local_retention(
        &mut self,
        tiering: Tiering,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), LogError> {
        let from = self.log_start;
        let now_ms = self.settings.wall_clock_ms(now);
        let mut to = from;
        let mut must_roll = false;
        let breaching =
            self.local_segments().take_while(|segment| segment.breaches_local_retention(tiering, now_ms));
        for segment in breaching.take_while(|segment| segment.end <= self.high_watermark) {
            must_roll = segment.is_active;
            if segment.end - 1 > self.highest_uploaded {
                break;
            }
            to = segment.end;
        }
        if must_roll {
            self.roll(disk)?;
        }
        if to > from {
            TieredChange::Usage(self.local_usage(tiering, now)).emit(&self.id, out);
            let remote =
                RemotePrefix { log_start: self.log_start_offset(), state: self.snapshot_at(to, disk)? };
            self.set_local_start(to, Some(remote), disk)?;
            TieredChange::LocalDeleted { offsets: from..to }.emit(&self.id, out);
            TieredChange::Usage(self.local_usage(tiering, now)).emit(&self.id, out);
        }
        Ok(())
    }

    /// Replaces the local log by an empty one at `offset`, with the state of the remote records from `log_start` on.
    /// Fails on a disk error. Source: `TierStateMachine.buildRemoteLogAuxState`.
    pub(crate) fn start_from_remote(
        &mut self,
        log_start: Offset,
        offset: Offset,
        mut state: LogSnapshot,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), LogError> {
        state.epochs.truncate_from_start(log_start);
        if self.settings.defects.has(Defect::RemoteProducersIgnored) {
            state.rewind(offset);
            state.producers.by_id.clear();
        }
        let remote = Some(RemotePrefix { log_start, state });
        self.restart_at(offset, remote, TruncationReason::MovedToTieredStorage, disk, out)
    }

    /// Truncates all local records, and the remote ones from `to` on.
    ///
    /// Differs from Kafka: a truncation of a tiered log below its local log start offset keeps the log start
    /// offset and the leader epochs.
    pub(super) fn truncate_to_remote_prefix(
        &mut self,
        to: Offset,
        reason: TruncationReason,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), LogError> {
        let mut remote = self.remote.as_deref().cloned();
        if let Some(RemotePrefix { log_start, state }) = &mut remote {
            state.epochs.truncate_from_start(*log_start);
            if to < self.log_start {
                state.rewind(to);
            }
        }
        self.restart_at(to.min(self.log_start), remote, reason, disk, out)
    }

    /// Emits the state of the remote part of the log, if there is one.
    pub(super) fn emit_remote_prefix(&self, source: PrefixSource, out: &mut Outbox) {
        let Some(RemotePrefix { log_start, state }) = self.remote.as_deref() else { return };
        let epochs = state.epochs.entries().iter().map(|entry| (entry.epoch, entry.start_offset)).collect();
        let producers = state.producers.iter().map(|(id, producer)| (id, producer.last_offset())).collect();
        let offsets = *log_start..self.log_start;
        TieredChange::PrefixLoaded { source, offsets, epochs, producers }.emit(&self.id, out);
    }
}
