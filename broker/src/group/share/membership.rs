//! Handles ShareGroupHeartbeat and ShareGroupDescribe.

use std::sync::Arc;

use super::group::{ShareGroup, ShareMember, with_names};
use super::operations::Purpose;
use super::record::{ShareRecord, ShareSubscription};
use crate::defects::Defect;
use crate::group::consumer::{JOIN_EPOCH, LEAVE_EPOCH, TargetEpoch};
use crate::group::context::{CoordinatorContext, client_error, group_duration_config};
use crate::group::groups::{Groups, PendingOperation};
use crate::group::members::Members;
use crate::group::record::GroupRecord;
use crate::metadata::MetadataImage;
use crate::rpc::ReplyTo;
use crate::share::{ShareKey, StateOperation, check_enabled};
use crate::wire::messages::share_group_describe_response::{
    self as described, DescribedGroup, TopicPartitions,
};
use crate::wire::messages::{ShareGroupDescribeRequest, ShareGroupDescribeResponse, TopicName};
use crate::wire::share::*;
use crate::wire::{ErrorCode, Operations, Response, text};

/// The name of the only assignor.
const ASSIGNOR: &str = "simple";

impl Groups {
    /// Returns a share group's latest state, including uncommitted records.
    pub fn share_group(&self, coordinator_partition: i32, id: &str) -> Option<&ShareGroup> {
        self.runtime.shard(coordinator_partition).ok()?.written.shares.get(id)
    }

    /// Returns whether the id belongs to a group of another type. Such a group, even an empty one, never becomes a share
    /// group.
    pub(super) fn is_other_group(&self, coordinator_partition: i32, id: &str) -> bool {
        self.classic.contains_key(id)
            || self.consumer_group(coordinator_partition, id).is_some()
            || self.streams_group(coordinator_partition, id).is_some()
    }

    /// Appends the records that `decide` returns for a share group's latest state, or for a new group. Fails if the append
    /// does, and the group is then unchanged.
    pub(super) fn update_share(
        &mut self,
        coordinator_partition: i32,
        id: &Arc<str>,
        context: &mut CoordinatorContext<'_>,
        decide: impl FnOnce(&ShareGroup) -> Vec<ShareRecord>,
    ) -> Result<(), ErrorCode> {
        let records = decide(self.share_group(coordinator_partition, id).unwrap_or(&ShareGroup::initial()));
        if records.is_empty() {
            return Ok(());
        }
        let records = records.into_iter().map(|record| GroupRecord::Share { group: id.clone(), record });
        self.append(coordinator_partition, records.collect(), context)
    }
}

fn heartbeat_failed(_: Response, error: ErrorCode) -> Response {
    ShareGroupHeartbeatResponse { error_code: error.code(), ..Default::default() }.into()
}

/// Validates the request's fields. Fails with INVALID_REQUEST if it is malformed.
fn check_request(request: &ShareGroupHeartbeatRequest) -> Result<(), ErrorCode> {
    let texts = [Some(&request.group_id), Some(&request.member_id), request.rack_id.as_ref()];
    let is_valid = match request.member_epoch {
        JOIN_EPOCH => request.subscribed_topic_names.as_ref().is_some_and(|topics| !topics.is_empty()),
        epoch => epoch >= LEAVE_EPOCH,
    };
    let has_texts = texts.into_iter().flatten().all(|text| !text.trim().is_empty());
    if is_valid && has_texts { Ok(()) } else { Err(ErrorCode::InvalidRequest) }
}

/// Handles ShareGroupHeartbeat, with which a member joins, renews its session, or leaves. `client` is its `client.id`.
pub(in crate::group) fn heartbeat(
    groups: &mut Groups,
    members: &mut Members,
    to: ReplyTo,
    request: &ShareGroupHeartbeatRequest,
    client: &str,
    context: &mut CoordinatorContext<'_>,
) {
    let id = &request.group_id;
    let member = &request.member_id;
    let result = check_enabled(context.image).and_then(|()| {
        check_request(request)?;
        let partition = groups.coordinator_partition(id, context.image)?;
        let existing = admit(groups, partition, request)?;
        if request.member_epoch == LEAVE_EPOCH {
            remove_member(groups, members, partition, id, member, context)?;
            let member_id = Some(member.clone());
            return Ok((
                partition,
                ShareGroupHeartbeatResponse { member_id, member_epoch: LEAVE_EPOCH, ..Default::default() },
            ));
        }
        let updated = update_member(groups, partition, request, existing, client, context);
        members.schedule_share_timeout(groups, id, member, context);
        Ok((partition, updated?))
    });
    match result {
        Ok((partition, response)) => {
            let operation =
                PendingOperation::Client { to, response: response.into(), on_error: heartbeat_failed };
            groups.write(partition, Vec::new(), operation, context);
        }
        Err(error) => {
            let error_code = client_error(error).code();
            context.out.reply(to, ShareGroupHeartbeatResponse { error_code, ..Default::default() })
        }
    }
}

/// Returns the member that sent a heartbeat, or `None` for one that may join. Fails with GROUP_ID_NOT_FOUND,
/// GROUP_MAX_SIZE_REACHED, UNKNOWN_MEMBER_ID or FENCED_MEMBER_EPOCH.
fn admit(
    groups: &Groups,
    partition: i32,
    request: &ShareGroupHeartbeatRequest,
) -> Result<Option<ShareMember>, ErrorCode> {
    let epoch = request.member_epoch;
    let id = &request.group_id;
    let Some(group) = groups.share_group(partition, id) else {
        let may_create = epoch == JOIN_EPOCH && !groups.is_other_group(partition, id);
        return if may_create { Ok(None) } else { Err(ErrorCode::GroupIdNotFound) };
    };
    match group.members.get(&request.member_id) {
        Some(existing)
            if [JOIN_EPOCH, LEAVE_EPOCH, existing.current.epoch, existing.current.previous_epoch]
                .contains(&epoch) =>
        {
            Ok(Some(existing.clone()))
        }
        Some(_) => Err(ErrorCode::FencedMemberEpoch),
        None if epoch != JOIN_EPOCH => Err(ErrorCode::UnknownMemberId),
        None if group.members.len() >= groups.config.group_share_max_size as usize => {
            Err(ErrorCode::GroupMaxSizeReached)
        }
        None => Ok(None),
    }
}

/// Stores a member's subscription, brings the group's epoch and assignment up to date, and builds the response.
fn update_member(
    groups: &mut Groups,
    partition: i32,
    request: &ShareGroupHeartbeatRequest,
    existing: Option<ShareMember>,
    client: &str,
    context: &mut CoordinatorContext<'_>,
) -> Result<ShareGroupHeartbeatResponse, ErrorCode> {
    let id = &request.group_id;
    let member = &request.member_id;
    let image = context.image;
    let now = context.now;
    let before = existing.unwrap_or_default();
    let subscription = ShareSubscription {
        rack_id: request.rack_id.clone().or(before.subscription.rack_id.clone()),
        client_id: client.into(),
        topics: request
            .subscribed_topic_names
            .as_ref()
            .map_or(before.subscription.topics.clone(), |all| all.iter().cloned().collect()),
    };
    let has_other_topics = subscription.topics != before.subscription.topics;
    let changed = if subscription != before.subscription {
        Some(ShareRecord::Member { member: member.clone(), value: Some(subscription) })
    } else {
        None
    };
    groups.update_share(partition, id, context, |_| changed.into_iter().collect::<Vec<_>>())?;
    groups.update_share(partition, id, context, |group| {
        if has_other_topics || group.is_outdated(image) { vec![group.next_epoch(image)] } else { Vec::new() }
    })?;
    let duration = |name, default| group_duration_config(id, name, image).unwrap_or(default);
    let interval = duration("share.assignment.interval.ms", groups.config.group_share_assignment_interval);
    let timing = groups.timing;
    groups.update_share(partition, id, context, |group| group.assign(interval, image, timing, now))?;
    groups.update_share(partition, id, context, |group| {
        group.reconcile(member, image).into_iter().collect::<Vec<_>>()
    })?;
    initialize_new_partitions(groups, partition, id, context)?;
    let group = groups.share_group(partition, id).ok_or(ErrorCode::GroupIdNotFound)?;
    let current = &group.members.get(member).ok_or(ErrorCode::UnknownMemberId)?.current;
    let sends_assignment =
        request.subscribed_topic_names.is_some() || current.partitions != before.current.partitions;
    let interval = duration("share.heartbeat.interval.ms", groups.config.group_share_heartbeat_interval);
    Ok(ShareGroupHeartbeatResponse {
        member_id: Some(member.clone()),
        member_epoch: current.epoch,
        heartbeat_interval_ms: interval.as_millis() as i32,
        assignment: sends_assignment.then(|| Assignment { partitions: current.partitions.clone() }),
        ..Default::default()
    })
}

/// Starts the initialization of the subscribed partitions that have no state. A partition that was added to a topic with
/// state begins at offset 0, whatever `share.auto.offset.reset` says (KAFKA-20742).
fn initialize_new_partitions(
    groups: &mut Groups,
    partition: i32,
    id: &Arc<str>,
    context: &mut CoordinatorContext<'_>,
) -> Result<(), ErrorCode> {
    let (Some(group), image) = (groups.share_group(partition, id), context.image) else { return Ok(()) };
    let subscribed = group.subscribed_partitions(image);
    let missing = subscribed
        .difference(&group.known.initialized)
        .map(|(topic, number)| ShareKey::new(id, *topic, *number));
    let calls = missing.filter(|key| !groups.share_operations.is_changing(key)).map(|key| {
        let has_state =
            group.known.is_initialized(key.partition.0) && !groups.defects.has(Defect::AddedPartitionReset);
        (
            key,
            StateOperation::Initialize {
                state_epoch: group.epoch.epoch,
                start_offset: if has_state { 0 } else { -1 },
            },
        )
    });
    let calls: Vec<_> = calls.into_iter().collect();
    if calls.is_empty() {
        return Ok(());
    }
    groups.change_share_state(partition, id, Purpose::Initialize, calls, context)
}

/// Removes a member and starts a new group epoch. Its records stay locked. Fails if an append does.
pub(in crate::group) fn remove_member(
    groups: &mut Groups,
    members: &mut Members,
    partition: i32,
    id: &Arc<str>,
    member: &Arc<str>,
    context: &mut CoordinatorContext<'_>,
) -> Result<(), ErrorCode> {
    let image = context.image;
    groups.update_share(partition, id, context, |group| {
        let mut records = ShareGroup::remove(member);
        let mut after = group.clone();
        for record in &records {
            after.replay(record);
        }
        records.push(after.next_epoch(image));
        // An empty group has nothing to assign.
        let value = Some(TargetEpoch { epoch: after.epoch.epoch + 1, timestamp_ms: 0 });
        if after.members.is_empty() {
            records.push(ShareRecord::TargetEpoch { value });
        }
        records
    })?;
    members.cancel_timeouts(id, member);
    Ok(())
}

/// Handles ShareGroupDescribe from committed state. Per-group errors: NOT_COORDINATOR, GROUP_ID_NOT_FOUND.
pub(in crate::group) fn describe(
    groups: &Groups,
    request: &ShareGroupDescribeRequest,
    image: &MetadataImage,
) -> ShareGroupDescribeResponse {
    let describe = |id: &str| -> Result<DescribedGroup, ErrorCode> {
        check_enabled(image)?;
        let shard = groups.runtime.shard(groups.coordinator_partition(id, image)?)?;
        let group = shard.committed.shares.get(id).ok_or(ErrorCode::GroupIdNotFound)?;
        let members = group.members.iter().map(|(id, member)| describe_member(id, member, image));
        Ok(DescribedGroup::default()
            .with_group_state(text(group.state()))
            .with_group_epoch(group.epoch.epoch)
            .with_assignment_epoch(group.target_epoch.epoch)
            .with_assignor_name(text(ASSIGNOR))
            .with_members(members.collect())
            .with_authorized_operations(Operations::Group.authorized(request.include_authorized_operations)))
    };
    let failed = |error: ErrorCode| DescribedGroup::default().with_error_code(error.code());
    let described =
        request.group_ids.iter().map(|id| describe(id).unwrap_or_else(failed).with_group_id(id.clone()));
    ShareGroupDescribeResponse::default().with_groups(described.collect())
}

fn describe_member(id: &str, member: &ShareMember, image: &MetadataImage) -> described::Member {
    let ShareMember { subscription, current } = member;
    let topics = with_names(&current.partitions, image).into_iter().map(|topic| {
        TopicPartitions::default()
            .with_topic_id(topic.topic_id)
            .with_topic_name(TopicName(text(&topic.topic_name)))
            .with_partitions(topic.partitions)
    });
    described::Member::default()
        .with_member_id(text(id))
        .with_rack_id(subscription.rack_id.as_deref().map(text))
        .with_member_epoch(current.epoch)
        .with_client_id(text(&subscription.client_id))
        // Client hosts are not modelled, so the client id is reported instead.
        .with_client_host(text(&subscription.client_id))
        .with_subscribed_topic_names(subscription.topics.iter().map(|topic| TopicName(text(topic))).collect())
        .with_assignment(described::Assignment::default().with_topic_partitions(topics.collect()))
}
