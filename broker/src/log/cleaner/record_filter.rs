//! Which records and batches a pass keeps (CMP-2, CMP-3; `Cleaner`, `CleanedTransactionMetadata`).

use std::collections::BTreeMap;

use super::DirtyRange;
use super::rewrite::with_records;
use crate::collections::{VecMap, VecSet};
use crate::defects::{Defect, DefectSet};
use crate::ids::{Offset, ProducerId};
use crate::log::compression::DecompressedBatch;
use crate::log::{Batch, BatchError, BatchHeader, PartitionLog, ProducerStates, Record};
use crate::time::Instant;

/// The record filter of one cleaning pass. It sees the batches twice, in order: to [build the offset
/// map](RecordFilter::add_to_offset_map) and to [filter](RecordFilter::filter_batch) them.
#[derive(Debug)]
pub(super) struct RecordFilter {
    dirty_range: DirtyRange,
    high_watermark: Offset,
    now_ms: i64,
    /// The delete horizon that this pass assigns to tombstones and markers.
    horizon_ms: i64,
    /// The offset map: the last offset of each key among the dirty records that are not aborted.
    offset_map: BTreeMap<Vec<u8>, Offset>,
    /// The first offset of each aborted transaction, keyed by producer id and abort marker offset.
    aborted: VecMap<(ProducerId, Offset), Offset>,
    producers: ProducerStates,
    /// The producer state as of the high watermark.
    ///
    /// Differs from Kafka: the cleaner derives the producer state at the high watermark from the log. Kafka
    /// uses snapshots for this.
    committed_producers: ProducerStates,
    /// Producers for which this pass has seen a batch of their current transaction.
    in_transaction: VecSet<ProducerId>,
    /// Offsets of the markers whose transactions have no records left, ascending.
    pub discardable_markers: Vec<Offset>,
    defects: DefectSet,
}

impl RecordFilter {
    pub fn new(log: &PartitionLog, dirty_range: DirtyRange, now: Instant) -> RecordFilter {
        let mut committed_producers = ProducerStates::default();
        let headers = log.segments.iter().flat_map(|segment| segment.index.iter()).map(|entry| entry.header);
        let is_committed = |header: &BatchHeader| {
            header.last_offset() < log.high_watermark && log.producers.get(header.producer_id).is_some()
        };
        for header in headers {
            if is_committed(&header) {
                committed_producers.update(&header, None);
            }
        }
        let aborted = log.transactions.aborted(0, dirty_range.to).into_iter();
        RecordFilter {
            dirty_range,
            high_watermark: log.high_watermark,
            now_ms: log.settings.wall_clock_ms(now),
            horizon_ms: log
                .settings
                .wall_clock_ms(now)
                .saturating_add(log.settings.compaction.delete_retention_ms),
            offset_map: BTreeMap::new(),
            aborted: aborted
                .map(|transaction| {
                    ((transaction.producer_id, transaction.last_offset), transaction.first_offset)
                })
                .collect(),
            producers: log.producers.clone(),
            committed_producers,
            in_transaction: VecSet::new(),
            discardable_markers: Vec::new(),
            defects: log.settings.defects.clone(),
        }
    }

    /// Adds the keys of a dirty batch to the offset map. Fails if the batch cannot be decoded.
    pub fn add_to_offset_map(&mut self, batch: &Batch) -> Result<(), BatchError> {
        let header = &batch.header;
        if header.last_offset() < self.dirty_range.from || !self.has_keys(header) || self.is_aborted(header) {
            return Ok(());
        }
        for record in DecompressedBatch::of(batch)?.records() {
            let Record { key: Some(key), offset, .. } = record? else { continue };
            match self.offset_map.get_mut(key) {
                Some(latest) => *latest = offset,
                None if offset < self.dirty_range.from => {}
                None => _ = self.offset_map.insert(key.to_vec(), offset),
            }
        }
        Ok(())
    }

    /// Signals that the next batch is the first of a segment group.
    pub fn begin_group(&mut self) {
        if self.defects.has(Defect::TransactionsForgottenBetweenGroups) {
            self.in_transaction.clear();
        }
    }

    /// Returns the batch without its obsolete records, or `None` if the whole batch is dropped. Fails if it
    /// cannot be decoded.
    pub fn filter_batch(&mut self, batch: &Batch) -> Result<Option<Batch>, BatchError> {
        let header = &batch.header;
        let is_discardable_marker = self.track_transaction(header);
        let is_expired = header.delete_horizon().is_some_and(|horizon| horizon <= self.now_ms);
        let drops_tombstones = is_expired || self.defects.has(Defect::TombstoneDroppedAtOnce);
        let unpacked = DecompressedBatch::of(batch)?;
        let mut records = Vec::new();
        if !(self.is_aborted(header) || is_discardable_marker && is_expired) {
            for record in unpacked.records() {
                let record = record?;
                let counts = self.is_latest(&record) && (record.value.is_some() || !drops_tombstones);
                if counts || !self.has_keys(header) {
                    records.push(record);
                }
            }
        }
        if records.is_empty() {
            // Keep the last committed batch, even if empty, so that consumers and followers can advance past
            // the gap.
            let stays = self.is_last_of_producer(header) || header.next_offset() == self.high_watermark;
            return if stays { with_records(header, &[], None).map(Some) } else { Ok(None) };
        }
        let needs_horizon = is_discardable_marker || records.iter().any(|record| record.value.is_none());
        let horizon = header.delete_horizon().or(needs_horizon.then_some(self.horizon_ms));
        if records.len() == header.record_count as usize && horizon == header.delete_horizon() {
            return Ok(Some(batch.clone()));
        }
        with_records(header, &records, horizon).map(Some)
    }

    /// Tracks open transactions. Returns whether the batch is a marker for a transaction of which this pass
    /// has seen no batch.
    fn track_transaction(&mut self, header: &BatchHeader) -> bool {
        if !header.is_control() {
            if header.is_transactional() {
                self.in_transaction.insert(header.producer_id);
            }
            return false;
        }
        let is_discardable = header.record_count == 0 || !self.in_transaction.remove(&header.producer_id);
        if is_discardable {
            self.discardable_markers.push(header.base_offset);
        }
        is_discardable
    }

    /// Returns whether the batch's keys take part in compaction. A marker's key only encodes its type.
    fn has_keys(&self, header: &BatchHeader) -> bool {
        !header.is_control() || self.defects.has(Defect::MarkersCompactedByKey)
    }

    /// Returns whether the record is the latest for its key. A record without a key predates compaction and
    /// is removed.
    fn is_latest(&self, record: &Record<'_>) -> bool {
        record.key.is_some_and(|key| self.offset_map.get(key).is_none_or(|latest| *latest <= record.offset))
    }

    fn is_aborted(&self, header: &BatchHeader) -> bool {
        let mut later =
            self.aborted.range((header.producer_id, header.base_offset)..=(header.producer_id, Offset::MAX));
        header.is_transactional()
            && !header.is_control()
            && later.next().is_some_and(|(_, first)| *first <= header.base_offset)
    }

    /// Returns whether the batch holds an active producer's last sequence number or, if the producer has no
    /// batch in its current epoch, is a marker with that epoch.
    fn is_last_of_producer(&self, header: &BatchHeader) -> bool {
        let states = [&self.producers, &self.committed_producers].map(|all| all.get(header.producer_id));
        let is_last = states.into_iter().flatten().any(|state| match state.batches.back() {
            Some(last) => last.last_offset == header.last_offset(),
            None => header.is_control() && header.producer_epoch == state.epoch,
        });
        is_last && !self.defects.has(Defect::LastSequenceCleaned)
    }
}
