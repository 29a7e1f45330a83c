//! Reads batches by offset and looks up offsets by timestamp.

use bytes::Bytes;

use super::batch::Batch;
use super::compression::DecompressedBatch;
use super::error::LogError;
use super::index::IndexEntry;
use super::partition_log::PartitionLog;
use super::segment::Segment;
use crate::ids::*;
use crate::io::Disk;

impl PartitionLog {
    /// Reads whole batches from one segment, starting with the batch that contains `from`.
    ///
    /// Stops before a batch that contains an offset at or above `until` or that would exceed `max_bytes`.
    /// With `at_least_one`, the first batch is exempt from the size limit (KIP-74). Returns no bytes at the
    /// log end offset.
    ///
    /// Differs from Kafka: the records of a Fetch response never end with a partial batch.
    ///
    /// # Errors
    ///
    /// `OutOfRange` or `Disk`.
    pub fn read(
        &self,
        from: Offset,
        until: Offset,
        max_bytes: usize,
        at_least_one: bool,
        disk: &dyn Disk,
    ) -> Result<Bytes, LogError> {
        let start = self.log_start_offset();
        let end = self.log_end_offset();
        if from < self.log_start || from > end {
            return Err(LogError::OutOfRange { offset: from, start, end });
        }
        let Some((segment, first)) = self.locate(from) else { return Ok(Bytes::new()) };
        let first_bytes = if at_least_one { first.header.size_bytes() } else { 0 };
        let limit = first.position.saturating_add(max_bytes.max(first_bytes) as u64);
        // Offsets and positions both increase along the index, so a binary search finds the first batch that
        // does not fit.
        let fits = |entry: &IndexEntry| entry.header.last_offset() < until && entry.end_position() <= limit;
        let end =
            segment.index.get(segment.index.partition_point(fits)).map_or(segment.size, |next| next.position);
        if end <= first.position {
            return Ok(Bytes::new());
        }
        Ok(disk.read(segment.file, first.position, (end - first.position) as usize)?)
    }

    /// Returns the batch that holds `offset`, or the next one, with its segment; `None` at the log end.
    fn locate(&self, offset: Offset) -> Option<(&Segment, IndexEntry)> {
        let at = self.segments.partition_point(|segment| segment.next_offset() <= offset);
        self.segments[at..]
            .iter()
            .find_map(|segment| Some((segment, segment.index.get(segment.find(offset))?)))
    }

    /// Returns the timestamp and offset of the first record whose timestamp is at least `timestamp_ms`
    /// (milliseconds since the Unix epoch).
    ///
    /// As in Kafka, only the first segment whose largest timestamp qualifies is searched, even if the
    /// qualifying record was deleted or compacted away. For an unreadable batch, its first offset is
    /// returned. Source: `UnifiedLog.fetchOffsetByTimestamp`.
    ///
    /// # Errors
    ///
    /// Any disk error.
    pub fn offset_for_timestamp(
        &self,
        timestamp_ms: i64,
        disk: &dyn Disk,
    ) -> Result<Option<(i64, Offset)>, LogError> {
        let reaches = |segment: &&Segment| segment.largest_timestamp() >= timestamp_ms;
        let Some(segment) = self.live_segments().iter().find(reaches) else { return Ok(None) };
        for entry in segment.index.iter_from(segment.find(self.log_start)) {
            if entry.header.max_timestamp >= timestamp_ms
                && let Some(found) = first_at_or_after(segment, &entry, timestamp_ms, self.log_start, disk)?
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Returns the largest timestamp in the log and the offset of the first record that has it (KIP-734).
    ///
    /// # Errors
    ///
    /// Any disk error.
    pub fn max_timestamp(&self, disk: &dyn Disk) -> Result<Option<(i64, Offset)>, LogError> {
        match self.entries().min_by_key(|(_, entry)| std::cmp::Reverse(entry.header.max_timestamp)) {
            Some((segment, entry)) => first_at_or_after(segment, &entry, entry.header.max_timestamp, 0, disk),
            None => Ok(None),
        }
    }

    fn entries(&self) -> impl Iterator<Item = (&Segment, IndexEntry)> {
        self.segments.iter().flat_map(|segment| segment.index.iter().map(move |entry| (segment, entry)))
    }
}

fn first_at_or_after(
    segment: &Segment,
    entry: &IndexEntry,
    timestamp_ms: i64,
    from: Offset,
    disk: &dyn Disk,
) -> Result<Option<(i64, Offset)>, LogError> {
    Ok(first_record_at_or_after(&segment.batch(entry, disk)?, timestamp_ms, from))
}

/// Returns the timestamp and offset of a batch's first record that reaches both this timestamp and this offset.
pub(crate) fn first_record_at_or_after(
    batch: &Batch,
    timestamp_ms: i64,
    from: Offset,
) -> Option<(i64, Offset)> {
    let unreadable = Some((batch.header.max_timestamp, batch.header.base_offset.max(from)));
    let Ok(unpacked) = DecompressedBatch::of(batch) else { return unreadable };
    for record in unpacked.records() {
        let Ok(record) = record else { return unreadable };
        if record.timestamp >= timestamp_ms && record.offset >= from {
            return Some((record.timestamp, record.offset));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::super::batch::batches;
    use super::super::fixture::*;
    use super::super::{BatchBuilder, LogSettings};
    use super::*;

    /// Batches `[0,2] [3,5] | [6,8]`; the bar is a segment's end.
    fn log() -> (Fixture, usize) {
        let size = batch(3, 5).len();
        let mut log = Fixture::new(LogSettings { segment_bytes: 2 * size as i32, ..Default::default() });
        for _ in 0..3 {
            log.append(batch(3, 5), 0).unwrap();
        }
        (log, size)
    }

    fn bases(bytes: Bytes) -> Vec<Offset> {
        batches(bytes).map(|batch| batch.unwrap().header.base_offset).collect()
    }

    #[test]
    fn reads_return_whole_batches_of_one_segment() {
        let (log, size) = log();
        let read = |from, until, max, at_least_one| bases(log.read(from, until, max, at_least_one));
        assert_eq!(read(0, 9, 1_000, false), [0, 3]);
        assert_eq!(read(4, 9, 1_000, false), [3], "the batch that holds the offset");
        assert_eq!(read(6, 9, 1_000, false), [6], "an offset at a segment's start");
        assert!(read(9, 9, 1_000, true).is_empty(), "the log end");
        assert_eq!(read(0, 9, 2 * size - 1, false), [0]);
        assert!(read(0, 9, size - 1, false).is_empty());
        assert_eq!(read(0, 9, 1, true), [0], "KIP-74: progress even if the first is too large");
    }

    #[test]
    fn nothing_that_reaches_the_bound_is_returned() {
        let (log, _) = log();
        assert_eq!(bases(log.read(0, 6, 1_000, true)), [0, 3]);
        assert_eq!(bases(log.read(0, 5, 1_000, true)), [0]);
        assert!(log.read(0, 2, 1_000, true).is_empty());
    }

    #[test]
    fn offsets_outside_are_refused() {
        let (log, _) = log();
        let out = |from| log.log.read(from, 99, 1_000, true, &log.disk);
        assert_eq!(out(10), Err(LogError::OutOfRange { offset: 10, start: 0, end: 9 }));
        assert!(out(-1).is_err());
    }

    #[test]
    fn a_batch_is_read_without_a_copy() {
        let (log, size) = log();
        let once = log.read(3, 6, size, true);
        let twice = log.read(3, 6, size, true);
        assert_eq!(once.as_ptr(), twice.as_ptr());
    }

    #[test]
    fn offsets_by_time() {
        let mut log = Fixture::new(LogSettings::default());
        for times in [[10, 30], [20, 25], [50, 40]] {
            let mut builder = BatchBuilder::new();
            for time in &times {
                builder.push(*time, None, None, &[]);
            }
            log.append(builder.build(), 0).unwrap();
        }
        let at = |time| log.log.offset_for_timestamp(time, &log.disk).unwrap();
        assert_eq!(at(0), Some((10, 0)));
        assert_eq!(at(11), Some((30, 1)));
        assert_eq!(at(30), Some((30, 1)));
        assert_eq!(at(31), Some((50, 4)));
        assert_eq!(at(51), None);
        assert_eq!(log.log.max_timestamp(&log.disk), Ok(Some((50, 4))));
        let empty = Fixture::new(LogSettings::default());
        assert_eq!(empty.log.max_timestamp(&empty.disk), Ok(None));
    }
}
