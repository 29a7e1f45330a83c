//! Removes the denied resources from a request, and adds their errors to the response for the others.

use super::acl::{CLUSTER_NAME, ResourceKind};
use crate::ids::TopicId;
use crate::log::BatchHeader;
use crate::metadata::ResourceType;
use crate::wire::messages::{OffsetFetchRequest, OffsetFetchResponse, ProduceRequest};
use crate::wire::streams::Subtopology;
use crate::wire::{self, NO_ERROR, Request, Response};

/// The first AddPartitionsToTxn version that brokers send.
const BROKERS_ADD_VERSION: i16 = 4;
/// The first FindCoordinator version with several keys.
const MANY_KEYS_VERSION: i16 = 4;
/// The FindCoordinator key type of a share-partition.
const SHARE_COORDINATOR: i8 = 2;
/// The first OffsetFetch version with several groups.
const MANY_GROUPS_VERSION: i16 = 8;

/// A resource as a request names it.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Resource<'a> {
    Named(&'a str),
    Topic(TopicId),
}
use Resource::Named;

/// The part of a request that is denied.
#[derive(Debug)]
pub(crate) struct Denied {
    /// A request with only the denied resources.
    pub request: Request,
    /// Whether nothing remains to be handled.
    pub is_whole: bool,
}

type IsDenied<'a> = &'a dyn Fn(Resource<'_>) -> bool;

/// Moves the denied items of a request's list into a request of their own.
macro_rules! take {
    ($request:ident . $list:ident, $is_denied:expr) => {{
        let denied: Vec<_> = $request.$list.extract_if(.., $is_denied).collect();
        if denied.is_empty() {
            None
        } else {
            let mut part = (**$request).clone();
            part.$list = denied;
            Some(Denied { request: part.into(), is_whole: $request.$list.is_empty() })
        }
    }};
}

/// Removes the denied resources of one type from a request, and returns them. Returns `None` if the request
/// names none. Metadata requests are left to `visibility.rs`.
pub(crate) fn take_denied(
    request: &mut Request,
    version: i16,
    kind: ResourceKind,
    is_denied: IsDenied<'_>,
) -> Option<Denied> {
    if concerns_whole(request, version, kind).into_iter().any(|name| is_denied(Named(name))) {
        return Some(Denied { request: request.clone(), is_whole: true });
    }
    let is_named = |name: &str| is_denied(Named(name));
    let is_config = |code: i8, name: &str| match ResourceType::from_code(code) {
        Some(ResourceType::Topic) => kind == ResourceKind::Topic && is_named(name),
        Some(ResourceType::Group) => kind == ResourceKind::Group && is_named(name),
        _ => kind == ResourceKind::Cluster && is_named(CLUSTER_NAME),
    };
    match (request, kind) {
        (Request::DescribeConfigs(r), _) => {
            take!(r.resources, |resource| is_config(resource.resource_type, &resource.resource_name))
        }
        (Request::AlterConfigs(r), _) => {
            take!(r.resources, |resource| is_config(resource.resource_type, &resource.resource_name))
        }
        (Request::IncrementalAlterConfigs(r), _) => {
            take!(r.resources, |resource| is_config(resource.resource_type, &resource.resource_name))
        }
        (Request::FindCoordinator(r), _) if coordinator_kind(r.key_type) == Some(kind) => {
            take!(r.coordinator_keys, |key| is_named(key))
        }
        (Request::OffsetFetch(r), ResourceKind::Group) => take!(r.groups, |group| is_named(&group.group_id)),
        (Request::DescribeGroups(r), ResourceKind::Group) => take!(r.groups, |id| is_named(id)),
        (Request::DeleteGroups(r), ResourceKind::Group) => take!(r.groups_names, |id| is_named(id)),
        (Request::ConsumerGroupDescribe(r), ResourceKind::Group) => take!(r.group_ids, |id| is_named(id)),
        (Request::StreamsGroupDescribe(r), ResourceKind::Group) => take!(r.group_ids, |id| is_named(id)),
        (Request::ShareGroupDescribe(r), ResourceKind::Group) => take!(r.group_ids, |id| is_named(id)),
        (Request::DescribeShareGroupOffsets(r), ResourceKind::Group) => {
            take!(r.groups, |group| is_named(&group.group_id))
        }
        (Request::DescribeTransactions(r), ResourceKind::TransactionalId) => {
            take!(r.transactional_ids, |id| is_named(id))
        }
        (request, ResourceKind::Topic) => take_topics(request, version, is_denied),
        _ => None,
    }
}

/// Returns the names of the resources of one type, without any of which the whole request is refused.
fn concerns_whole(request: &Request, version: i16, kind: ResourceKind) -> Vec<&str> {
    use ResourceKind::{Cluster, Group, Topic, TransactionalId};
    let name: &str = match (request, kind) {
        (Request::JoinGroup(r), Group) => &r.group_id,
        (Request::SyncGroup(r), Group) => &r.group_id,
        (Request::Heartbeat(r), Group) => &r.group_id,
        (Request::LeaveGroup(r), Group) => &r.group_id,
        (Request::ConsumerGroupHeartbeat(r), Group) => &r.group_id,
        (Request::StreamsGroupHeartbeat(r), Group) => &r.group_id,
        (Request::ShareGroupHeartbeat(r), Group) => &r.group_id,
        (Request::ShareFetch(r), Group) => return r.group_id.as_deref().into_iter().collect::<Vec<_>>(),
        (Request::ShareAcknowledge(r), Group) => {
            return r.group_id.as_deref().into_iter().collect::<Vec<_>>();
        }
        (Request::AlterShareGroupOffsets(r), Group) => &r.group_id,
        (Request::DeleteShareGroupOffsets(r), Group) => &r.group_id,
        (Request::OffsetCommit(r), Group) => &r.group_id,
        (Request::OffsetFetch(r), Group) if version < MANY_GROUPS_VERSION => &r.group_id,
        (Request::OffsetDelete(r), Group) => &r.group_id,
        (Request::AddOffsetsToTxn(r), Group) => &r.group_id,
        (Request::TxnOffsetCommit(r), Group) => &r.group_id,
        (Request::FindCoordinator(r), _)
            if version < MANY_KEYS_VERSION && coordinator_kind(r.key_type) == Some(kind) =>
        {
            &r.key
        }
        (Request::Produce(r), TransactionalId) if is_transactional(r) => {
            return r.transactional_id.iter().map(|id| id.as_str()).collect();
        }
        (Request::InitProducerId(r), TransactionalId) => {
            return r.transactional_id.iter().map(|id| id.as_str()).collect();
        }
        (Request::AddPartitionsToTxn(r), TransactionalId) if version < BROKERS_ADD_VERSION => {
            &r.v3_and_below_transactional_id
        }
        (Request::AddOffsetsToTxn(r), TransactionalId) => &r.transactional_id,
        (Request::TxnOffsetCommit(r), TransactionalId) => &r.transactional_id,
        (Request::EndTxn(r), TransactionalId) => &r.transactional_id,
        (Request::ConsumerGroupHeartbeat(r), Topic) => {
            return r.subscribed_topic_names.iter().flatten().map(|name| name.as_str()).collect();
        }
        (Request::ShareGroupHeartbeat(r), Topic) => {
            return r.subscribed_topic_names.iter().flatten().map(|name| &**name).collect();
        }
        (Request::StreamsGroupHeartbeat(r), Topic) => {
            return r
                .topology
                .iter()
                .flat_map(|topology| &topology.subtopologies)
                .flat_map(topics_of)
                .collect();
        }
        (_, Cluster) if needs_cluster(request, version) => CLUSTER_NAME,
        _ => return Vec::new(),
    };
    vec![name]
}

/// Returns whether an API's permission on the cluster applies to the whole of this request.
fn needs_cluster(request: &Request, version: i16) -> bool {
    match request {
        Request::Fetch(r) => r.replica_id.0 >= 0 || r.replica_state.replica_id.0 >= 0,
        Request::FindCoordinator(r) => r.key_type == SHARE_COORDINATOR,
        Request::InitProducerId(r) => r.transactional_id.is_none(),
        Request::AddPartitionsToTxn(_) => version >= BROKERS_ADD_VERSION,
        Request::DescribeConfigs(_) | Request::AlterConfigs(_) | Request::IncrementalAlterConfigs(_) => false,
        _ => true,
    }
}

fn coordinator_kind(key_type: i8) -> Option<ResourceKind> {
    [ResourceKind::Group, ResourceKind::TransactionalId].get(usize::try_from(key_type).ok()?).copied()
}

fn is_transactional(request: &ProduceRequest) -> bool {
    let partitions = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
    let mut batches = partitions.filter_map(|partition| partition.records.as_ref());
    batches.any(|records| BatchHeader::parse(records).is_ok_and(|header| header.is_transactional()))
}

fn topics_of(part: &Subtopology) -> impl Iterator<Item = &str> {
    let internal = part.internal_topics().map(|topic| &topic.name);
    part.source_topics.iter().chain(&part.repartition_sink_topics).chain(internal).map(|name| &**name)
}

fn take_topics(request: &mut Request, version: i16, is_denied: IsDenied<'_>) -> Option<Denied> {
    let is_named = |name: &str| is_denied(Named(name));
    let is_either =
        |name: &str, id: TopicId| is_denied(if id.is_nil() { Named(name) } else { Resource::Topic(id) });
    let has_ids = wire::has_topic_ids(request.api_key(), version);
    let is_by_version =
        |name: &str, id: TopicId| is_denied(if has_ids { Resource::Topic(id) } else { Named(name) });
    if matches!(request, Request::Fetch(_)) && needs_cluster(request, version) {
        return None;
    }
    match request {
        Request::Produce(r) => take!(r.topic_data, |topic| is_either(&topic.name, topic.topic_id)),
        Request::Fetch(r) => take!(r.topics, |topic| is_either(&topic.topic, topic.topic_id)),
        Request::ListOffsets(r) => take!(r.topics, |topic| is_named(&topic.name)),
        Request::OffsetForLeaderEpoch(r) => take!(r.topics, |topic| is_named(&topic.topic)),
        Request::DescribeTopicPartitions(r) => take!(r.topics, |topic| is_named(&topic.name)),
        Request::DescribeProducers(r) => take!(r.topics, |topic| is_named(&topic.name)),
        Request::DeleteRecords(r) => take!(r.topics, |topic| is_named(&topic.name)),
        Request::CreateTopics(r) => take!(r.topics, |topic| is_named(&topic.name)),
        Request::CreatePartitions(r) => take!(r.topics, |topic| is_named(&topic.name)),
        Request::DeleteTopics(r) if r.topics.is_empty() => take!(r.topic_names, |name| is_named(name)),
        Request::DeleteTopics(r) => take!(r.topics, |topic| {
            topic.name.as_ref().is_some_and(|name| is_named(name))
                || !topic.topic_id.is_nil() && is_denied(Resource::Topic(topic.topic_id))
        }),
        Request::OffsetCommit(r) => take!(r.topics, |topic| is_by_version(&topic.name, topic.topic_id)),
        Request::TxnOffsetCommit(r) => take!(r.topics, |topic| is_by_version(&topic.name, topic.topic_id)),
        Request::AddPartitionsToTxn(r) => take!(r.v3_and_below_topics, |topic| is_named(&topic.name)),
        // The coordinator still reports the errors of the group.
        Request::OffsetDelete(r) => {
            take!(r.topics, |topic| is_named(&topic.name)).map(|denied| Denied { is_whole: false, ..denied })
        }
        Request::OffsetFetch(r) => take_fetched_offsets(r, &is_by_version),
        _ => None,
    }
}

fn take_fetched_offsets(
    request: &mut OffsetFetchRequest,
    is_denied: &dyn Fn(&str, TopicId) -> bool,
) -> Option<Denied> {
    let mut denied = request.clone();
    let mut count = 0;
    for (kept, taken) in request.topics.iter_mut().zip(&mut denied.topics) {
        *taken = kept.extract_if(.., |topic| is_denied(&topic.name, TopicId::nil())).collect();
        count += taken.len();
    }
    for (group, part) in request.groups.iter_mut().zip(&mut denied.groups) {
        for (kept, taken) in group.topics.iter_mut().zip(&mut part.topics) {
            *taken = kept.extract_if(.., |topic| is_denied(&topic.name, topic.topic_id)).collect();
            count += taken.len();
        }
    }
    if count == 0 {
        return None;
    }
    Some(Denied { request: denied.into(), is_whole: false })
}

/// Adds the refusal of a part of a request, from [`take_denied`], to the response for the rest.
pub(crate) fn add_refusal(response: &mut Response, refusal: Response) {
    macro_rules! append {
        ($($api:ident . $list:ident),+) => {
            match (response, refusal) {
                $((Response::$api(all), Response::$api(mut part)) => all.$list.append(&mut part.$list),)+
                (Response::OffsetFetch(all), Response::OffsetFetch(part)) => add_refused_offsets(all, *part),
                (Response::OffsetDelete(all), Response::OffsetDelete(mut part))
                    if all.error_code == NO_ERROR =>
                {
                    all.topics.append(&mut part.topics);
                }
                (Response::AddPartitionsToTxn(all), Response::AddPartitionsToTxn(mut part)) => {
                    all.results_by_topic_v3_and_below.append(&mut part.results_by_topic_v3_and_below);
                }
                _ => {}
            }
        };
    }
    append! {
        Produce.responses, Fetch.responses, ListOffsets.topics, OffsetForLeaderEpoch.topics,
        DescribeTopicPartitions.topics, DescribeProducers.topics, DeleteRecords.topics, CreateTopics.topics,
        CreatePartitions.results, DeleteTopics.responses, DescribeConfigs.results, AlterConfigs.responses,
        IncrementalAlterConfigs.responses, FindCoordinator.coordinators, OffsetCommit.topics,
        TxnOffsetCommit.topics, DescribeGroups.groups, DeleteGroups.results, ConsumerGroupDescribe.groups,
        StreamsGroupDescribe.groups, ShareGroupDescribe.groups, DescribeShareGroupOffsets.groups,
        DescribeTransactions.transaction_states
    }
}

fn add_refused_offsets(all: &mut OffsetFetchResponse, mut refused: OffsetFetchResponse) {
    if all.error_code == NO_ERROR {
        all.topics.append(&mut refused.topics);
    }
    for mut group in refused.groups {
        match all.groups.iter_mut().find(|existing| existing.group_id == group.group_id) {
            Some(existing) if existing.error_code == NO_ERROR => existing.topics.append(&mut group.topics),
            Some(_) => {}
            None => all.groups.push(group),
        }
    }
}
