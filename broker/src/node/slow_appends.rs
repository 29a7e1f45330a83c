//! Appends that block on a slow disk. A write request, or a follower's Fetch response, waits for
//! [`Disk::append_delay`] once for each partition that it appends to, and is then handled as usual. As in
//! Kafka, a request is still appended after its client has given up.
//!
//! A Produce request also waits while the broker changes its role for a partition. Further requests queue behind it, so a
//! former leader can reject several batches of one producer, whose retries are then out of order.
//!
//! Differs from Kafka (affects results): requests that block on a slow disk neither add to each other's delay
//! nor use up `num.io.threads`. Of the coordinators' writes only commits and transaction markers wait, and
//! only if all log directories are slow.

use std::collections::VecDeque;

use super::broker_role::BrokerRole;
use super::channels::CompletedCall;
use super::node::Node;
use crate::ids::TopicId;
use crate::io::Disk;
use crate::log::LogDir;
use crate::rpc::{Caller, ReplyTo};
use crate::time::{Duration, Instant};
use crate::wire::{Request, Response};

/// How soon a blocked append notices that the disk has recovered.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The write requests, and a follower's Fetch responses, whose appends wait for a slow disk.
#[derive(Default)]
pub(super) struct SlowAppends {
    /// Requests, which are released in order of arrival so that a retry cannot overtake its first attempt.
    requests: VecDeque<(Wait, ReplyTo, Request)>,
    fetches: Vec<(Wait, CompletedCall)>,
    /// When to check next whether the waiting requests and Fetch responses can be appended.
    pub due_at: Option<Instant>,
    /// The end of the last change of a role.
    role_changed_at: Instant,
}

/// The start of a wait, and the log directory of each append.
struct Wait(Instant, Vec<LogDir>);

impl Wait {
    fn end(&self, disk: &dyn Disk) -> Instant {
        self.1.iter().fold(self.0, |end, dir| end + disk.append_delay(*dir))
    }
}

impl SlowAppends {
    fn schedule(&mut self, now: Instant, disk: &dyn Disk) {
        let first = self.requests.front().map(|(wait, ..)| wait);
        let waits = self.fetches.iter().map(|(wait, _)| wait).chain(first);
        self.due_at = waits.map(|wait| wait.end(disk).clamp(now, now + POLL_INTERVAL)).min();
    }
}

impl BrokerRole {
    fn log_dir_of(&self, topic: TopicId, partition: i32) -> Option<LogDir> {
        Some(self.replica.partition(&topic, partition)?.log.log_dir())
    }
}

impl Node {
    fn log_dirs(&self) -> impl Iterator<Item = LogDir> {
        (0..self.config.broker.effective_log_dirs().len() as u32).map(LogDir)
    }

    fn broker_with_slow_disk(&self, disk: &dyn Disk) -> Option<&BrokerRole> {
        let broker = self.broker.as_ref()?;
        let is_slow = self.log_dirs().any(|dir| !disk.append_delay(dir).is_zero());
        is_slow.then_some(broker)
    }

    /// Makes Produce requests wait, because the broker becomes the leader or a follower of a partition.
    pub(super) fn begin_role_change(&mut self, now: Instant) {
        if now >= self.slow_appends.role_changed_at
            && let Some(random) = self.config.timing.random(now.0)
        {
            self.slow_appends.role_changed_at = now + self.config.delays.role_change.sample(random);
        }
    }

    /// Returns the request, unless it must wait for the disk or for the change of a role.
    pub(super) fn admit_request(
        &mut self,
        to: ReplyTo,
        request: Request,
        now: Instant,
        disk: &dyn Disk,
    ) -> Option<Request> {
        let start = match request {
            Request::Produce(_) => now.max(self.slow_appends.role_changed_at),
            _ => now,
        };
        let wait = Wait(start, self.slow_log_dirs(&request, disk));
        if wait.end(disk) == now {
            return Some(request);
        }
        self.slow_appends.requests.push_back((wait, to, request));
        self.slow_appends.schedule(now, disk);
        None
    }

    /// Returns the log directory of each append of a request, if any directory is slow.
    fn slow_log_dirs(&self, request: &Request, disk: &dyn Disk) -> Vec<LogDir> {
        let mut dirs = Vec::new();
        let Some(broker) = self.broker_with_slow_disk(disk) else { return dirs };
        match request {
            Request::Produce(produce) => {
                for topic in &produce.topic_data {
                    let id = broker.image.topic_id(topic.name.0.as_str()).unwrap_or(topic.topic_id);
                    dirs.extend(
                        topic
                            .partition_data
                            .iter()
                            .filter_map(|partition| broker.log_dir_of(id, partition.index)),
                    );
                }
            }
            Request::OffsetCommit(_)
            | Request::TxnOffsetCommit(_)
            | Request::EndTxn(_)
            | Request::WriteTxnMarkers(_) => {
                dirs.extend(self.log_dirs().min_by_key(|dir| disk.append_delay(*dir)))
            }
            _ => {}
        }
        dirs
    }

    /// Returns the result of a call, unless it has fetched records that must wait for the disk.
    pub(super) fn admit_result(
        &mut self,
        call: CompletedCall,
        now: Instant,
        disk: &dyn Disk,
    ) -> Option<CompletedCall> {
        let mut wait = Wait(now, Vec::new());
        if let (Caller::Fetcher, Ok(Response::Fetch(fetch))) = (call.caller, &call.result)
            && let Some(broker) = self.broker_with_slow_disk(disk)
        {
            for topic in &fetch.responses {
                let filled = topic.partitions.iter().filter(|partition| {
                    partition.records.as_ref().is_some_and(|records| !records.is_empty())
                });
                wait.1
                    .extend(filled.filter_map(|partition| {
                        broker.log_dir_of(topic.topic_id, partition.partition_index)
                    }));
            }
        }
        if wait.end(disk) == now {
            return Some(call);
        }
        self.slow_appends.fetches.push((wait, call));
        self.slow_appends.schedule(now, disk);
        None
    }

    /// Handles the messages whose wait is over. Call it before any input, so that nothing overtakes them.
    pub(super) fn release_slow_appends(&mut self, now: Instant, disk: &mut dyn Disk) {
        if self.slow_appends.due_at.is_none() {
            return;
        }
        while self.slow_appends.requests.front().is_some_and(|(wait, ..)| wait.end(disk) <= now)
            && let Some((_, to, request)) = self.slow_appends.requests.pop_front()
        {
            self.dispatch(to, request, now, disk);
        }
        while let Some(due) = self.slow_appends.fetches.iter().position(|(wait, _)| wait.end(disk) <= now) {
            let (_, call) = self.slow_appends.fetches.remove(due);
            self.finish_call(call, now, disk);
        }
        self.slow_appends.schedule(now, disk);
    }
}
