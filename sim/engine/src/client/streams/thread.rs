//! The main loop of a thread (`StreamThread`): poll, process and periodically commit. It does nothing else
//! during a commit, and does not commit during a rebalance.

mod rounds;
mod timeouts;

use std::sync::Arc;

use broker::collections::VecSet;
use broker::defects::Defect;
use broker::ids::TopicPartition;
use broker::io::{Effect, ExitReason, Input};
use broker::time::{Duration, Instant, earliest};
use broker::timing::{Periodic, ProcessTiming};
use broker::wire::{ClientError, ErrorCode};
use plan::history::{BlockingCall, HistoryEvent, RetryLimit, StreamEvent};
use scenarios::model::ExceptionHandler;

use self::rounds::Rounds;
use super::assignment::{Assignment, PendingAssignment, Subscription, decode_user_data, encode_user_data};
use super::changelogs::ChangelogReader;
use super::collector::RecordCollector;
use super::inputs::{decode_polled, received};
use super::instance::{Shared, ThreadSpec};
use super::purge::Purger;
use super::tasks::{TaskManager, record_event};
use super::{Application, protocol};
use crate::client::{GroupConsumer, GroupMetadata, GroupProtocol, SendError, TransactionStage};
use crate::host::Outputs;

/// How long a new instance waits for its topics before it joins the group, where a missing source topic is fatal.
///
/// Differs from Kafka: a new instance waits for its topics before it joins the group, because brokers may not
/// know the scenario's topics yet. Kafka Streams joins at once.
const TOPICS_TIMEOUT: Duration = Duration::from_secs(60);

/// The errors of an offset commit that say nothing about membership, and so end the thread
/// (`TaskExecutor.commitOffsetsOrTransaction`).
const FATAL_COMMIT_ERRORS: [ErrorCode; 5] = [
    ErrorCode::GroupAuthorizationFailed,
    ErrorCode::InvalidCommitOffsetSize,
    ErrorCode::OffsetMetadataTooLarge,
    ErrorCode::TopicAuthorizationFailed,
    ErrorCode::UnknownServerError,
];

#[derive(Debug, Clone, PartialEq)]
enum Stage {
    /// Waiting for its topics to exist, at most until this time.
    Starting(Instant),
    Working,
    /// Processing a record until this time.
    Processing(Instant),
    /// Waiting until all output is acknowledged, in order to commit as this member.
    Flushing(GroupMetadata),
    /// Waiting for a commit that began at this time.
    Committing(Instant),
    /// Shutting down, with or without waiting for the consumer to close.
    Closing {
        awaits_consumer: bool,
    },
}

/// Why the uncommitted work of a thread is lost.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Failure {
    /// A record has expired or used up its retries.
    SendTimeout,
    /// The commit of a transaction has timed out.
    CommitTimeout,
    Other,
}

/// One stream thread. On shutdown it commits, writes checkpoints and halts.
pub(super) struct StreamThread {
    application: Arc<Application>,
    /// The name of its instance, and its index there.
    place: (String, u8),
    consumer: GroupConsumer,
    collector: RecordCollector,
    pub tasks: TaskManager,
    purger: Option<Purger>,
    rounds: Rounds,
    stage: Stage,
    /// A failure of the producer that the thread has not noticed, because it is processing a record.
    failure: Option<Failure>,
    pending_assignment: Option<PendingAssignment>,
    commit_at: Instant,
    timing: ProcessTiming,
    probe_at: Option<Instant>,
    /// The reason for shutting down, once there is one.
    shutdown_reason: Option<ExitReason>,
    /// Whether the instance was asked to stop, so that a failed thread is not replaced.
    is_stopping: bool,
    /// Whether the thread last reported that it has work to do: joining, restoring, processing or
    /// committing.
    is_busy: bool,
    /// The last `Joined` event recorded, used when the coordinator assigns.
    joined: Option<StreamEvent>,
    /// Whether tasks wait for `initTransactions`: at the start, and after the producer was fenced.
    is_initialising: bool,
    now: Instant,
}

impl StreamThread {
    /// Creates a thread. `place` is the name of its instance and its index there, and `is_first_start` whether the
    /// instance has never run before.
    pub fn new(
        application: Arc<Application>,
        ThreadSpec { member, number, .. }: &ThreadSpec,
        place: (String, u8),
        is_first_start: bool,
        seed: u64,
        now: Instant,
    ) -> StreamThread {
        let name = &member.client_id;
        let consumer =
            GroupConsumer::new(member.clone(), application.consumer.clone(), &application.bootstrap, seed);
        let stores = application.topology.subtopologies.iter().flat_map(|part| part.stores.iter().copied());
        let changelogs = ChangelogReader::new(&application, stores, name, seed);
        StreamThread {
            consumer: match application.config.protocol {
                GroupProtocol::Streams => consumer.with_tasks(protocol::topology(&application), &place.0),
                _ => consumer.assigned_by_application("stream"),
            },
            collector: RecordCollector::new(&application, name, *number, seed, now),
            tasks: TaskManager::new(application.clone(), changelogs, is_first_start),
            purger: Purger::new(&application, name, seed),
            rounds: Rounds::new(member.group.clone()),
            stage: Stage::Starting(now + TOPICS_TIMEOUT),
            failure: None,
            pending_assignment: None,
            commit_at: now,
            timing: ProcessTiming::REGULAR,
            probe_at: None,
            shutdown_reason: None,
            is_stopping: false,
            is_busy: false,
            joined: None,
            is_initialising: true,
            now,
            place,
            application,
        }
    }

    /// Sets the phases of its timers, and the orders that Kafka leaves open.
    pub fn set_timing(&mut self, timing: ProcessTiming) {
        self.timing = timing;
        self.consumer.set_timing(timing);
        self.collector.producer.set_timing(timing);
    }

    fn schedule_commit(&mut self, now: Instant) {
        self.commit_at =
            self.timing.next(Periodic::StreamCommit, self.application.config.commit_interval, now);
    }

    /// Handles the producer's history events and returns what has failed.
    fn handle_producer_events(&mut self, events: &[HistoryEvent]) -> Option<Failure> {
        let stage = self.collector.producer.transaction();
        let mut has_failed = matches!(stage, Some(TransactionStage::Failed | TransactionStage::Fenced));
        let mut timeout = self.collector.producer.has_timed_out().then_some(Failure::CommitTimeout);
        for event in events {
            match event {
                HistoryEvent::Acked { partition, base_offset: Some(base), values, .. } => {
                    self.tasks.acknowledged(partition, base + values.len() as i64);
                }
                HistoryEvent::Failed { setting: Some(setting), .. }
                    if stage.is_none()
                        || stage == Some(TransactionStage::Failed)
                            && matches!(setting, RetryLimit::DeliveryTimeout(_)) =>
                {
                    timeout = Some(Failure::SendTimeout)
                }
                HistoryEvent::Failed { error, .. } if stage.is_none() => {
                    has_failed = true;
                    self.shutdown_reason.get_or_insert_with(|| ExitReason::client(*error));
                }
                HistoryEvent::TransactionEnded { is_committed }
                    if matches!(self.stage, Stage::Committing(_)) =>
                {
                    has_failed |= *is_committed != Some(true);
                }
                _ => {}
            }
        }
        let is_fatal = has_failed && stage.is_none();
        if timeout.is_some() && !is_fatal {
            return timeout;
        }
        has_failed.then_some(Failure::Other)
    }

    /// Drops all active tasks and all uncommitted work.
    fn handle_lost_tasks(&mut self, shared: &mut Shared<'_>, out: &mut Outputs) {
        if self.tasks.active().next().is_some() {
            self.tasks.handle_lost_all(shared, out);
            self.consumer.resubscribe(self.now, out);
            self.stage = Stage::Working;
        }
        self.collector.clear();
        let producer = &mut self.collector.producer;
        self.shutdown_reason =
            producer.take_config_error().map(ExitReason::client).or(self.shutdown_reason.take());
        match producer.transaction() {
            Some(TransactionStage::Fenced) => {
                self.is_initialising = true;
                producer.restart(self.now, out)
            }
            _ => producer.abort(self.now, out),
        }
    }

    /// Performs the next step of the loop and returns whether another may follow.
    fn run_once(&mut self, shared: &mut Shared<'_>, out: &mut Outputs) -> bool {
        match self.collector.send(&self.application, self.now, out) {
            Ok(()) => {}
            Err(SendError::RecordTooLarge { .. }) => {
                self.shutdown_reason = Some(ExitReason::client(ClientError::RecordTooLarge));
                self.handle_lost_tasks(shared, out);
            }
            Err(_) => return false,
        }
        let producer = &self.collector.producer;
        match self.stage.clone() {
            Stage::Starting(until)
                if self.consumer.knows_topics() || self.now >= until || self.shutdown_reason.is_some() =>
            {
                self.stage = Stage::Working
            }
            Stage::Working => return self.continue_round(shared, out) || self.work(shared, out),
            Stage::Processing(until) if until <= self.now => {
                self.tasks.emit(&mut self.collector);
                self.stage = Stage::Working
            }
            Stage::Flushing(member) if producer.is_idle() => return self.commit(member, out),
            Stage::Committing(_)
                if producer.transaction() != Some(TransactionStage::Committing)
                    && !self.consumer.is_committing() =>
            {
                // A checkpoint after a failed commit would skip what the task's next owner has written.
                //
                // Differs from Kafka: no checkpoint is written if the last commit of a shutdown fails. Kafka's
                // `TaskManager` does write one.
                match self.consumer.take_commit_failure() {
                    Some(ClientError::Code(error)) if FATAL_COMMIT_ERRORS.contains(&error) => {
                        self.shutdown_reason = Some(ExitReason::client(error));
                        self.handle_lost_tasks(shared, out);
                    }
                    // The offsets of a deleted topic are given up; those of any other failure are sent again.
                    Some(error)
                        if error != ErrorCode::UnknownTopicOrPartition
                            && error != ErrorCode::UnknownTopicId => {}
                    _ => {
                        if !self.consumer.is_lost() {
                            self.complete_commit();
                        }
                    }
                }
                self.stage = Stage::Working;
                self.schedule_commit(self.now);
                if self.flushes_late() {
                    self.tasks.flush(&mut self.collector, self.now);
                }
            }
            _ => return false,
        }
        true
    }

    fn complete_commit(&mut self) {
        if let Some(purger) = &mut self.purger {
            let offsets = self.tasks.uncommitted().map(|(partition, (offset, _))| (partition, offset));
            purger.on_commit(&self.application, offsets, self.now);
        }
        self.tasks.committed();
    }

    /// Returns whether the uncaught exception handler replaces this thread if it fails (KIP-671).
    fn is_replaceable(&self) -> bool {
        self.application.handler == ExceptionHandler::ReplaceThread && !self.is_stopping
    }

    /// Closes the tasks of a thread that has a reason to end. A new thread then joins, or the instance shuts down.
    fn end(&mut self, shared: &mut Shared<'_>, out: &mut Outputs) {
        self.tasks.assign(&Assignment::default(), &Default::default(), shared, out);
        let is_replaceable = self.is_replaceable();
        if let Some(reason) = self.shutdown_reason.take_if(|_| is_replaceable) {
            record_event(StreamEvent::ThreadReplaced(reason), out);
            self.consumer.resubscribe(self.now, out);
        } else {
            let awaits_consumer = self.consumer.close_instance(self.application.leaves_group, self.now, out);
            self.stage = Stage::Closing { awaits_consumer };
        }
    }

    fn flushes_late(&self) -> bool {
        self.application.defects.has(Defect::CommitBeforeFlush)
    }

    fn work(&mut self, shared: &mut Shared<'_>, out: &mut Outputs) -> bool {
        if self.consumer.is_lost() {
            self.handle_lost_tasks(shared, out);
        }
        let now = self.now;
        let has_work = self.tasks.uncommitted().next().is_some();
        let assignment = self.next_assignment();
        let revokes_tasks = assignment.as_ref().is_some_and(|(given, _)| self.tasks.loses_any(given));
        let member = self.consumer.stable_metadata();
        if has_work
            && (self.commit_at <= now || revokes_tasks || self.shutdown_reason.is_some())
            && let Some(member) = member.clone()
        {
            if !self.flushes_late() {
                self.tasks.flush(&mut self.collector, now);
            }
            self.stage = Stage::Flushing(member);
            self.rounds.has_committed = true;
            return true;
        }
        if self.begin_round_without_poll(shared, out) {
            return true;
        }
        if !has_work && self.commit_at <= now {
            self.schedule_commit(now);
        }
        if let Some(member) = &member {
            self.record_joined(member.generation, assignment.as_ref().map(|(given, _)| given), out);
        }
        if let Some((given, partitions)) = assignment
            && member.is_some()
        {
            self.tasks.assign(&given, &partitions, shared, out);
            let probe_at = given.is_warming.then(|| now + self.application.config.probing_interval);
            self.probe_at = given.rejoins.then_some(now).or(probe_at);
            self.shutdown_reason = given.error.map(ExitReason::from).or(self.shutdown_reason.take());
        }
        if !has_work && self.shutdown_reason.is_some() {
            self.end(shared, out);
            return false;
        }
        self.assign_if_leader(out);
        self.poll(shared, out)
    }

    /// Returns the assignment that the next poll will apply, and its source partitions.
    fn next_assignment(&self) -> Option<(Assignment, VecSet<TopicPartition>)> {
        let of_leader =
            self.consumer.next_assignment().map(|payload| (decode_user_data(&payload), payload.partitions));
        of_leader.or_else(|| {
            self.consumer.next_tasks().map(|(assignment, read)| (protocol::assignment(assignment), read))
        })
    }

    /// Records a new generation or assignment. With server-side assignment the epoch can change while the
    /// tasks stay the same.
    fn record_joined(&mut self, generation: i32, given: Option<&Assignment>, out: &mut Outputs) {
        let warms = given.map(|given| given.is_warming);
        let Some(is_warming) = self.consumer.is_assignment_delayed().or(warms) else { return };
        let joined = StreamEvent::Joined { generation, is_warming };
        if self.joined.replace(joined.clone()) != Some(joined.clone()) || given.is_some() {
            record_event(joined, out);
        }
    }

    /// Computes the task assignment, if this thread is the group leader.
    fn assign_if_leader(&mut self, out: &mut Outputs) {
        let now = self.now;
        let ends = &mut self.tasks.changelogs.ends;
        if let Some(round) = self.consumer.take_round() {
            self.pending_assignment = Some(PendingAssignment::begin(round, &self.application, ends, now));
        }
        if let Some(pending_assignment) = &self.pending_assignment
            && let Some(assignments) = pending_assignment.compute(&self.application, ends, now)
        {
            self.consumer.complete_round(&pending_assignment.round, assignments, now, out);
            self.pending_assignment = None;
        }
    }

    fn poll(&mut self, shared: &mut Shared<'_>, out: &mut Outputs) -> bool {
        if self.probe_at.take_if(|at| *at <= self.now).is_some() && self.consumer.stable_metadata().is_some()
        {
            self.consumer.enforce_rebalance();
        }
        self.tasks.resume(&mut self.consumer, out);
        self.consumer.set_user_data(|| {
            let (instance, index) = self.place.clone();
            let thread = if self.application.config.threads > 1 {
                Some((index, self.tasks.assigned().collect()))
            } else {
                None
            };
            encode_user_data(&Subscription {
                instance,
                progress: self.tasks.progress(shared.directory),
                thread,
            })
        });
        self.consumer.set_task_offsets(|| protocol::offsets(self.tasks.progress(shared.directory)));
        let history_len = out.history.len();
        let polled = self.consumer.poll(self.now, out);
        let has_polled = !polled.is_empty();
        self.rounds.on_poll(&self.application, &polled, &out.history[history_len..], self.now);
        for delivery in decode_polled(polled, &out.history[history_len..]) {
            record_event(received(&delivery), out);
            self.tasks.add(delivery);
        }
        let has_worked = match self.application.processing {
            Some(_) => self.begin_round(shared, out),
            None => {
                self.tasks.process_all(&self.consumer, shared.global_stores, &mut self.collector, self.now)
            }
        };
        has_worked || has_polled
    }

    /// Commits the offsets, within the transaction if there is one. Returns whether the producer was ready.
    fn commit(&mut self, mut member: GroupMetadata, out: &mut Outputs) -> bool {
        if self.application.defects.has(Defect::ZombieCommits) {
            member.generation = -1;
            member.member_id = Arc::from("");
        }
        let producer = &mut self.collector.producer;
        producer.begin(out);
        match producer.transaction() {
            None => self.consumer.commit(self.tasks.uncommitted(), self.now, out),
            Some(TransactionStage::Open) => {
                producer.send_offsets(self.now, self.tasks.uncommitted(), member);
                producer.commit(self.now, out);
            }
            Some(_) => return false,
        }
        self.stage = Stage::Committing(self.now);
        true
    }

    /// Records a change of the busy state. Becoming busy precedes the step's other events, so that the
    /// thread never appears idle between them.
    fn record_busy(&mut self, first: usize, out: &mut Outputs) {
        let is_busy = self.tasks.is_busy() || self.consumer.stable_metadata().is_none();
        if std::mem::replace(&mut self.is_busy, is_busy) != is_busy {
            let at = if is_busy { first } else { out.history.len() };
            out.history.insert(at, HistoryEvent::Stream(StreamEvent::Busy(is_busy)));
        }
    }

    /// Handles one input. The consumer's heartbeats, the producer and the restoration run in the background, also while
    /// the thread is blocked.
    pub fn step(&mut self, now: Instant, input: Input, shared: &mut Shared<'_>, out: &mut Outputs) {
        let first = out.history.len();
        let mut handled = out.history.len();
        self.now = now;
        if matches!(input, Input::ShutdownRequested) {
            self.is_stopping = true;
            self.shutdown_reason.get_or_insert(ExitReason::ControlledShutdown);
        }
        self.tasks.restore(now, &input, shared.disk, out);
        self.tasks.restore_declared_state(now, out);
        self.consumer.step(now, input.clone(), out);
        if let Some(purger) = &mut self.purger {
            purger.step(now, input.clone(), out);
        }
        self.collector.producer.step(now, input, out);
        loop {
            self.failure = self.failure.or(self.handle_producer_events(&out.history[handled..]));
            let is_processing = self.is_processing();
            match self.failure.take_if(|_| !is_processing) {
                Some(Failure::SendTimeout) => self.handle_send_timeout(BlockingCall::Delivery, shared, out),
                Some(Failure::CommitTimeout) => self.revive_tasks(shared, out),
                Some(Failure::Other) => self.handle_lost_tasks(shared, out),
                None => {}
            }
            handled = out.history.len();
            if !self.run_once(shared, out) && !self.handle_timeouts(shared, out) {
                self.collector.producer.flush(matches!(self.stage, Stage::Flushing(_)), now, out);
                if handled == out.history.len() {
                    break;
                }
            }
        }
        self.tasks.retry_locks(now, shared);
        self.tasks.changelogs.pump(now, out);
        if let Some(purger) = &mut self.purger {
            purger.pump(now, out);
        }
        self.tasks.flush_full_stores(shared.disk);
        self.record_busy(first, out);
        let is_over = match self.stage {
            Stage::Closing { awaits_consumer } => !awaits_consumer || self.consumer.is_closed(),
            _ => false,
        };
        if let Some(reason) = self.shutdown_reason.take_if(|_| is_over) {
            out.effects.push(Effect::Halt { reason });
        }
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        let commit = self.tasks.uncommitted().next().map(|_| self.commit_at);
        let deadlines = [
            commit,
            self.probe_at,
            self.tasks.restore_at,
            self.tasks.lock_at,
            if let Stage::Processing(until) = self.stage { Some(until) } else { None },
            self.tasks.next_timeout(),
            self.blocked_until(),
            self.pending_assignment.as_ref().map(|pending| pending.until),
        ];
        let deadline = deadlines.into_iter().flatten().filter(|at| *at > self.now).min();
        let clients = [
            self.consumer.next_deadline(),
            self.collector.producer.next_deadline(),
            self.tasks.changelogs.next_deadline(),
            self.purger.as_ref().and_then(Purger::next_deadline),
        ];
        clients.into_iter().fold(deadline, earliest)
    }
}
