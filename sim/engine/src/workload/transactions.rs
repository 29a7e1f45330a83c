//! The transactions of a producer application that reads nothing from Kafka.
//!
//! An application with checkpoints commits in two steps, as Flink's Kafka sink does (FLIP-319): it flushes the
//! transaction and stores its producer id and epoch, and commits later, if necessary after a restart.
//!
//! Limit (simulation): while an application with checkpoints commits, its next records wait. Flink writes them
//! under another `transactional.id` meanwhile. Records that were aborted before a checkpoint count as replayed
//! by the source, and are not sent again.

use std::sync::{Arc, Mutex, PoisonError};

use broker::ids::{ProducerEpoch, ProducerId};
use broker::io::ExitReason;
use broker::time::{Duration, Instant};
use broker::timing::{Periodic, ProcessTiming};
use broker::wire::ClientError;
use plan::PlannedTransactions;
use plan::history::HistoryEvent;

use crate::client::{Producer, TransactionStage};
use crate::host::Outputs;

/// The shortest wait for the coordinator that the history records as blocking the application. Source: ours.
const NOTABLE_WAIT: Duration = Duration::from_secs(1);

/// Returns the reason with which an application exits when a call of its transaction has timed out.
pub(super) fn blocked_call() -> ExitReason {
    ExitReason::Client { error: ClientError::Timeout, detail: Some("a transaction blocked for max.block.ms") }
}

/// The producer id and epoch of a checkpointed transaction. Like remote storage, it survives every fault of the
/// machine.
#[derive(Debug, Clone, Default)]
pub struct Checkpoint(Arc<Mutex<Option<(ProducerId, ProducerEpoch)>>>);

impl Checkpoint {
    fn get(&self) -> Option<(ProducerId, ProducerEpoch)> {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set(&self, identity: Option<(ProducerId, ProducerEpoch)>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = identity;
    }
}

/// The part of an application that begins, checkpoints and commits its transactions.
#[derive(Debug)]
pub(super) struct Transactions {
    settings: PlannedTransactions,
    checkpoint: Checkpoint,
    timing: ProcessTiming,
    /// When the open transaction is committed.
    commit_at: Instant,
    /// Whether the open transaction takes no more records.
    is_closed: bool,
    /// Whether the producer is committing the transaction of an earlier process.
    is_resuming: bool,
    /// Since when the application has been waiting for its transaction to end.
    ending_since: Option<Instant>,
}

impl Transactions {
    /// Starts the application, which first commits the checkpointed transaction if there is one.
    pub fn start(
        settings: PlannedTransactions,
        checkpoint: Checkpoint,
        timing: ProcessTiming,
        producer: &mut Producer,
        out: &mut Outputs,
    ) -> Self {
        // Flink restarts its job after a timeout, and repeats the commit.
        if settings.commit_delay_us.is_none() {
            producer.limit_calls();
        }
        let open_transaction = checkpoint.get();
        if let Some((id, epoch)) = open_transaction {
            producer.resume_commit(id, epoch, out);
        }
        let is_resuming = open_transaction.is_some();
        Transactions {
            settings,
            checkpoint,
            timing,
            commit_at: Instant::ZERO,
            is_closed: true,
            is_resuming,
            ending_since: None,
        }
    }

    /// Returns whether the application can send a record now.
    pub fn accepts_records(&self, producer: &Producer) -> bool {
        match producer.transaction() {
            Some(TransactionStage::Open) => !self.is_closed,
            stage => stage == Some(TransactionStage::Ready),
        }
    }

    /// Begins a transaction unless one is open.
    pub fn begin(&mut self, producer: &mut Producer, now: Instant, out: &mut Outputs) {
        if producer.transaction() == Some(TransactionStage::Ready) {
            producer.begin(out);
            producer.flush(false, now, out);
            let interval = Duration::from_micros(self.settings.commit_interval_us);
            self.commit_at = self.timing.next(Periodic::TransactionCommit, interval, now);
            self.is_closed = false;
        }
    }

    /// Handles the end or the failure of the last transaction.
    pub fn handle_outcome(&mut self, producer: &mut Producer, now: Instant, out: &mut Outputs) {
        if producer.transaction() == Some(TransactionStage::Failed) {
            producer.abort(now, out);
        }
        let Some(stage @ (TransactionStage::Ready | TransactionStage::Fenced)) = producer.transaction()
        else {
            return;
        };
        let waited = self.ending_since.take().map(|since| now - since).filter(|time| *time >= NOTABLE_WAIT);
        out.history.extend(waited.map(|time| HistoryEvent::Blocked { time }));
        // Flink only logs that a checkpointed transaction was fenced, and continues with a new producer.
        if std::mem::take(&mut self.is_resuming)
            || stage == TransactionStage::Fenced && self.checkpoint.get().is_some()
        {
            producer.restart(now, out);
        }
        self.checkpoint.set(None);
    }

    /// Checkpoints and commits the open transaction when that is due, or at once if `is_last`.
    pub fn commit_if_due(&mut self, is_last: bool, producer: &mut Producer, now: Instant, out: &mut Outputs) {
        if producer.transaction() != Some(TransactionStage::Open) || now < self.close_at() && !is_last {
            return;
        }
        self.is_closed = true;
        if self.settings.commit_delay_us.is_some() && self.checkpoint.get().is_none() {
            if !producer.is_idle() {
                return producer.flush(true, now, out);
            }
            self.checkpoint.set(producer.identity());
            out.history.push(HistoryEvent::TransactionCheckpointed);
        }
        if is_last || self.commit_at <= now {
            self.ending_since = Some(now);
            producer.commit(now, out);
        }
    }

    fn close_at(&self) -> Instant {
        Instant(self.commit_at.0.saturating_sub(self.settings.commit_delay_us.unwrap_or(0)))
    }

    /// Returns when the open transaction is next checkpointed or committed.
    pub fn next_deadline(&self, producer: &Producer) -> Option<Instant> {
        let next = if self.is_closed {
            self.checkpoint.get().map(|_| self.commit_at)
        } else {
            Some(self.close_at())
        };
        if producer.transaction() != Some(TransactionStage::Open) {
            return None;
        }
        next
    }
}
