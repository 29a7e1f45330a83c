//! The main loop of an instance (`StreamThread`): poll, process and periodically commit. It does nothing else
//! during a commit, and does not commit during a rebalance.

mod timeouts;

use std::sync::Arc;

use broker::collections::VecSet;
use broker::defects::Defect;
use broker::ids::TopicPartition;
use broker::io::{Disk, Effect, ExitReason, Input};
use broker::time::{Duration, Instant, earliest};

use super::Application;
use super::assignment::{Assignment, PendingAssignment, Subscription, decode_user_data, encode_user_data};
use super::changelogs::ChangelogReader;
use super::collector::RecordCollector;
use super::inputs::decode_polled;
use super::protocol;
use super::tasks::{TaskManager, record_event};
use crate::client::{GroupConsumer, GroupMember, GroupMetadata, GroupProtocol, SendError, TransactionStage};
use crate::history::{BlockingCall, HistoryEvent, StreamEvent};
use crate::host::{Boot, Machine, Outputs};

/// How long a new instance waits for its topics before it joins the group, where a missing source topic is fatal.
///
/// Differs from Kafka: Kafka Streams joins at once. Here, brokers may not know the scenario's topics yet.
const TOPICS_TIMEOUT: Duration = Duration::from_secs(60);

/// The errors of an offset commit that say nothing about membership, and so end the thread
/// (`TaskExecutor.commitOffsetsOrTransaction`).
const FATAL_COMMIT_ERRORS: [&str; 5] = [
    "GROUP_AUTHORIZATION_FAILED",
    "INVALID_COMMIT_OFFSET_SIZE",
    "OFFSET_METADATA_TOO_LARGE",
    "TOPIC_AUTHORIZATION_FAILED",
    "UNKNOWN_SERVER_ERROR",
];

#[derive(Debug, Clone, PartialEq)]
enum Stage {
    /// Waiting for its topics to exist, at most until this time.
    Starting(Instant),
    Working,
    /// Waiting until all output is acknowledged, in order to commit as this member.
    Flushing(GroupMetadata),
    /// Waiting for a commit that began at this time.
    Committing(Instant),
    /// Shutting down, with or without waiting for the consumer to close.
    Closing {
        awaits_consumer: bool,
    },
}

/// Why the uncommitted work of an instance is lost.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Failure {
    /// A record has expired or used up its retries.
    SendTimeout,
    /// The commit of a transaction has timed out.
    CommitTimeout,
    Other,
}

/// One instance of a streams application. On shutdown it commits, writes checkpoints and halts.
pub struct StreamThread {
    application: Arc<Application>,
    name: String,
    consumer: GroupConsumer,
    collector: RecordCollector,
    tasks: TaskManager,
    stage: Stage,
    pending_assignment: Option<PendingAssignment>,
    commit_at: Instant,
    probe_at: Option<Instant>,
    /// The reason for shutting down, once there is one.
    shutdown_reason: Option<ExitReason>,
    /// Whether the instance last reported that it has work to do: joining, restoring, processing or
    /// committing.
    is_busy: bool,
    /// The last `Joined` event recorded, used when the coordinator assigns.
    joined: Option<StreamEvent>,
    /// Whether tasks wait for `initTransactions`: at the start, and after the producer was fenced.
    is_initialising: bool,
    now: Instant,
}

impl StreamThread {
    /// Starts an instance. `number` identifies its producer in record ids.
    pub fn boot(
        application: Arc<Application>,
        member: GroupMember,
        number: u32,
        boot: Boot<'_>,
    ) -> StreamThread {
        let (name, Boot { now, disk, seed, out, incarnation }) = (member.client_id.clone(), boot);
        let consumer = GroupConsumer::new(member, application.consumer.clone(), &application.bootstrap, seed);
        let mut thread = StreamThread {
            consumer: match application.config.protocol {
                GroupProtocol::Streams => consumer.with_tasks(protocol::topology(&application), &name),
                _ => consumer.assigned_by_application("stream"),
            },
            collector: RecordCollector::new(&application, &name, number, seed, now),
            tasks: TaskManager::new(
                application.clone(),
                ChangelogReader::new(&application, &name, seed),
                incarnation == 0,
                disk,
            ),
            stage: Stage::Starting(now + TOPICS_TIMEOUT),
            pending_assignment: None,
            commit_at: now,
            probe_at: None,
            shutdown_reason: None,
            is_busy: false,
            joined: None,
            is_initialising: true,
            now,
            name,
            application,
        };
        thread.step(now, Input::TimerDue, disk, out);
        thread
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
                            && setting.starts_with("delivery.timeout.ms") =>
                {
                    timeout = Some(Failure::SendTimeout)
                }
                HistoryEvent::Failed { error, .. } if stage.is_none() => {
                    has_failed = true;
                    self.shutdown_reason.get_or_insert_with(|| ExitReason::fatal(error.clone()));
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
        timeout.filter(|_| !is_fatal).or(has_failed.then_some(Failure::Other))
    }

    /// Drops all active tasks and all uncommitted work.
    fn handle_lost_tasks(&mut self, disk: &mut dyn Disk, out: &mut Outputs) {
        if self.tasks.active().next().is_some() {
            self.tasks.handle_lost_all(disk, out);
            self.consumer.resubscribe(self.now, out);
            self.stage = Stage::Working;
        }
        self.collector.clear();
        let producer = &mut self.collector.producer;
        self.shutdown_reason = producer.config_error().map(ExitReason::fatal).or(self.shutdown_reason.take());
        match producer.transaction() {
            Some(TransactionStage::Fenced) => {
                self.is_initialising = true;
                producer.restart(self.now, out)
            }
            _ => producer.abort(self.now, out),
        }
    }

    /// Performs the next step of the loop and returns whether another may follow.
    fn run_once(&mut self, disk: &mut dyn Disk, out: &mut Outputs) -> bool {
        match self.collector.send(&self.application, self.now, out) {
            Ok(()) => {}
            Err(SendError::RecordTooLarge { .. }) => {
                self.shutdown_reason = Some(ExitReason::fatal("RecordTooLargeException"));
                self.handle_lost_tasks(disk, out);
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
            Stage::Working => return self.work(disk, out),
            Stage::Flushing(member) if producer.is_idle() => return self.commit(member, out),
            Stage::Committing(_)
                if producer.transaction() != Some(TransactionStage::Committing)
                    && !self.consumer.is_committing() =>
            {
                // A checkpoint after a failed commit would skip what the task's next owner has written.
                // Differs from Kafka: `TaskManager` does write one if the last commit of a shutdown fails.
                match self.consumer.take_commit_failure() {
                    Some(error) if FATAL_COMMIT_ERRORS.contains(&error.as_str()) => {
                        self.shutdown_reason = Some(ExitReason::fatal(error));
                        self.handle_lost_tasks(disk, out);
                    }
                    // The offsets of a deleted topic are given up; those of any other failure are sent again.
                    Some(error) if !error.starts_with("UNKNOWN_TOPIC") => {}
                    _ if self.consumer.is_lost() => {}
                    _ => self.tasks.committed(),
                }
                (self.stage, self.commit_at) =
                    (Stage::Working, self.now + self.application.config.commit_interval);
                if self.flushes_late() {
                    self.tasks.flush(&mut self.collector, self.now);
                }
            }
            _ => return false,
        }
        true
    }

    fn flushes_late(&self) -> bool {
        self.application.defects.has(Defect::CommitBeforeFlush)
    }

    fn work(&mut self, disk: &mut dyn Disk, out: &mut Outputs) -> bool {
        if self.consumer.is_lost() {
            self.handle_lost_tasks(disk, out);
        }
        let (now, has_work) = (self.now, self.tasks.uncommitted().next().is_some());
        let assignment = self.next_assignment();
        let revokes_tasks = assignment.as_ref().is_some_and(|(given, _)| self.tasks.loses_any(given));
        let member = self.consumer.stable_metadata();
        if has_work
            && let Some(member) = member
                .clone()
                .filter(|_| self.commit_at <= now || revokes_tasks || self.shutdown_reason.is_some())
        {
            if !self.flushes_late() {
                self.tasks.flush(&mut self.collector, now);
            }
            self.stage = Stage::Flushing(member);
            return true;
        }
        if !has_work && self.commit_at <= now {
            self.commit_at = now + self.application.config.commit_interval;
        }
        if let Some(member) = &member {
            self.record_joined(member.generation, assignment.as_ref().map(|(given, _)| given), out);
        }
        if let Some((given, partitions)) = assignment.filter(|_| member.is_some()) {
            self.tasks.assign(&given, &partitions, disk, out);
            let probe_at = given.is_warming.then(|| now + self.application.config.probing_interval);
            self.probe_at = given.rejoins.then_some(now).or(probe_at);
            self.shutdown_reason = given.error.map(ExitReason::fatal).or(self.shutdown_reason.take());
        }
        if !has_work && self.shutdown_reason.is_some() {
            self.tasks.assign(&Assignment::default(), &Default::default(), disk, out);
            let awaits_consumer = self.consumer.close_instance(self.application.leaves_group, now, out);
            self.stage = Stage::Closing { awaits_consumer };
            return false;
        }
        self.assign_if_leader(out);
        self.poll(out)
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

    /// Computes the task assignment, if this instance is the group leader.
    fn assign_if_leader(&mut self, out: &mut Outputs) {
        let (now, ends) = (self.now, &mut self.tasks.changelogs.ends);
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

    fn poll(&mut self, out: &mut Outputs) -> bool {
        if self.probe_at.take_if(|at| *at <= self.now).is_some() && self.consumer.stable_metadata().is_some()
        {
            self.consumer.enforce_rebalance();
        }
        self.tasks.resume(&mut self.consumer, out);
        self.consumer.set_user_data(|| {
            encode_user_data(&Subscription { instance: self.name.clone(), progress: self.tasks.progress() })
        });
        self.consumer.set_task_offsets(|| protocol::offsets(self.tasks.progress()));
        let history_len = out.history.len();
        let polled = self.consumer.poll(self.now, out);
        let has_polled = !polled.is_empty();
        decode_polled(polled, &out.history[history_len..])
            .into_iter()
            .for_each(|delivery| self.tasks.add(delivery));
        self.tasks.process(&self.consumer, &mut self.collector, self.now) || has_polled
    }

    /// Commits the offsets, within the transaction if there is one. Returns whether the producer was ready.
    fn commit(&mut self, mut member: GroupMetadata, out: &mut Outputs) -> bool {
        if self.application.defects.has(Defect::ZombieCommits) {
            (member.generation, member.member_id) = (-1, Arc::from(""));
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
    /// instance never appears idle between them.
    fn record_busy(&mut self, first: usize, out: &mut Outputs) {
        let is_busy = self.tasks.is_busy() || self.consumer.stable_metadata().is_none();
        if std::mem::replace(&mut self.is_busy, is_busy) != is_busy {
            let at = if is_busy { first } else { out.history.len() };
            out.history.insert(at, HistoryEvent::Stream(StreamEvent::Busy(is_busy)));
        }
    }
}

impl Machine for StreamThread {
    fn step(&mut self, now: Instant, input: Input, disk: &mut dyn Disk, out: &mut Outputs) {
        let (first, mut handled) = (out.history.len(), out.history.len());
        self.now = now;
        if matches!(input, Input::ShutdownRequested) {
            self.shutdown_reason.get_or_insert(ExitReason::ControlledShutdown);
        }
        self.tasks.restore(now, &input, disk, out);
        self.tasks.restore_declared_state(now, out);
        self.consumer.step(now, input.clone(), out);
        self.collector.producer.step(now, input, out);
        loop {
            match self.handle_producer_events(&out.history[handled..]) {
                Some(Failure::SendTimeout) => self.handle_send_timeout(BlockingCall::Delivery, disk, out),
                Some(Failure::CommitTimeout) => self.revive_tasks(disk, out),
                Some(Failure::Other) => self.handle_lost_tasks(disk, out),
                None => {}
            }
            handled = out.history.len();
            if !self.run_once(disk, out) && !self.handle_timeouts(disk, out) {
                self.collector.producer.flush(matches!(self.stage, Stage::Flushing(_)), now, out);
                if handled == out.history.len() {
                    break;
                }
            }
        }
        self.tasks.changelogs.pump(now, out);
        self.tasks.save(disk);
        self.record_busy(first, out);
        let is_over = match self.stage {
            Stage::Closing { awaits_consumer } => !awaits_consumer || self.consumer.is_closed(),
            _ => false,
        };
        if let Some(reason) = self.shutdown_reason.take_if(|_| is_over) {
            out.effects.push(Effect::Halt { reason });
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        let commit = self.tasks.uncommitted().next().map(|_| self.commit_at);
        let own = [
            commit,
            self.probe_at,
            self.tasks.restore_at,
            self.tasks.next_timeout(),
            self.blocked_until(),
            self.pending_assignment.as_ref().map(|one| one.until),
        ];
        let own = own.into_iter().flatten().filter(|at| *at > self.now).min();
        let clients = [
            self.consumer.next_deadline(),
            self.collector.producer.next_deadline(),
            self.tasks.changelogs.next_deadline(),
        ];
        clients.into_iter().fold(own, earliest)
    }
}
