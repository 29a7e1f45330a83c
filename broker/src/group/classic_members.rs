//! JoinGroup, SyncGroup, Heartbeat and LeaveGroup from classic-protocol members of a consumer group, during
//! an online migration between the two protocols (KIP-848).

use std::sync::Arc;

use super::classic::CONSUMER;
use super::consumer::{ClassicJoin, encode_assignment};
use super::consumer_membership::update_and_reconcile;
use super::context::{CoordinatorContext, client_error};
use super::groups::{Groups, PendingOperation};
use super::members::Members;
use super::migration::{downgrade, remove_consumers};
use crate::rpc::ReplyTo;
use crate::wire::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, SyncGroupRequest,
    SyncGroupResponse,
};
use crate::wire::{ErrorCode, Response, StrBytes};

/// The first JoinGroup version in which a new member must first obtain a member id and then rejoin with it
/// (KIP-394).
const ID_REQUIRED_VERSION: i16 = 4;

fn text(value: &str) -> StrBytes {
    StrBytes::from_string(value.to_owned())
}

fn join_failed(response: Response, error: ErrorCode) -> Response {
    let Response::JoinGroup(response) = response else { return response };
    let failed = JoinGroupResponse::default().with_error_code(error.code()).with_generation_id(-1);
    failed.with_member_id(response.member_id.clone()).with_protocol_name(Some(text(""))).into()
}

fn sync_failed(_: Response, error: ErrorCode) -> Response {
    SyncGroupResponse::default().with_error_code(error.code()).into()
}

fn heartbeat_failed(_: Response, error: ErrorCode) -> Response {
    HeartbeatResponse::default().with_error_code(error.code()).into()
}

/// Returns the group's `__consumer_offsets` partition if it is a non-empty consumer group that this broker
/// coordinates.
pub(super) fn consumer_group_partition(
    groups: &Groups,
    id: &str,
    context: &CoordinatorContext<'_>,
) -> Option<i32> {
    let coordinator_partition = groups.coordinator_partition(id, context.image).ok()?;
    groups
        .consumer_group(coordinator_partition, id)
        .filter(|group| !group.members.is_empty())
        .map(|_| coordinator_partition)
}

/// Sends an error response immediately, or a successful response once all records written so far are
/// committed.
fn respond(
    groups: &mut Groups,
    coordinator_partition: i32,
    to: ReplyTo,
    response: Response,
    error: Option<ErrorCode>,
    failed: fn(Response, ErrorCode) -> Response,
    context: &mut CoordinatorContext<'_>,
) {
    match error {
        None => groups.write(
            coordinator_partition,
            Vec::new(),
            PendingOperation::Client { to, response, on_error: failed },
            context,
        ),
        Some(error) => context.out.reply(to, failed(response, client_error(error))),
    }
}

/// Handles JoinGroup for a consumer group. The member receives its epoch without waiting for the other
/// members to join.
///
/// Differs from Kafka: the id of a classic member that joins a consumer group has the same prefix as in a
/// classic group. In Kafka it is a bare UUID.
pub(super) fn join_consumer_group(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    to: ReplyTo,
    request: &JoinGroupRequest,
    client: &str,
    context: &mut CoordinatorContext<'_>,
) {
    let member = match &*request.member_id {
        "" => members.generate_classic_id(request.group_instance_id.as_deref().unwrap_or(client)),
        given => Arc::from(given),
    };
    let requester = JoinRequester { member: &member, client, version: to.api_version };
    let joined = process_classic_join(groups, members, coordinator_partition, requester, request, context);
    let error = joined.as_ref().err().copied();
    let (generation, protocol) = joined.unwrap_or_default();
    let response = JoinGroupResponse::default()
        .with_member_id(text(&member))
        .with_generation_id(generation)
        .with_protocol_type(Some(text(CONSUMER)))
        .with_protocol_name(Some(text(&protocol)));
    respond(groups, coordinator_partition, to, response.into(), error, join_failed, context);
}

/// The sender of a JoinGroup request.
struct JoinRequester<'a> {
    /// The member id of the request, or a new one.
    member: &'a Arc<str>,
    client: &'a str,
    /// The API version of the request.
    version: i16,
}

/// Adds or updates a classic member and returns the generation and assignor name for its JoinGroup response.
/// Fails with GROUP_MAX_SIZE_REACHED, INCONSISTENT_GROUP_PROTOCOL (no assignor in common with the other
/// members), MEMBER_ID_REQUIRED, or an error from [`ClassicJoin::new`] or the group.
fn process_classic_join(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    requester: JoinRequester<'_>,
    request: &JoinGroupRequest,
    context: &mut CoordinatorContext<'_>,
) -> Result<(i32, Arc<str>), ErrorCode> {
    let JoinRequester { member, client, version } = requester;
    let id: Arc<str> = Arc::from(request.group_id.as_str());
    let group = groups.consumer_group(coordinator_partition, &id).ok_or(ErrorCode::UnknownMemberId)?;
    if !group.members.contains_key(member) && groups.is_full(group) {
        return Err(ErrorCode::GroupMaxSizeReached);
    }
    if !group.supports_protocols(request) {
        return Err(ErrorCode::InconsistentGroupProtocol);
    }
    let instance = request.group_instance_id.as_deref();
    if request.member_id.is_empty() && instance.is_none() && version >= ID_REQUIRED_VERSION {
        return Err(ErrorCode::MemberIdRequired);
    }
    let before = instance.and_then(|instance| group.static_member(instance));
    let replaces_consumer = before.is_some_and(|(_, before)| !before.is_classic());
    let join = ClassicJoin::new(member.clone(), client, request)?;
    let owned = join.owned(context.image);
    groups.update_consumer(coordinator_partition, &id, context, |group| group.admit_classic(&join))?;
    update_and_reconcile(groups, members, coordinator_partition, &id, member, Some(&owned), context)?;
    members.schedule_sync_timeout(groups, coordinator_partition, &id, member, context);
    let group = groups.consumer_group(coordinator_partition, &id).ok_or(ErrorCode::UnknownMemberId)?;
    let epoch = group.members.get(member).ok_or(ErrorCode::UnknownMemberId)?.current.epoch;
    if replaces_consumer {
        // If the append fails, the group stays a consumer group until the next member leaves.
        let _ = downgrade(groups, members, coordinator_partition, &id, &[], context);
    }
    Ok((epoch, request.protocols.first().map(|first| Arc::from(first.name.as_str())).unwrap_or_default()))
}

/// Handles SyncGroup for a consumer group: responds with the classic member's assignment.
pub(super) fn sync_consumer_group(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    to: ReplyTo,
    request: &SyncGroupRequest,
    context: &mut CoordinatorContext<'_>,
) {
    let synced = process_classic_sync(groups, members, coordinator_partition, request, context);
    let error = synced.as_ref().err().copied();
    respond(
        groups,
        coordinator_partition,
        to,
        synced.unwrap_or_default().into(),
        error,
        sync_failed,
        context,
    );
}

/// Builds the SyncGroup response for a classic member. Fails with UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID,
/// ILLEGAL_GENERATION, INCONSISTENT_GROUP_PROTOCOL, or REBALANCE_IN_PROGRESS if the member must rejoin.
fn process_classic_sync(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    request: &SyncGroupRequest,
    context: &mut CoordinatorContext<'_>,
) -> Result<SyncGroupResponse, ErrorCode> {
    let id: Arc<str> = request.group_id.as_str().into();
    let member: Arc<str> = request.member_id.as_str().into();
    let group = groups.consumer_group(coordinator_partition, &id).ok_or(ErrorCode::UnknownMemberId)?;
    let instance = request.group_instance_id.as_deref();
    let (state, classic) = group.classic_member(&member, instance, request.generation_id)?;
    let (protocol, metadata) = classic.protocols.first().ok_or(ErrorCode::InconsistentGroupProtocol)?;
    let is_same = |reported: &Option<StrBytes>, expected: &str| {
        reported.as_deref().is_none_or(|reported| reported == expected)
    };
    if !is_same(&request.protocol_type, CONSUMER) || !is_same(&request.protocol_name, protocol) {
        return Err(ErrorCode::InconsistentGroupProtocol);
    }
    if group.is_behind(state) {
        members.schedule_join_timeout(groups, coordinator_partition, &id, &member, context);
        return Err(ErrorCode::RebalanceInProgress);
    }
    let assignment = encode_assignment(state.current.assigned.iter(), metadata, context.image);
    members.cancel_sync_timeout(&id, &member);
    members.schedule_consumer_timeouts(groups, coordinator_partition, &id, &member, false, context);
    Ok(SyncGroupResponse::default()
        .with_protocol_type(request.protocol_type.clone())
        .with_protocol_name(request.protocol_name.clone())
        .with_assignment(assignment))
}

/// Handles a Heartbeat from a classic member of a consumer group.
pub(super) fn heartbeat_consumer_group(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    to: ReplyTo,
    request: &HeartbeatRequest,
    context: &mut CoordinatorContext<'_>,
) {
    let error = process_classic_heartbeat(groups, members, coordinator_partition, request, context).err();
    respond(
        groups,
        coordinator_partition,
        to,
        HeartbeatResponse::default().into(),
        error,
        heartbeat_failed,
        context,
    );
}

/// Validates a classic member's heartbeat and renews its session. Fails with UNKNOWN_MEMBER_ID,
/// FENCED_INSTANCE_ID, ILLEGAL_GENERATION, or REBALANCE_IN_PROGRESS if the member must rejoin.
fn process_classic_heartbeat(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    request: &HeartbeatRequest,
    context: &mut CoordinatorContext<'_>,
) -> Result<(), ErrorCode> {
    let id: Arc<str> = request.group_id.as_str().into();
    let member: Arc<str> = request.member_id.as_str().into();
    let group = groups.consumer_group(coordinator_partition, &id).ok_or(ErrorCode::UnknownMemberId)?;
    let instance = request.group_instance_id.as_deref();
    let (state, _) = group.classic_member(&member, instance, request.generation_id)?;
    let must_rejoin = group.must_rejoin(&member, state);
    members.schedule_consumer_timeouts(groups, coordinator_partition, &id, &member, false, context);
    if must_rejoin {
        members.schedule_join_timeout(groups, coordinator_partition, &id, &member, context);
        return Err(ErrorCode::RebalanceInProgress);
    }
    Ok(())
}

/// Removes one member named in a LeaveGroup request. An admin client may name a static member by its instance
/// id alone (KIP-345).
///
/// # Errors
///
/// UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, or the error of a failed append.
pub(super) fn leave_consumer_group(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    id: &Arc<str>,
    member: &str,
    instance: Option<&str>,
    context: &mut CoordinatorContext<'_>,
) -> Result<(), ErrorCode> {
    let group = groups.consumer_group(coordinator_partition, id).ok_or(ErrorCode::UnknownMemberId)?;
    let instance_without_id = if member.is_empty() { instance } else { None };
    let named = match instance_without_id {
        Some(instance) => group.static_member(instance).ok_or(ErrorCode::UnknownMemberId)?.0.clone(),
        None => Arc::from(member),
    };
    group.validate_member(&named, instance)?;
    remove_consumers(groups, members, coordinator_partition, id, &[named], context)
}
