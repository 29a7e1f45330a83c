//! Routes JoinGroup, SyncGroup, Heartbeat and LeaveGroup requests to the group that they name, if this broker
//! coordinates it.

use std::sync::Arc;

use super::classic::{ClassicGroup, Persist, join_error};
use super::classic_members::{
    consumer_group_partition, heartbeat_consumer_group, join_consumer_group, leave_consumer_group,
    sync_consumer_group,
};
use super::context::{CoordinatorContext, client_error};
use super::groups::{Groups, LoadedGroup, PendingOperation};
use super::members::Members;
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
    context: &mut CoordinatorContext<'_>,
) {
    let group: Arc<str> = Arc::from(request.group_id.as_str());
    if let Err(error) = check_join(groups, request, context) {
        return context.out.reply(to, join_error(&to, &request.member_id, error));
    }
    if let Some(coordinator_partition) = consumer_group_partition(groups, &group, context) {
        return join_consumer_group(groups, members, coordinator_partition, to, request, client, context);
    }
    if let Err(error) = prepare_join(groups, &group, request, context) {
        return context.out.reply(to, join_error(&to, &request.member_id, error));
    }
    let id = members.generate_classic_id(request.group_instance_id.as_deref().unwrap_or(client));
    groups.update_classic(&group, context, |group, group_context| {
        group.join(to, request, client, id, group_context)
    });
}

/// Validates a JoinGroup request. Fails with INVALID_GROUP_ID, NOT_COORDINATOR or INVALID_SESSION_TIMEOUT.
fn check_join(
    groups: &Groups,
    request: &JoinGroupRequest,
    context: &CoordinatorContext<'_>,
) -> Result<(), ErrorCode> {
    if request.group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    groups.coordinator_partition(&request.group_id, context.image)?;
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
    context: &mut CoordinatorContext<'_>,
) -> Result<(), ErrorCode> {
    let partition = groups.coordinator_partition(group, context.image)?;
    let has_threads =
        groups.streams_group(partition, group).is_some_and(|streams| !streams.members.is_empty());
    if has_threads || groups.share_group(partition, group).is_some() {
        return Err(ErrorCode::InconsistentGroupProtocol);
    }
    groups.write_tombstones(partition, group, context).map_err(client_error)?;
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
    context: &mut CoordinatorContext<'_>,
) {
    if to.api_version >= SYNC_PROTOCOL_VERSION
        && (request.protocol_type.is_none() || request.protocol_name.is_none())
    {
        let error = ErrorCode::InconsistentGroupProtocol.code();
        return context.out.reply(to, SyncGroupResponse::default().with_error_code(error));
    }
    if let Some(coordinator_partition) = consumer_group_partition(groups, &request.group_id, context) {
        return sync_consumer_group(groups, members, coordinator_partition, to, request, context);
    }
    match find(groups, &request.group_id, context) {
        Ok(group) => groups
            .update_classic(&group, context, |group, group_context| group.sync(to, request, group_context)),
        // The state of the rebalance was not persisted, so the member must join again.
        Err(ErrorCode::CoordinatorLoadInProgress) => {
            let error = ErrorCode::RebalanceInProgress.code();
            context.out.reply(to, SyncGroupResponse::default().with_error_code(error))
        }
        Err(error) => context.out.reply(to, SyncGroupResponse::default().with_error_code(error.code())),
    }
}

/// Handles Heartbeat, with which a member renews its session.
pub(super) fn heartbeat(
    groups: &mut Groups,
    members: &mut Members,
    to: ReplyTo,
    request: &HeartbeatRequest,
    context: &mut CoordinatorContext<'_>,
) {
    if let Some(coordinator_partition) = consumer_group_partition(groups, &request.group_id, context) {
        return heartbeat_consumer_group(groups, members, coordinator_partition, to, request, context);
    }
    let error_response = |error: ErrorCode| HeartbeatResponse::default().with_error_code(error.code());
    match find(groups, &request.group_id, context) {
        Ok(group) => groups.update_classic(&group, context, |group, group_context| {
            let response = group
                .heartbeat(request, group_context)
                .err()
                .map_or_else(HeartbeatResponse::default, error_response);
            group_context.out.reply(to, response);
            Persist::No
        }),
        // Members keep their partitions during a load (`GroupCoordinatorService.heartbeat`).
        Err(ErrorCode::CoordinatorLoadInProgress) => context.out.reply(to, HeartbeatResponse::default()),
        Err(error) => context.out.reply(to, error_response(error)),
    }
}

/// Handles LeaveGroup for one or more members.
pub(super) fn leave_group(
    groups: &mut Groups,
    members: &mut Members,
    to: ReplyTo,
    request: &LeaveGroupRequest,
    context: &mut CoordinatorContext<'_>,
) {
    let consumers = consumer_group_partition(groups, &request.group_id, context);
    let group = match consumers {
        Some(_) => Ok(Arc::from(request.group_id.as_str())),
        None => find(groups, &request.group_id, context),
    };
    let group: Arc<str> = match group {
        Ok(group) => group,
        Err(ErrorCode::UnknownMemberId) => Arc::from(request.group_id.as_str()),
        Err(error) => {
            return context.out.reply(to, LeaveGroupResponse::default().with_error_code(error.code()));
        }
    };
    let mut leave = |id: &str, instance: Option<&str>| {
        // Check for each member: removing the last consumer-protocol member downgrades the group.
        if let Some(coordinator_partition) = consumer_group_partition(groups, &group, context) {
            let left =
                leave_consumer_group(groups, members, coordinator_partition, &group, id, instance, context);
            return left.err().map_or(NO_ERROR, |error| client_error(error).code());
        }
        let mut error_code = ErrorCode::UnknownMemberId.code();
        groups.update_classic(&group, context, |group, group_context| {
            let left = group.leave(id, instance, group_context);
            error_code = left.as_ref().err().map_or(NO_ERROR, ErrorCode::code);
            left.unwrap_or(Persist::No)
        });
        error_code
    };
    let response = if to.api_version < LEAVE_MANY_VERSION {
        LeaveGroupResponse::default().with_error_code(leave(&request.member_id, None))
    } else {
        let responses = request.members.iter().map(|member| {
            MemberResponse::default()
                .with_member_id(member.member_id.clone())
                .with_group_instance_id(member.group_instance_id.clone())
                .with_error_code(leave(&member.member_id, member.group_instance_id.as_deref()))
        });
        LeaveGroupResponse::default().with_members(responses.collect())
    };
    match consumers {
        Some(coordinator_partition) => {
            let operation =
                PendingOperation::Client { to, response: response.into(), on_error: leave_failed };
            groups.write(coordinator_partition, Vec::new(), operation, context);
        }
        None => context.out.reply(to, response),
    }
}

/// Returns the id of a classic group that this broker coordinates. Fails with INVALID_GROUP_ID,
/// NOT_COORDINATOR or UNKNOWN_MEMBER_ID.
fn find(groups: &Groups, group: &str, context: &CoordinatorContext<'_>) -> Result<Arc<str>, ErrorCode> {
    if group.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    groups.coordinator_partition(group, context.image)?;
    let entry = groups.classic.get_key_value(group);
    entry.map(|(id, _)| id.clone()).ok_or(ErrorCode::UnknownMemberId)
}
