//! One member of a group of the classic protocol (`AbstractCoordinator`): it joins, stays alive, and leaves.

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::TopicPartition;
use broker::time::{Duration, Instant};
use broker::wire::StrBytes;
use broker::wire::messages::join_group_request::JoinGroupRequestProtocol;
use broker::wire::messages::leave_group_request::MemberIdentity;
use broker::wire::messages::sync_group_request::SyncGroupRequestAssignment;
use broker::wire::messages::{
    GroupId, HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, SyncGroupRequest,
};
use bytes::Bytes;

use super::answers::Election;
use super::consumer::GroupMember;
use super::coordinator::{Ask, Coordinator};
use super::custom::Custom;
use super::remote::Remote;
use super::subscription::{Share, subscription, text};
use crate::client::config::ConsumerConfig;
use crate::host::Outputs;

/// How much longer than the longest rebalance an answer to JoinGroup may take (`JOIN_GROUP_TIMEOUT_LAPSE`).
const JOIN_LAPSE: Duration = Duration::from_secs(5);

/// How far it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// In no generation: it must join.
    Outside,
    /// A JoinGroup is under way.
    Joining,
    /// It belongs to a generation and waits for its share. As in the Java client it says meanwhile that it lives, and looks for
    /// another coordinator if this one is silent.
    Syncing,
    /// It knows its share in this generation.
    Stable,
    /// It has told the coordinator that it leaves.
    Leaving,
    /// It is in the group no more and will not join: it left, or another consumer has taken its place and it gives up, as the
    /// Java client does with an exception.
    Gone,
}

/// The member's side of a group.
#[derive(Debug)]
pub(super) struct Membership {
    pub member: GroupMember,
    pub config: ConsumerConfig,
    pub stage: Stage,
    pub member_id: Arc<str>,
    /// The `member.id` with which it was given a share last: that one is written down.
    pub written_id: Arc<str>,
    pub generation: i32,
    /// The group begins anew, or must.
    pub must_join: bool,
    /// It was told that it is no member: whatever it reads may be read by others already.
    pub is_lost: bool,
    /// It was told that another consumer has taken its place (KIP-345), and nobody has said so yet.
    pub is_fenced: bool,
    /// What it was given last; assignors remember it.
    pub last: Share,
    /// [`Membership::last`] is new and nobody has taken it over yet.
    pub is_given: bool,
    /// How many partitions the topics had when it shared them out; `None`: somebody else did.
    pub decided_on: Option<VecMap<Arc<str>, i32>>,
    /// Set while the leader waits for metadata.
    pub election: Option<Election>,
    pub attempt: u64,
    pub heartbeat_at: Instant,
    /// The coordinator assigns (KIP-848): everything goes through it.
    pub remote: Option<Remote>,
    /// The application assigns.
    pub custom: Option<Custom>,
}

impl Membership {
    pub fn new(member: GroupMember, config: ConsumerConfig, seed: u64) -> Self {
        Membership {
            remote: config.is_assigned_by_broker().then(|| Remote::new(seed)),
            custom: None,
            member,
            config,
            stage: Stage::Outside,
            member_id: Arc::from(""),
            written_id: Arc::from(""),
            generation: -1,
            must_join: false,
            is_lost: false,
            is_fenced: false,
            last: Share::nothing(),
            is_given: false,
            decided_on: None,
            election: None,
            attempt: 0,
            heartbeat_at: Instant::ZERO,
        }
    }

    /// How long the coordinator may be silent.
    pub fn patience(&self) -> Option<Duration> {
        self.is_in_generation().then_some(self.config.session_timeout)
    }

    /// Must it join? A member that shared out partitions must also if there are others by now (`rejoinNeededOrPending`), and once it
    /// has seen that it must, whatever a broker says next that lags behind.
    pub fn wants_to_join(&mut self, coordinator: &Coordinator) -> bool {
        let is_outdated = || self.decided_on.as_ref().is_some_and(|on| *on != coordinator.partition_counts());
        match self.stage {
            Stage::Outside => true,
            Stage::Stable => {
                self.must_join = self.must_join || is_outdated();
                self.must_join
            }
            Stage::Joining | Stage::Syncing | Stage::Leaving | Stage::Gone => false,
        }
    }

    fn is_in_generation(&self) -> bool {
        matches!(self.stage, Stage::Syncing | Stage::Stable)
    }

    /// Nobody coordinates any more: what a joining member was promised counts for nothing.
    pub fn lost_coordinator(&mut self) {
        if self.stage == Stage::Syncing {
            self.stage = Stage::Outside;
            self.attempt += 1;
        }
    }

    /// Tells the coordinator that it is alive, if that is due.
    pub fn heartbeat(&mut self, coordinator: &mut Coordinator, now: Instant, out: &mut Outputs) {
        if self.remote.is_some() {
            return self.remote_heartbeat(coordinator, now, out);
        }
        if !self.is_in_generation() || self.heartbeat_at > now || !coordinator.ready(now, out) {
            return;
        }
        self.heartbeat_at = now + self.config.heartbeat_interval;
        let request = HeartbeatRequest::default()
            .with_group_id(GroupId(text(&self.member.group)))
            .with_generation_id(self.generation)
            .with_member_id(text(&self.member_id))
            .with_group_instance_id(self.instance_id());
        coordinator.ask(request, Ask::Heartbeat { attempt: self.attempt }, None, now, out);
    }

    /// Joins, or joins again. `owned`: what it still reads.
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
            let told = subscription(*assignor, &self.member.topics, owned, &self.last);
            let (name, told) = match &self.custom {
                Some(custom) => (custom.name, custom.enclose(told)),
                None => (assignor.name(), told),
            };
            JoinGroupRequestProtocol::default().with_name(text(name)).with_metadata(told)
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
        self.is_given = false;
        self.attempt += 1;
        let patience = Some(self.config.max_poll_interval + JOIN_LAPSE);
        coordinator.ask(request, Ask::Join { attempt: self.attempt }, patience, now, out);
    }

    /// Asks for its share; the leader of the group brings everybody's.
    pub fn sync(
        &mut self,
        shares: Vec<(Arc<str>, Bytes)>,
        protocol: Option<StrBytes>,
        coordinator: &mut Coordinator,
        now: Instant,
        out: &mut Outputs,
    ) {
        let share = |(id, share): (Arc<str>, Bytes)| {
            SyncGroupRequestAssignment::default().with_member_id(text(&id)).with_assignment(share)
        };
        let request = SyncGroupRequest::default()
            .with_group_id(GroupId(text(&self.member.group)))
            .with_generation_id(self.generation)
            .with_member_id(text(&self.member_id))
            .with_group_instance_id(self.instance_id())
            .with_protocol_type(Some(text("consumer")))
            .with_protocol_name(protocol)
            .with_assignments(shares.into_iter().map(share).collect());
        self.stage = Stage::Syncing;
        self.heartbeat_at = now + self.config.heartbeat_interval;
        coordinator.ask(request, Ask::Sync { attempt: self.attempt }, None, now, out);
    }

    /// It reads what it was given last. `gave_up`: and not some of what it had, which others can be given when it has said so
    /// (KIP-429).
    pub fn took_over(&mut self, gave_up: bool, now: Instant) {
        match self.remote {
            Some(_) => self.remote_took_over(now),
            None => self.must_join |= gave_up,
        }
    }

    /// Leaves for good.
    pub fn leave(&mut self, coordinator: &mut Coordinator, now: Instant, out: &mut Outputs) {
        let is_told = self.say_goodbye("the consumer is being closed", coordinator, now, out);
        self.stage = if is_told { Stage::Leaving } else { Stage::Gone };
    }

    /// The application has not polled for too long (`max.poll.interval.ms`): others are to read what it has.
    pub fn give_place(&mut self, coordinator: &mut Coordinator, now: Instant, out: &mut Outputs) {
        self.say_goodbye("consumer poll timeout has expired", coordinator, now, out);
        self.is_lost = true;
        self.stage = Stage::Outside;
    }

    /// Tells the coordinator that it leaves. A static member says nothing: it keeps its place until its session is over
    /// (KIP-345). Without a coordinator that listens nothing can be said, and the session ends by itself.
    fn say_goodbye(
        &mut self,
        reason: &str,
        coordinator: &mut Coordinator,
        now: Instant,
        out: &mut Outputs,
    ) -> bool {
        if self.remote.is_some() {
            let is_told = self.remote_goodbye(coordinator, now, out);
            self.forget();
            return is_told;
        }
        let is_known = !self.member_id.is_empty() && self.member.instance_id.is_none();
        let is_told = is_known && coordinator.ready(now, out);
        if is_told {
            let member = MemberIdentity::default()
                .with_member_id(text(&self.member_id))
                .with_reason(Some(text(reason)));
            let request = LeaveGroupRequest::default()
                .with_group_id(GroupId(text(&self.member.group)))
                .with_members(vec![member]);
            coordinator.ask(request, Ask::Leave, None, now, out);
        }
        self.forget();
        is_told
    }

    /// It belongs to no generation any more.
    pub fn forget(&mut self) {
        self.member_id = Arc::from("");
        self.generation = -1;
        self.is_given = false;
        self.attempt += 1;
        self.remote_forgot();
    }

    /// Has a coordinator written down who it is?
    pub fn is_written(&self) -> bool {
        self.written_id == self.member_id
    }

    pub fn instance_id(&self) -> Option<StrBytes> {
        self.member.instance_id.as_deref().map(text)
    }

    /// When it has something to say.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.is_in_generation().then_some(self.heartbeat_at)
    }
}

pub(super) fn millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}
