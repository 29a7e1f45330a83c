//! Builds the response that rejects a request of each controller API, usually with NOT_CONTROLLER.

use super::client_quotas::response_entry;
use super::elect_leaders::error_response;
use crate::collections::VecSet;
use crate::wire::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use crate::wire::messages::create_acls_response::AclCreationResult;
use crate::wire::messages::create_partitions_request::CreatePartitionsTopic;
use crate::wire::messages::create_partitions_response::CreatePartitionsTopicResult;
use crate::wire::messages::create_topics_response::CreatableTopicResult;
use crate::wire::messages::delete_acls_response::DeleteAclsFilterResult;
use crate::wire::messages::delete_topics_response::DeletableTopicResult;
use crate::wire::messages::incremental_alter_configs_request::AlterConfigsResource;
use crate::wire::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use crate::wire::messages::{
    AddRaftVoterResponse, AllocateProducerIdsResponse, AlterClientQuotasResponse, AlterConfigsResponse,
    AlterPartitionReassignmentsResponse, AlterPartitionResponse, AlterUserScramCredentialsResponse,
    AssignReplicasToDirsResponse, BrokerHeartbeatResponse, BrokerRegistrationResponse, CreateAclsResponse,
    CreatePartitionsResponse, CreateTopicsResponse, DeleteAclsResponse, DeleteTopicsResponse,
    DescribeQuorumResponse, IncrementalAlterConfigsResponse, ListPartitionReassignmentsResponse,
    RemoveRaftVoterResponse, UnregisterBrokerResponse, UpdateFeaturesResponse, alter_configs_request,
    alter_configs_response,
};
use crate::wire::{ErrorCode, Request, Response};

/// Returns the response that a standby controller sends to `request`, or `None` if it is not a controller
/// request.
pub(crate) fn not_controller(version: i16, request: &Request) -> Option<Response> {
    // The Raft layer handles changes of the voters, and a non-leader returns Raft's error.
    let is_raft = matches!(request, Request::AddRaftVoter(_) | Request::RemoveRaftVoter(_));
    rejection(
        version,
        request,
        if is_raft { ErrorCode::NotLeaderOrFollower } else { ErrorCode::NotController },
    )
}

/// Returns the response that gives `error` for everything in `request`, or `None` if it is not a controller
/// request.
pub(crate) fn rejection(version: i16, request: &Request, error: ErrorCode) -> Option<Response> {
    let code = error.code();
    Some(match request {
        Request::BrokerRegistration(_) => {
            BrokerRegistrationResponse::default().with_error_code(code).with_broker_epoch(-1).into()
        }
        Request::BrokerHeartbeat(_) => BrokerHeartbeatResponse::default().with_error_code(code).into(),
        Request::AlterPartition(_) => AlterPartitionResponse::default().with_error_code(code).into(),
        Request::AllocateProducerIds(_) => {
            AllocateProducerIdsResponse::default().with_error_code(code).into()
        }
        Request::AssignReplicasToDirs(_) => {
            AssignReplicasToDirsResponse::default().with_error_code(code).into()
        }
        Request::UnregisterBroker(_) => UnregisterBrokerResponse::default().with_error_code(code).into(),
        Request::CreatePartitions(r) => {
            let reject = |requested: &CreatePartitionsTopic| {
                let result = CreatePartitionsTopicResult::default().with_name(requested.name.clone());
                result.with_error_code(code).with_error_message(None)
            };
            let results = r.topics.iter().map(reject).collect();
            CreatePartitionsResponse::default().with_results(results).into()
        }
        Request::AlterConfigs(r) => {
            let reject = |requested: &alter_configs_request::AlterConfigsResource| {
                alter_configs_response::AlterConfigsResourceResponse::default()
                    .with_error_code(code)
                    .with_error_message(None)
                    .with_resource_type(requested.resource_type)
                    .with_resource_name(requested.resource_name.clone())
            };
            let responses = r.resources.iter().map(reject).collect();
            AlterConfigsResponse::default().with_responses(responses).into()
        }
        Request::IncrementalAlterConfigs(r) => {
            let reject = |requested: &AlterConfigsResource| {
                AlterConfigsResourceResponse::default()
                    .with_error_code(code)
                    .with_error_message(None)
                    .with_resource_type(requested.resource_type)
                    .with_resource_name(requested.resource_name.clone())
            };
            let responses = r.resources.iter().map(reject).collect();
            IncrementalAlterConfigsResponse::default().with_responses(responses).into()
        }
        Request::AlterClientQuotas(r) => {
            let reject = |entry| response_entry(entry).with_error_code(code).with_error_message(None);
            let entries = r.entries.iter().map(reject).collect();
            AlterClientQuotasResponse::default().with_entries(entries).into()
        }
        Request::AddRaftVoter(_) => AddRaftVoterResponse::default().with_error_code(code).into(),
        Request::RemoveRaftVoter(_) => RemoveRaftVoterResponse::default().with_error_code(code).into(),
        Request::CreateAcls(r) => {
            let rejected = AclCreationResult::default().with_error_code(code).with_error_message(None);
            CreateAclsResponse::default().with_results(vec![rejected; r.creations.len()]).into()
        }
        Request::DeleteAcls(r) => {
            let rejected = DeleteAclsFilterResult::default().with_error_code(code).with_error_message(None);
            DeleteAclsResponse::default().with_filter_results(vec![rejected; r.filters.len()]).into()
        }
        Request::AlterUserScramCredentials(r) => {
            let users = r
                .deletions
                .iter()
                .map(|deletion| &deletion.name)
                .chain(r.upsertions.iter().map(|upsertion| &upsertion.name));
            let rejected =
                AlterUserScramCredentialsResult::default().with_error_code(code).with_error_message(None);
            let results = users
                .into_iter()
                .collect::<VecSet<_>>()
                .into_iter()
                .map(|user| rejected.clone().with_user(user.clone()));
            AlterUserScramCredentialsResponse::default().with_results(results.collect()).into()
        }
        Request::UpdateFeatures(_) => UpdateFeaturesResponse::default().with_error_code(code).into(),
        Request::AlterPartitionReassignments(_) => {
            AlterPartitionReassignmentsResponse::default().with_error_code(code).into()
        }
        Request::ListPartitionReassignments(_) => {
            ListPartitionReassignmentsResponse::default().with_error_code(code).into()
        }
        Request::DescribeQuorum(_) => {
            DescribeQuorumResponse::default().with_error_code(code).with_error_message(None).into()
        }
        Request::ElectLeaders(r) => error_response(version, r, error).into(),
        Request::CreateTopics(r) => {
            let reject = |name: &crate::wire::messages::TopicName| {
                let result = CreatableTopicResult::default().with_name(name.clone());
                result.with_error_code(code).with_error_message(None).with_configs(None)
            };
            let topics = r.topics.iter().map(|t| reject(&t.name)).collect();
            CreateTopicsResponse::default().with_topics(topics).into()
        }
        Request::DeleteTopics(r) => {
            let results = super::topics::topics_to_delete(version, r).into_iter().map(|t| {
                let result = DeletableTopicResult::default().with_name(t.name).with_topic_id(t.topic_id);
                result.with_error_code(code).with_error_message(None)
            });
            DeleteTopicsResponse::default().with_responses(results.collect()).into()
        }
        _ => return None,
    })
}
