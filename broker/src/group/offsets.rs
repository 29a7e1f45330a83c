//! OffsetCommit, OffsetFetch, OffsetDelete (OFF-1, OFF-2).

use std::sync::Arc;

use super::classic::{CONSUMER, ClassicGroup, Persist};
#[cfg(doc)]
use super::consumer::ConsumerGroup;
use super::context::CoordinatorContext;
use super::groups::{Groups, LoadedGroup, PendingOperation};
use super::record::{CommittedOffset, GroupRecord};
use super::shard::GroupShard;
use crate::defects::Defect;
use crate::ids::{NO_EPOCH, TopicPartition};
use crate::rpc::ReplyTo;
use crate::trace::Observation;
use crate::wire::messages::offset_commit_request::OffsetCommitRequestPartition;
use crate::wire::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use crate::wire::messages::offset_delete_response::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use crate::wire::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use crate::wire::messages::{
    GroupId, OffsetCommitRequest, OffsetCommitResponse, OffsetDeleteRequest, OffsetDeleteResponse,
    OffsetFetchRequest, OffsetFetchResponse, TopicName,
};
use crate::wire::{ErrorCode, NO_ERROR, Response, StrBytes};

/// The first OffsetFetch version that can request the offsets of several groups (KIP-709).
const MANY_GROUPS_VERSION: i16 = 8;
/// The first OffsetFetch version with a top-level error code.
const GROUP_ERROR_VERSION: i16 = 2;
/// The first OffsetCommit version that returns GROUP_ID_NOT_FOUND for an unknown group (KIP-848).
const GROUP_NOT_FOUND_VERSION: i16 = 9;
/// The first TxnOffsetCommit version that returns GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH (KIP-1319).
const TXN_GROUP_ERRORS_VERSION: i16 = 6;
/// The offset that OffsetFetch returns for a partition with no committed offset.
const NO_OFFSET: i64 = -1;

/// Sets `error` on every partition of an OffsetCommit response that does not already have an error.
fn commit_failed(response: Response, error: ErrorCode) -> Response {
    let Response::OffsetCommit(mut response) = response else { return response };
    for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        if partition.error_code == NO_ERROR {
            partition.error_code = error.code();
        }
    }
    Response::OffsetCommit(response)
}

fn delete_failed(_: Response, error: ErrorCode) -> Response {
    OffsetDeleteResponse::default().with_error_code(error.code()).into()
}

fn exists(topic: &str, partition: i32, context: &CoordinatorContext<'_>) -> Result<(), ErrorCode> {
    let registration = context.image.topic_by_name(topic).and_then(|t| t.partitions.get(&partition));
    registration.map(|_| ()).ok_or(ErrorCode::UnknownTopicOrPartition)
}

/// Handles OffsetCommit from a group member, or from a client that does not use group membership.
pub(super) fn commit_offsets(
    groups: &mut Groups,
    to: ReplyTo,
    request: &OffsetCommitRequest,
    context: &mut CoordinatorContext<'_>,
) {
    let (response, accepted) = accept_offsets(groups, request, to.api_version, None, context);
    let Some((partition, records)) = accepted else { return context.out.reply(to, response) };
    let operation = PendingOperation::Client { to, response: response.into(), on_error: commit_failed };
    groups.write(partition, records, operation, context);
}

/// Validates an offset commit. Returns the response to send if the write succeeds and, if any offset was
/// accepted, the `__consumer_offsets` partition and the records to write. For a transactional commit,
/// `verified` is the result of the transaction coordinator's verification.
pub(super) fn accept_offsets(
    groups: &mut Groups,
    request: &OffsetCommitRequest,
    version: i16,
    verified: Option<Result<(), ErrorCode>>,
    context: &mut CoordinatorContext<'_>,
) -> (OffsetCommitResponse, Option<(i32, Vec<GroupRecord>)>) {
    let group: Arc<str> = Arc::from(request.group_id.as_str());
    // Check the topics first, so that no group is created for a request without any valid partition.
    let has_any = request.topics.iter().any(|topic| {
        topic
            .partitions
            .iter()
            .any(|partition| exists(&topic.name, partition.partition_index, context).is_ok())
    });
    let allowed = if has_any {
        verified
            .unwrap_or(Ok(()))
            .and_then(|()| check_commit(groups, &group, request, version, verified.is_some(), context))
    } else {
        Err(ErrorCode::UnknownTopicOrPartition)
    };
    let mut records = Vec::new();
    let mut response = OffsetCommitResponse::default();
    for topic in &request.topics {
        let name: Arc<str> = Arc::from(topic.name.as_str());
        let results = topic.partitions.iter().map(|requested| {
            let checked = exists(&name, requested.partition_index, context)
                .and(allowed)
                .and(check_metadata(groups, requested));
            if checked.is_ok() {
                records.push(committed(&group, &name, requested, context));
            }
            OffsetCommitResponsePartition::default()
                .with_partition_index(requested.partition_index)
                .with_error_code(checked.err().map_or(NO_ERROR, |error| error.code()))
        });
        let results = results.collect();
        response.topics.push(
            OffsetCommitResponseTopic::default().with_name(topic.name.clone()).with_partitions(results),
        );
    }
    let (Ok(partition), false) = (allowed, records.is_empty()) else { return (response, None) };
    for record in &records {
        if let GroupRecord::Offset { topic, partition, value: Some(value), .. } = record {
            context.out.emit(Observation::OffsetCommitAccepted {
                group: group.clone(),
                partition: TopicPartition::new(topic.clone(), *partition),
                offset: value.offset,
                member: Arc::from(request.member_id.as_str()),
                generation: request.generation_id_or_member_epoch,
            });
        }
    }
    (response, Some((partition, records)))
}

/// Checks that the client may commit offsets for the group, and returns the group's `__consumer_offsets`
/// partition. A transactional commit is also accepted without member information, and during a rebalance
/// (`validateTransactionalOffsetCommit`).
///
/// Fails with an error from [`ClassicGroup::check_commit`] or [`ConsumerGroup::check_commit`],
/// INVALID_GROUP_ID, NOT_COORDINATOR, or, for an unknown group, GROUP_ID_NOT_FOUND or ILLEGAL_GENERATION.
fn check_commit(
    groups: &mut Groups,
    group: &Arc<str>,
    request: &OffsetCommitRequest,
    version: i16,
    is_transactional: bool,
    context: &mut CoordinatorContext<'_>,
) -> Result<i32, ErrorCode> {
    let partition = groups.coordinator_partition(group, context.image)?;
    let id = &*request.member_id;
    let generation = request.generation_id_or_member_epoch;
    let has_group_errors =
        version >= if is_transactional { TXN_GROUP_ERRORS_VERSION } else { GROUP_NOT_FOUND_VERSION };
    if groups.share_group(partition, group).is_some() {
        return Err(ErrorCode::GroupIdNotFound);
    }
    let is_assigned =
        groups.consumer_group(partition, group).is_some() || groups.streams_group(partition, group).is_some();
    if !is_assigned && !groups.classic.contains_key(group) {
        if generation >= 0 {
            return Err(if has_group_errors {
                ErrorCode::GroupIdNotFound
            } else {
                ErrorCode::IllegalGeneration
            });
        }
        groups
            .classic
            .insert(group.clone(), LoadedGroup { partition, group: ClassicGroup::new(group.clone()) });
    }
    let instance = request.group_instance_id.as_deref();
    let is_anonymous = generation < 0 && id.is_empty() && instance.is_none();
    let is_unfenced = groups.defects.has(if is_transactional {
        Defect::TxnCommitWithoutFencing
    } else {
        Defect::CommitWithoutFencing
    });
    if is_unfenced || is_transactional && is_anonymous {
        return Ok(partition);
    }
    if is_assigned {
        let version = if is_transactional { i16::MAX } else { version };
        return match check_member_epoch(groups, partition, request, version, context) {
            Err(ErrorCode::StaleMemberEpoch) if is_transactional && !has_group_errors => {
                Err(ErrorCode::IllegalGeneration)
            }
            checked => checked.map(|()| partition),
        };
    }
    let mut checked = Ok(partition);
    groups.update_classic(group, context, |group, group_context| {
        match group.check_commit(id, instance, generation) {
            Ok(()) | Err(ErrorCode::RebalanceInProgress) if is_transactional => {}
            Ok(()) => group.reschedule_session_timeout(&Arc::from(id), group_context),
            Err(error) => checked = Err(error),
        }
        Persist::No
    });
    checked
}

/// Validates the member id and member epoch of an offset commit for a consumer or streams group.
fn check_member_epoch(
    groups: &Groups,
    coordinator_partition: i32,
    request: &OffsetCommitRequest,
    version: i16,
    context: &CoordinatorContext<'_>,
) -> Result<(), ErrorCode> {
    let group = &*request.group_id;
    let id = &*request.member_id;
    let epoch = request.generation_id_or_member_epoch;
    let partitions = request.topics.iter().flat_map(|topic| {
        let is_taken = |partition: &&OffsetCommitRequestPartition| {
            exists(&topic.name, partition.partition_index, context)
                .and(check_metadata(groups, partition))
                .is_ok()
        };
        topic
            .partitions
            .iter()
            .filter(is_taken)
            .map(|partition| (topic.name.as_str(), partition.partition_index))
    });
    if let Some(streams) = groups.streams_group(coordinator_partition, group) {
        return streams.check_commit(id, epoch, version, partitions);
    }
    let by_id = partitions.filter_map(|(topic, number)| Some((context.image.topic_id(topic)?, number)));
    groups
        .consumer_group(coordinator_partition, group)
        .ok_or(ErrorCode::GroupIdNotFound)?
        .check_commit(id, epoch, version, by_id)
}

fn check_metadata(groups: &Groups, requested: &OffsetCommitRequestPartition) -> Result<(), ErrorCode> {
    let length = requested.committed_metadata.as_ref().map_or(0, |metadata| metadata.len());
    let is_small = length <= groups.config.offset_metadata_max_bytes as usize;
    if is_small { Ok(()) } else { Err(ErrorCode::OffsetMetadataTooLarge) }
}

/// Handles OffsetFetch. Returns only offsets whose records are committed in the log.
pub(super) fn fetch_offsets(
    groups: &Groups,
    to: ReplyTo,
    request: &OffsetFetchRequest,
    context: &mut CoordinatorContext<'_>,
) {
    if to.api_version >= MANY_GROUPS_VERSION {
        let results = request.groups.iter().map(|requested| {
            let wanted = requested.topics.as_ref().map(|topics| {
                topics.iter().map(|topic| (topic.name.clone(), topic.partition_indexes.clone())).collect()
            });
            let member = (requested.member_id.as_deref(), requested.member_epoch);
            offsets_of(
                groups,
                &requested.group_id,
                member,
                wanted,
                request.require_stable,
                to.api_version,
                context,
            )
        });
        return context.out.reply(to, OffsetFetchResponse::default().with_groups(results.collect()));
    }
    let wanted = request.topics.as_ref().map(|topics| {
        topics.iter().map(|topic| (topic.name.clone(), topic.partition_indexes.clone())).collect()
    });
    let stable = request.require_stable;
    let response =
        offsets_of(groups, &request.group_id, (None, NO_EPOCH), wanted, stable, to.api_version, context);
    context.out.reply(to, to_single_group_response(response, to.api_version));
}

/// Builds the OffsetFetch result for one group. `member` is the requesting member's id and epoch, if given.
/// With `is_stable`, a partition that has a pending transactional offset gets UNSTABLE_OFFSET_COMMIT
/// (KIP-447).
fn offsets_of(
    groups: &Groups,
    group: &GroupId,
    member: (Option<&str>, i32),
    wanted: Option<Vec<(TopicName, Vec<i32>)>>,
    is_stable: bool,
    version: i16,
    context: &CoordinatorContext<'_>,
) -> OffsetFetchResponseGroup {
    let response = OffsetFetchResponseGroup::default().with_group_id(group.clone());
    let shard = groups
        .coordinator_partition(group, context.image)
        .and_then(|partition| groups.runtime.shard(partition));
    let checked = shard.and_then(|shard| {
        // Validate the member against the latest written state. A newly elected coordinator does not yet know
        // that all of it is committed, and would otherwise reject its own members as unknown.
        let consumers = shard.written.consumers.get(group.as_str());
        consumers.map_or(Ok(()), |consumers| consumers.check_fetch(member.0, member.1))?;
        let streams = shard.written.streams.get(group.as_str());
        streams.map_or(Ok(()), |streams| streams.check_fetch(member.0, member.1))?;
        Ok(shard)
    });
    let shard = match checked {
        Ok(shard) => shard,
        Err(error) => {
            // Versions without a top-level error code get the error on each partition. Later versions get no
            // partitions (`OffsetFetchResponse.groupError`).
            let topics =
                if version < GROUP_ERROR_VERSION { wanted.unwrap_or_default() } else { Default::default() };
            return response.with_error_code(error.code()).with_topics(topics_of(topics, |_, _| Err(error)));
        }
    };
    let committed = &shard.committed;
    // An offset stays pending until its transaction marker is committed, not only written.
    let waits = is_stable && !groups.defects.has(Defect::OffsetFetchUnstable);
    let is_pending = |state: &GroupShard, topic: &str, partition| state.pending.has(group, topic, partition);
    let find = |topic: &str, partition| {
        if waits && [&shard.written, committed].into_iter().any(|state| is_pending(state, topic, partition)) {
            return Err(ErrorCode::UnstableOffsetCommit);
        }
        Ok(committed.offset(group, topic, partition))
    };
    let wanted = wanted.unwrap_or_else(|| committed_partitions(committed, group));
    response.with_topics(topics_of(wanted, find))
}

/// Handles OffsetDelete (KIP-496). Partitions of a topic that a member subscribes to fail with
/// GROUP_SUBSCRIBED_TO_TOPIC. Top-level errors: NOT_COORDINATOR, GROUP_ID_NOT_FOUND, and NON_EMPTY_GROUP if
/// the group has members that are not consumers.
pub(super) fn delete_offsets(
    groups: &mut Groups,
    to: ReplyTo,
    request: &OffsetDeleteRequest,
    context: &mut CoordinatorContext<'_>,
) {
    let group: Arc<str> = Arc::from(request.group_id.as_str());
    let coordinator_partition = groups.coordinator_partition(&group, context.image);
    let found = coordinator_partition
        .and_then(|_| groups.summary(&group, context.image).ok_or(ErrorCode::GroupIdNotFound));
    let is_foreign =
        groups.classic.get(&group).is_some_and(|loaded| **loaded.group.protocol_type() != *CONSUMER);
    let found = found.and_then(|summary| {
        if summary.is_empty || !is_foreign { Ok(summary) } else { Err(ErrorCode::NonEmptyGroup) }
    });
    let summary = match found {
        Ok(summary) => summary,
        Err(error) => {
            return context.out.reply(to, delete_failed(OffsetDeleteResponse::default().into(), error));
        }
    };
    let mut records = Vec::new();
    let topics = request.topics.iter().map(|topic| {
        let name: Arc<str> = Arc::from(topic.name.as_str());
        let is_subscribed = summary.is_subscribed_to(&name);
        let results = topic.partitions.iter().map(|requested| {
            let partition = requested.partition_index;
            let error_code = if let Err(error) = exists(&name, partition, context) {
                error.code()
            } else if is_subscribed {
                ErrorCode::GroupSubscribedToTopic.code()
            } else {
                records.push(GroupRecord::Offset {
                    group: group.clone(),
                    topic: name.clone(),
                    partition,
                    value: None,
                });
                NO_ERROR
            };
            OffsetDeleteResponsePartition::default()
                .with_partition_index(partition)
                .with_error_code(error_code)
        });
        OffsetDeleteResponseTopic::default().with_name(topic.name.clone()).with_partitions(results.collect())
    });
    let response = OffsetDeleteResponse::default().with_topics(topics.collect()).into();
    groups.write(
        summary.coordinator_partition,
        records,
        PendingOperation::Client { to, response, on_error: delete_failed },
        context,
    );
}

fn committed(
    group: &Arc<str>,
    topic: &Arc<str>,
    requested: &OffsetCommitRequestPartition,
    context: &CoordinatorContext<'_>,
) -> GroupRecord {
    let value = CommittedOffset {
        offset: requested.committed_offset,
        leader_epoch: requested.committed_leader_epoch,
        metadata: Arc::from(requested.committed_metadata.as_deref().unwrap_or("")),
        commit_timestamp_ms: context.now.as_unix_ms(),
    };
    let group = group.clone();
    let topic = topic.clone();
    GroupRecord::Offset { group, topic, partition: requested.partition_index, value: Some(value) }
}

/// Returns all partitions for which the group has a committed offset, by topic.
fn committed_partitions(shard: &GroupShard, group: &str) -> Vec<(TopicName, Vec<i32>)> {
    let mut all: Vec<(TopicName, Vec<i32>)> = Vec::new();
    for (topic, partition) in shard.offsets.get(group).into_iter().flat_map(|offsets| offsets.keys()) {
        match all.last_mut().filter(|(name, _)| name.as_str() == &**topic) {
            Some((_, partitions)) => partitions.push(*partition),
            None => all.push((TopicName(StrBytes::from_string(topic.to_string())), vec![*partition])),
        }
    }
    all
}

fn topics_of<'a>(
    wanted: Vec<(TopicName, Vec<i32>)>,
    find: impl Fn(&str, i32) -> Result<Option<&'a CommittedOffset>, ErrorCode>,
) -> Vec<OffsetFetchResponseTopics> {
    let topics = wanted.into_iter().map(|(name, partitions)| {
        let results = partitions.into_iter().map(|partition| {
            let found = find(name.as_str(), partition);
            let offset = found.ok().flatten();
            OffsetFetchResponsePartitions::default()
                .with_partition_index(partition)
                .with_committed_offset(offset.map_or(NO_OFFSET, |offset| offset.offset))
                .with_committed_leader_epoch(offset.map_or(NO_EPOCH, |offset| offset.leader_epoch))
                .with_metadata(Some(StrBytes::from_string(
                    offset.map_or("", |offset| &offset.metadata).to_owned(),
                )))
                .with_error_code(found.err().map_or(NO_ERROR, |error| error.code()))
        });
        let results = results.collect();
        OffsetFetchResponseTopics::default().with_name(name).with_partitions(results)
    });
    topics.collect()
}

/// Converts one group's result to the OffsetFetch response layout used before version 8.
fn to_single_group_response(group: OffsetFetchResponseGroup, version: i16) -> OffsetFetchResponse {
    let has_group_error = version >= GROUP_ERROR_VERSION;
    let topics = group.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|partition| {
            OffsetFetchResponsePartition::default()
                .with_partition_index(partition.partition_index)
                .with_committed_offset(partition.committed_offset)
                .with_committed_leader_epoch(partition.committed_leader_epoch)
                .with_metadata(partition.metadata)
                .with_error_code(partition.error_code)
        });
        OffsetFetchResponseTopic::default().with_name(topic.name).with_partitions(partitions.collect())
    });
    OffsetFetchResponse::default().with_topics(topics.collect()).with_error_code(if has_group_error {
        group.error_code
    } else {
        NO_ERROR
    })
}
