//! One transactional id and its latest transaction: what may become of it, and why not (TXN-1, TXN-3, TXN-4, TXN-5).
//!
//! Every function looks at what is and returns what shall be; nothing changes before that is in the log (TXN-2).

use super::state::TransactionState::{self, *};
use crate::collections::VecSet;
use crate::ids::{ProducerEpoch, ProducerId, TopicPartition};
use crate::invariant;
use crate::wire::ErrorCode;

/// Producers get epochs below this one, so that there is always one left to fence them with.
pub(super) const LAST_EPOCH: ProducerEpoch = ProducerEpoch::MAX - 1;

/// Who a producer says it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerIdAndEpoch {
    /// Its id.
    pub id: ProducerId,
    /// Its epoch.
    pub epoch: ProducerEpoch,
}

/// Nobody.
pub(super) const NO_PRODUCER: ProducerIdAndEpoch = ProducerIdAndEpoch { id: -1, epoch: -1 };
/// There was no transaction yet.
const NEVER_MS: i64 = -1;

/// A transactional id, the producer that has it, and how far its latest transaction is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionMetadata {
    /// Who may write: anybody else with this id is fenced.
    pub producer: ProducerIdAndEpoch,
    /// Who wrote before the last InitProducerId, if that one named it: a repeated request is recognised by it (KIP-360). Not
    /// in the log, so a later coordinator does not know it, as in Kafka at `transaction.version` 0.
    pub previous: ProducerIdAndEpoch,
    /// The id that the producer goes on with when this transaction is complete, since its epochs are used up. Not in the log.
    pub next_id: Option<ProducerId>,
    /// `transaction.timeout.ms` of the producer: an older transaction is aborted.
    pub timeout_ms: i32,
    /// How far it is.
    pub state: TransactionState,
    /// Where the transaction has written, or may have: each of them needs a marker.
    pub partitions: VecSet<TopicPartition>,
    /// When the last change came, in milliseconds since 1970.
    pub last_update_ms: i64,
    /// When the transaction began, in milliseconds since 1970; -1 if there was none.
    pub start_ms: i64,
}

impl TransactionMetadata {
    /// A transactional id that nobody had before.
    pub fn new(producer_id: ProducerId, timeout_ms: i32, now_ms: i64) -> Self {
        TransactionMetadata {
            producer: ProducerIdAndEpoch { id: producer_id, epoch: 0 },
            previous: NO_PRODUCER,
            next_id: None,
            timeout_ms,
            state: Empty,
            partitions: VecSet::new(),
            last_update_ms: now_ms,
            start_ms: NEVER_MS,
        }
    }

    /// The same in another state. Whoever calls has seen that it may follow.
    pub(super) fn to(&self, state: TransactionState, now_ms: i64) -> Self {
        invariant!(state.may_follow(self.state), "a transaction goes from {:?} to {state:?}", self.state);
        TransactionMetadata { state, last_update_ms: now_ms, ..self.clone() }
    }

    /// A producer begins, or begins again after an error and says who it was (KIP-360). Where a transaction is open the
    /// answer is [`TransactionMetadata::fenced`]: the producer must come again. `new_id` is called if the epochs are used up.
    /// Errors: PRODUCER_FENCED, CONCURRENT_TRANSACTIONS while the last transaction is being completed, those of `new_id`.
    pub fn init(
        &self,
        expected: Option<ProducerIdAndEpoch>,
        timeout_ms: i32,
        now_ms: i64,
        new_id: impl FnOnce() -> Result<ProducerId, ErrorCode>,
    ) -> Result<Self, ErrorCode> {
        if expected.is_some_and(|expected| expected.id != self.producer.id && expected != self.previous) {
            return Err(ErrorCode::ProducerFenced);
        }
        match self.state {
            PrepareCommit | PrepareAbort | Dead => return Err(ErrorCode::ConcurrentTransactions),
            // Whatever the epoch is that was expected, as in Kafka.
            Ongoing => return Ok(self.fenced(now_ms)),
            Empty | CompleteCommit | CompleteAbort => {}
        }
        let (producer, previous) = match expected {
            None => (self.next_producer(new_id)?, NO_PRODUCER),
            Some(expected) if expected == self.producer => (self.next_producer(new_id)?, expected),
            // The answer to the first request was lost.
            Some(expected) if expected == self.previous => (self.producer, expected),
            Some(_) => return Err(ErrorCode::ProducerFenced),
        };
        let (partitions, start_ms) = (VecSet::new(), NEVER_MS);
        let empty = self.to(Empty, now_ms);
        Ok(TransactionMetadata { producer, previous, timeout_ms, partitions, start_ms, ..empty })
    }

    fn next_producer(
        &self,
        new_id: impl FnOnce() -> Result<ProducerId, ErrorCode>,
    ) -> Result<ProducerIdAndEpoch, ErrorCode> {
        let ProducerIdAndEpoch { id, epoch } = self.producer;
        match epoch >= LAST_EPOCH {
            true => Ok(ProducerIdAndEpoch { id: new_id()?, epoch: 0 }),
            false => Ok(ProducerIdAndEpoch { id, epoch: epoch + 1 }),
        }
    }

    /// The open transaction is aborted in an epoch that no producer is ever told: whoever opened it cannot go on
    /// (KAFKA-6119).
    pub fn fenced(&self, now_ms: i64) -> Self {
        let ProducerIdAndEpoch { id, epoch } = self.producer;
        let producer = ProducerIdAndEpoch { id, epoch: epoch.saturating_add(1) };
        TransactionMetadata { producer, previous: NO_PRODUCER, ..self.to(PrepareAbort, now_ms) }
    }

    /// Errors: INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED.
    pub(super) fn check(&self, producer: ProducerIdAndEpoch) -> Result<(), ErrorCode> {
        match producer {
            _ if producer.id != self.producer.id => Err(ErrorCode::InvalidProducerIdMapping),
            _ if producer.epoch != self.producer.epoch => Err(ErrorCode::ProducerFenced),
            _ => Ok(()),
        }
    }

    /// The producer is about to write there. `None`: that is known. Errors: INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED,
    /// CONCURRENT_TRANSACTIONS while the last transaction is being completed.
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
        Ok(Some(TransactionMetadata { partitions, start_ms, ..self.to(Ongoing, now_ms) }))
    }

    /// The producer decides: from here on the transaction is committed or aborted, whatever happens. `None`: it is already,
    /// and the answer was lost. Errors: INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED, CONCURRENT_TRANSACTIONS while the same
    /// decision is being carried out, INVALID_TXN_STATE if there is no transaction, or it was decided otherwise.
    pub fn ended(
        &self,
        producer: ProducerIdAndEpoch,
        is_commit: bool,
        now_ms: i64,
    ) -> Result<Option<Self>, ErrorCode> {
        self.check(producer)?;
        match (self.state, is_commit) {
            (Ongoing, true) => Ok(Some(self.to(PrepareCommit, now_ms))),
            (Ongoing, false) => Ok(Some(self.to(PrepareAbort, now_ms))),
            (CompleteCommit, true) | (CompleteAbort, false) => Ok(None),
            (PrepareCommit, true) | (PrepareAbort, false) => Err(ErrorCode::ConcurrentTransactions),
            _ => Err(ErrorCode::InvalidTxnState),
        }
    }

    /// Every partition has its marker.
    pub fn completed(&self, now_ms: i64) -> Self {
        let state = if self.state == PrepareCommit { CompleteCommit } else { CompleteAbort };
        let producer = self.next_id.map_or(self.producer, |id| ProducerIdAndEpoch { id, epoch: 0 });
        let (partitions, next_id) = (VecSet::new(), None);
        TransactionMetadata { producer, partitions, next_id, ..self.to(state, now_ms) }
    }

    /// Is the transaction open for longer than its producer wanted?
    pub fn is_overdue(&self, now_ms: i64) -> bool {
        self.state == Ongoing && self.start_ms.saturating_add(self.timeout_ms.into()) < now_ms
    }

    /// May it be forgotten, since nothing has happened since `oldest_ms`?
    pub fn is_expired(&self, oldest_ms: i64) -> bool {
        Dead.may_follow(self.state) && self.last_update_ms <= oldest_ms
    }
}
