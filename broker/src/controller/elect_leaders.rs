//! ElectLeaders: preferred and unclean leader elections requested by an operator.

use super::api_error::ApiError;
use super::elections::{Election, PartitionChangeBuilder};
use super::{ControllerContext, ControllerResult};
use crate::collections::VecSet;
use crate::metadata::{MetadataRecord, PartitionRegistration, TopicImage};
use crate::wire::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use crate::wire::messages::{ElectLeadersRequest, ElectLeadersResponse, TopicName};
use crate::wire::{ErrorCode, NO_ERROR, StrBytes};

/// Handles an ElectLeaders request. All successful elections are written as one atomic batch. Errors per
/// partition: UNKNOWN_TOPIC_OR_PARTITION, ELECTION_NOT_NEEDED, PREFERRED_LEADER_NOT_AVAILABLE,
/// ELIGIBLE_LEADERS_NOT_AVAILABLE, and INVALID_REQUEST for an unknown election type or a duplicate partition.
/// Source: KIP-460, CTL-5, `ReplicationControlManager.electLeaders`.
///
/// A null partition list means all partitions. Those that need no election are then omitted from the
/// response.
pub(super) fn elect_leaders(
    context: ControllerContext<'_>,
    version: i16,
    request: &ElectLeadersRequest,
) -> ControllerResult {
    let kind = match request.election_type {
        0 => Election::Preferred,
        1 => Election::Unclean,
        _ => {
            let response = error_response(version, request, ErrorCode::InvalidRequest);
            return ControllerResult { records: Vec::new(), response: response.into() };
        }
    };
    let mut records = Vec::new();
    let mut topics = Vec::new();
    match &request.topic_partitions {
        None => {
            for topic in context.image.topics.values() {
                let elections = topic.partitions.iter().filter_map(|(number, partition)| {
                    let elected = elect(context, kind, topic, *number, partition);
                    let is_not_needed =
                        matches!(&elected, Err(error) if error.code == ErrorCode::ElectionNotNeeded);
                    if is_not_needed { None } else { Some(partition_result(*number, elected, &mut records)) }
                });
                let results: Vec<PartitionResult> = elections.collect();
                let name = TopicName(StrBytes::from_string(topic.name.to_string()));
                topics.push(ReplicaElectionResult::default().with_topic(name).with_partition_result(results));
            }
        }
        Some(requested) => {
            let mut seen = VecSet::new();
            for named in requested {
                let results = named.partitions.iter().map(|number| {
                    let elected = if seen.insert((named.topic.as_str(), *number)) {
                        elect_named(context, kind, named.topic.as_str(), *number)
                    } else {
                        Err(ApiError::new(ErrorCode::InvalidRequest, "Duplicate partition."))
                    };
                    partition_result(*number, elected, &mut records)
                });
                let results = results.collect();
                topics.push(
                    ReplicaElectionResult::default()
                        .with_topic(named.topic.clone())
                        .with_partition_result(results),
                );
            }
        }
    }
    let response =
        ElectLeadersResponse::default().with_error_code(NO_ERROR).with_replica_election_results(topics);
    ControllerResult { records, response: response.into() }
}

fn partition_result(
    number: i32,
    elected: Result<MetadataRecord, ApiError>,
    records: &mut Vec<MetadataRecord>,
) -> PartitionResult {
    let result = PartitionResult::default().with_partition_id(number);
    match elected {
        Ok(record) => {
            records.push(record);
            result.with_error_code(NO_ERROR).with_error_message(None)
        }
        Err(error) => result
            .with_error_code(error.code.code())
            .with_error_message(Some(StrBytes::from_string(error.message))),
    }
}

fn elect_named(
    context: ControllerContext<'_>,
    kind: Election,
    topic: &str,
    number: i32,
) -> Result<MetadataRecord, ApiError> {
    let unknown = |what: String| ApiError::new(ErrorCode::UnknownTopicOrPartition, what);
    let topic =
        context.image.topic_by_name(topic).ok_or_else(|| unknown(format!("No such topic as {topic}")))?;
    let partition = topic
        .partitions
        .get(&number)
        .ok_or_else(|| unknown(format!("No such partition as {}-{number}", topic.name)))?;
    elect(context, kind, topic, number, partition)
}

/// Runs an election of the given type for one partition and returns the record that changes its leader.
fn elect(
    context: ControllerContext<'_>,
    kind: Election,
    topic: &TopicImage,
    number: i32,
    partition: &PartitionRegistration,
) -> Result<MetadataRecord, ApiError> {
    let is_not_needed = match kind {
        Election::Preferred => partition.leader.is_some() && partition.leader == partition.preferred(),
        Election::Online | Election::Unclean => partition.leader.is_some(),
    };
    if is_not_needed {
        let message = "Leader election not needed for topic partition.";
        return Err(ApiError::new(ErrorCode::ElectionNotNeeded, message));
    }
    let change = PartitionChangeBuilder::new(context, topic, number, partition)
        .election(kind)
        .build(|n| context.image.is_active(n));
    change.map(MetadataRecord::from).ok_or_else(|| match kind {
        Election::Preferred => {
            ApiError::new(ErrorCode::PreferredLeaderNotAvailable, "The preferred leader was not available.")
        }
        Election::Online | Election::Unclean => ApiError::new(
            ErrorCode::EligibleLeadersNotAvailable,
            "Eligible topic partition leaders are not available.",
        ),
    })
}

/// Builds a response with the same error for every requested partition. Version 0 has no top-level error
/// code.
pub(crate) fn error_response(
    version: i16,
    request: &ElectLeadersRequest,
    code: ErrorCode,
) -> ElectLeadersResponse {
    let topics = request.topic_partitions.iter().flatten().map(|named| {
        let results = named.partitions.iter().map(|number| {
            PartitionResult::default()
                .with_partition_id(*number)
                .with_error_code(code.code())
                .with_error_message(None)
        });
        ReplicaElectionResult::default()
            .with_topic(named.topic.clone())
            .with_partition_result(results.collect())
    });
    ElectLeadersResponse::default()
        .with_error_code(if version >= 1 { code.code() } else { NO_ERROR })
        .with_replica_election_results(topics.collect())
}
