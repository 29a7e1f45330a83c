//! The DescribeLogDirs handler (KIP-113).

use super::{LogDirMoves, LogDirState};
use crate::collections::VecMap;
use crate::ids::TopicPartition;
use crate::replica::partitions::Partitions;
use crate::wire::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use crate::wire::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse, TopicName};
use crate::wire::{ErrorCode, NO_ERROR, StrBytes};

/// Returns the size in bytes of the requested logs, or of all logs, by log directory. An offline directory
/// reports KAFKA_STORAGE_ERROR.
///
/// Differs from Kafka: DescribeLogDirs reports the size of the disk as unknown (-1).
pub(in crate::replica) fn describe(
    partitions: &Partitions,
    moves: &LogDirMoves,
    request: &DescribeLogDirsRequest,
) -> DescribeLogDirsResponse {
    let is_requested = |partition: &TopicPartition| {
        let mut topics = request.topics.iter().flatten();
        request.topics.is_none()
            || topics.any(|requested| {
                *requested.topic.as_str() == *partition.topic
                    && requested.partitions.contains(&partition.partition)
            })
    };
    let describe = |dir: &LogDirState| {
        let mut topics: VecMap<String, Vec<DescribeLogDirsPartition>> = VecMap::new();
        for (key, log) in partitions.logs().filter(|(_, log)| is_requested(&log.id().partition)) {
            let entry = DescribeLogDirsPartition::default().with_partition_index(key.1);
            let entry = match moves.future(key).filter(|future| future.log_dir() == dir.log_dir) {
                Some(future) => entry
                    .with_is_future_key(true)
                    .with_partition_size(future.size_bytes() as i64)
                    .with_offset_lag(future.lag(log)),
                None if log.log_dir() == dir.log_dir => entry.with_partition_size(log.size_bytes() as i64),
                None => continue,
            };
            topics.entry(log.id().partition.topic.to_string()).or_default().push(entry);
        }
        let topic = |(name, partitions)| {
            DescribeLogDirsTopic::default()
                .with_name(TopicName(StrBytes::from_string(name)))
                .with_partitions(partitions)
        };
        DescribeLogDirsResult::default()
            .with_is_cordoned(dir.is_cordoned(partitions.config()))
            .with_error_code(if dir.is_online { NO_ERROR } else { ErrorCode::KafkaStorageError.code() })
            .with_log_dir(StrBytes::from_string(dir.path.clone()))
            .with_topics(topics.into_iter().map(topic).collect())
    };
    DescribeLogDirsResponse::default()
        .with_results(partitions.log_dirs().all().iter().map(describe).collect())
}
