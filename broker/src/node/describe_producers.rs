//! DescribeProducers: the active producers of this broker's leader and follower replicas (KIP-664).

use crate::log::PartitionLog;
use crate::metadata::MetadataImage;
use crate::replica::ReplicaManager;
use crate::wire::ErrorCode;
use crate::wire::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use crate::wire::messages::{DescribeProducersRequest, DescribeProducersResponse};

/// Builds the DescribeProducers response: each partition's active producers and the start offsets of their
/// open transactions. Errors per partition: NOT_LEADER_OR_FOLLOWER, and those of Metadata.
pub(super) fn describe_producers(
    request: &DescribeProducersRequest,
    replicas: &ReplicaManager,
    image: &MetadataImage,
) -> DescribeProducersResponse {
    let topics = request.topics.iter().map(|requested| {
        let partitions = requested.partition_indexes.iter().map(|index| {
            let topic =
                image.topic_by_name(&requested.name).filter(|topic| topic.partitions.contains_key(index));
            let response = PartitionResponse::default().with_partition_index(*index);
            match topic.map(|topic| replicas.partition(&topic.id, *index)) {
                Some(Some(partition)) => response.with_active_producers(producers(&partition.log)),
                Some(None) => response.with_error_code(ErrorCode::NotLeaderOrFollower.code()),
                None => response.with_error_code(super::api::missing_topic_error(&requested.name).code()),
            }
        });
        TopicResponse::default().with_name(requested.name.clone()).with_partitions(partitions.collect())
    });
    DescribeProducersResponse::default().with_topics(topics.collect())
}

fn producers(log: &PartitionLog) -> Vec<ProducerState> {
    let all = log.producers().iter().map(|(id, state)| {
        ProducerState::default()
            .with_producer_id(id.into())
            .with_producer_epoch(state.epoch.into())
            .with_last_sequence(state.last_sequence())
            .with_last_timestamp(state.last_timestamp)
            .with_coordinator_epoch(state.coordinator_epoch)
            .with_current_txn_start_offset(log.transactions().current_txn_first_offset(id).unwrap_or(-1))
    });
    all.collect()
}
