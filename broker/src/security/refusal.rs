//! The response that refuses a request of any API of the client listener
//! (`AbstractRequest.getErrorResponse`).

use super::acl::ResourceKind;
use crate::controller::not_controller::rejection;
use crate::share::refuse_state_request;
use crate::wire::messages::*;
use crate::wire::streams::{DescribedGroup, StreamsGroupDescribeResponse, StreamsGroupHeartbeatResponse};
use crate::wire::{ErrorCode, Request, Response, error_response, share};

/// The first OffsetFetch version with an error code for the group.
const GROUP_ERROR_VERSION: i16 = 2;
/// The first Fetch version in which an error of the whole request is not repeated for each partition.
const FETCH_TOPIC_IDS_VERSION: i16 = 13;
/// The first JoinGroup version whose response may have no protocol name.
const NULL_PROTOCOL_VERSION: i16 = 7;

fn each<A, B>(items: &[A], respond: impl Fn(&A) -> B) -> Vec<B> {
    items.iter().map(respond).collect()
}

/// Returns the response that gives `error` for everything in a request, or `None` if the request has no
/// response.
pub(crate) fn refusal(request: &Request, version: i16, error: ErrorCode) -> Option<Response> {
    let code = error.code();
    Some(match request {
        Request::Fetch(_) if error == ErrorCode::IllegalSaslState && version >= FETCH_TOPIC_IDS_VERSION => {
            FetchResponse::default().with_error_code(code).into()
        }
        Request::Fetch(_) => {
            let is_follower = error == ResourceKind::Cluster.denied();
            let error = if is_follower { ResourceKind::Topic.denied() } else { error };
            error_response(request, error).unwrap_or_else(|| FetchResponse::default().into())
        }
        Request::CreateTopics(r) => {
            let failed = create_topics_response::CreatableTopicResult::default().with_error_code(code);
            let topics = each(&r.topics, |topic| failed.clone().with_name(topic.name.clone()));
            CreateTopicsResponse::default().with_topics(topics).into()
        }
        Request::OffsetFetch(r) if r.groups.is_empty() => single_group_offsets(r, version, error).into(),
        Request::OffsetDelete(r) if error == ResourceKind::Topic.denied() => deleted_offsets(r, code).into(),
        Request::OffsetDelete(_) => OffsetDeleteResponse::default().with_error_code(code).into(),
        Request::AddPartitionsToTxn(r) if r.v3_and_below_topics.is_empty() => {
            AddPartitionsToTxnResponse::default().with_error_code(code).into()
        }
        Request::JoinGroup(_) => {
            let protocol = (version < NULL_PROTOCOL_VERSION).then(Default::default);
            JoinGroupResponse::default().with_error_code(code).with_protocol_name(protocol).into()
        }
        Request::AlterPartitionReassignments(r) => reassignments(r, code).into(),
        Request::ListPartitionReassignments(r) => listed_reassignments(r, code).into(),
        _ => {
            let specific = || of_topics(request, code).or_else(|| of_coordinators(request, code));
            return (specific().or_else(|| of_cluster(request, code)))
                .or_else(|| of_share_groups(request, error))
                .or_else(|| rejection(version, request, error))
                .or_else(|| error_response(request, error));
        }
    })
}

fn of_topics(request: &Request, code: i16) -> Option<Response> {
    Some(match request {
        Request::Metadata(r) => {
            let failed = metadata_response::MetadataResponseTopic::default().with_error_code(code);
            let topics = each(r.topics.as_deref().unwrap_or_default(), |topic| {
                failed
                    .clone()
                    .with_name(Some(topic.name.clone().unwrap_or_default()))
                    .with_topic_id(topic.topic_id)
            });
            MetadataResponse::default().with_topics(topics).with_error_code(code).into()
        }
        Request::DescribeTopicPartitions(r) => {
            use describe_topic_partitions_response::DescribeTopicPartitionsResponseTopic as Topic;
            let topics = each(&r.topics, |topic| {
                Topic::default().with_error_code(code).with_name(Some(topic.name.clone()))
            });
            DescribeTopicPartitionsResponse::default().with_topics(topics).into()
        }
        Request::DescribeProducers(r) => {
            use describe_producers_response::{PartitionResponse, TopicResponse};
            let failed = PartitionResponse::default().with_error_code(code);
            let topics = each(&r.topics, |topic| {
                let partitions =
                    each(&topic.partition_indexes, |index| failed.clone().with_partition_index(*index));
                TopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions)
            });
            DescribeProducersResponse::default().with_topics(topics).into()
        }
        Request::DeleteRecords(r) => {
            use delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
            let failed = DeleteRecordsPartitionResult::default().with_error_code(code).with_low_watermark(-1);
            let topics = each(&r.topics, |topic| {
                let partitions = each(&topic.partitions, |partition| {
                    failed.clone().with_partition_index(partition.partition_index)
                });
                DeleteRecordsTopicResult::default().with_name(topic.name.clone()).with_partitions(partitions)
            });
            DeleteRecordsResponse::default().with_topics(topics).into()
        }
        Request::DescribeConfigs(r) => {
            let failed = describe_configs_response::DescribeConfigsResult::default().with_error_code(code);
            let results = each(&r.resources, |resource| {
                failed
                    .clone()
                    .with_resource_type(resource.resource_type)
                    .with_resource_name(resource.resource_name.clone())
            });
            DescribeConfigsResponse::default().with_results(results).into()
        }
        _ => return None,
    })
}

fn of_coordinators(request: &Request, code: i16) -> Option<Response> {
    Some(match request {
        Request::ListGroups(_) => ListGroupsResponse::default().with_error_code(code).into(),
        Request::DescribeGroups(r) => {
            let failed = describe_groups_response::DescribedGroup::default().with_error_code(code);
            let groups = each(&r.groups, |id| failed.clone().with_group_id(id.clone()));
            DescribeGroupsResponse::default().with_groups(groups).into()
        }
        Request::DeleteGroups(r) => {
            let failed = delete_groups_response::DeletableGroupResult::default().with_error_code(code);
            let results = each(&r.groups_names, |id| failed.clone().with_group_id(id.clone()));
            DeleteGroupsResponse::default().with_results(results).into()
        }
        Request::ConsumerGroupDescribe(r) => {
            let failed = consumer_group_describe_response::DescribedGroup::default().with_error_code(code);
            let groups = each(&r.group_ids, |id| failed.clone().with_group_id(id.clone()));
            ConsumerGroupDescribeResponse::default().with_groups(groups).into()
        }
        Request::StreamsGroupHeartbeat(_) => {
            StreamsGroupHeartbeatResponse { error_code: code, status: Some(Vec::new()), ..Default::default() }
                .into()
        }
        Request::StreamsGroupDescribe(r) => {
            let groups = each(&r.group_ids, |id| refused_streams_group(id.clone(), code));
            StreamsGroupDescribeResponse { throttle_time_ms: 0, groups }.into()
        }
        Request::ListTransactions(_) => ListTransactionsResponse::default().with_error_code(code).into(),
        Request::DescribeTransactions(r) => {
            let failed = describe_transactions_response::TransactionState::default().with_error_code(code);
            let states = each(&r.transactional_ids, |id| failed.clone().with_transactional_id(id.clone()));
            DescribeTransactionsResponse::default().with_transaction_states(states).into()
        }
        Request::WriteTxnMarkers(r) => markers(r, code).into(),
        _ => return None,
    })
}

fn of_share_groups(request: &Request, error: ErrorCode) -> Option<Response> {
    let error_code = error.code();
    Some(match request {
        Request::ShareGroupHeartbeat(_) => {
            share::ShareGroupHeartbeatResponse { error_code, ..Default::default() }.into()
        }
        Request::ShareFetch(_) => share::ShareFetchResponse { error_code, ..Default::default() }.into(),
        Request::ShareAcknowledge(_) => {
            share::ShareAcknowledgeResponse { error_code, ..Default::default() }.into()
        }
        Request::AlterShareGroupOffsets(_) => {
            AlterShareGroupOffsetsResponse::default().with_error_code(error_code).into()
        }
        Request::DeleteShareGroupOffsets(_) => {
            DeleteShareGroupOffsetsResponse::default().with_error_code(error_code).into()
        }
        Request::ShareGroupDescribe(r) => {
            let failed = share_group_describe_response::DescribedGroup::default().with_error_code(error_code);
            let groups = each(&r.group_ids, |id| failed.clone().with_group_id(id.clone()));
            ShareGroupDescribeResponse::default().with_groups(groups).into()
        }
        Request::DescribeShareGroupOffsets(r) => {
            use describe_share_group_offsets_response::DescribeShareGroupOffsetsResponseGroup as Group;
            let failed = Group::default().with_error_code(error_code);
            let groups = each(&r.groups, |group| failed.clone().with_group_id(group.group_id.clone()));
            DescribeShareGroupOffsetsResponse::default().with_groups(groups).into()
        }
        _ => return refuse_state_request(request, error),
    })
}

pub(super) fn refused_streams_group(group_id: std::sync::Arc<str>, error_code: i16) -> DescribedGroup {
    DescribedGroup { group_id, error_code, authorized_operations: i32::MIN, ..Default::default() }
}

fn of_cluster(request: &Request, code: i16) -> Option<Response> {
    Some(match request {
        Request::ApiVersions(_) => ApiVersionsResponse::default().with_error_code(code).into(),
        Request::SaslHandshake(_) => SaslHandshakeResponse::default().with_error_code(code).into(),
        Request::SaslAuthenticate(_) => SaslAuthenticateResponse::default().with_error_code(code).into(),
        Request::DescribeCluster(_) => DescribeClusterResponse::default().with_error_code(code).into(),
        Request::DescribeLogDirs(_) => DescribeLogDirsResponse::default().with_error_code(code).into(),
        Request::ListConfigResources(_) => {
            ListConfigResourcesResponse::default().with_error_code(code).into()
        }
        Request::DescribeClientQuotas(_) => {
            DescribeClientQuotasResponse::default().with_error_code(code).with_entries(None).into()
        }
        Request::DescribeAcls(_) => DescribeAclsResponse::default().with_error_code(code).into(),
        Request::DescribeUserScramCredentials(r) => {
            use describe_user_scram_credentials_response::DescribeUserScramCredentialsResult as User;
            let results =
                each(r.users.as_deref().unwrap_or_default(), |_| User::default().with_error_code(code));
            DescribeUserScramCredentialsResponse::default().with_error_code(code).with_results(results).into()
        }
        Request::AlterReplicaLogDirs(r) => {
            use alter_replica_log_dirs_response::*;
            let failed = AlterReplicaLogDirPartitionResult::default().with_error_code(code);
            let results = r.dirs.iter().flat_map(|dir| &dir.topics).map(|topic| {
                let partitions = each(&topic.partitions, |index| failed.clone().with_partition_index(*index));
                AlterReplicaLogDirTopicResult::default()
                    .with_topic_name(topic.name.clone())
                    .with_partitions(partitions)
            });
            AlterReplicaLogDirsResponse::default().with_results(results.collect()).into()
        }
        _ => return None,
    })
}

fn single_group_offsets(request: &OffsetFetchRequest, version: i16, error: ErrorCode) -> OffsetFetchResponse {
    use offset_fetch_response::{OffsetFetchResponsePartition, OffsetFetchResponseTopic};
    if version >= GROUP_ERROR_VERSION && error != ResourceKind::Topic.denied() {
        return OffsetFetchResponse::default().with_error_code(error.code());
    }
    let failed =
        OffsetFetchResponsePartition::default().with_error_code(error.code()).with_committed_offset(-1);
    OffsetFetchResponse::default().with_topics(each(request.topics.as_deref().unwrap_or_default(), |topic| {
        let partitions = each(&topic.partition_indexes, |index| failed.clone().with_partition_index(*index));
        OffsetFetchResponseTopic::default().with_name(topic.name.clone()).with_partitions(partitions)
    }))
}

fn deleted_offsets(request: &OffsetDeleteRequest, code: i16) -> OffsetDeleteResponse {
    use offset_delete_response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
    let failed = OffsetDeleteResponsePartition::default().with_error_code(code);
    OffsetDeleteResponse::default().with_topics(each(&request.topics, |topic| {
        let partitions = each(&topic.partitions, |partition| {
            failed.clone().with_partition_index(partition.partition_index)
        });
        OffsetDeleteResponseTopic::default().with_name(topic.name.clone()).with_partitions(partitions)
    }))
}

fn markers(request: &WriteTxnMarkersRequest, code: i16) -> WriteTxnMarkersResponse {
    use write_txn_markers_response::*;
    let failed = WritableTxnMarkerPartitionResult::default().with_error_code(code);
    WriteTxnMarkersResponse::default().with_markers(each(&request.markers, |marker| {
        let topics = each(&marker.topics, |topic| {
            let partitions =
                each(&topic.partition_indexes, |index| failed.clone().with_partition_index(*index));
            WritableTxnMarkerTopicResult::default().with_name(topic.name.clone()).with_partitions(partitions)
        });
        WritableTxnMarkerResult::default().with_producer_id(marker.producer_id).with_topics(topics)
    }))
}

fn reassignments(
    request: &AlterPartitionReassignmentsRequest,
    code: i16,
) -> AlterPartitionReassignmentsResponse {
    use alter_partition_reassignments_response::{ReassignablePartitionResponse, ReassignableTopicResponse};
    let failed = ReassignablePartitionResponse::default().with_error_code(code);
    let topics = each(&request.topics, |topic| {
        let partitions = each(&topic.partitions, |partition| {
            failed.clone().with_partition_index(partition.partition_index)
        });
        ReassignableTopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions)
    });
    AlterPartitionReassignmentsResponse::default().with_error_code(code).with_responses(topics)
}

fn listed_reassignments(
    request: &ListPartitionReassignmentsRequest,
    code: i16,
) -> ListPartitionReassignmentsResponse {
    use list_partition_reassignments_response::{
        OngoingPartitionReassignment as Partition, OngoingTopicReassignment,
    };
    let topics = each(request.topics.as_deref().unwrap_or_default(), |topic| {
        let partitions =
            each(&topic.partition_indexes, |index| Partition::default().with_partition_index(*index));
        OngoingTopicReassignment::default().with_name(topic.name.clone()).with_partitions(partitions)
    });
    ListPartitionReassignmentsResponse::default().with_error_code(code).with_topics(topics)
}
