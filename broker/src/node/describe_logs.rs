//! DescribeLogDirs and DescribeProducers: what operators see of the logs of this broker, led or followed (KIP-113, KIP-664).

use super::api::text;
use crate::log::PartitionLog;
use crate::metadata::MetadataImage;
use crate::replica::ReplicaManager;
use crate::wire::ErrorCode;
use crate::wire::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use crate::wire::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use crate::wire::messages::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeProducersRequest, DescribeProducersResponse,
    TopicName,
};

/// What the one log directory is called: the default of `log.dir`.
const LOG_DIR: &str = "/tmp/kafka-logs";

/// The size in bytes of each log asked for, or of all.
///
/// Differs from Kafka: how large the disk is stays unknown (-1).
pub(super) fn describe_log_dirs(
    request: &DescribeLogDirsRequest,
    replicas: &ReplicaManager,
    image: &MetadataImage,
) -> DescribeLogDirsResponse {
    let topics = image.topics.values().map(|topic| {
        let of_it = request.topics.iter().flatten().filter(|asked| asked.topic.as_str() == &*topic.name);
        let asked: Vec<_> = of_it.flat_map(|asked| &asked.partitions).collect();
        let indexes =
            topic.partitions.keys().filter(|index| request.topics.is_none() || asked.contains(index));
        let partitions = indexes.filter_map(|index| {
            let size = replicas.partition(&topic.id, *index)?.log.size_bytes();
            Some(
                DescribeLogDirsPartition::default()
                    .with_partition_index(*index)
                    .with_partition_size(size as i64),
            )
        });
        DescribeLogDirsTopic::default()
            .with_name(TopicName(text(&topic.name)))
            .with_partitions(partitions.collect())
    });
    let topics = topics.filter(|topic| !topic.partitions.is_empty()).collect();
    let only = DescribeLogDirsResult::default().with_log_dir(text(LOG_DIR)).with_topics(topics);
    DescribeLogDirsResponse::default().with_results(vec![only])
}

/// Who writes to each partition, and where its open transaction begins. Errors per partition: those of Metadata,
/// NOT_LEADER_OR_FOLLOWER.
pub(super) fn describe_producers(
    request: &DescribeProducersRequest,
    replicas: &ReplicaManager,
    image: &MetadataImage,
) -> DescribeProducersResponse {
    let topics = request.topics.iter().map(|asked| {
        let partitions = asked.partition_indexes.iter().map(|index| {
            let topic = image.topic_by_name(&asked.name).filter(|topic| topic.partitions.contains_key(index));
            let answer = PartitionResponse::default().with_partition_index(*index);
            match topic.map(|topic| replicas.partition(&topic.id, *index)) {
                Some(Some(partition)) => answer.with_active_producers(producers(&partition.log)),
                Some(None) => answer.with_error_code(ErrorCode::NotLeaderOrFollower.code()),
                None => answer.with_error_code(super::api::error_about(&asked.name).code()),
            }
        });
        TopicResponse::default().with_name(asked.name.clone()).with_partitions(partitions.collect())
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
            .with_current_txn_start_offset(log.transactions().open_since(id).unwrap_or(-1))
    });
    all.collect()
}
