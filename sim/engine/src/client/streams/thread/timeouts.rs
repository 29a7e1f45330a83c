//! What a thread does when a call of one of its clients times out (KIP-572), and when it fails (KIP-671).
//! Source: Kafka Streams 4.4.0 with a stopped broker.

use broker::io::ExitReason;
use broker::time::{Duration, Instant};
use plan::history::{BlockingCall, StreamEvent};
use streams::assignor::TaskId;

use super::super::instance::Shared;
use super::super::tasks::record_event;
use super::{Stage, StreamThread};
use crate::client::{GroupProtocol, TransactionStage};
use crate::host::Outputs;

/// The shortest time between two attempts to initialise a task (`TaskManager.BackoffRecord`).
const INIT_BACKOFF: Duration = Duration::from_secs(1);

impl StreamThread {
    /// Returns when the call in which the thread is blocked times out. A flush has no timeout of its own.
    pub(super) fn blocked_until(&self) -> Option<Instant> {
        let config = &self.application.config;
        let max_block = self.application.producer.max_block;
        match self.stage {
            Stage::Committing(since) if config.is_exactly_once => Some(since + max_block),
            Stage::Committing(since) => Some(since + config.api_timeout),
            Stage::Closing { .. } => None,
            _ => self.collector.blocked_since.map(|since| since + max_block),
        }
    }

    /// Handles the calls that time out now, and returns whether there were any.
    pub(super) fn handle_timeouts(&mut self, shared: &mut Shared<'_>, out: &mut Outputs) -> bool {
        if self.is_processing() {
            return false;
        }
        if self.blocked_until().is_some_and(|until| until <= self.now) {
            match self.stage {
                Stage::Committing(_) => self.handle_commit_timeout(shared, out),
                _ => self.handle_send_timeout(BlockingCall::Metadata, shared, out),
            }
            return true;
        }
        self.is_initialising &= self.collector.producer.transaction() == Some(TransactionStage::Starting);
        let init_timeout = if self.is_initialising {
            Some(self.application.producer.max_block.max(INIT_BACKOFF))
        } else {
            None
        };
        let expired = self.tasks.time_starts(init_timeout, &self.consumer, self.now, out);
        expired.map(|(task, call)| self.fail(Some(task), call, shared, out)).is_some()
    }

    /// Handles a commit that has timed out. A transaction fails, which corrupts the tasks. Offsets are
    /// committed again after `commit.interval.ms`, unless the tasks are about to be closed.
    fn handle_commit_timeout(&mut self, shared: &mut Shared<'_>, out: &mut Outputs) {
        if self.application.config.is_exactly_once {
            return self.collector.producer.time_out(out);
        }
        self.stage = Stage::Working;
        self.schedule_commit(self.now);
        let is_revoking = self.next_assignment().is_some_and(|(given, _)| self.tasks.loses_any(&given));
        if is_revoking || self.shutdown_reason.is_some() {
            self.revive_tasks(shared, out);
        } else if let Some(task) = self.tasks.time_out_commit(self.now, out) {
            self.fail(Some(task), BlockingCall::Commit, shared, out);
        }
    }

    /// Handles a record that could not be sent in time, which corrupts its task. With exactly-once, the
    /// thread then tries to commit the failed transaction, and fails at once
    /// (`TaskManager.handleCorruption`).
    pub(super) fn handle_send_timeout(
        &mut self,
        call: BlockingCall,
        shared: &mut Shared<'_>,
        out: &mut Outputs,
    ) {
        record_event(StreamEvent::TimedOut { task: None, call }, out);
        if self.application.config.is_exactly_once {
            self.fail(None, call, shared, out);
        } else {
            self.revive_tasks(shared, out);
        }
    }

    /// Drops the uncommitted work, and restores the active tasks without leaving the group
    /// (`TaskCorruptedException`). That resets their timers.
    ///
    /// Differs from Kafka: after a send has timed out, all active tasks are revived, not only the one whose
    /// record failed, and a transactional producer is replaced instead of retrying its commit.
    pub(super) fn revive_tasks(&mut self, shared: &mut Shared<'_>, out: &mut Outputs) {
        self.collector.clear();
        if self.tasks.active().next().is_some() {
            self.tasks.revive_all(shared, out);
            self.consumer.seek_to_committed(self.now, out);
            self.stage = Stage::Working;
        }
        if self.application.config.is_exactly_once {
            self.collector.producer.restart(self.now, out);
            if self.application.config.protocol == GroupProtocol::Classic {
                self.consumer.enforce_rebalance();
            }
        }
    }

    /// Ends the thread, which leaves its group, and applies the uncaught exception handler.
    ///
    /// Differs from Kafka: a new thread keeps the connections of the old one.
    fn fail(&mut self, task: Option<TaskId>, call: BlockingCall, shared: &mut Shared<'_>, out: &mut Outputs) {
        let is_replaced = self.is_replaceable();
        record_event(StreamEvent::ThreadFailed { task, call, is_replaced }, out);
        self.collector.producer.time_out(out);
        self.handle_lost_tasks(shared, out);
        if !is_replaced {
            self.tasks.assign(&Default::default(), &Default::default(), shared, out);
            self.shutdown_reason = Some(ExitReason::client(call.exception()));
            self.stage = Stage::Closing { awaits_consumer: false };
        }
    }
}
