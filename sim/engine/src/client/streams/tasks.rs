//! The tasks of a thread (`TaskManager`).
//!
//! ```text
//!  Unassigned ◀──▶ Standby ──▶ Restoring ──▶ Running ──▶ Unassigned (checkpointed, or reloaded from disk if lost)
//! ```

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::defects::Defect;
use broker::ids::{Offset, TopicPartition};
use broker::io::{Disk, Input};
use broker::time::{Duration, Instant};
use plan::history::{BlockingCall, HistoryEvent, StoreRole, StreamEvent};
use streams::assignor::{RUNNING, TaskId};
use streams::format::Codec;
use streams::{GlobalStores, Position, Task, TopicId, Value};

use super::Application;
use super::assignment::Assignment;
use super::changelogs::ChangelogReader;
use super::collector::RecordCollector;
use super::directory::StateDirectory;
use super::inputs::{self, Delivery, OffsetAndEpoch, RecordQueue};
use super::instance::Shared;
use super::state::{Offsets, TaskState};
use super::timer::TaskTimer;
use crate::client::GroupConsumer;
use crate::host::Outputs;

/// The minimum interval between two reports of the contents of a store that follows its topic. Source: ours.
pub(super) const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The time between two attempts to lock a task's state.
///
/// Differs from Kafka: the time between two attempts to lock a task's state is constant. In Kafka it grows to
/// 10 s (`TaskManager.BackoffRecord`).
const LOCK_BACKOFF: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq)]
enum Role {
    /// Not assigned to this thread. Its state goes back to the state directory.
    Unassigned,
    Standby {
        report_at: Instant,
    },
    Restoring {
        restored: u64,
    },
    Running,
}

pub(super) struct LocalTask {
    id: TaskId,
    role: Role,
    /// Whether the thread has locked the task's state. Until then `state` is empty, and nothing is restored.
    has_lock: bool,
    pub state: TaskState,
    queues: Vec<RecordQueue>,
    timer: TaskTimer,
    /// Set while the task runs in an application that is queried.
    last_commit: Option<LastCommit>,
}

/// The changelog offsets of a task at its last commit, and the keys that it has written since.
struct LastCommit {
    offsets: Offsets,
    written_since: BTreeSet<(TopicId, Value)>,
}

pub(super) struct TaskManager {
    application: Arc<Application>,
    all: VecMap<TaskId, LocalTask>,
    pub changelogs: ChangelogReader,
    /// Whether this Streams instance awaits the application's first assignment. The tasks of that assignment start
    /// with `[data] task_state` already restored.
    is_initial: bool,
    /// The time of the next step in restoring `[data] task_state`. Steps are one second apart.
    pub restore_at: Option<Instant>,
    /// The time of the next attempt to lock the state of a task.
    pub lock_at: Option<Instant>,
}

pub(super) fn record_event(event: StreamEvent, out: &mut Outputs) {
    out.history.push(HistoryEvent::Stream(event));
}

impl TaskManager {
    /// Creates a manager without tasks. `is_initial`: this is the first start of the instance.
    pub fn new(application: Arc<Application>, changelogs: ChangelogReader, is_initial: bool) -> TaskManager {
        TaskManager {
            application,
            all: VecMap::new(),
            changelogs,
            is_initial,
            restore_at: None,
            lock_at: None,
        }
    }

    /// Returns the sum of changelog offsets of each task that no other thread has; `RUNNING` for a running task.
    pub fn progress(&self, directory: &StateDirectory) -> Vec<(TaskId, i64)> {
        let sum =
            |task: &LocalTask| if task.role == Role::Running { RUNNING } else { task.state.offset_sum() };
        let locked = self.all.values().filter(|task| task.has_lock).map(|task| (task.id, sum(task)));
        directory.offset_sums().chain(locked).collect::<VecMap<_, _>>().into_iter().collect()
    }

    /// Returns an active or standby task.
    pub fn get(&self, task: TaskId) -> Option<&LocalTask> {
        self.all.get(&task)
    }

    /// Returns the active and standby tasks.
    pub fn assigned(&self) -> impl Iterator<Item = TaskId> {
        self.all.keys().copied()
    }

    /// Returns whether no active task is waiting or restoring.
    pub fn are_all_running(&self) -> bool {
        !self.all.values().any(|task| matches!(task.role, Role::Restoring { .. }))
    }

    /// Returns the active tasks.
    pub fn active(&self) -> impl Iterator<Item = TaskId> {
        self.all.values().filter(|task| task.is_active()).map(|task| task.id)
    }

    /// Returns whether an assignment revokes an active task.
    pub fn loses_any(&self, assignment: &Assignment) -> bool {
        self.active().any(|task| !assignment.active.contains(&task))
    }

    /// Applies an assignment. The work of the revoked tasks must already be committed.
    pub fn assign(
        &mut self,
        assignment: &Assignment,
        partitions: &VecSet<TopicPartition>,
        shared: &mut Shared<'_>,
        out: &mut Outputs,
    ) {
        for &id in assignment.active.iter().chain(&assignment.standby) {
            if !self.all.contains_key(&id) {
                let state = shared.directory.lock(&self.application, id, shared.disk);
                self.all.insert(id, LocalTask::new(id, state));
            }
        }
        self.place_declared_state(assignment);
        let application = &*self.application;
        for (&task, local) in &mut self.all {
            if !assignment.active.contains(&task) {
                if local.is_active() {
                    local.close(application);
                    record_event(StreamEvent::Closed { task, is_clean: true }, out);
                }
                let role = if assignment.standby.contains(&task) {
                    Role::Standby { report_at: Instant::ZERO }
                } else {
                    Role::Unassigned
                };
                local.set_role(role, application, &mut self.changelogs);
                continue;
            }
            if !local.is_active() {
                local.begin(Role::Restoring { restored: 0 }, application, &mut self.changelogs);
                record_event(StreamEvent::Opened { task }, out);
                if !local.has_lock {
                    record_event(StreamEvent::Locked { task }, out);
                }
            }
            for (topic, partition) in
                application.sources(task).filter(|(_, source)| partitions.contains(source))
            {
                if local.queues.iter().all(|queue| queue.topic != topic) {
                    local.queues.push(RecordQueue {
                        topic,
                        partition,
                        waiting: VecDeque::new(),
                        uncommitted: None,
                    });
                }
            }
        }
        self.release_unassigned(shared);
    }

    /// Marks `[data] task_state` as restored for the tasks of the first assignment, because it exists before the
    /// run.
    fn place_declared_state(&mut self, assignment: &Assignment) {
        if !self.is_initial {
            return;
        }
        for id in assignment.active.iter().chain(&assignment.standby) {
            self.is_initial = false;
            if let Some(task) = self.all.get_mut(id).filter(|task| task.state.missing_bytes > 0) {
                task.state.missing_bytes = 0;
                task.state.checkpoint(true);
            }
        }
    }

    /// Restores declared state once a second. The tasks share the rate, and standbys wait until the active
    /// tasks are restored (`StoreChangelogReader`).
    pub fn restore_declared_state(&mut self, now: Instant, out: &mut Outputs) {
        let lacking = self
            .all
            .values_mut()
            .filter(|task| task.role != Role::Unassigned && task.state.missing_bytes > 0);
        let (active, standby): (Vec<_>, Vec<_>) = lacking.partition(|task| task.is_active());
        let tasks = if active.is_empty() { standby } else { active };
        let is_due = self.restore_at.take_if(|at| *at <= now).is_some();
        if tasks.is_empty() {
            return;
        }
        self.restore_at.get_or_insert(now + Duration::from_secs(1));
        let share = self.application.data.restore_rate.div_ceil(tasks.len() as u64);
        if is_due {
            for task in tasks {
                if task.is_active() {
                    record_event(
                        StreamEvent::Restoring { task: task.id, bytes: task.state.missing_bytes },
                        out,
                    );
                }
                task.state.missing_bytes = task.state.missing_bytes.saturating_sub(share);
                task.state.checkpoint(true);
            }
        }
    }

    /// Closes all active tasks without committing (`handleLostAll`).
    pub fn handle_lost_all(&mut self, shared: &mut Shared<'_>, out: &mut Outputs) {
        let application = &*self.application;
        for task in self.all.values_mut().filter(|task| task.is_active()) {
            task.set_role(Role::Unassigned, application, &mut self.changelogs);
            if task.has_lock {
                if application.defects.has(Defect::MigratedStoreKept) {
                    task.state.checkpoint(true);
                }
                task.state.save(shared.disk);
                task.state = TaskState::load(application, task.id, shared.disk);
            }
            record_event(StreamEvent::Closed { task: task.id, is_clean: false }, out);
        }
        self.release_unassigned(shared);
    }

    /// Removes the tasks that are no longer assigned, and unlocks their state.
    fn release_unassigned(&mut self, shared: &mut Shared<'_>) {
        self.all.retain(|id, task| {
            if task.role == Role::Unassigned && task.has_lock {
                shared.directory.unlock(*id, std::mem::take(&mut task.state), shared.disk);
            }
            task.role != Role::Unassigned
        });
    }

    /// Tries again to lock the state of the tasks that another thread had, once the backoff has passed.
    pub fn retry_locks(&mut self, now: Instant, shared: &mut Shared<'_>) {
        let application = &*self.application;
        let is_due = self.lock_at.take_if(|at| *at <= now).is_some();
        for task in self.all.values_mut().filter(|task| !task.has_lock) {
            let state = if is_due { shared.directory.lock(application, task.id, shared.disk) } else { None };
            let Some(state) = state else {
                self.lock_at.get_or_insert(now + LOCK_BACKOFF);
                continue;
            };
            let role = std::mem::replace(&mut task.role, Role::Unassigned);
            task.state = state;
            task.has_lock = true;
            task.begin(role, application, &mut self.changelogs);
        }
    }

    /// Closes all active tasks without committing, and opens them again (`closeDirtyAndRevive`).
    pub fn revive_all(&mut self, shared: &mut Shared<'_>, out: &mut Outputs) {
        let standbys = self.all.values().filter(|task| matches!(task.role, Role::Standby { .. }));
        let standby = standbys.map(|task| task.id).collect();
        let same = Assignment { active: self.active().collect(), standby, ..Assignment::default() };
        let queues = self.all.values().flat_map(|task| &task.queues);
        let partitions = queues.map(|queue| queue.partition.clone()).collect();
        self.handle_lost_all(shared, out);
        self.assign(&same, &partitions, shared, out);
    }

    /// Times the calls that active tasks need in order to start. Returns a task that has been timing out for
    /// `task.timeout.ms`, and its call. `init_timeout` is set while they wait for `initTransactions`.
    pub fn time_starts(
        &mut self,
        init_timeout: Option<Duration>,
        consumer: &GroupConsumer,
        now: Instant,
        out: &mut Outputs,
    ) -> Option<(TaskId, BlockingCall)> {
        let application = &*self.application;
        let ends = &self.changelogs.ends;
        let api_timeout = application.config.api_timeout;
        self.all.values_mut().find_map(|task| {
            let call = if !task.is_active() {
                None
            } else if let Some(timeout) = init_timeout {
                Some((BlockingCall::InitTransactions, timeout))
            } else {
                match task.role {
                    Role::Running => {
                        if task.awaits_offsets(consumer) {
                            Some((BlockingCall::CommittedOffsets, api_timeout))
                        } else {
                            None
                        }
                    }
                    _ => {
                        if application
                            .changelogs(task.id)
                            .any(|(_, changelog)| ends.get(&changelog).is_none())
                        {
                            Some((BlockingCall::EndOffsets, api_timeout))
                        } else {
                            None
                        }
                    }
                }
            };
            let call = task.timer.wait_for(call, now)?;
            if task.time_out(call, application, now, out) { Some((task.id, call)) } else { None }
        })
    }

    /// Records that an offset commit has timed out. Returns a task that has been timing out for
    /// `task.timeout.ms`.
    pub fn time_out_commit(&mut self, now: Instant, out: &mut Outputs) -> Option<TaskId> {
        let has_work = |task: &&mut LocalTask| task.queues.iter().any(|queue| queue.uncommitted.is_some());
        let mut committing = self.all.values_mut().filter(has_work);
        committing.find_map(|task| {
            if task.time_out(BlockingCall::Commit, &self.application, now, out) {
                Some(task.id)
            } else {
                None
            }
        })
    }

    /// Returns when the next call that a task needs in order to start times out.
    pub fn next_timeout(&self) -> Option<Instant> {
        self.all.values().filter_map(|task| Some(task.timer.awaited?.1)).min()
    }

    /// Handles one input for the restore consumer, which runs even while the thread is blocked
    /// (`DefaultStateUpdater`).
    pub fn restore(&mut self, now: Instant, input: &Input, disk: &mut dyn Disk, out: &mut Outputs) {
        let application = &*self.application;
        let (mut read, moved) = self.changelogs.step(now, input, out);
        for (task, store) in moved.iter().filter_map(|changelog| application.task_of(changelog)) {
            if let Some(local) = self.all.get_mut(&task).filter(|local| local.state.offset(store) > 0) {
                local.revive(application, &mut self.changelogs, disk);
                record_event(StreamEvent::Corrupted { task }, out);
                read.retain(|(changelog, _)| application.task_of(changelog).is_none_or(|(id, _)| id != task));
            }
        }
        for (changelog, rows) in read {
            let Some((task, store)) = application.task_of(&changelog) else { continue };
            let Some(local) = self.all.get_mut(&task) else { continue };
            for (_, row) in rows.iter() {
                local.state.restore(application, store, row);
            }
            local.state.offsets.extend(rows.last().map(|((next, _), _)| (store, *next)));
            local.state.checkpoint(true);
            match &mut local.role {
                Role::Restoring { restored } => *restored += rows.len() as u64,
                Role::Standby { report_at } if *report_at <= now => {
                    *report_at = now + REPORT_INTERVAL;
                    local.record_store_digests(application, out);
                }
                _ => {}
            }
        }
    }

    /// Starts the tasks that are fully restored, and pauses partitions whose task is not running or whose
    /// buffer is full.
    pub fn resume(&mut self, consumer: &mut GroupConsumer, out: &mut Outputs) {
        let application = &*self.application;
        for task in self.all.values_mut() {
            let reached = |(store, changelog): (_, TopicPartition)| {
                let (end, by) = self.changelogs.ends.get(&changelog)?;
                let is_read = self.changelogs.position(store, changelog.partition)? >= end;
                if is_read { Some(StreamEvent::RestoredTo { changelog, end, by }) } else { None }
            };
            if let Role::Restoring { restored } = task.role
                && task.state.missing_bytes == 0
                && let Some(ends) = application.changelogs(task.id).map(reached).collect::<Option<Vec<_>>>()
            {
                for end in ends {
                    record_event(end, out);
                }
                task.set_role(Role::Running, application, &mut self.changelogs);
                record_event(StreamEvent::Running { task: task.id, restored }, out);
                task.record_store_digests(application, out);
                task.state.is_restored_only = false;
                task.note_commit(application);
                task.state.checkpoint(
                    !application.config.is_exactly_once
                        || application.defects.has(Defect::CheckpointWhileRunning),
                );
            }
            for queue in &task.queues {
                let is_full = queue.waiting.len() > application.config.buffered_records;
                consumer.pause(&queue.partition, task.role != Role::Running || is_full);
            }
        }
    }

    /// Buffers polled records for their task.
    pub fn add(&mut self, (partition, records): Delivery) {
        if let Some(queue) =
            self.all.values_mut().flat_map(|task| &mut task.queues).find(|queue| queue.partition == partition)
        {
            let codec = &self.application.topology.topics[queue.topic].codec;
            queue.waiting.extend(records.iter().map(|(position, raw)| (*position, codec.decode(raw))));
        }
    }

    /// Processes all available records and returns whether there were any.
    pub fn process_all(
        &mut self,
        consumer: &GroupConsumer,
        global_stores: &GlobalStores,
        collector: &mut RecordCollector,
        now: Instant,
    ) -> bool {
        let mut has_worked = false;
        for task in self.all.values_mut().filter(|task| task.role == Role::Running) {
            while task.process_next(&self.application, consumer, global_stores, now).is_some() {
                has_worked = true;
            }
            task.emit(&self.application, collector);
        }
        has_worked
    }

    /// Processes the next record of a task, if it has one, and returns its topic and position. The output waits for
    /// [`TaskManager::emit`].
    pub fn process_next(
        &mut self,
        task: TaskId,
        consumer: &GroupConsumer,
        global_stores: &GlobalStores,
        now: Instant,
    ) -> Option<(TopicId, Position)> {
        let local = self.all.get_mut(&task).filter(|local| local.role == Role::Running)?;
        local.process_next(&self.application, consumer, global_stores, now)
    }

    /// Passes the output of all tasks to the collector.
    pub fn emit(&mut self, collector: &mut RecordCollector) {
        for task in self.all.values_mut() {
            task.emit(&self.application, collector);
        }
    }

    /// Flushes the store caches.
    pub fn flush(&mut self, collector: &mut RecordCollector, now: Instant) {
        for task in self.all.values_mut().filter(|task| task.role == Role::Running) {
            task.state.task.flush(&self.application.topology, now.as_unix_ms());
            task.emit(&self.application, collector);
        }
    }

    /// Records that writes to a partition are acknowledged up to `end`, which advances a changelog offset.
    pub fn acknowledged(&mut self, partition: &TopicPartition, end: Offset) {
        if let Some((task, store)) = self.application.task_of(partition)
            && self.application.topology.topics[store].codec == Codec::Changelog
            && let Some(local) = self.all.get_mut(&task).filter(|local| local.role == Role::Running)
        {
            local.state.offsets.insert(store, end.max(local.state.offset(store)));
        }
    }

    /// Returns the offsets for the next commit.
    pub fn uncommitted(&self) -> impl Iterator<Item = (TopicPartition, OffsetAndEpoch)> {
        let queues = self.all.values().flat_map(|task| &task.queues);
        queues.filter_map(|queue| queue.uncommitted.map(|position| (queue.partition.clone(), position)))
    }

    /// Completes a commit (`postCommit`).
    pub fn committed(&mut self) {
        for task in self.all.values_mut().filter(|task| task.role == Role::Running) {
            for queue in &mut task.queues {
                queue.uncommitted = None;
            }
            task.note_commit(&self.application);
            if task.timer.awaited.is_none() {
                task.timer.reset();
            }
            if !self.application.config.is_exactly_once {
                task.state.checkpoint(true);
            }
        }
    }

    /// Returns whether anything is left to restore, process or commit.
    pub fn is_busy(&self) -> bool {
        let has_work = |queue: &RecordQueue| queue.uncommitted.is_some() || !queue.waiting.is_empty();
        !self.are_all_running() || self.all.values().any(|task| task.queues.iter().any(has_work))
    }

    /// Writes the stores to disk whose write buffer is full.
    pub fn flush_full_stores(&mut self, disk: &mut dyn Disk) {
        for task in self.all.values_mut().filter(|task| task.state.needs_flush(&self.application)) {
            task.state.save(disk);
        }
    }
}

impl LocalTask {
    /// Creates an unassigned task. `state` is `None` while another thread has locked it.
    fn new(id: TaskId, state: Option<TaskState>) -> LocalTask {
        LocalTask {
            id,
            role: Role::Unassigned,
            has_lock: state.is_some(),
            state: state.unwrap_or_default(),
            queues: Vec::new(),
            timer: TaskTimer::default(),
            last_commit: None,
        }
    }

    pub fn is_active(&self) -> bool {
        matches!(self.role, Role::Restoring { .. } | Role::Running)
    }

    /// Returns the role in which the stores can be queried; `None` if they are not open.
    pub fn store_role(&self) -> Option<StoreRole> {
        if !self.has_lock {
            return None;
        }
        match self.role {
            Role::Unassigned => None,
            Role::Standby { .. } => Some(StoreRole::Standby),
            Role::Restoring { .. } => Some(StoreRole::Restoring),
            Role::Running => Some(StoreRole::Active),
        }
    }

    /// Returns the changelog offset of a store, without the writes since the task's last commit.
    pub fn committed_offset(&self, store: TopicId) -> Offset {
        let offsets = self.last_commit.as_ref().map_or(&self.state.offsets, |commit| &commit.offsets);
        offsets.get(&store).copied().unwrap_or(0)
    }

    /// Returns the keys of a store that have changed since the task's last commit.
    pub fn uncommitted_keys(&self, store: TopicId) -> impl Iterator<Item = &Value> {
        let task = &self.state.task;
        let cached =
            task.stores.get(&store).into_iter().flat_map(|store| store.cached_keys()).map(|key| &key.value);
        let unsent = task.output.iter().map(|(topic, record)| (topic, &record.key.value));
        let sent =
            self.last_commit.iter().flat_map(|commit| &commit.written_since).map(|(topic, key)| (topic, key));
        cached.chain(unsent.chain(sent).filter(move |(topic, _)| **topic == store).map(|(_, key)| key))
    }

    /// Returns the offset of the first buffered record of each input partition that has one.
    pub fn buffered(&self) -> impl Iterator<Item = (TopicPartition, Offset)> {
        self.queues.iter().filter_map(|queue| Some((queue.partition.clone(), queue.waiting.front()?.0.0 - 1)))
    }

    /// Notes that the stores have no uncommitted writes, if pull queries need to know.
    fn note_commit(&mut self, application: &Application) {
        let commit = |_| LastCommit { offsets: self.state.offsets.clone(), written_since: BTreeSet::new() };
        self.last_commit = application.queries.map(commit);
    }

    fn process_next(
        &mut self,
        application: &Application,
        consumer: &GroupConsumer,
        global_stores: &GlobalStores,
        now: Instant,
    ) -> Option<(TopicId, Position)> {
        let ((topic, position), record) = inputs::next(&mut self.queues, consumer)?;
        self.timer.reset();
        if let Some(record) = record {
            self.state.task.process(
                &application.topology,
                global_stores,
                topic,
                position,
                record,
                now.as_unix_ms(),
            );
        }
        Some((topic, position))
    }

    /// Gives the task a role. An active task looks up the end offsets up to which it must restore.
    fn begin(&mut self, role: Role, application: &Application, changelogs: &mut ChangelogReader) {
        self.set_role(role, application, changelogs);
        if self.is_active() {
            for (_, changelog) in application.changelogs(self.id) {
                changelogs.ends.look_up(changelog);
            }
        }
    }

    fn awaits_offsets(&self, consumer: &GroupConsumer) -> bool {
        self.queues.iter().any(|queue| consumer.awaits_offset(&queue.partition))
    }

    /// Records a timeout, and returns whether the task has been timing out for `task.timeout.ms`.
    fn time_out(
        &mut self,
        call: BlockingCall,
        application: &Application,
        now: Instant,
        out: &mut Outputs,
    ) -> bool {
        record_event(StreamEvent::TimedOut { task: Some(self.id), call }, out);
        self.timer.expires(application.config.task_timeout.unwrap_or_default(), now)
    }

    /// Changes the task's role, and starts or stops reading its changelogs accordingly.
    fn set_role(&mut self, role: Role, application: &Application, changelogs: &mut ChangelogReader) {
        let has_lock = self.has_lock;
        let follows = |role: Role| has_lock && matches!(role, Role::Standby { .. } | Role::Restoring { .. });
        if follows(role) != follows(self.role) {
            for (store, changelog) in application.changelogs(self.id) {
                self.state
                    .offsets
                    .extend(changelogs.position(store, changelog.partition).map(|next| (store, next)));
                changelogs.follow(
                    store,
                    changelog.partition,
                    follows(role).then(|| self.state.offset(store)),
                );
            }
        }
        self.role = role;
    }

    /// Restores the stores from the beginning because they no longer match their changelogs
    /// (`TaskCorruptedException`). They are wiped first only with exactly-once.
    fn revive(&mut self, application: &Application, changelogs: &mut ChangelogReader, disk: &mut dyn Disk) {
        let role = self.role;
        self.set_role(Role::Unassigned, application, changelogs);
        self.state.checkpoint(false);
        self.state.save(disk);
        self.state = TaskState::load(application, self.id, disk);
        self.begin(role, application, changelogs);
    }

    /// Closes the processors, and keeps and checkpoints the stores.
    fn close(&mut self, application: &Application) {
        let old = std::mem::replace(&mut self.state.task, Task::new(application.config.cache_bytes));
        self.state.task.stores = old.stores;
        self.state.checkpoint(true);
        self.queues.clear();
        self.last_commit = None;
    }

    fn emit(&mut self, application: &Application, collector: &mut RecordCollector) {
        for (topic, record) in std::mem::take(&mut self.state.task.output) {
            let raw = collector.collect(application, self.id, topic, &record);
            if application.topology.topics[topic].codec == Codec::Changelog {
                self.state.buffer_update(topic, raw);
                if let Some(commit) = &mut self.last_commit {
                    commit.written_since.insert((topic, record.key.value));
                }
            }
        }
    }

    /// Records the store digests in the history. Skipped with at-least-once after the task has run, because
    /// the stores may then have rows that never reached the changelog.
    fn record_store_digests(&mut self, application: &Application, out: &mut Outputs) {
        let is_standby = !self.is_active();
        let claims = application.config.is_exactly_once || self.state.is_restored_only;
        if claims {
            for (store, changelog) in application.changelogs(self.id) {
                let digest = self.state.task.stores.entry(store).or_default().digest();
                record_event(
                    StreamEvent::Holds { changelog, offset: self.state.offset(store), digest, is_standby },
                    out,
                );
            }
        }
    }
}
