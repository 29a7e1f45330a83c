//! Heartbeat, LeaveGroup and session expiration (CG-3).

use std::sync::Arc;

use super::group::{ClassicGroup, GroupContext, GroupState, GroupTimer, Store};
use super::join::refused;
use super::member::Member;
use crate::defects::Defect;
use crate::trace::Observation;
use crate::wire::ErrorCode;
use crate::wire::messages::{HeartbeatRequest, SyncGroupResponse};

impl Member {
    /// Fails the member's pending JoinGroup and SyncGroup requests with `error`.
    pub(super) fn refuse(&mut self, id: &str, error: ErrorCode, turn: &mut GroupContext<'_>) {
        if let Some(to) = self.joining.take() {
            turn.out.reply(to, refused(&to, id, error));
        }
        if let Some(to) = self.syncing.take() {
            turn.out.reply(to, SyncGroupResponse::default().with_error_code(error.code()));
        }
    }
}

impl ClassicGroup {
    /// Handles a Heartbeat and restarts the member's session timer.
    ///
    /// # Errors
    ///
    /// UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, ILLEGAL_GENERATION, or REBALANCE_IN_PROGRESS if the member must
    /// rejoin.
    pub fn heartbeat(
        &mut self,
        request: &HeartbeatRequest,
        turn: &mut GroupContext<'_>,
    ) -> Result<(), ErrorCode> {
        let id: Arc<str> = Arc::from(request.member_id.as_str());
        self.member_of(&id, request.group_instance_id.as_deref())?;
        if request.generation_id != self.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        self.expect_heartbeat(&id, turn);
        match self.state {
            GroupState::PreparingRebalance => Err(ErrorCode::RebalanceInProgress),
            _ => Ok(()),
        }
    }

    /// Removes a member that leaves the group. A static member may be named by its instance id alone.
    ///
    /// # Errors
    ///
    /// UNKNOWN_MEMBER_ID or FENCED_INSTANCE_ID.
    pub fn leave(
        &mut self,
        id: &str,
        instance: Option<&str>,
        turn: &mut GroupContext<'_>,
    ) -> Result<Store, ErrorCode> {
        if let Some(expected) = self.expected.take(id) {
            turn.timers.cancel(&GroupTimer::Session(self.id.clone(), expected));
            // As in Kafka 4, this starts a rebalance although the pending member never joined.
            return Ok(self.remove(&Arc::from(id), turn));
        }
        let named = match instance.filter(|_| id.is_empty()) {
            Some(instance) => self.static_member(instance).cloned().ok_or(ErrorCode::UnknownMemberId)?,
            None => Arc::from(id),
        };
        self.member_of(&named, instance)?;
        Ok(self.remove(&named, turn))
    }

    /// Handles the expiry of a member's session timer.
    pub fn session_due(&mut self, id: &Arc<str>, turn: &mut GroupContext<'_>) -> Store {
        if self.expected.remove(id) {
            return self.end_join_if_complete(turn);
        }
        // A member with a pending request sends no heartbeats. Its session restarts with the response.
        match self.members.get(id) {
            Some(_) if turn.defects.has(Defect::SessionNeverExpires) => Store::No,
            Some(member) if !member.is_waiting() => {
                turn.out.fact(Observation::SessionExpired { group: self.id.clone() });
                self.remove(id, turn)
            }
            _ => Store::No,
        }
    }

    fn remove(&mut self, id: &Arc<str>, turn: &mut GroupContext<'_>) -> Store {
        self.forget(id, ErrorCode::UnknownMemberId, turn);
        match self.state {
            GroupState::Empty => Store::No,
            _ => self.rebalance(turn),
        }
    }

    /// Removes a member and fails its pending requests. The caller must start a rebalance if one is needed.
    pub(super) fn forget(&mut self, id: &Arc<str>, error: ErrorCode, turn: &mut GroupContext<'_>) {
        let Some(mut member) = self.members.remove(id) else { return };
        member.refuse(id, error, turn);
        turn.timers.cancel(&GroupTimer::Session(self.id.clone(), id.clone()));
        if self.leader.as_ref() == Some(id) {
            self.leader = self.members.keys().next().cloned();
        }
    }
}
