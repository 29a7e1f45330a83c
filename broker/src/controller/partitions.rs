//! CreatePartitions: adds partitions to a topic (KIP-195).

use rand::Rng;

use super::api_error::ApiError;
use super::placement::Placer;
use super::topic_rules::check_replicas;
use super::topics::{check_total, initial_partition_record};
use super::{ControllerContext, ControllerResult};
use crate::collections::VecSet;
use crate::ids::NodeId;
use crate::metadata::{MetadataRecord, TopicImage};
use crate::wire::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use crate::wire::messages::create_partitions_response::CreatePartitionsTopicResult;
use crate::wire::messages::{CreatePartitionsRequest, CreatePartitionsResponse};
use crate::wire::{ErrorCode, NO_ERROR, StrBytes};

/// Handles a CreatePartitions request. All valid topics are written as one atomic batch. Errors per topic:
/// UNKNOWN_TOPIC_OR_PARTITION, INVALID_PARTITIONS, INVALID_REPLICA_ASSIGNMENT, INVALID_REPLICATION_FACTOR,
/// INVALID_REQUEST, and POLICY_VIOLATION for every topic if the request adds too many partitions. Source:
/// KIP-195, `ReplicationControlManager.createPartitions`.
///
/// Differs from Kafka: CreatePartitions rejects too many partitions as a whole. Kafka returns
/// UNKNOWN_SERVER_ERROR, and may create some of them.
pub(super) fn create_partitions(
    context: ControllerContext<'_>,
    placer: Placer,
    rng: &mut impl Rng,
    request: &CreatePartitionsRequest,
) -> ControllerResult {
    let mut records = Vec::new();
    let mut results = Vec::with_capacity(request.topics.len());
    let mut seen = VecSet::new();
    let repeated: VecSet<&str> =
        request.topics.iter().map(|t| t.name.as_str()).filter(|name| !seen.insert(*name)).collect();
    let total =
        check_total(request.topics.iter().map(|requested| i64::from(added(context, requested).max(0))).sum());
    let mut responded = VecSet::new();
    for requested in request.topics.iter().filter(|requested| responded.insert(requested.name.as_str())) {
        let created = if repeated.contains(requested.name.as_str()) {
            Err(ApiError::new(ErrorCode::InvalidRequest, "Duplicate topic name."))
        } else {
            total.clone().and_then(|()| new_partition_records(context, placer, rng, requested))
        };
        let result = CreatePartitionsTopicResult::default().with_name(requested.name.clone());
        results.push(match created {
            Ok(created) => {
                records.extend(created);
                result.with_error_code(NO_ERROR).with_error_message(None)
            }
            Err(error) => result
                .with_error_code(error.code.code())
                .with_error_message(Some(StrBytes::from_string(error.message))),
        });
    }
    if request.validate_only {
        records.clear();
    }
    let response = CreatePartitionsResponse::default().with_results(results);
    ControllerResult { records, response: response.into() }
}

/// Returns the number of partitions that the request adds to the topic. A value below 1 means that it is not
/// an increase.
fn added(context: ControllerContext<'_>, requested: &CreatePartitionsTopic) -> i32 {
    let current =
        context.image.topic_by_name(requested.name.as_str()).map_or(0, |topic| topic.partitions.len());
    requested.count.saturating_sub(i32::try_from(current).unwrap_or(i32::MAX))
}

fn new_partition_records(
    context: ControllerContext<'_>,
    placer: Placer,
    rng: &mut impl Rng,
    requested: &CreatePartitionsTopic,
) -> Result<Vec<MetadataRecord>, ApiError> {
    let name = requested.name.as_str();
    let Some(topic) = context.image.topic_by_name(name) else {
        let message = "This server does not host this topic-partition.";
        return Err(ApiError::new(ErrorCode::UnknownTopicOrPartition, message));
    };
    let current = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    let added = added(context, requested);
    let invalid = |message: String| Err(ApiError::new(ErrorCode::InvalidPartitions, message));
    if added == 0 {
        return invalid(format!("Topic already has {current} partition(s)."));
    }
    if added < 0 {
        let wanted = requested.count;
        return invalid(format!(
            "The topic {name} currently has {current} partition(s); {wanted} would not be an increase."
        ));
    }
    let replication_factor = topic.partitions.first_key_value().map_or(1, |(_, p)| p.replicas.len());
    let replicas = match &requested.assignments {
        Some(assignments) => check_assignments(context, topic, assignments, added, replication_factor)?,
        None => {
            let replication_factor = i16::try_from(replication_factor).unwrap_or(i16::MAX);
            placer.place(context.image, Some(topic), added, replication_factor, rng)?
        }
    };
    let numbered = (current..).zip(replicas);
    Ok(numbered
        .map(|(number, replicas)| initial_partition_record(context.image, topic.id, number, &replicas).into())
        .collect())
}

/// Validates the request's manual assignment and returns the replicas of each new partition.
fn check_assignments(
    context: ControllerContext<'_>,
    topic: &TopicImage,
    assignments: &[CreatePartitionsAssignment],
    added: i32,
    replication_factor: usize,
) -> Result<Vec<Vec<NodeId>>, ApiError> {
    let invalid = |message: String| Err(ApiError::new(ErrorCode::InvalidReplicaAssignment, message));
    if i32::try_from(assignments.len()) != Ok(added) {
        let given = assignments.len();
        return invalid(format!(
            "Attempted to add {added} additional partition(s), but only {given} assignment(s) were specified."
        ));
    }
    let mut all = Vec::with_capacity(assignments.len());
    for (number, assignment) in (topic.partitions.len()..).zip(assignments) {
        let replicas: Vec<NodeId> = assignment.broker_ids.iter().map(|b| NodeId(b.0)).collect();
        check_replicas(context.image, &replicas)?;
        if replicas.len() != replication_factor {
            let given = replicas.len();
            return invalid(format!(
                "The manual partition assignment includes a partition with {given} replica(s), but this is not \
                 consistent with previous partitions, which have {replication_factor} replica(s)."
            ));
        }
        if !replicas.iter().any(|n| context.image.is_active(*n)) {
            return invalid(format!(
                "All brokers specified in the manual partition assignment for partition {number} are fenced or in \
                 controlled shutdown."
            ));
        }
        all.push(replicas);
    }
    Ok(all)
}
