//! The requests of an operator about one share group and one topic.

use kafkasim_broker::ids::Offset;
use kafkasim_broker::wire::messages::alter_share_group_offsets_request::*;
use kafkasim_broker::wire::messages::delete_share_group_offsets_request::*;
use kafkasim_broker::wire::messages::describe_share_group_offsets_request::*;
use kafkasim_broker::wire::messages::{GroupId, ShareGroupDescribeRequest, TopicName};
use kafkasim_broker::wire::text;

pub fn describe(group: &str) -> ShareGroupDescribeRequest {
    ShareGroupDescribeRequest::default().with_group_ids(vec![GroupId(text(group))])
}

/// Asks for partition 0 of a topic, or else for all partitions of the group.
pub fn describe_offsets(group: &str, topic: Option<&str>) -> DescribeShareGroupOffsetsRequest {
    let first = DescribeShareGroupOffsetsRequestTopic::default().with_partitions(vec![0]);
    let topics = topic.map(|topic| vec![first.with_topic_name(TopicName(text(topic)))]);
    let group = DescribeShareGroupOffsetsRequestGroup::default()
        .with_group_id(GroupId(text(group)))
        .with_topics(topics);
    DescribeShareGroupOffsetsRequest::default().with_groups(vec![group])
}

pub fn alter_offset(
    group: &str,
    topic: &str,
    partition: i32,
    offset: Offset,
) -> AlterShareGroupOffsetsRequest {
    let partition = AlterShareGroupOffsetsRequestPartition::default()
        .with_partition_index(partition)
        .with_start_offset(offset);
    let topic = AlterShareGroupOffsetsRequestTopic::default()
        .with_topic_name(TopicName(text(topic)))
        .with_partitions(vec![partition]);
    AlterShareGroupOffsetsRequest::default().with_group_id(GroupId(text(group))).with_topics(vec![topic])
}

pub fn delete_offsets(group: &str, topic: &str) -> DeleteShareGroupOffsetsRequest {
    let topic = DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(TopicName(text(topic)));
    DeleteShareGroupOffsetsRequest::default().with_group_id(GroupId(text(group))).with_topics(vec![topic])
}
