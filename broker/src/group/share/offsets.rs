//! Admin APIs for share groups: DescribeShareGroupOffsets, AlterShareGroupOffsets, DeleteShareGroupOffsets, and
//! DeleteGroups.

use std::sync::Arc;

use super::group::{ShareGroup, with_names};
use super::operations::{Purpose, Results};
use crate::group::context::{CoordinatorContext, client_error};
use crate::group::groups::{Groups, PendingOperation};
use crate::ids::TopicId;
use crate::metadata::MetadataImage;
use crate::rpc::ReplyTo;
use crate::security::acl::ResourceKind;
use crate::share::{ShareKey, StateOperation, check_enabled};
use crate::wire::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition as AlteredPartition,
    AlterShareGroupOffsetsResponseTopic as AlteredTopic,
};
use crate::wire::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic as DeletedTopic;
use crate::wire::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup as Selection;
use crate::wire::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup as GroupOffsets,
    DescribeShareGroupOffsetsResponsePartition as PartitionOffset,
    DescribeShareGroupOffsetsResponseTopic as TopicOffsets,
};
use crate::wire::messages::*;
use crate::wire::{ApiKey, ErrorCode, NO_ERROR, Response, text};

/// Returns the id of a topic, or nil if it is unknown. Fails if the client may not use the topic with this API.
fn topic_id(name: &str, api: ApiKey, context: &CoordinatorContext<'_>) -> Result<TopicId, ErrorCode> {
    let is_allowed =
        context.access.as_ref().is_none_or(|access| access.permits(api, ResourceKind::Topic, name));
    if is_allowed {
        Ok(context.image.topic_id(name).unwrap_or_default())
    } else {
        Err(ResourceKind::Topic.denied())
    }
}

fn code<T>(result: &Result<T, ErrorCode>) -> i16 {
    result.as_ref().map_or_else(|error| error.code(), |_| NO_ERROR)
}

/// Returns the `__consumer_offsets` partition of a share group without members, which need not exist. Fails with
/// NON_EMPTY_GROUP, or GROUP_ID_NOT_FOUND for a group of another type.
fn check_empty(groups: &Groups, id: &str, image: &MetadataImage) -> Result<i32, ErrorCode> {
    check_enabled(image)?;
    if id.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    let partition = groups.coordinator_partition(id, image)?;
    match groups.share_group(partition, id) {
        Some(group) if !group.members.is_empty() => Err(ErrorCode::NonEmptyGroup),
        None if groups.is_other_group(partition, id) => Err(ErrorCode::GroupIdNotFound),
        _ => Ok(partition),
    }
}

/// Handles DescribeShareGroupOffsets. Only a request for all partitions of a group must go to its coordinator.
///
/// Differs from Kafka: DescribeShareGroupOffsets returns no offset for a partition that its topic lacks at
/// once, instead of after 30 s of retries.
pub(in crate::group) fn describe(
    groups: &mut Groups,
    to: ReplyTo,
    request: &DescribeShareGroupOffsetsRequest,
    context: &mut CoordinatorContext<'_>,
) {
    let described: Vec<_> = request
        .groups
        .iter()
        .map(|selection| {
            let topics = selected_topics(groups, selection, context);
            GroupOffsets::default()
                .with_group_id(selection.group_id.clone())
                .with_error_code(code(&topics))
                .with_topics(topics.unwrap_or_default())
        })
        .collect();
    let mut keys = Vec::new();
    for group in &described {
        let id = Arc::from(group.group_id.as_str());
        for topic in &group.topics {
            let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
            let existing = indexes.filter(|index| context.image.partition(&topic.topic_id, *index).is_some());
            keys.extend(existing.map(|index| ShareKey::new(&id, topic.topic_id, index)));
        }
    }
    groups.read_share_state(Purpose::DescribeOffsets(to, described), keys, context);
}

/// Returns the entries of the selected partitions, without start offsets.
fn selected_topics(
    groups: &Groups,
    selection: &Selection,
    context: &CoordinatorContext<'_>,
) -> Result<Vec<TopicOffsets>, ErrorCode> {
    check_enabled(context.image)?;
    let id = selection.group_id.as_str();
    if id.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    let entry = |name: &str, partitions: &[i32]| {
        let topic = topic_id(name, ApiKey::DescribeShareGroupOffsets, context);
        let unknown = PartitionOffset::default().with_start_offset(-1).with_error_code(code(&topic));
        TopicOffsets::default()
            .with_topic_name(TopicName(text(name)))
            .with_topic_id(topic.unwrap_or_default())
            .with_partitions(
                partitions.iter().map(|index| unknown.clone().with_partition_index(*index)).collect(),
            )
    };
    if let Some(topics) = &selection.topics {
        return Ok(topics.iter().map(|topic| entry(&topic.topic_name, &topic.partitions)).collect());
    }
    let group = groups.share_group(groups.coordinator_partition(id, context.image)?, id);
    let topics = group.map(|group| with_names(&group.known.initialized, context.image)).unwrap_or_default();
    Ok(topics
        .iter()
        .map(|topic| entry(&topic.topic_name, &topic.partitions))
        .filter(|topic| !topic.topic_id.is_nil())
        .collect())
}

fn alter_failed(_: Response, error: ErrorCode) -> Response {
    AlterShareGroupOffsetsResponse::default().with_error_code(error.code()).into()
}

/// Handles AlterShareGroupOffsets: replaces the state of partitions, with the group epoch as state epoch. That fences
/// their leaders, since the last member has left in a later epoch. A missing group is created. As in Kafka, an offset may lie beyond the log end.
pub(in crate::group) fn alter(
    groups: &mut Groups,
    to: ReplyTo,
    request: &AlterShareGroupOffsetsRequest,
    context: &mut CoordinatorContext<'_>,
) {
    let id = &Arc::from(request.group_id.as_str());
    let image = context.image;
    let started = check_empty(groups, id, image).and_then(|partition| {
        let state_epoch = groups.share_group(partition, id).unwrap_or(&ShareGroup::initial()).epoch.epoch;
        let mut calls = Vec::new();
        let mut named = Vec::new();
        let topics = request.topics.iter().map(|requested| {
            let name = &requested.topic_name;
            let topic = topic_id(name, to.api_key, context);
            named.extend(topic.ok().filter(|id| !id.is_nil()));
            let partitions = requested.partitions.iter().map(|offset| {
                let partition = offset.partition_index;
                let existing = topic.and_then(|id| {
                    image.partition(&id, partition).map(|_| id).ok_or(ErrorCode::UnknownTopicOrPartition)
                });
                let initialize =
                    StateOperation::Initialize { state_epoch, start_offset: offset.start_offset };
                calls.extend(existing.map(|topic| (ShareKey::new(id, topic, partition), initialize)));
                AlteredPartition::default().with_partition_index(partition).with_error_code(code(&existing))
            });
            AlteredTopic::default()
                .with_topic_name(name.clone())
                .with_topic_id(image.topic_id(name).unwrap_or_default())
                .with_partitions(partitions.collect())
        });
        let topics: Vec<_> = topics.into_iter().collect();
        // As in Kafka, a topic counts as initialized even if it has none of the partitions, which creates the group.
        named.retain(|topic| calls.iter().all(|(key, _)| key.partition.0 != *topic));
        if !named.is_empty() {
            groups.update_share(partition, id, context, |group| {
                let mut known = group.known.clone();
                known.without_partitions.extend(named);
                vec![known.to_record(image)]
            })?;
        }
        let purpose = Purpose::AlterOffsets(to, topics);
        groups.change_share_state(partition, id, purpose, calls, context)
    });
    if let Err(error) = started {
        context
            .out
            .reply(to, AlterShareGroupOffsetsResponse::default().with_error_code(client_error(error).code()));
    }
}

fn delete_failed(_: Response, error: ErrorCode) -> Response {
    DeleteShareGroupOffsetsResponse::default().with_error_code(error.code()).into()
}

/// Returns the calls that delete a group's state in all partitions of some topics.
fn deletions(
    id: &Arc<str>,
    topics: impl Iterator<Item = TopicId>,
    image: &MetadataImage,
) -> Vec<(ShareKey, StateOperation)> {
    let topics = topics.filter_map(|topic| image.topic(&topic));
    let keys = topics
        .flat_map(|topic| topic.partitions.keys().map(|partition| ShareKey::new(id, topic.id, *partition)));
    keys.map(|key| (key, StateOperation::Delete)).collect()
}

/// Handles DeleteShareGroupOffsets. A topic without state gets UNKNOWN_TOPIC_OR_PARTITION.
pub(in crate::group) fn delete(
    groups: &mut Groups,
    to: ReplyTo,
    request: &DeleteShareGroupOffsetsRequest,
    context: &mut CoordinatorContext<'_>,
) {
    let id = &Arc::from(request.group_id.as_str());
    let image = context.image;
    let started = check_empty(groups, id, image).and_then(|partition| {
        let topic_ids = groups.share_group(partition, id).ok_or(ErrorCode::GroupIdNotFound)?.known.topics();
        let topics: Vec<_> = request
            .topics
            .iter()
            .map(|requested| {
                let topic = topic_id(&requested.topic_name, to.api_key, context).and_then(|topic| {
                    topic_ids.get(&topic).copied().ok_or(ErrorCode::UnknownTopicOrPartition)
                });
                DeletedTopic::default()
                    .with_topic_name(requested.topic_name.clone())
                    .with_topic_id(topic.unwrap_or_default())
                    .with_error_code(code(&topic))
            })
            .collect();
        let calls = deletions(id, topics.iter().map(|topic| topic.topic_id), image);
        groups.change_share_state(partition, id, Purpose::DeleteOffsets(to, topics), calls, context)
    });
    if let Err(error) = started {
        context.out.reply(
            to,
            DeleteShareGroupOffsetsResponse::default().with_error_code(client_error(error).code()),
        );
    }
}

/// Deletes the state of an empty share group, and then the group. Fails with NON_EMPTY_GROUP, or if an append fails.
pub(in crate::group) fn delete_group(
    groups: &mut Groups,
    partition: i32,
    id: &Arc<str>,
    operation: PendingOperation,
    context: &mut CoordinatorContext<'_>,
) -> Result<(), ErrorCode> {
    let group = groups
        .share_group(partition, id)
        .filter(|group| group.members.is_empty())
        .ok_or(ErrorCode::NonEmptyGroup)?;
    let calls = deletions(id, group.known.topics().iter().copied(), context.image);
    groups.change_share_state(partition, id, Purpose::DeleteGroup(operation), calls, context)
}

/// Completes a prepared response with the results of its calls. `group` is the one whose state has changed.
pub(super) fn response(purpose: Purpose, group: Option<&Arc<str>>, results: &Results) -> PendingOperation {
    match purpose {
        Purpose::Initialize => PendingOperation::NoResponse,
        Purpose::DeleteGroup(operation) => operation,
        Purpose::DescribeOffsets(to, mut groups) => {
            for group in &mut groups {
                add_offsets(group, results);
            }
            let response = DescribeShareGroupOffsetsResponse::default().with_groups(groups).into();
            PendingOperation::Client { to, response, on_error: |response, _| response }
        }
        Purpose::AlterOffsets(to, mut responses) => {
            for AlteredTopic { topic_id, partitions, .. } in &mut responses {
                for partition in partitions {
                    let result = group.and_then(|group| {
                        results.get(&ShareKey::new(group, *topic_id, partition.partition_index))
                    });
                    partition.error_code = result.map_or(partition.error_code, code);
                }
            }
            let response = AlterShareGroupOffsetsResponse::default().with_responses(responses).into();
            PendingOperation::Client { to, response, on_error: alter_failed }
        }
        Purpose::DeleteOffsets(to, mut responses) => {
            for topic in &mut responses {
                let failed =
                    results.iter().find(|(key, result)| key.partition.0 == topic.topic_id && result.is_err());
                topic.error_code = failed.map_or(topic.error_code, |(_, result)| code(result));
            }
            let response = DeleteShareGroupOffsetsResponse::default().with_responses(responses).into();
            PendingOperation::Client { to, response, on_error: delete_failed }
        }
    }
}

fn add_offsets(GroupOffsets { group_id, topics, .. }: &mut GroupOffsets, results: &Results) {
    let group_id = &Arc::from(group_id.as_str());
    for TopicOffsets { topic_id, partitions, .. } in topics {
        for partition in partitions {
            match results.get(&ShareKey::new(group_id, *topic_id, partition.partition_index)) {
                Some(Ok((state, high_watermark))) => {
                    partition.start_offset = state.start_offset;
                    partition.leader_epoch = state.leader_epoch;
                    partition.lag = state.lag(*high_watermark);
                }
                Some(Err(error)) => partition.error_code = error.code(),
                None => {}
            }
        }
    }
}
