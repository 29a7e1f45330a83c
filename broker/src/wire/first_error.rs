//! Finds the error in the response of a coordinator or a controller.

use super::{ErrorCode, Response};

/// Returns the first error in the response of a group or transaction coordinator.
pub fn first_error(response: &Response) -> Option<ErrorCode> {
    let parse = ErrorCode::try_from_code;
    match response {
        Response::FindCoordinator(found) => match found.coordinators.first() {
            Some(found) => parse(found.error_code),
            None => Some(ErrorCode::CoordinatorNotAvailable),
        },
        Response::InitProducerId(response) => parse(response.error_code),
        Response::AddOffsetsToTxn(response) => parse(response.error_code),
        Response::EndTxn(response) => parse(response.error_code),
        Response::JoinGroup(response) => parse(response.error_code),
        Response::SyncGroup(response) => parse(response.error_code),
        Response::Heartbeat(response) => parse(response.error_code),
        Response::ConsumerGroupHeartbeat(response) => parse(response.error_code),
        Response::StreamsGroupHeartbeat(response) => parse(response.error_code),
        Response::OffsetCommit(response) => response
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .find_map(|result| parse(result.error_code)),
        Response::TxnOffsetCommit(response) => response
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .find_map(|result| parse(result.error_code)),
        Response::AddPartitionsToTxn(response) => {
            let topics = response.results_by_topic_v3_and_below.iter();
            let results = topics.flat_map(|topic| &topic.results_by_partition);
            let errors = results.filter_map(|result| parse(result.partition_error_code));
            // This error only means that another partition has failed.
            errors.min_by_key(|error| *error == ErrorCode::OperationNotAttempted)
        }
        _ => None,
    }
}

/// Returns whether a response says that its sender is not the active controller, so that a broker sends the request
/// to another node (`Request.shouldReturnNotController`).
pub fn is_not_controller(response: &Response) -> bool {
    let says_so = |code: i16| code == ErrorCode::NotController.code();
    match response {
        Response::AllocateProducerIds(body) => says_so(body.error_code),
        Response::AlterPartition(body) => says_so(body.error_code),
        Response::AlterPartitionReassignments(body) => says_so(body.error_code),
        Response::AssignReplicasToDirs(body) => says_so(body.error_code),
        Response::BrokerHeartbeat(body) => says_so(body.error_code),
        Response::BrokerRegistration(body) => says_so(body.error_code),
        Response::ElectLeaders(body) => says_so(body.error_code),
        Response::ListPartitionReassignments(body) => says_so(body.error_code),
        Response::UnregisterBroker(body) => says_so(body.error_code),
        Response::UpdateFeatures(body) => says_so(body.error_code),
        Response::AlterClientQuotas(body) => body.entries.iter().any(|entry| says_so(entry.error_code)),
        Response::AlterConfigs(body) => body.responses.iter().any(|entry| says_so(entry.error_code)),
        Response::AlterUserScramCredentials(body) => {
            body.results.iter().any(|entry| says_so(entry.error_code))
        }
        Response::CreateAcls(body) => body.results.iter().any(|entry| says_so(entry.error_code)),
        Response::CreatePartitions(body) => body.results.iter().any(|entry| says_so(entry.error_code)),
        Response::CreateTopics(body) => body.topics.iter().any(|entry| says_so(entry.error_code)),
        Response::DeleteAcls(body) => body.filter_results.iter().any(|entry| says_so(entry.error_code)),
        Response::DeleteTopics(body) => body.responses.iter().any(|entry| says_so(entry.error_code)),
        Response::IncrementalAlterConfigs(body) => {
            body.responses.iter().any(|entry| says_so(entry.error_code))
        }
        Response::DescribeQuorum(body) => {
            let partitions = body.topics.iter().flat_map(|topic| &topic.partitions);
            let mut codes = partitions.map(|partition| partition.error_code).chain([body.error_code]);
            codes.any(|code| code == ErrorCode::NotLeaderOrFollower.code())
        }
        _ => false,
    }
}
