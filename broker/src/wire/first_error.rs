//! Finds the error in a coordinator's response.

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
