//! Validation of topic names and manual replica assignments.

use super::api_error::ApiError;
use crate::collections::{VecSet, sort_by_key};
use crate::ids::{METADATA_TOPIC, NodeId, topic_name_error};
use crate::metadata::MetadataImage;
use crate::wire::ErrorCode;
use crate::wire::messages::create_topics_request::CreatableReplicaAssignment;

/// Validates the name of a new topic. Fails with INVALID_TOPIC_EXCEPTION or TOPIC_ALREADY_EXISTS. Source:
/// Kafka's `Topic.validate`, `ReplicationControlManager.validateNewTopicNames`.
pub(super) fn check_name(image: &MetadataImage, name: &str) -> Result<(), ApiError> {
    let invalid = |reason: &str| Err(ApiError::new(ErrorCode::InvalidTopicException, reason));
    if let Some(error) = topic_name_error(name) {
        return invalid(&format!("Topic name is invalid: {error}"));
    }
    if name == METADATA_TOPIC {
        return invalid("Topic name is invalid: it is reserved for the metadata log");
    }
    if image.topic_id(name).is_some() {
        let message = format!("Topic '{name}' already exists.");
        return Err(ApiError::new(ErrorCode::TopicAlreadyExists, message));
    }
    // '.' and '_' collide in metric names.
    let plain = |s: &str| s.replace('.', "_");
    match image.topic_ids.keys().find(|other| plain(other) == plain(name)) {
        Some(other) => invalid(&format!("Topic '{name}' collides with existing topic: {other}")),
        None => Ok(()),
    }
}

/// Validates a manual assignment and returns the replicas of each partition, in partition order. Fails with
/// INVALID_REPLICA_ASSIGNMENT unless the partitions are numbered 0, 1, 2, ... and each has the same number of
/// distinct, registered replicas. Source: KIP-4,
/// `ReplicationControlManager.validateManualPartitionAssignment`.
pub(super) fn check_assignments(
    image: &MetadataImage,
    assignments: &[CreatableReplicaAssignment],
) -> Result<Vec<Vec<NodeId>>, ApiError> {
    let invalid = |reason: String| Err(ApiError::new(ErrorCode::InvalidReplicaAssignment, reason));
    let mut sorted: Vec<_> = assignments.iter().collect();
    sort_by_key(&mut sorted, |a| a.partition_index);
    let mut all: Vec<Vec<NodeId>> = Vec::with_capacity(sorted.len());
    for (number, assignment) in sorted.into_iter().enumerate() {
        if usize::try_from(assignment.partition_index) != Ok(number) {
            return invalid("Partitions should be a consecutive 0-based integer sequence.".into());
        }
        let replicas: Vec<NodeId> = assignment.broker_ids.iter().map(|b| NodeId(b.0)).collect();
        check_replicas(image, &replicas)?;
        if all.first().is_some_and(|first| first.len() != replicas.len()) {
            return invalid("The partitions have different numbers of replicas.".into());
        }
        all.push(replicas);
    }
    Ok(all)
}

/// Validates the replica list of one partition. Fails with INVALID_REPLICA_ASSIGNMENT if it is empty or
/// contains a duplicate, unregistered or cordoned broker. Source:
/// `ReplicationControlManager.validateManualPartitionAssignment`.
pub(super) fn check_replicas(image: &MetadataImage, replicas: &[NodeId]) -> Result<(), ApiError> {
    let invalid = |reason: String| Err(ApiError::new(ErrorCode::InvalidReplicaAssignment, reason));
    if replicas.is_empty() {
        return invalid("The manual partition assignment includes an empty replica list.".into());
    }
    if let Some(unknown) = replicas.iter().find(|n| image.broker(**n).is_none()) {
        return invalid(format!(
            "The manual partition assignment includes broker {unknown}, but no such broker is registered."
        ));
    }
    if let Some(cordoned) = replicas.iter().find(|n| image.broker(**n).is_some_and(|b| b.is_cordoned())) {
        return invalid(format!(
            "Broker {cordoned} cannot host new replicas: all its log directories are cordoned."
        ));
    }
    if replicas.iter().collect::<VecSet<_>>().len() != replicas.len() {
        return invalid("The manual partition assignment includes a broker more than once.".into());
    }
    Ok(())
}
