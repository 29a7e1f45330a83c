//! Tracks what log cleaners have removed. Each replica is compacted at its own pace, so the model keeps every
//! log as it was written and fills the gaps of a compacted replica from that, but only with records that some
//! cleaner reported as removed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, Offset, ProducerId};
use broker::time::Instant;
use broker::trace::{BatchSummary, CleaningStep, Observation, RecordKind, RecordSummary};
use plan::HostId;
use plan::trace::TraceEvent;

use super::{AppendedBatch, HashChain, LogModel};
use crate::ranges::RangeSet;
use crate::{Model, ModelStep};

/// The effects of compaction on one log, across all replicas.
#[derive(Debug, Clone, Default)]
pub struct Compacted {
    /// The offset from which no cleaner has touched the log.
    pub end: Offset,
    /// Whether the log was compacted before the run, on disks that were kept, so that its original content is
    /// unknown.
    pub predates_run: bool,
    /// The cleaning passes in progress, by host.
    pub active_passes: VecMap<HostId, CleaningPass>,
    /// The removed offsets.
    removed: RangeSet,
    /// Base offset, leader epoch and checksum of batches as cleaners wrote them.
    rewritten_batches: BTreeSet<(Offset, LeaderEpoch, u32)>,
    /// The largest timestamp that is left in each batch that a cleaner wrote, by base offset and leader epoch.
    max_timestamps: BTreeMap<(Offset, LeaderEpoch), i64>,
    /// The removed transaction markers: the producer id, by offset.
    markers: BTreeMap<Offset, ProducerId>,
    /// The offset and checksum of the empty batches that remain of some removed markers.
    emptied: BTreeSet<(Offset, u32)>,
    /// Offsets of transactions whose marker was removed before some replica had copied it.
    pub missed_markers: Vec<Range<Offset>>,
    /// Offsets at which a replica keeps records that were never committed.
    pub stale: Vec<Range<Offset>>,
    /// The offsets that each follower never received, because they were already compacted away. If a leader
    /// epoch begins at one of them, that follower does not know its start offset.
    pub(super) replication_gaps: VecMap<HostId, RangeSet>,
}

/// The content of a log at the start of a cleaning pass.
#[derive(Debug, Clone)]
pub struct CleaningPass {
    /// The offset at which the pass ends.
    pub to: Offset,
    /// When the pass began.
    pub began: Instant,
    /// `delete.retention.ms`.
    pub delete_retention_ms: i64,
    /// The records, in offset order.
    pub records: Vec<(RecordSummary, RecordStatus)>,
}

/// The significance of a record for a `read_committed` consumer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordStatus {
    /// The latest committed record of its key.
    Latest,
    /// A record that is superseded by a later one, aborted, or has no key.
    Obsolete,
    /// A record of a transaction that is still open.
    InOpenTransaction,
    /// A transaction marker.
    Marker,
}

/// Classifies each record. Iterates backwards, because a record's class depends on what follows it.
fn classify_records(records: &[RecordSummary]) -> Vec<(RecordSummary, RecordStatus)> {
    let mut outcomes = VecMap::<Option<ProducerId>, bool>::from([(None, true)]);
    let mut keys = VecSet::new();
    let mut status = |record: &RecordSummary| match (record.kind, outcomes.get(&record.transaction).copied())
    {
        (RecordKind::Marker { is_commit }, _) => {
            outcomes.insert(record.transaction, is_commit);
            RecordStatus::Marker
        }
        (_, None) => RecordStatus::InOpenTransaction,
        (RecordKind::Value { key } | RecordKind::Tombstone { key }, Some(true)) if keys.insert(key) => {
            RecordStatus::Latest
        }
        _ => RecordStatus::Obsolete,
    };
    let mut all: Vec<_> = records.iter().rev().map(|record| (*record, status(record))).collect();
    all.reverse();
    all
}

impl CleaningPass {
    /// Returns the pass's records in `from..to`.
    pub fn between(&self, from: Offset, to: Offset) -> &[(RecordSummary, RecordStatus)] {
        let index_of = |offset| self.records.partition_point(|(record, _)| record.offset < offset);
        &self.records[index_of(from)..index_of(to)]
    }
}

impl Compacted {
    /// Returns the first offset from `offset` on that no cleaner has removed.
    pub fn next_retained(&self, offset: Offset) -> Offset {
        self.removed.range_of(offset).map_or(offset, |removed| removed.end)
    }

    /// Records a batch as a cleaner has written it. Another replica's cleaner may have removed more of it.
    fn record_rewritten(&mut self, batch: &BatchSummary) {
        let BatchSummary { base_offset, leader_epoch, crc, max_timestamp, .. } = *batch;
        self.rewritten_batches.insert((base_offset, leader_epoch, crc));
        let left = self.max_timestamps.entry((base_offset, leader_epoch)).or_insert(max_timestamp);
        *left = max_timestamp.min(*left);
    }

    /// Returns the start of the removed range just below `offset`, or `offset` if there is none.
    pub(super) fn gap_before(&self, offset: Offset) -> Offset {
        self.removed.range_of(offset - 1).map_or(offset, |removed| removed.start)
    }

    /// Returns the ranges within `from..to` that no cleaner has removed.
    pub fn retained_ranges(&self, from: Offset, to: Offset) -> impl Iterator<Item = (Offset, Offset)> {
        self.removed.iter_gaps(from, to)
    }
}

impl LogModel {
    /// Returns the largest timestamp among the records of a batch of `chain` that no cleaner has removed, in
    /// milliseconds since 1970, or `None` if no record is left.
    pub fn max_retained_timestamp(&self, chain: &HashChain, batch: &AppendedBatch) -> Option<i64> {
        self.compacted.retained_ranges(batch.base, batch.end()).next()?;
        let epoch = chain.epoch_at(batch.base);
        let rewritten = epoch.and_then(|epoch| self.compacted.max_timestamps.get(&(batch.base, epoch)));
        Some(rewritten.copied().unwrap_or(batch.max_timestamp))
    }

    /// Appends a batch to `chain` in its original form. The batch may be a cleaner's rewritten copy and may
    /// follow a gap. Returns the log end offset before the batch, including any gap that compaction accounts
    /// for.
    pub(super) fn append_original(&mut self, chain: &mut HashChain, batch: &BatchSummary) -> Offset {
        let base = batch.base_offset;
        let end = batch.last_offset + 1;
        let original = if base <= self.compacted.end { self.original_chain(batch) } else { None };
        let original = if chain.is_anchored() || chain.batch_count() == 0 { original } else { None };
        let Some(original) = original else {
            let before = chain.end();
            chain.push(batch);
            return if before < base && self.is_removed(before, base) { base } else { before };
        };
        let is_same = original.has_hash_at(chain.end(), chain.hash());
        let divergence =
            if is_same || !chain.is_anchored() { chain.end() } else { chain.divergence_offset(original) };
        let stale = divergence..chain.end();
        let keeps_stale = divergence < chain.end() && self.start < chain.end();
        let was_missed = |offset| self.compacted.replication_gaps.values().any(|gaps| gaps.contains(offset));
        let is_gap = chain.end() <= base
            && self.is_removed(divergence, base)
            && (!keeps_stale || [divergence, divergence.max(self.start)].into_iter().any(was_missed));
        match (is_gap, is_same) {
            (true, true) => chain.extend_from(original, base),
            (true, false) => *chain = HashChain::starting_at(base, [original]),
            (false, _) => {}
        }
        let before = chain.end();
        if is_gap && self.compacted.rewritten_batches.contains(&(base, batch.leader_epoch, batch.crc)) {
            chain.extend_from(original, end);
        } else {
            _ = chain.push(batch);
        }
        if is_gap && keeps_stale {
            // A leader that replicated a compacted log knows only the epochs of which a batch was left, and
            // treats what a follower has beyond the end of an older epoch as its own. Source:
            // `UnifiedLog.append`, `LeaderEpochFileCache.assign`.
            self.compacted.stale.push(stale);
        }
        before
    }

    /// Returns whether compaction had removed these offsets when this host replicated them. A leader epoch that
    /// began among them begins later on that replica.
    pub fn is_replication_gap(&self, host: HostId, offsets: Range<Offset>) -> bool {
        self.is_removed(offsets.start, offsets.end)
            && self.compacted.replication_gaps.get(&host).is_some_and(|gaps| gaps.contains(offsets.end - 1))
    }

    /// Records the transaction markers that a follower missed between its log end offset `end` and this
    /// replicated batch. If the marker of a transaction that is open there was compacted away in between, the
    /// follower applies the producer's next marker to that transaction, as in Kafka.
    pub(super) fn record_missed_markers(&mut self, host: HostId, end: Offset, batch: &BatchSummary) {
        if end > batch.base_offset {
            return;
        }
        let Some(open_from) = self.replica(host).and_then(|replica| replica.first_unstable_offset) else {
            return;
        };
        let is_emptied = self.compacted.emptied.contains(&(batch.base_offset, batch.crc));
        let has_records = |producer: &ProducerId| {
            let mut written = self.appends_by_epoch.values().flat_map(|appends| &appends.batches);
            written.any(|appended| {
                appended.producer_id == *producer && (open_from..end).contains(&appended.base)
            })
        };
        if self
            .compacted
            .markers
            .range(end..batch.base_offset + i64::from(is_emptied))
            .any(|(_, producer)| has_records(producer))
        {
            self.compacted.missed_markers.push(open_from..batch.base_offset);
        }
    }

    /// Returns whether all of `from..to` was compacted away or deleted on some replica.
    pub(super) fn is_removed(&self, from: Offset, to: Offset) -> bool {
        let compacted = &self.compacted;
        to <= compacted.end && (compacted.predates_run || to <= compacted.next_retained(from.max(self.start)))
    }

    /// Returns a log that contains this batch as its leader wrote it.
    fn original_chain(&self, batch: &BatchSummary) -> Option<&HashChain> {
        if self.compacted.end == 0 || self.compacted.predates_run {
            return None;
        }
        let held = self
            .replicas
            .values()
            .flat_map(|replica| replica.before_truncations.iter().chain([&replica.chain]));
        let mut chains = [&self.committed].into_iter().chain(held).chain(&self.former_chains);
        chains.find(|chain| {
            chain.is_anchored()
                && chain.epoch_at(batch.base_offset) == Some(batch.leader_epoch)
                && chain.hash_at(batch.base_offset).is_some()
        })
    }
}

impl Model {
    /// Processes an event of the log cleaner.
    pub(super) fn on_cleaner_event(
        &mut self,
        event: &TraceEvent,
        index: usize,
        host: HostId,
        data: &Observation,
        step: &mut ModelStep,
    ) {
        let log = &mut self.logs[index];
        match *data {
            Observation::CleaningBegan { to, delete_retention_ms, ref records, .. } => {
                log.compacted.active_passes.insert(
                    host,
                    CleaningPass {
                        to,
                        began: event.at,
                        delete_retention_ms,
                        records: classify_records(records),
                    },
                );
            }
            Observation::SegmentCleaned { from, to, ref batches, ref records, .. } => {
                let kept: BTreeSet<Offset> = records.iter().map(|record| record.offset).collect();
                let before =
                    log.compacted.active_passes.get(&host).map_or(&[][..], |pass| pass.between(from, to));
                step.removed =
                    before.iter().filter(|(record, _)| !kept.contains(&record.offset)).copied().collect();
                for (record, _) in &step.removed {
                    log.compacted.removed.insert(record.offset);
                }
                for batch in batches {
                    log.compacted.record_rewritten(batch);
                }
                log.compacted.end = log.compacted.end.max(to);
                let markers = step.removed.iter().filter(|(_, status)| *status == RecordStatus::Marker);
                log.compacted
                    .markers
                    .extend(markers.filter_map(|(record, _)| Some((record.offset, record.transaction?))));
                let emptied =
                    batches.iter().filter(|batch| batch.is_control && !kept.contains(&batch.base_offset));
                log.compacted.emptied.extend(emptied.map(|batch| (batch.base_offset, batch.crc)));
                if step.removed.is_empty() {
                    return;
                }
                let description = format!(
                    "{} compacts offsets {from}..{to} of {} and removes {} records",
                    self.name(host),
                    self.logs[index].id,
                    step.removed.len()
                );
                self.record_evidence(event, Some(index), description);
            }
            Observation::Cleaning { step: CleaningStep::Done, .. } => {
                _ = log.compacted.active_passes.remove(&host)
            }
            Observation::FoundCompacted { log_end, .. }
                if self.config.has_external_clients
                    && (log.compacted.end == 0 || log.compacted.predates_run) =>
            {
                log.compacted.predates_run = true;
                log.compacted.end = log.compacted.end.max(log_end);
                for replica in log.replicas.values_mut() {
                    replica.chain.unanchor();
                }
                log.committed.unanchor();
            }
            _ => {}
        }
    }
}
