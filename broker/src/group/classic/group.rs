//! The state of a classic group, and the validation common to all its requests.

use std::sync::Arc;

use super::member::Member;
use crate::collections::{VecMap, VecSet};
use crate::defects::DefectSet;
use crate::group::record::StoredGroup;
use crate::rpc::Outbox;
use crate::time::{Duration, Instant, TimerQueue};
use crate::timing::ProcessTiming;
use crate::wire::messages::ConsumerProtocolSubscription;
use crate::wire::{ErrorCode, decode_versioned};

/// The protocol type of consumers.
pub const CONSUMER: &str = "consumer";

/// The state of a classic group (CG-1). Kafka's Dead state is represented by the group's absence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupState {
    /// The group has no members. It may still have offsets.
    Empty,
    /// The coordinator is waiting for the members to join.
    PreparingRebalance,
    /// All members have joined, and the leader's assignment is not yet committed.
    CompletingRebalance,
    /// The assignment is committed and available to the members.
    Stable,
}

impl GroupState {
    /// Returns Kafka's name for the state, as used by DescribeGroups and ListGroups.
    pub fn name(self) -> &'static str {
        match self {
            GroupState::Empty => "Empty",
            GroupState::PreparingRebalance => "PreparingRebalance",
            GroupState::CompletingRebalance => "CompletingRebalance",
            GroupState::Stable => "Stable",
        }
    }
}

/// A timer of a classic group, keyed by group id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupTimer {
    /// Ends the join phase, even if some members have not rejoined.
    Join(Arc<str>),
    /// Removes the members that have not sent SyncGroup.
    Sync(Arc<str>),
    /// Expires the session of the given member.
    Session(Arc<str>, Arc<str>),
}

/// The context of one operation on a classic group.
pub struct GroupContext<'a> {
    /// The current time.
    pub now: Instant,
    /// The value of `group.initial.rebalance.delay.ms`.
    pub initial_delay: Duration,
    /// The value of `group.max.size`.
    pub max_size: usize,
    /// The coordinator's timers.
    pub timers: &'a mut TimerQueue<GroupTimer>,
    /// The buffer for outgoing responses and trace events.
    pub out: &'a mut Outbox,
    /// The known Kafka bugs that are deliberately enabled in this run.
    pub defects: &'a DefectSet,
    /// Decides which member succeeds a leader.
    pub timing: ProcessTiming,
}

/// The reason, if any, to persist a group after an operation. See [`ClassicGroup::to_stored`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub enum Persist {
    /// The group's metadata need not be written to `__consumer_offsets`.
    No,
    /// The group became empty. No request waits for the write.
    State,
    /// A static member rejoined with member id `id`, replacing `before`. It gets its response once the write
    /// is committed. See [`ClassicGroup::complete_static_rejoin`].
    StaticRejoin { id: Arc<str>, before: Arc<str> },
    /// The leader sent the assignment. The members receive it once the write is committed. See
    /// [`ClassicGroup::complete_sync`].
    Assignment,
}

/// A group that uses the classic rebalance protocol (JoinGroup, SyncGroup, Heartbeat).
#[derive(Debug)]
pub struct ClassicGroup {
    /// The `group.id`.
    pub id: Arc<str>,
    pub(super) state: GroupState,
    pub(super) generation: i32,
    pub(super) protocol_type: Arc<str>,
    pub(super) protocol: Option<Arc<str>>,
    pub(super) leader: Option<Arc<str>>,
    pub(super) members: VecMap<Arc<str>, Member>,
    /// Pending members: member ids that were issued but not yet used to join (KIP-394).
    pub(super) pending_members: VecSet<Arc<str>>,
    /// During the initial join phase of an empty group, the remaining time by which new members can extend
    /// the phase.
    pub(super) initial_delay_remaining: Option<Duration>,
    /// Whether a member has joined since the initial join phase was last extended.
    pub(super) new_member_added: bool,
}

impl ClassicGroup {
    /// Creates an empty group.
    pub fn new(id: Arc<str>) -> Self {
        ClassicGroup {
            id,
            state: GroupState::Empty,
            generation: 0,
            protocol_type: Arc::from(""),
            protocol: None,
            leader: None,
            members: VecMap::new(),
            pending_members: VecSet::new(),
            initial_delay_remaining: None,
            new_member_added: false,
        }
    }

    /// Creates a classic group from a downgraded consumer group, in the given generation. No session timers run until
    /// [`ClassicGroup::rebalance_after_downgrade`] is called.
    pub fn from_consumer_group(
        id: Arc<str>,
        generation: i32,
        members: VecMap<Arc<str>, Member>,
        leader: Option<Arc<str>>,
    ) -> Self {
        let mut group = ClassicGroup::new(id);
        group.generation = generation;
        group.members = members;
        group.leader = leader;
        group.protocol_type = Arc::from(CONSUMER);
        group.protocol = group.select_protocol();
        group
    }

    /// Restores a group from the state that an earlier coordinator persisted.
    pub fn from_stored(id: Arc<str>, stored: &StoredGroup, context: &mut GroupContext<'_>) -> Self {
        let mut group = ClassicGroup::new(id);
        group.generation = stored.generation;
        group.protocol_type = stored.protocol_type.clone();
        group.protocol = stored.protocol.clone();
        group.leader = stored.leader.clone();
        let protocol = stored.protocol.clone().unwrap_or_else(|| Arc::from(""));
        for member in &stored.members {
            group.members.insert(member.member_id.clone(), Member::from_stored(member, &protocol));
        }
        group.activate(group.leader.is_none() || group.members.len() > context.max_size, context);
        group
    }

    /// Starts the session timers and the rebalance of a group that was downgraded. The rebalance is not persisted, so a
    /// coordinator that takes over before it completes loads the group as stable, if it has a leader.
    pub fn rebalance_after_downgrade(&mut self, context: &mut GroupContext<'_>) {
        self.activate(true, context);
    }

    /// Starts a full session timeout for every member, and a rebalance if one is needed.
    fn activate(&mut self, needs_rebalance: bool, context: &mut GroupContext<'_>) {
        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        for id in &ids {
            self.reschedule_session_timeout(id, context);
        }
        if ids.is_empty() {
            return;
        }
        self.state = GroupState::Stable;
        if needs_rebalance {
            let store = self.prepare_rebalance(context);
            crate::invariant!(
                store == Persist::No,
                "group {} produced an assignment before any member joined",
                self.id
            );
        }
    }

    /// Returns the group's state in the form that is persisted.
    pub fn to_stored(&self, now: Instant) -> StoredGroup {
        let protocol = self.protocol.as_deref().unwrap_or("");
        let is_new = self.state == GroupState::CompletingRebalance;
        let assignment_of = |member: &Member| {
            if is_new { member.pending_assignment.clone() } else { member.assignment.clone() }
        };
        let members = self.members.iter();
        StoredGroup {
            protocol_type: self.protocol_type.clone(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            state_timestamp_ms: now.as_unix_ms(),
            members: members
                .map(|(id, member)| member.to_stored(id, protocol, assignment_of(member)))
                .collect(),
        }
    }

    /// Returns the group's state.
    pub fn state(&self) -> GroupState {
        self.state
    }

    /// Returns the generation id, which is 0 before the first rebalance.
    pub fn generation(&self) -> i32 {
        self.generation
    }

    /// Returns the protocol type: `consumer` for consumers, or an empty string before the first member joins.
    pub fn protocol_type(&self) -> &Arc<str> {
        &self.protocol_type
    }

    /// Returns the protocol (assignor) selected for the current generation.
    pub fn protocol(&self) -> Option<&Arc<str>> {
        self.protocol.as_ref()
    }

    /// Returns the members by `member.id`.
    pub fn members(&self) -> &VecMap<Arc<str>, Member> {
        &self.members
    }

    /// Returns the topics that the members subscribe to, regardless of assignment. Returns `None` if the
    /// members are not consumers or a subscription cannot be decoded.
    pub fn subscribed_topics(&self) -> Option<VecSet<Arc<str>>> {
        let protocol = self.protocol.as_deref().unwrap_or("");
        let mut topics = VecSet::new();
        for member in self.members.values() {
            let subscription: ConsumerProtocolSubscription =
                decode_versioned(member.metadata(protocol)).ok()?;
            topics.extend(subscription.topics.iter().map(|topic| Arc::from(topic.as_str())));
        }
        if &*self.protocol_type == CONSUMER { Some(topics) } else { None }
    }

    /// Unloads the group: cancels its timers and fails its pending requests with the error `error`.
    pub fn close(mut self, error: ErrorCode, context: &mut GroupContext<'_>) {
        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        for id in ids {
            self.remove_member(&id, error, context);
        }
        for id in std::mem::take(&mut self.pending_members) {
            context.timers.cancel(&GroupTimer::Session(self.id.clone(), id));
        }
        context.timers.cancel(&GroupTimer::Join(self.id.clone()));
        context.timers.cancel(&GroupTimer::Sync(self.id.clone()));
    }

    /// Returns the member that a request identifies (CG-3, CG-4).
    ///
    /// # Errors
    ///
    /// UNKNOWN_MEMBER_ID, or FENCED_INSTANCE_ID if another member id now holds the instance id.
    pub(super) fn validate_member(&self, id: &str, instance: Option<&str>) -> Result<&Member, ErrorCode> {
        if let Some(instance) = instance {
            match self.static_member(instance) {
                None => return Err(ErrorCode::UnknownMemberId),
                Some(current) if **current != *id => return Err(ErrorCode::FencedInstanceId),
                Some(_) => {}
            }
        }
        self.members.get(id).ok_or(ErrorCode::UnknownMemberId)
    }

    /// Returns the current `member.id` of a static member.
    pub(super) fn static_member(&self, instance: &str) -> Option<&Arc<str>> {
        let matches_instance = |member: &Member| member.instance_id.as_deref() == Some(instance);
        self.members.iter().find(|(_, member)| matches_instance(member)).map(|(id, _)| id)
    }

    /// Checks that a client may commit offsets (OFF-1). A non-member may commit only while the group is
    /// empty.
    ///
    /// # Errors
    ///
    /// UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, ILLEGAL_GENERATION or REBALANCE_IN_PROGRESS.
    pub fn check_commit(&self, id: &str, instance: Option<&str>, generation: i32) -> Result<(), ErrorCode> {
        // A KIP-848 consumer sends a member id even if it uses manual assignment.
        if generation < 0 && self.state == GroupState::Empty {
            return Ok(());
        }
        self.validate_member(id, instance)?;
        if generation != self.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        match self.state {
            GroupState::CompletingRebalance => Err(ErrorCode::RebalanceInProgress),
            _ => Ok(()),
        }
    }

    /// Restarts a member's session timer.
    pub fn reschedule_session_timeout(&self, id: &Arc<str>, context: &mut GroupContext<'_>) {
        if let Some(member) = self.members.get(id) {
            let timer = GroupTimer::Session(self.id.clone(), id.clone());
            context.timers.schedule(timer, context.now + member.session_timeout);
        }
    }

    /// Returns the largest rebalance timeout of any member, which bounds the join phase.
    pub(super) fn rebalance_timeout(&self) -> Duration {
        self.members.values().map(|member| member.rebalance_timeout).max().unwrap_or_default()
    }

    /// Returns the protocols that every member supports.
    pub(super) fn common_protocols(&self) -> Vec<Arc<str>> {
        let Some(first) = self.members.values().next() else { return Vec::new() };
        let is_common = |name: &Arc<str>| {
            self.members.values().all(|member| member.protocols.iter().any(|(protocol, _)| protocol == name))
        };
        first.protocols.iter().map(|(name, _)| name.clone()).filter(is_common).collect()
    }

    /// Selects the group's protocol. Each member votes for its most preferred common protocol, and ties go to
    /// the name that sorts first.
    pub(super) fn select_protocol(&self) -> Option<Arc<str>> {
        let common = self.common_protocols();
        let vote = |member: &Member| {
            member.protocols.iter().map(|(name, _)| name).find(|name| common.contains(name)).cloned()
        };
        let mut votes: VecMap<Arc<str>, usize> = VecMap::new();
        for choice in self.members.values().filter_map(vote) {
            *votes.entry(choice).or_default() += 1;
        }
        let best = votes.iter().max_by_key(|(name, count)| (**count, std::cmp::Reverse((*name).clone())))?;
        Some(best.0.clone())
    }
}
