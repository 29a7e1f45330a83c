//! The application API of a transactional producer.

use broker::ids::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, TopicPartition};
use broker::time::Instant;
use broker::wire::{ClientError, ErrorCode};
use plan::history::HistoryEvent;

use super::state::{Coordinator, PendingOffsets};
use super::{TransactionManager, TransactionStage};
use crate::client::group::GroupMetadata;
use crate::client::producer::Producer;
use crate::client::producer::sequences::Sequences;
use crate::host::Outputs;

impl Producer {
    /// Makes the producer transactional, with this `transactional.id` and the cluster's
    /// `transaction.version`. Call it before the first step.
    pub fn transactional(mut self, transactional_id: &str, version: i16) -> Self {
        self.transactions = Some(TransactionManager::new(transactional_id, version));
        self.cluster.set_transaction_version(version);
        // Kafka requires idempotence for transactions.
        self.sequences = Some(Sequences::default());
        self
    }

    /// Makes a Java producer [time out](Producer::time_out) when `initTransactions`, a commit or an abort has blocked
    /// for `max.block.ms`. Otherwise the application repeats such a call. Call it after the library is set.
    pub fn limit_calls(&mut self) {
        if let Some(transactions) = &mut self.transactions {
            transactions.limits_calls = self.library.is_java();
        }
    }

    /// Returns the transaction stage; `None` if the producer is not transactional.
    pub fn transaction(&self) -> Option<TransactionStage> {
        self.transactions.as_ref().map(|transactions| transactions.stage)
    }

    /// Returns the error, if records were rejected for a configuration problem that retries
    /// cannot fix. The application should exit with it (KIP-1050). Each rejection is returned once.
    pub fn take_config_error(&mut self) -> Option<ErrorCode> {
        self.transactions.as_mut()?.config_error.take()
    }

    /// Returns the error that led to [`TransactionStage::Fenced`].
    pub fn fatal_error(&self) -> ClientError {
        self.transactions
            .as_ref()
            .and_then(|transactions| transactions.fenced_by)
            .map_or(ClientError::Timeout, ClientError::Code)
    }

    /// Gives up the transaction after a timeout. Only [`Producer::restart`] recovers from that.
    pub fn time_out(&mut self, out: &mut Outputs) {
        self.fail_fatally(ClientError::Timeout, out);
    }

    /// Returns whether a timeout led to [`TransactionStage::Fenced`].
    pub fn has_timed_out(&self) -> bool {
        self.transactions.as_ref().is_some_and(|transactions| {
            transactions.stage == TransactionStage::Fenced && transactions.fenced_by.is_none()
        })
    }

    /// Begins a transaction (`beginTransaction`), if it is [`TransactionStage::Ready`].
    pub fn begin(&mut self, out: &mut Outputs) {
        if self.transaction() == Some(TransactionStage::Ready) {
            self.transition(TransactionStage::Ready, TransactionStage::Open);
            out.history.push(HistoryEvent::TransactionBegun);
        }
    }

    /// Adds a group's offsets to the open transaction (`sendOffsetsToTransaction`, KIP-447).
    ///
    /// Brokers reject offsets of a deleted topic with a retriable error, so the request is retried until
    /// `max.block.ms`, when the call fails. The transaction then cannot end, because EndTxn is queued behind
    /// the offsets; only a new producer with the same transactional id recovers.
    pub fn send_offsets(
        &mut self,
        now: Instant,
        positions: impl IntoIterator<Item = (TopicPartition, (Offset, LeaderEpoch))>,
        member: GroupMetadata,
    ) {
        let Some(transactions) = &mut self.transactions else { return };
        if transactions.stage == TransactionStage::Open {
            let is_added = transactions.is_added_by_leaders();
            transactions.is_begun |= is_added;
            transactions.offsets = Some(PendingOffsets {
                coordinator: Coordinator { key: member.group.clone(), node: None },
                member,
                positions: positions.into_iter().collect(),
                is_group_requested: is_added,
                is_group_added: is_added,
                since: now,
            });
        }
    }

    /// Returns whether the group's coordinator has yet to accept the offsets of [`Producer::send_offsets`].
    pub fn is_sending_offsets(&self) -> bool {
        self.transactions.as_ref().is_some_and(|transactions| transactions.offsets.is_some())
    }

    /// Commits the open transaction once all its records are sent (`commitTransaction`).
    pub fn commit(&mut self, now: Instant, out: &mut Outputs) {
        self.transition(TransactionStage::Open, TransactionStage::Committing);
        self.pump(now, out);
    }

    /// Returns the producer id and epoch, once the producer has them.
    pub fn identity(&self) -> Option<(ProducerId, ProducerEpoch)> {
        self.sequences.as_ref()?.producer()
    }

    /// Commits the transaction that an earlier process left open under this identity. It skips
    /// InitProducerId, which would abort it. Call it before the first step. Source: Flink's `KafkaCommitter`.
    pub fn resume_commit(&mut self, id: ProducerId, epoch: ProducerEpoch, out: &mut Outputs) {
        let Some(transactions) = &mut self.transactions else { return };
        transactions.stage = TransactionStage::Committing;
        transactions.is_begun = true;
        self.sequences = Some(Sequences::of(id, epoch));
        out.history.push(HistoryEvent::TransactionBegun);
    }

    /// Aborts the transaction that is open or has failed (`abortTransaction`).
    pub fn abort(&mut self, now: Instant, out: &mut Outputs) {
        let stages = [TransactionStage::Open, TransactionStage::Failed];
        if let Some(transactions) =
            self.transactions.as_mut().filter(|transactions| stages.contains(&transactions.stage))
        {
            transactions.begin_abort();
        }
        self.pump(now, out);
    }

    /// Restarts as a new producer with the same transactional id, which is the only recovery from
    /// [`TransactionStage::Fenced`]. Like a new `KafkaProducer`, it needs a broker of `bootstrap.servers`.
    pub fn restart(&mut self, now: Instant, out: &mut Outputs) {
        self.transactions = self.transactions.as_ref().map(TransactionManager::restarted);
        self.sequences = Some(Sequences::default());
        self.drop_batches(true, ClientError::Closed, out);
        self.cluster.reset(now, out);
        self.pump(now, out);
    }

    fn transition(&mut self, from: TransactionStage, to: TransactionStage) {
        if let Some(transactions) =
            self.transactions.as_mut().filter(|transactions| transactions.stage == from)
        {
            transactions.stage = to;
        }
    }

    /// Advances the transaction as far as possible without a response.
    pub(in crate::client::producer) fn advance_transaction(&mut self, now: Instant, out: &mut Outputs) {
        let (Some(transactions), Some(sequences)) = (&mut self.transactions, &mut self.sequences) else {
            return;
        };
        if sequences.take_reset_request() {
            // An idempotent producer would bump its epoch locally; a transactional one needs its coordinator
            // for that.
            transactions.fail_batch();
        }
        let is_ending =
            matches!(transactions.stage, TransactionStage::Committing | TransactionStage::Aborting);
        self.accumulator.flush(is_ending || self.is_flushing);
        transactions.track_call(now);
        if transactions.call_deadline(self.config.max_block).is_some_and(|at| at <= now) {
            return self.time_out(out);
        }
        if transactions.drops_unsent() {
            self.drop_batches(false, ClientError::TransactionAborted, out);
        }
        self.send_transaction_request(now, out);
    }

    /// Ends the transaction and records its outcome, which is `None` if the producer cannot know it.
    pub(super) fn finish(&mut self, is_committed: Option<bool>, out: &mut Outputs) {
        let Some(transactions) = &mut self.transactions else { return };
        if let Some((group, offsets)) = transactions.finish()
            && is_committed == Some(true)
        {
            out.history.push(HistoryEvent::OffsetsCommitted { group, offsets });
        }
        out.history.push(HistoryEvent::TransactionEnded { is_committed });
    }
}
