//! Group membership in the classic protocol (`AbstractCoordinator`): joining, heartbeats and leaving.

use std::sync::Arc;

use broker::IdleTimers;
use broker::collections::{VecMap, VecSet};
use broker::ids::TopicPartition;
use broker::time::{Duration, Instant};
use broker::timing::{Periodic, ProcessTiming};
use broker::wire::messages::join_group_request::JoinGroupRequestProtocol;
use broker::wire::messages::leave_group_request::MemberIdentity;
use broker::wire::messages::sync_group_request::SyncGroupRequestAssignment;
use broker::wire::messages::{
    GroupId, HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest,
};
use broker::wire::{ErrorCode, StrBytes};
use bytes::Bytes;
use plan::config::ConsumerConfig;

use super::consumer::GroupMember;
use super::consumer_protocol::HeartbeatState;
use super::coordinator::{Coordinator, RequestTag};
use super::custom_assignor::CustomAssignor;
use super::responses::DeferredAssignment;
use super::subscription::{MemberAssignment, subscription, text};
use crate::host::Outputs;

/// The margin added to the rebalance timeout for a JoinGroup request (`JOIN_GROUP_TIMEOUT_LAPSE`).
const JOIN_TIMEOUT_MARGIN: Duration = Duration::from_secs(5);
/// The margin that librdkafka adds to the session timeout for a SyncGroup request, and to the poll interval for a
/// JoinGroup request (`rd_kafka_SyncGroupRequest`, `rd_kafka_JoinGroupRequest`).
const LIBRDKAFKA_MARGIN: Duration = Duration::from_secs(3);

/// The state of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// Not in any generation; the member must join.
    Unjoined,
    /// A JoinGroup request is in flight.
    Joining,
    /// In a generation and waiting for the assignment. As in the Java client, the member sends heartbeats
    /// meanwhile and rediscovers the coordinator if it does not respond.
    Syncing,
    /// The member has its assignment for this generation.
    Stable,
    /// The member has sent its leave request.
    Leaving,
    /// Out of the group permanently: the member left, or got a fatal error.
    Closed,
}

/// The client-side state of one consumer's membership in its group.
#[derive(Debug)]
pub(super) struct Membership {
    pub member: GroupMember,
    pub config: ConsumerConfig,
    pub stage: Stage,
    pub member_id: Arc<str>,
    /// The `member.id` under which the member last got an assignment, which the coordinator has therefore
    /// persisted.
    pub persisted_id: Arc<str>,
    pub generation: i32,
    /// Whether the member must rejoin, because a rebalance is in progress or needed.
    pub must_join: bool,
    /// Whether the member leaves permanently even if it is static (`LEAVE_GROUP`, KIP-1092).
    pub must_leave: bool,
    /// Whether the member was evicted, so that other members may already own its partitions.
    pub is_lost: bool,
    /// The fatal error that has ended the membership, until the process exits with it.
    pub fatal_error: Option<ErrorCode>,
    /// When a SyncGroup or Heartbeat response last confirmed the session.
    pub confirmed_at: Instant,
    /// The last assignment received, which sticky assignors use.
    pub last_assignment: MemberAssignment,
    /// Whether [`Membership::last_assignment`] is new and has not been applied yet.
    pub has_new_assignment: bool,
    /// The partition counts used when this member computed the assignment; `None` if it was not the leader.
    pub assigned_partition_counts: Option<VecMap<Arc<str>, i32>>,
    /// The version of the metadata with which they were last compared.
    pub compared_metadata_version: Option<u64>,
    /// The JoinGroup response, kept while this member, as group leader, waits for topic metadata.
    pub deferred_assignment: Option<DeferredAssignment>,
    pub attempt: u64,
    pub heartbeat_at: Instant,
    pub timing: ProcessTiming,
    /// Set when the coordinator computes assignments (KIP-848); it then handles all membership requests.
    pub remote: Option<HeartbeatState>,
    /// Set when the application computes assignments.
    pub custom: Option<CustomAssignor>,
}

impl Membership {
    pub fn new(member: GroupMember, config: ConsumerConfig, seed: u64) -> Self {
        Membership {
            remote: config.is_assigned_by_broker().then(|| HeartbeatState::new(seed)),
            custom: None,
            member,
            config,
            stage: Stage::Unjoined,
            member_id: Arc::from(""),
            persisted_id: Arc::from(""),
            generation: -1,
            must_join: false,
            must_leave: false,
            is_lost: false,
            fatal_error: None,
            confirmed_at: Instant::ZERO,
            last_assignment: MemberAssignment::empty(),
            has_new_assignment: false,
            assigned_partition_counts: None,
            compared_metadata_version: None,
            deferred_assignment: None,
            attempt: 0,
            heartbeat_at: Instant::ZERO,
            timing: ProcessTiming::REGULAR,
        }
    }

    /// Returns how long the coordinator may go without responding before it is rediscovered.
    pub fn response_timeout(&self) -> Option<Duration> {
        self.is_in_generation().then_some(self.config.session_timeout)
    }

    /// Returns whether the member must join. The group leader also must if partition counts have changed
    /// since it assigned (`rejoinNeededOrPending`); that decision stands even if a lagging broker later
    /// reports the old counts.
    pub fn needs_rejoin(&mut self, coordinator: &Coordinator) -> bool {
        match self.stage {
            Stage::Unjoined => true,
            Stage::Stable => {
                self.must_join = self.must_join || self.have_partitions_changed(coordinator);
                self.must_join
            }
            Stage::Joining | Stage::Syncing | Stage::Leaving | Stage::Closed => false,
        }
    }

    /// Compares the partition counts of the assignment with the metadata, if that is new or has been discarded.
    fn have_partitions_changed(&mut self, coordinator: &Coordinator) -> bool {
        let Some(assigned) = &self.assigned_partition_counts else { return false };
        let version = coordinator.metadata_version();
        if self.compared_metadata_version == Some(version) && coordinator.knows_brokers() {
            return false;
        }
        self.compared_metadata_version = Some(version);
        let counts = coordinator.partition_counts();
        if self.member.library.behaviour().watches_partitions {
            return *assigned != counts;
        }
        counts.keys().any(|topic| !assigned.contains_key(topic))
    }

    fn is_in_generation(&self) -> bool {
        matches!(self.stage, Stage::Syncing | Stage::Stable)
    }

    /// Handles the loss of the coordinator: a member that is waiting for its assignment must join again.
    pub fn on_coordinator_lost(&mut self) {
        if self.stage == Stage::Syncing {
            self.stage = Stage::Unjoined;
            self.attempt += 1;
        }
    }

    /// Returns when librdkafka gives up its assignment unless the coordinator responds. The Java client reads
    /// on, and so does librdkafka with `group.protocol=consumer`. Source: `rd_kafka_cgrp_session_timeout_check`.
    pub fn session_deadline(&self) -> Option<Instant> {
        let applies =
            self.member.library.is_librdkafka() && self.remote.is_none() && self.stage == Stage::Stable;
        if !applies {
            return None;
        }
        Some(self.confirmed_at + self.config.session_timeout)
    }

    /// Treats the partitions as lost once [`Membership::session_deadline`] has passed.
    pub fn expire_session(&mut self, now: Instant) {
        if self.session_deadline().is_some_and(|deadline| deadline <= now) {
            self.reset_generation();
            self.is_lost = true;
            self.stage = Stage::Unjoined;
        }
    }

    /// Lists the next heartbeat and [`Membership::session_deadline`]. The session is listed by its end, so nothing is
    /// skipped until a response has renewed it.
    pub fn idle_timers(&mut self, idle: &mut IdleTimers) {
        idle.timer(&mut self.heartbeat_at);
        if let Some(mut deadline) = self.session_deadline() {
            let timeout_us = deadline.0 - self.confirmed_at.0;
            idle.timer(&mut deadline);
            self.confirmed_at = Instant(deadline.0 - timeout_us);
        }
    }

    /// Sets the time of the next heartbeat.
    pub fn schedule_heartbeat(&mut self, interval: Duration, now: Instant) {
        self.heartbeat_at = self.timing.next(Periodic::MemberHeartbeat, interval, now);
    }

    /// Sends a heartbeat if one is due.
    pub fn heartbeat(&mut self, coordinator: &mut Coordinator, now: Instant, out: &mut Outputs) {
        if self.remote.is_some() {
            return self.remote_heartbeat(coordinator, now, out);
        }
        if !self.is_in_generation() || self.heartbeat_at > now || !coordinator.ready(now, out) {
            return;
        }
        self.schedule_heartbeat(self.config.heartbeat_interval, now);
        let request = HeartbeatRequest::default()
            .with_group_id(GroupId(text(&self.member.group)))
            .with_generation_id(self.generation)
            .with_member_id(text(&self.member_id))
            .with_group_instance_id(self.instance_id());
        let timeout = self.librdkafka_timeout(self.config.session_timeout);
        coordinator.send(request, RequestTag::Heartbeat { attempt: self.attempt }, timeout, now, out);
    }

    /// Joins or rejoins the group. `owned` holds the partitions that the member still reads.
    pub fn join(
        &mut self,
        owned: &VecSet<TopicPartition>,
        coordinator: &mut Coordinator,
        now: Instant,
        out: &mut Outputs,
    ) {
        if self.remote.is_some() {
            return self.remote_join(coordinator, now, out);
        }
        let protocol = |assignor: &super::Assignor| {
            let encoded = subscription(*assignor, &self.member.topics, owned, &self.last_assignment);
            let (name, encoded) = match &self.custom {
                Some(custom) => (custom.name, custom.add_user_data(encoded)),
                None => (assignor.name(), encoded),
            };
            JoinGroupRequestProtocol::default().with_name(text(name)).with_metadata(encoded)
        };
        let request = JoinGroupRequest::default()
            .with_group_id(GroupId(text(&self.member.group)))
            .with_session_timeout_ms(millis(self.config.session_timeout))
            .with_rebalance_timeout_ms(millis(self.config.max_poll_interval))
            .with_member_id(text(&self.member_id))
            .with_group_instance_id(self.instance_id())
            .with_protocol_type(text("consumer"))
            .with_protocols(self.config.assignors.iter().map(protocol).collect());
        self.stage = Stage::Joining;
        self.must_join = false;
        self.has_new_assignment = false;
        self.attempt += 1;
        // Source: `AbstractCoordinator.sendJoinGroupRequest`, `rd_kafka_JoinGroupRequest`.
        let response_timeout = Some(if self.member.library.is_librdkafka() {
            self.config.max_poll_interval + LIBRDKAFKA_MARGIN
        } else {
            (self.config.max_poll_interval + JOIN_TIMEOUT_MARGIN).max(self.config.request_timeout)
        });
        coordinator.send(
            request,
            RequestTag::JoinGroup { attempt: self.attempt },
            response_timeout,
            now,
            out,
        );
    }

    /// Sends SyncGroup; the group leader includes the assignments of all members.
    pub fn sync(
        &mut self,
        assignments: Vec<(Arc<str>, Bytes)>,
        protocol: Option<StrBytes>,
        coordinator: &mut Coordinator,
        now: Instant,
        out: &mut Outputs,
    ) {
        let assignment = |(id, assignment): (Arc<str>, Bytes)| {
            SyncGroupRequestAssignment::default().with_member_id(text(&id)).with_assignment(assignment)
        };
        let request = SyncGroupRequest::default()
            .with_group_id(GroupId(text(&self.member.group)))
            .with_generation_id(self.generation)
            .with_member_id(text(&self.member_id))
            .with_group_instance_id(self.instance_id())
            .with_protocol_type(Some(text("consumer")))
            .with_protocol_name(protocol)
            .with_assignments(assignments.into_iter().map(assignment).collect());
        self.stage = Stage::Syncing;
        self.schedule_heartbeat(self.config.heartbeat_interval, now);
        let timeout = self.librdkafka_timeout(self.config.session_timeout + LIBRDKAFKA_MARGIN);
        coordinator.send(request, RequestTag::SyncGroup { attempt: self.attempt }, timeout, now, out);
    }

    /// Returns how long librdkafka waits for the response to a request that has this timeout of its own;
    /// `None` in Java. Source: `rd_kafka_buf_calc_timeout`.
    pub(super) fn librdkafka_timeout(&self, timeout: Duration) -> Option<Duration> {
        self.config.socket_timeout.map(|limit| limit.min(timeout))
    }

    /// Records that the last assignment was applied. `has_revoked` means that partitions were revoked, which
    /// other members can get once this one has reported it (KIP-429).
    pub fn on_assignment_applied(&mut self, has_revoked: bool, now: Instant) {
        match self.remote {
            Some(_) => self.acknowledge_assignment(now),
            None => self.must_join |= has_revoked,
        }
    }

    /// Leaves the group permanently.
    pub fn leave(&mut self, coordinator: &mut Coordinator, now: Instant, out: &mut Outputs) {
        let is_sent = self.send_leave("the consumer is being closed", coordinator, now, out);
        self.stage = if is_sent { Stage::Leaving } else { Stage::Closed };
    }

    /// Leaves the group because `max.poll.interval.ms` is exceeded. With `group.protocol=consumer`,
    /// librdkafka only stops its heartbeats, because it would leave after the application's rebalance
    /// callback. Source: `rd_kafka_cgrp_max_poll_interval_check_tmr_cb`.
    pub fn on_poll_timeout(&mut self, coordinator: &mut Coordinator, now: Instant, out: &mut Outputs) {
        if self.remote.is_none() || !self.member.library.is_librdkafka() {
            return self.leave_and_reset(coordinator, now, out);
        }
        self.reset_generation();
        self.is_lost = true;
        self.stage = Stage::Unjoined;
    }

    /// Leaves the group so that others take over the partitions. The member may rejoin.
    pub fn leave_and_reset(&mut self, coordinator: &mut Coordinator, now: Instant, out: &mut Outputs) {
        self.send_leave("consumer poll timeout has expired", coordinator, now, out);
        self.is_lost = true;
        self.stage = Stage::Unjoined;
    }

    /// Sends a leave request and returns whether it did. A static member sends none and stays in the group
    /// until its session expires (KIP-345). If the coordinator is not ready, nothing is sent and the session
    /// expires.
    fn send_leave(
        &mut self,
        reason: &str,
        coordinator: &mut Coordinator,
        now: Instant,
        out: &mut Outputs,
    ) -> bool {
        if self.remote.is_some() {
            let is_sent = self.remote_leave(coordinator, now, out);
            self.reset_generation();
            return is_sent;
        }
        let is_known = !self.member_id.is_empty() && !self.keeps_assignment();
        let is_sent = is_known && coordinator.ready(now, out);
        if is_sent {
            let member = MemberIdentity::default()
                .with_member_id(text(&self.member_id))
                .with_reason(Some(text(reason)));
            let request = LeaveGroupRequest::default()
                .with_group_id(GroupId(text(&self.member.group)))
                .with_members(vec![member]);
            coordinator.send(request, RequestTag::LeaveGroup, None, now, out);
        }
        self.reset_generation();
        is_sent
    }

    /// Returns whether the coordinator should keep the member's assignment after it has stopped.
    pub fn keeps_assignment(&self) -> bool {
        self.member.instance_id.is_some() && !self.must_leave
    }

    /// Resets the member id and generation.
    pub fn reset_generation(&mut self) {
        self.member_id = Arc::from("");
        self.generation = -1;
        self.has_new_assignment = false;
        self.attempt += 1;
        self.reset_heartbeat_state();
    }

    /// Returns whether a coordinator has persisted the current member id.
    pub fn is_id_persisted(&self) -> bool {
        self.persisted_id == self.member_id
    }

    pub fn instance_id(&self) -> Option<StrBytes> {
        self.member.instance_id.as_deref().map(text)
    }

    /// Returns when the next heartbeat is due.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.is_in_generation().then_some(self.heartbeat_at)
    }
}

pub(super) fn millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}
