//! Follows each acknowledged batch of one log until it is deleted or lost.

use std::collections::BTreeMap;
use std::ops::Range;

use broker::ids::Offset;
use broker::time::Instant;
use plan::HostId;
use plan::history::{Acks, Value};
use plan::trace::TraceEvent;

use super::id_ranges;
use crate::{FinalLog, HashChain, LogModel, Model, ModelStep};

/// One acknowledged batch, a part of one, or several old adjacent ones that were merged to save memory.
#[derive(Debug, Clone)]
pub struct AckedBatch {
    /// The acknowledged offsets. Never empty.
    pub offsets: Range<Offset>,
    /// The identities of its records, in offset order.
    pub ids: Vec<Range<i64>>,
    /// Whether it was acknowledged with `acks=all`.
    pub is_acks_all: bool,
    /// The event of the (first) acknowledgement, and its time.
    pub acked: (u64, Instant),
    content: Content,
}

/// How the content of a batch is recognised in a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Content {
    /// By the hash of the log up to its end.
    Hash(u64),
    /// No hash is known: any log that is long enough has it.
    Unknown,
    /// It was in the committed log when its offsets were summarised.
    Committed,
    /// Other records had replaced it when its offsets were summarised.
    Overwritten,
}

impl AckedBatch {
    /// Returns the batch of an acknowledgement.
    pub(super) fn new(
        base: Offset,
        values: &[Value],
        acks: Acks,
        log: &LogModel,
        event: &TraceEvent,
        step: &ModelStep,
        model: &Model,
    ) -> AckedBatch {
        let end = base + values.len() as Offset;
        let appended = if acks == Acks::Leader { step.acked_hash } else { None };
        let hash = appended.or_else(|| acked_content_hash(model, log, end, acks));
        AckedBatch {
            offsets: base..end,
            ids: id_ranges(values).collect(),
            is_acks_all: acks == Acks::All,
            acked: (event.event, event.at),
            content: hash.map_or(Content::Unknown, Content::Hash),
        }
    }

    /// Returns its first record.
    pub fn first(&self) -> Value {
        Value(self.ids[0].start as u64)
    }

    /// Returns the number of its records.
    pub fn count(&self) -> u64 {
        (self.offsets.end - self.offsets.start) as u64
    }

    /// Returns whether it was ever committed, so that it would also have been acknowledged with `acks=all`.
    pub fn was_committed(&self, log: &LogModel) -> bool {
        log.is_forked_at(self.offsets.end - 1) || self.is_in(&log.committed, log)
    }

    /// Returns the first offset and the identities of each sequence of consecutive records.
    pub(super) fn runs(&self) -> impl Iterator<Item = (Offset, Range<i64>)> {
        let mut next = self.offsets.start;
        self.ids.iter().map(move |ids| {
            next += ids.end - ids.start;
            (next - (ids.end - ids.start), ids.clone())
        })
    }

    /// Removes and returns the records from an offset on, which must be inside the batch.
    fn split_off(&mut self, at: Offset) -> AckedBatch {
        let mut before = Vec::new();
        let mut after = Vec::new();
        for (offset, ids) in self.runs() {
            let split = (ids.start + at - offset).clamp(ids.start, ids.end);
            before.push(ids.start..split);
            after.push(split..ids.end);
        }
        before.retain(|ids| !ids.is_empty());
        after.retain(|ids| !ids.is_empty());
        let rest = AckedBatch { offsets: at..self.offsets.end, ids: after, ..*self };
        self.offsets.end = at;
        self.ids = before;
        // The log has no hash inside a batch.
        if let Content::Hash(_) = self.content {
            self.content = Content::Unknown;
        }
        rest
    }

    fn append(&mut self, next: AckedBatch) {
        self.offsets.end = next.offsets.end;
        for ids in next.ids {
            match self.ids.last_mut() {
                Some(last) if last.end == ids.start => last.end = ids.end,
                _ => self.ids.push(ids),
            }
        }
    }

    /// Returns whether a replica, or the committed log, has this batch.
    pub(super) fn is_in(&self, chain: &HashChain, log: &LogModel) -> bool {
        let end = self.offsets.end;
        match self.content {
            Content::Overwritten => false,
            Content::Committed if chain.is_anchored() => end <= chain.divergence_offset(&log.committed),
            Content::Hash(hash) if chain.is_anchored() && end >= chain.merged_end() => {
                chain.has_hash_at(end, hash)
            }
            _ => end <= chain.end(),
        }
    }

    /// Returns whether consumers have received this batch at its offset, or another one; `None` if that is not known.
    /// With `acks=1` only this tells apart two batches of equal size that two leaders appended there.
    fn was_delivered(&self, log: &LogModel) -> Option<bool> {
        if self.is_acks_all || self.content == Content::Committed || log.is_forked_at(self.offsets.start) {
            return None;
        }
        log.delivered_at(self.offsets.start).map(|read| read == self.first()).min()
    }

    /// Returns whether the batch had already been lost from its log before its offsets were deleted.
    pub(super) fn was_lost(&self, log: &LogModel, leader: &HashChain) -> bool {
        match self.was_delivered(log) {
            Some(is_same) => !is_same,
            None if self.offsets.end > log.committed.end() => !self.is_acks_all && !self.is_in(leader, log),
            None => self.offsets.end >= log.committed.start() && !self.is_in(&log.committed, log),
        }
    }

    /// Returns whether the last leader lacks the batch, or has another record at one of its offsets.
    pub(super) fn is_missing(&self, log: &LogModel, leader: &HashChain, records: &FinalLog) -> bool {
        if self.runs().any(|(offset, ids)| records.has_other_than(offset, &ids)) {
            return true;
        }
        let is_found = !self.is_acks_all
            && self.content != Content::Committed
            && records.value_at(self.offsets.start).is_some();
        !self.was_delivered(log).unwrap_or_else(|| is_found || self.is_in(leader, log))
    }
}

/// Returns the hash of the acknowledged content up to `end`: that of the committed log, or of a replica whose
/// high watermark covers it (a stale leader may also acknowledge, and its ISR upholds that guarantee). For
/// `acks=1` it is that of the leader's log, or of any replica if the leader has nothing there, as after a
/// late response from an earlier leader.
fn acked_content_hash(model: &Model, log: &LogModel, end: Offset, acks: Acks) -> Option<u64> {
    if log.committed.end() >= end {
        return log.committed.hash_at(end);
    }
    let replicas = || log.replicas.values().filter(|replica| replica.chain.is_anchored());
    let committed = replicas().filter(|replica| replica.high_watermark >= end);
    if acks != Acks::Leader {
        return committed.filter_map(|replica| replica.chain.hash_at(end)).next();
    }
    let leader = log.last_leader.and_then(|node| model.host_of(node)).and_then(|host| log.replica(host));
    let leaders = leader.filter(|replica| replica.chain.is_anchored());
    leaders.into_iter().chain(committed).chain(replicas()).find_map(|replica| replica.chain.hash_at(end))
}

/// Acknowledged batches that have left their log.
#[derive(Debug, Clone)]
pub struct Departure {
    /// The index of the log.
    pub log: usize,
    /// The batches, in offset order. Never empty.
    pub batches: Vec<AckedBatch>,
    /// The leader that lacks them; `None` if they were in the log until it deleted them.
    pub lacked_by: Option<HostId>,
    /// Whether their offsets are deleted.
    pub is_deleted: bool,
}

/// The acknowledged batches that a log should have, by base offset and first record. Two leaders may acknowledge
/// different batches at one offset.
#[derive(Debug, Clone, Default)]
pub(super) struct AckedBatches(pub BTreeMap<(Offset, Value), AckedBatch>);

impl AckedBatches {
    pub fn insert(&mut self, batch: AckedBatch) {
        self.0.insert((batch.offsets.start, batch.first()), batch);
    }

    /// Splits merged old batches in two, if `at` lies inside them.
    pub fn split_merged(&mut self, at: Offset) {
        let last = self.0.range_mut(..(at, Value(0))).rfind(|(_, batch)| batch.content == Content::Committed);
        if let Some((_, batch)) = last
            && at < batch.offsets.end
        {
            let rest = batch.split_off(at);
            self.insert(rest);
        }
    }

    /// Removes and returns the selected batches from this offset on.
    pub fn take(&mut self, from: Offset, mut selects: impl FnMut(&AckedBatch) -> bool) -> Vec<AckedBatch> {
        self.split_merged(from);
        self.0.extract_if((from, Value(0)).., |_, batch| selects(batch)).map(|(_, batch)| batch).collect()
    }

    /// Removes and returns the batches below a new log start offset. DeleteRecords can move it into a batch.
    pub fn take_below(&mut self, start: Offset, log: &LogModel) -> Vec<AckedBatch> {
        self.split_merged(start);
        let inside = self.0.range_mut(..(start, Value(0))).find(|(_, batch)| {
            start < batch.offsets.end
                && batch.is_in(&log.committed, log)
                && batch.was_delivered(log) != Some(false)
        });
        if let Some((_, batch)) = inside {
            let rest = batch.split_off(start);
            self.insert(rest);
        }
        // A stale leader can delete offsets at which the outcome of a batch with `acks=1` is still open.
        let decided = start.min(log.committed.end());
        let deleted = self.0.extract_if(..(start, Value(0)), |_, batch| {
            batch.offsets.end <= if batch.is_acks_all { start } else { decided }
        });
        deleted.map(|(_, batch)| batch).collect()
    }

    /// Merges the committed batches that the model has summarised.
    pub fn summarise(&mut self, log: &LogModel, model: &Model) {
        let end = log.summary.end;
        let old = self.0.extract_if(..(end, Value(0)), |_, batch| {
            if batch.offsets.end > end {
                return false;
            }
            if batch.was_lost(log, &log.committed) {
                batch.content = Content::Overwritten;
            }
            // The end of the run shows which of two batches at one offset is in the log.
            let is_ambiguous = log.is_forked_at(batch.offsets.start)
                || model.config().producer_of(batch.first()).is_none_or(|producer| {
                    producer.transactional_id.is_some() || producer.reuses_sequences()
                });
            let is_certain =
                batch.content == Content::Committed || batch.content != Content::Unknown && !is_ambiguous;
            is_certain && batch.is_in(&log.committed, log)
        });
        let mut merged: Vec<AckedBatch> = Vec::new();
        for (_, batch) in old {
            match merged.last_mut() {
                Some(last)
                    if (last.offsets.end, last.is_acks_all) == (batch.offsets.start, batch.is_acks_all) =>
                {
                    last.append(batch)
                }
                _ => merged.push(AckedBatch { content: Content::Committed, ..batch }),
            }
        }
        for batch in merged {
            self.insert(batch);
        }
    }
}
