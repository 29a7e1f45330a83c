//! DescribeTopicPartitions: paginated topic metadata, including the eligible leader replicas (KIP-966).

use super::api::{ids, is_internal, known_partition, missing_topic_error, text};
use crate::metadata::{MetadataImage, TopicImage};
use crate::wire::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition as Partition,
    DescribeTopicPartitionsResponseTopic as Topic,
};
use crate::wire::messages::{DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, TopicName};
use crate::wire::{ErrorCode, Operations};

/// The maximum number of partitions per page: the default of `max.request.partition.size.limit`.
const MAX_PAGE_PARTITIONS: i32 = 2_000;

/// Builds one page of the response for the requested topics (or all visible ones), in name order from the
/// cursor. Errors per topic: those of Metadata, and INVALID_REQUEST if the cursor is not at one of the
/// requested topics.
pub(super) fn describe_topic_partitions(
    request: &DescribeTopicPartitionsRequest,
    image: &MetadataImage,
    is_visible: impl Fn(&str) -> bool,
) -> DescribeTopicPartitionsResponse {
    let mut response = DescribeTopicPartitionsResponse::default();
    let named = |name: &str| {
        Topic::default().with_name(Some(TopicName(text(name)))).with_is_internal(is_internal(name))
    };
    let mut names: Vec<&str> = request.topics.iter().map(|topic| topic.name.as_str()).collect();
    let cursor = request.cursor.as_ref().map(|at| (at.topic_name.as_str(), at.partition_index));
    if cursor.is_some_and(|(name, index)| index < 0 || !(names.is_empty() || names.contains(&name))) {
        let refused = |name| named(name).with_error_code(ErrorCode::InvalidRequest.code());
        return response.with_topics(names.into_iter().map(refused).collect());
    }
    if names.is_empty() {
        names.extend(image.topic_ids.keys().map(|name| &**name).filter(|name| is_visible(name)));
    }
    names.sort_unstable();
    names.dedup();
    let (first_topic, first_index) = cursor.unwrap_or_default();
    let mut remaining = request.response_partition_limit.clamp(1, MAX_PAGE_PARTITIONS) as usize;
    for name in names.into_iter().filter(|name| *name >= first_topic) {
        let next = |index| {
            Some(Cursor::default().with_topic_name(TopicName(text(name))).with_partition_index(index))
        };
        if remaining == 0 {
            return response.with_next_cursor(next(0));
        }
        let entry = named(name).with_topic_authorized_operations(Operations::Topic.authorized(true));
        let Some(topic) = image.topic_by_name(name) else {
            response.topics.push(entry.with_error_code(missing_topic_error(name).code()));
            continue;
        };
        let mut rest = partitions(topic, if name == first_topic { first_index } else { 0 }, image);
        let page: Vec<_> = rest.by_ref().take(remaining).collect();
        remaining -= page.len();
        response.topics.push(entry.with_topic_id(topic.id).with_partitions(page));
        if let Some(partition) = rest.next() {
            return response.with_next_cursor(next(partition.partition_index));
        }
    }
    response
}

fn partitions(topic: &TopicImage, from: i32, image: &MetadataImage) -> impl Iterator<Item = Partition> {
    topic.partitions.range(from..).map(|(index, partition)| {
        let described = known_partition(*index, partition, image);
        Partition::default()
            .with_partition_index(*index)
            .with_leader_id(described.leader_id)
            .with_leader_epoch(described.leader_epoch)
            .with_replica_nodes(described.replica_nodes)
            .with_isr_nodes(described.isr_nodes)
            .with_offline_replicas(described.offline_replicas)
            .with_eligible_leader_replicas(Some(ids(&partition.elr)))
            .with_last_known_elr(Some(ids(&partition.last_known_elr)))
    })
}
