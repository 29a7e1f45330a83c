//! JoinGroup handling and the completion of the join phase (CG-1).

use std::sync::Arc;

use super::group::{ClassicGroup, GroupContext, GroupState, GroupTimer, Store};
use super::member::{Member, from_millis};
use crate::defects::Defect;
use crate::rpc::ReplyTo;
use crate::time::Duration;
use crate::trace::Observation;
use crate::wire::messages::join_group_response::JoinGroupResponseMember;
use crate::wire::messages::{JoinGroupRequest, JoinGroupResponse};
use crate::wire::{ErrorCode, NO_ERROR, StrBytes};

/// The first JoinGroup version in which a new member must first obtain a member id and then rejoin with it
/// (KIP-394).
const ID_REQUIRED_VERSION: i16 = 4;
/// The first JoinGroup version in which the response's protocol name may be null.
const NULLABLE_PROTOCOL_VERSION: i16 = 7;
/// The first JoinGroup version that can tell a rejoining static leader to skip the assignment (KIP-814).
const SKIP_ASSIGNMENT_VERSION: i16 = 9;

pub(super) fn text(value: &str) -> StrBytes {
    StrBytes::from_string(value.to_owned())
}

/// Builds a JoinGroup error response.
pub(in crate::group) fn refused(to: &ReplyTo, member_id: &str, error: ErrorCode) -> JoinGroupResponse {
    JoinGroupResponse::default()
        .with_error_code(error.code())
        .with_generation_id(-1)
        .with_member_id(text(member_id))
        .with_protocol_name((to.api_version < NULLABLE_PROTOCOL_VERSION).then(|| text("")))
}

impl ClassicGroup {
    /// Handles a JoinGroup request from a new or existing member. `fresh_id` is the `member.id` to give to a
    /// new member.
    pub fn join(
        &mut self,
        to: ReplyTo,
        request: &JoinGroupRequest,
        client_id: &str,
        fresh_id: Arc<str>,
        turn: &mut GroupContext<'_>,
    ) -> Store {
        match self.admit(&to, request, client_id, fresh_id, turn) {
            Ok(store) => store,
            Err((id, error)) => {
                turn.out.reply(to, refused(&to, &id, error));
                Store::No
            }
        }
    }

    fn admit(
        &mut self,
        to: &ReplyTo,
        request: &JoinGroupRequest,
        client_id: &str,
        fresh_id: Arc<str>,
        turn: &mut GroupContext<'_>,
    ) -> Result<Store, (Arc<str>, ErrorCode)> {
        let asked: Arc<str> = Arc::from(request.member_id.as_str());
        let instance = request.group_instance_id.as_ref().map(|id| Arc::from(id.as_str()));
        let protocols = request.protocols.iter();
        let protocols = protocols.map(|p| (Arc::from(p.name.as_str()), p.metadata.clone())).collect();
        let member = Member {
            instance_id: instance.clone(),
            client_id: Arc::from(client_id),
            session_timeout: from_millis(request.session_timeout_ms),
            rebalance_timeout: from_millis(request.rebalance_timeout_ms.max(request.session_timeout_ms)),
            joining: Some(*to),
            ..Member::new(protocols)
        };
        if !self.fits(&request.protocol_type, &member) {
            return Err((asked, ErrorCode::InconsistentGroupProtocol));
        }
        if !asked.is_empty() {
            if self.expected.remove(&asked) {
                turn.timers.cancel(&GroupTimer::Session(self.id.clone(), asked.clone()));
                return Ok(self.add(asked, member, &request.protocol_type, turn));
            }
            self.member_of(&asked, instance.as_deref()).map_err(|error| (asked.clone(), error))?;
            return Ok(self.rejoin(asked, member, turn));
        }
        let before = instance.as_deref().and_then(|instance| self.static_member(instance)).cloned();
        let is_replaced = self.state == GroupState::Stable || !turn.defects.has(Defect::StaticMemberTwice);
        if let Some(before) = before.filter(|_| is_replaced) {
            return Ok(self.replace(before, fresh_id, member, turn));
        }
        if instance.is_none() && to.api_version >= ID_REQUIRED_VERSION {
            let timer = GroupTimer::Session(self.id.clone(), fresh_id.clone());
            turn.timers.schedule(timer, turn.now + member.session_timeout);
            self.expected.insert(fresh_id.clone());
            return Err((fresh_id, ErrorCode::MemberIdRequired));
        }
        Ok(self.add(fresh_id, member, &request.protocol_type, turn))
    }

    /// Returns whether a joining member has the group's protocol type and supports a protocol that all
    /// members support.
    fn fits(&self, protocol_type: &str, newcomer: &Member) -> bool {
        if protocol_type.is_empty() || newcomer.protocols.is_empty() {
            return false;
        }
        let common = self.common_protocols();
        self.members.is_empty()
            || (*self.protocol_type == *protocol_type
                && newcomer.protocols.iter().any(|(name, _)| common.contains(name)))
    }

    fn add(
        &mut self,
        id: Arc<str>,
        member: Member,
        protocol_type: &str,
        turn: &mut GroupContext<'_>,
    ) -> Store {
        if self.members.is_empty() {
            self.protocol_type = Arc::from(protocol_type);
        }
        self.leader.get_or_insert_with(|| id.clone());
        self.members.insert(id, member);
        self.has_newcomer = true;
        self.rebalance(turn)
    }

    /// Handles a JoinGroup from a known member, which rejoins because it was told to, its subscription
    /// changed, or it missed the response.
    fn rejoin(&mut self, id: Arc<str>, new: Member, turn: &mut GroupContext<'_>) -> Store {
        let is_leader = self.leader.as_ref() == Some(&id);
        let Some(member) = self.members.get_mut(&id) else { return Store::No };
        let is_same = member.protocols == new.protocols;
        let needs_no_rebalance = match self.state {
            GroupState::CompletingRebalance => is_same,
            GroupState::Stable => is_same && !is_leader,
            GroupState::Empty | GroupState::PreparingRebalance => false,
        };
        let (assignment, offered) = (member.assignment.clone(), member.offered.clone());
        if let Some(to) = member.joining.take() {
            // The client has abandoned its earlier request and will ignore this response.
            turn.out.reply(to, refused(&to, &id, ErrorCode::RebalanceInProgress));
        }
        let instance_id = member.instance_id.take();
        *member = Member {
            instance_id,
            assignment,
            offered,
            owes_sync: member.owes_sync,
            syncing: member.syncing,
            ..new
        };
        if needs_no_rebalance {
            self.send_join_response(&id, false, turn);
            return Store::No;
        }
        self.rebalance(turn)
    }

    /// Replaces a static member's id with a new one and fences the old id (KIP-345). A stable group
    /// rebalances only if the selected protocol would change.
    fn replace(
        &mut self,
        before: Arc<str>,
        id: Arc<str>,
        mut new: Member,
        turn: &mut GroupContext<'_>,
    ) -> Store {
        let Some(mut old) = self.members.remove(&before) else { return Store::No };
        old.refuse(&before, ErrorCode::FencedInstanceId, turn);
        turn.timers.cancel(&GroupTimer::Session(self.id.clone(), before.clone()));
        if self.leader.as_ref() == Some(&before) {
            self.leader = Some(id.clone());
        }
        new.assignment = old.assignment;
        self.members.insert(id.clone(), new);
        if self.state == GroupState::Stable && self.choose_protocol() == self.protocol {
            return Store::Return { id, before };
        }
        self.rebalance(turn)
    }

    /// Completes a static member's rejoin once the write of its new id has been committed or has failed. On
    /// failure the member gets the error and the old id is restored
    /// (`updateStaticMemberThenRebalanceOrCompleteJoin`). Does nothing if a rebalance has started in the
    /// meantime, since the member then takes part in it.
    pub fn returned(
        &mut self,
        id: &Arc<str>,
        before: Arc<str>,
        result: Result<(), ErrorCode>,
        turn: &mut GroupContext<'_>,
    ) -> Store {
        let is_waiting = self.members.get(id).is_some_and(|member| member.joining.is_some());
        if self.state != GroupState::Stable || !is_waiting {
            return Store::No;
        }
        let is_leader = self.leader.as_ref() == Some(id);
        let Err(error) = result else {
            if is_leader {
                let (group, assignment) = (self.id.clone(), self.assignment());
                turn.out.fact(Observation::AssignmentStands { group, assignment });
            }
            self.send_join_response(id, is_leader, turn);
            return Store::No;
        };
        let Some(mut member) = self.members.remove(id) else { return Store::No };
        member.refuse("", error, turn);
        if is_leader {
            self.leader = Some(before.clone());
        }
        self.members.insert(before.clone(), member);
        self.expect_heartbeat(&before, turn);
        Store::No
    }

    /// Starts a rebalance, in which all members must rejoin (`prepareRebalance`). The first join phase of an
    /// empty group is delayed, so that members that start together do not each cause a rebalance.
    pub(super) fn rebalance(&mut self, turn: &mut GroupContext<'_>) -> Store {
        let timer = GroupTimer::Join(self.id.clone());
        match self.state {
            GroupState::PreparingRebalance => return self.end_join_if_complete(turn),
            GroupState::Empty => {
                self.extension = Some(self.rebalance_timeout().saturating_sub(turn.initial_delay));
                self.has_newcomer = false;
                turn.timers.schedule(timer, turn.now + turn.initial_delay);
            }
            GroupState::CompletingRebalance | GroupState::Stable => {
                self.refuse_syncing(ErrorCode::RebalanceInProgress, turn);
                turn.timers.cancel(&GroupTimer::Sync(self.id.clone()));
                turn.timers.schedule(timer, turn.now + self.rebalance_timeout());
            }
        }
        self.state = GroupState::PreparingRebalance;
        self.end_join_if_complete(turn)
    }

    /// Completes the join phase if all members, including pending ones, have joined.
    pub(super) fn end_join_if_complete(&mut self, turn: &mut GroupContext<'_>) -> Store {
        let is_complete = self.expected.is_empty() && self.members.values().all(|m| m.joining.is_some());
        if self.state != GroupState::PreparingRebalance || self.extension.is_some() || !is_complete {
            return Store::No;
        }
        self.end_join(turn)
    }

    /// Handles the join phase timeout. The initial join phase is extended while new members keep joining.
    pub fn join_due(&mut self, turn: &mut GroupContext<'_>) -> Store {
        if self.state != GroupState::PreparingRebalance {
            return Store::No;
        }
        let left = self.extension.unwrap_or(Duration::ZERO);
        if std::mem::take(&mut self.has_newcomer) && !left.is_zero() {
            let delay = turn.initial_delay.min(left);
            self.extension = Some(left - delay);
            turn.timers.schedule(GroupTimer::Join(self.id.clone()), turn.now + delay);
            return Store::No;
        }
        self.end_join(turn)
    }

    /// Starts the next generation and removes the dynamic members that have not rejoined (`onCompleteJoin`).
    fn end_join(&mut self, turn: &mut GroupContext<'_>) -> Store {
        self.extension = None;
        let is_out = |member: &Member| member.joining.is_none() && member.instance_id.is_none();
        let out: Vec<Arc<str>> =
            self.members.iter().filter(|(_, member)| is_out(member)).map(|(id, _)| id.clone()).collect();
        for id in out {
            self.forget(&id, ErrorCode::UnknownMemberId, turn);
        }
        let join_timer = GroupTimer::Join(self.id.clone());
        if !self.members.is_empty() && !self.has_joined_leader() {
            // Only static members that have not rejoined remain, so keep waiting for them.
            turn.timers.schedule(join_timer, turn.now + self.rebalance_timeout());
            return Store::No;
        }
        turn.timers.cancel(&join_timer);
        self.generation += 1;
        self.protocol = self.choose_protocol();
        if self.members.is_empty() {
            self.state = GroupState::Empty;
            self.leader = None;
            turn.out.fact(Observation::GroupEmpty { group: self.id.clone() });
            return Store::State;
        }
        self.state = GroupState::CompletingRebalance;
        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        for id in ids {
            self.send_join_response(&id, false, turn);
        }
        turn.timers.schedule(GroupTimer::Sync(self.id.clone()), turn.now + self.rebalance_timeout());
        Store::No
    }

    /// Picks a new leader if the current one has not rejoined. Returns whether the group has a leader that
    /// has joined.
    fn has_joined_leader(&mut self) -> bool {
        let has_joined = |id: &Arc<str>| self.members.get(id).is_some_and(|member| member.joining.is_some());
        if !self.leader.as_ref().is_some_and(has_joined) {
            self.leader = self.members.keys().find(|id| has_joined(id)).cloned();
        }
        self.leader.is_some()
    }

    /// Responds to a member's pending JoinGroup with the generation and, for the leader, the member list.
    fn send_join_response(&mut self, id: &Arc<str>, skips_assignment: bool, turn: &mut GroupContext<'_>) {
        let protocol = self.protocol.clone().unwrap_or_else(|| Arc::from(""));
        let is_leader = self.leader.as_ref() == Some(id);
        let listed = |(id, member): (&Arc<str>, &Member)| {
            JoinGroupResponseMember::default()
                .with_member_id(text(id))
                .with_group_instance_id(member.instance_id.as_deref().map(text))
                .with_metadata(member.metadata(&protocol))
        };
        let members = if is_leader { self.members.iter().map(listed).collect() } else { Vec::new() };
        let Some(member) = self.members.get_mut(id) else { return };
        let Some(to) = member.joining.take() else { return };
        // A member that rejoins a stable group must still send this generation's SyncGroup
        // (`pendingSyncMembers`).
        member.owes_sync |= self.state == GroupState::CompletingRebalance;
        let skips = skips_assignment && to.api_version >= SKIP_ASSIGNMENT_VERSION;
        let response = JoinGroupResponse::default()
            .with_error_code(NO_ERROR)
            .with_generation_id(self.generation)
            .with_protocol_type(Some(text(&self.protocol_type)))
            .with_protocol_name(Some(text(&protocol)))
            .with_leader(text(self.leader.as_deref().unwrap_or("")))
            .with_skip_assignment(skips)
            .with_member_id(text(id))
            .with_members(members);
        turn.out.reply(to, response);
        self.expect_heartbeat(id, turn);
    }
}
