//! The membership in a share group. There is no revocation: an assignment applies at once.

use std::sync::Arc;

use broker::collections::VecSet;
use broker::ids::{LogId, TopicId, TopicPartition};
use broker::io::{Address, Input};
use broker::time::{Duration, Instant, earliest};
use broker::timing::{Periodic, ProcessTiming};
use broker::wire::share::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use broker::wire::{ErrorCode, Response};
use plan::config::ConsumerConfig;
use plan::history::ShareMemberEvent;
use plan::seed::Seed;
use rand::RngCore;

use super::record;
use crate::client::GroupMember;
use crate::client::group::coordinator::{Coordinator, RequestTag};
use crate::host::Outputs;

/// The epoch with which a member joins.
const JOIN: i32 = 0;
/// The epoch with which a member leaves.
const LEAVE: i32 = -1;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// It joins, or is a member.
    Active,
    /// It must still send the heartbeat with which it leaves.
    Leaving,
    /// It is not in the group, and joins at the next poll.
    Outside,
}

/// The heartbeats and the assignment of a member.
#[derive(Debug)]
pub(super) struct Membership {
    pub coordinator: Coordinator,
    /// The member id, which is kept for the life of the process. It has at most 36 characters.
    ///
    /// Differs from Kafka: the member id of a share consumer begins with the client's name, so that traces
    /// can be read.
    pub id: Arc<str>,
    /// The partitions to fetch from.
    pub assignment: Vec<LogId>,
    pub fatal_error: Option<ErrorCode>,
    group: Arc<str>,
    topics: Vec<Arc<str>>,
    stage: Stage,
    epoch: i32,
    /// The last assignment, while the metadata lacks one of its topics.
    target: Option<VecSet<(TopicId, i32)>>,
    /// Whether the last heartbeat has succeeded, so that the next one can omit the subscription.
    is_in_sync: bool,
    is_in_flight: bool,
    heartbeat_at: Instant,
    pub timing: ProcessTiming,
    max_poll_interval: Duration,
    /// When the member leaves for lack of polls, unless the application is waiting in one.
    poll_deadline: Option<Instant>,
    is_closing: bool,
}

impl Membership {
    pub fn new(member: &GroupMember, config: &ConsumerConfig, bootstrap: &[Address], seed: u64) -> Self {
        let unique = Seed(seed).stream("group/member-id").next_u32();
        Membership {
            coordinator: Coordinator::new(member, config, bootstrap, seed),
            id: format!("{:.27}-{unique:08x}", member.client_id).into(),
            assignment: Vec::new(),
            fatal_error: None,
            group: member.group.clone(),
            topics: member.topics.clone(),
            stage: Stage::Outside,
            epoch: JOIN,
            target: None,
            is_in_sync: false,
            is_in_flight: false,
            heartbeat_at: Instant::ZERO,
            timing: ProcessTiming::REGULAR,
            max_poll_interval: config.max_poll_interval,
            poll_deadline: None,
            is_closing: false,
        }
    }

    /// Notes a poll, in which the application may be waiting for records.
    pub fn on_poll(&mut self, now: Instant, is_waiting: bool) {
        self.poll_deadline = (!is_waiting).then_some(now + self.max_poll_interval);
        if self.stage != Stage::Active {
            self.stage = Stage::Active;
            self.heartbeat_at = now;
        }
    }

    /// Leaves the group for good.
    pub fn close(&mut self) {
        self.is_closing = true;
    }

    pub fn is_closed(&self) -> bool {
        self.is_closing && self.stage == Stage::Outside && !self.is_in_flight
    }

    pub fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        for response in self.coordinator.step(now, input, out) {
            if matches!(response.tag, RequestTag::FindCoordinator) {
                continue;
            }
            self.is_in_flight = false;
            self.is_in_sync = false;
            if !(self.stage != Stage::Active || matches!(response.tag, RequestTag::LeaveGroup)) {
                match response.result {
                    Ok(Response::ShareGroupHeartbeat(response)) => self.on_response(*response, now),
                    _ => self.coordinator.back_off(now),
                }
            }
        }
    }

    fn on_response(&mut self, response: ShareGroupHeartbeatResponse, now: Instant) {
        use ErrorCode::*;
        match ErrorCode::try_from_code(response.error_code) {
            None => {
                self.coordinator.on_success(now);
                self.epoch = response.member_epoch;
                self.is_in_sync = true;
                let interval = Duration::from_millis(response.heartbeat_interval_ms.unsigned_abs().into());
                self.heartbeat_at = self.timing.next(Periodic::MemberHeartbeat, interval, now);
                self.target =
                    response.assignment.map(|assignment| assignment.partitions).or(self.target.take());
            }
            Some(NotCoordinator | CoordinatorNotAvailable) => self.coordinator.on_retriable_error(true, now),
            Some(CoordinatorLoadInProgress) => self.coordinator.back_off(now),
            Some(FencedMemberEpoch | UnknownMemberId) => {
                self.coordinator.back_off(now);
                self.forget_assignment();
            }
            Some(error) => {
                self.fatal_error = Some(error);
                self.stage = Stage::Outside;
                self.forget_assignment();
            }
        }
    }

    fn forget_assignment(&mut self) {
        self.epoch = JOIN;
        self.target = (!self.assignment.is_empty()).then(VecSet::new);
    }

    /// Applies the assignment, and sends the heartbeat that is due.
    pub fn pump(&mut self, now: Instant, out: &mut Outputs) {
        let is_stale = self.poll_deadline.take_if(|at| *at <= now).is_some();
        if self.stage == Stage::Active && (is_stale || self.is_closing) {
            self.stage =
                if self.epoch == JOIN && !self.is_in_flight { Stage::Outside } else { Stage::Leaving };
            self.forget_assignment();
        }
        self.coordinator.pump(None, now, out);
        let is_due = self.stage == Stage::Leaving || self.stage == Stage::Active && self.heartbeat_at <= now;
        if is_due && !self.is_in_flight && self.coordinator.ready(now, out) {
            self.send_heartbeat(now, out);
        }
    }

    /// Makes the last assignment the current one, as far as the metadata has its topics.
    pub fn apply_assignment(&mut self, out: &mut Outputs) {
        let Some(target) = self.target.take() else { return };
        let resolved: Vec<_> = target
            .iter()
            .filter_map(|&(topic_id, number)| {
                Some(LogId {
                    partition: TopicPartition::new(self.coordinator.name_of(topic_id)?.clone(), number),
                    topic_id,
                })
            })
            .collect();
        if resolved.len() < target.len() {
            self.coordinator.request_update();
            self.target = Some(target);
        }
        if resolved != self.assignment || self.target.is_none() && resolved.is_empty() {
            record(
                ShareMemberEvent::Assigned {
                    member: self.id.clone(),
                    partitions: resolved.iter().map(|log| log.partition.clone()).collect(),
                },
                out,
            );
            self.assignment = resolved;
        }
    }

    fn send_heartbeat(&mut self, now: Instant, out: &mut Outputs) {
        let is_leaving = self.stage == Stage::Leaving;
        let is_full = !is_leaving && (self.epoch == JOIN || !self.is_in_sync);
        let request = ShareGroupHeartbeatRequest {
            group_id: self.group.clone(),
            member_id: self.id.clone(),
            member_epoch: if is_leaving { LEAVE } else { self.epoch },
            rack_id: None,
            subscribed_topic_names: is_full.then(|| self.topics.clone()),
        };
        let tag = if is_leaving { RequestTag::LeaveGroup } else { RequestTag::GroupHeartbeat { attempt: 0 } };
        self.coordinator.send(request, tag, None, now, out);
        self.is_in_flight = true;
        if is_leaving {
            self.stage = Stage::Outside;
        }
    }

    pub fn next_deadline(&self, now: Instant) -> Option<Instant> {
        let heartbeat = Some(self.heartbeat_at).filter(|at| self.stage == Stage::Active && *at > now);
        earliest(earliest(heartbeat, self.poll_deadline), self.coordinator.next_deadline(None, now))
    }
}
