//! What the members of one reader are doing, and the reasons for its stalls.

use broker::collections::{VecMap, VecSet};
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::time::{Duration, Instant};
use checks::measure::micros;
use checks::measure::readers::{self, GRACE, MIN_STALL, PlannedReader, Stalled};
use plan::history::{HistoryEvent, PositionReason, StreamEvent, UnansweredRequest};
use plan::trace::HostState;
use plan::{HostId, SlowPoll};
use reports::model::{Group, Stall, StallKind, WaitReason};
use scenarios::model::OnFailure;
use state::commit_times::CommitTimes;
use state::{GroupSpec, Model};
use streams::assignor::TaskId;

use super::condition::Condition;
use super::diagnosis::Diagnosis;
use super::stalls::Stalls;
use super::text::Subject;
use super::wait::Wait;
use crate::Overload;

/// The state of a reader in one partition.
#[derive(Debug, Clone, Default)]
pub(super) struct Partition {
    pub log: usize,
    /// The last wait of each kind, which may have ended.
    waits: VecMap<StallKind, Wait>,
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

    /// Returns what is known about a wait.
    pub fn wait(&self, kind: StallKind, wait: readers::Wait) -> Option<&Wait> {
        self.waits.get(&kind).filter(|known| (known.since, known.offset) == (wait.since, wait.offset))
    }

    fn wait_mut(&mut self, kind: StallKind, wait: readers::Wait) -> &mut Wait {
        if self.wait(kind, wait).is_none() {
            self.waits.remove(&kind);
        }
        self.waits.entry(kind).or_insert_with(|| Wait::new(wait.since, wait.offset))
    }

    /// Records an assignment. `previous` is that member's assignment before it, unless the member gave it up.
    fn assign(&mut self, owner: (HostId, u64), previous: Option<(HostId, u64)>, wait: Option<readers::Wait>) {
        let is_new = self.owner != previous || previous.is_none();
        self.has_position &= !is_new;
        if is_new && let Some(wait) = wait {
            self.wait_mut(StallKind::Processing, wait).reassignments += 1;
        }
        (self.owner, self.source, self.abandoned_at) = (Some(owner), None, None);
    }
}

/// A consumer group, or a consumer without a group, from the start of its first process.
#[derive(Debug, Clone, Default)]
pub(super) struct Reader {
    pub planned: PlannedReader,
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
    stalls: Stalls,
    max_delay: (Duration, Option<(WaitReason, String)>),
}

impl Reader {
    pub fn new(planned: PlannedReader) -> Reader {
        Reader { planned, ..Reader::default() }
    }

    fn partition(&mut self, log: usize) -> &mut Partition {
        self.partitions.entry(log).or_insert_with(|| Partition { log, ..Partition::default() })
    }

    fn named(&mut self, partition: &TopicPartition, model: &Model) -> Option<&mut Partition> {
        Some(self.partition(model.log_of(partition)?))
    }

    fn wait(&mut self, stall: &Stalled) -> &mut Wait {
        self.partition(stall.log).wait_mut(stall.kind, stall.wait)
    }

    /// Records that a log lost its records from offset `from` on. Records that reuse those offsets are new.
    pub fn on_records_lost(&mut self, log: usize, from: Offset) {
        let partition = self.partition(log);
        partition.delivered = partition.delivered.min(from);
    }

    /// Returns whether a member may still be processing its last poll.
    pub fn is_busy(&self, host: HostId, model: &Model) -> bool {
        self.delivered_at.get(&host).is_some_and(|at| model.now() - *at < self.planned.processing_time)
    }

    /// Returns the settings of the reader's group, if it is one.
    pub fn spec<'a>(&self, model: &'a Model) -> Option<&'a GroupSpec> {
        model.config().groups.get(self.planned.group.as_ref()?)
    }

    /// Returns another thread of a stream instance that still runs the task that reads a partition.
    pub fn lock_holder(&self, host: HostId, input: &TopicPartition, model: &Model) -> Option<HostId> {
        self.restored_changelogs(host, input, model)?;
        let task = model.config().streams.get(self.planned.group.as_ref()?)?.task_of(input)?;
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
        let topology = &model.config().streams.get(self.planned.group.as_ref()?)?.topology;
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
        if !is_restoring {
            return None;
        }
        Some(stores.iter().filter_map(changelog).collect())
    }

    /// Returns whether the group has not noticed a partition that was added: no member has ever been assigned it,
    /// although every running member has an assignment, and its metadata may not have been refreshed yet.
    pub fn is_undiscovered(&self, partition: &Partition, wait: Option<readers::Wait>, model: &Model) -> bool {
        let topic = &model.log(partition.log).id.partition.topic;
        let mut running = self.planned.hosts.iter().filter(|host| model.is_running(**host));
        let waited = wait.map_or(Duration::ZERO, |wait| model.now() - wait.since);
        partition.owner.is_none()
            && (model.config().grown_topics().any(|grown| *grown == **topic) || model.is_auto_created(topic))
            && self.spec(model).is_some_and(|spec| waited < spec.partition_discovery_time)
            && running.clone().next().is_some()
            && running.all(|host| self.assignments.contains_key(host))
    }

    /// Returns the client that owns a partition, and the event at which it became the owner.
    pub fn owner(&self, partition: &Partition) -> Option<(HostId, u64)> {
        match self.planned.group {
            Some(_) => partition.owner.filter(|(host, event)| self.assignments.get(host) == Some(event)),
            None => Some((self.planned.hosts[0], u64::MAX)),
        }
    }

    /// Records that a member's process has started again.
    pub fn on_restart(&mut self, host: HostId, now: Instant) {
        let assignment = self.assignments.get(&host).map(|event| (host, *event));
        let owned = self
            .partitions
            .values_mut()
            .filter(|partition| assignment.is_some() && partition.owner == assignment);
        for partition in owned {
            partition.abandoned_at = Some(now);
        }
    }

    /// Returns the member whose previous process still has the partition at the coordinator.
    pub fn dead_owner(&self, partition: &Partition) -> Option<HostId> {
        let is_in_session = partition.abandoned_at > self.session_expired_at;
        if is_in_session { partition.owner.map(|(host, _)| host) } else { None }
    }

    /// Returns the static member that has stopped and for which the coordinator keeps the partition.
    pub fn absent_static_owner(&self, partition: &Partition, model: &Model) -> Option<HostId> {
        let (host, _) = partition.owner?;
        if !self.spec(model).is_some_and(|spec| spec.is_static) {
            return None;
        }
        if model.cluster().state(host) == HostState::Down && !self.has_session_expired(model) {
            Some(host)
        } else {
            None
        }
    }

    /// Returns a member that cannot take part in a rebalance, because it has been processing one poll for a while.
    pub fn awaited_member(&self, model: &Model) -> Option<HostId> {
        self.planned.processing_members.iter().copied().find(|host| {
            model.is_running(*host)
                && model.client(*host).is_processing
                && self.assignments.contains_key(host)
                && self.is_busy(*host, model)
                && self.delivered_at.get(host).is_some_and(|at| model.now() - *at >= MIN_STALL)
                && !model.config().plan.processes_in_background(*host)
        })
    }

    /// Returns the number of running members with an empty assignment, if there are any, and of all running members.
    /// Only members that take time to process records count.
    pub fn idle_members(&self, model: &Model) -> Option<(usize, usize)> {
        let is_member = |host: &&HostId| model.is_running(**host) && self.assignments.contains_key(*host);
        let members = || self.planned.processing_members.iter().filter(is_member);
        // A cooperative rebalance leaves a new member without partitions for a while.
        let is_idle =
            |host| self.without_partitions.get(host).is_some_and(|since| model.now() - *since >= GRACE * 2);
        let idle = members().filter(|host| is_idle(*host)).count();
        if idle == 0 {
            return None;
        }
        Some((idle, members().count()))
    }

    /// Returns whether the coordinator has removed a member just now, because its session had expired.
    pub fn has_session_expired(&self, model: &Model) -> bool {
        self.session_expired_at.is_some_and(|at| model.now() - at < GRACE)
    }

    /// Records that a remote read for this `client.id` has failed, or has exceeded `timeout`.
    pub fn on_failed_remote_read(
        &mut self,
        log: usize,
        client_id: &str,
        timeout: Option<Duration>,
        progress: &readers::MeasuredReader,
        model: &Model,
    ) {
        let owner = self.partitions.get(&log).and_then(|partition| self.owner(partition));
        if owner.is_some_and(|(host, _)| model.config().client_id(host) == client_id)
            && let Some(wait) = progress.processed(log).wait
        {
            self.partition(log).wait_mut(StallKind::Processing, wait).failed_remote_read =
                Some((model.now(), timeout));
        }
    }

    /// Attributes the current waits of a member to a request that it has waited for.
    pub fn on_unanswered(
        &mut self,
        host: HostId,
        request: &UnansweredRequest,
        progress: &readers::MeasuredReader,
        model: &Model,
    ) {
        let observed = Condition::unanswered(host, request, self.spec(model), model);
        for stall in progress.waits(model.now()) {
            let owner = self.partitions.get(&stall.log).and_then(|partition| self.owner(partition));
            let is_affected = match observed.reason {
                WaitReason::LostJoin => true,
                WaitReason::LostFetch if stall.kind == StallKind::Commit => false,
                _ => owner.is_none_or(|(owner, _)| owner == host),
            };
            if is_affected {
                self.wait(&stall).reattribute(&observed, request.waited);
            }
        }
    }

    /// Returns the capacity of the reader's group, if it is too low.
    pub fn overload(&self, model: &Model) -> Option<Overload> {
        Overload::of(&model.config().plan, self.planned.group.as_ref()?)
    }

    /// Processes an event of one of the reader's clients.
    pub fn observe(
        &mut self,
        event: u64,
        host: HostId,
        data: &HistoryEvent,
        progress: &readers::MeasuredReader,
        model: &Model,
    ) -> Option<()> {
        match data {
            HistoryEvent::GroupAssigned { partitions, .. } => {
                let previous = self.assignments.insert(host, event).map(|event| (host, event));
                let since = self.without_partitions.remove(&host).unwrap_or(model.now());
                if partitions.is_empty() {
                    self.without_partitions.insert(host, since);
                }
                for partition in partitions {
                    if let Some(state) = self.named(partition, model) {
                        state.assign((host, event), previous, progress.processed(state.log).wait);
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
                if !is_clean {
                    self.lost_tasks.insert(host, model.client(host).started);
                }
            }
            HistoryEvent::LeftPaused { partition } => self.named(partition, model)?.is_left_paused = true,
            HistoryEvent::Referred { partition, replica } => {
                self.named(partition, model)?.read_replica = Some(*replica)
            }
            HistoryEvent::Polled { partition, records, .. } => {
                self.delivered_at.insert(host, model.now());
                self.on_delivery(
                    host,
                    model.log_of(partition)?,
                    (records.first()?.0, records.last()?.0 + 1),
                    model,
                );
            }
            HistoryEvent::Positioned {
                partition,
                reason: PositionReason::Start | PositionReason::Reset | PositionReason::Committed,
                ..
            } => {
                self.named(partition, model)?.has_position = true;
            }
            HistoryEvent::RecordProcessed { partition, offset } => {
                let state = self.named(partition, model)?;
                if *offset >= progress.processed(state.log).next {
                    state.has_new_record = true;
                    self.processed_at.insert(host, model.now());
                }
            }
            HistoryEvent::ProcessingFailed { reaction: OnFailure::Skip, .. } => {}
            HistoryEvent::ProcessingFailed { partition, offset, .. } => {
                let state = self.named(partition, model)?;
                state.has_failed_again = state.failing.replace(*offset) == Some(*offset);
            }
            HistoryEvent::OffsetsCommitted { group, .. } => {
                let coordinator = model.offsets_log(group).and_then(|log| model.leader_of(model.log(log)));
                self.last_coordinators.extend(coordinator.map(|broker| (host, broker)));
            }
            _ => {}
        }
        Some(())
    }

    fn on_delivery(&mut self, host: HostId, log: usize, (from, to): (Offset, Offset), model: &Model) {
        let assignment = self.assignments.get(&host).map(|event| (host, *event));
        let partition = self.partition(log);
        // A member keeps the partitions of a re-created topic without a new assignment.
        partition.owner = partition.owner.or(assignment);
        (partition.is_redelivered, partition.is_left_paused) = (from < partition.delivered, false);
        (partition.delivered, partition.has_new_record) = (partition.delivered.max(to), false);
        let follower = partition
            .read_replica
            .and_then(|node| model.host_of(node))
            .filter(|host| model.is_running(*host));
        partition.source = follower.or_else(|| model.leader_of(model.log(log)));
    }

    /// Records a stall. `is_resolved` is unset if it only ends with the run.
    pub fn record(&mut self, stall: &Stalled, is_resolved: bool, model: &Model) {
        let (Stalled { kind, log, to, .. }, wait) = (*stall, &self.wait(stall).clone());
        // A member commits between two polls.
        let is_within_poll =
            kind == StallKind::Commit && is_resolved && wait.kind() == Some(WaitReason::Processing);
        let time = to - wait.since;
        if time < MIN_STALL || is_within_poll || !self.stalls.note((kind, is_resolved), log, wait, to) {
            return;
        }
        let partition = &model.log(log).id.partition;
        let stall = Stall {
            reason: self.describe(wait, &partition.topic, time, model),
            wait: wait.kind(),
            awaited_topic: wait
                .reason()
                .and_then(|own| own.log)
                .map(|log| model.log(log).id.partition.topic.to_string()),
            ..stall.reported(is_resolved, model)
        };
        self.stalls.keep(stall, log, wait);
    }

    /// Attributes the time since the last sample to the condition that delays each partition, and measures
    /// the age of the oldest record that waits.
    pub fn sample(
        &mut self,
        progress: &readers::MeasuredReader,
        elapsed: Duration,
        times: &CommitTimes,
        model: &Model,
    ) {
        let now = model.now();
        self.note_slow_poll(model);
        for stall @ Stalled { kind, log, .. } in progress.waits(now) {
            let reason = self.reason(progress, &stall, model);
            let wait = self.wait(&stall);
            if reason.as_ref().is_some_and(|reason| !reason.is_in_application()) {
                wait.blocked_at = Some(now);
            }
            wait.attribute(reason, elapsed.min(now - wait.since));
            let (mut reason, waited) = (wait.reason().cloned(), now - wait.since);
            let written = times.get(&log).and_then(|times| times.committed_by(wait.offset));
            let delay = now - written.unwrap_or(now).max(progress.started);
            if kind == StallKind::Processing && delay > self.max_delay.0 {
                // The end of a backlog has waited longest, although it no longer reaches the limit.
                if matches!(self.max_delay.1, Some((WaitReason::LockLimit, _)))
                    && reason == Some(WaitReason::Acquired.into())
                {
                    self.max_delay.0 = delay;
                    continue;
                }
                if reason == Some(WaitReason::Processing.into())
                    && waited * 2 < delay
                    && self.is_slow_stream(model)
                {
                    // The application commits regularly, so the delay is its backlog.
                    reason = Some(WaitReason::ProcessingRound.into());
                }
                let topic = &model.log(log).id.partition.topic;
                self.max_delay = (
                    delay,
                    reason.map(|own| {
                        (own.reason, Subject { reader: self, topic, time: delay, model }.delay(&own))
                    }),
                );
            }
        }
    }

    /// Returns whether this is an exactly-once stream application whose records take time.
    fn is_slow_stream(&self, model: &Model) -> bool {
        self.planned.is_transactional
            && !self.planned.processing_time.is_zero()
            && self.spec(model).is_some_and(|spec| spec.stream_commit_interval.is_some())
    }

    fn reason(
        &mut self,
        progress: &readers::MeasuredReader,
        stall: &Stalled,
        model: &Model,
    ) -> Option<Condition> {
        let log = self.partition(stall.log).log;
        let (partition, processed) = (&self.partitions[&log], progress.processed(log));
        Diagnosis { reader: self, partition, processed, model }.reason(stall.kind)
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
            && (owner.is_some_and(is_advancing) || !wait.reason().is_some_and(Condition::is_in_application))
    }

    /// Returns whether a fault or a rebalance that delayed a commit has ended so recently that the next commit is not
    /// due yet.
    fn is_commit_pending(&self, wait: &Wait, current: Option<Condition>, model: &Model) -> bool {
        wait.blocked_at.is_some_and(|at| model.now() - at < self.planned.commit_interval + GRACE)
            && current.is_none_or(|own| matches!(own.reason, WaitReason::Redelivery | WaitReason::Processing))
    }

    /// Ends the run and writes the stalls, the delay and the lag to `group`.
    pub fn finish(
        mut self,
        progress: &readers::MeasuredReader,
        group: &mut Group,
        now: Instant,
        model: &Model,
    ) {
        // A member that leaves the group during every poll never commits, although it may finish all records.
        let spec = self.spec(model);
        let is_looping = spec.and_then(|spec| model.slow_poll(spec)).is_some_and(|slow| slow.repeats)
            && self
                .partitions
                .values()
                .any(|partition| partition.is_redelivered && !model.log(partition.log).is_deleted);
        let is_hung = spec.is_some_and(|spec| model.overlong_poll(spec).is_some());
        for stall in &progress.ended {
            self.record(stall, true, model);
        }
        for stall @ Stalled { kind, log, .. } in progress.waits(now) {
            let (wait, reason) = (self.wait(&stall).clone(), self.reason(progress, &stall, model));
            // The run may end while the last records are being processed.
            if is_looping || is_hung || now - wait.since > self.planned.processing_time + GRACE / 2 {
                let has_resumed = match kind {
                    StallKind::Processing => self.has_resumed(log, &wait, model),
                    StallKind::Commit => self.is_commit_pending(&wait, reason, model),
                };
                let is_resolved = has_resumed && !is_looping && !is_hung;
                self.record(&stall, is_resolved, model);
            }
        }
        (group.stalls, group.is_transactional) = (self.stalls.finish(), self.planned.is_transactional);
        // Commits also stop during a processing stall, and between two automatic commits.
        let usual = group.longest_stall_us().saturating_add(micros(self.planned.commit_interval + GRACE));
        group.stalls.retain(|stall| {
            stall.kind == StallKind::Processing
                || stall.duration_us() > usual
                || is_looping && !stall.is_resolved
        });
        group.is_overloaded = self.overload(model).is_some_and(|overload| overload.is_lasting);
        group.max_delay_us = micros(self.max_delay.0);
        (group.max_delay_wait, group.max_delay_reason) = self.max_delay.1.unzip();
        (group.max_lag, group.lag) = (progress.lag.max, progress.lag.samples.clone());
        let unread = progress.positions.iter().map(|(log, position)| {
            let log = model.log(*log);
            let end = log.committed.end();
            log.readable_between(
                position.lag.committed.max(log.start).min(end),
                end,
                self.planned.is_read_committed,
            )
        });
        group.final_lag = unread.sum();
        let committed = progress.positions.iter().filter(|(_, position)| position.lag.committed > 0);
        let offsets = committed
            .map(|(log, position)| (model.log(*log).committed.end() - position.lag.committed).max(0) as u64);
        group.final_lag_without_records =
            offsets.sum::<u64>().checked_sub(group.final_lag).filter(|count| *count > 0);
    }
}
