//! Applies UpdateMetadata requests to a broker's metadata image (`ZkMetadataCache`).

use crate::collections::{VecMap, VecSet};
use crate::ids::{NodeId, TopicId, Uuid};
use crate::metadata::{
    BrokerRegistration, Endpoint, LOST_DIR, MetadataDelta, MetadataImage, PartitionRegistration, TopicImage,
    UNASSIGNED_DIR,
};
use crate::wire::control::{
    FULL_REQUEST, LEADER_DURING_DELETE, LiveBroker, UpdateMetadataPartition, UpdateMetadataRequest,
    UpdateMetadataTopic,
};

/// Replaces the brokers, and updates the partitions that the request names. The returned delta has the changed
/// brokers, the deleted topics, and the new topics as `changed_configs`. It has no partitions, because their
/// roles do not come from this request. A KRaft controller's full request also removes the topics that it
/// does not name.
///
/// Differs from Kafka: during a migration, a broker in ZooKeeper mode names itself to clients as the
/// controller, not a random broker.
pub(super) fn update(
    image: &mut MetadataImage,
    request: &UpdateMetadataRequest,
    me: NodeId,
) -> MetadataDelta {
    let mut delta = MetadataDelta::default();
    let brokers: VecMap<_, _> =
        request.live_brokers.iter().map(|broker| (broker.id, registration(broker))).collect();
    let all = image.brokers.keys().chain(brokers.keys());
    delta.changed_brokers = all.filter(|id| image.brokers.get(id) != brokers.get(id)).copied().collect();
    let controller = if request.is_kraft_controller { me } else { request.controller_id };
    image.zookeeper_controller = Some(controller).filter(|id| brokers.contains_key(id));
    image.brokers = brokers;
    if request.request_type == FULL_REQUEST {
        let named: VecSet<TopicId> = request.topic_states.iter().map(|topic| topic.topic_id).collect();
        let gone: Vec<TopicId> = image.topics.keys().copied().filter(|id| !named.contains(id)).collect();
        for id in gone {
            remove_topic(image, id, &mut delta);
        }
    }
    for topic in &request.topic_states {
        update_topic(image, topic, &mut delta);
    }
    image.applied_offset += 1;
    delta
}

fn update_topic(image: &mut MetadataImage, update: &UpdateMetadataTopic, delta: &mut MetadataDelta) {
    let name = &update.topic_name;
    let id = update.topic_id;
    let is_deleted = |state: &UpdateMetadataPartition| state.leader == LEADER_DURING_DELETE;
    // A broker that was not registered during a deletion learns only of the next topic with that name.
    if let Some(cached_id) = image.topic_id(name)
        && (cached_id != id || update.partition_states.iter().any(is_deleted))
    {
        remove_topic(image, cached_id, delta);
    }
    for state in update.partition_states.iter().filter(|state| !is_deleted(state)) {
        if image.topic_ids.insert(name.clone(), id).is_none() {
            delta.changed_configs.insert(name.clone());
        }
        let new = || TopicImage { name: name.clone(), id, partitions: VecMap::new() };
        image.topics.entry(id).or_insert_with(new).partitions.insert(state.partition_index, partition(state));
    }
}

fn remove_topic(image: &mut MetadataImage, id: TopicId, delta: &mut MetadataDelta) {
    if let Some(topic) = image.topics.remove(&id) {
        image.topic_ids.remove(&topic.name);
        delta.deleted_topics.push((id, topic.name));
    }
}

/// Converts a partition's state. An offline replica is described as being in a lost log directory.
fn partition(state: &UpdateMetadataPartition) -> PartitionRegistration {
    let directory = |id: &NodeId| if state.offline_replicas.contains(id) { LOST_DIR } else { UNASSIGNED_DIR };
    PartitionRegistration {
        replicas: state.replicas.clone(),
        isr: state.isr.clone(),
        leader: Some(state.leader).filter(|leader| leader.0 >= 0),
        leader_epoch: state.leader_epoch,
        partition_epoch: state.partition_epoch,
        directories: state.replicas.iter().map(directory).collect(),
        ..Default::default()
    }
}

/// Converts a live broker. The request does not say what its broker epoch is.
fn registration(broker: &LiveBroker) -> BrokerRegistration {
    let endpoints = broker.endpoints.iter().filter_map(|endpoint| {
        let name = endpoint.listener.to_string();
        let host = endpoint.host.clone();
        let port = endpoint.port.try_into().ok()?;
        Some(Endpoint { name, host, port, security_protocol: endpoint.security_protocol })
    });
    BrokerRegistration {
        id: broker.id,
        broker_epoch: -1,
        registration_offset: -1,
        incarnation_id: Uuid::nil(),
        is_migrating_zk_broker: false,
        fenced: false,
        in_controlled_shutdown: false,
        rack: broker.rack.as_deref().map(str::to_owned),
        endpoints: endpoints.collect(),
        features: VecMap::new(),
        log_dirs: vec![UNASSIGNED_DIR],
        cordoned_log_dirs: Vec::new(),
    }
}
