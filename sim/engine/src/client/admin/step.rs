//! One step of an admin task: its request, its destination, and the interpretation of its response.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::Uuid;
use broker::ids::{NodeId, TopicPartition};
use broker::wire::messages::add_raft_voter_request::Listener as VoterListener;
use broker::wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use broker::wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use broker::wire::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use broker::wire::messages::create_partitions_request::CreatePartitionsTopic;
use broker::wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use broker::wire::messages::delete_topics_request::DeleteTopicState;
use broker::wire::messages::elect_leaders_request::TopicPartitions;
use broker::wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use broker::wire::messages::metadata_request::MetadataRequestTopic;
use broker::wire::messages::update_features_request::FeatureUpdateKey;
use broker::wire::messages::{
    AddRaftVoterRequest, AlterClientQuotasRequest, AlterPartitionReassignmentsRequest,
    AlterReplicaLogDirsRequest, BrokerId, CreatePartitionsRequest, CreateTopicsRequest, DeleteRecordsRequest,
    DeleteTopicsRequest, ElectLeadersRequest, ElectLeadersResponse, IncrementalAlterConfigsRequest,
    MetadataRequest, MetadataResponse, RemoveRaftVoterRequest, TopicName, UnregisterBrokerRequest,
    UpdateFeaturesRequest,
};
use broker::wire::{ErrorCode, NO_ERROR, Request, Response, StrBytes};

use super::task::{AdminStep, ConfigTarget};
use super::topics::NewTopic;

/// `ConfigResource.Type.TOPIC`.
const TOPIC_RESOURCE: i8 = 2;
/// `ConfigResource.Type.BROKER`.
const BROKER_RESOURCE: i8 = 4;
/// `AlterConfigOp.OpType.SET`.
const SET: i8 = 0;
/// `FeatureUpdate.UpgradeType` values. Downgrades are always unsafe, i.e. they accept metadata loss.
const UPGRADE: i8 = 1;
const UNSAFE_DOWNGRADE: i8 = 3;

/// Returns the part of an IncrementalAlterConfigs request that sets the configs of one resource.
pub(in crate::client) fn set_configs(
    resource_type: i8,
    name: String,
    configs: &scenarios::model::ConfigMap,
) -> AlterConfigsResource {
    let set = configs.iter().map(|(name, value)| {
        AlterableConfig::default()
            .with_name(StrBytes::from_string(name.clone()))
            .with_config_operation(SET)
            .with_value(Some(StrBytes::from_string(value.clone())))
    });
    AlterConfigsResource::default()
        .with_resource_type(resource_type)
        .with_resource_name(StrBytes::from_string(name))
        .with_configs(set.collect())
}

/// The node that a step's request must go to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Destination {
    /// Any broker, which forwards it to the active controller (KIP-590).
    AnyBroker,
    /// The leader of a partition.
    Leader(TopicPartition),
    /// One specific broker.
    Broker(NodeId),
    /// The broker that FindCoordinator returned.
    Coordinator(NodeId),
}

/// What the admin client does next after the response to one step of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum StepOutcome {
    /// The step is complete.
    Done,
    /// The request succeeded, and the step has another one.
    Continue,
    /// Retry after the backoff.
    Retry,
    /// Another reassignment replaced the one of the previous step: resubmit that step after the backoff.
    Overridden,
    /// The step was rejected, with Kafka's error code and message.
    Rejected(ErrorCode, Option<String>),
}

/// Returns whether an error is transient for any admin request: the wrong node received it, or no node can
/// serve it at present.
fn is_transient(error: ErrorCode) -> bool {
    use ErrorCode::*;
    matches!(
        error,
        NotController
            | RequestTimedOut
            | NetworkException
            | NotLeaderOrFollower
            | LeaderNotAvailable
            | FencedLeaderEpoch
            | UnknownLeaderEpoch
            | ThrottlingQuotaExceeded
    )
}

/// Extracts the error code and error message of a response or one of its entries.
macro_rules! error_of {
    ($response:expr) => {
        ($response.error_code, $response.error_message.as_ref())
    };
}

/// Combines the errors of a response into the step's progress. `is_done` selects errors that mean that
/// nothing is left to do.
fn outcome_of<'a>(
    errors: impl IntoIterator<Item = (i16, Option<&'a StrBytes>)>,
    is_done: impl Fn(ErrorCode) -> bool,
) -> StepOutcome {
    let mut progress = StepOutcome::Done;
    for (error, message) in errors.into_iter().filter(|(code, _)| *code != NO_ERROR) {
        match ErrorCode::try_from_code(error) {
            Some(error) if is_transient(error) => progress = StepOutcome::Retry,
            Some(error) if !is_done(error) => {
                return StepOutcome::Rejected(error, message.map(StrBytes::to_string));
            }
            _ => {}
        }
    }
    progress
}

/// Treats INVALID_REPLICATION_FACTOR as transient: the topic existed before, so enough brokers will return.
fn retry_if_too_few_brokers(progress: StepOutcome) -> StepOutcome {
    match progress {
        StepOutcome::Rejected(ErrorCode::InvalidReplicationFactor, _) => StepOutcome::Retry,
        progress => progress,
    }
}

pub(super) fn name(topic: &str) -> TopicName {
    TopicName::from(StrBytes::from_string(topic.to_owned()))
}

fn ids(replicas: &[i32]) -> Vec<BrokerId> {
    replicas.iter().map(|id| BrokerId(*id)).collect()
}

impl AdminStep {
    /// Returns the node that this step's request must go to.
    pub(super) fn destination(&self) -> Destination {
        match self {
            AdminStep::DeleteRecords { topic, partition, .. } => {
                Destination::Leader(TopicPartition::new(topic.as_str(), *partition))
            }
            AdminStep::MoveLog { broker, .. }
            | AdminStep::Alter { whose: ConfigTarget::Broker(Some(broker)), .. } => {
                Destination::Broker(NodeId(*broker))
            }
            _ => Destination::AnyBroker,
        }
    }

    /// Builds the request. Returns `None` if the step names a topic that the scenario does not declare, or is
    /// an [`AdminStep::Group`].
    pub(super) fn request(&self, declared: &VecMap<Arc<str>, NewTopic>, timeout_ms: i32) -> Option<Request> {
        Some(match self {
            AdminStep::CreateTopic { topic, .. } => {
                let topic = declared.get(topic.as_str())?.message();
                CreateTopicsRequest::default().with_timeout_ms(timeout_ms).with_topics(vec![topic]).into()
            }
            AdminStep::DeleteTopic { topic } => {
                let topic = DeleteTopicState::default().with_name(Some(name(topic)));
                DeleteTopicsRequest::default().with_timeout_ms(timeout_ms).with_topics(vec![topic]).into()
            }
            AdminStep::Elect { topic, partitions, is_unclean, .. } => {
                let topic = TopicPartitions::default().with_topic(name(topic));
                ElectLeadersRequest::default()
                    .with_election_type(i8::from(*is_unclean))
                    .with_topic_partitions(Some(vec![topic.with_partitions(partitions.clone())]))
                    .with_timeout_ms(timeout_ms)
                    .into()
            }
            AdminStep::Reassign { topic, partitions, replicas } => {
                let reassignable = |partition: &i32| {
                    ReassignablePartition::default()
                        .with_partition_index(*partition)
                        .with_replicas(Some(ids(replicas)))
                };
                let partitions = partitions.iter().map(reassignable).collect();
                let topic = ReassignableTopic::default().with_name(name(topic)).with_partitions(partitions);
                AlterPartitionReassignmentsRequest::default()
                    .with_timeout_ms(timeout_ms)
                    .with_topics(vec![topic])
                    .into()
            }
            AdminStep::Alter { whose, configs } => {
                let (resource_type, name) = match whose {
                    ConfigTarget::Topic(topic) => (TOPIC_RESOURCE, topic.clone()),
                    // An empty name selects the cluster-wide broker default.
                    ConfigTarget::Broker(id) => {
                        (BROKER_RESOURCE, id.map_or_else(String::new, |id| id.to_string()))
                    }
                };
                let resource = set_configs(resource_type, name, configs);
                IncrementalAlterConfigsRequest::default().with_resources(vec![resource]).into()
            }
            AdminStep::UpdateFeatures { levels, is_upgrade } => {
                let update = |(name, level): &(String, i16)| {
                    FeatureUpdateKey::default()
                        .with_feature(StrBytes::from_string(name.clone()))
                        .with_max_version_level(*level)
                        .with_upgrade_type(if *is_upgrade { UPGRADE } else { UNSAFE_DOWNGRADE })
                };
                UpdateFeaturesRequest::default()
                    .with_timeout_ms(timeout_ms)
                    .with_feature_updates(levels.iter().map(update).collect())
                    .into()
            }
            AdminStep::Limit { client, rates } => {
                let name = client.clone().map(StrBytes::from_string);
                let part = EntityData::default()
                    .with_entity_type(StrBytes::from_static_str("client-id"))
                    .with_entity_name(name);
                let change = |(key, rate): (&String, &u64)| {
                    let change = OpData::default().with_key(StrBytes::from_string(key.clone()));
                    change.with_value(*rate as f64).with_remove(*rate == 0)
                };
                let entry = EntryData::default().with_entity(vec![part]);
                let entry = entry.with_ops(rates.iter().map(change).collect());
                AlterClientQuotasRequest::default().with_entries(vec![entry]).into()
            }
            AdminStep::AddPartitions { topic, count } => {
                let topic = CreatePartitionsTopic::default().with_name(name(topic)).with_count(*count);
                let topic = topic.with_assignments(None);
                CreatePartitionsRequest::default().with_timeout_ms(timeout_ms).with_topics(vec![topic]).into()
            }
            AdminStep::DeleteRecords { topic, partition, before } => {
                let below =
                    DeleteRecordsPartition::default().with_partition_index(*partition).with_offset(*before);
                let topic = DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(vec![below]);
                DeleteRecordsRequest::default().with_timeout_ms(timeout_ms).with_topics(vec![topic]).into()
            }
            AdminStep::MoveLog { topic, partition, dir, .. } => {
                let topic = AlterReplicaLogDirTopic::default()
                    .with_name(name(topic))
                    .with_partitions(vec![*partition]);
                let dir = AlterReplicaLogDir::default().with_path(StrBytes::from_string(dir.clone()));
                AlterReplicaLogDirsRequest::default().with_dirs(vec![dir.with_topics(vec![topic])]).into()
            }
            AdminStep::Unregister { broker } => {
                UnregisterBrokerRequest::default().with_broker_id(BrokerId(*broker)).into()
            }
            AdminStep::AddVoter { .. } | AdminStep::RemoveVoter { .. } | AdminStep::Group { .. } => {
                return None;
            }
            AdminStep::AwaitReplicas { topic, .. } => {
                let topic = MetadataRequestTopic::default().with_name(Some(name(topic)));
                MetadataRequest::default()
                    .with_topics(Some(vec![topic]))
                    .with_allow_auto_topic_creation(false)
                    .into()
            }
        })
    }

    /// Returns the controller that the step adds to the voters or removes from them.
    pub(super) fn voter(&self) -> Option<i32> {
        match self {
            AdminStep::AddVoter { controller, .. } | AdminStep::RemoveVoter { controller } => {
                Some(*controller)
            }
            _ => None,
        }
    }

    /// Builds the request of a voter change, given the controller's directory id.
    pub(super) fn voter_request(&self, directory_id: Uuid, timeout_ms: i32) -> Option<Request> {
        let AdminStep::AddVoter { controller, host, port } = self else {
            let request =
                RemoveRaftVoterRequest::default().with_cluster_id(None).with_voter_id(self.voter()?);
            return Some(request.with_voter_directory_id(directory_id).into());
        };
        let listener = VoterListener::default()
            .with_name(StrBytes::from_static_str("CONTROLLER"))
            .with_host(StrBytes::from_string(host.clone()))
            .with_port(*port);
        let request = AddRaftVoterRequest::default()
            .with_cluster_id(None)
            .with_timeout_ms(timeout_ms)
            .with_voter_id(*controller)
            .with_voter_directory_id(directory_id)
            .with_listeners(vec![listener]);
        Some(request.into())
    }

    /// Interprets a response. `is_retry` means that an earlier attempt may have taken effect, whatever its
    /// response.
    pub(super) fn handle_response(&self, response: &Response, is_retry: bool) -> StepOutcome {
        use ErrorCode::*;
        let done_before = |wanted: ErrorCode| move |error: ErrorCode| is_retry && error == wanted;
        match (self, response) {
            (AdminStep::CreateTopic { .. }, Response::CreateTopics(body)) => {
                let topics = body.topics.iter().map(|topic| error_of!(topic));
                retry_if_too_few_brokers(outcome_of(topics, done_before(TopicAlreadyExists)))
            }
            (AdminStep::DeleteTopic { .. }, Response::DeleteTopics(body)) => outcome_of(
                body.responses.iter().map(|topic| error_of!(topic)),
                done_before(UnknownTopicOrPartition),
            ),
            (AdminStep::Elect { is_needed, .. }, Response::ElectLeaders(body)) => {
                election_outcome(body, *is_needed && !is_retry)
            }
            (AdminStep::Reassign { .. }, Response::AlterPartitionReassignments(body)) => {
                let partitions = body.responses.iter().flat_map(|topic| &topic.partitions);
                outcome_of(
                    [error_of!(body)].into_iter().chain(partitions.map(|partition| error_of!(partition))),
                    |_| false,
                )
            }
            (AdminStep::Alter { .. }, Response::IncrementalAlterConfigs(body)) => {
                outcome_of(body.responses.iter().map(|resource| error_of!(resource)), |_| false)
            }
            (AdminStep::UpdateFeatures { .. }, Response::UpdateFeatures(body)) => {
                let features = body.results.iter().map(|feature| error_of!(feature));
                outcome_of([error_of!(body)].into_iter().chain(features), |_| false)
            }
            (AdminStep::Limit { .. }, Response::AlterClientQuotas(body)) => {
                outcome_of(body.entries.iter().map(|entity| error_of!(entity)), |_| false)
            }
            (AdminStep::AddPartitions { .. }, Response::CreatePartitions(body)) => {
                let topics = body.results.iter().map(|topic| error_of!(topic));
                retry_if_too_few_brokers(outcome_of(topics, done_before(InvalidPartitions)))
            }
            (AdminStep::DeleteRecords { .. }, Response::DeleteRecords(body)) => {
                let partitions = body.topics.iter().flat_map(|topic| &topic.partitions);
                outcome_of(partitions.map(|partition| (partition.error_code, None)), |_| false)
            }
            (AdminStep::MoveLog { .. }, Response::AlterReplicaLogDirs(body)) => {
                let partitions = body.results.iter().flat_map(|topic| &topic.partitions);
                outcome_of(partitions.map(|partition| (partition.error_code, None)), |error| {
                    error == ReplicaNotAvailable
                })
            }
            (AdminStep::Unregister { .. }, Response::UnregisterBroker(body)) => {
                outcome_of([error_of!(body)], done_before(BrokerIdNotRegistered))
            }
            (AdminStep::AddVoter { .. }, Response::AddRaftVoter(body)) => {
                outcome_of([error_of!(body)], done_before(DuplicateVoter))
            }
            (AdminStep::RemoveVoter { .. }, Response::RemoveRaftVoter(body)) => {
                outcome_of([error_of!(body)], done_before(VoterNotFound))
            }
            (AdminStep::AwaitReplicas { partitions, replicas, in_sync, .. }, Response::Metadata(body)) => {
                reassignment_outcome(body, partitions, replicas, in_sync)
            }
            _ => StepOutcome::Retry,
        }
    }
}

/// Interprets an ElectLeaders response. ELECTION_NOT_NEEDED is a rejection only if no partition needed an
/// election.
fn election_outcome(response: &ElectLeadersResponse, is_needed: bool) -> StepOutcome {
    let partitions = || response.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
    let not_needed = ErrorCode::ElectionNotNeeded;
    let is_none_needed = partitions().next().is_some()
        && partitions().all(|partition| partition.error_code == not_needed.code());
    let errors =
        [(response.error_code, None)].into_iter().chain(partitions().map(|partition| error_of!(partition)));
    outcome_of(errors, |error| error == not_needed && !(is_none_needed && is_needed))
}

/// Checks the progress of a reassignment, during which the replicas being removed are listed after the target
/// replicas. Any other replica list comes from another reassignment, a delayed older request or stale
/// metadata; resubmitting is harmless in all cases.
fn reassignment_outcome(
    response: &MetadataResponse,
    partitions: &[i32],
    replicas: &[i32],
    in_sync: &[(i32, i32)],
) -> StepOutcome {
    let wanted = ids(replicas);
    let find_partition = |index: &i32| {
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.find(|partition| partition.partition_index == *index)
    };
    let have_joined = in_sync.iter().all(|(index, broker)| {
        find_partition(index).is_some_and(|partition| partition.isr_nodes.contains(&BrokerId(*broker)))
    });
    match partitions.iter().map(find_partition).collect::<Option<Vec<_>>>() {
        Some(all) if have_joined && all.iter().all(|partition| partition.replica_nodes == wanted) => {
            StepOutcome::Done
        }
        Some(all) if all.iter().all(|partition| partition.replica_nodes.starts_with(&wanted)) => {
            StepOutcome::Retry
        }
        _ => StepOutcome::Overridden,
    }
}
