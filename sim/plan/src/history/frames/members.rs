//! Recognises that a running member has lost its place in a group.

use std::sync::Arc;

use broker::collections::VecSet;
use broker::wire::{ErrorCode, NO_ERROR, Request, Response};

/// Returns whether the response to a request tells something about the sender's membership.
pub(super) fn concerns_membership(request: &Request) -> bool {
    use Request::{ConsumerGroupHeartbeat, Heartbeat, JoinGroup, LeaveGroup, OffsetCommit, SyncGroup};
    matches!(
        request,
        JoinGroup(_)
            | SyncGroup(_)
            | Heartbeat(_)
            | LeaveGroup(_)
            | OffsetCommit(_)
            | ConsumerGroupHeartbeat(_)
    )
}

/// The members of classic and consumer groups, as they see themselves.
#[derive(Debug, Default)]
pub(super) struct Members {
    /// The group and the id of each member.
    joined: VecSet<(Arc<str>, Arc<str>)>,
    /// The connections on which a member has left a group.
    left: VecSet<(u64, Arc<str>)>,
}

impl Members {
    /// Returns the group, if a response on this connection shows that a member was evicted from it.
    pub(super) fn on_response(
        &mut self,
        connection: u64,
        request: &Request,
        response: &Response,
    ) -> Option<Arc<str>> {
        match (request, response) {
            (Request::JoinGroup(join), Response::JoinGroup(joined)) => match joined.error_code {
                NO_ERROR => self.join(connection, &join.group_id, &joined.member_id),
                code => self.on_error(&join.group_id, &join.member_id, code),
            },
            (Request::SyncGroup(sync), Response::SyncGroup(synced)) => {
                self.on_error(&sync.group_id, &sync.member_id, synced.error_code)
            }
            (Request::Heartbeat(beat), Response::Heartbeat(answer)) => {
                self.on_error(&beat.group_id, &beat.member_id, answer.error_code)
            }
            (Request::OffsetCommit(commit), Response::OffsetCommit(answer)) => {
                let code = answer.topics.first()?.partitions.first()?.error_code;
                self.on_error(&commit.group_id, &commit.member_id, code)
            }
            (Request::LeaveGroup(leave), _) => {
                let member = leave.members.first().map_or(&leave.member_id, |member| &member.member_id);
                self.leave(connection, &leave.group_id, member)
            }
            (Request::ConsumerGroupHeartbeat(beat), Response::ConsumerGroupHeartbeat(answer)) => {
                let member = answer.member_id.as_ref().unwrap_or(&beat.member_id);
                match (beat.member_epoch, answer.error_code) {
                    (..0, _) => self.leave(connection, &beat.group_id, &beat.member_id),
                    (0, NO_ERROR) => self.join(connection, &beat.group_id, member),
                    (_, code) => self.on_error(&beat.group_id, &beat.member_id, code),
                }
            }
            _ => None,
        }
    }

    /// A new consumer has a new connection, so one that joins where it has left was running all the time.
    fn join(&mut self, connection: u64, group: &str, member: &str) -> Option<Arc<str>> {
        self.joined.insert((group.into(), member.into()));
        if !self.left.remove(&(connection, group.into())) {
            return None;
        }
        Some(group.into())
    }

    fn leave(&mut self, connection: u64, group: &str, member: &str) -> Option<Arc<str>> {
        if self.joined.remove(&(group.into(), member.into())) {
            self.left.insert((connection, group.into()));
        }
        None
    }

    fn on_error(&mut self, group: &str, member: &str, code: i16) -> Option<Arc<str>> {
        let is_removed =
            code == ErrorCode::UnknownMemberId.code() || code == ErrorCode::FencedMemberEpoch.code();
        if !is_removed || !self.joined.remove(&(group.into(), member.into())) {
            return None;
        }
        Some(group.into())
    }
}
