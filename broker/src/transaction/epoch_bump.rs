//! EndTxn at `transaction.version` 2 (KIP-890): every commit or abort bumps the producer epoch, so that a
//! delayed request of one transaction cannot become part of the next (KAFKA-17754).

use super::metadata::{LAST_EPOCH, ProducerIdAndEpoch, TransactionMetadata};
use super::requests::end_failed;
use super::service::{CoordinatorContext, PendingResponse, TransactionCoordinator};
use super::state::TransactionState::*;
use crate::ids::ProducerId;
use crate::rpc::ReplyTo;
use crate::wire::ErrorCode;
use crate::wire::messages::{EndTxnRequest, EndTxnResponse};

impl TransactionMetadata {
    /// Returns the producer id and epoch that the producer uses after its transaction has ended.
    fn producer_after_end(&self) -> ProducerIdAndEpoch {
        self.next_id.map_or(self.producer, |id| ProducerIdAndEpoch { id, epoch: 0 })
    }

    /// Returns whether `producer` is the id and epoch that ended the last transaction. A coordinator that has
    /// only the log can tell this from the epoch. If the producer id has changed since, `previous` holds the
    /// old one.
    fn is_end_retry(&self, producer: ProducerIdAndEpoch) -> bool {
        let ProducerIdAndEpoch { id, epoch } = self.producer;
        producer == self.previous || (producer.id == id && producer.epoch.checked_add(1) == Some(epoch))
    }

    /// Returns the metadata after an EndTxn that bumps the producer epoch, or `None` if the request is a
    /// retry for a completed transaction. An empty transaction may be aborted too, because the producer
    /// cannot know whether its writes arrived. `new_id` is called if the epoch is exhausted.
    ///
    /// # Errors
    ///
    /// The errors of [`TransactionMetadata::prepare_end`] and of `new_id`.
    pub fn prepare_end_with_bump(
        &self,
        producer: ProducerIdAndEpoch,
        is_commit: bool,
        now_ms: i64,
        new_id: impl FnOnce() -> Result<ProducerId, ErrorCode>,
    ) -> Result<Option<Self>, ErrorCode> {
        let is_retry = self.is_end_retry(producer);
        if !is_retry {
            self.check(producer)?;
        }
        let decision = match (self.state, is_commit) {
            (Empty | Ongoing, _) if is_retry => return Err(ErrorCode::ProducerFenced),
            (CompleteCommit, true) | (CompleteAbort, false) if is_retry => return Ok(None),
            (Ongoing, true) => PrepareCommit,
            (Ongoing, false) => PrepareAbort,
            (Empty | CompleteCommit | CompleteAbort, false) if !is_retry => PrepareAbort,
            (PrepareCommit, true) | (PrepareAbort, false) => return Err(ErrorCode::ConcurrentTransactions),
            // The request is for the next transaction, but the markers of the last one are still in flight.
            (PrepareCommit | PrepareAbort, _) if !is_retry => return Err(ErrorCode::ConcurrentTransactions),
            // This includes a commit after the coordinator has aborted the transaction on timeout.
            _ => return Err(ErrorCode::InvalidTxnState),
        };
        let next_id = if producer.epoch >= LAST_EPOCH { Some(new_id()?) } else { None };
        let start_ms = if self.state == Ongoing { self.start_ms } else { now_ms };
        let bumped = ProducerIdAndEpoch { epoch: producer.epoch.saturating_add(1), ..producer };
        let prepared = self.transition_to(decision, now_ms);
        Ok(Some(TransactionMetadata {
            producer: bumped,
            previous: producer,
            next_id,
            ends_with_bump: true,
            start_ms,
            ..prepared
        }))
    }
}

impl TransactionCoordinator {
    /// Handles EndTxn version 5 and later, whose response carries the producer's next id and epoch.
    pub(super) fn end_and_bump(
        &mut self,
        to: ReplyTo,
        request: &EndTxnRequest,
        context: &mut CoordinatorContext<'_>,
    ) {
        let producer = ProducerIdAndEpoch { id: request.producer_id.0, epoch: request.producer_epoch };
        let ended = self.find(&request.transactional_id, context.image).and_then(
            |(coordinator_partition, metadata)| {
                let metadata = metadata.ok_or(ErrorCode::InvalidProducerIdMapping)?;
                let new_id = || (context.new_producer_id)().ok_or(ErrorCode::CoordinatorLoadInProgress);
                let now_ms = context.now.as_unix_ms();
                let ended = metadata.prepare_end_with_bump(producer, request.committed, now_ms, new_id)?;
                let continued = ended.as_ref().unwrap_or(&metadata).producer_after_end();
                Ok((coordinator_partition, ended, continued))
            },
        );
        let done = |continued: ProducerIdAndEpoch| {
            EndTxnResponse::default()
                .with_producer_id(continued.id.into())
                .with_producer_epoch(continued.epoch)
        };
        match ended {
            Err(error) => {
                let client =
                    PendingResponse { to, response: EndTxnResponse::default().into(), on_error: end_failed };
                self.reject(client, error, context);
            }
            Ok((_, None, continued)) => context.out.reply(to, done(continued)),
            Ok((coordinator_partition, ended, continued)) => {
                let client = PendingResponse { to, response: done(continued).into(), on_error: end_failed };
                self.write(
                    coordinator_partition,
                    request.transactional_id.as_str().into(),
                    ended,
                    Some(client),
                    context,
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::collections::VecSet;

    use super::super::metadata::NO_PRODUCER;
    use super::*;
    use crate::ids::TopicPartition;

    const ID: ProducerId = 9;

    fn at(epoch: i16) -> ProducerIdAndEpoch {
        ProducerIdAndEpoch { id: ID, epoch }
    }

    /// Returns the metadata of a producer in this epoch with an open transaction.
    fn open(epoch: i16) -> TransactionMetadata {
        let new = TransactionMetadata { producer: at(epoch), ..TransactionMetadata::new(ID, 60_000, 5) };
        let partitions = VecSet::from([TopicPartition::new("orders", 0)]);
        new.with_partitions(at(epoch), &partitions, 6)
            .expect("the producer is not fenced")
            .expect("the partition is new")
    }

    fn end(
        value: &TransactionMetadata,
        epoch: i16,
        is_commit: bool,
    ) -> Result<Option<TransactionMetadata>, ErrorCode> {
        value.prepare_end_with_bump(at(epoch), is_commit, 7, || Ok(ID + 1))
    }

    #[test]
    fn t01_a_late_end_does_not_touch_the_next_transaction() {
        let committed = end(&open(3), 3, true).unwrap().unwrap();
        assert_eq!((committed.state, committed.producer_after_end()), (PrepareCommit, at(4)));
        assert_eq!(end(&committed, 3, true), Err(ErrorCode::ConcurrentTransactions), "a retry");
        let complete = committed.prepare_complete(8);
        assert_eq!(end(&complete, 3, true), Ok(None), "a retry after completion");
        assert_eq!(end(&complete, 3, false), Err(ErrorCode::InvalidTxnState));
        let partitions = VecSet::from([TopicPartition::new("orders", 1)]);
        let next = complete.with_partitions(at(4), &partitions, 9).unwrap().unwrap();
        assert_eq!(end(&next, 3, true), Err(ErrorCode::ProducerFenced));
        assert_eq!(end(&next, 4, true).unwrap().unwrap().producer_after_end(), at(5));
    }

    #[test]
    fn the_next_coordinator_also_recognises_a_retried_end_txn() {
        let committed = end(&open(3), 3, true).unwrap().unwrap();
        let found = TransactionMetadata { previous: NO_PRODUCER, ..committed };
        assert_eq!(end(&found, 3, true), Err(ErrorCode::ConcurrentTransactions));
        let complete = found.prepare_complete(8);
        assert_eq!((end(&complete, 3, true), complete.producer_after_end()), (Ok(None), at(4)));
        assert_eq!(end(&complete, 2, true), Err(ErrorCode::ProducerFenced), "an older epoch");
    }

    #[test]
    fn an_empty_transaction_can_be_aborted_but_not_committed() {
        let complete = end(&open(0), 0, true).unwrap().unwrap().prepare_complete(8);
        for value in [TransactionMetadata { producer: at(1), ..TransactionMetadata::new(ID, 1, 1) }, complete]
        {
            assert_eq!(end(&value, 1, true), Err(ErrorCode::InvalidTxnState));
            let aborted = end(&value, 1, false).unwrap().unwrap();
            assert_eq!((aborted.state, aborted.partitions.len(), aborted.start_ms), (PrepareAbort, 0, 7));
        }
    }

    #[test]
    fn a_producer_with_an_exhausted_epoch_gets_a_new_id() {
        let last = end(&open(LAST_EPOCH), LAST_EPOCH, true).unwrap().unwrap();
        let next = ProducerIdAndEpoch { id: ID + 1, epoch: 0 };
        assert_eq!((last.producer, last.producer_after_end()), (at(i16::MAX), next));
        let complete = last.prepare_complete(8);
        assert_eq!((complete.producer, complete.next_id), (next, None));
        assert_eq!(end(&complete, LAST_EPOCH, true), Ok(None), "a retry");
    }

    #[test]
    fn a_commit_after_a_timeout_abort_fails_with_invalid_txn_state() {
        let aborted = open(3).prepare_fence(2, 8).prepare_complete(9);
        assert_eq!(end(&aborted, 3, true), Err(ErrorCode::InvalidTxnState));
    }

    /// Measured on Kafka 4.4.0 at both levels.
    #[test]
    fn a_producer_gets_the_epoch_of_the_coordinators_abort_only_at_level_2() {
        let init = |level, expected| {
            let aborted = open(0).prepare_fence(level, 8).prepare_complete(9);
            aborted.prepare_init(expected, 60_000, level, 10, || Ok(ID + 1))
        };
        assert_eq!(init(2, Some(at(0))).unwrap().producer, at(1));
        assert_eq!(init(1, Some(at(0))), Err(ErrorCode::ProducerFenced));
        let replaced = init(2, None).unwrap();
        assert_eq!(replaced.prepare_init(Some(at(0)), 1, 2, 11, || Ok(ID)), Err(ErrorCode::ProducerFenced));
    }

    #[test]
    fn the_end_of_the_next_transaction_waits_for_the_markers_of_the_last() {
        let committed = end(&open(3), 3, true).unwrap().unwrap();
        assert_eq!(end(&committed, 4, false), Err(ErrorCode::ConcurrentTransactions));
        assert_eq!(
            end(&committed, 3, false),
            Err(ErrorCode::InvalidTxnState),
            "that transaction is already committed"
        );
    }
}
