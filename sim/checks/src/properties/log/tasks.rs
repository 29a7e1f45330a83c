//! `log-tasks-on-time`: retention and uploads keep up while the run lasts.
//!
//! Brokers do not report where their segments end. The check derives from `segment.bytes` and `segment.ms` by which offset a
//! segment must have been rolled, so it notices missing rolls too. The cleaner merges segments, so the check starts again after
//! each of its passes.

use std::collections::VecDeque;

use broker::collections::{VecMap, sort_by_key};
use broker::config::TopicConfig;
use broker::ids::{Offset, Uuid};
use broker::tiered::{REMOTE_METADATA_TOPIC, SegmentState, StoreOperation, TieredChange};
use broker::time::{Duration, Instant};
use broker::trace::{BatchSummary, Observation};
use plan::trace::{EventData, TraceEvent, WorldEvent};
use plan::{HostId, usual_range};
use scenarios::model::FaultType;
use state::{KnownSegment, LogModel, Model, ModelStep, Replica, agreeing, upload_settings};

use crate::{Check, Findings, Interest};

/// The time allowed for late timers, and for reading and writing `__remote_log_metadata`. Source: ours.
const SLACK: Duration = Duration::from_secs(5);
/// How long a broker waits for a lost request to `__remote_log_metadata`: the default of `request.timeout.ms`.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Checks that each `Task` handles a segment within its intervals from when that is due. Each call to the object store for
/// the same log extends the bound. Source: RET-1, LOG-3, KIP-405, KAFKA-15047, KAFKA-15272.
#[derive(Debug, Default)]
pub struct TasksOnTime {
    /// The running replicas whose tasks can have work within the run, by log and host.
    replicas: VecMap<(usize, HostId), Segments>,
    /// The end of the highest upload of each log, and whether tiered storage was ever turned off for it.
    uploads: VecMap<usize, (Offset, bool)>,
    /// Whether a fault may have lost a request between brokers.
    may_lose_requests: bool,
    /// The logs whose remote segments must all be deleted, each with the start and the deadline of that, and the segments.
    purges: VecMap<usize, (Instant, Instant, Vec<Uuid>)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Task {
    Retention,
    Upload,
    LocalRetention,
    RemoteRetention,
    RemoteDeletion,
}

impl Task {
    const ALL: [Task; 5] =
        [Task::Retention, Task::Upload, Task::LocalRetention, Task::RemoteRetention, Task::RemoteDeletion];

    fn expectation(self) -> &'static str {
        match self {
            Task::Retention => "deleted by retention",
            Task::Upload => "uploaded",
            Task::LocalRetention => "deleted from the disk by local retention",
            Task::RemoteRetention => "expired by remote retention",
            Task::RemoteDeletion => "deleted from the object store",
        }
    }
}

/// The record at offset `first` is in a segment that ends at or below `end`.
#[derive(Debug, Clone, Copy)]
struct SegmentBound {
    first: Offset,
    end: Offset,
    /// The largest timestamp below `end`, in milliseconds since 1970.
    max_timestamp: i64,
    /// The bytes that were appended below `end`.
    bytes: i64,
}

/// What is known of the segments of one replica.
#[derive(Debug)]
struct Segments {
    config: TopicConfig,
    closed: VecDeque<SegmentBound>,
    /// The bound for the last record, whose segment is active.
    active: SegmentBound,
    /// The time of the first append since the last certain roll, and its offset, timestamp and preceding bytes.
    since_roll: Option<(Instant, SegmentBound)>,
    /// The offset that each task must reach, when that became due, and its deadline.
    due: VecMap<Task, (Offset, Instant, Instant)>,
}

impl Segments {
    fn new(config: TopicConfig, log: &LogModel, replica: &Replica) -> Segments {
        let end = replica.chain.end();
        let batches = log.appends_by_epoch.values().flat_map(|appends| &appends.batches);
        let max_timestamp = batches.map(|batch| batch.max_timestamp).max().unwrap_or(0);
        let active = SegmentBound { first: end - 1, end, max_timestamp, bytes: 0 };
        Segments { config, closed: VecDeque::new(), active, since_roll: None, due: VecMap::new() }
    }

    fn append(&mut self, batch: &BatchSummary, now: Instant) {
        let before = self.active;
        let (max_timestamp, bytes) =
            (before.max_timestamp.max(batch.max_timestamp), before.bytes + i64::from(batch.bytes));
        self.active =
            SegmentBound { first: batch.last_offset, end: batch.last_offset + 1, max_timestamp, bytes };
        // The active segment is no longer as old as it was.
        self.due.retain(|_, (offset, ..)| *offset < before.end);
        if let Some((at, start)) = self.since_roll {
            let is_full = bytes - start.bytes > self.config.segment_bytes.into()
                || batch.max_timestamp - start.max_timestamp > self.config.segment_ms;
            // A follower appends all batches of a response to one segment.
            if at == now || !is_full {
                return;
            }
            self.closed.push_back(SegmentBound { first: start.first, ..before });
        }
        self.since_roll = Some((now, SegmentBound { bytes: before.bytes, ..self.active }));
    }

    /// Returns an offset below which all segments are closed, end at or below `limit`, and are older than `ms` or followed by
    /// `bytes`. A limit of -1 is never reached.
    fn closed_beyond(&self, (ms, bytes): (i64, i64), limit: Offset, now_ms: i64) -> Offset {
        let count = self.closed.partition_point(|bound| {
            bound.end <= limit
                && ((0..now_ms - bound.max_timestamp).contains(&ms)
                    || (0..=self.active.bytes - bound.bytes).contains(&bytes))
        });
        count.checked_sub(1).map_or(0, |last| self.closed[last].first + 1)
    }

    /// Like [`Segments::closed_beyond`], for retention, which also rolls the active segment.
    fn expired(&self, limits @ (ms, _): (i64, i64), limit: Offset, now_ms: i64) -> Offset {
        let is_all = self.active.end <= limit && (0..now_ms - self.active.max_timestamp).contains(&ms);
        if is_all { self.active.end } else { self.closed_beyond(limits, limit, now_ms) }
    }

    /// Returns the offset that a task has reached and the one that is due, or `None` if the replica does not run it.
    fn progress(
        &self,
        task: Task,
        log: &LogModel,
        replica: &Replica,
        now_ms: i64,
    ) -> Option<(Offset, Offset)> {
        let (config, committed) = (&self.config, replica.high_watermark);
        let copying = upload_settings(config);
        let local = copying.map(|tiering| (tiering.local_retention_ms, tiering.local_retention_bytes));
        let (local_start, leads) =
            (replica.local_start.max(replica.start), config.is_tiered && replica.led_until == u64::MAX);
        let uploaded = || {
            let readable = log.remote.segments.values().filter(|known| known.is_readable());
            let own =
                readable.map(|known| agreeing(&known.segment, &replica.chain)).filter(|own| !own.is_empty());
            own.fold(local_start, |end, own| end.max(own.end))
        };
        match task {
            Task::Retention if copying.is_none() => Some((
                local_start,
                self.expired((config.retention_ms, config.retention_bytes), committed, now_ms),
            )),
            Task::Upload if leads => {
                let stable = replica.first_unstable_offset.unwrap_or(committed).min(committed);
                let past_lag =
                    self.closed_beyond((copying?.copy_lag_ms, copying?.copy_lag_bytes), stable, now_ms);
                Some((uploaded(), past_lag.max(self.expired((local?.0, -1), stable, now_ms))))
            }
            Task::LocalRetention => {
                Some((local_start, self.expired(local?, uploaded().min(committed), now_ms)))
            }
            Task::RemoteRetention if leads => {
                Some((replica.start, remotely_expired(config, log, replica, now_ms)))
            }
            Task::RemoteDeletion if leads => {
                let stored = log.remote.segments.values().filter(|known| {
                    known.is_stored && !known.is_overlapped && known.state > SegmentState::CopyStarted
                });
                let own = stored.filter(|known| {
                    agreeing(&known.segment, &replica.chain).end == known.segment.offsets.end
                });
                Some((
                    own.fold(replica.start, |first, known| first.min(known.segment.offsets.end - 1)),
                    replica.start,
                ))
            }
            _ => None,
        }
    }
}

/// Returns an offset below which the remote segments breach `retention.ms` or `retention.bytes`.
fn remotely_expired(config: &TopicConfig, log: &LogModel, leader: &Replica, now_ms: i64) -> Offset {
    let is_valid =
        |known: &KnownSegment| agreeing(&known.segment, &leader.chain).end == known.segment.offsets.end;
    let size = |known: &KnownSegment| {
        if known.is_overlapped || !is_valid(known) { 0 } else { known.segment.bytes as i64 }
    };
    let mut segments = Vec::from_iter(
        log.remote
            .segments
            .values()
            .filter(|known| known.is_readable() && known.segment.offsets.end > leader.start),
    );
    sort_by_key(&mut segments, |known| known.segment.offsets.start);
    let (mut newer, mut end) = (segments.iter().map(|known| size(known)).sum::<i64>(), 0);
    // The segments of a later leader need not end where the uploaded ones do, and one that overlaps those does not count.
    if let Some(last) = segments.last()
        && log.newest_epoch == 0
    {
        let local = log.batches(&leader.chain, last.segment.offsets.end..leader.high_watermark);
        newer += local.map(|batch| i64::from(batch.bytes)).sum::<i64>();
    }
    for known in segments {
        newer -= size(known);
        let segment = &known.segment;
        let breaches = (0..now_ms - segment.max_timestamp).contains(&config.retention_ms)
            || (0..=newer).contains(&config.retention_bytes);
        if !breaches || segment.offsets.end > leader.high_watermark {
            break;
        }
        if size(known) > 0 {
            end = segment.offsets.end;
        }
    }
    end
}

/// Returns the longest usual time of one upload or deletion, with the wait for a thread.
fn call_time(host: HostId, model: &Model) -> Option<Duration> {
    let config = model.config();
    let (store, broker) = (config.tiered_storage.as_ref()?, config.node(host)?);
    let threads = broker.remote_copier_threads.min(broker.remote_expiration_threads).max(1) as u64;
    let logs = model.logs().filter(|(_, log)| !log.remote.segments.is_empty()).count() as u64;
    Some(
        Duration::from_micros(usual_range(&store.latency).1.saturating_mul(1 + logs / threads))
            + model.round_trips(8),
    )
}

impl TasksOnTime {
    /// Starts to follow the running replicas that have work to expect, and forgets those that have stopped.
    fn select_replicas(&mut self, model: &Model) {
        let is_hosted = |log: &LogModel, host| {
            model.are_settings_applied()
                && model.is_running(host)
                && model.cluster().has_started(host)
                && !log.is_deleted
                && !log.compacted.active_passes.contains_key(&host)
                && log.replica(host).is_some_and(|replica| {
                    !replica.is_closed
                        && !replica.is_offline
                        && (replica.led_until == u64::MAX || replica.fetch_epoch.is_some())
                })
        };
        self.replicas.retain(|(log, host), _| is_hosted(model.log(*log), *host));
        let has_work = |config: &TopicConfig| {
            let is_short = (0..model.config().time_limit().as_millis() as i64).contains(&config.retention_ms);
            config.cleanup_policy.deletes && (config.is_tiered || is_short || config.retention_bytes >= 0)
        };
        for topic in model
            .config()
            .plan
            .topics
            .iter()
            .map(|topic| &topic.name)
            .filter(|topic| model.topic_configs(topic).iter().any(has_work))
        {
            for log in model.logs_of(topic) {
                for (&host, replica) in log.replicas.iter().filter(|(host, _)| is_hosted(log, **host)) {
                    if let Some(index) = model.index_of(&log.id)
                        && !self.replicas.contains_key(&(index, host))
                        && let Some(config) = model.topic_config_on(host, topic).filter(has_work)
                    {
                        self.replicas.insert((index, host), Segments::new(config, log, replica));
                    }
                }
            }
        }
    }

    /// Returns the time from which the object store and `__remote_log_metadata` must work, if they do now.
    fn store_works_from(&self, model: &Model) -> Option<Instant> {
        let mut since = model.fault_free_since(&[])?;
        model.logs_of(REMOTE_METADATA_TOPIC).next()?;
        for log in model.logs_of(REMOTE_METADATA_TOPIC) {
            if !model.is_writable(log) || !log.forks.is_empty() {
                return None;
            }
            since = since.max(log.changed_at);
        }
        Some(if self.may_lose_requests { since + REQUEST_TIMEOUT } else { since })
    }

    /// Notes that a replica's topic was deleted or is no longer tiered. Only the leader then deletes remote segments, once.
    fn expect_purge(&mut self, (index, host): (usize, HostId), model: &Model) {
        let (log, now) = (model.log(index), model.now());
        // The ZooKeeper controller can delay a deletion without a bound, and a failed call ends it.
        if !model.uses_zookeeper()
            && model.config().tiered_storage.as_ref().is_some_and(|store| store.errors.0 == 0)
            && model.leader_of(log) == Some(host)
            && log.replica(host).is_some_and(|replica| replica.led_until == u64::MAX && !replica.is_offline)
            && let Some(call) = call_time(host, model)
        {
            let readable = log.remote.segments.iter().filter(|(_, known)| known.is_readable());
            let deadline = now + call * (1 + log.remote.segments.len() as u32) + SLACK;
            self.purges.insert(index, (now, deadline, readable.map(|(id, _)| *id).collect()));
        }
    }

    fn check_purges(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        for (index, (since, deadline, ids)) in std::mem::take(&mut self.purges) {
            let log = model.log(index);
            if self.store_works_from(model).is_none_or(|from| since < from.max(log.changed_at) + SLACK) {
                continue;
            }
            if event.at <= deadline + model.nodes_clock_loss() + model.fault_delay() {
                self.purges.insert(index, (since, deadline, ids));
            } else if let Some(kept) =
                ids.iter().filter_map(|id| log.remote.segments.get(id)).find(|known| known.is_stored)
            {
                let summary = format!(
                    "{} is deleted or no longer tiered, expected offsets {:?} to be {} within {} ms",
                    log.id,
                    kept.segment.offsets,
                    Task::RemoteDeletion.expectation(),
                    (deadline - since).as_millis()
                );
                findings.report(event, model, Some(index), summary);
            }
        }
    }

    fn on_tiered(&mut self, key @ (log, host): (usize, HostId), change: &TieredChange, model: &Model) {
        let (end, was_disabled) = self.uploads.entry(log).or_default();
        let task = match change {
            TieredChange::Disabled => {
                *was_disabled = true;
                return self.expect_purge(key, model);
            }
            TieredChange::Stored(segment)
                if segment.offsets.end > *end || !model.log(log).forks.is_empty() =>
            {
                *end = segment.offsets.end.max(*end);
                Task::Upload
            }
            TieredChange::CallFailed(StoreOperation::Write) => Task::Upload,
            TieredChange::Removed(_) | TieredChange::CallFailed(StoreOperation::Delete) => {
                Task::RemoteDeletion
            }
            _ => return,
        };
        let Some(segments) = self.replicas.get_mut(&key) else { return };
        // Expiration waits for the deletions of its previous round.
        if task == Task::RemoteDeletion
            && let Some((.., deadline)) = segments.due.get_mut(&Task::RemoteRetention)
        {
            *deadline += call_time(host, model).unwrap_or_default();
        }
        if matches!(change, TieredChange::CallFailed(_)) {
            segments.due.remove(&task);
        } else if let Some((.., deadline)) = segments.due.get_mut(&task) {
            *deadline += call_time(host, model).unwrap_or_default();
        }
    }
}

/// Returns how long a broker may take for a task to reach the offset `due`.
fn time_for(task: Task, due: Offset, segments: &Segments, host: HostId, model: &Model) -> Option<Duration> {
    let broker = model.config().node(host)?;
    let (check, interval) = (broker.retention_check_interval, broker.remote_task_interval);
    let own = match task {
        // The cleaner applies retention to its logs, between its passes.
        Task::Retention if segments.config.cleanup_policy.compacts && broker.cleaner_enable => {
            if model.logs().any(|(_, log)| log.compacted.active_passes.contains_key(&host)) {
                return None;
            }
            broker.cleaner_backoff
        }
        Task::Retention => check,
        Task::LocalRetention => check + interval,
        // Local retention must first roll the active segment.
        Task::Upload if due == segments.active.end => check + (interval + call_time(host, model)?) * 2,
        Task::Upload => interval + call_time(host, model)? * 2,
        Task::RemoteRetention | Task::RemoteDeletion => interval + call_time(host, model)?,
    };
    Some(own + SLACK)
}

impl Check for TasksOnTime {
    fn interest(&self) -> Interest {
        let logs =
            Interest::LOG_CONTENT.and(Interest::CLEANING).and(Interest::METADATA).and(Interest::TIERED);
        logs.and(Interest::OTHER_NODE).and(Interest::FAULT).and(Interest::PAUSED).and(Interest::TICK)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, _findings: &mut Findings) {
        if step.topic_deletion.is_some() {
            let deleted = self
                .replicas
                .iter()
                .filter(|((log, _), own)| own.config.is_tiered && model.log(*log).is_deleted);
            for key in Vec::from_iter(deleted.map(|(key, _)| *key)) {
                self.expect_purge(key, model);
            }
        }
        match (&event.data, step.log.zip(event.host)) {
            (EventData::Node(Observation::Appended { batch, .. }), Some(key)) => {
                if let Some(segments) = self.replicas.get_mut(&key) {
                    segments.append(batch, event.at);
                }
            }
            (EventData::Node(Observation::Tiered(tiered)), Some(key)) => {
                self.on_tiered(key, &tiered.change, model)
            }
            (
                EventData::Node(
                    Observation::LogOpened { .. }
                    | Observation::LogCreated { .. }
                    | Observation::Truncated { .. },
                ),
                Some(key),
            ) => {
                self.replicas.remove(&key);
            }
            (EventData::Node(Observation::CleaningBegan { .. }), Some(key)) => {
                self.replicas.remove(&key);
                for ((_, host), segments) in self.replicas.iter_mut() {
                    if *host == key.1 && segments.config.cleanup_policy.compacts {
                        segments.due.clear();
                    }
                }
            }
            (EventData::Node(Observation::LogMoved { .. }) | EventData::World(WorldEvent::Paused), _) => {
                self.replicas.retain(|(_, host), _| Some(*host) != event.host);
            }
            (EventData::World(WorldEvent::FaultFired { kind, targets, .. }), _) => {
                let has_node = targets.is_empty() && !kind.is_instant()
                    || targets.iter().any(|host| model.is_server(*host));
                let is_minor = step.fault.as_ref().is_some_and(|fault| fault.size.is_some());
                self.may_lose_requests |=
                    !is_minor && has_node && !matches!(kind, FaultType::ObjectStore | FaultType::Shutdown);
            }
            _ => {}
        }
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        self.check_purges(event, model, findings);
        self.select_replicas(model);
        if self.replicas.is_empty() {
            return;
        }
        let (now, store_from) = (event.at, self.store_works_from(model));
        for (&(index, host), segments) in self.replicas.iter_mut() {
            let log = model.log(index);
            let Some(replica) = log.replica(host) else { continue };
            segments.closed.retain(|bound| bound.first >= replica.start.max(replica.local_start));
            for task in Task::ALL {
                let earlier = segments.due.remove(&task);
                let from = if task == Task::Retention {
                    Some(Instant::ZERO)
                } else {
                    store_from.map(|from| from.max(log.changed_at))
                };
                let Some(from) = from.filter(|from| *from <= now) else { continue };
                let Some((mut reached, due)) =
                    segments.progress(task, log, replica, model.wall_clock_ms(host) - 1)
                else {
                    continue;
                };
                // Kafka does not upload again what it had uploaded before tiered storage was turned off.
                if let (Task::Upload, Some((end, true))) = (task, self.uploads.get(&index)) {
                    reached = reached.max(*end);
                }
                findings.count_comparison(1);
                match earlier.filter(|(offset, since, _)| reached < due.min(*offset) && from <= *since) {
                    Some((_, since, deadline))
                        if now > deadline + model.nodes_clock_loss() + model.fault_delay() =>
                    {
                        let summary = format!(
                            "offset {reached} of {} on {} has been due for {} ms, expected it to be {} within {} ms",
                            log.id,
                            model.name(host),
                            (now - since).as_millis(),
                            task.expectation(),
                            (deadline - since).as_millis()
                        );
                        findings.report_offsets(event, model, Some(index), summary, reached..due);
                    }
                    Some(waiting) => _ = segments.due.insert(task, waiting),
                    None if reached < due
                        && let Some(time) = time_for(task, due, segments, host, model) =>
                    {
                        _ = segments.due.insert(task, (due, now, now + time))
                    }
                    None => {}
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
