//! Producer-side idempotence: producer id, epoch and per-partition sequence numbers (`TransactionManager`).
//!
//! A sequence gap that can never be filled makes the broker reject all later batches of the partition. The
//! producer then bumps its epoch locally and restarts that partition's sequences at 0 (KIP-360), in the same
//! cases as the Java client. Other partitions switch once they have nothing in flight under the old epoch.

use broker::collections::{VecMap, VecSet};
use broker::ids::{Offset, ProducerEpoch, ProducerId, TopicPartition};
use broker::wire::ErrorCode;

use super::accumulator::Accumulator;
use super::batch::{BatchId, Identity, ProducerBatch};

const NOTHING_ACKED: i32 = -1;

#[derive(Debug)]
struct PartitionSequences {
    producer: (ProducerId, ProducerEpoch),
    next: i32,
    last_acked: i32,
    /// Unfinished batches that have a sequence, in order: in flight or waiting for a retry.
    unfinished: Vec<BatchId>,
}

/// The idempotence state of one producer.
#[derive(Debug, Default)]
pub(super) struct Sequences {
    producer: Option<(ProducerId, ProducerEpoch)>,
    partitions: VecMap<TopicPartition, PartitionSequences>,
    /// Partitions with a batch that expired after it was sent, each with the following sequence, which the
    /// broker may or may not accept.
    unresolved: VecMap<TopicPartition, i32>,
    to_reset: VecSet<TopicPartition>,
}

/// `sequence + n`, wrapping from the largest `i32` to 0 (KIP-98).
pub(super) fn advance(sequence: i32, n: usize) -> i32 {
    let modulus = i64::from(i32::MAX) + 1;
    ((i64::from(sequence) + n as i64) % modulus) as i32
}

impl Sequences {
    /// Creates the state of a producer that has written nothing in this epoch.
    pub(super) fn of(id: ProducerId, epoch: ProducerEpoch) -> Self {
        Sequences { producer: Some((id, epoch)), ..Sequences::default() }
    }

    /// Returns the current producer id and epoch.
    pub(super) fn producer(&self) -> Option<(ProducerId, ProducerEpoch)> {
        self.producer
    }

    /// Sets a newly allocated producer id and epoch.
    pub(super) fn set_producer(&mut self, id: ProducerId, epoch: ProducerEpoch) {
        self.producer = Some((id, epoch));
    }

    /// Returns whether this batch, the first in its partition's queue, can be sent now
    /// (`shouldStopDrainBatchesForPartition`).
    pub(super) fn may_send(&self, batch: &ProducerBatch) -> bool {
        let Some(producer) = self.producer else { return false };
        let Some(state) = self.partitions.get(&batch.partition) else { return true };
        if batch.identity.is_some() {
            // A retry: only the first unfinished one, so that the broker sees sequences in order.
            return state.unfinished.first() == Some(&batch.id);
        }
        let waits_for_old_epoch = state.producer != producer && !state.unfinished.is_empty();
        !waits_for_old_epoch && !self.unresolved.contains_key(&batch.partition)
    }

    /// Assigns a sequence to a batch that has none.
    pub(super) fn assign(&mut self, batch: &mut ProducerBatch) {
        let Some(producer) = self.producer else { return };
        if batch.identity.is_some() {
            return;
        }
        let fresh =
            || PartitionSequences { producer, next: 0, last_acked: NOTHING_ACKED, unfinished: Vec::new() };
        let state = self.partitions.entry(batch.partition.clone()).or_insert_with(fresh);
        if state.producer != producer && state.unfinished.is_empty() {
            *state = fresh();
        }
        batch.identity =
            Some(Identity { producer_id: producer.0, producer_epoch: producer.1, base_sequence: state.next });
        state.next = advance(state.next, batch.values.len());
        state.unfinished.push(batch.id);
    }

    fn forget(&mut self, batch: &ProducerBatch) {
        if let Some(state) = self.partitions.get_mut(&batch.partition) {
            state.unfinished.retain(|id| *id != batch.id);
        }
    }

    /// Takes the sequence from a batch whose request has failed, so that the next request gets it. No other batch of
    /// the partition may be in flight.
    pub(super) fn take_back(&mut self, batch: &mut ProducerBatch) {
        self.forget(batch);
        if let (Some(state), Some(identity)) =
            (self.partitions.get_mut(&batch.partition), batch.identity.take())
        {
            state.next = identity.base_sequence;
        }
    }

    /// Replaces a split batch by its parts in the sequence order.
    pub(super) fn on_split(&mut self, partition: &TopicPartition, whole: BatchId, parts: &[BatchId]) {
        let Some(state) = self.partitions.get_mut(partition) else { return };
        if let Some(at) = state.unfinished.iter().position(|id| *id == whole) {
            state.unfinished.splice(at..=at, parts.iter().copied());
        }
    }

    /// Records that a batch was acknowledged.
    pub(super) fn on_acked(&mut self, batch: &ProducerBatch) {
        self.forget(batch);
        let (Some(state), Some(identity)) = (self.partitions.get_mut(&batch.partition), batch.identity)
        else {
            return;
        };
        let last = advance(identity.base_sequence, batch.values.len() - 1);
        state.last_acked = state.last_acked.max(last);
    }

    /// Records that a batch failed with `error`. `is_sequence_lost`: its sequence was certainly not used and
    /// the failure was reported, so later batches need new sequences.
    pub(super) fn on_failed(&mut self, batch: &ProducerBatch, error: ErrorCode, is_sequence_lost: bool) {
        self.forget(batch);
        if batch.identity.is_none() {
            return;
        }
        match error {
            ErrorCode::OutOfOrderSequenceNumber => self.request_reset(&batch.partition),
            ErrorCode::UnknownProducerId => {
                if let Some(state) = self.partitions.get_mut(&batch.partition) {
                    state.next = 0;
                    state.last_acked = NOTHING_ACKED;
                }
            }
            _ => {
                if is_sequence_lost {
                    self.request_reset(&batch.partition);
                }
            }
        }
    }

    /// Records that a batch expired while waiting for a retry. No new batch goes to its partition until the
    /// unfinished ones have completed (`markSequenceUnresolved`).
    pub(super) fn on_expired_in_retry(&mut self, batch: &ProducerBatch) {
        if let Some(identity) = batch.identity {
            let after = advance(identity.base_sequence, batch.values.len());
            let entry = self.unresolved.entry(batch.partition.clone()).or_insert(after);
            *entry = (*entry).max(after);
        }
    }

    /// Returns whether a batch directly follows the last acknowledged one, with no failure in between.
    pub(super) fn is_next(&self, batch: &ProducerBatch) -> bool {
        let tracked = self.partitions.get(&batch.partition).zip(batch.identity);
        !batch.is_sequence_reset
            && !self.unresolved.contains_key(&batch.partition)
            && tracked
                .is_some_and(|(state, sent)| i64::from(sent.base_sequence) - i64::from(state.last_acked) == 1)
    }

    /// Returns whether a rejected batch can be retried, and requests an epoch bump if the error shows a
    /// sequence gap (`canRetry`).
    pub(super) fn may_retry(
        &mut self,
        batch: &ProducerBatch,
        error: ErrorCode,
        log_start_offset: Offset,
    ) -> bool {
        if !self.partitions.contains_key(&batch.partition) {
            return error.is_retriable();
        }
        let base = batch.identity.map_or(-1, |identity| identity.base_sequence);
        match error {
            ErrorCode::UnknownProducerId => {
                if log_start_offset != -1 && !batch.is_sequence_reset {
                    self.request_reset(&batch.partition);
                }
                true
            }
            ErrorCode::OutOfOrderSequenceNumber => {
                let is_gap = match self.unresolved.get(&batch.partition) {
                    None => self.is_next(batch),
                    Some(after) => *after == base,
                };
                if is_gap {
                    self.request_reset(&batch.partition);
                }
                true
            }
            other => other.is_retriable(),
        }
    }

    /// Returns whether a partition needs a sequence reset, and clears that request. For producers that cannot
    /// bump their epoch locally.
    pub(super) fn take_reset_request(&mut self) -> bool {
        !std::mem::take(&mut self.to_reset).is_empty()
    }

    fn request_reset(&mut self, partition: &TopicPartition) {
        self.to_reset.insert(partition.clone());
    }

    /// Resolves unresolved partitions that have no unfinished batches: either a later batch was acknowledged,
    /// or the epoch must be bumped (`maybeResolveSequences`).
    pub(super) fn resolve(&mut self) {
        let settled: Vec<TopicPartition> = self
            .unresolved
            .keys()
            .filter(|partition| {
                self.partitions.get(partition).is_none_or(|state| state.unfinished.is_empty())
            })
            .cloned()
            .collect();
        for partition in settled {
            self.unresolved.remove(&partition);
            let has_no_gap = self
                .partitions
                .get(&partition)
                .is_none_or(|state| i64::from(state.next) - i64::from(state.last_acked) == 1);
            if !has_no_gap {
                self.request_reset(&partition);
            }
        }
    }

    /// Bumps the epoch if a partition needs it, and renumbers those partitions' unfinished batches from 0.
    /// When epochs are exhausted, the producer id is dropped and a new one must be requested. Source:
    /// KIP-360, `bumpIdempotentProducerEpoch`.
    pub(super) fn bump_epoch(&mut self, batches: &mut Accumulator) {
        if self.to_reset.is_empty() {
            return;
        }
        let Some((id, epoch)) = self.producer else { return };
        if epoch == ProducerEpoch::MAX {
            // The partitions start at 0 when the new id is there: see `assign` and the next call.
            self.producer = None;
            return;
        }
        let producer = if self.is_fresh() { (id, epoch) } else { (id, epoch + 1) };
        self.producer = Some(producer);
        for partition in std::mem::take(&mut self.to_reset) {
            self.unresolved.remove(&partition);
            let Some(state) = self.partitions.get_mut(&partition) else { continue };
            let mut next = 0;
            for id in &state.unfinished {
                let Some(batch) = batches.get_mut(*id) else { continue };
                batch.identity = Some(Identity {
                    producer_id: producer.0,
                    producer_epoch: producer.1,
                    base_sequence: next,
                });
                batch.is_sequence_reset = true;
                next = advance(next, batch.values.len());
            }
            state.producer = producer;
            state.next = next;
            state.last_acked = NOTHING_ACKED;
        }
    }

    /// Returns whether no partition has used the current producer id and epoch yet.
    fn is_fresh(&self) -> bool {
        self.partitions.values().all(|state| Some(state.producer) != self.producer)
    }
}

#[cfg(test)]
mod tests {
    use broker::time::{Duration, Instant};
    use plan::history::Value;

    use super::super::batch::NewRecord;
    use super::*;

    /// Sets up two batches in flight: the epoch is bumped, the first is acknowledged under the old epoch, and
    /// the second is retried as sequence 1 of an epoch that the broker has not seen.
    fn second_of_a_new_epoch() -> (Sequences, Accumulator, BatchId) {
        let partition = TopicPartition::new("orders", 0);
        let mut sequences = Sequences::default();
        sequences.set_producer(7, 3);
        let mut batches = Accumulator::new(1, Duration::ZERO, 1_000_000);
        let mut ids = Vec::new();
        for n in 0..2 {
            let record = NewRecord {
                id: Value::new(1, n),
                timestamp_ms: 0,
                key: None,
                value: Some(b"v"),
                headers: None,
            };
            assert!(batches.append(&partition, record, Instant::ZERO).is_some());
            let batch = batches.take(&partition).unwrap();
            sequences.assign(batch);
            ids.push(batch.id);
        }
        sequences.request_reset(&partition);
        sequences.bump_epoch(&mut batches);
        sequences.on_acked(&batches.remove(ids[0]).unwrap());
        (sequences, batches, ids[1])
    }

    #[test]
    fn only_a_gap_reported_for_the_new_sequence_bumps_the_epoch() {
        let (mut sequences, mut batches, id) = second_of_a_new_epoch();
        let partition = TopicPartition::new("orders", 0);
        let error = ErrorCode::OutOfOrderSequenceNumber;
        assert!(sequences.may_retry(batches.get(id).unwrap(), error, -1));
        assert!(sequences.to_reset.is_empty(), "refused under the sequence that it had before");
        batches.reenqueue(id, false, Instant::ZERO);
        assert!(batches.take(&partition).is_some());
        assert!(sequences.may_retry(batches.get(id).unwrap(), error, -1));
        assert!(sequences.to_reset.contains(&partition), "else it is refused until delivery.timeout.ms");
    }

    #[test]
    fn sequences_wrap_to_zero() {
        assert_eq!(advance(5, 3), 8);
        assert_eq!(advance(i32::MAX - 1, 1), i32::MAX);
        assert_eq!(advance(i32::MAX, 1), 0);
        assert_eq!(advance(i32::MAX - 1, 4), 2);
    }
}
