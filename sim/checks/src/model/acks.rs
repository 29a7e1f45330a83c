//! Matches acknowledgements with appended batches, for producers without idempotence.
//!
//! A Produce response contains only an offset, and with `acks=1` a stale leader and its successor can both
//! acknowledge that offset.

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, Offset};
use engine::history::Value;

use super::LogModel;
use crate::ranges::RangeSet;

/// One acknowledged batch.
#[derive(Debug, Clone)]
struct AckedBatch {
    base: Offset,
    values: Vec<Value>,
    epoch: LeaderEpoch,
    /// The hash of the leader's log up to the end of the batch.
    hash: u64,
}

impl AckedBatch {
    fn end(&self) -> Offset {
        self.base + self.values.len() as Offset
    }
}

/// The acknowledged batches of one log that have no producer id.
#[derive(Debug, Clone, Default)]
pub(super) struct AckedBatches {
    batches: Vec<AckedBatch>,
    /// The offsets of the batches, by the leader epoch in which they were appended.
    offsets: VecMap<LeaderEpoch, RangeSet>,
}

impl AckedBatches {
    /// Drops the batches that begin below this offset.
    pub(super) fn prune_below(&mut self, offset: Offset) {
        self.batches.retain(|batch| batch.base >= offset);
    }
}

impl LogModel {
    /// Matches an acknowledgement with the newest batch of its size at its offset that was not acknowledged
    /// before. Returns the hash of the log up to the end of that batch.
    pub(super) fn acknowledge(&mut self, base: Offset, values: &[Value]) -> Option<u64> {
        let end = base + values.len() as Offset;
        let (epoch, hash) = self.appends_by_epoch.iter().rev().find_map(|(epoch, appends)| {
            let batch = appends.at(base).filter(|batch| batch.end() == end && batch.producer_id < 0)?;
            let is_acked = self.acked.offsets.get(epoch).is_some_and(|offsets| offsets.contains(base));
            let is_comparable =
                self.replica(appends.leader).is_none_or(|replica| replica.chain.is_anchored());
            (!is_acked && is_comparable).then_some((*epoch, batch.hash))
        })?;
        self.acked.offsets.entry(epoch).or_default().insert_range(base, end);
        self.acked.batches.push(AckedBatch { base, values: values.to_vec(), epoch, hash });
        Some(hash)
    }

    /// Returns the acknowledged records without a producer id that belong to the log's current history,
    /// deleted or not.
    pub fn acked_records(&self) -> impl Iterator<Item = (Offset, Value)> {
        let kept = self.acked.batches.iter().filter(|batch| {
            let end = batch.end();
            match end <= self.committed.end() {
                true if self.committed.is_anchored() => self.committed.has_hash_at(end, batch.hash),
                true => !self.is_overwritten(batch),
                false => self.is_deleted && !self.is_overwritten(batch),
            }
        });
        kept.flat_map(|batch| (batch.base..).zip(batch.values.iter().copied()))
    }

    /// Returns whether a later leader began to append below the end of a batch.
    fn is_overwritten(&self, batch: &AckedBatch) -> bool {
        let mut later =
            self.appends_by_epoch.range(batch.epoch + 1..).filter_map(|(_, appends)| appends.batches.first());
        later.any(|first| first.base < batch.end())
    }

    /// Returns the records of [`LogModel::delivered`] at one offset.
    pub fn delivered_at(&self, offset: Offset) -> impl Iterator<Item = Value> {
        self.delivered.range((offset, Value(0))..(offset + 1, Value(0))).map(|(_, value)| *value)
    }
}

#[cfg(test)]
mod tests {
    use engine::history::Acks;

    use crate::fixture::*;
    use crate::{CheckResult, NotIdempotent};

    /// Returns a trace in which successive leaders acknowledge one record at offsets 0 and 1, without a retry.
    fn acknowledged_twice(is_overwritten: bool) -> TraceBuilder {
        let mut trace = TraceBuilder::started(config().with_producer(|one| {
            (one.acks, one.not_idempotent) = (Acks::Leader, Some(NotIdempotent::Disabled));
        }));
        let followers: &[u32] = if is_overwritten { &[] } else { &[1] };
        trace.write(0, followers, batch(0, 1, 0, 1)).ack_as(Acks::Leader, 0, values(1..2));
        trace.elect(Some(1), 1, &[1, 2]).lead(1, 1, i64::from(!is_overwritten));
        if is_overwritten {
            trace.write(1, &[], batch(0, 1, 1, 2));
        }
        trace.write(1, &[], batch(1, 1, 1, 3)).ack_as(Acks::Leader, 1, values(1..2));
        trace
    }

    #[test]
    fn a_duplicate_in_a_deleted_topic_is_found_unless_the_first_copy_was_overwritten() {
        for (is_overwritten, expected) in [(false, CheckResult::Violated), (true, CheckResult::Held)] {
            let mut trace = acknowledged_twice(is_overwritten);
            trace.fire_admin_fault(DELETE_TOPIC).delete_topic();
            assert_eq!(trace.outcome("no-duplicates"), expected, "{is_overwritten}");
        }
    }

    #[test]
    fn a_log_without_comparable_hashes_keeps_every_record_that_was_not_overwritten() {
        for (is_overwritten, expected) in [(false, vec![0, 1]), (true, vec![1])] {
            let mut trace = acknowledged_twice(is_overwritten);
            trace.commit(1, 1, 0, 2);
            let logs = &trace.model().logs;
            let mut log = logs.iter().find(|log| !log.acked.batches.is_empty()).unwrap().clone();
            log.committed.unanchor();
            let offsets: Vec<_> = log.acked_records().map(|(offset, _)| offset).collect();
            assert_eq!(offsets, expected, "{is_overwritten}");
        }
    }
}
