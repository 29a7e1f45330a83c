//! Reads of the remote part of a log. The caller has waited for the store.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::{RemoteSegment, RemoteSegments};
use crate::collections::sort_by_key;
use crate::defects::TieringDefect;
use crate::ids::Offset;
use crate::io::Disk;
use crate::log::{AbortedTransaction, PartitionLog, batches, first_record_at_or_after};
use crate::wire::ErrorCode;

/// A replica's log together with the partition's remote segments.
#[derive(Debug, Clone, Copy)]
pub struct RemoteLog<'a> {
    /// The log, whose leader epochs select the segments.
    pub log: &'a PartitionLog,
    /// The remote segments.
    pub segments: &'a RemoteSegments,
}

/// The result of a remote read.
#[derive(Debug)]
pub struct RemoteRecords {
    /// The segment that was read.
    pub segment: Arc<RemoteSegment>,
    /// The offsets from the requested one to the end of the last batch.
    pub offsets: Range<Offset>,
    /// Whole batches.
    pub records: Bytes,
}

impl<'a> RemoteLog<'a> {
    /// Returns the segment that has an offset in the epoch in which the log has it.
    pub fn segment_at(&self, offset: Offset) -> Option<&'a Arc<RemoteSegment>> {
        self.segments.find(self.log.epoch_of(offset)?, offset)
    }

    /// Returns the segments that continue each other from `from` on, each with the offsets that it contributes.
    pub fn chain(self, from: Offset) -> impl Iterator<Item = (&'a Arc<RemoteSegment>, Range<Offset>)> {
        let at = move |offset| {
            let segment = self.segment_at(offset)?;
            Some((segment, offset..segment.agrees_until(self.log, offset)))
                .filter(|(_, valid)| !valid.is_empty())
        };
        std::iter::successors(at(from), move |(_, offsets)| at(offsets.end))
    }

    /// Reads batches of one segment, from the one that has `from`. With `at_least_one`, the first may exceed
    /// `max_bytes`. As in Kafka 4.4.0, the read does not stop where the segment leaves the log's history.
    ///
    /// # Errors
    ///
    /// OFFSET_OUT_OF_RANGE if no segment has the offset, or UNKNOWN_SERVER_ERROR if its object is missing.
    pub fn read(
        &self,
        from: Offset,
        max_bytes: usize,
        at_least_one: bool,
        disk: &dyn Disk,
    ) -> Result<RemoteRecords, ErrorCode> {
        let is_corrected = self.log.settings().defects.corrects(TieringDefect::DivergentRead);
        let mut empty = None;
        for (segment, valid) in self.chain(from) {
            let all = segment.records(disk)?;
            let until = if is_corrected { valid.end } else { Offset::MAX };
            let mut bytes = 0..0;
            let mut offsets = from..from;
            for header in batches(all.clone()).map_while(Result::ok).map(|batch| batch.header) {
                let end = bytes.end + header.size_bytes();
                if header.last_offset() < from {
                    bytes = end..end;
                } else if header.base_offset < until
                    && (end - bytes.start <= max_bytes || at_least_one && bytes.is_empty())
                {
                    bytes.end = end;
                    offsets.end = header.next_offset();
                } else {
                    break;
                }
            }
            if bytes.start < all.len() {
                return Ok(RemoteRecords { segment: segment.clone(), offsets, records: all.slice(bytes) });
            }
            // An earlier compaction has removed the rest of the segment (KAFKA-15388).
            empty = Some((segment.clone(), valid.end));
        }
        let (segment, next) = empty.ok_or(ErrorCode::OffsetOutOfRange)?;
        let local = self.log.read(next, self.log.last_stable_offset(), max_bytes, at_least_one, disk);
        Ok(RemoteRecords { segment, offsets: from..from, records: local.map_err(|error| error.code())? })
    }

    /// Returns the aborted transactions with records at these offsets, from the indexes of their segment and of the
    /// later ones, remote and local. Fails with UNKNOWN_SERVER_ERROR if an index is missing.
    pub(crate) fn aborted(
        &self,
        offsets: Range<Offset>,
        disk: &dyn Disk,
    ) -> Result<Vec<AbortedTransaction>, ErrorCode> {
        let mut found = self.log.transactions().aborted(offsets.start, offsets.end);
        for (segment, valid) in
            self.chain(offsets.start).take_while(|(_, valid)| self.log.is_remote(valid.start))
        {
            let indexes = segment.indexes(disk)?;
            if indexes.before.transactions.first_unstable_offset().unwrap_or(segment.offsets.start)
                >= offsets.end
            {
                break;
            }
            let aborted = indexes.aborted.into_iter();
            found.extend(aborted.filter(|transaction| {
                valid.contains(&transaction.last_offset) && transaction.first_offset < offsets.end
            }));
        }
        sort_by_key(&mut found, |transaction| transaction.last_offset);
        found.dedup();
        Ok(found)
    }

    /// Returns the first segment that reaches a timestamp, unless its records are on the disk too.
    pub(crate) fn segment_for_timestamp(&self, timestamp_ms: i64) -> Option<&'a Arc<RemoteSegment>> {
        let mut valid = self.segments.finished().filter(|segment| segment.is_valid(self.log));
        let found = valid.find(|segment| segment.max_timestamp >= timestamp_ms)?;
        if self.log.is_remote(found.offsets.start.max(self.log.log_start_offset())) {
            Some(found)
        } else {
            None
        }
    }

    /// Returns the timestamp and offset of a segment's first record that reaches a timestamp.
    pub(crate) fn search(
        &self,
        segment: &RemoteSegment,
        timestamp_ms: i64,
        disk: &dyn Disk,
    ) -> Result<Option<(i64, Offset)>, ErrorCode> {
        let all = batches(segment.records(disk)?).map_while(Result::ok);
        let mut reaching = all.filter(|batch| batch.header.max_timestamp >= timestamp_ms);
        Ok(reaching
            .find_map(|batch| first_record_at_or_after(&batch, timestamp_ms, self.log.log_start_offset())))
    }
}
