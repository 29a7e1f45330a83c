//! Admin APIs for groups: ListGroups, DescribeGroups, ConsumerGroupDescribe and DeleteGroups.
//!
//! Differs from Kafka: a classic group is described as Empty from its first join request. Kafka reports it
//! only once a record of the group is committed.
//!
//! Differs from Kafka: while a classic group rebalances, a member may still be described with its last
//! assignment.
//!
//! Differs from Kafka: a classic group is listed in its current state. Kafka lists it only once a record of
//! the group is committed.
//!
//! Differs from Kafka: after the last member leaves a consumer group, the target assignment epoch stays
//! behind the group epoch until a member joins.

use std::sync::Arc;

use super::classic::GroupState;
use super::consumer::{Assignment, ConsumerMember};
use super::context::{CoordinatorContext, client_error};
use super::groups::{Groups, LoadedGroup, PendingOperation};
use super::record::GroupRecord;
use crate::metadata::MetadataImage;
use crate::rpc::ReplyTo;
use crate::trace::Observation;
use crate::wire::messages::consumer_group_describe_response::{
    Assignment as DescribedAssignment, DescribedGroup as DescribedConsumerGroup, Member as DescribedConsumer,
    TopicPartitions,
};
use crate::wire::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use crate::wire::messages::list_groups_response::ListedGroup;
use crate::wire::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DeleteGroupsRequest, DeleteGroupsResponse,
    DescribeGroupsRequest, DescribeGroupsResponse, GroupId, ListGroupsRequest, ListGroupsResponse, TopicName,
};
use crate::wire::{ErrorCode, Operations, StrBytes};

/// The first DescribeGroups version in which an unknown group is an error (KIP-1043). Older versions describe
/// it as Dead.
const NOT_FOUND_VERSION: i16 = 6;
/// The group type names (KIP-848).
const CLASSIC: &str = "classic";
const CONSUMER: &str = "consumer";
const STREAMS: &str = "streams";
const SHARE: &str = "share";
/// The `MemberType` values, which tell the protocol that a member uses (KIP-1099).
const CLASSIC_MEMBER: i8 = 0;
const CONSUMER_MEMBER: i8 = 1;

fn text(value: &str) -> StrBytes {
    StrBytes::from_string(value.to_owned())
}

fn is_wanted(filter: &[StrBytes], value: &str) -> bool {
    filter.is_empty() || filter.iter().any(|wanted| wanted.eq_ignore_ascii_case(value))
}

/// Handles ListGroups: returns the groups that this broker coordinates and that match the request's filters.
pub(super) fn list_groups(groups: &Groups, request: &ListGroupsRequest) -> ListGroupsResponse {
    let classic = groups.classic.values().map(|loaded| {
        ListedGroup::default()
            .with_group_id(GroupId(text(&loaded.group.id)))
            .with_protocol_type(text(loaded.group.protocol_type()))
            .with_group_state(text(loaded.group.state().name()))
            .with_group_type(text(CLASSIC))
    });
    let assigned = groups.runtime.partitions().flat_map(|(_, shard)| {
        let consumers = shard.committed.consumers.iter().map(|(id, group)| (id, CONSUMER, group.state()));
        let shares = shard.committed.shares.iter().map(|(id, group)| (id, SHARE, group.state()));
        consumers
            .chain(shares)
            .chain(shard.committed.streams.iter().map(|(id, group)| (id, STREAMS, group.state())))
    });
    let assigned = assigned.map(|(id, kind, state)| {
        ListedGroup::default()
            .with_group_id(GroupId(text(id)))
            .with_protocol_type(text(kind))
            .with_group_state(text(state))
            .with_group_type(text(kind))
    });
    let is_listed = |group: &ListedGroup| {
        is_wanted(&request.states_filter, &group.group_state)
            && is_wanted(&request.types_filter, &group.group_type)
    };
    ListGroupsResponse::default().with_groups(classic.chain(assigned).filter(is_listed).collect())
}

/// Handles ConsumerGroupDescribe: returns each group's members with their current and target assignments,
/// from committed state only. Per-group errors: NOT_COORDINATOR, GROUP_ID_NOT_FOUND.
pub(super) fn describe_consumer_groups(
    groups: &Groups,
    request: &ConsumerGroupDescribeRequest,
    context: &CoordinatorContext<'_>,
) -> ConsumerGroupDescribeResponse {
    let groups = request.group_ids.iter().map(|id| {
        let found = groups.coordinator_partition(id, context.image).and_then(|coordinator_partition| {
            let consumers = &groups.runtime.shard(coordinator_partition)?.committed.consumers;
            consumers.get(id.as_str()).ok_or(ErrorCode::GroupIdNotFound)
        });
        let described = DescribedConsumerGroup::default().with_group_id(id.clone());
        match found {
            Err(error) => described.with_error_code(error.code()),
            Ok(group) => {
                let assignor = group.assignor(&groups.config.group_consumer_assignors);
                let members = group.members.iter().map(|(id, member)| {
                    let target = group.targets.get(id);
                    describe_consumer(id, member, target, context.image)
                });
                described
                    .with_group_state(text(group.state()))
                    .with_authorized_operations(
                        Operations::Group.authorized(request.include_authorized_operations),
                    )
                    .with_group_epoch(group.epoch.epoch)
                    .with_assignment_epoch(group.target_epoch)
                    .with_assignor_name(text(assignor))
                    .with_members(members.collect())
            }
        }
    });
    ConsumerGroupDescribeResponse::default().with_groups(groups.collect())
}

/// Handles DescribeGroups: returns the members of each classic group and their assignments.
pub(super) fn describe_groups(
    groups: &Groups,
    version: i16,
    request: &DescribeGroupsRequest,
    context: &CoordinatorContext<'_>,
) -> DescribeGroupsResponse {
    let groups = request.groups.iter().map(|id| {
        let described = DescribedGroup::default().with_group_id(id.clone());
        if let Err(error) = groups.coordinator_partition(id, context.image) {
            return described.with_error_code(error.code());
        }
        let operations = Operations::Group.authorized(request.include_authorized_operations);
        match groups.classic.get(id.as_str()) {
            Some(loaded) => describe(described, loaded).with_authorized_operations(operations),
            None if version >= NOT_FOUND_VERSION => described
                .with_error_code(ErrorCode::GroupIdNotFound.code())
                .with_error_message(Some(text(&format!("Group {} not found.", id.as_str()))))
                .with_group_state(text("Dead")),
            None => described.with_group_state(text("Dead")).with_authorized_operations(operations),
        }
    });
    DescribeGroupsResponse::default().with_groups(groups.collect())
}

/// Handles DeleteGroups: deletes empty groups and responds once the deletions are committed. Per-group
/// errors: NOT_COORDINATOR, GROUP_ID_NOT_FOUND, NON_EMPTY_GROUP.
pub(super) fn delete_groups(
    groups: &mut Groups,
    to: ReplyTo,
    request: &DeleteGroupsRequest,
    context: &mut CoordinatorContext<'_>,
) {
    if request.groups_names.is_empty() {
        return context.out.reply(to, DeleteGroupsResponse::default());
    }
    let deletion = groups.deletions.begin(to, &request.groups_names);
    for (index, id) in request.groups_names.iter().enumerate() {
        if let Err(error) = delete_group(groups, id, PendingOperation::Delete { deletion, index }, context) {
            groups.deletions.complete(deletion, index, Err(client_error(error)), context.out);
        }
    }
}

/// Writes tombstones for an empty group and its offsets. The group itself is removed last, so that the
/// request can be retried if an append fails. Fails if this broker does not have the group, the group has
/// members, or an append fails.
fn delete_group(
    groups: &mut Groups,
    id: &str,
    operation: PendingOperation,
    context: &mut CoordinatorContext<'_>,
) -> Result<(), ErrorCode> {
    let partition = groups.coordinator_partition(id, context.image)?;
    if groups.share_group(partition, id).is_some() {
        return super::share::offsets::delete_group(groups, partition, &id.into(), operation, context);
    }
    let summary = groups.summary(id, context.image).ok_or(ErrorCode::GroupIdNotFound)?;
    if !summary.is_empty {
        return Err(ErrorCode::NonEmptyGroup);
    }
    let id: Arc<str> = Arc::from(id);
    let written = &groups.runtime.shard(partition)?.written;
    let offsets = written.offsets.get(&id).into_iter().flat_map(|offsets| offsets.keys().cloned());
    let mut records: Vec<GroupRecord> = offsets
        .map(|(topic, partition)| GroupRecord::Offset { group: id.clone(), topic, partition, value: None })
        .collect();
    if written.groups.contains_key(&id) {
        records.push(GroupRecord::Group { group: id.clone(), value: None });
    }
    context.out.emit(Observation::GroupDeleted { group: id.clone() });
    groups.append(partition, records, context)?;
    groups.write_tombstones(partition, &id, context)?;
    groups.classic.remove(&id);
    groups.write(partition, Vec::new(), operation, context);
    Ok(())
}

fn describe_consumer(
    id: &str,
    member: &ConsumerMember,
    target: Option<&Assignment>,
    image: &MetadataImage,
) -> DescribedConsumer {
    let subscription = &member.subscription;
    let current = &member.current;
    DescribedConsumer::default()
        .with_member_id(text(id))
        .with_instance_id(subscription.instance_id.as_deref().map(text))
        .with_rack_id(subscription.rack_id.as_deref().map(text))
        .with_member_epoch(current.epoch)
        .with_client_id(text(&subscription.client_id))
        .with_client_host(text(&subscription.client_id))
        .with_subscribed_topic_names(subscription.topics.iter().map(|topic| TopicName(text(topic))).collect())
        .with_subscribed_topic_regex(Some(text(&subscription.regex)))
        .with_assignment(described_assignment(&(&current.assigned | &current.revoking), image))
        .with_target_assignment(target.map(|target| described_assignment(target, image)).unwrap_or_default())
        .with_member_type(if member.is_classic() { CLASSIC_MEMBER } else { CONSUMER_MEMBER })
}

/// Converts an assignment to its response form, grouped by topic. Omits topics that no longer exist.
fn described_assignment(assignment: &Assignment, image: &MetadataImage) -> DescribedAssignment {
    let partitions: Vec<_> = assignment.iter().copied().collect();
    let topics = partitions.chunk_by(|a, b| a.0 == b.0).filter_map(|topic| {
        let registered = image.topic(&topic[0].0)?;
        let numbers = topic.iter().map(|(_, partition)| *partition);
        Some(
            TopicPartitions::default()
                .with_topic_id(registered.id)
                .with_topic_name(TopicName(text(&registered.name)))
                .with_partitions(numbers.collect()),
        )
    });
    DescribedAssignment::default().with_topic_partitions(topics.collect())
}

fn describe(described: DescribedGroup, loaded: &LoadedGroup) -> DescribedGroup {
    // The group's protocol is undecided during a rebalance.
    let is_stable = loaded.group.state() == GroupState::Stable;
    let protocol = if is_stable { loaded.group.protocol().map_or("", |protocol| protocol) } else { "" };
    let members = loaded.group.members().iter().map(|(id, member)| {
        DescribedGroupMember::default()
            .with_member_id(text(id))
            .with_group_instance_id(member.instance_id.as_deref().map(text))
            .with_client_id(text(&member.client_id))
            .with_client_host(text(&member.client_id))
            .with_member_metadata(member.metadata(protocol))
            .with_member_assignment(member.assignment.clone())
    });
    described
        .with_group_state(text(loaded.group.state().name()))
        .with_protocol_type(text(loaded.group.protocol_type()))
        .with_protocol_data(text(protocol))
        .with_members(members.collect())
}
