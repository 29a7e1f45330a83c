//! Idempotent producer state, duplicate detection and sequence validation (KIP-98, IDM-1..4). The state is
//! derived from the batches in the log.

use std::collections::VecDeque;

use super::batch::BatchHeader;
use super::error::AppendError;
use super::transactions::{Marker, Transactions, is_marker};
use crate::collections::VecMap;
use crate::ids::*;
use crate::time::Duration;

/// Batches remembered per producer: as many as a producer may have in flight. Source: `ProducerStateEntry`.
const BATCHES_KEPT: usize = 5;

/// Metadata of one of a producer's recent batches, kept for duplicate detection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerBatch {
    /// The sequence number of the batch's first record.
    pub first_sequence: i32,
    /// The sequence number of the batch's last record.
    pub last_sequence: i32,
    /// The offset of the batch's first record.
    pub base_offset: Offset,
    /// The offset of the batch's last record.
    pub last_offset: Offset,
    /// The batch's largest timestamp in milliseconds since 1970.
    pub timestamp: i64,
}

/// The state of one producer in one log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProducerState {
    /// The producer epoch of the producer's last batch.
    pub epoch: ProducerEpoch,
    /// The producer's last five batches at most in this epoch, oldest first.
    pub batches: VecDeque<ProducerBatch>,
    /// The max timestamp of the producer's last batch or transaction marker, in milliseconds since the Unix
    /// epoch (KAFKA-9144).
    pub last_timestamp: i64,
    /// The coordinator epoch of the producer's last transaction marker.
    pub coordinator_epoch: LeaderEpoch,
}

impl ProducerState {
    /// Returns the retained batch that has the producer epoch and sequence range of this one (KIP-98).
    fn find_duplicate(&self, header: &BatchHeader) -> Option<&ProducerBatch> {
        let ends = (header.base_sequence, last_sequence(header));
        let is_same = |batch: &&ProducerBatch| (batch.first_sequence, batch.last_sequence) == ends;
        if self.epoch != header.producer_epoch {
            return None;
        }
        self.batches.iter().find(is_same)
    }

    fn check_epoch(&self, header: &BatchHeader) -> Result<(), AppendError> {
        let known = self.epoch;
        let found = header.producer_epoch;
        if found < known { Err(AppendError::InvalidProducerEpoch { known, found }) } else { Ok(()) }
    }

    /// Returns the sequence number of the producer's last record, or -1.
    pub fn last_sequence(&self) -> i32 {
        self.batches.back().map_or(-1, |batch| batch.last_sequence)
    }

    /// Returns the offset of the producer's last record, or -1.
    pub fn last_offset(&self) -> Offset {
        self.batches.back().map_or(-1, |batch| batch.last_offset)
    }
}

/// The result of checking a client's batch against the producer state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SequenceCheck {
    /// The batch has the next sequence number, or the producer is unknown.
    Next,
    /// The batch is a duplicate of this earlier one (IDM-1).
    Duplicate(ProducerBatch),
}

/// The state of all producers of one log (Kafka's `ProducerStateManager`).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProducerStates {
    pub(super) by_id: VecMap<ProducerId, ProducerState>,
    /// Whether any producer has expired since the state was last rebuilt from the log.
    pub(super) has_expired_producers: bool,
}

impl ProducerStates {
    /// Returns the state of a producer.
    pub fn get(&self, producer_id: ProducerId) -> Option<&ProducerState> {
        self.by_id.get(&producer_id)
    }

    /// Returns all producers, ordered by id.
    pub fn iter(&self) -> impl Iterator<Item = (ProducerId, &ProducerState)> {
        self.by_id.iter().map(|(id, state)| (*id, state))
    }

    /// Forgets all but the last batch of each producer, which is what a snapshot stores
    /// (`ProducerStateManager.writeSnapshot`).
    pub(super) fn keep_last_batches(&mut self) {
        for state in self.by_id.values_mut() {
            state.batches.drain(..state.batches.len().saturating_sub(1));
        }
    }

    /// Returns the snapshot of the producers whose batches all lie below `offset`.
    pub(super) fn entirely_below(&self, offset: Offset) -> ProducerStates {
        let below = self.by_id.iter().filter(|(_, state)| (0..offset).contains(&state.last_offset()));
        let by_id = below.map(|(id, state)| (*id, state.clone())).collect();
        let mut states = ProducerStates { by_id, has_expired_producers: false };
        states.keep_last_batches();
        states
    }

    /// Validates a client's batch before it is appended: first for a duplicate (IDM-1), then the producer
    /// epoch, then the sequence number (IDM-2).
    ///
    /// An unknown producer may start at any sequence number, because its state may have expired. A batch that
    /// reaches a leader ahead of an earlier one is therefore appended first, and the earlier one can only
    /// time out or be appended out of order (KAFKA-14312, KAFKA-15591, KAFKA-19880). With
    /// `must_start_at_zero` it is refused instead, unless a producer has expired.
    ///
    /// # Errors
    ///
    /// `InvalidProducerEpoch` or `OutOfOrderSequence`.
    pub fn check(
        &self,
        header: &BatchHeader,
        must_start_at_zero: bool,
    ) -> Result<SequenceCheck, AppendError> {
        let Some(state) = self.by_id.get(&header.producer_id) else {
            return match header.base_sequence {
                found if must_start_at_zero && !self.has_expired_producers && found != 0 => {
                    Err(AppendError::OutOfOrderSequence { expected: 0, found })
                }
                _ => Ok(SequenceCheck::Next),
            };
        };
        if let Some(batch) = state.find_duplicate(header) {
            return Ok(SequenceCheck::Duplicate(*batch));
        }
        let first = header.base_sequence;
        state.check_epoch(header)?;
        let is_new_epoch = header.producer_epoch > state.epoch;
        let expected = if is_new_epoch { 0 } else { next_sequence(state.last_sequence(), 1) };
        if first == expected {
            Ok(SequenceCheck::Next)
        } else {
            Err(AppendError::OutOfOrderSequence { expected, found: first })
        }
    }

    /// Validates a batch that a coordinator writes on a producer's behalf: transactional offset commits or a
    /// transaction marker. Neither has a sequence number.
    ///
    /// # Errors
    ///
    /// `InvalidProducerEpoch` or `CoordinatorFenced` (TXN-6).
    pub fn check_coordinator_batch(
        &self,
        header: &BatchHeader,
        marker: Option<Marker>,
    ) -> Result<(), AppendError> {
        let Some(state) = self.by_id.get(&header.producer_id) else { return Ok(()) };
        state.check_epoch(header)?;
        match marker {
            Some(Marker { coordinator_epoch: found, .. }) if found < state.coordinator_epoch => {
                Err(AppendError::CoordinatorFenced { known: state.coordinator_epoch, found })
            }
            _ => Ok(()),
        }
    }

    /// Updates the state with a batch in the log, without validation, as followers and recovery require
    /// (IDM-2, IDM-4). A new producer epoch, which a marker may also bring, clears the cached batches
    /// (IDM-3). Batches written by a coordinator have no sequence number and are not cached.
    pub fn update(&mut self, header: &BatchHeader, marker: Option<Marker>) {
        if !header.has_producer() {
            return;
        }
        let state = self.by_id.entry(header.producer_id).or_insert_with(|| ProducerState {
            epoch: header.producer_epoch,
            batches: VecDeque::new(),
            last_timestamp: -1,
            coordinator_epoch: NO_EPOCH,
        });
        if state.epoch != header.producer_epoch {
            state.epoch = header.producer_epoch;
            state.batches.clear();
        }
        state.last_timestamp = header.max_timestamp;
        if let Some(marker) = marker {
            state.coordinator_epoch = marker.coordinator_epoch;
        }
        if is_marker(header) || header.base_sequence < 0 {
            return;
        }
        if state.batches.len() == BATCHES_KEPT {
            state.batches.pop_front();
        }
        state.batches.push_back(ProducerBatch {
            first_sequence: header.base_sequence,
            last_sequence: last_sequence(header),
            base_offset: header.base_offset,
            last_offset: header.last_offset(),
            timestamp: header.max_timestamp,
        });
    }

    /// Expires producers whose last batch is at least `expiration` old (`producer.id.expiration.ms`, IDM-3),
    /// unless they have an open transaction. Returns whether any expired.
    pub fn expire(&mut self, now_unix_ms: i64, expiration: Duration, transactions: &Transactions) -> bool {
        let expiration_ms = i64::try_from(expiration.as_millis()).unwrap_or(i64::MAX);
        let count_before = self.by_id.len();
        self.by_id.retain(|id, state| {
            now_unix_ms.saturating_sub(state.last_timestamp) < expiration_ms || transactions.is_open(*id)
        });
        let has_expired = self.by_id.len() < count_before;
        self.has_expired_producers |= has_expired;
        has_expired
    }
}

fn last_sequence(header: &BatchHeader) -> i32 {
    next_sequence(header.base_sequence, header.last_offset_delta)
}

/// Adds `by` to a producer sequence number, wrapping from `i32::MAX` to 0. Source:
/// `DefaultRecordBatch.incrementSequence`.
pub fn next_sequence(sequence: i32, by: i32) -> i32 {
    let sum = i64::from(sequence) + i64::from(by);
    let wrapped = if sum > i64::from(i32::MAX) { sum - i64::from(i32::MAX) - 1 } else { sum };
    wrapped as i32
}

#[cfg(test)]
mod tests {
    use super::super::fixture::{NOW, idempotent_batch};
    use super::*;

    fn header(epoch: ProducerEpoch, sequence: i32, count: usize, base: Offset) -> BatchHeader {
        let bytes = super::super::stamp(idempotent_batch(9, epoch, sequence, count), base, 0);
        BatchHeader::parse(&bytes).unwrap()
    }

    /// Returns the state after one producer has written these `(sequence, count)` batches in epoch 1.
    fn after(batches: &[(i32, usize)]) -> ProducerStates {
        let mut states = ProducerStates::default();
        let mut offset = 100;
        for (sequence, count) in batches {
            states.update(&header(1, *sequence, *count, offset), None);
            offset += *count as i64;
        }
        states
    }

    #[test]
    fn idm_1_one_of_the_last_five_batches_is_a_duplicate_with_its_offsets() {
        let states = after(&[(0, 2), (2, 1), (3, 1), (4, 1), (5, 1), (6, 3)]);
        let Ok(SequenceCheck::Duplicate(batch)) = states.check(&header(1, 2, 1, 0), false) else {
            panic!("sequence 2 is the oldest of five")
        };
        assert_eq!((batch.base_offset, batch.last_offset), (102, 102));
        assert!(matches!(states.check(&header(1, 6, 3, 0), false), Ok(SequenceCheck::Duplicate(_))));
        let forgotten = AppendError::OutOfOrderSequence { expected: 9, found: 0 };
        assert_eq!(states.check(&header(1, 0, 2, 0), false), Err(forgotten));
        let longer = AppendError::OutOfOrderSequence { expected: 9, found: 6 };
        assert_eq!(states.check(&header(1, 6, 2, 0), false), Err(longer), "both ends have to match");
    }

    #[test]
    fn idm_2_epoch_and_sequence() {
        let states = after(&[(0, 3)]);
        assert_eq!(states.check(&header(1, 3, 1, 0), false), Ok(SequenceCheck::Next));
        let gap = AppendError::OutOfOrderSequence { expected: 3, found: 4 };
        assert_eq!(states.check(&header(1, 4, 1, 0), false), Err(gap));
        let old = AppendError::InvalidProducerEpoch { known: 1, found: 0 };
        assert_eq!(states.check(&header(0, 3, 1, 0), false), Err(old));
        assert_eq!(states.check(&header(2, 0, 1, 0), false), Ok(SequenceCheck::Next));
        let late = AppendError::OutOfOrderSequence { expected: 0, found: 3 };
        assert_eq!(states.check(&header(2, 3, 1, 0), false), Err(late));
    }

    #[test]
    fn idm_2_an_unknown_producer_may_start_at_any_sequence_unless_it_must_start_at_0() {
        let mut states = after(&[(0, 3)]);
        let stranger = BatchHeader { producer_id: 99, ..header(0, 4, 1, 0) };
        assert_eq!(states.check(&stranger, false), Ok(SequenceCheck::Next), "KAFKA-14312");
        let overtaking = AppendError::OutOfOrderSequence { expected: 0, found: 4 };
        assert_eq!(states.check(&stranger, true), Err(overtaking));
        assert_eq!(
            states.check(&BatchHeader { base_sequence: 0, ..stranger }, true),
            Ok(SequenceCheck::Next)
        );
        states.expire(i64::MAX, Duration::from_millis(1), &Transactions::default());
        assert_eq!(states.check(&stranger, true), Ok(SequenceCheck::Next), "its state may have expired");
    }

    #[test]
    fn idm_2_sequences_wrap_to_zero() {
        assert_eq!(next_sequence(i32::MAX, 1), 0);
        assert_eq!(next_sequence(i32::MAX - 1, 3), 1);
        assert_eq!(next_sequence(4, 0), 4);
        let states = after(&[(i32::MAX - 1, 3)]);
        assert_eq!(states.get(9).unwrap().last_sequence(), 0);
        assert_eq!(states.check(&header(1, 1, 1, 0), false), Ok(SequenceCheck::Next));
    }

    #[test]
    fn idm_3_state_is_cleared_by_a_new_epoch_and_by_expiration() {
        let mut states = after(&[(0, 3)]);
        states.update(&header(2, 0, 1, 103), None);
        assert_eq!(states.get(9).map(|state| (state.epoch, state.batches.len())), Some((2, 1)));
        let day = Duration::from_secs(86_400);
        let now = NOW.as_unix_ms();
        states.expire(now + 86_399_999, day, &Transactions::default());
        assert!(states.get(9).is_some());
        states.expire(now + 86_400_000, day, &Transactions::default());
        assert_eq!(states.iter().count(), 0);
    }
}
