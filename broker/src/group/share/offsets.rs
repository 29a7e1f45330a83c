//! Admin APIs for share groups: DescribeShareGroupOffsets, AlterShareGroupOffsets, DeleteShareGroupOffsets, and
//! DeleteGroups.

use std::sync::Arc;

use super::group::{ShareGroup, with_names};
use super::operations::{Purpose, Results};
use crate::group::context::{CoordinatorContext, client_error};
use crate::group::groups::{Groups, PendingOperation};
use crate::ids::TopicId;
use crate::metadata::MetadataImage;
use crate::records::InVersion;
use crate::rpc::ReplyTo;
use crate::security::acl::ResourceKind;
use crate::share::{ShareKey, StateOperation, check_enabled};
use crate::wire::share::*;
use crate::wire::{ApiKey, ErrorCode, NO_ERROR, Response};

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
        .map(|(id, selection)| {
            let topics = selected_topics(groups, id, selection, context);
            GroupOffsets {
                group_id: id.clone(),
                error_code: code(&topics),
                topics: topics.unwrap_or_default(),
            }
        })
        .collect();
    let mut keys = Vec::new();
    for (group, topic) in
        described.iter().flat_map(|group| group.topics.iter().map(move |topic| (group, topic)))
    {
        let existing = topic
            .partitions
            .iter()
            .filter(|partition| context.image.partition(&topic.topic_id, partition.partition).is_some());
        keys.extend(
            existing.map(|partition| ShareKey::new(&group.group_id, topic.topic_id, partition.partition)),
        );
    }
    groups.read_share_state(Purpose::DescribeOffsets(to, described), keys, context);
}

/// Returns the entries of the selected partitions, without start offsets.
fn selected_topics(
    groups: &Groups,
    id: &str,
    selection: &TopicSelection,
    context: &CoordinatorContext<'_>,
) -> Result<Vec<TopicOffsets>, ErrorCode> {
    check_enabled(context.image)?;
    if id.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    let entry = |name: &Arc<str>, partitions: &[i32]| {
        let topic = topic_id(name, ApiKey::DescribeShareGroupOffsets, context);
        let error_code = code(&topic);
        let each = |&partition: &i32| PartitionOffset {
            partition,
            start_offset: -1,
            leader_epoch: 0,
            lag: InVersion(-1),
            error_code,
        };
        TopicOffsets {
            topic_name: name.clone(),
            topic_id: topic.unwrap_or_default(),
            partitions: partitions.iter().map(each).collect(),
        }
    };
    if let Some(topics) = selection {
        return Ok(topics.iter().map(|(name, partitions)| entry(name, partitions)).collect());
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
    AlterShareGroupOffsetsResponse { error_code: error.code(), ..Default::default() }.into()
}

/// Handles AlterShareGroupOffsets: replaces the state of partitions, with the group epoch as state epoch. That fences
/// their leaders, since the last member has left in a later epoch. A missing group is created. As in Kafka, an offset may lie beyond the log end.
pub(in crate::group) fn alter(
    groups: &mut Groups,
    to: ReplyTo,
    request: &AlterShareGroupOffsetsRequest,
    context: &mut CoordinatorContext<'_>,
) {
    let id = &request.group_id;
    let image = context.image;
    let started = check_empty(groups, id, image).and_then(|partition| {
        let state_epoch = groups.share_group(partition, id).unwrap_or(&ShareGroup::initial()).epoch.epoch;
        let mut calls = Vec::new();
        let mut named = Vec::new();
        let topics = request.topics.iter().map(|(name, offsets)| {
            let topic = topic_id(name, to.api_key, context);
            named.extend(topic.ok().filter(|id| !id.is_nil()));
            let partitions = offsets.iter().map(|&(partition, start_offset)| {
                let existing = topic.and_then(|id| {
                    image.partition(&id, partition).map(|_| id).ok_or(ErrorCode::UnknownTopicOrPartition)
                });
                let initialize = StateOperation::Initialize { state_epoch, start_offset };
                calls.extend(existing.map(|topic| (ShareKey::new(id, topic, partition), initialize)));
                PartitionResult { partition, error_code: code(&existing) }
            });
            AlteredTopic {
                topic_name: name.clone(),
                topic_id: image.topic_id(name).unwrap_or_default(),
                partitions: partitions.collect(),
            }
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
        context.out.reply(
            to,
            AlterShareGroupOffsetsResponse { error_code: client_error(error).code(), ..Default::default() },
        );
    }
}

fn delete_failed(_: Response, error: ErrorCode) -> Response {
    DeleteShareGroupOffsetsResponse { error_code: error.code(), ..Default::default() }.into()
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
    let id = &request.group_id;
    let image = context.image;
    let started = check_empty(groups, id, image).and_then(|partition| {
        let topic_ids = groups.share_group(partition, id).ok_or(ErrorCode::GroupIdNotFound)?.known.topics();
        let topics: Vec<_> = request
            .topics
            .iter()
            .map(|NamedTopic { topic_name }| {
                let topic = topic_id(topic_name, to.api_key, context).and_then(|topic| {
                    topic_ids.get(&topic).copied().ok_or(ErrorCode::UnknownTopicOrPartition)
                });
                DeletedTopic {
                    topic_name: topic_name.clone(),
                    topic_id: topic.unwrap_or_default(),
                    error_code: code(&topic),
                }
            })
            .collect();
        let calls = deletions(id, topics.iter().map(|topic| topic.topic_id), image);
        groups.change_share_state(partition, id, Purpose::DeleteOffsets(to, topics), calls, context)
    });
    if let Err(error) = started {
        context.out.reply(
            to,
            DeleteShareGroupOffsetsResponse { error_code: client_error(error).code(), ..Default::default() },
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
            let response = DescribeShareGroupOffsetsResponse { throttle_time_ms: 0, groups }.into();
            PendingOperation::Client { to, response, on_error: |response, _| response }
        }
        Purpose::AlterOffsets(to, mut responses) => {
            for AlteredTopic { topic_id, partitions, .. } in &mut responses {
                for partition in partitions {
                    let result = group
                        .and_then(|group| results.get(&ShareKey::new(group, *topic_id, partition.partition)));
                    partition.error_code = result.map_or(partition.error_code, code);
                }
            }
            let response = AlterShareGroupOffsetsResponse { responses, ..Default::default() }.into();
            PendingOperation::Client { to, response, on_error: alter_failed }
        }
        Purpose::DeleteOffsets(to, mut responses) => {
            for topic in &mut responses {
                let failed =
                    results.iter().find(|(key, result)| key.partition.0 == topic.topic_id && result.is_err());
                topic.error_code = failed.map_or(topic.error_code, |(_, result)| code(result));
            }
            let response = DeleteShareGroupOffsetsResponse { responses, ..Default::default() }.into();
            PendingOperation::Client { to, response, on_error: delete_failed }
        }
    }
}

fn add_offsets(GroupOffsets { group_id, topics, .. }: &mut GroupOffsets, results: &Results) {
    for TopicOffsets { topic_id, partitions, .. } in topics {
        for partition in partitions {
            match results.get(&ShareKey::new(group_id, *topic_id, partition.partition)) {
                Some(Ok((state, high_watermark))) => {
                    partition.start_offset = state.start_offset;
                    partition.leader_epoch = state.leader_epoch;
                    partition.lag = InVersion(state.lag(*high_watermark));
                }
                Some(Err(error)) => partition.error_code = error.code(),
                None => {}
            }
        }
    }
}
