//! A group: who is in it, and the rules that every request has in common.

use std::sync::Arc;

use super::member::Member;
use crate::collections::{VecMap, VecSet};
use crate::defects::DefectSet;
use crate::group::record::StoredGroup;
use crate::rpc::Outbox;
use crate::time::{Duration, Instant, TimerQueue};
use crate::wire::messages::ConsumerProtocolSubscription;
use crate::wire::{ErrorCode, decode_versioned};

/// The protocol type of consumers.
pub const CONSUMER: &str = "consumer";

/// Where a group is in its life (CG-1). Kafka's state Dead is the absence of the group here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupState {
    /// Nobody is in it; it may still have offsets.
    Empty,
    /// Members join.
    PreparingRebalance,
    /// All have joined; the leader's assignment is not committed yet.
    CompletingRebalance,
    /// Everybody can know their part.
    Stable,
}

impl GroupState {
    /// Kafka's name, as DescribeGroups and ListGroups tell it.
    pub fn name(self) -> &'static str {
        match self {
            GroupState::Empty => "Empty",
            GroupState::PreparingRebalance => "PreparingRebalance",
            GroupState::CompletingRebalance => "CompletingRebalance",
            GroupState::Stable => "Stable",
        }
    }
}

/// What a group does by the clock.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupTimer {
    /// The join phase is over, whoever is missing.
    Join(Arc<str>),
    /// Who has not asked for its part by now is out.
    Sync(Arc<str>),
    /// The member was silent for too long.
    Session(Arc<str>, Arc<str>),
}

/// The world around one call of a group.
pub struct Turn<'a> {
    /// Now.
    pub now: Instant,
    /// `group.initial.rebalance.delay.ms`.
    pub initial_delay: Duration,
    /// The coordinator's timers.
    pub timers: &'a mut TimerQueue<GroupTimer>,
    /// Answers go here.
    pub out: &'a mut Outbox,
    /// Planted bugs.
    pub defects: &'a DefectSet,
}

/// What the coordinator must write for a group: [`ClassicGroup::to_stored`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub enum Store {
    /// Nothing.
    No,
    /// That nobody is left: nobody waits for it.
    State,
    /// That a static member came back with this id, and had that one before: told to it when it is committed, see
    /// [`ClassicGroup::returned`].
    Return { id: Arc<str>, before: Arc<str> },
    /// The assignment: told to the members when it is committed, see [`ClassicGroup::assigned`].
    Assignment,
}

/// A group of the classic protocol.
#[derive(Debug)]
pub struct ClassicGroup {
    /// `group.id`.
    pub id: Arc<str>,
    pub(super) state: GroupState,
    pub(super) generation: i32,
    pub(super) protocol_type: Arc<str>,
    pub(super) protocol: Option<Arc<str>>,
    pub(super) leader: Option<Arc<str>>,
    pub(super) members: VecMap<Arc<str>, Member>,
    /// Ids that were handed out and whose owners have not joined with them yet (KIP-394).
    pub(super) expected: VecSet<Arc<str>>,
    /// In the first join phase of an empty group: how much longer newcomers may still extend it.
    pub(super) extension: Option<Duration>,
    /// Somebody came since the first join phase was last extended.
    pub(super) has_newcomer: bool,
}

impl ClassicGroup {
    /// A group that nobody has joined yet.
    pub fn new(id: Arc<str>) -> Self {
        ClassicGroup {
            id,
            state: GroupState::Empty,
            generation: 0,
            protocol_type: Arc::from(""),
            protocol: None,
            leader: None,
            members: VecMap::new(),
            expected: VecSet::new(),
            extension: None,
            has_newcomer: false,
        }
    }

    /// A group of consumers that has moved to the classic protocol in this generation. Nobody leads it yet, and nobody is heard
    /// of before [`ClassicGroup::wake`].
    pub fn of_consumers(id: Arc<str>, generation: i32, members: VecMap<Arc<str>, Member>) -> Self {
        let mut group = ClassicGroup::new(id);
        (group.generation, group.members) = (generation, members);
        group.protocol_type = Arc::from(CONSUMER);
        group.protocol = group.choose_protocol();
        group
    }

    /// A group as an earlier coordinator left it.
    pub fn of_stored(id: Arc<str>, stored: &StoredGroup, turn: &mut Turn<'_>) -> Self {
        let mut group = ClassicGroup::new(id);
        group.generation = stored.generation;
        group.protocol_type = stored.protocol_type.clone();
        group.protocol = stored.protocol.clone();
        group.leader = stored.leader.clone();
        let protocol = stored.protocol.clone().unwrap_or_else(|| Arc::from(""));
        for member in &stored.members {
            group.members.insert(member.member_id.clone(), Member::of_stored(member, &protocol));
        }
        group.wake(turn);
        group
    }

    /// The members have a whole session to be heard of. If nobody leads them, the group has come from the consumer protocol and
    /// has not shared out anything since: it rebalances.
    ///
    /// Differs from Kafka: there a group that comes from the consumer protocol is written with a leader. A coordinator that
    /// takes over before the rebalance is over finds it stable, and nobody reads what the last consumer had.
    pub fn wake(&mut self, turn: &mut Turn<'_>) {
        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        ids.iter().for_each(|id| self.expect_heartbeat(id, turn));
        if ids.is_empty() {
            return;
        }
        self.state = GroupState::Stable;
        if self.leader.is_none() {
            let store = self.rebalance(turn);
            crate::invariant!(
                store == Store::No,
                "{} has shared out partitions before anybody joined",
                self.id
            );
        }
    }

    /// What the log is told of it.
    pub fn to_stored(&self, now: Instant) -> StoredGroup {
        let protocol = self.protocol.as_deref().unwrap_or("");
        let is_new = self.state == GroupState::CompletingRebalance;
        let part = |member: &Member| if is_new { member.offered.clone() } else { member.assignment.clone() };
        let members = self.members.iter();
        StoredGroup {
            protocol_type: self.protocol_type.clone(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            state_timestamp_ms: now.as_unix_ms(),
            members: members.map(|(id, member)| member.to_stored(id, protocol, part(member))).collect(),
        }
    }

    /// Where it is in its life.
    pub fn state(&self) -> GroupState {
        self.state
    }

    /// Counts the rebalances; 0 before the first.
    pub fn generation(&self) -> i32 {
        self.generation
    }

    /// `consumer` for consumers; empty before anybody joined.
    pub fn protocol_type(&self) -> &Arc<str> {
        &self.protocol_type
    }

    /// The assignor of the current generation.
    pub fn protocol(&self) -> Option<&Arc<str>> {
        self.protocol.as_ref()
    }

    /// The members by `member.id`.
    pub fn members(&self) -> &VecMap<Arc<str>, Member> {
        &self.members
    }

    /// What consumers say that they read, whoever reads it now; `None` if a member is no consumer or cannot be understood.
    pub fn subscribed_topics(&self) -> Option<VecSet<Arc<str>>> {
        let protocol = self.protocol.as_deref().unwrap_or("");
        let mut topics = VecSet::new();
        for member in self.members.values() {
            let told: ConsumerProtocolSubscription = decode_versioned(member.metadata(protocol)).ok()?;
            topics.extend(told.topics.iter().map(|topic| Arc::from(topic.as_str())));
        }
        (&*self.protocol_type == CONSUMER).then_some(topics)
    }

    /// The group is no more, at least not here: whoever waits is told why.
    pub fn close(mut self, why: ErrorCode, turn: &mut Turn<'_>) {
        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        for id in ids {
            self.forget(&id, why, turn);
        }
        for id in std::mem::take(&mut self.expected) {
            turn.timers.cancel(&GroupTimer::Session(self.id.clone(), id));
        }
        turn.timers.cancel(&GroupTimer::Join(self.id.clone()));
        turn.timers.cancel(&GroupTimer::Sync(self.id.clone()));
    }

    /// The member that a request speaks for (CG-3, CG-4). Errors: UNKNOWN_MEMBER_ID; FENCED_INSTANCE_ID if somebody else
    /// has taken the place of the static member.
    pub(super) fn member_of(&self, id: &str, instance: Option<&str>) -> Result<&Member, ErrorCode> {
        if let Some(instance) = instance {
            match self.static_member(instance) {
                None => return Err(ErrorCode::UnknownMemberId),
                Some(current) if **current != *id => return Err(ErrorCode::FencedInstanceId),
                Some(_) => {}
            }
        }
        self.members.get(id).ok_or(ErrorCode::UnknownMemberId)
    }

    /// The `member.id` that a static member has now.
    pub(super) fn static_member(&self, instance: &str) -> Option<&Arc<str>> {
        let is_it = |member: &Member| member.instance_id.as_deref() == Some(instance);
        self.members.iter().find(|(_, member)| is_it(member)).map(|(id, _)| id)
    }

    /// May these offsets be committed (OFF-1)? A client that is no member may, as long as the group is empty.
    /// Errors: UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, ILLEGAL_GENERATION, REBALANCE_IN_PROGRESS.
    pub fn check_commit(&self, id: &str, instance: Option<&str>, generation: i32) -> Result<(), ErrorCode> {
        // A consumer of KIP-848 has a member id also if it only assigns.
        if generation < 0 && self.state == GroupState::Empty {
            return Ok(());
        }
        self.member_of(id, instance)?;
        if generation != self.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        match self.state {
            GroupState::CompletingRebalance => Err(ErrorCode::RebalanceInProgress),
            _ => Ok(()),
        }
    }

    /// The member was heard of: its session begins anew.
    pub fn expect_heartbeat(&self, id: &Arc<str>, turn: &mut Turn<'_>) {
        if let Some(member) = self.members.get(id) {
            let timer = GroupTimer::Session(self.id.clone(), id.clone());
            turn.timers.schedule(timer, turn.now + member.session_timeout);
        }
    }

    /// The longest that a member may take to join again: how long a join phase lasts at most.
    pub(super) fn rebalance_timeout(&self) -> Duration {
        self.members.values().map(|member| member.rebalance_timeout).max().unwrap_or_default()
    }

    /// The protocols that every member knows.
    pub(super) fn common_protocols(&self) -> Vec<Arc<str>> {
        let Some(first) = self.members.values().next() else { return Vec::new() };
        let is_common = |name: &Arc<str>| {
            self.members.values().all(|member| member.protocols.iter().any(|(known, _)| known == name))
        };
        first.protocols.iter().map(|(name, _)| name.clone()).filter(is_common).collect()
    }

    /// Each member votes for the first common protocol of its list; the most votes win, then the first name.
    pub(super) fn choose_protocol(&self) -> Option<Arc<str>> {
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
