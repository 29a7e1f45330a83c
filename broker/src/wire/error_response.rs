//! Responses that reject a whole request with one error code (`AbstractRequest.getErrorResponse`).

use super::messages::*;
use super::share;
use super::{ApiKey, ErrorCode, Request, Response};

/// The APIs for which [`error_response`] builds a response: those that producers and consumers use.
pub const REJECTABLE: &[ApiKey] = &[
    ApiKey::Produce,
    ApiKey::Fetch,
    ApiKey::ListOffsets,
    ApiKey::OffsetForLeaderEpoch,
    ApiKey::FindCoordinator,
    ApiKey::JoinGroup,
    ApiKey::SyncGroup,
    ApiKey::Heartbeat,
    ApiKey::LeaveGroup,
    ApiKey::ConsumerGroupHeartbeat,
    ApiKey::OffsetCommit,
    ApiKey::OffsetFetch,
    ApiKey::InitProducerId,
    ApiKey::AddPartitionsToTxn,
    ApiKey::AddOffsetsToTxn,
    ApiKey::TxnOffsetCommit,
    ApiKey::EndTxn,
    ApiKey::ShareGroupHeartbeat,
    ApiKey::ShareFetch,
    ApiKey::ShareAcknowledge,
];

/// Returns the response that gives `error` for every partition, group or key of a request.
///
/// Returns `None` if the API is not in [`REJECTABLE`], or the request cannot get this error: a Produce
/// request with `acks=0` has no response, and an incremental Fetch request may name no partition.
pub fn error_response(request: &Request, error: ErrorCode) -> Option<Response> {
    let code = error.code();
    Some(match request {
        Request::Produce(request) if request.acks != 0 => produce(request, code).into(),
        Request::Fetch(request) => fetch(request, error)?.into(),
        Request::ShareGroupHeartbeat(_) => {
            share::ShareGroupHeartbeatResponse { error_code: code, ..Default::default() }.into()
        }
        Request::ShareFetch(_) => share::ShareFetchResponse { error_code: code, ..Default::default() }.into(),
        Request::ShareAcknowledge(_) => {
            share::ShareAcknowledgeResponse { error_code: code, ..Default::default() }.into()
        }
        Request::ListOffsets(request) => list_offsets(request, code).into(),
        Request::OffsetForLeaderEpoch(request) => epoch_end_offsets(request, code).into(),
        Request::FindCoordinator(request) => find_coordinator(request, code).into(),
        Request::JoinGroup(request) => JoinGroupResponse::default()
            .with_error_code(code)
            .with_member_id(request.member_id.clone())
            .into(),
        Request::SyncGroup(_) => SyncGroupResponse::default().with_error_code(code).into(),
        Request::Heartbeat(_) => HeartbeatResponse::default().with_error_code(code).into(),
        Request::LeaveGroup(_) => LeaveGroupResponse::default().with_error_code(code).into(),
        Request::ConsumerGroupHeartbeat(_) => {
            ConsumerGroupHeartbeatResponse::default().with_error_code(code).into()
        }
        Request::OffsetCommit(request) => offset_commit(request, code).into(),
        Request::OffsetFetch(request) => offset_fetch(request, error).into(),
        Request::InitProducerId(_) => {
            InitProducerIdResponse::default().with_error_code(code).with_producer_epoch(-1).into()
        }
        Request::AddPartitionsToTxn(request) => add_partitions(request, code).into(),
        Request::AddOffsetsToTxn(_) => AddOffsetsToTxnResponse::default().with_error_code(code).into(),
        Request::TxnOffsetCommit(request) => txn_offset_commit(request, code).into(),
        Request::EndTxn(_) => EndTxnResponse::default().with_error_code(code).into(),
        _ => return None,
    })
}

fn each<A, B>(items: &[A], respond: impl Fn(&A) -> B) -> Vec<B> {
    items.iter().map(respond).collect()
}

fn produce(request: &ProduceRequest, code: i16) -> ProduceResponse {
    use produce_response::*;
    let failed = PartitionProduceResponse::default().with_error_code(code).with_base_offset(-1);
    ProduceResponse::default().with_responses(each(&request.topic_data, |topic| {
        TopicProduceResponse::default()
            .with_name(topic.name.clone())
            .with_topic_id(topic.topic_id)
            .with_partition_responses(each(&topic.partition_data, |partition| {
                failed.clone().with_index(partition.index)
            }))
    }))
}

/// Builds a Fetch response without a session id, which ends the client's fetch session (KIP-227).
fn fetch(request: &FetchRequest, error: ErrorCode) -> Option<FetchResponse> {
    use ErrorCode::{FetchSessionIdNotFound, FetchSessionTopicIdError, InvalidFetchSessionEpoch};
    use fetch_response::*;
    if matches!(error, FetchSessionIdNotFound | FetchSessionTopicIdError | InvalidFetchSessionEpoch) {
        return Some(FetchResponse::default().with_error_code(error.code()));
    }
    let failed = PartitionData::default().with_error_code(error.code()).with_high_watermark(-1);
    let topics = each(&request.topics, |topic| {
        FetchableTopicResponse::default()
            .with_topic(topic.topic.clone())
            .with_topic_id(topic.topic_id)
            .with_partitions(each(&topic.partitions, |partition| {
                failed.clone().with_partition_index(partition.partition)
            }))
    });
    if topics.is_empty() { None } else { Some(FetchResponse::default().with_responses(topics)) }
}

fn list_offsets(request: &ListOffsetsRequest, code: i16) -> ListOffsetsResponse {
    use list_offsets_response::*;
    let failed = ListOffsetsPartitionResponse::default().with_error_code(code);
    ListOffsetsResponse::default().with_topics(each(&request.topics, |topic| {
        let partitions = each(&topic.partitions, |partition| {
            failed.clone().with_partition_index(partition.partition_index)
        });
        ListOffsetsTopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions)
    }))
}

fn epoch_end_offsets(request: &OffsetForLeaderEpochRequest, code: i16) -> OffsetForLeaderEpochResponse {
    use offset_for_leader_epoch_response::*;
    let failed = EpochEndOffset::default().with_error_code(code);
    OffsetForLeaderEpochResponse::default().with_topics(each(&request.topics, |topic| {
        let partitions =
            each(&topic.partitions, |partition| failed.clone().with_partition(partition.partition));
        OffsetForLeaderTopicResult::default().with_topic(topic.topic.clone()).with_partitions(partitions)
    }))
}

fn find_coordinator(request: &FindCoordinatorRequest, code: i16) -> FindCoordinatorResponse {
    let response = FindCoordinatorResponse::default();
    // Before version 4, a request has a single key.
    if request.coordinator_keys.is_empty() {
        return response.with_error_code(code).with_node_id(BrokerId(-1)).with_port(-1);
    }
    let failed = find_coordinator_response::Coordinator::default()
        .with_error_code(code)
        .with_node_id(BrokerId(-1))
        .with_port(-1);
    response.with_coordinators(each(&request.coordinator_keys, |key| failed.clone().with_key(key.clone())))
}

fn offset_commit(request: &OffsetCommitRequest, code: i16) -> OffsetCommitResponse {
    use offset_commit_response::*;
    let failed = OffsetCommitResponsePartition::default().with_error_code(code);
    OffsetCommitResponse::default().with_topics(each(&request.topics, |topic| {
        let partitions = each(&topic.partitions, |partition| {
            failed.clone().with_partition_index(partition.partition_index)
        });
        OffsetCommitResponseTopic::default()
            .with_name(topic.name.clone())
            .with_topic_id(topic.topic_id)
            .with_partitions(partitions)
    }))
}

fn offset_fetch(request: &OffsetFetchRequest, error: ErrorCode) -> OffsetFetchResponse {
    use ErrorCode::{
        TopicAuthorizationFailed, UnknownTopicId, UnknownTopicOrPartition, UnstableOffsetCommit,
    };
    use offset_fetch_response::*;
    // Before version 8, a request has a single group.
    if request.groups.is_empty() {
        return OffsetFetchResponse::default().with_error_code(error.code());
    }
    let failed =
        OffsetFetchResponsePartitions::default().with_error_code(error.code()).with_committed_offset(-1);
    OffsetFetchResponse::default().with_groups(each(&request.groups, |group| {
        let response = OffsetFetchResponseGroup::default().with_group_id(group.group_id.clone());
        if !matches!(
            error,
            TopicAuthorizationFailed | UnknownTopicId | UnknownTopicOrPartition | UnstableOffsetCommit
        ) {
            return response.with_error_code(error.code());
        }
        response.with_topics(each(group.topics.as_deref().unwrap_or_default(), |topic| {
            let partitions =
                each(&topic.partition_indexes, |index| failed.clone().with_partition_index(*index));
            OffsetFetchResponseTopics::default()
                .with_name(topic.name.clone())
                .with_topic_id(topic.topic_id)
                .with_partitions(partitions)
        }))
    }))
}

fn add_partitions(request: &AddPartitionsToTxnRequest, code: i16) -> AddPartitionsToTxnResponse {
    use add_partitions_to_txn_response::*;
    let failed = AddPartitionsToTxnPartitionResult::default().with_partition_error_code(code);
    let topics = each(&request.v3_and_below_topics, |topic| {
        let partitions = each(&topic.partitions, |index| failed.clone().with_partition_index(*index));
        AddPartitionsToTxnTopicResult::default()
            .with_name(topic.name.clone())
            .with_results_by_partition(partitions)
    });
    AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(topics)
}

fn txn_offset_commit(request: &TxnOffsetCommitRequest, code: i16) -> TxnOffsetCommitResponse {
    use txn_offset_commit_response::*;
    let failed = TxnOffsetCommitResponsePartition::default().with_error_code(code);
    TxnOffsetCommitResponse::default().with_topics(each(&request.topics, |topic| {
        let partitions = each(&topic.partitions, |partition| {
            failed.clone().with_partition_index(partition.partition_index)
        });
        TxnOffsetCommitResponseTopic::default()
            .with_name(topic.name.clone())
            .with_topic_id(topic.topic_id)
            .with_partitions(partitions)
    }))
}
