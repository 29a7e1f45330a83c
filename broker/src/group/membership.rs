//! Routes JoinGroup, SyncGroup, Heartbeat and LeaveGroup requests to the group that they name, if this broker
//! coordinates it.

use std::sync::Arc;

use super::classic::{ClassicGroup, Store, refused_join};
use super::classic_members::{
    consumer_group_partition, heartbeat_consumers, join_consumers, leave_consumers, sync_consumers,
};
use super::groups::{Groups, LoadedGroup, PendingOperation};
use super::members::Members;
use super::scope::{Scope, told};
use crate::rpc::ReplyTo;
use crate::wire::messages::leave_group_response::MemberResponse;
use crate::wire::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, LeaveGroupRequest, LeaveGroupResponse,
    SyncGroupRequest, SyncGroupResponse,
};
use crate::wire::{ErrorCode, NO_ERROR, Response};

/// The first LeaveGroup version that can remove several members, with a result for each (KIP-345).
const LEAVE_MANY_VERSION: i16 = 3;
/// The first SyncGroup version that must include the protocol type and name (KIP-559).
const SYNC_PROTOCOL_VERSION: i16 = 5;

fn leave_failed(_: Response, error: ErrorCode) -> Response {
    LeaveGroupResponse::default().with_error_code(error.code()).into()
}

/// Handles JoinGroup: a member joins a group, or rejoins for its next generation.
pub(super) fn join_group(
    groups: &mut Groups,
    members: &mut Members,
    to: ReplyTo,
    request: &JoinGroupRequest,
    client: &str,
    scope: &mut Scope<'_>,
) {
    let group: Arc<str> = Arc::from(request.group_id.as_str());
    if let Err(error) = check_join(groups, request, scope) {
        return scope.out.reply(to, refused_join(&to, &request.member_id, error));
    }
    if let Some(coordinator_partition) = consumer_group_partition(groups, &group, scope) {
        return join_consumers(groups, members, coordinator_partition, to, request, client, scope);
    }
    if let Err(error) = prepare_join(groups, &group, request, scope) {
        return scope.out.reply(to, refused_join(&to, &request.member_id, error));
    }
    let id = members.fresh_member_id(request.group_instance_id.as_deref().unwrap_or(client));
    groups.act(&group, scope, |group, turn| group.join(to, request, client, id, turn));
}

/// Validates a JoinGroup request. Fails with INVALID_GROUP_ID, NOT_COORDINATOR or INVALID_SESSION_TIMEOUT.
fn check_join(groups: &Groups, request: &JoinGroupRequest, scope: &Scope<'_>) -> Result<(), ErrorCode> {
    if request.group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    groups.coordinator_partition(&request.group_id, scope.image)?;
    let session = u128::try_from(request.session_timeout_ms).unwrap_or(0);
    let allowed = groups.config.group_min_session_timeout..=groups.config.group_max_session_timeout;
    if session < allowed.start().as_millis() || session > allowed.end().as_millis() {
        return Err(ErrorCode::InvalidSessionTimeout);
    }
    Ok(())
}

/// Creates the classic group if a new member joins one that does not exist, replacing an empty group of
/// another protocol. Fails with NOT_COORDINATOR, UNKNOWN_MEMBER_ID or INCONSISTENT_GROUP_PROTOCOL.
fn prepare_join(
    groups: &mut Groups,
    group: &Arc<str>,
    request: &JoinGroupRequest,
    scope: &mut Scope<'_>,
) -> Result<(), ErrorCode> {
    let partition = groups.coordinator_partition(group, scope.image)?;
    if groups.streams_group(partition, group).is_some_and(|streams| !streams.members.is_empty()) {
        return Err(ErrorCode::InconsistentGroupProtocol);
    }
    groups.dissolve(partition, group, scope).map_err(told)?;
    if !groups.classic.contains_key(group) {
        if !request.member_id.is_empty() {
            return Err(ErrorCode::UnknownMemberId);
        }
        groups
            .classic
            .insert(group.clone(), LoadedGroup { partition, group: ClassicGroup::new(group.clone()) });
    }
    Ok(())
}

/// Handles SyncGroup, with which a member requests its assignment.
pub(super) fn sync_group(
    groups: &mut Groups,
    members: &mut Members,
    to: ReplyTo,
    request: &SyncGroupRequest,
    scope: &mut Scope<'_>,
) {
    if to.api_version >= SYNC_PROTOCOL_VERSION
        && (request.protocol_type.is_none() || request.protocol_name.is_none())
    {
        let error = ErrorCode::InconsistentGroupProtocol.code();
        return scope.out.reply(to, SyncGroupResponse::default().with_error_code(error));
    }
    if let Some(coordinator_partition) = consumer_group_partition(groups, &request.group_id, scope) {
        return sync_consumers(groups, members, coordinator_partition, to, request, scope);
    }
    match find(groups, &request.group_id, scope) {
        Ok(group) => groups.act(&group, scope, |group, turn| group.sync(to, request, turn)),
        Err(error) => scope.out.reply(to, SyncGroupResponse::default().with_error_code(error.code())),
    }
}

/// Handles Heartbeat, with which a member renews its session.
pub(super) fn heartbeat(
    groups: &mut Groups,
    members: &mut Members,
    to: ReplyTo,
    request: &HeartbeatRequest,
    scope: &mut Scope<'_>,
) {
    if let Some(coordinator_partition) = consumer_group_partition(groups, &request.group_id, scope) {
        return heartbeat_consumers(groups, members, coordinator_partition, to, request, scope);
    }
    let answer = |error: ErrorCode| HeartbeatResponse::default().with_error_code(error.code());
    match find(groups, &request.group_id, scope) {
        Ok(group) => groups.act(&group, scope, |group, turn| {
            let response =
                group.heartbeat(request, turn).err().map_or_else(HeartbeatResponse::default, answer);
            turn.out.reply(to, response);
            Store::No
        }),
        Err(error) => scope.out.reply(to, answer(error)),
    }
}

/// Handles LeaveGroup for one or more members.
pub(super) fn leave_group(
    groups: &mut Groups,
    members: &mut Members,
    to: ReplyTo,
    request: &LeaveGroupRequest,
    scope: &mut Scope<'_>,
) {
    let consumers = consumer_group_partition(groups, &request.group_id, scope);
    let group = match consumers {
        Some(_) => Ok(Arc::from(request.group_id.as_str())),
        None => find(groups, &request.group_id, scope),
    };
    let group: Arc<str> = match group {
        Ok(group) => group,
        Err(ErrorCode::UnknownMemberId) => Arc::from(request.group_id.as_str()),
        Err(error) => {
            return scope.out.reply(to, LeaveGroupResponse::default().with_error_code(error.code()));
        }
    };
    let mut leave = |id: &str, instance: Option<&str>| {
        // Check for each member: removing the last consumer-protocol member downgrades the group.
        if let Some(coordinator_partition) = consumer_group_partition(groups, &group, scope) {
            let left = leave_consumers(groups, members, coordinator_partition, &group, id, instance, scope);
            return left.err().map_or(NO_ERROR, |error| told(error).code());
        }
        let mut error_code = ErrorCode::UnknownMemberId.code();
        groups.act(&group, scope, |group, turn| {
            let left = group.leave(id, instance, turn);
            error_code = left.as_ref().err().map_or(NO_ERROR, ErrorCode::code);
            left.unwrap_or(Store::No)
        });
        error_code
    };
    let response = if to.api_version < LEAVE_MANY_VERSION {
        LeaveGroupResponse::default().with_error_code(leave(&request.member_id, None))
    } else {
        let answers = request.members.iter().map(|member| {
            MemberResponse::default()
                .with_member_id(member.member_id.clone())
                .with_group_instance_id(member.group_instance_id.clone())
                .with_error_code(leave(&member.member_id, member.group_instance_id.as_deref()))
        });
        LeaveGroupResponse::default().with_members(answers.collect())
    };
    match consumers {
        Some(coordinator_partition) => {
            let who = PendingOperation::Client { to, done: response.into(), failed: leave_failed };
            groups.write(coordinator_partition, Vec::new(), who, scope);
        }
        None => scope.out.reply(to, response),
    }
}

/// Returns the id of a classic group that this broker coordinates. Fails with INVALID_GROUP_ID,
/// NOT_COORDINATOR or UNKNOWN_MEMBER_ID.
fn find(groups: &Groups, group: &str, scope: &Scope<'_>) -> Result<Arc<str>, ErrorCode> {
    if group.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    groups.coordinator_partition(group, scope.image)?;
    let known = groups.classic.get_key_value(group);
    known.map(|(id, _)| id.clone()).ok_or(ErrorCode::UnknownMemberId)
}
