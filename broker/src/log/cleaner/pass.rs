//! The state machine of one cleaning pass over a log (CMP-4).

use std::ops::Range;

use bytes::BytesMut;

use super::DirtyRange;
use super::extents::{CLEANED, DELETED, Extent, SWAP};
use super::record_filter::RecordFilter;
use super::summaries::summarize_records;
use crate::config::MILLION;
use crate::ids::Offset;
use crate::io::{Disk, DiskError, SyncToken};
use crate::log::roll::IndexSize;
use crate::log::segment::Segment;
use crate::log::{LogError, PartitionLog};
use crate::rpc::Outbox;
use crate::time::{Duration, Instant};
use crate::trace::{CleaningStep, Observation};

/// The status of a cleaning pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CleaningStatus {
    /// The pass is waiting for a sync.
    Syncing,
    /// The pass is throttled until this time by `log.cleaner.io.max.bytes.per.second`.
    Throttled(Instant),
    /// The pass has finished, or was aborted because the log was truncated or its start offset advanced.
    Finished,
}

/// A cleaning pass in progress.
#[derive(Debug)]
pub(in crate::log) struct CleaningPass {
    record_filter: RecordFilter,
    /// The offset range that this cleaning pass has yet to replace with compacted segments.
    rest: Range<Offset>,
    /// The cleaned copy of the current segment group. Its file suffix shows which step it has reached.
    copy: Option<Segment>,
    awaited: Vec<SyncToken>,
    not_before: Instant,
}

impl PartitionLog {
    /// Starts a cleaning pass over the range that [`dirty_range`](Self::dirty_range) has just returned. Call
    /// [`clean`](Self::clean) to advance it.
    ///
    /// # Errors
    ///
    /// `Disk`, or `Corrupt` if the log cannot be cleaned, in which case it is unchanged.
    pub fn begin_cleaning(
        &mut self,
        dirty_range: DirtyRange,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), LogError> {
        self.expire_producers(now, out);
        let mut record_filter = RecordFilter::new(self, dirty_range, now);
        let mut records = Vec::new();
        let mut dirty_bytes = 0;
        for segment in self.live_segments() {
            let is_cleanable = segment.base_offset < dirty_range.to;
            for entry in segment.index.iter().filter(|entry| is_cleanable || entry.header.is_control()) {
                let batch = segment.batch(&entry, disk)?;
                batch.validate()?;
                summarize_records(&batch, &mut records)?;
                if is_cleanable {
                    record_filter.add_to_offset_map(&batch)?;
                }
            }
            dirty_bytes +=
                if is_cleanable && segment.next_offset() > dirty_range.from { segment.size } else { 0 };
        }
        let log = self.id.clone();
        let delete_retention_ms = self.settings.compaction.delete_retention_ms;
        out.emit(Observation::CleaningBegan {
            log,
            to: dirty_range.to,
            now_ms: self.settings.wall_clock_ms(now),
            delete_retention_ms,
            records,
        });
        // Flush first: a record must not be removed in favor of a newer one that a power failure could still
        // lose.
        self.flush(disk);
        let rest = self.log_start..dirty_range.to;
        let awaited = self.pending_syncs().collect();
        self.pass = Some(Box::new(CleaningPass {
            record_filter,
            rest,
            copy: None,
            awaited,
            not_before: now + self.throttle_time(dirty_bytes),
        }));
        Ok(())
    }

    /// Advances the cleaning pass as far as is possible now.
    ///
    /// # Errors
    ///
    /// `Disk` or `Corrupt`. Either ends the pass.
    pub fn clean(
        &mut self,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<CleaningStatus, LogError> {
        match &self.pass {
            None => return Ok(CleaningStatus::Finished),
            Some(pass) if self.pending_syncs().any(|token| pass.awaited.contains(&token)) => {
                return Ok(CleaningStatus::Syncing);
            }
            Some(pass) if now < pass.not_before => return Ok(CleaningStatus::Throttled(pass.not_before)),
            Some(_) => {}
        }
        let Some(mut pass) = self.pass.take().filter(|pass| !pass.rest.is_empty()) else {
            out.emit(Observation::Cleaning { log: self.id.clone(), step: CleaningStep::Done });
            return Ok(CleaningStatus::Finished);
        };
        pass.awaited = match pass.copy.take() {
            None => self.copy_group(&mut pass, now, disk, out)?,
            Some(mut copy) if copy.path.ends_with(CLEANED) => {
                copy.rename(&self.dir, SWAP, disk)?;
                pass.copy = Some(copy);
                out.emit(Observation::Cleaning { log: self.id.clone(), step: CleaningStep::Swapping });
                vec![disk.sync_dir(&self.dir)]
            }
            Some(copy) => {
                pass.rest.start = copy.next_offset();
                self.swap_in(copy, disk)?;
                self.transactions
                    .remove_aborted(&std::mem::take(&mut pass.record_filter.discardable_markers));
                out.emit(Observation::Cleaning { log: self.id.clone(), step: CleaningStep::Swapped });
                vec![disk.sync_dir(&self.dir)]
            }
        };
        for token in &pass.awaited {
            self.sync.note_side_file(*token);
        }
        self.sync.note_directory_change();
        self.pass = Some(pass);
        Ok(CleaningStatus::Syncing)
    }

    /// Aborts the cleaning pass, if any. Segments that it has already swapped in remain.
    ///
    /// # Errors
    ///
    /// Any disk error.
    pub fn abort_cleaning(&mut self, disk: &mut dyn Disk) -> Result<(), DiskError> {
        if let Some(copy) = self.pass.take().and_then(|pass| pass.copy) {
            disk.remove(&copy.path)?;
            self.write_extents(None, disk)?;
        }
        self.remove_replaced(disk)
    }

    /// Writes the retained batches of the next segment group to a `.cleaned` file. Returns the syncs that
    /// make it durable.
    fn copy_group(
        &mut self,
        pass: &mut CleaningPass,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<Vec<SyncToken>, LogError> {
        let indexes = self.next_group(&pass.rest);
        let next = self.segments[indexes.end].name;
        let group = &self.segments[indexes];
        let mut bytes = BytesMut::new();
        let mut headers = Vec::new();
        let mut records = Vec::new();
        pass.record_filter.begin_group();
        for segment in group {
            for entry in segment.index.iter() {
                let batch = segment.batch(&entry, disk)?;
                batch.validate()?;
                let Some(kept) = pass.record_filter.filter_batch(&batch)? else { continue };
                summarize_records(&kept, &mut records)?;
                bytes.extend_from_slice(&kept.bytes);
                headers.push(kept.header);
            }
        }
        let name = group[0].name;
        let last = &group[group.len() - 1];
        let mut copy = Segment::create_at(name.path(&self.dir) + CLEANED, name, 0, disk)?;
        copy.append(bytes.freeze(), &headers, 0, disk)?;
        let generation = next.previous.unwrap_or(last.name.generation);
        copy.extent = Some(Extent { end: next.base_offset, generation, digest: copy.digest() });
        copy.dirty = None;
        copy.modified_at = last.modified_at;
        pass.not_before =
            now + self.throttle_time(group.iter().chain([&copy]).map(|segment| segment.size).sum());
        let syncs = vec![disk.sync(copy.file), self.write_extents(Some(&copy), disk)?];
        let log = self.id.clone();
        let batches = headers.iter().map(|header| header.summary()).collect();
        out.emit(Observation::SegmentCleaned {
            log,
            from: name.base_offset,
            to: next.base_offset,
            batches,
            records,
        });
        pass.copy = Some(copy);
        Ok(syncs)
    }

    /// Returns the first segments in `rest` that would fit into one segment even if no record were removed
    /// (`Cleaner.groupSegmentsBySize`).
    fn next_group(&self, rest: &Range<Offset>) -> Range<usize> {
        let first = self.segment_containing(rest.start);
        let mut bytes = 0;
        let mut offset_index = 0;
        let mut time_index = 0;
        let fits = |segment: &&Segment| {
            let (offsets, times) = IndexSize::of_sealed(segment, &self.settings);
            bytes += segment.size;
            offset_index += offsets;
            time_index += times;
            segment.base_offset < rest.end
                && bytes <= self.settings.segment_bytes.max(0) as u64
                && offset_index.max(time_index) <= i64::from(self.settings.index_bytes)
        };
        first..first + self.segments[first..].iter().take_while(fits).count().max(1)
    }

    fn swap_in(&mut self, mut copy: Segment, disk: &mut dyn Disk) -> Result<(), DiskError> {
        let group = self.segment_containing(copy.base_offset)..self.segment_containing(copy.next_offset());
        for old in &mut self.segments[group.clone()] {
            old.rename(&self.dir, DELETED, disk)?;
        }
        copy.rename(&self.dir, "", disk)?;
        self.segments.splice(group, [copy]).try_for_each(|old| disk.remove(&old.path))
    }

    fn throttle_time(&self, bytes: u64) -> Duration {
        Duration::from_micros(bytes.saturating_mul(MILLION) / self.settings.compaction.bytes_per_second)
    }
}
