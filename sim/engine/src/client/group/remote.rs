//! A member whose coordinator assigns (KIP-848): one request joins, says what it reads, brings what it is to read, and leaves
//! (`ConsumerMembershipManager`, `ConsumerHeartbeatRequestManager`).
//!
//! ```text
//!  join: epoch 0, all about itself ─▶ a share ─▶ commit, give up what is not in it, read the rest ─▶ say so at once
//!                 ▲                      ▲                                                              │
//!                 │ fenced: all is lost  └──────────────── every group.consumer.heartbeat.interval.ms ◀─┘
//! ```
//!
//! Differs from Kafka: a static member whose place is still taken (UNRELEASED_INSTANCE_ID) asks again until it is free, and a member
//! whose group the coordinator has lost (GROUP_ID_NOT_FOUND) joins anew. The Java client gives up, and whoever runs it starts it again.
//! Every coordinator that it finds hears everything once more; the Java client does so when a heartbeat has failed, and not when
//! it noticed by a commit that the last one is gone.

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{TopicId, TopicPartition, Uuid};
use broker::time::{Duration, Instant};
use broker::wire::messages::consumer_group_heartbeat_request::TopicPartitions;
use broker::wire::messages::consumer_group_heartbeat_response::Assignment;
use broker::wire::messages::{ConsumerGroupHeartbeatRequest, GroupId, TopicName};
use broker::wire::streams::StreamsGroupHeartbeatRequest;
use broker::wire::{NO_ERROR, Request, Response};
use rand::RngCore;

use super::coordinator::{Ask, Coordinator};
use super::membership::{Membership, Stage, millis};
use super::subscription::{Share, text};
use super::tasks::TaskSide;
use crate::client::network::Lost;
use crate::host::Outputs;
use crate::seed::Seed;

/// The epoch with which a member joins.
const JOIN: i32 = 0;
/// The epoch with which it leaves.
const LEAVE: i32 = -1;
/// The epoch with which a static member leaves for a while.
const LEAVE_STATIC: i32 = -2;

/// Partitions by topic id, as the protocol has them.
type Partitions = VecSet<(TopicId, i32)>;

/// What a member and its coordinator have told each other.
#[derive(Debug)]
pub(super) struct Remote {
    /// `member.id`: its own for life (KIP-1082).
    id: Arc<str>,
    /// How often the coordinator wants to hear of it.
    interval: Duration,
    /// What it is to read, until it does.
    wanted: Option<Partitions>,
    /// What it reads.
    owned: Partitions,
    /// Counts what it has taken over: it must say so even if it had the same before (`LocalAssignment.localEpoch`).
    share: u64,
    /// The share that the coordinator knows of; `None`: an answer was lost, and it says everything once more.
    told: Option<u64>,
    /// The share of which the heartbeat under way speaks.
    under_way: Option<u64>,
    /// Which coordinator was told, by the number of those found so far.
    told_whom: u64,
    /// It is given tasks, and no partitions.
    pub tasks: Option<TaskSide>,
}

impl Remote {
    /// A member that has yet to join. Its id comes from the seed.
    pub fn new(seed: u64) -> Self {
        let mut bytes = [0; 16];
        Seed(seed).stream("group/member-id").fill_bytes(&mut bytes);
        Remote {
            id: Uuid::from_bytes(bytes).to_string().into(),
            interval: Duration::ZERO,
            wanted: None,
            owned: Partitions::new(),
            share: 0,
            told: None,
            under_way: None,
            told_whom: 0,
            tasks: None,
        }
    }
}

fn by_topic(partitions: &Partitions) -> Vec<TopicPartitions> {
    let mut topics: VecMap<TopicId, Vec<i32>> = VecMap::new();
    partitions.iter().for_each(|(topic, number)| topics.entry(*topic).or_default().push(*number));
    let topics = topics.into_iter();
    topics.map(|(id, all)| TopicPartitions::default().with_topic_id(id).with_partitions(all)).collect()
}

fn one_by_one(share: &Assignment) -> Partitions {
    let topics = share.topic_partitions.iter().map(|topic| (topic.topic_id, &topic.partitions));
    topics.flat_map(|(topic, all)| all.iter().map(move |number| (topic, *number))).collect()
}

impl Membership {
    /// A heartbeat in this epoch, with what the coordinator may not know. Who leaves tells nothing else.
    fn remote_request(&self, remote: &Remote, epoch: i32) -> Request {
        let (is_full, is_news) =
            (epoch >= JOIN && remote.told.is_none(), epoch >= JOIN && remote.told != Some(remote.share));
        let rebalance_timeout_ms = if is_full { millis(self.config.max_poll_interval) } else { -1 };
        if let Some(tasks) = &remote.tasks {
            let mut request = StreamsGroupHeartbeatRequest {
                group_id: self.member.group.clone(),
                member_id: remote.id.clone(),
                member_epoch: epoch,
                instance_id: self.member.instance_id.clone(),
                rebalance_timeout_ms,
                ..Default::default()
            };
            tasks.tell(&mut request, epoch == JOIN, is_news);
            return request.into();
        }
        let mut request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text(&self.member.group)))
            .with_member_id(text(&remote.id))
            .with_member_epoch(epoch)
            .with_instance_id(self.instance_id())
            .with_rebalance_timeout_ms(rebalance_timeout_ms)
            .with_topic_partitions(is_news.then(|| by_topic(&remote.owned)));
        if is_full {
            // Who has a pattern names nothing.
            let named = self.member.topics.iter().filter(|_| self.member.pattern.is_none());
            request = request
                .with_subscribed_topic_names(Some(named.map(|topic| TopicName(text(topic))).collect()))
                .with_subscribed_topic_regex(self.member.pattern.as_deref().map(text))
                .with_server_assignor(self.config.remote_assignor.as_deref().map(text));
        }
        request.into()
    }

    /// Joins, or joins again.
    pub(super) fn remote_join(&mut self, coordinator: &mut Coordinator, now: Instant, out: &mut Outputs) {
        self.stage = Stage::Joining;
        self.attempt += 1;
        self.remote_forgot();
        self.remote_heartbeat(coordinator, now, out);
    }

    /// Joins, or tells the coordinator that it is alive and what has changed.
    pub(super) fn remote_heartbeat(
        &mut self,
        coordinator: &mut Coordinator,
        now: Instant,
        out: &mut Outputs,
    ) {
        let Some(mut remote) = self.remote.take() else { return };
        self.look_for_share(&mut remote, coordinator);
        let is_joining = self.stage == Stage::Joining;
        let is_due = is_joining || (self.stage == Stage::Stable && self.heartbeat_at <= now);
        if is_due && remote.under_way.is_none() && coordinator.ready(now, out) {
            if remote.told_whom != coordinator.found_so_far() {
                (remote.told, remote.told_whom) = (None, coordinator.found_so_far());
            }
            let epoch = if is_joining { JOIN } else { self.generation };
            let request = self.remote_request(&remote, epoch);
            remote.under_way = Some(remote.share);
            self.heartbeat_at = now + remote.interval;
            coordinator.ask(request, Ask::RemoteHeartbeat { attempt: self.attempt }, None, now, out);
        }
        self.remote = Some(remote);
    }

    /// The topics of the wanted share have names as soon as the metadata know them.
    fn look_for_share(&mut self, remote: &mut Remote, coordinator: &mut Coordinator) {
        let name = |(topic, number): &(TopicId, i32)| {
            coordinator.name_of(*topic).map(|topic| TopicPartition::new(topic.clone(), *number))
        };
        let wanted = match &remote.tasks {
            _ if self.is_given => None,
            Some(tasks) => tasks.wanted(coordinator),
            None => remote.wanted.as_ref().map(|wanted| wanted.iter().map(name).collect()),
        };
        let Some(named) = wanted else { return };
        match named {
            Some(partitions) => {
                self.last = Share { generation: self.generation, partitions };
                self.is_given = true;
            }
            None => coordinator.request_update(),
        }
    }

    /// It reads what it was given last, and nothing else: the coordinator is told at once.
    pub(super) fn remote_took_over(&mut self, now: Instant) {
        let Some(remote) = &mut self.remote else { return };
        let has_partitions = remote.wanted.take().map(|wanted| remote.owned = wanted).is_some();
        if has_partitions || remote.tasks.as_mut().is_some_and(TaskSide::take_over) {
            remote.share += 1;
            self.heartbeat_at = now;
        }
    }

    /// The answer to a heartbeat of this attempt.
    pub(super) fn remote_answered(
        &mut self,
        result: Result<Response, Lost>,
        coordinator: &mut Coordinator,
        now: Instant,
    ) {
        let Some(remote) = &mut self.remote else { return };
        let told = remote.under_way.take();
        let (error_code, epoch, interval_ms) = match &result {
            Ok(Response::ConsumerGroupHeartbeat(one)) => {
                (one.error_code, one.member_epoch, one.heartbeat_interval_ms)
            }
            Ok(Response::StreamsGroupHeartbeat(one)) => {
                (one.error_code, one.member_epoch, one.heartbeat_interval_ms)
            }
            _ => {
                remote.told = None;
                return coordinator.back_off(now);
            }
        };
        if error_code != NO_ERROR {
            remote.told = None;
            if self.stage == Stage::Joining {
                // Who may not even join asks again a little later.
                coordinator.back_off(now);
            }
            return self.refused(error_code, coordinator, now);
        }
        (remote.told, remote.interval) =
            (told, Duration::from_millis(u64::try_from(interval_ms).unwrap_or(0)));
        (self.member_id, self.written_id, self.generation) = (remote.id.clone(), remote.id.clone(), epoch);
        if self.stage == Stage::Joining {
            self.stage = Stage::Stable;
            self.heartbeat_at = now + remote.interval;
        }
        let has_other_share = match (result, &mut remote.tasks) {
            (Ok(Response::StreamsGroupHeartbeat(response)), Some(tasks)) => tasks.hear(&response),
            (Ok(Response::ConsumerGroupHeartbeat(response)), _) => {
                response.assignment.map(|share| remote.wanted = Some(one_by_one(&share))).is_some()
            }
            _ => false,
        };
        self.is_given &= !has_other_share;
        coordinator.heard(now);
    }

    /// Whatever it had read is lost, and what was said is forgotten.
    pub(super) fn remote_forgot(&mut self) {
        if let Some(remote) = &mut self.remote {
            remote.tasks.iter_mut().for_each(TaskSide::forget);
            let (id, tasks) = (remote.id.clone(), remote.tasks.take());
            *remote = Remote { id, interval: remote.interval, tasks, ..Remote::new(0) };
        }
    }

    /// Says that it leaves; a static member only for a while (KIP-848). `false`: nobody listens.
    pub(super) fn remote_goodbye(
        &self,
        coordinator: &mut Coordinator,
        now: Instant,
        out: &mut Outputs,
    ) -> bool {
        let Some(remote) = &self.remote else { return false };
        let is_told = self.generation > JOIN && coordinator.ready(now, out);
        if is_told {
            let epoch = if self.member.instance_id.is_some() { LEAVE_STATIC } else { LEAVE };
            coordinator.ask(self.remote_request(remote, epoch), Ask::Leave, None, now, out);
        }
        is_told
    }
}
