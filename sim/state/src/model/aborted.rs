//! Which records of a log consumers receive: no control batches, no compacted records and, with
//! `read_committed`, no aborted records.

use std::ops::Range;

use broker::collections::VecSet;
use broker::ids::{Offset, ProducerId};
use broker::trace::BatchSummary;
use plan::HostId;

use super::LogModel;

/// A transaction that a leader aborted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AbortedTransaction {
    producer_id: ProducerId,
    /// The offset of the transaction's first record.
    from: Offset,
    /// The offset of the abort marker.
    marker: Offset,
    /// The hash of the log up to the end of the marker. Another branch may have different records there.
    hash: u64,
}

/// The batches that an earlier run of a served cluster has left in a log. The trace does not show how their
/// transactions ended.
#[derive(Debug, Clone, Default)]
pub(super) struct InheritedBatches {
    /// The offsets of each data batch that has a producer id.
    batches: Vec<(ProducerId, Range<Offset>)>,
    /// The producers that have a marker in the log.
    transactional: VecSet<ProducerId>,
}

impl InheritedBatches {
    pub(super) fn new(all: &[BatchSummary]) -> InheritedBatches {
        let (markers, data): (Vec<_>, Vec<_>) =
            all.iter().filter(|batch| batch.producer_id >= 0).partition(|batch| batch.is_control);
        let offsets = |batch: &BatchSummary| (batch.producer_id, batch.base_offset..batch.last_offset + 1);
        InheritedBatches {
            batches: data.into_iter().map(offsets).collect(),
            transactional: markers.iter().map(|marker| marker.producer_id).collect(),
        }
    }
}

impl LogModel {
    /// Returns the first offset and the end of each transactional batch of an earlier run that overlaps `[from, to)`.
    pub fn inherited_transactions(&self, from: Offset, to: Offset) -> impl Iterator<Item = (Offset, Offset)> {
        let InheritedBatches { batches, transactional } = &self.inherited;
        let later = &batches[batches.partition_point(|(_, offsets)| offsets.end <= from)..];
        let is_transactional = |id| {
            transactional.contains(id)
                || self.aborted.iter().any(|transaction| transaction.producer_id == *id)
        };
        let in_range = later.iter().take_while(move |(_, offsets)| offsets.start < to);
        in_range.filter(move |(id, _)| is_transactional(id)).map(|(_, offsets)| (offsets.start, offsets.end))
    }

    /// Records that the leader on this host appended the marker that aborts a transaction.
    pub(super) fn record_abort(
        &mut self,
        host: HostId,
        producer_id: ProducerId,
        from: Offset,
        marker: Offset,
    ) {
        let hash = self.replica(host).and_then(|replica| replica.chain.hash_at(marker + 1));
        self.aborted.extend(hash.map(|hash| AbortedTransaction { producer_id, from, marker, hash }));
    }

    /// Returns the first committed record in `[from, to)` that a consumer with this isolation level must
    /// receive.
    pub fn first_readable(&self, from: Offset, to: Offset, is_read_committed: bool) -> Option<Offset> {
        self.compacted
            .retained_ranges(from, to)
            .find_map(|(from, to)| self.first_written(from, to, is_read_committed))
    }

    fn first_written(&self, mut from: Offset, to: Offset, is_read_committed: bool) -> Option<Offset> {
        let first = self.committed.first_data_offset(from, to)?;
        if !is_read_committed {
            return Some(first);
        }
        for (begin, end) in self.inherited_transactions(from, to).chain(self.aborted_ranges(from, to)) {
            match self.committed.first_data_offset(from, to)? {
                first if first < begin => return Some(first),
                _ => from = from.max(end),
            }
        }
        self.committed.first_data_offset(from, to)
    }

    /// Returns how many committed records in `[from, to)` a consumer with this isolation level receives.
    pub fn readable_between(&self, from: Offset, to: Offset, is_read_committed: bool) -> u64 {
        self.compacted
            .retained_ranges(from, to)
            .map(|(from, to)| self.written_between(from, to, is_read_committed))
            .sum()
    }

    /// Like [`LogModel::readable_between`], with the records that compaction has removed since.
    pub fn written_between(&self, from: Offset, to: Offset, is_read_committed: bool) -> u64 {
        let aborted = if is_read_committed { self.aborted_between(from, to) } else { 0 };
        self.committed.count_data_records(from, to) - aborted
    }

    /// Returns how many committed records in `[from, to)` belong to aborted transactions.
    pub fn aborted_between(&self, from: Offset, to: Offset) -> u64 {
        let ranges = self.aborted_ranges(from, to).into_iter();
        ranges.map(|(begin, end)| (end.min(to) - begin.max(from)).max(0) as u64).sum()
    }

    /// Returns the first offset and the end of each committed batch of an aborted transaction that overlaps
    /// `[from, to)`, in order.
    pub fn aborted_ranges(&self, from: Offset, to: Offset) -> Vec<(Offset, Offset)> {
        let is_in_log = |transaction: &&AbortedTransaction| {
            transaction.from < to
                && transaction.marker >= from
                && self.committed.has_hash_at(transaction.marker + 1, transaction.hash)
        };
        let mut ranges = Vec::new();
        for transaction in self.aborted.iter().filter(is_in_log) {
            for appends in self.appends_by_epoch.values() {
                let first = appends.batches.partition_point(|batch| batch.base < transaction.from);
                let before_marker =
                    appends.batches[first..].iter().take_while(|batch| batch.base < transaction.marker);
                let of_producer = before_marker.filter(|batch| batch.producer_id == transaction.producer_id);
                let spans =
                    of_producer.map(|batch| (batch.base, batch.base + i64::from(batch.records), batch.hash));
                let surviving =
                    spans.filter(|(_, end, hash)| *end > from && self.committed.has_hash_at(*end, *hash));
                ranges.extend(surviving.map(|(base, end, _)| (base, end)));
            }
        }
        // The same marker may have been appended again after a truncation.
        ranges.sort_unstable();
        ranges.dedup();
        ranges
    }
}
