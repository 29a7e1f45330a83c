//! What an application may do with a transactional producer.

use broker::ids::{LeaderEpoch, Offset, TopicPartition};
use broker::time::Instant;

use super::state::{Coordinator, PendingOffsets};
use super::{TransactionStage, Transactions};
use crate::client::errors::error_name;
use crate::client::group::GroupMetadata;
use crate::client::producer::Producer;
use crate::client::producer::sequences::Sequences;
use crate::history::HistoryEvent;
use crate::host::Outputs;

impl Producer {
    /// Makes it a transactional producer with this `transactional.id`, in a cluster with this `transaction.version`. Before the
    /// first step.
    pub fn in_transactions(mut self, transactional_id: &str, version: i16) -> Self {
        self.transactions = Some(Transactions::new(transactional_id, version));
        self.cluster.speak_transactions(version);
        // Sequences are what brokers tell its batches apart by: Kafka refuses a transactional producer without them.
        self.sequences = Some(Sequences::default());
        self
    }

    /// How far it is with its transaction; `None`: it has none.
    pub fn transaction(&self) -> Option<TransactionStage> {
        self.transactions.as_ref().map(|transactions| transactions.stage)
    }

    /// Why records were refused that no repetition gets through, by Kafka's name: their application should end and say so
    /// (KIP-1050).
    pub fn misfit(&self) -> Option<String> {
        self.transactions.as_ref()?.misfit.map(error_name)
    }

    /// Begins a transaction (`beginTransaction`), if it is [`TransactionStage::Ready`].
    pub fn begin(&mut self, out: &mut Outputs) {
        if self.transaction() == Some(TransactionStage::Ready) {
            self.move_on(TransactionStage::Ready, TransactionStage::Open);
            out.history.push(HistoryEvent::TransactionBegun);
        }
    }

    /// These places are to be committed for a group with the open transaction (`sendOffsetsToTransaction`, KIP-447).
    ///
    /// Brokers refuse offsets of a topic that is gone as if they had not heard of it yet, and so it is asked again and again. After
    /// `max.block.ms` the call fails. Nothing ends the transaction then: its end waits behind the offsets. Only a new producer
    /// with the same transactional id helps.
    pub fn send_offsets(
        &mut self,
        now: Instant,
        places: impl IntoIterator<Item = (TopicPartition, (Offset, LeaderEpoch))>,
        member: GroupMetadata,
    ) {
        let Some(transactions) = &mut self.transactions else { return };
        if transactions.stage == TransactionStage::Open {
            let is_added = transactions.is_added_by_leaders();
            transactions.is_begun |= is_added;
            transactions.offsets = Some(PendingOffsets {
                coordinator: Coordinator { key: member.group.clone(), node: None },
                member,
                places: places.into_iter().collect(),
                is_group_asked: is_added,
                is_group_added: is_added,
                since: now,
            });
        }
    }

    /// Commits the open transaction when everything of it has been sent (`commitTransaction`).
    pub fn commit(&mut self, now: Instant, out: &mut Outputs) {
        self.move_on(TransactionStage::Open, TransactionStage::Committing);
        self.pump(now, out);
    }

    /// Aborts the transaction that is open or has failed (`abortTransaction`).
    pub fn abort(&mut self, now: Instant, out: &mut Outputs) {
        let stages = [TransactionStage::Open, TransactionStage::Failed];
        if let Some(transactions) = self.transactions.as_mut().filter(|own| stages.contains(&own.stage)) {
            transactions.begin_abort();
        }
        self.pump(now, out);
    }

    /// Goes on as a new producer with the same transactional id. Nothing else helps one that is
    /// [`TransactionStage::Fenced`].
    ///
    /// Differs from Kafka: it keeps its connections, where a new `KafkaProducer` has new ones.
    pub fn start_over(&mut self, now: Instant, out: &mut Outputs) {
        self.transactions = self.transactions.as_ref().map(Transactions::reborn);
        self.sequences = Some(Sequences::default());
        self.drop_batches(true, "KafkaException", out);
        self.pump(now, out);
    }

    fn move_on(&mut self, from: TransactionStage, to: TransactionStage) {
        if let Some(transactions) = self.transactions.as_mut().filter(|own| own.stage == from) {
            transactions.stage = to;
        }
    }

    /// Lets the transaction go on as far as it can without an answer.
    pub(in crate::client::producer) fn follow_transaction(&mut self, now: Instant, out: &mut Outputs) {
        let (Some(transactions), Some(sequences)) = (&mut self.transactions, &mut self.sequences) else {
            return;
        };
        if sequences.take_restart() {
            // Where an idempotent producer raises its epoch by itself, this one has its coordinator do so.
            transactions.fail_batch();
        }
        let is_ending =
            matches!(transactions.stage, TransactionStage::Committing | TransactionStage::Aborting);
        self.accumulator.flush(is_ending || self.is_flushing);
        if transactions.gives_up_at(self.config.max_block).is_some_and(|at| at <= now) {
            return self.end_for_good("TimeoutException", out);
        }
        if transactions.drops_unsent() {
            self.drop_batches(false, "TransactionAbortedException", out);
        }
        self.ask_coordinators(now, out);
    }

    /// The transaction has come to its end, as far as this producer will ever know.
    pub(super) fn finish(&mut self, is_committed: Option<bool>, out: &mut Outputs) {
        let Some(transactions) = &mut self.transactions else { return };
        if let Some((group, offsets)) = transactions.finish().filter(|_| is_committed == Some(true)) {
            out.history.push(HistoryEvent::OffsetsCommitted { group, offsets });
        }
        out.history.push(HistoryEvent::TransactionEnded { is_committed });
    }
}
