//! CreateTopics and DeleteTopics.

use std::collections::BTreeMap;

use rand::Rng;

use super::api_error::ApiError;
use super::placement::Placer;
use super::topic_rules::{check_assignments, check_name};
use super::{ControllerContext, ControllerResult};
use crate::collections::VecSet;
use crate::config::{self, BrokerConfig, ConfigDef};
use crate::ids::{METADATA_TOPIC_ID, NodeId, TopicId};
use crate::metadata::{
    ConfigLayers, ConfigRecord, LeaderRecoveryState, MetadataImage, MetadataRecord, PartitionRecord,
    RemoveTopicRecord, ResourceType, TopicRecord,
};
use crate::wire::messages::create_topics_request::CreatableTopic;
use crate::wire::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use crate::wire::messages::delete_topics_request::DeleteTopicState;
use crate::wire::messages::delete_topics_response::DeletableTopicResult;
use crate::wire::messages::{
    CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest, DeleteTopicsResponse, TopicName,
};
use crate::wire::{ErrorCode, NO_ERROR, StrBytes};

/// The maximum number of partitions that one request may create
/// (`ReplicationControlManager.MAX_PARTITIONS_PER_BATCH`).
pub const MAX_PARTITIONS_PER_REQUEST: i64 = 10_000;
/// The first DeleteTopics version that identifies topics by name or id (KIP-516).
const DELETE_BY_ID: i16 = 6;

/// A validated topic that is about to be created.
#[derive(Debug)]
struct NewTopic {
    name: String,
    id: TopicId,
    replicas: Vec<Vec<NodeId>>,
    configs: BTreeMap<String, String>,
}

/// Checks the total number of partitions that one request creates. Above the limit, the whole request fails
/// with POLICY_VIOLATION. Source: `ReplicationControlManager.validateTotalNumberOfPartitions`, KAFKA-17870.
pub(super) fn check_total(partitions: i64) -> Result<(), ApiError> {
    let message = "Excessively large number of partitions per request.";
    let exceeds_limit = partitions > MAX_PARTITIONS_PER_REQUEST;
    if exceeds_limit { Err(ApiError::new(ErrorCode::PolicyViolation, message)) } else { Ok(()) }
}

/// Returns the number of partitions requested for a topic. An invalid count is treated as 0.
fn requested_partitions(settings: &BrokerConfig, requested: &CreatableTopic) -> i64 {
    match (requested.assignments.len(), requested.num_partitions) {
        (0, -1) => i64::from(settings.num_partitions),
        (0, count) => i64::from(count.max(0)),
        (assigned, _) => i64::try_from(assigned).unwrap_or(i64::MAX),
    }
}

/// Handles a CreateTopics request. All valid topics are written as one atomic batch. Errors per topic:
/// INVALID_CONFIG, INVALID_PARTITIONS, INVALID_REQUEST, and those of [`check_total`], [`check_name`],
/// [`check_assignments`] and [`Placer::place`]. Source: KIP-4.
///
/// Differs from Kafka: only partitions count towards the size limit of a CreateTopics request, not topics and
/// configs.
pub(super) fn create_topics(
    context: ControllerContext<'_>,
    placer: Placer,
    rng: &mut impl Rng,
    request: &CreateTopicsRequest,
) -> ControllerResult {
    let ControllerContext { image, settings, .. } = context;
    let mut records = Vec::new();
    let mut results = Vec::with_capacity(request.topics.len());
    let mut seen = VecSet::new();
    let repeated: VecSet<&str> =
        request.topics.iter().map(|t| t.name.as_str()).filter(|name| !seen.insert(*name)).collect();
    let total = check_total(request.topics.iter().map(|topic| requested_partitions(settings, topic)).sum());
    let mut responded = VecSet::new();
    for requested in &request.topics {
        let name = requested.name.as_str();
        if !responded.insert(name) {
            continue;
        }
        let topic = if repeated.contains(name) {
            Err(ApiError::new(ErrorCode::InvalidRequest, "Duplicate topic name."))
        } else {
            total.clone().and_then(|()| new_topic(context, placer, rng, requested))
        };
        let result = CreatableTopicResult::default().with_name(requested.name.clone());
        results.push(match topic {
            Ok(topic) => {
                if !request.validate_only {
                    records.extend(topic.records(image));
                }
                topic.describe(result, &ConfigLayers::new(image, None, settings))
            }
            Err(error) => with_error(result, error),
        });
    }
    let response = CreateTopicsResponse::default().with_topics(results);
    ControllerResult { records, response: response.into() }
}

fn with_error(result: CreatableTopicResult, error: ApiError) -> CreatableTopicResult {
    result.with_error_code(error.code.code()).with_error_message(Some(StrBytes::from_string(error.message)))
}

fn new_topic(
    context: ControllerContext<'_>,
    placer: Placer,
    rng: &mut impl Rng,
    requested: &CreatableTopic,
) -> Result<NewTopic, ApiError> {
    let ControllerContext { image, settings, .. } = context;
    check_name(image, &requested.name)?;
    let configs = check_configs(requested)?;
    super::config_rules::check_topic_tiering(context, &requested.name, &configs)?;
    let replicas = if requested.assignments.is_empty() {
        let (partitions, replication_factor) = check_numbers(settings, requested)?;
        placer.place(image, None, partitions, replication_factor, rng)?
    } else {
        if requested.replication_factor != -1 || requested.num_partitions != -1 {
            let message = "With a manual partition assignment, the number of partitions and the replication \
                           factor must be -1.";
            return Err(ApiError::new(ErrorCode::InvalidRequest, message));
        }
        check_assignments(image, &requested.assignments)?
    };
    if let Some(number) = replicas.iter().position(|r| !r.iter().any(|n| image.is_active(*n))) {
        let message = format!(
            "All brokers specified in the partition assignment for partition {number} are fenced or in \
             controlled shutdown."
        );
        return Err(ApiError::new(ErrorCode::InvalidReplicaAssignment, message));
    }
    Ok(NewTopic { name: requested.name.to_string(), id: random_topic_id(image, rng), replicas, configs })
}

fn check_configs(requested: &CreatableTopic) -> Result<BTreeMap<String, String>, ApiError> {
    let mut configs = BTreeMap::new();
    for config in &requested.configs {
        let Some(value) = &config.value else {
            let message = format!("Null value not supported for topic configs: {}", config.name);
            return Err(ApiError::new(ErrorCode::InvalidConfig, message));
        };
        configs.insert(config.name.to_string(), value.to_string());
    }
    config::check_configs("topic", &configs)
        .map_err(|reason| ApiError::new(ErrorCode::InvalidConfig, reason.to_string()))?;
    Ok(configs)
}

/// Validates and returns the number of partitions and the replication factor. -1 selects the broker's default
/// (KIP-464).
fn check_numbers(settings: &BrokerConfig, requested: &CreatableTopic) -> Result<(i32, i16), ApiError> {
    let replication_factor = match requested.replication_factor {
        -1 => i16::try_from(settings.default_replication_factor).unwrap_or(i16::MAX),
        n => n,
    };
    if replication_factor < 1 {
        let message = "Replication factor must be larger than 0, or -1 to use the default value.";
        return Err(ApiError::new(ErrorCode::InvalidReplicationFactor, message));
    }
    let partitions =
        if requested.num_partitions == -1 { settings.num_partitions } else { requested.num_partitions };
    if partitions < 1 {
        let message = "Number of partitions was set to an invalid non-positive value.";
        return Err(ApiError::new(ErrorCode::InvalidPartitions, message));
    }
    Ok((partitions, replication_factor))
}

fn random_topic_id(image: &MetadataImage, rng: &mut impl Rng) -> TopicId {
    loop {
        let mut bytes = [0u8; 16];
        rng.fill_bytes(&mut bytes);
        let id = uuid::Builder::from_random_bytes(bytes).into_uuid();
        if id != METADATA_TOPIC_ID && image.topic(&id).is_none() {
            return id;
        }
    }
}

/// Returns a new partition's initial state: the ISR contains every active replica, and the first of them is
/// the leader.
pub(super) fn initial_partition_record(
    image: &MetadataImage,
    topic_id: TopicId,
    partition: i32,
    replicas: &[NodeId],
) -> PartitionRecord {
    let isr: Vec<NodeId> = replicas.iter().copied().filter(|n| image.is_active(*n)).collect();
    PartitionRecord {
        partition,
        topic_id,
        replicas: replicas.to_vec(),
        leader: isr.first().copied(),
        isr,
        leader_epoch: 0,
        partition_epoch: 0,
        leader_recovery_state: LeaderRecoveryState::Recovered,
        adding: Vec::new(),
        removing: Vec::new(),
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        directories: replicas.iter().map(|id| image.default_directory(*id)).collect(),
    }
}

impl NewTopic {
    /// Returns the records that create the topic, in Kafka's order: topic, configs, partitions.
    fn records(&self, image: &MetadataImage) -> Vec<MetadataRecord> {
        let mut records = vec![TopicRecord { name: self.name.clone(), topic_id: self.id }.into()];
        let config = |(name, value): (&String, &String)| {
            MetadataRecord::from(ConfigRecord::topic(&self.name, name, Some(value)))
        };
        records.extend(self.configs.iter().map(config));
        let partitions = (0..).zip(&self.replicas);
        records.extend(
            partitions.map(|(number, list)| initial_partition_record(image, self.id, number, list).into()),
        );
        records
    }

    /// Fills in the topic's CreateTopics result, including all its effective configs (KIP-525).
    fn describe(&self, result: CreatableTopicResult, layers: &ConfigLayers<'_>) -> CreatableTopicResult {
        let config = |definition: &ConfigDef| {
            let effective = layers.resolve(ResourceType::Topic, definition, &self.configs);
            CreatableTopicConfigs::default()
                .with_name(StrBytes::from_static_str(definition.name))
                .with_config_source(effective.source() as i8)
                .with_value(effective.value.map(StrBytes::from_string))
        };
        let replication_factor = self.replicas.first().map_or(0, Vec::len);
        result
            .with_topic_id(self.id)
            .with_error_code(NO_ERROR)
            .with_error_message(None)
            .with_num_partitions(i32::try_from(self.replicas.len()).unwrap_or(i32::MAX))
            .with_replication_factor(i16::try_from(replication_factor).unwrap_or(i16::MAX))
            .with_configs(Some(ConfigDef::all("topic").map(config).collect()))
    }
}

/// Returns the topics listed in a DeleteTopics request of any version.
pub(super) fn topics_to_delete(version: i16, request: &DeleteTopicsRequest) -> Vec<DeleteTopicState> {
    if version >= DELETE_BY_ID {
        return request.topics.clone();
    }
    let by_name = |name: &TopicName| DeleteTopicState::default().with_name(Some(name.clone()));
    request.topic_names.iter().map(by_name).collect()
}

/// Handles a DeleteTopics request. All valid deletions are written as one atomic batch. Errors per topic:
/// UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_ID, INVALID_REQUEST. Source: KIP-4, KIP-516.
pub(super) fn delete_topics(
    image: &MetadataImage,
    version: i16,
    request: &DeleteTopicsRequest,
) -> ControllerResult {
    let mut records: Vec<MetadataRecord> = Vec::new();
    let mut results = Vec::new();
    let all = topics_to_delete(version, request);
    let mut named = VecSet::new();
    let mut responded = VecSet::new();
    let ids = all.iter().filter_map(|requested| find_topic(image, requested).ok()).map(|(_, id)| id);
    let duplicates: VecSet<TopicId> = ids.filter(|id| !named.insert(*id)).collect();
    for requested in
        all.iter().filter(|requested| responded.insert((requested.name.clone(), requested.topic_id)))
    {
        let result = DeletableTopicResult::default()
            .with_name(requested.name.clone())
            .with_topic_id(requested.topic_id);
        let found = find_topic(image, requested).and_then(|(name, id)| {
            let duplicate_error =
                ApiError::new(ErrorCode::InvalidRequest, "Duplicate topic name or topic id.");
            if duplicates.contains(&id) { Err(duplicate_error) } else { Ok((name, id)) }
        });
        results.push(match found {
            Ok((name, topic_id)) => {
                records.push(RemoveTopicRecord { topic_id }.into());
                result.with_name(Some(name)).with_topic_id(topic_id).with_error_message(None)
            }
            Err(error) => result
                .with_error_code(error.code.code())
                .with_error_message(Some(StrBytes::from_string(error.message))),
        });
    }
    let response = DeleteTopicsResponse::default().with_responses(results);
    ControllerResult { records, response: response.into() }
}

fn find_topic(image: &MetadataImage, requested: &DeleteTopicState) -> Result<(TopicName, TopicId), ApiError> {
    match (&requested.name, requested.topic_id.is_nil()) {
        (Some(name), true) => match image.topic_id(name.as_str()) {
            Some(id) => Ok((name.clone(), id)),
            None => {
                let message = "This server does not host this topic-partition.";
                Err(ApiError::new(ErrorCode::UnknownTopicOrPartition, message))
            }
        },
        (None, false) => match image.topic(&requested.topic_id) {
            Some(topic) => Ok((TopicName(StrBytes::from_string(topic.name.to_string())), topic.id)),
            None => {
                let message = "This server does not host this topic ID.";
                Err(ApiError::new(ErrorCode::UnknownTopicId, message))
            }
        },
        (Some(_), false) => {
            let message = "You may not specify both topic name and topic id.";
            Err(ApiError::new(ErrorCode::InvalidRequest, message))
        }
        (None, true) => {
            let message = "Neither topic name nor id were specified.";
            Err(ApiError::new(ErrorCode::InvalidRequest, message))
        }
    }
}
