//! The progress of one reader: a consumer group, or a consumer without a group.

use broker::collections::{VecMap, VecSet};
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::time::{Duration, Instant};
use plan::history::{HistoryEvent, PositionReason, StreamEvent};
use plan::trace::HostState;
use plan::{HostId, SlowPoll};
use reports::model::{Group, Stall, StallKind};
use scenarios::model::OnFailure;
use state::{ConsumerSpec, GroupSpec, Model};
use streams::assignor::TaskId;

use super::cursor::{Cursor, Wait};
use super::diagnosis::{Diagnosis, NetworkFaults};
use super::lag::{GroupLag, PartitionLag};
use super::reason::Reason;
use super::stalls::Stalls;
use super::text::{Subject, Text};
use crate::Symptom;
use crate::measure::commit_times::CommitTimes;
use crate::measure::micros;

/// The shortest wait that is a stall. Source: ours.
const MIN_STALL: Duration = Duration::from_secs(1);
/// The time that a reader is given to join and receive its first records, and by which a commit may be late.
/// Source: ours.
pub(super) const GRACE: Duration = Duration::from_secs(10);

/// The progress of a reader in one partition.
#[derive(Debug, Clone, Default)]
pub(super) struct Partition {
    pub log: usize,
    pub processed: Cursor,
    committed: Cursor,
    lag: PartitionLag,
    /// The offset after the highest delivered record.
    pub delivered: Offset,
    /// Whether the last delivery began with a record that had been delivered before.
    pub is_redelivered: bool,
    /// Whether a new record of the last delivery has been processed.
    has_new_record: bool,
    pub is_left_paused: bool,
    /// Whether the owner has learned where to start since it was last given the partition.
    pub has_position: bool,
    /// The offset of a record whose processing always fails.
    pub failing: Option<Offset>,
    /// Whether that record has failed more than once. Until then, the group waits for whatever follows one failure.
    pub has_failed_again: bool,
    /// The preferred read replica that the leader last named (KIP-392).
    pub read_replica: Option<NodeId>,
    /// The broker from which the owner last received records since its assignment.
    pub source: Option<HostId>,
    /// The member that was last assigned the partition, and the event of that assignment.
    owner: Option<(HostId, u64)>,
    /// When that member was started again without having given up the partition.
    abandoned_at: Option<Instant>,
}

impl Partition {
    /// Returns whether the owner has only processed old records of its last delivery.
    pub fn is_repeating(&self) -> bool {
        self.is_redelivered && !self.has_new_record
    }

    /// Records an assignment. `previous` is that member's assignment before it, unless the member gave it up.
    fn assign(&mut self, owner: (HostId, u64), previous: Option<(HostId, u64)>) {
        let is_new = self.owner != previous || previous.is_none();
        self.has_position &= !is_new;
        if let Some(wait) = self.processed.wait.as_mut().filter(|_| is_new) {
            wait.reassignments += 1;
        }
        (self.owner, self.source, self.abandoned_at) = (Some(owner), None, None);
    }

    fn cursor(&mut self, kind: StallKind) -> &mut Cursor {
        match kind {
            StallKind::Processing => &mut self.processed,
            StallKind::Commit => &mut self.committed,
        }
    }
}

/// A consumer group, or a consumer without a group, from the start of its first process.
#[derive(Debug, Clone, Default)]
pub(super) struct Reader {
    /// `group.id`.
    pub group: Option<String>,
    pub hosts: Vec<HostId>,
    pub is_read_committed: bool,
    topics: Vec<String>,
    /// The numbers of the partitions that the group or consumer reads; `None` for all.
    numbers: Option<Vec<u32>>,
    /// Whether the application finishes records by committing a transaction.
    pub is_transactional: bool,
    /// The members that finish records some time after their delivery.
    processing_members: Vec<HostId>,
    commit_interval: Duration,
    processing_time: Duration,
    started: Instant,
    has_progressed: bool,
    /// When the coordinator last removed a member whose session had expired.
    pub session_expired_at: Option<Instant>,
    /// The stream instances that have closed a task with uncommitted work, each with the start event of that process.
    pub lost_tasks: VecMap<HostId, u64>,
    /// The coordinator at the time of each member's last commit.
    pub last_coordinators: VecMap<HostId, HostId>,
    /// The last setting because of which a member exceeded `max.poll.interval.ms` and may do so again.
    pub repeated_slow_poll: Option<SlowPoll>,
    /// The partitions, by the index of their log.
    partitions: VecMap<usize, Partition>,
    /// The event of each member's current assignment.
    assignments: VecMap<HostId, u64>,
    /// The members whose last assignment was empty, and since when they have had none.
    without_partitions: VecMap<HostId, Instant>,
    /// The time of the last delivery to each member.
    delivered_at: VecMap<HostId, Instant>,
    /// When each member last finished a new record, if it processes them one by one.
    processed_at: VecMap<HostId, Instant>,
    /// The stream tasks that are being restored, each with its instance.
    restoring: VecSet<(HostId, TaskId)>,
    /// The threads that have started each stream task and not closed it, each with the start event of its process.
    running: VecMap<(TaskId, HostId), u64>,
    lag: GroupLag,
    stalls: Stalls,
    max_delay: (Duration, Option<Text>),
}

impl Reader {
    /// Creates the reader of a group whose first member starts now.
    pub fn of_group(id: &str, spec: &GroupSpec, model: &Model) -> Reader {
        let is_exactly_once = model.config().streams.get(id).is_some_and(|stream| stream.is_exactly_once);
        let reader = Reader {
            group: Some(id.to_owned()),
            hosts: spec.members.clone(),
            is_read_committed: spec.is_read_committed,
            topics: spec.topics.clone(),
            is_transactional: is_exactly_once || spec.output_topic.is_some(),
            processing_members: spec.processing_members.clone(),
            commit_interval: spec.stream_commit_interval.unwrap_or(spec.commit_interval),
            processing_time: spec.max_processing_time,
            ..Reader::default()
        };
        reader.start(spec.skipping_reset_policy.is_some(), model)
    }

    /// Creates the reader of a consumer without a group that starts now.
    pub fn of_consumer(spec: &ConsumerSpec, model: &Model) -> Reader {
        let reader = Reader {
            hosts: vec![spec.host],
            is_read_committed: spec.is_read_committed,
            topics: vec![spec.topic.clone()],
            numbers: spec.partitions.clone(),
            ..Reader::default()
        };
        reader.start(spec.resets_to_latest, model)
    }

    fn start(mut self, skips_existing: bool, model: &Model) -> Reader {
        self.started = model.now();
        for (index, log) in model.logs() {
            if skips_existing {
                self.skip_to(index, log.committed.end(), model);
            }
            self.refresh(index, model);
        }
        self
    }

    /// Returns whether a member may still be processing its last poll.
    pub fn is_busy(&self, host: HostId, model: &Model) -> bool {
        self.delivered_at.get(&host).is_some_and(|at| model.now() - *at < self.processing_time)
    }

    /// Returns the settings of the reader's group, if it is one.
    pub fn spec<'a>(&self, model: &'a Model) -> Option<&'a GroupSpec> {
        model.config().groups.get(self.group.as_ref()?)
    }

    /// Returns another thread of a stream instance that still runs the task that reads a partition.
    pub fn lock_holder(&self, host: HostId, input: &TopicPartition, model: &Model) -> Option<HostId> {
        self.restored_changelogs(host, input, model)?;
        let task = model.config().streams.get(self.group.as_ref()?)?.task_of(input)?;
        let mut others = model.config().threads_with(host).filter(|other| *other != host);
        others.find(|other| self.running.get(&(task, *other)) == Some(&model.client(*other).started))
    }

    /// Returns the changelogs from which a stream instance is restoring the task that reads a partition.
    pub fn restored_changelogs(
        &self,
        host: HostId,
        input: &TopicPartition,
        model: &Model,
    ) -> Option<Vec<usize>> {
        let topology = &model.config().streams.get(self.group.as_ref()?)?.topology;
        let part = topology.subtopology_of(topology.find(&input.topic)?)?;
        let stores = &topology.subtopologies[part].stores;
        let changelog = |store: &usize| {
            model.log_of(&TopicPartition {
                topic: topology.topics[*store].name.clone(),
                partition: input.partition,
            })
        };
        let is_restoring =
            !stores.is_empty() && self.restoring.contains(&(host, (part as u32, input.partition as u32)));
        is_restoring.then(|| stores.iter().filter_map(changelog).collect())
    }

    /// Returns whether the group has not noticed a partition that was added: no member has ever been assigned it,
    /// although every running member has an assignment, and its metadata may not have been refreshed yet.
    pub fn is_undiscovered(&self, partition: &Partition, model: &Model) -> bool {
        let topic = &model.log(partition.log).id.partition.topic;
        let mut running = self.hosts.iter().filter(|host| model.is_running(**host));
        let waited =
            partition.processed.wait.as_ref().map_or(Duration::ZERO, |wait| model.now() - wait.since);
        partition.owner.is_none()
            && (model.config().partition_additions.values().any(|grown| **grown == **topic)
                || model.is_auto_created(topic))
            && self.spec(model).is_some_and(|spec| waited < spec.partition_discovery_time)
            && running.clone().next().is_some()
            && running.all(|host| self.assignments.contains_key(host))
    }

    /// Returns the client that owns a partition, and the event at which it became the owner.
    pub fn owner(&self, partition: &Partition) -> Option<(HostId, u64)> {
        match self.group {
            Some(_) => partition.owner.filter(|(host, event)| self.assignments.get(host) == Some(event)),
            None => Some((self.hosts[0], u64::MAX)),
        }
    }

    /// Records that a member's process has started again.
    pub fn on_restart(&mut self, host: HostId, now: Instant) {
        let assignment = self.assignments.get(&host).map(|event| (host, *event));
        let owned =
            self.partitions.values_mut().filter(|one| assignment.is_some() && one.owner == assignment);
        owned.for_each(|one| one.abandoned_at = Some(now));
    }

    /// Returns the member whose previous process still has the partition at the coordinator.
    pub fn dead_owner(&self, partition: &Partition) -> Option<HostId> {
        let is_in_session = partition.abandoned_at > self.session_expired_at;
        partition.owner.filter(|_| is_in_session).map(|(host, _)| host)
    }

    /// Returns the static member that has stopped and for which the coordinator keeps the partition.
    pub fn absent_static_owner(&self, partition: &Partition, model: &Model) -> Option<HostId> {
        let (host, _) = partition.owner.filter(|_| self.spec(model).is_some_and(|spec| spec.is_static))?;
        (model.cluster().state(host) == HostState::Down && !self.has_session_expired(model)).then_some(host)
    }

    /// Returns a member that cannot take part in a rebalance, because it has been processing one poll for a while.
    pub fn awaited_member(&self, model: &Model) -> Option<HostId> {
        self.processing_members.iter().copied().find(|host| {
            model.is_running(*host)
                && model.client(*host).is_processing
                && self.assignments.contains_key(host)
                && self.is_busy(*host, model)
                && self.delivered_at.get(host).is_some_and(|at| model.now() - *at >= MIN_STALL)
                && !model.config().outline.background_members.contains(host)
        })
    }

    /// Returns the number of running members with an empty assignment, if there are any, and of all running members.
    /// Only members that take time to process records count.
    pub fn idle_members(&self, model: &Model) -> Option<(usize, usize)> {
        let is_member = |host: &&HostId| model.is_running(**host) && self.assignments.contains_key(*host);
        let members = || self.processing_members.iter().filter(is_member);
        // A cooperative rebalance leaves a new member without partitions for a while.
        let is_idle =
            |host| self.without_partitions.get(host).is_some_and(|since| model.now() - *since >= GRACE * 2);
        let idle = members().filter(|host| is_idle(*host)).count();
        (idle > 0).then(|| (idle, members().count()))
    }

    /// Returns whether the coordinator has removed a member just now, because its session had expired.
    pub fn has_session_expired(&self, model: &Model) -> bool {
        self.session_expired_at.is_some_and(|at| model.now() - at < GRACE)
    }

    /// Returns the number of partitions that the reader subscribes to.
    pub fn partition_count(&self) -> usize {
        self.partitions.len()
    }

    /// Returns whether every rebalance takes all partitions from a member of the group.
    pub fn is_eager(&self, model: &Model) -> bool {
        self.group.as_ref().is_some_and(|id| model.config().outline.eager_groups.contains(id))
    }

    /// Returns the state of a log, unless the reader does not read it.
    fn partition(&mut self, log: usize, model: &Model) -> Option<&mut Partition> {
        let TopicPartition { topic, partition } = &model.log(log).id.partition;
        let is_read = self.topics.iter().any(|own| **own == **topic)
            && self.numbers.as_ref().is_none_or(|numbers| numbers.contains(&(*partition as u32)));
        is_read
            .then(|| self.partitions.entry(log).or_insert_with(|| Partition { log, ..Partition::default() }))
    }

    fn named(&mut self, partition: &TopicPartition, model: &Model) -> Option<&mut Partition> {
        self.partition(model.log_of(partition)?, model)
    }

    /// Updates a partition's lag, and starts timing the records that await processing or an offset commit. Call it
    /// after the log or the reader's position has changed.
    pub fn refresh(&mut self, index: usize, model: &Model) {
        let (log, now) = (model.log(index), model.now());
        let Some(partition) = self.partition(index, model) else { return };
        partition.processed.expect(log, log.committed.end(), now);
        if let Some(partition) = self.partitions.get_mut(&index).filter(|_| self.group.is_some()) {
            partition.committed.expect(log, partition.processed.next, now);
            self.lag.update(&mut partition.lag, log, now);
        }
    }

    /// Records that a log lost its records from offset `from` on. Records that reuse those offsets count as unread.
    pub fn on_records_lost(&mut self, log: usize, from: Offset) {
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        partition.processed.rewind(from);
        partition.committed.rewind(from);
        partition.delivered = partition.delivered.min(from);
        partition.lag.invalidate();
    }

    /// Records that a remote read for this `client.id` has failed, or has exceeded `timeout`.
    pub fn on_failed_remote_read(
        &mut self,
        log: usize,
        client_id: &str,
        timeout: Option<Duration>,
        model: &Model,
    ) {
        let owner = self.partitions.get(&log).and_then(|partition| self.owner(partition));
        if owner.is_some_and(|(host, _)| model.config().client_id(host) == client_id)
            && let Some(wait) = self.partitions.get_mut(&log).and_then(|one| one.processed.wait.as_mut())
        {
            wait.failed_remote_read = Some((model.now(), timeout));
        }
    }

    /// Forgets the partitions of deleted topics.
    pub fn on_topic_deleted(&mut self, model: &Model) {
        self.partitions.retain(|log, partition| {
            self.lag.update(&mut partition.lag, model.log(*log), model.now());
            !model.log(*log).is_deleted
        });
    }

    /// Processes an event of one of the reader's clients.
    pub fn observe(&mut self, event: u64, host: HostId, data: &HistoryEvent, model: &Model) -> Option<()> {
        match data {
            HistoryEvent::GroupAssigned { partitions, .. } => {
                let previous = self.assignments.insert(host, event).map(|event| (host, event));
                let since = self.without_partitions.remove(&host).unwrap_or(model.now());
                self.without_partitions.extend(partitions.is_empty().then_some((host, since)));
                for partition in partitions {
                    if let Some(one) = self.named(partition, model) {
                        one.assign((host, event), previous);
                    }
                }
            }
            HistoryEvent::GroupRevoked { .. } => _ = self.assignments.remove(&host),
            HistoryEvent::Stream(StreamEvent::Opened { task }) => _ = self.restoring.insert((host, *task)),
            HistoryEvent::Stream(StreamEvent::Running { task, .. }) => {
                self.restoring.remove(&(host, *task));
                self.running.insert((*task, host), model.client(host).started);
            }
            HistoryEvent::Stream(StreamEvent::Closed { task, is_clean }) => {
                self.restoring.remove(&(host, *task));
                self.running.remove(&(*task, host));
                self.lost_tasks.extend((!is_clean).then_some((host, model.client(host).started)));
            }
            HistoryEvent::LeftPaused { partition } => self.named(partition, model)?.is_left_paused = true,
            HistoryEvent::Referred { partition, replica } => {
                self.named(partition, model)?.read_replica = Some(*replica)
            }
            HistoryEvent::Polled { partition, records } => {
                self.delivered_at.insert(host, model.now());
                self.on_delivery(
                    host,
                    model.log_of(partition)?,
                    (records.first()?.0, records.last()?.0 + 1),
                    model,
                );
            }
            HistoryEvent::Processed { partition, offsets: (_, to) }
            | HistoryEvent::Positioned { partition, offset: to, reason: PositionReason::Sought }
                if !self.is_transactional =>
            {
                self.advance(StallKind::Processing, model.log_of(partition)?, *to, model)
            }
            HistoryEvent::Positioned {
                partition,
                offset,
                reason: PositionReason::Start | PositionReason::Reset | PositionReason::Committed,
            } => {
                self.named(partition, model)?.has_position = true;
                self.skip_to(model.log_of(partition)?, *offset, model)
            }
            HistoryEvent::RecordProcessed { partition, offset } => {
                let state = self.named(partition, model)?;
                if *offset >= state.processed.next {
                    state.has_new_record = true;
                    self.processed_at.insert(host, model.now());
                }
                self.advance(StallKind::Processing, model.log_of(partition)?, offset + 1, model)
            }
            HistoryEvent::ProcessingFailed { partition, offset, reaction: OnFailure::Skip } => {
                self.advance(StallKind::Processing, model.log_of(partition)?, offset + 1, model)
            }
            HistoryEvent::ProcessingFailed { partition, offset, .. } => {
                let state = self.named(partition, model)?;
                state.has_failed_again = state.failing.replace(*offset) == Some(*offset);
            }
            HistoryEvent::OffsetsCommitted { group, offsets } => {
                let coordinator = model.offsets_log(group).and_then(|log| model.leader_of(model.log(log)));
                self.last_coordinators.extend(coordinator.map(|broker| (host, broker)));
                let known = offsets.iter().filter_map(|(one, offset)| Some((model.log_of(one)?, *offset)));
                known.for_each(|(log, offset)| self.on_commit(log, offset, self.is_transactional, model));
            }
            _ => {}
        }
        Some(())
    }

    fn on_delivery(&mut self, host: HostId, log: usize, (from, to): (Offset, Offset), model: &Model) {
        let assignment = self.assignments.get(&host).map(|event| (host, *event));
        let Some(partition) = self.partition(log, model) else { return };
        // A member keeps the partitions of a re-created topic without a new assignment.
        partition.owner = partition.owner.or(assignment);
        (partition.is_redelivered, partition.is_left_paused) = (from < partition.delivered, false);
        (partition.delivered, partition.has_new_record) = (partition.delivered.max(to), false);
        let follower = partition
            .read_replica
            .and_then(|node| model.host_of(node))
            .filter(|host| model.is_running(*host));
        partition.source = follower.or_else(|| model.leader_of(model.log(log)));
        if !self.is_transactional && !self.processing_members.contains(&host) {
            self.advance(StallKind::Processing, log, to, model);
        }
    }

    /// Records that the reader continues at this offset and does not want the records below it.
    fn skip_to(&mut self, log: usize, offset: Offset, model: &Model) {
        self.on_commit(log, offset, true, model);
    }

    fn on_commit(&mut self, log: usize, offset: Offset, finishes_records: bool, model: &Model) {
        let Some(partition) = self.partition(log, model) else { return };
        partition.lag.committed = offset;
        self.advance(StallKind::Commit, log, offset, model);
        if finishes_records {
            self.advance(StallKind::Processing, log, offset, model);
        }
    }

    fn advance(&mut self, kind: StallKind, log: usize, to: Offset, model: &Model) {
        let Some(partition) = self.partition(log, model) else { return };
        let is_first = partition.processed.next == 0;
        if let Some(wait) =
            partition.cursor(kind).advance(to.min(model.log(log).committed.end()), model.log(log).start)
        {
            let is_joining = (is_first || !self.has_progressed) && model.now() - self.started < GRACE;
            self.has_progressed = true;
            if !is_joining {
                self.record((kind, true), log, &wait, model.now(), model);
            }
        }
        self.refresh(log, model);
    }

    /// Records a wait that ends at `to`. `is_resolved` is unset if it only ends with the run.
    fn record(
        &mut self,
        (kind, is_resolved): (StallKind, bool),
        log: usize,
        wait: &Wait,
        to: Instant,
        model: &Model,
    ) {
        // A member commits between two polls.
        let is_within_poll =
            kind == StallKind::Commit && is_resolved && wait.reason() == Some(&Reason::Processing);
        let time = to - wait.since;
        if time < MIN_STALL || is_within_poll || !self.stalls.note((kind, is_resolved), log, wait, to) {
            return;
        }
        let partition = &model.log(log).id.partition;
        let stall = Stall {
            kind,
            partition: partition.to_string(),
            other_partitions: 0,
            recurrences: 0,
            offset: reports::model::Offset(wait.offset),
            from_us: wait.since.0,
            to_us: to.0,
            is_resolved,
            reason: self.describe(wait, &partition.topic, time, model),
            suggestion: None,
        };
        let symptom = self.symptom(wait, &partition.topic, time, model);
        self.stalls.keep(stall, symptom, log, wait);
    }

    /// Returns the kind and the log of every wait.
    fn waits(&self) -> Vec<(StallKind, usize)> {
        let both = self.partitions.iter().flat_map(|(log, one)| {
            [(StallKind::Processing, *log, &one.processed), (StallKind::Commit, *log, &one.committed)]
        });
        both.filter(|(.., cursor)| cursor.wait.is_some()).map(|(kind, log, _)| (kind, log)).collect()
    }

    /// Returns a wait, or cancels it if its records were aborted, compacted or deleted.
    fn confirmed_wait(&mut self, kind: StallKind, index: usize, model: &Model) -> Option<&mut Wait> {
        let (log, partition) = (model.log(index), self.partitions.get_mut(&index)?);
        let end = if kind == StallKind::Commit { partition.processed.next } else { log.committed.end() };
        let cursor = partition.cursor(kind);
        let (from, is_deleted) = (cursor.next.max(log.start), cursor.wait.as_ref()?.offset < log.start);
        if from < end && log.first_readable(from, end, self.is_read_committed).is_some() {
            return self.partitions.get_mut(&index)?.cursor(kind).wait.as_mut();
        }
        cursor.next = cursor.next.max(end);
        let wait = cursor.wait.take().filter(|_| is_deleted)?;
        self.record((kind, true), index, &wait, model.now(), model);
        None
    }

    /// Attributes the time since the last sample to the condition that delays each partition, and measures
    /// the age of the oldest record that waits.
    pub fn sample(&mut self, elapsed: Duration, times: &CommitTimes, faults: &NetworkFaults, model: &Model) {
        let now = model.now();
        self.note_slow_poll(model);
        for (kind, log) in self.waits() {
            let reason = self.reason(kind, log, faults, model);
            let Some(wait) = self.confirmed_wait(kind, log, model) else { continue };
            if reason.as_ref().is_some_and(|reason| !reason.is_in_application()) {
                wait.blocked_at = Some(now);
            }
            wait.attribute(reason, elapsed.min(now - wait.since));
            let (mut reason, waited) = (wait.reason().cloned(), now - wait.since);
            let written = times.get(&log).and_then(|times| times.committed_by(wait.offset));
            let delay = now - written.unwrap_or(now).max(self.started);
            if kind == StallKind::Processing && delay > self.max_delay.0 {
                if reason == Some(Reason::Processing) && waited * 2 < delay && self.is_slow_stream(model) {
                    // The application commits regularly, so the delay is its backlog.
                    reason = Some(Reason::ProcessingRound);
                }
                let topic = &model.log(log).id.partition.topic;
                self.max_delay = (
                    delay,
                    reason.map(|reason| Subject { reader: self, topic, time: delay, model }.delay(&reason)),
                );
            }
        }
    }

    /// Returns whether this is an exactly-once stream application whose records take time.
    fn is_slow_stream(&self, model: &Model) -> bool {
        self.is_transactional
            && !self.processing_time.is_zero()
            && self.spec(model).is_some_and(|spec| spec.stream_commit_interval.is_some())
    }

    fn reason(&self, kind: StallKind, log: usize, faults: &NetworkFaults, model: &Model) -> Option<Reason> {
        Diagnosis { reader: self, partition: &self.partitions[&log], faults, model }.reason(kind)
    }

    fn note_slow_poll(&mut self, model: &Model) {
        let Some(spec) = self.spec(model) else { return };
        if let Some(slow) =
            model.overlong_poll(spec).or_else(|| model.slow_poll(spec)).filter(|slow| slow.repeats)
        {
            self.repeated_slow_poll = Some(slow.clone());
        }
    }

    /// Returns whether the partition's owner is now processing the delayed records. If the delay was in the
    /// application, the owner must have finished a new record recently.
    fn has_resumed(&self, log: usize, wait: &Wait, model: &Model) -> bool {
        let partition = &self.partitions[&log];
        let is_working = |(host, _)| model.is_running(host) && self.is_busy(host, model);
        let is_advancing =
            |(host, _)| self.processed_at.get(&host).is_some_and(|at| model.now() - *at < GRACE);
        let owner = self.owner(partition).filter(|owner| is_working(*owner));
        owner.is_some()
            && partition.delivered > wait.offset
            && partition.failing.is_none()
            && (owner.is_some_and(is_advancing) || !wait.reason().is_some_and(Reason::is_in_application))
    }

    /// Returns whether a fault or a rebalance that delayed a commit has ended so recently that the next commit is not
    /// due yet.
    fn is_commit_pending(&self, log: usize, wait: &Wait, faults: &NetworkFaults, model: &Model) -> bool {
        let current = self.reason(StallKind::Commit, log, faults, model);
        wait.blocked_at.is_some_and(|at| model.now() - at < self.commit_interval + GRACE)
            && current.is_none_or(|reason| matches!(reason, Reason::Redelivery | Reason::Processing))
    }

    /// Ends the run and writes the stalls, the delay and the lag to `group`. Returns their symptoms.
    pub fn finish(
        mut self,
        group: &mut Group,
        now: Instant,
        faults: &NetworkFaults,
        model: &Model,
    ) -> Vec<Symptom> {
        // A member that leaves the group during every poll never commits, although it may finish all records.
        let spec = self.spec(model);
        let is_looping = spec.and_then(|spec| model.slow_poll(spec)).is_some_and(|slow| slow.repeats)
            && self.partitions.values().any(|partition| partition.is_redelivered);
        let is_hung = spec.is_some_and(|spec| model.overlong_poll(spec).is_some());
        for (kind, log) in self.waits() {
            let Some(wait) = self.confirmed_wait(kind, log, model).cloned() else { continue };
            // The run may end while the last records are being processed.
            if is_looping || is_hung || now - wait.since > self.processing_time + GRACE / 2 {
                let has_resumed = match kind {
                    StallKind::Processing => self.has_resumed(log, &wait, model),
                    StallKind::Commit => self.is_commit_pending(log, &wait, faults, model),
                };
                let is_resolved = has_resumed && !is_looping && !is_hung;
                self.record((kind, is_resolved), log, &wait, now, model);
            }
        }
        (group.stalls, group.is_transactional) = (self.stalls.finish(), self.is_transactional);
        // Commits also stop during a processing stall, and between two automatic commits.
        let usual = group.longest_stall_us().saturating_add(micros(self.commit_interval + GRACE));
        group.stalls.retain(|stall| {
            stall.kind == StallKind::Processing
                || stall.duration_us() > usual
                || is_looping && !stall.is_resolved
        });
        (group.max_delay_us, group.max_delay_reason) =
            (micros(self.max_delay.0), self.max_delay.1.as_ref().map(|(text, _)| text.clone()));
        self.lag.sample_until(now);
        (group.max_lag, group.lag) = (self.lag.max, std::mem::take(&mut self.lag.samples));
        let unread = self.partitions.values().map(|partition| {
            let log = model.log(partition.log);
            let end = log.committed.end();
            log.readable_between(partition.lag.committed.max(log.start).min(end), end, self.is_read_committed)
        });
        group.final_lag = unread.sum();
        let committed = self.partitions.values().filter(|partition| partition.lag.committed > 0);
        let offsets =
            committed.map(|one| (model.log(one.log).committed.end() - one.lag.committed).max(0) as u64);
        group.final_lag_without_records =
            offsets.sum::<u64>().checked_sub(group.final_lag).filter(|count| *count > 0);
        self.symptoms(&self.stalls, self.max_delay.1.as_ref(), group)
    }
}
