//! Handlers that need only the applied metadata: ApiVersions, Metadata, DescribeCluster.
//!
//! Differs from Kafka: topology description plugins, delegation tokens and unregistering controllers are not
//! supported.
//!
//! Differs from Kafka: the client software name of an ApiVersions request is optional.
//!
//! Differs from Kafka: Metadata accepts topic ids from version 10, which has the field. Kafka supports them
//! from version 12.

use crate::collections::VecSet;
use crate::config::NodeConfig;
use crate::group::OFFSETS_TOPIC;
use crate::ids::{NodeId, TopicId, topic_name_error};
use crate::io::Listener;
use crate::metadata::{BrokerRegistration, MetadataImage, PartitionRegistration, TopicImage};
use crate::release::Coordination;
use crate::rpc::ReplyTo;
use crate::share::SHARE_STATE_TOPIC;
use crate::timing::ProcessTiming;
use crate::transaction::TRANSACTION_STATE_TOPIC;
use crate::wire::messages::api_versions_response::{ApiVersion, FinalizedFeatureKey, SupportedFeatureKey};
use crate::wire::messages::describe_cluster_response::DescribeClusterBroker;
use crate::wire::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use crate::wire::messages::{
    ApiVersionsRequest, ApiVersionsResponse, BrokerId, DescribeClusterRequest, DescribeClusterResponse,
    MetadataRequest, MetadataResponse, TopicName,
};
use crate::wire::{self, ApiKey, ErrorCode, NO_ERROR, Operations, StrBytes};

/// The node id that Kafka sends when there is no leader or controller.
const NO_NODE: i32 = -1;
/// The first ApiVersions version that includes features (KIP-584).
const FEATURES_VERSION: i16 = 3;
/// The first ApiVersions version in which a feature's minimum level may be 0.
const LEVEL_0_VERSION: i16 = 4;
/// DescribeCluster's endpoint types (KIP-919).
const BROKER_ENDPOINTS: i8 = 1;
const CONTROLLER_ENDPOINTS: i8 = 2;

pub(super) fn text(s: &str) -> StrBytes {
    StrBytes::from_string(s.to_string())
}

pub(super) fn ids(nodes: &[NodeId]) -> Vec<BrokerId> {
    nodes.iter().map(|n| BrokerId(n.0)).collect()
}

/// Checks the cluster id and node id that a client expects, if it names them (KIP-1242). Fails with
/// INVALID_REQUEST if it names only one, and with REBOOTSTRAP_REQUIRED if it has reached another node.
pub(super) fn check_expected_node(
    request: &ApiVersionsRequest,
    config: &NodeConfig,
) -> Result<(), ErrorCode> {
    match (request.cluster_id.as_deref(), request.node_id) {
        (None, NO_NODE) => Ok(()),
        (Some(cluster), node) if node != NO_NODE => {
            let is_expected = cluster == config.cluster_id && node == config.node_id.0;
            if is_expected { Ok(()) } else { Err(ErrorCode::RebootstrapRequired) }
        }
        _ => Err(ErrorCode::InvalidRequest),
    }
}

/// Builds the ApiVersions response: the listener's APIs with their supported versions (KIP-35) and, from
/// version 3, the supported and finalized features (KIP-584). Before version 4, features whose minimum level
/// is 0 are omitted from the supported ones (KAFKA-17011).
pub(super) fn api_versions(
    to: ReplyTo,
    config: &NodeConfig,
    image: Option<&MetadataImage>,
) -> ApiVersionsResponse {
    let version = to.api_version;
    let release = config.broker.release;
    let coordination = config.coordination();
    let offered = wire::SUPPORTED.iter().filter(|key| coordination.offers(**key)).filter_map(|&key| {
        let max = wire::handled_by(to.listener, key).and(release.max_version(key))?;
        // Produce v0 is advertised although unsupported: otherwise librdkafka assumes that the broker does not
        // support compression (KAFKA-18659).
        let min = if key == ApiKey::Produce { 0 } else { wire::versions(key).0 };
        Some(ApiVersion::default().with_api_key(key as i16).with_min_version(min).with_max_version(max))
    });
    let response = ApiVersionsResponse::default().with_api_keys(offered.collect());
    if version < FEATURES_VERSION || coordination != Coordination::KRaft {
        return response;
    }
    let Some(image) = image else {
        return response;
    };
    let mut supported = Vec::new();
    for name in release.features() {
        let levels = release.supported_levels(name);
        if levels.max > 0 && (version >= LEVEL_0_VERSION || levels.min > 0) {
            let key = SupportedFeatureKey::default().with_name(StrBytes::from_static_str(name));
            supported.push(key.with_min_version(levels.min).with_max_version(levels.max));
        }
    }
    let finalized = image.features.iter().map(|(name, level)| {
        FinalizedFeatureKey::default()
            .with_name(text(name))
            .with_min_version_level(*level)
            .with_max_version_level(*level)
    });
    response
        .with_supported_features(supported)
        .with_finalized_features(finalized.collect())
        .with_finalized_features_epoch(image.applied_offset)
}

/// Builds the Metadata response from this broker's image. Topics may be requested by name or id. A null list
/// (or, in version 0, an empty one) means all topics.
pub(super) fn metadata(
    request: &MetadataRequest,
    version: i16,
    cluster_id: &str,
    image: &MetadataImage,
    timing: ProcessTiming,
) -> MetadataResponse {
    let brokers = image.brokers.values().filter(|b| !b.fenced).filter_map(|b| {
        let address = b.address(Listener::Client)?;
        Some(
            MetadataResponseBroker::default()
                .with_node_id(BrokerId(b.id.0))
                .with_host(text(&address.host))
                .with_port(i32::from(address.port))
                .with_rack(b.rack.as_deref().map(text)),
        )
    });
    let requested = request.topics.as_ref().filter(|topics| !(version == 0 && topics.is_empty()));
    let mut topics: Vec<_> = match requested {
        None => image.topics.values().map(|topic| known_topic(topic, image)).collect(),
        Some(topics) => {
            let by_id = distinct(topics.iter().map(|topic| topic.topic_id).filter(|id| !id.is_nil()));
            let by_name = requested_names(request).map(|name| topic_by_name(name, image));
            by_id.map(|id| topic_by_id(id, image)).chain(by_name).collect()
        }
    };
    for topic in topics.iter_mut().filter(|topic| topic.name.is_some()) {
        topic.topic_authorized_operations =
            Operations::Topic.authorized(request.include_topic_authorized_operations);
    }
    MetadataResponse::default()
        .with_cluster_authorized_operations(
            Operations::Cluster.authorized(request.include_cluster_authorized_operations),
        )
        .with_brokers(brokers.collect())
        .with_cluster_id(Some(text(cluster_id)))
        .with_controller_id(BrokerId(reported_controller(image, timing)))
        .with_topics(topics)
}

/// Returns the topics requested by name. Returns none if any topic is requested by id, because Java clients
/// send an empty name with an id.
pub(super) fn requested_names(request: &MetadataRequest) -> impl Iterator<Item = &TopicName> {
    let topics = request.topics.iter().filter(|topics| topics.iter().all(|topic| topic.topic_id.is_nil()));
    distinct(topics.flatten().filter_map(|topic| topic.name.as_ref()))
}

fn distinct<T: Ord + Copy>(all: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
    let mut seen = VecSet::new();
    all.filter(move |element| seen.insert(*element))
}

/// Returns the broker to report as the controller. With KRaft it is any unfenced one, because each forwards
/// admin requests (KIP-590). Kafka draws it for each response (`KRaftMetadataCache.getRandomAliveBrokerId`). Here it
/// changes only with the image, so that responses can be cached.
fn reported_controller(image: &MetadataImage, timing: ProcessTiming) -> i32 {
    let unfenced = image.brokers.values().filter(|b| !b.fenced).map(|b| b.id);
    let any = || unfenced.min_by_key(|id| timing.rank((id, image.applied_offset)));
    image.zookeeper_controller.or_else(any).map_or(NO_NODE, |id| id.0)
}

fn topic_by_name(name: &TopicName, image: &MetadataImage) -> MetadataResponseTopic {
    match image.topic_by_name(name) {
        Some(topic) => known_topic(topic, image),
        None => MetadataResponseTopic::default()
            .with_name(Some(name.clone()))
            .with_error_code(missing_topic_error(name).code()),
    }
}

/// Returns the error for a topic name that does not exist: INVALID_TOPIC_EXCEPTION if the name is illegal,
/// otherwise UNKNOWN_TOPIC_OR_PARTITION.
pub(super) fn missing_topic_error(name: &str) -> ErrorCode {
    topic_name_error(name).map_or(ErrorCode::UnknownTopicOrPartition, |_| ErrorCode::InvalidTopicException)
}

pub(super) fn is_internal(topic: &str) -> bool {
    [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC, SHARE_STATE_TOPIC].contains(&topic)
}

fn topic_by_id(id: TopicId, image: &MetadataImage) -> MetadataResponseTopic {
    match image.topic(&id) {
        Some(topic) => known_topic(topic, image),
        None => MetadataResponseTopic::default()
            .with_name(None)
            .with_topic_id(id)
            .with_error_code(ErrorCode::UnknownTopicId.code()),
    }
}

fn known_topic(topic: &TopicImage, image: &MetadataImage) -> MetadataResponseTopic {
    let partitions =
        topic.partitions.iter().map(|(index, partition)| known_partition(*index, partition, image));
    MetadataResponseTopic::default()
        .with_name(Some(TopicName(text(&topic.name))))
        .with_topic_id(topic.id)
        .with_is_internal(is_internal(&topic.name))
        .with_partitions(partitions.collect())
}

pub(super) fn known_partition(
    index: i32,
    partition: &PartitionRegistration,
    image: &MetadataImage,
) -> MetadataResponsePartition {
    let leader = partition.leader.filter(|leader| image.broker(*leader).is_some_and(|b| !b.fenced));
    let offline: Vec<NodeId> =
        partition.replicas.iter().copied().filter(|id| is_offline(*id, partition, image)).collect();
    let error_code = if leader.is_some() { NO_ERROR } else { ErrorCode::LeaderNotAvailable.code() };
    MetadataResponsePartition::default()
        .with_error_code(error_code)
        .with_partition_index(index)
        .with_leader_id(BrokerId(leader.map_or(NO_NODE, |l| l.0)))
        .with_leader_epoch(partition.leader_epoch)
        .with_replica_nodes(ids(&partition.replicas))
        .with_isr_nodes(ids(&partition.isr))
        .with_offline_replicas(ids(&offline))
}

fn is_offline(id: NodeId, partition: &PartitionRegistration, image: &MetadataImage) -> bool {
    image.broker(id).is_none_or(|b| b.fenced || !b.has_online_dir(partition.directory(id)))
}

/// Builds the DescribeCluster response (KIP-700). Fenced brokers are included on request (KIP-1073).
pub(super) fn describe_cluster(
    request: &DescribeClusterRequest,
    config: &NodeConfig,
    image: &MetadataImage,
    controller: Option<NodeId>,
) -> DescribeClusterResponse {
    if request.endpoint_type != BROKER_ENDPOINTS {
        let error = match request.endpoint_type {
            CONTROLLER_ENDPOINTS => ErrorCode::MismatchedEndpointType,
            _ => ErrorCode::UnsupportedEndpointType,
        };
        return DescribeClusterResponse::default()
            .with_error_code(error.code())
            .with_error_message(Some(StrBytes::from_static_str("a broker describes broker endpoints only")));
    }
    let describe = |b: &BrokerRegistration| {
        let address = b.address(Listener::Client)?;
        Some(
            DescribeClusterBroker::default()
                .with_broker_id(BrokerId(b.id.0))
                .with_host(text(&address.host))
                .with_port(i32::from(address.port))
                .with_rack(b.rack.as_deref().map(text))
                .with_is_fenced(b.fenced && request.include_fenced_brokers),
        )
    };
    let shown = image.brokers.values().filter(|b| !b.fenced || request.include_fenced_brokers);
    DescribeClusterResponse::default()
        .with_cluster_authorized_operations(
            Operations::Cluster.authorized(request.include_cluster_authorized_operations),
        )
        .with_endpoint_type(BROKER_ENDPOINTS)
        .with_cluster_id(text(&config.cluster_id))
        .with_controller_id(BrokerId(
            controller.map_or(NO_NODE, |_| reported_controller(image, config.timing)),
        ))
        .with_brokers(shown.filter_map(describe).collect())
}
