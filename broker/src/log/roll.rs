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
        let span = match segment.first_timestamp() {
            Some(first) => newest.saturating_sub(first),
            None => now.as_unix_ms() - segment.first_write_at.as_unix_ms(),
        };
        let is_overdue = settings.cleanup_policy.compacts && span > settings.compaction.max_lag_ms;
        let size = segment.size + settings.tiering.map_or(0, |_| segment.continued_bytes);
        let is_too_large = size + bytes as u64 > settings.segment_bytes.max(0) as u64;
        let is_too_old = span > settings.segment_ms || is_overdue;
        segment.size > 0 && (is_too_large || is_too_old || segment.index_size.is_full(settings.index_bytes))
    }

    /// Returns the index of the first of the segments that together correspond to Kafka's active segment.
    /// There can be several, because a truncation or crash also starts a new segment here (`truncate.rs`).
    pub(super) fn first_active(&self) -> usize {
        let is_roll = |pair: &[Segment]| {
            let is_due =
                |first: &IndexEntry| self.should_roll(&pair[0], &[first.header], pair[1].first_write_at);
            pair[1].name.previous == Some(pair[1].name.generation)
                || pair[1].index.first().is_some_and(is_due)
        };
        self.segments.windows(2).rposition(is_roll).map_or(0, |before| before + 1)
    }
}
