//! Handles ConsumerGroupHeartbeat requests by applying them to the consumer group that they name.

use std::sync::Arc;

use super::classic::GroupState;
use super::consumer::{
    Assignment as PartitionSet, ConsumerRecord, JOIN_EPOCH, LEAVE_EPOCH, LEAVE_STATIC_EPOCH, MemberHeartbeat,
    accepted_heartbeat,
};
use super::context::{CoordinatorContext, client_error, group_duration_config};
use super::groups::{Groups, PendingOperation};
use super::members::Members;
use super::migration::{remove_consumers, upgrade};
use crate::defects::Defect;
use crate::metadata::GROUP_VERSION;
use crate::rpc::ReplyTo;
use crate::time::Duration;
use crate::wire::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use crate::wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use crate::wire::{ErrorCode, Response, StrBytes};

/// The first ConsumerGroupHeartbeat version in which the member generates its own id (KIP-1082).
const OWN_ID_VERSION: i16 = 1;
/// The level of [`GROUP_VERSION`] that enables consumer groups.
const LEVEL: i16 = 1;

fn heartbeat_failed(_: Response, error: ErrorCode) -> Response {
    ConsumerGroupHeartbeatResponse::default().with_error_code(error.code()).into()
}

/// Validates the request's fields. Fails with INVALID_REQUEST if it is malformed.
fn check_request(request: &ConsumerGroupHeartbeatRequest, version: i16) -> Result<(), ErrorCode> {
    let is_empty = |text: &Option<StrBytes>| text.as_ref().is_some_and(|text| text.is_empty());
    let has_subscription =
        request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some();
    let is_valid = match request.member_epoch {
        JOIN_EPOCH => {
            let owns_nothing = request.topic_partitions.as_ref().is_some_and(Vec::is_empty);
            let has_id = version < OWN_ID_VERSION || !request.member_id.is_empty();
            request.rebalance_timeout_ms != -1 && has_subscription && owns_nothing && has_id
        }
        LEAVE_STATIC_EPOCH => !request.member_id.is_empty() && request.instance_id.is_some(),
        epoch => epoch >= LEAVE_EPOCH && !request.member_id.is_empty(),
    };
    let is_named = !request.group_id.is_empty() && !is_empty(&request.instance_id);
    if is_valid && is_named && !is_empty(&request.rack_id) { Ok(()) } else { Err(ErrorCode::InvalidRequest) }
}

/// Handles ConsumerGroupHeartbeat, with which a member joins, renews its session and reports its partitions,
/// or leaves. `client` is the member's `client.id`.
pub(super) fn consumer_group_heartbeat(
    groups: &mut Groups,
    members: &mut Members,
    to: ReplyTo,
    request: &ConsumerGroupHeartbeatRequest,
    client: &str,
    context: &mut CoordinatorContext<'_>,
) {
    let found = check_request(request, to.api_version).and_then(|()| {
        let is_enabled = context.image.features.get(GROUP_VERSION).is_some_and(|now| *now >= LEVEL);
        if !is_enabled {
            return Err(ErrorCode::UnsupportedVersion);
        }
        let assignors = &groups.config.group_consumer_assignors;
        if request
            .server_assignor
            .as_ref()
            .is_some_and(|wanted| assignors.iter().all(|name| name != wanted.as_str()))
        {
            return Err(ErrorCode::UnsupportedAssignor);
        }
        groups.coordinator_partition(&request.group_id, context.image)
    });
    let id: Arc<str> = Arc::from(request.group_id.as_str());
    let result = found.and_then(|coordinator_partition| {
        let response = match request.member_epoch {
            LEAVE_EPOCH | LEAVE_STATIC_EPOCH => {
                process_consumer_leave(groups, members, coordinator_partition, &id, request, context)
            }
            _ => process_consumer_heartbeat(
                groups,
                members,
                coordinator_partition,
                &id,
                request,
                client,
                context,
            ),
        };
        Ok((coordinator_partition, response?))
    });
    match result {
        Ok((coordinator_partition, response)) => {
            let operation =
                PendingOperation::Client { to, response: response.into(), on_error: heartbeat_failed };
            groups.write(coordinator_partition, Vec::new(), operation, context);
        }
        Err(error) => {
            let error = client_error(error).code();
            context.out.reply(to, ConsumerGroupHeartbeatResponse::default().with_error_code(error));
        }
    }
}

fn process_consumer_heartbeat(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    id: &Arc<str>,
    request: &ConsumerGroupHeartbeatRequest,
    client: &str,
    context: &mut CoordinatorContext<'_>,
) -> Result<ConsumerGroupHeartbeatResponse, ErrorCode> {
    let member = match &*request.member_id {
        "" => members.generate_id(),
        given => Arc::from(given),
    };
    let heartbeat = MemberHeartbeat::new(member.clone(), client, request);
    prepare_consumer_group(groups, members, coordinator_partition, id, &heartbeat, context)?;
    let may_rejoin = !groups.defects.has(Defect::RejectEpochZero);
    let assignors = groups.config.group_consumer_assignors.clone();
    let mut chosen = None;
    let mut epoch = JOIN_EPOCH;
    groups.update_consumer(coordinator_partition, id, context, |group| {
        epoch = group.members.get(&member).map_or(JOIN_EPOCH, |state| state.current.epoch);
        chosen = request.server_assignor.as_ref().map(|_| group.assignor(&assignors).to_owned());
        group.admit(&heartbeat, may_rejoin)
    })?;
    groups.emit_on_commit(
        coordinator_partition,
        accepted_heartbeat(id, &member, request.member_epoch, epoch),
        context,
    );
    if let Some(before) = chosen {
        groups.update_consumer(coordinator_partition, id, context, |group| {
            Ok(group.check_preferred_assignor(&before, &assignors))
        })?;
    }
    let assignment_changed = update_and_reconcile(
        groups,
        members,
        coordinator_partition,
        id,
        &member,
        heartbeat.owned.as_ref(),
        context,
    )?;
    let group = groups.consumer_group(coordinator_partition, id).ok_or(ErrorCode::GroupIdNotFound)?;
    let current = &group.members.get(&member).ok_or(ErrorCode::UnknownMemberId)?.current;
    let interval = group_duration_config(id, "consumer.heartbeat.interval.ms", context.image)
        .unwrap_or(groups.config.group_consumer_heartbeat_interval);
    let sends_assignment =
        heartbeat.request.member_epoch == JOIN_EPOCH || heartbeat.is_full() || assignment_changed;
    let assignment = if sends_assignment {
        let partitions: Vec<_> = current.assigned.iter().copied().collect();
        let topics = partitions.chunk_by(|a, b| a.0 == b.0).map(|topic| {
            let numbers = topic.iter().map(|(_, partition)| *partition);
            TopicPartitions::default().with_topic_id(topic[0].0).with_partitions(numbers.collect())
        });
        Some(Assignment::default().with_topic_partitions(topics.collect()))
    } else {
        None
    };
    Ok(ConsumerGroupHeartbeatResponse::default()
        .with_member_id(Some(StrBytes::from_string(member.to_string())))
        .with_member_epoch(current.epoch)
        .with_heartbeat_interval_ms(interval.as_millis() as i32)
        .with_assignment(assignment))
}

/// Refreshes the group's subscription metadata and target assignment, then reconciles one member. `owned`
/// holds the partitions that the member reports as owned. Returns whether the member's assignment changed.
///
/// # Errors
///
/// The error of a failed append.
pub(super) fn update_and_reconcile(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    id: &Arc<str>,
    member: &Arc<str>,
    owned: Option<&PartitionSet>,
    context: &mut CoordinatorContext<'_>,
) -> Result<bool, ErrorCode> {
    let image = context.image;
    let now = context.now;
    let topics_version = members.topics_version;
    let assignors = groups.config.group_consumer_assignors.clone();
    let access = context.access.clone();
    groups.update_consumer(coordinator_partition, id, context, |group| {
        Ok(group.resolve_regexes(image, topics_version, access.as_ref(), now))
    })?;
    groups
        .update_consumer(coordinator_partition, id, context, |group| Ok(group.check_topic_metadata(image)))?;
    let interval = group_duration_config(id, "consumer.assignment.interval.ms", image)
        .unwrap_or(groups.config.group_consumer_assignment_interval);
    let timing = groups.timing;
    groups.update_consumer(coordinator_partition, id, context, |group| {
        // Do not delay the assignment for a classic member: it would be told to rejoin repeatedly.
        let waits = group.members.get(member).is_some_and(|state| !state.is_classic());
        Ok(group.assign(image, &assignors, if waits { interval } else { Duration::ZERO }, timing, now))
    })?;
    let mut assignment_changed = false;
    let state_changed = groups.update_consumer(coordinator_partition, id, context, |group| {
        let next = group.reconcile(member, owned, &group.unsubscribed(member, image));
        let now = group.members.get(member).map(|state| &state.current.assigned);
        assignment_changed = next.as_ref().is_some_and(|next| Some(&next.assigned) != now);
        let record = next.map(|next| ConsumerRecord::Current { member: member.clone(), value: Some(next) });
        Ok(record.into_iter().collect())
    })?;
    members.schedule_consumer_timeouts(groups, coordinator_partition, id, member, state_changed, context);
    Ok(assignment_changed)
}

/// Prepares the consumer group for a heartbeat. When a member joins, an empty classic group of the same name
/// is removed (its offsets are kept) and a non-empty one is upgraded. Fails with GROUP_MAX_SIZE_REACHED,
/// GROUP_ID_NOT_FOUND, or an error from [`upgrade`].
fn prepare_consumer_group(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    id: &Arc<str>,
    heartbeat: &MemberHeartbeat<'_>,
    context: &mut CoordinatorContext<'_>,
) -> Result<(), ErrorCode> {
    let is_joining = heartbeat.request.member_epoch == JOIN_EPOCH;
    if let Some(group) = groups.consumer_group(coordinator_partition, id) {
        let is_new = is_joining && !group.members.contains_key(&heartbeat.member);
        return if is_new && groups.is_full(group) { Err(ErrorCode::GroupMaxSizeReached) } else { Ok(()) };
    }
    if !is_joining
        || groups.streams_group(coordinator_partition, id).is_some()
        || groups.share_group(coordinator_partition, id).is_some()
    {
        return Err(ErrorCode::GroupIdNotFound);
    }
    if groups.classic.get(id).is_some_and(|loaded| loaded.group.state() != GroupState::Empty) {
        return upgrade(groups, members, coordinator_partition, id, heartbeat, context);
    }
    groups.delete_empty_group(coordinator_partition, id, context);
    Ok(())
}

/// Handles a heartbeat with which a member leaves the group, or a static member leaves temporarily. Fails
/// with GROUP_ID_NOT_FOUND, UNKNOWN_MEMBER_ID or FENCED_INSTANCE_ID.
fn process_consumer_leave(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    id: &Arc<str>,
    request: &ConsumerGroupHeartbeatRequest,
    context: &mut CoordinatorContext<'_>,
) -> Result<ConsumerGroupHeartbeatResponse, ErrorCode> {
    let member: Arc<str> = Arc::from(request.member_id.as_str());
    let group = groups.consumer_group(coordinator_partition, id).ok_or(ErrorCode::GroupIdNotFound)?;
    let state = group.validate_member(&member, request.instance_id.as_deref())?;
    if request.member_epoch == LEAVE_STATIC_EPOCH {
        let records = group.leave_temporarily(&member, state);
        groups.update_consumer(coordinator_partition, id, context, |_| Ok(records))?;
        members.cancel_rebalance_timeout(id, &member);
    } else {
        remove_consumers(groups, members, coordinator_partition, id, &[member], context)?;
    }
    Ok(ConsumerGroupHeartbeatResponse::default()
        .with_member_id(Some(request.member_id.clone()))
        .with_member_epoch(request.member_epoch))
}
