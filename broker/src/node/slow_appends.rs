//! Appends that block on a slow disk, and the request handlers that they occupy (`KafkaRequestHandler`).
//!
//! An append takes [`Disk::append_delay`], during which it holds the lock of its log. A write request makes its appends
//! one after another, on one of `num.io.threads` handlers. When all handlers are blocked, every request to the broker
//! waits in one queue. As in Kafka, a request is still appended after its client has given up. Followers and the group
//! coordinator append on threads of their own.
//!
//! A Produce request also waits while the broker changes its role for a partition. Further requests queue behind it, so a
//! former leader can reject several batches of one producer, whose retries are then out of order.
//!
//! Differs from Kafka: a request that blocks on a slow disk takes effect in all its partitions when its last append has
//! ended.
//!
//! Differs from Kafka: a heartbeat waits for a slow disk only if its member joins, leaves or reports its assignment. One
//! that only receives a new assignment does not, but the member's report of it does.

use std::collections::VecDeque;

use super::broker_role::BrokerRole;
use super::channels::CompletedCall;
use super::node::Node;
use crate::group::{OFFSETS_TOPIC, partition_in};
use crate::ids::TopicId;
use crate::io::{Disk, Listener};
use crate::log::LogDir;
use crate::replica::PartitionKey;
use crate::rpc::{Caller, ReplyTo};
use crate::time::{Duration, Instant};
use crate::transaction::TRANSACTION_STATE_TOPIC;
use crate::wire::{Request, Response};

/// How soon a blocked append notices that the disk has recovered.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The requests, and a follower's Fetch responses, that wait for a slow disk.
#[derive(Default)]
pub(super) struct SlowAppends {
    /// The requests that wait for a handler, in order of arrival.
    queue: VecDeque<(ReplyTo, Request)>,
    /// The blocked handlers, in the order in which they took their requests.
    handlers: Vec<Handler>,
    /// What waits on other threads.
    others: Vec<(Wait, Blocked)>,
    /// When to check next whether a wait has ended.
    pub due_at: Option<Instant>,
    /// The end of the last change of a role.
    role_changed_at: Instant,
}

/// A blocked request handler.
struct Handler {
    to: ReplyTo,
    request: Request,
    /// The end of the change of a role for which the request waits first.
    not_before: Instant,
    /// The slow appends that are left.
    appends: VecDeque<(PartitionKey, LogDir)>,
    /// When the next of them got the lock of its log, if it has.
    locked_at: Option<Instant>,
}

enum Blocked {
    GroupWrite(ReplyTo, Request),
    Fetched(CompletedCall),
}

/// Appends that follow each other without a lock.
struct Wait {
    since: Instant,
    /// The log directory of each append.
    dirs: Vec<LogDir>,
}

impl Wait {
    fn end(&self, disk: &dyn Disk) -> Instant {
        self.dirs.iter().fold(self.since, |end, dir| end + disk.append_delay(*dir))
    }
}

impl Handler {
    /// Returns the log whose lock the handler holds.
    fn lock(&self) -> Option<PartitionKey> {
        self.locked_at.and(self.appends.front()).map(|(key, _)| *key)
    }

    /// Returns the end of the current wait, or `None` while another handler has the lock that this one needs.
    fn wait_end(&self, disk: &dyn Disk) -> Option<Instant> {
        match self.appends.front() {
            Some((_, dir)) => Some(self.locked_at? + disk.append_delay(*dir)),
            None => Some(self.not_before),
        }
    }
}

impl SlowAppends {
    /// Ends the appends that are due, and gives each free lock to the oldest handler that needs it.
    fn advance_handlers(&mut self, now: Instant, disk: &dyn Disk) {
        for handler in &mut self.handlers {
            if handler.wait_end(disk).is_some_and(|end| end <= now) {
                handler.appends.pop_front();
                handler.locked_at = None;
            }
        }
        for index in 0..self.handlers.len() {
            let Some((key, _)) = self.handlers[index].appends.front().copied() else { continue };
            if !self.handlers.iter().any(|other| other.lock() == Some(key)) {
                self.handlers[index].locked_at = Some(now.max(self.handlers[index].not_before));
            }
        }
    }

    fn pop_finished_handler(&mut self, now: Instant) -> Option<Handler> {
        let is_finished = |handler: &Handler| handler.appends.is_empty() && handler.not_before <= now;
        let index = self.handlers.iter().position(is_finished)?;
        Some(self.handlers.remove(index))
    }

    fn schedule(&mut self, now: Instant, disk: &dyn Disk) {
        let handlers = self.handlers.iter().filter_map(|handler| handler.wait_end(disk));
        let others = self.others.iter().map(|(wait, _)| wait.end(disk));
        self.due_at = handlers.chain(others).min().map(|end| end.clamp(now, now + POLL_INTERVAL));
    }
}

/// Returns the group for which a request makes the group coordinator append.
fn written_group(request: &Request) -> Option<&str> {
    match request {
        Request::OffsetCommit(commit) => Some(&commit.group_id),
        Request::TxnOffsetCommit(commit) => Some(&commit.group_id),
        Request::SyncGroup(sync) if !sync.assignments.is_empty() => Some(&sync.group_id),
        Request::ConsumerGroupHeartbeat(beat)
            if beat.member_epoch <= 0 || beat.topic_partitions.is_some() =>
        {
            Some(&beat.group_id)
        }
        Request::StreamsGroupHeartbeat(beat) if beat.member_epoch <= 0 || beat.active_tasks.is_some() => {
            Some(&beat.group_id)
        }
        Request::ShareGroupHeartbeat(beat) if beat.member_epoch <= 0 => Some(&beat.group_id),
        _ => None,
    }
}

impl BrokerRole {
    fn log_dir_of(&self, topic: TopicId, partition: i32) -> Option<LogDir> {
        Some(self.replica.partition(&topic, partition)?.log.log_dir())
    }

    /// Returns the partitions that a request appends to.
    fn written_partitions(&self, request: &Request) -> Vec<PartitionKey> {
        let of_coordinator = |topic: &str, key: &str| {
            let topic = self.image.topic_by_name(topic);
            topic.map(|topic| (topic.id, partition_in(topic, key, &self.image)))
        };
        let mut keys = Vec::new();
        match request {
            Request::Produce(produce) => {
                for topic in &produce.topic_data {
                    let id = self.image.topic_id(topic.name.0.as_str()).unwrap_or(topic.topic_id);
                    keys.extend(topic.partition_data.iter().map(|partition| (id, partition.index)));
                }
            }
            Request::WriteTxnMarkers(markers) => {
                for topic in markers.markers.iter().flat_map(|marker| &marker.topics) {
                    let Some(id) = self.image.topic_id(topic.name.0.as_str()) else { continue };
                    keys.extend(topic.partition_indexes.iter().map(|partition| (id, *partition)));
                }
            }
            Request::EndTxn(end) => {
                keys.extend(of_coordinator(TRANSACTION_STATE_TOPIC, &end.transactional_id))
            }
            _ => keys.extend(written_group(request).and_then(|group| of_coordinator(OFFSETS_TOPIC, group))),
        }
        keys
    }
}

impl Node {
    fn broker_with_slow_disk(&self, disk: &dyn Disk) -> Option<&BrokerRole> {
        let broker = self.broker.as_ref()?;
        let mut dirs = (0..self.config.broker.effective_log_dirs().len() as u32).map(LogDir);
        dirs.any(|dir| !disk.append_delay(dir).is_zero()).then_some(broker)
    }

    /// Makes Produce requests wait, because the broker becomes the leader or a follower of a partition.
    pub(super) fn begin_role_change(&mut self, now: Instant) {
        if now >= self.slow_appends.role_changed_at
            && let Some(random) = self.config.timing.random(now.0)
        {
            self.slow_appends.role_changed_at = now + self.config.delays.role_change.sample(random);
        }
    }

    fn has_free_handler(&self) -> bool {
        let blocked = self.slow_appends.handlers.len();
        self.broker.as_ref().is_none_or(|broker| blocked < broker.replica.config().io_threads as usize)
    }

    /// Dispatches a request now, or when it has waited for a handler, the change of a role and the disk.
    pub(super) fn submit(&mut self, to: ReplyTo, request: Request, now: Instant, disk: &mut dyn Disk) {
        // The controller listener has its own handlers.
        if to.listener == Listener::Controller
            || self.slow_appends.queue.is_empty() && self.has_free_handler()
        {
            self.start_handler(to, request, now, disk);
        } else {
            self.slow_appends.queue.push_back((to, request));
        }
    }

    fn start_handler(&mut self, to: ReplyTo, request: Request, now: Instant, disk: &mut dyn Disk) {
        let not_before = match request {
            Request::Produce(_) => self.slow_appends.role_changed_at,
            _ => now,
        };
        let appends = self.slow_appends_of(&request, disk);
        if appends.is_empty() && not_before <= now {
            return self.dispatch(to, request, now, disk);
        }
        if written_group(&request).is_some() {
            let wait = Wait { since: now, dirs: appends.iter().map(|(_, dir)| *dir).collect() };
            self.slow_appends.others.push((wait, Blocked::GroupWrite(to, request)));
        } else {
            self.slow_appends.handlers.push(Handler { to, request, not_before, appends, locked_at: None });
            self.slow_appends.advance_handlers(now, disk);
        }
        self.slow_appends.schedule(now, disk);
    }

    /// Returns the logs on a slow disk that a request appends to.
    fn slow_appends_of(&self, request: &Request, disk: &dyn Disk) -> VecDeque<(PartitionKey, LogDir)> {
        let mut appends = VecDeque::new();
        let Some(broker) = self.broker_with_slow_disk(disk) else { return appends };
        for key in broker.written_partitions(request) {
            if let Some(dir) = broker.log_dir_of(key.0, key.1)
                && !disk.append_delay(dir).is_zero()
            {
                appends.push_back((key, dir));
            }
        }
        appends
    }

    /// Returns the result of a call, unless it has fetched records that must wait for the disk.
    pub(super) fn admit_result(
        &mut self,
        call: CompletedCall,
        now: Instant,
        disk: &dyn Disk,
    ) -> Option<CompletedCall> {
        let mut wait = Wait { since: now, dirs: Vec::new() };
        if let (Caller::Fetcher, Ok(Response::Fetch(fetch))) = (call.caller, &call.result)
            && let Some(broker) = self.broker_with_slow_disk(disk)
        {
            for topic in &fetch.responses {
                let filled = topic.partitions.iter().filter(|partition| {
                    partition.records.as_ref().is_some_and(|records| !records.is_empty())
                });
                wait.dirs
                    .extend(filled.filter_map(|partition| {
                        broker.log_dir_of(topic.topic_id, partition.partition_index)
                    }));
            }
        }
        if wait.end(disk) == now {
            return Some(call);
        }
        self.slow_appends.others.push((wait, Blocked::Fetched(call)));
        self.slow_appends.schedule(now, disk);
        None
    }

    /// Handles the messages whose wait is over. Call it before any input, so that nothing overtakes them.
    pub(super) fn release_slow_appends(&mut self, now: Instant, disk: &mut dyn Disk) {
        if self.slow_appends.due_at.is_none() {
            return;
        }
        self.slow_appends.advance_handlers(now, disk);
        while let Some(handler) = self.slow_appends.pop_finished_handler(now) {
            self.dispatch(handler.to, handler.request, now, disk);
        }
        while self.has_free_handler()
            && let Some((to, request)) = self.slow_appends.queue.pop_front()
        {
            self.start_handler(to, request, now, disk);
        }
        while let Some(due) = self.slow_appends.others.iter().position(|(wait, _)| wait.end(disk) <= now) {
            match self.slow_appends.others.remove(due).1 {
                Blocked::GroupWrite(to, request) => self.dispatch(to, request, now, disk),
                Blocked::Fetched(call) => self.finish_call(call, now, disk),
            }
        }
        self.slow_appends.schedule(now, disk);
    }
}
