//! Which records and batches a pass keeps (CMP-2, CMP-3; `Cleaner`, `CleanedTransactionMetadata`).

use std::collections::BTreeMap;

use super::Dirt;
use super::rewrite::with_records;
use crate::collections::{VecMap, VecSet};
use crate::defects::{Defect, DefectSet};
use crate::ids::{Offset, ProducerId};
use crate::log::compression::Unpacked;
use crate::log::{Batch, BatchError, BatchHeader, PartitionLog, ProducerStates, Record};
use crate::time::Instant;

/// What one pass knows. It is shown the batches twice, in order: to [learn](Sieve::learn) and to [sift](Sieve::sift).
#[derive(Debug)]
pub(super) struct Sieve {
    dirt: Dirt,
    high_watermark: Offset,
    now_ms: i64,
    /// What gets its delete horizon in this pass may go then.
    horizon_ms: i64,
    /// The last offset of each key among the dirty records that count.
    latest: BTreeMap<Vec<u8>, Offset>,
    /// The first offset of each aborted transaction, by producer and marker.
    aborted: VecMap<(ProducerId, Offset), Offset>,
    producers: ProducerStates,
    /// As they would be after a cut to the high watermark. Differs from Kafka, which has snapshots for that.
    committed_producers: ProducerStates,
    /// Producers of whose present transaction this pass has met a batch.
    in_transaction: VecSet<ProducerId>,
    /// Markers of whose transactions nothing is left, rising.
    pub lone_markers: Vec<Offset>,
    defects: DefectSet,
}

impl Sieve {
    pub fn new(log: &PartitionLog, dirt: Dirt, now: Instant) -> Sieve {
        let mut committed_producers = ProducerStates::default();
        let headers = log.segments.iter().flat_map(|segment| &segment.index).map(|entry| &entry.header);
        headers
            .filter(|header| {
                header.last_offset() < log.high_watermark && log.producers.get(header.producer_id).is_some()
            })
            .for_each(|header| committed_producers.note(header, None));
        let aborted = log.transactions.aborted(0, dirt.to).into_iter();
        Sieve {
            dirt,
            high_watermark: log.high_watermark,
            now_ms: log.settings.date_ms(now),
            horizon_ms: log.settings.date_ms(now).saturating_add(log.settings.compaction.delete_retention_ms),
            latest: BTreeMap::new(),
            aborted: aborted.map(|one| ((one.producer_id, one.last_offset), one.first_offset)).collect(),
            producers: log.producers.clone(),
            committed_producers,
            in_transaction: VecSet::new(),
            lone_markers: Vec::new(),
            defects: log.settings.defects.clone(),
        }
    }

    /// Notes the keys of a batch, if it is dirty. Errors: it cannot be read.
    pub fn learn(&mut self, batch: &Batch) -> Result<(), BatchError> {
        let header = &batch.header;
        if header.last_offset() < self.dirt.from || !self.has_keys(header) || self.is_aborted(header) {
            return Ok(());
        }
        for record in Unpacked::of(batch)?.records() {
            let Record { key: Some(key), offset, .. } = record? else { continue };
            match self.latest.get_mut(key) {
                Some(latest) => *latest = offset,
                None if offset < self.dirt.from => {}
                None => _ = self.latest.insert(key.to_vec(), offset),
            }
        }
        Ok(())
    }

    /// The next batch is the first of a group of segments.
    pub fn begin_group(&mut self) {
        if self.defects.has(Defect::TransactionsForgottenBetweenGroups) {
            self.in_transaction.clear();
        }
    }

    /// What stays of a batch. Errors: it cannot be read.
    pub fn sift(&mut self, batch: &Batch) -> Result<Option<Batch>, BatchError> {
        let header = &batch.header;
        let is_lone_marker = self.follow_transaction(header);
        let is_expired = header.delete_horizon().is_some_and(|horizon| horizon <= self.now_ms);
        let drops_tombstones = is_expired || self.defects.has(Defect::TombstoneDroppedAtOnce);
        let unpacked = Unpacked::of(batch)?;
        let mut records = Vec::new();
        if !(self.is_aborted(header) || is_lone_marker && is_expired) {
            for record in unpacked.records() {
                let record = record?;
                let counts = self.is_latest(&record) && (record.value.is_some() || !drops_tombstones);
                records.extend((counts || !self.has_keys(header)).then_some(record));
            }
        }
        if records.is_empty() {
            // The last committed batch tells readers and followers where the gap ends.
            let stays = self.is_last_of_producer(header) || header.next_offset() == self.high_watermark;
            return stays.then(|| with_records(header, &[], None)).transpose();
        }
        let needs_horizon = is_lone_marker || records.iter().any(|record| record.value.is_none());
        let horizon = header.delete_horizon().or(needs_horizon.then_some(self.horizon_ms));
        if records.len() == header.record_count as usize && horizon == header.delete_horizon() {
            return Ok(Some(batch.clone()));
        }
        with_records(header, &records, horizon).map(Some)
    }

    /// Is this the marker of a transaction of which the pass has met nothing?
    fn follow_transaction(&mut self, header: &BatchHeader) -> bool {
        if !header.is_control() {
            self.in_transaction.extend(header.is_transactional().then_some(header.producer_id));
            return false;
        }
        let is_lone = header.record_count == 0 || !self.in_transaction.remove(&header.producer_id);
        self.lone_markers.extend(is_lone.then_some(header.base_offset));
        is_lone
    }

    /// The key of a marker says what it is, not what it replaces.
    fn has_keys(&self, header: &BatchHeader) -> bool {
        !header.is_control() || self.defects.has(Defect::MarkersCompactedByKey)
    }

    /// A record without a key is from before the topic was compacted, and goes.
    fn is_latest(&self, record: &Record<'_>) -> bool {
        record.key.is_some_and(|key| self.latest.get(key).is_none_or(|latest| *latest <= record.offset))
    }

    fn is_aborted(&self, header: &BatchHeader) -> bool {
        let mut later =
            self.aborted.range((header.producer_id, header.base_offset)..=(header.producer_id, Offset::MAX));
        header.is_transactional()
            && !header.is_control()
            && later.next().is_some_and(|(_, first)| *first <= header.base_offset)
    }

    /// Does it hold the last sequence of a producer that the log remembers, or its epoch if it has none in that?
    fn is_last_of_producer(&self, header: &BatchHeader) -> bool {
        let states = [&self.producers, &self.committed_producers].map(|all| all.get(header.producer_id));
        let is_last = states.into_iter().flatten().any(|state| match state.batches.back() {
            Some(last) => last.last_offset == header.last_offset(),
            None => header.is_control() && header.producer_epoch == state.epoch,
        });
        is_last && !self.defects.has(Defect::LastSequenceCleaned)
    }
}
