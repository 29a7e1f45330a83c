//! The stored state of a share-partition, and the operations on it.

use std::fmt;
use std::sync::Arc;

use crate::ids::{LeaderEpoch, Offset, TopicId};
use crate::log::{decode_id, encode_id};
use crate::replica::PartitionKey;
use crate::wire::ErrorCode;
use crate::wire::share::{CompleteCount, StateBatch};

/// The identity of a share-partition. Its text is the key by which its share coordinator is found.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ShareKey {
    pub group: Arc<str>,
    pub partition: PartitionKey,
}

impl ShareKey {
    pub fn new(group: &Arc<str>, topic: TopicId, partition: i32) -> ShareKey {
        ShareKey { group: group.clone(), partition: (topic, partition) }
    }

    /// Parses `group:topic id:partition`. The group id may contain colons.
    pub fn parse(text: &str) -> Option<ShareKey> {
        let mut parts = text.rsplitn(3, ':');
        let partition = parts.next()?.parse().ok()?;
        let topic = decode_id(parts.next()?)?;
        let group = parts.next().filter(|group| !group.trim().is_empty())?;
        Some(ShareKey::new(&group.into(), topic, partition))
    }
}

impl fmt::Display for ShareKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.group, encode_id(self.partition.0), self.partition.1)
    }
}

/// The state of a share-partition, or a change of it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PartitionState {
    pub state_epoch: i32,
    pub leader_epoch: LeaderEpoch,
    /// The start offset, or -1 if there is none.
    pub start_offset: Offset,
    pub complete_count: CompleteCount,
    pub batches: Vec<StateBatch>,
}

impl PartitionState {
    /// Returns the lag behind a high watermark, or -1 if it is unknown (KIP-1226). It is negative if the start offset lies
    /// beyond the log end.
    pub fn lag(&self, high_watermark: Offset) -> i64 {
        let lag =
            high_watermark.saturating_sub(self.start_offset).saturating_sub(self.complete_count.0.into());
        if self.has_lag() { lag } else { -1 }
    }

    /// Returns whether enough is stored to compute the lag.
    pub fn has_lag(&self) -> bool {
        self.start_offset >= 0 && self.complete_count.0 >= 0
    }
}

/// An operation of the share coordinator on one share-partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StateOperation {
    /// Replaces the state.
    Initialize {
        state_epoch: i32,
        start_offset: Offset,
    },
    /// Returns the state, and fences the leaders of earlier epochs.
    Read {
        leader_epoch: LeaderEpoch,
    },
    /// Merges a change into the state.
    Write(PartitionState),
    Delete,
    /// Returns the state without its batches.
    Summarize,
}

/// The result of an operation. Only `Read` and `Summarize` return a meaningful state.
pub(crate) type StateResult = Result<PartitionState, ErrorCode>;

/// Merges state batches into sorted ones that do not overlap and begin at `start_offset` or later. Where batches
/// overlap, the higher delivery count wins, and then the later state, so the order of writes does not matter. Source:
/// `PersisterStateBatchCombiner`.
pub(super) fn merge(stored: &[StateBatch], new: &[StateBatch], start_offset: Offset) -> Vec<StateBatch> {
    let mut merged = stored.to_vec();
    for batch in new {
        overlay(&mut merged, *batch);
    }
    merged.retain(|batch| batch.last_offset >= start_offset);
    merged.dedup_by(|next, last| {
        let continues = (next.first_offset - 1, next.state, next.delivery_count)
            == (last.last_offset, last.state, last.delivery_count);
        if continues {
            last.last_offset = next.last_offset;
        }
        continues
    });
    if let Some(first) = merged.first_mut() {
        first.first_offset = first.first_offset.max(start_offset);
    }
    merged
}

/// Adds one batch to sorted ones that do not overlap.
fn overlay(sorted: &mut Vec<StateBatch>, new: StateBatch) {
    let from = sorted.partition_point(|old| old.last_offset < new.first_offset);
    let to = sorted.partition_point(|old| old.first_offset <= new.last_offset);
    let mut parts = Vec::new();
    let mut next = new.first_offset;
    let mut add = |like: StateBatch, first_offset: Offset, last_offset: Offset| {
        if first_offset <= last_offset {
            parts.push(StateBatch { first_offset, last_offset, ..like });
        }
    };
    for old in &sorted[from..to] {
        let first = old.first_offset.max(new.first_offset);
        let last = old.last_offset.min(new.last_offset);
        let is_newer = (new.delivery_count, new.state) > (old.delivery_count, old.state);
        add(*old, old.first_offset, first - 1);
        add(new, next, first - 1);
        add(if is_newer { new } else { *old }, first, last);
        add(*old, last + 1, old.last_offset);
        next = last + 1;
    }
    add(new, next, new.last_offset);
    sorted.splice(from..to, parts);
}

#[cfg(test)]
mod tests {
    use rand::{Rng, SeedableRng};

    use super::*;
    use crate::wire::share::RecordState::{self, *};

    #[test]
    fn merging_equals_the_maximum_at_each_offset() {
        let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(1);
        for _ in 0..500 {
            let mut merged = Vec::new();
            let mut plain = [None::<(i16, RecordState)>; 20];
            let start = rng.gen_range(0..4);
            for _ in 0..6 {
                let first = rng.gen_range(0..20);
                let last = rng.gen_range(first..20);
                let count = rng.gen_range(1..3);
                let state = [Available, Acknowledged, Archived][rng.gen_range(0..3)];
                let batch =
                    StateBatch { first_offset: first, last_offset: last, state, delivery_count: count };
                merged = merge(&merged, &[batch], start);
                for n in first.max(start)..=last {
                    plain[n as usize] = plain[n as usize].max(Some((count, state)));
                }
            }
            let expected = plain.chunk_by(|a, b| a == b).scan(0, |next, run| {
                let first = std::mem::replace(next, *next + run.len() as Offset);
                Some(run[0].map(|(count, state)| (first, *next - 1, state, count)))
            });
            let seen = merged
                .iter()
                .map(|batch| (batch.first_offset, batch.last_offset, batch.state, batch.delivery_count));
            assert_eq!(seen.into_iter().collect::<Vec<_>>(), expected.flatten().collect::<Vec<_>>());
        }
    }

    #[test]
    fn a_key_has_kafkas_text_form() {
        let key = ShareKey::new(&"a:b".into(), TopicId::from_u128(1), 7);
        assert_eq!(key.to_string(), "a:b:AAAAAAAAAAAAAAAAAAAAAQ:7");
        assert_eq!(ShareKey::parse(&key.to_string()), Some(key));
        assert_eq!(ShareKey::parse("a:7"), None);
    }
}
