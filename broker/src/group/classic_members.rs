//! JoinGroup, SyncGroup, Heartbeat, LeaveGroup in a consumer group: from members that speak the classic protocol, while the group
//! moves from one protocol to the other (KIP-848).

use std::sync::Arc;

use super::classic::CONSUMER;
use super::consumer::{ClassicJoin, told_share};
use super::consumer_membership::catch_up;
use super::groups::{Groups, Waiting};
use super::members::Members;
use super::migration::{downgrade, remove_consumers};
use super::scope::{Scope, told};
use crate::rpc::ReplyTo;
use crate::wire::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, SyncGroupRequest,
    SyncGroupResponse,
};
use crate::wire::{ErrorCode, Response, StrBytes};

/// From this version of JoinGroup on a newcomer must first be given its id and come back with it (KIP-394).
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

/// Where the consumer group of this name is, if it is here and has members.
pub(super) fn home_of_consumers(groups: &Groups, id: &str, scope: &Scope<'_>) -> Option<i32> {
    let home = groups.home(id, scope.image).ok()?;
    groups.consumer_group(home, id).filter(|group| !group.members.is_empty()).map(|_| home)
}

/// Answers when everything is committed on which the answer rests, or says at once what is wrong.
fn answer(
    groups: &mut Groups,
    home: i32,
    to: ReplyTo,
    (done, error): (Response, Option<ErrorCode>),
    failed: fn(Response, ErrorCode) -> Response,
    scope: &mut Scope<'_>,
) {
    match error {
        None => groups.write(home, Vec::new(), Waiting::Client { to, done, failed }, scope),
        Some(error) => scope.out.reply(to, failed(done, told(error))),
    }
}

/// A member joins, or joins again, and is told its epoch at once: nobody waits for the others.
///
/// Differs from Kafka: the id of a newcomer begins as it does in a classic group. There it is a bare UUID.
pub(super) fn join_consumers(
    groups: &mut Groups,
    members: &mut Members,
    home: i32,
    to: ReplyTo,
    request: &JoinGroupRequest,
    client: &str,
    scope: &mut Scope<'_>,
) {
    let member = match &*request.member_id {
        "" => members.fresh_member_id(request.group_instance_id.as_deref().unwrap_or(client)),
        own => Arc::from(own),
    };
    let joined = classic_joins(groups, members, home, &member, (to.api_version, request), client, scope);
    let error = joined.as_ref().err().copied();
    let (generation, protocol) = joined.unwrap_or_default();
    let response = JoinGroupResponse::default()
        .with_member_id(text(&member))
        .with_generation_id(generation)
        .with_protocol_type(Some(text(CONSUMER)))
        .with_protocol_name(Some(text(&protocol)));
    answer(groups, home, to, (response.into(), error), join_failed, scope);
}

/// Its generation, and the assignor that it is told. Errors: GROUP_MAX_SIZE_REACHED; INCONSISTENT_GROUP_PROTOCOL: it knows no
/// assignor that the others know; MEMBER_ID_REQUIRED; those of [`ClassicJoin::new`] and of the group.
fn classic_joins(
    groups: &mut Groups,
    members: &mut Members,
    home: i32,
    member: &Arc<str>,
    (version, request): (i16, &JoinGroupRequest),
    client: &str,
    scope: &mut Scope<'_>,
) -> Result<(i32, Arc<str>), ErrorCode> {
    let id: Arc<str> = Arc::from(request.group_id.as_str());
    let group = groups.consumer_group(home, &id).ok_or(ErrorCode::UnknownMemberId)?;
    if !group.members.contains_key(member) && groups.is_full(group) {
        return Err(ErrorCode::GroupMaxSizeReached);
    }
    if !group.knows_protocols(request) {
        return Err(ErrorCode::InconsistentGroupProtocol);
    }
    let instance = request.group_instance_id.as_deref();
    if request.member_id.is_empty() && instance.is_none() && version >= ID_REQUIRED_VERSION {
        return Err(ErrorCode::MemberIdRequired);
    }
    let before = instance.and_then(|instance| group.static_member(instance));
    let replaces_consumer = before.is_some_and(|(_, before)| !before.is_classic());
    let join = ClassicJoin::new(member.clone(), client, request)?;
    let owned = join.owned(scope.image);
    groups.advance(home, &id, scope, |group| group.admit_classic(&join))?;
    catch_up(groups, members, home, &id, member, Some(&owned), scope)?;
    members.expect_sync(groups, home, &id, member, scope);
    let group = groups.consumer_group(home, &id).ok_or(ErrorCode::UnknownMemberId)?;
    let epoch = group.members.get(member).ok_or(ErrorCode::UnknownMemberId)?.current.epoch;
    if replaces_consumer {
        // If the log takes nothing now the group stays as it is until the next member leaves.
        let _ = downgrade(groups, members, home, &id, &[], scope);
    }
    Ok((epoch, request.protocols.first().map(|first| Arc::from(first.name.as_str())).unwrap_or_default()))
}

/// A member that has joined asks for its share.
pub(super) fn sync_consumers(
    groups: &mut Groups,
    members: &mut Members,
    home: i32,
    to: ReplyTo,
    request: &SyncGroupRequest,
    scope: &mut Scope<'_>,
) {
    let synced = classic_syncs(groups, members, home, request, scope);
    let error = synced.as_ref().err().copied();
    answer(groups, home, to, (synced.unwrap_or_default().into(), error), sync_failed, scope);
}

/// Errors: UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, ILLEGAL_GENERATION, INCONSISTENT_GROUP_PROTOCOL; REBALANCE_IN_PROGRESS: it
/// must join once more.
fn classic_syncs(
    groups: &mut Groups,
    members: &mut Members,
    home: i32,
    request: &SyncGroupRequest,
    scope: &mut Scope<'_>,
) -> Result<SyncGroupResponse, ErrorCode> {
    let (id, member): (Arc<str>, Arc<str>) =
        (request.group_id.as_str().into(), request.member_id.as_str().into());
    let group = groups.consumer_group(home, &id).ok_or(ErrorCode::UnknownMemberId)?;
    let instance = request.group_instance_id.as_deref();
    let (known, classic) = group.classic_member(&member, instance, request.generation_id)?;
    let (protocol, metadata) = classic.protocols.first().ok_or(ErrorCode::InconsistentGroupProtocol)?;
    let is_same = |told: &Option<StrBytes>, mine: &str| told.as_deref().is_none_or(|told| told == mine);
    if !is_same(&request.protocol_type, CONSUMER) || !is_same(&request.protocol_name, protocol) {
        return Err(ErrorCode::InconsistentGroupProtocol);
    }
    if group.is_behind(known) {
        members.expect_join(groups, home, &id, &member, scope);
        return Err(ErrorCode::RebalanceInProgress);
    }
    let share = told_share(known.current.assigned.iter(), metadata, scope.image);
    members.expect_no_sync(&id, &member);
    members.expect_consumer(groups, home, &id, &member, false, scope);
    Ok(SyncGroupResponse::default()
        .with_protocol_type(request.protocol_type.clone())
        .with_protocol_name(request.protocol_name.clone())
        .with_assignment(share))
}

/// A member says that it lives.
pub(super) fn heartbeat_consumers(
    groups: &mut Groups,
    members: &mut Members,
    home: i32,
    to: ReplyTo,
    request: &HeartbeatRequest,
    scope: &mut Scope<'_>,
) {
    let error = classic_beats(groups, members, home, request, scope).err();
    answer(groups, home, to, (HeartbeatResponse::default().into(), error), heartbeat_failed, scope);
}

/// Errors: UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, ILLEGAL_GENERATION; REBALANCE_IN_PROGRESS: it must join again.
fn classic_beats(
    groups: &mut Groups,
    members: &mut Members,
    home: i32,
    request: &HeartbeatRequest,
    scope: &mut Scope<'_>,
) -> Result<(), ErrorCode> {
    let (id, member): (Arc<str>, Arc<str>) =
        (request.group_id.as_str().into(), request.member_id.as_str().into());
    let group = groups.consumer_group(home, &id).ok_or(ErrorCode::UnknownMemberId)?;
    let instance = request.group_instance_id.as_deref();
    let (known, _) = group.classic_member(&member, instance, request.generation_id)?;
    let must_rejoin = group.must_rejoin(&member, known);
    members.expect_consumer(groups, home, &id, &member, false, scope);
    if must_rejoin {
        members.expect_join(groups, home, &id, &member, scope);
        return Err(ErrorCode::RebalanceInProgress);
    }
    Ok(())
}

/// A member leaves, or an operator takes a static one out that is named by its instance alone (KIP-345).
/// Errors: UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, and those of the log.
pub(super) fn leave_consumers(
    groups: &mut Groups,
    members: &mut Members,
    home: i32,
    id: &Arc<str>,
    member: &str,
    instance: Option<&str>,
    scope: &mut Scope<'_>,
) -> Result<(), ErrorCode> {
    let group = groups.consumer_group(home, id).ok_or(ErrorCode::UnknownMemberId)?;
    let named = match instance.filter(|_| member.is_empty()) {
        Some(instance) => group.static_member(instance).ok_or(ErrorCode::UnknownMemberId)?.0.clone(),
        None => Arc::from(member),
    };
    group.member_of(&named, instance)?;
    remove_consumers(groups, members, home, id, &[named], scope)
}
