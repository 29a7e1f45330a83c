//! Segment rolling by size, record timestamps and index size (LOG-3, `LogSegment.shouldRoll`).

use super::batch::BatchHeader;
use super::index::{BatchIndex, IndexEntry};
use super::partition_log::{LogSettings, PartitionLog};
use super::segment::Segment;
use crate::time::Instant;

/// Bytes of an entry of Kafka's `.index`.
const OFFSET_ENTRY: i64 = 8;
/// Bytes of an entry of Kafka's `.timeindex`.
const TIME_ENTRY: i64 = 12;

/// How many entries Kafka's two sparse indexes of a segment would have.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct IndexSize {
    /// The number of the segment's batches that the index size estimate already includes.
    batches: usize,
    /// File position of the batch that the last index entry points to.
    position: u64,
    offsets: i64,
    times: i64,
    largest_timestamp: i64,
    indexed_timestamp: i64,
}

impl IndexSize {
    /// Counts the index entries that Kafka would have written for the batches appended since the last call.
    pub fn catch_up(&mut self, index: &BatchIndex, interval_bytes: i32) {
        for entry in index.iter_from(self.batches) {
            self.largest_timestamp = self.largest_timestamp.max(entry.header.max_timestamp);
            if entry.position - self.position > interval_bytes.max(0) as u64 {
                self.position = entry.position;
                self.offsets += 1;
                self.note_time();
            }
        }
        self.batches = index.len();
    }

    fn note_time(&mut self) {
        self.times += i64::from(self.largest_timestamp > self.indexed_timestamp);
        self.indexed_timestamp = self.largest_timestamp;
    }

    /// Bytes of the offset index and of the time index of a closed segment.
    pub fn of_sealed(segment: &Segment, settings: &LogSettings) -> (i64, i64) {
        let mut size = segment.index_size;
        size.catch_up(&segment.index, settings.index_interval_bytes);
        size.note_time();
        (size.offsets * OFFSET_ENTRY, size.times * TIME_ENTRY)
    }

    /// Returns whether either index is full. The time index reserves one slot for the entry added when the
    /// segment is rolled.
    fn is_full(&self, bytes: i32) -> bool {
        self.offsets >= i64::from(bytes) / OFFSET_ENTRY || self.times + 1 >= i64::from(bytes) / TIME_ENTRY
    }
}

impl PartitionLog {
    /// Returns whether the log must roll instead of appending these batches to `segment`. Uses the clock only
    /// if the segment's first batch has no timestamp.
    pub(super) fn should_roll(&self, segment: &Segment, headers: &[BatchHeader], now: Instant) -> bool {
        let settings = &self.settings;
        let bytes: usize = headers.iter().map(BatchHeader::size_bytes).sum();
        let newest = headers.iter().map(|header| header.max_timestamp).max().unwrap_or(-1);
        let (size, first_timestamp) = segment.with_earlier_files();
        let span = match first_timestamp {
            Some(first) => newest.saturating_sub(first),
            None => now.as_unix_ms() - segment.first_write_at.as_unix_ms(),
        };
        let is_overdue = settings.cleanup_policy.compacts && span > settings.compaction.max_lag_ms;
        let is_too_large = size + bytes as u64 > settings.segment_bytes.max(0) as u64;
        let is_too_old = span > settings.segment_ms || is_overdue;
        size > 0 && (is_too_large || is_too_old || segment.index_size.is_full(settings.index_bytes))
    }

    /// Marks the files of an opened log that only a truncation or a crash has started (`truncate.rs`).
    pub(super) fn find_continued_segments(&mut self) {
        for next in 1..self.segments.len() {
            let (before, file) = (&self.segments[next - 1], &self.segments[next]);
            let is_due = |first: &IndexEntry| self.should_roll(before, &[first.header], file.first_write_at);
            if file.name.previous != Some(file.name.generation) && !file.index.first().is_some_and(is_due) {
                let earlier = before.with_earlier_files();
                self.segments[next].continue_after(earlier);
            }
        }
    }

    /// Returns the files of each segment that Kafka would have, from the log start offset on.
    pub(super) fn whole_segments(&self) -> impl Iterator<Item = &[Segment]> {
        self.live_segments().chunk_by(|_, next| next.continued_bytes > 0)
    }

    /// Returns the index of the first of the files that together are Kafka's active segment.
    pub(super) fn first_active(&self) -> usize {
        self.segments.iter().rposition(|file| file.continued_bytes == 0).unwrap_or(0)
    }
}
