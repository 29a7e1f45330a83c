//! The state of one transactional id and its latest transaction, with the allowed transitions and their
//! errors (TXN-1, TXN-3, TXN-4, TXN-5).
//!
//! Each transition returns the new metadata without modifying the old. It takes effect only once it is in the
//! log (TXN-2).

use super::state::TransactionState::{self, *};
use crate::collections::VecSet;
use crate::ids::{ProducerEpoch, ProducerId, TopicPartition};
use crate::invariant;
use crate::wire::ErrorCode;

/// The epoch at which a producer id is exhausted. It is below the maximum, so that one epoch is always left
/// for fencing.
pub(super) const LAST_EPOCH: ProducerEpoch = ProducerEpoch::MAX - 1;

/// A producer id with its epoch, which together identify a producer instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerIdAndEpoch {
    /// The producer id.
    pub id: ProducerId,
    /// The producer epoch.
    pub epoch: ProducerEpoch,
}

/// The value that means "no producer".
pub(super) const NO_PRODUCER: ProducerIdAndEpoch = ProducerIdAndEpoch { id: -1, epoch: -1 };
/// The start time of a transactional id that has not had a transaction yet.
const NEVER_MS: i64 = -1;

/// The state of a transactional id: its current producer and its latest transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionMetadata {
    /// The current producer id and epoch. Any other producer with this transactional id is fenced.
    pub producer: ProducerIdAndEpoch,
    /// The producer id and epoch before the last bump, if their producer may continue. Used to
    /// recognise a retry (KIP-360). It is not persisted, so a later coordinator does not know it, as in Kafka
    /// at `transaction.version` 0.
    pub previous: ProducerIdAndEpoch,
    /// The new producer id to use once this transaction completes, if the epoch is exhausted. Not persisted.
    pub next_id: Option<ProducerId>,
    /// Whether the transaction was ended at `transaction.version` 2, so that its markers have a new epoch. Not
    /// persisted.
    pub ends_with_bump: bool,
    /// The producer's `transaction.timeout.ms`. A transaction that is open for longer is aborted.
    pub timeout_ms: i32,
    /// The state of the latest transaction.
    pub state: TransactionState,
    /// The partitions added to the transaction. Each needs a marker, whether or not it was written to.
    pub partitions: VecSet<TopicPartition>,
    /// The time of the last change, in milliseconds since the Unix epoch.
    pub last_update_ms: i64,
    /// The start time of the transaction in milliseconds since the Unix epoch, or -1 if there was none.
    pub start_ms: i64,
}

impl TransactionMetadata {
    /// Creates the metadata of a new transactional id.
    pub fn new(producer_id: ProducerId, timeout_ms: i32, now_ms: i64) -> Self {
        TransactionMetadata {
            producer: ProducerIdAndEpoch { id: producer_id, epoch: 0 },
            previous: NO_PRODUCER,
            next_id: None,
            ends_with_bump: false,
            timeout_ms,
            state: Empty,
            partitions: VecSet::new(),
            last_update_ms: now_ms,
            start_ms: NEVER_MS,
        }
    }

    /// Returns a copy in another state. The caller must have checked that the transition is legal.
    pub(super) fn transition_to(&self, state: TransactionState, now_ms: i64) -> Self {
        invariant!(
            state.may_follow(self.state),
            "illegal transaction state transition from {:?} to {state:?}",
            self.state
        );
        TransactionMetadata { state, last_update_ms: now_ms, ends_with_bump: false, ..self.clone() }
    }

    /// Returns the metadata after an InitProducerId. `expected` is the producer's current id and epoch if it
    /// re-initialises after an error (KIP-360). If a transaction is open, the result is
    /// [`TransactionMetadata::prepare_fence`] and the producer must retry. `new_id` is called if the epoch is
    /// exhausted.
    ///
    /// # Errors
    ///
    /// PRODUCER_FENCED, CONCURRENT_TRANSACTIONS while the last transaction is completing, or the error of
    /// `new_id`.
    pub fn prepare_init(
        &self,
        expected: Option<ProducerIdAndEpoch>,
        timeout_ms: i32,
        transaction_version: i16,
        now_ms: i64,
        new_id: impl FnOnce() -> Result<ProducerId, ErrorCode>,
    ) -> Result<Self, ErrorCode> {
        if expected.is_some_and(|expected| expected.id != self.producer.id && expected != self.previous) {
            return Err(ErrorCode::ProducerFenced);
        }
        match self.state {
            PrepareCommit | PrepareAbort | Dead => return Err(ErrorCode::ConcurrentTransactions),
            // The expected epoch is not checked here, as in Kafka.
            Ongoing => return Ok(self.prepare_fence(transaction_version, now_ms)),
            Empty | CompleteCommit | CompleteAbort => {}
        }
        let (producer, previous) = match expected {
            None => (self.next_producer(new_id)?, NO_PRODUCER),
            Some(expected) if expected == self.producer => (self.next_producer(new_id)?, expected),
            // A retry after the first response was lost.
            Some(expected) if expected == self.previous => (self.producer, expected),
            Some(_) => return Err(ErrorCode::ProducerFenced),
        };
        let partitions = VecSet::new();
        let start_ms = NEVER_MS;
        let empty = self.transition_to(Empty, now_ms);
        Ok(TransactionMetadata { producer, previous, timeout_ms, partitions, start_ms, ..empty })
    }

    fn next_producer(
        &self,
        new_id: impl FnOnce() -> Result<ProducerId, ErrorCode>,
    ) -> Result<ProducerIdAndEpoch, ErrorCode> {
        let ProducerIdAndEpoch { id, epoch } = self.producer;
        if epoch >= LAST_EPOCH {
            Ok(ProducerIdAndEpoch { id: new_id()?, epoch: 0 })
        } else {
            Ok(ProducerIdAndEpoch { id, epoch: epoch + 1 })
        }
    }

    /// Returns the metadata that aborts the open transaction with a bumped epoch, which fences its producer
    /// (KAFKA-6119). At the cluster's `transaction_version` 2, that producer gets the new epoch if it asks for one,
    /// whichever protocol it uses (`TransactionMetadata.prepareAbortOrCommit`).
    pub fn prepare_fence(&self, transaction_version: i16, now_ms: i64) -> Self {
        let ProducerIdAndEpoch { id, epoch } = self.producer;
        let producer = ProducerIdAndEpoch { id, epoch: epoch.saturating_add(1) };
        let ends_with_bump = transaction_version >= 2;
        let previous = if ends_with_bump { self.producer } else { NO_PRODUCER };
        TransactionMetadata { producer, previous, ends_with_bump, ..self.transition_to(PrepareAbort, now_ms) }
    }

    /// Checks that `producer` is the current producer id and epoch.
    ///
    /// # Errors
    ///
    /// INVALID_PRODUCER_ID_MAPPING or PRODUCER_FENCED.
    pub(super) fn check(&self, producer: ProducerIdAndEpoch) -> Result<(), ErrorCode> {
        if producer.id != self.producer.id {
            Err(ErrorCode::InvalidProducerIdMapping)
        } else if producer.epoch != self.producer.epoch {
            Err(ErrorCode::ProducerFenced)
        } else {
            Ok(())
        }
    }

    /// Returns the metadata with these partitions added to the transaction, or `None` if it already has all
    /// of them.
    ///
    /// # Errors
    ///
    /// INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED, or CONCURRENT_TRANSACTIONS while the last transaction is
    /// completing.
    pub fn with_partitions(
        &self,
        producer: ProducerIdAndEpoch,
        partitions: &VecSet<TopicPartition>,
        now_ms: i64,
    ) -> Result<Option<Self>, ErrorCode> {
        self.check(producer)?;
        let start_ms = match self.state {
            PrepareCommit | PrepareAbort | Dead => return Err(ErrorCode::ConcurrentTransactions),
            Ongoing if partitions.is_subset(&self.partitions) => return Ok(None),
            Ongoing => self.start_ms,
            Empty | CompleteCommit | CompleteAbort => now_ms,
        };
        let partitions = self.partitions.union(partitions).cloned().collect();
        Ok(Some(TransactionMetadata { partitions, start_ms, ..self.transition_to(Ongoing, now_ms) }))
    }

    /// Returns the metadata after an EndTxn: `PrepareCommit` or `PrepareAbort`, which fixes the outcome.
    /// Returns `None` if the request is a retry for a completed transaction.
    ///
    /// # Errors
    ///
    /// INVALID_PRODUCER_ID_MAPPING; PRODUCER_FENCED; CONCURRENT_TRANSACTIONS while the same outcome is being
    /// completed; INVALID_TXN_STATE if there is no transaction or it has the opposite outcome.
    pub fn prepare_end(
        &self,
        producer: ProducerIdAndEpoch,
        is_commit: bool,
        now_ms: i64,
    ) -> Result<Option<Self>, ErrorCode> {
        self.check(producer)?;
        match (self.state, is_commit) {
            (Ongoing, true) => Ok(Some(self.transition_to(PrepareCommit, now_ms))),
            (Ongoing, false) => Ok(Some(self.transition_to(PrepareAbort, now_ms))),
            (CompleteCommit, true) | (CompleteAbort, false) => Ok(None),
            (PrepareCommit, true) | (PrepareAbort, false) => Err(ErrorCode::ConcurrentTransactions),
            _ => Err(ErrorCode::InvalidTxnState),
        }
    }

    /// Returns the metadata in `CompleteCommit` or `CompleteAbort`, for when every partition has its marker.
    pub fn prepare_complete(&self, now_ms: i64) -> Self {
        let state = if self.state == PrepareCommit { CompleteCommit } else { CompleteAbort };
        let producer = self.next_id.map_or(self.producer, |id| ProducerIdAndEpoch { id, epoch: 0 });
        let partitions = VecSet::new();
        let next_id = None;
        TransactionMetadata { producer, partitions, next_id, ..self.transition_to(state, now_ms) }
    }

    /// Returns whether the transaction has been open for longer than its timeout.
    pub fn is_timed_out(&self, now_ms: i64) -> bool {
        self.state == Ongoing && self.start_ms.saturating_add(self.timeout_ms.into()) < now_ms
    }

    /// Returns whether the transactional id can expire: it has no unfinished transaction and was not updated
    /// after `oldest_ms`.
    pub fn is_expired(&self, oldest_ms: i64) -> bool {
        Dead.may_follow(self.state) && self.last_update_ms <= oldest_ms
    }
}
