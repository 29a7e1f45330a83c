//! Matches acknowledgements with appended batches, for producers without idempotence.
//!
//! A Produce response contains only an offset, and with `acks=1` a stale leader and its successor can both
//! acknowledge that offset.

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, Offset};
use plan::history::Value;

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
            if !is_acked && is_comparable { Some((*epoch, batch.hash)) } else { None }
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
            if end > self.committed.end() {
                self.is_deleted && !self.is_overwritten(batch)
            } else if self.committed.is_anchored() {
                self.committed.has_hash_at(end, batch.hash)
            } else {
                !self.is_overwritten(batch)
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
