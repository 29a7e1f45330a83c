//! Converts the operations of the share coordinator, and their results, to and from the messages of its five APIs.

use std::sync::Arc;

use super::state::{PartitionState, ShareKey, StateOperation, StateResult};
use crate::ids::NO_EPOCH;
use crate::records::InVersion;
use crate::replica::PartitionKey;
use crate::wire::share::*;
use crate::wire::{ApiKey, ErrorCode, NO_ERROR, Request, Response};

/// Builds the request for one operation.
pub(super) fn request(key: &ShareKey, operation: &StateOperation) -> Request {
    let group_id = key.group.clone();
    let (topic, partition) = key.partition;
    match *operation {
        StateOperation::Initialize { state_epoch, start_offset } => {
            let topics = by_topic([(topic, InitializedPartition { partition, state_epoch, start_offset })]);
            InitializeShareGroupStateRequest { group_id, topics }.into()
        }
        StateOperation::Read { leader_epoch } => {
            ReadShareGroupStateRequest { group_id, topics: by_topic([(topic, (partition, leader_epoch))]) }
                .into()
        }
        StateOperation::Write(PartitionState {
            state_epoch,
            leader_epoch,
            start_offset,
            complete_count,
            ref batches,
        }) => {
            let complete_count = InVersion(complete_count);
            let state_batches = batches.clone();
            let entry = WrittenPartition {
                partition,
                state_epoch,
                leader_epoch,
                start_offset,
                complete_count,
                state_batches,
            };
            WriteShareGroupStateRequest { group_id, topics: by_topic([(topic, entry)]) }.into()
        }
        StateOperation::Delete => {
            let topics = by_topic([(topic, DeletedPartition { partition })]);
            DeleteShareGroupStateRequest { group_id, topics }.into()
        }
        StateOperation::Summarize => {
            let topics = by_topic([(topic, (partition, NO_EPOCH))]);
            ReadShareGroupStateSummaryRequest { group_id, topics }.into()
        }
    }
}

/// Returns the operations of a request, or `None` if it is not for the share coordinator.
pub(super) fn operations(request: &Request) -> Option<Vec<(ShareKey, StateOperation)>> {
    fn each<P>(
        group: &Arc<str>,
        topics: &ByTopic<P>,
        convert: impl Fn(&P) -> (i32, StateOperation),
    ) -> Vec<(ShareKey, StateOperation)> {
        let entries = each_partition(topics).map(|(topic, entry)| (topic, convert(entry)));
        entries
            .map(|(topic, (partition, operation))| (ShareKey::new(group, topic, partition), operation))
            .collect()
    }
    Some(match request {
        Request::InitializeShareGroupState(r) => each(&r.group_id, &r.topics, |partition| {
            (
                partition.partition,
                StateOperation::Initialize {
                    state_epoch: partition.state_epoch,
                    start_offset: partition.start_offset,
                },
            )
        }),
        Request::ReadShareGroupState(r) => each(&r.group_id, &r.topics, |partition| {
            (partition.0, StateOperation::Read { leader_epoch: partition.1 })
        }),
        Request::WriteShareGroupState(r) => each(&r.group_id, &r.topics, |partition| {
            let WrittenPartition { state_epoch, leader_epoch, start_offset, .. } = *partition;
            let complete_count = partition.complete_count.0;
            let batches = partition.state_batches.clone();
            let change = PartitionState { state_epoch, leader_epoch, start_offset, complete_count, batches };
            (partition.partition, StateOperation::Write(change))
        }),
        Request::DeleteShareGroupState(r) => {
            each(&r.group_id, &r.topics, |partition| (partition.partition, StateOperation::Delete))
        }
        Request::ReadShareGroupStateSummary(r) => {
            each(&r.group_id, &r.topics, |partition| (partition.0, StateOperation::Summarize))
        }
        _ => return None,
    })
}

/// Builds the response of one of the share coordinator's APIs.
pub(super) fn response(api: ApiKey, results: Vec<(PartitionKey, StateResult)>) -> Response {
    fn each<P>(
        results: Vec<(PartitionKey, StateResult)>,
        convert: fn(i32, i16, PartitionState) -> P,
    ) -> ByTopic<P> {
        by_topic(results.into_iter().map(|((topic, partition), result)| match result {
            Ok(state) => (topic, convert(partition, NO_ERROR, state)),
            Err(error) => (topic, convert(partition, error.code(), PartitionState::default())),
        }))
    }
    let plain = |partition, error_code, _| PartitionResult { partition, error_code };
    match api {
        ApiKey::InitializeShareGroupState => {
            InitializeShareGroupStateResponse { results: each(results, plain) }.into()
        }
        ApiKey::WriteShareGroupState => WriteShareGroupStateResponse { results: each(results, plain) }.into(),
        ApiKey::DeleteShareGroupState => {
            DeleteShareGroupStateResponse { results: each(results, plain) }.into()
        }
        ApiKey::ReadShareGroupState => {
            let results = each(results, |partition, error_code, state| {
                let PartitionState { state_epoch, start_offset, batches: state_batches, .. } = state;
                ReadPartition { partition, error_code, state_epoch, start_offset, state_batches }
            });
            ReadShareGroupStateResponse { results }.into()
        }
        _ => {
            let results = each(results, |partition, error_code, state| {
                let PartitionState { state_epoch, leader_epoch, start_offset, .. } = state;
                let complete_count = InVersion(state.complete_count);
                PartitionSummary {
                    partition,
                    error_code,
                    state_epoch,
                    leader_epoch,
                    start_offset,
                    complete_count,
                }
            });
            ReadShareGroupStateSummaryResponse { results }.into()
        }
    }
}

/// Returns the response that gives an error for every partition, or `None` if the request is not for the share
/// coordinator.
pub(crate) fn refuse_state_request(request: &Request, error: ErrorCode) -> Option<Response> {
    let results = operations(request)?.into_iter().map(|(key, _)| (key.partition, Err(error)));
    Some(response(request.api_key(), results.collect()))
}

/// Returns the error code and the state in the response for one operation, or `None` if it has no partition.
pub(super) fn result(response: &Response) -> Option<(i16, PartitionState)> {
    let plain = |results| {
        each_partition::<PartitionResult>(results)
            .next()
            .map(|(_, result)| (result.error_code, PartitionState::default()))
    };
    match response {
        Response::InitializeShareGroupState(r) => plain(&r.results),
        Response::WriteShareGroupState(r) => plain(&r.results),
        Response::DeleteShareGroupState(r) => plain(&r.results),
        Response::ReadShareGroupState(r) => each_partition(&r.results).next().map(|(_, result)| {
            let ReadPartition { state_epoch, start_offset, .. } = result;
            let batches = result.state_batches.clone();
            let state = PartitionState {
                state_epoch: *state_epoch,
                start_offset: *start_offset,
                batches,
                ..Default::default()
            };
            (result.error_code, state)
        }),
        Response::ReadShareGroupStateSummary(r) => each_partition(&r.results).next().map(|(_, result)| {
            let PartitionSummary { state_epoch, leader_epoch, start_offset, .. } = *result;
            let complete_count = result.complete_count.0;
            let batches = Vec::new();
            (
                result.error_code,
                PartitionState { state_epoch, leader_epoch, start_offset, complete_count, batches },
            )
        }),
        _ => None,
    }
}
