//! Determines a log's cleanable range and whether it needs cleaning (CMP-1, `LogCleanerManager`).

use crate::config::MILLION;
use crate::defects::Defect;
use crate::ids::Offset;
use crate::log::PartitionLog;
use crate::log::segment::Segment;
use crate::time::Instant;

/// The settings that apply if `cleanup.policy` includes `compact`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CompactionSettings {
    /// `min.cleanable.dirty.ratio`, in millionths.
    pub min_dirty_ppm: u64,
    /// `min.compaction.lag.ms`.
    pub min_lag_ms: i64,
    /// `max.compaction.lag.ms`.
    pub max_lag_ms: i64,
    /// `delete.retention.ms`.
    pub delete_retention_ms: i64,
    /// `log.cleaner.io.max.bytes.per.second`: read and written together; at least 1.
    pub bytes_per_second: u64,
}

impl Default for CompactionSettings {
    fn default() -> Self {
        CompactionSettings {
            min_dirty_ppm: MILLION / 2,
            min_lag_ms: 0,
            max_lag_ms: i64::MAX,
            delete_retention_ms: 86_400_000,
            bytes_per_second: u64::MAX,
        }
    }
}

/// The dirty offset range that a cleaning pass would process (`LogToClean`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DirtyRange {
    /// The first dirty offset.
    pub from: Offset,
    /// The first uncleanable offset, which is the base offset of a segment.
    pub to: Offset,
    /// The dirty ratio: dirty bytes over all bytes below `to`, in millionths, rounded up.
    pub ratio_ppm: u64,
}

impl PartitionLog {
    /// Returns the first offset that this replica's cleaner has not processed.
    pub fn first_dirty_offset(&self) -> Offset {
        let cleaned = self.segments.iter().rev().find_map(|segment| segment.extent);
        cleaned.map_or(0, |extent| extent.end).max(self.log_start)
    }

    /// Returns whether the log may have offset gaps, because it was compacted or replicated from a compacted
    /// log.
    pub fn has_gaps(&self) -> bool {
        self.has_gaps
    }

    /// Returns whether the log has segments besides what would be Kafka's active segment.
    pub fn has_rolled(&self) -> bool {
        self.first_active() > 0
    }

    /// Returns the range to clean now, or `None` if the cleanup policy, dirty ratio and compaction lags do
    /// not call for cleaning.
    pub fn dirty_range(&self, now: Instant) -> Option<DirtyRange> {
        if !self.settings.cleanup_policy.compacts {
            return None;
        }
        let rules = self.settings.compaction;
        let from = self.first_dirty_offset();
        let age = |timestamp: i64| self.settings.wall_clock_ms(now).saturating_sub(timestamp);
        let stable_end = if self.settings.defects.has(Defect::CleanBeyondLastStableOffset) {
            self.high_watermark
        } else {
            self.last_stable_offset()
        };
        let ignores_lag = rules.min_lag_ms == 0 || self.settings.defects.has(Defect::MinCompactionLagIgnored);
        let is_cleanable = |segment: &&Segment| {
            segment.next_offset() <= stable_end
                && (ignores_lag || age(segment.largest_timestamp()) >= rules.min_lag_ms)
        };
        let dirty = self.segments.get(self.segment_containing(from)..self.first_active())?;
        let cleanable = &dirty[..dirty.iter().take_while(is_cleanable).count()];
        let to = cleanable.last()?.next_offset();

        let dirty_bytes: u64 = cleanable.iter().map(|segment| segment.size).sum();
        let clean = self.live_segments().iter().take_while(|segment| segment.base_offset < from);
        let all_bytes = dirty_bytes + clean.map(|segment| segment.size).sum::<u64>();
        let ratio_ppm = dirty_bytes.saturating_mul(MILLION).div_ceil(all_bytes.max(1));
        let is_overdue =
            dirty.iter().filter_map(Segment::first_timestamp).any(|first| age(first) > rules.max_lag_ms);
        if is_overdue || ratio_ppm > rules.min_dirty_ppm {
            Some(DirtyRange { from, to, ratio_ppm })
        } else {
            None
        }
    }
}
