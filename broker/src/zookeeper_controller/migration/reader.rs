//! Reads the metadata in ZooKeeper as metadata records (`ZkMigrationClient`).

use crate::collections::VecSet;
use crate::defects::{Defect, DefectSet};
use crate::ids::{NodeId, TopicId, TopicPartition};
use crate::metadata::{
    LeaderRecoveryState, MetadataDelta, MetadataImage, MetadataRecord, PartitionRecord, ProducerIdsRecord,
    ResourceType, TopicRecord,
};
use crate::zookeeper_client::Version;
use crate::zookeeper_controller::config_watcher::all_entities;
use crate::zookeeper_controller::znodes::{
    self, EntityConfig, NO_LEADER, PartitionState, ProducerIdBlock, TopicAssignment,
};
use crate::zookeeper_controller::{Entity, Zk, ZkResult};

/// The metadata in ZooKeeper.
#[derive(Default)]
pub(super) struct Stored {
    /// The topics, configs, quotas and producer ids.
    pub records: Vec<MetadataRecord>,
    /// The topics that are marked for deletion, which `records` omits.
    pub pending_deletions: Vec<String>,
    /// The partitions without a state znode, for which `records` has an initial state.
    pub stateless: Vec<(TopicId, i32)>,
}

impl Stored {
    /// Returns the records as an image, without the partitions that have no state.
    pub fn image(&self) -> MetadataImage {
        let mut image = MetadataImage::default();
        for record in &self.records {
            image.apply(0, record, &mut MetadataDelta::default());
        }
        for (id, number) in &self.stateless {
            image.topics.get_mut(id).and_then(|topic| topic.partitions.remove(number));
        }
        image
    }
}

/// Returns the brokers for which `is_missing` holds among the registered ones or, if there are none, among those
/// with replicas. Returns `None` if no broker is registered, or if the session has expired.
pub(super) async fn missing_brokers(zk: &Zk, is_missing: impl Fn(&NodeId) -> bool) -> Option<Vec<NodeId>> {
    let names = zk.children(znodes::BROKER_IDS, false).await.ok().filter(|names| !names.is_empty())?;
    let registered = names.iter().filter_map(|name| name.parse().ok()).map(NodeId);
    let mut missing: VecSet<NodeId> = registered.filter(&is_missing).collect();
    if missing.is_empty() {
        let (topics, _) = topics(zk).await.ok()?;
        let replicas = topics.into_iter().flat_map(|(_, topic)| topic.partitions.into_values().flatten());
        missing = replicas.filter(is_missing).collect();
    }
    Some(missing.into_iter().collect())
}

/// Reads all metadata. Starts again if the session expires.
pub(super) async fn read(zk: &Zk, defects: &DefectSet) -> Stored {
    loop {
        if let Ok(stored) = try_read(zk, defects).await {
            return stored;
        }
    }
}

async fn try_read(zk: &Zk, defects: &DefectSet) -> ZkResult<Stored> {
    let (topics, pending_deletions) = topics(zk).await?;
    let mut stored = Stored { pending_deletions, ..Stored::default() };
    for (name, assignment) in &topics {
        read_topic(zk, name, assignment, &mut stored).await?;
    }
    let names: VecSet<&String> = topics.iter().map(|(name, _)| name).collect();
    let mut entities = all_entities(zk).await?;
    entities.retain(
        |entity| !matches!(entity, Entity::Resource(ResourceType::Topic, name) if !names.contains(&name)),
    );
    let configs = zk.all_data(entities.iter().filter_map(Entity::path).collect(), false).await?;
    for (entity, data) in entities.iter().zip(configs) {
        let config = data.and_then(|(data, _)| znodes::decode(&data)).unwrap_or_default();
        stored.records.extend(entity.records(&EntityConfig::default(), &config));
    }
    let block = zk.data(znodes::PRODUCER_ID_BLOCK, false).await?.and_then(|(data, _)| znodes::decode(&data));
    stored.records.extend(block.and_then(|block| producer_ids(&block, defects)));
    Ok(stored)
}

/// Returns the topics that are not marked for deletion with their assignments, and the names of the marked ones.
async fn topics(zk: &Zk) -> ZkResult<(Vec<(String, TopicAssignment)>, Vec<String>)> {
    let mut names = zk.children(znodes::TOPICS, false).await?;
    let marked = zk.children(znodes::DELETE_TOPICS, false).await?;
    names.retain(|name| !marked.contains(name));
    let data = zk.all_data(names.iter().map(|name| znodes::topic(name)).collect(), false).await?;
    let topics =
        names.into_iter().zip(data).filter_map(|(name, data)| Some((name, znodes::decode(&data?.0)?)));
    Ok((topics.collect(), marked))
}

async fn read_topic(zk: &Zk, name: &str, assignment: &TopicAssignment, stored: &mut Stored) -> ZkResult<()> {
    stored.records.push(TopicRecord { name: name.to_owned(), topic_id: assignment.topic_id }.into());
    let path = |number: &i32| znodes::partition_state(&TopicPartition::new(name, *number));
    let states = zk.all_data(assignment.partitions.keys().map(path).collect(), false).await?;
    for (number, data) in assignment.partitions.keys().zip(states) {
        let state = data.and_then(|(data, stat)| Some((znodes::decode(&data)?, stat.version)));
        if state.is_none() {
            stored.stateless.push((assignment.topic_id, *number));
        }
        stored.records.push(partition(assignment, *number, state).into());
    }
    Ok(())
}

/// Converts a partition. One without a state is led by its first replica, with all replicas in the ISR.
fn partition(
    assignment: &TopicAssignment,
    number: i32,
    state: Option<(PartitionState, Version)>,
) -> PartitionRecord {
    let [replicas, adding, removing] = assignment.replicas(number);
    let (state, partition_epoch) = state.unwrap_or_else(|| {
        let leader = replicas.first().copied().unwrap_or(NO_LEADER);
        let isr = replicas.clone();
        (PartitionState { leader, leader_epoch: 0, isr, controller_epoch: 0, leader_recovery_state: 0 }, 0)
    });
    PartitionRecord {
        partition: number,
        topic_id: assignment.topic_id,
        replicas,
        isr: state.isr,
        removing,
        adding,
        leader: Some(state.leader).filter(|leader| *leader != NO_LEADER),
        leader_epoch: state.leader_epoch,
        partition_epoch,
        directories: Vec::new(),
        leader_recovery_state: LeaderRecoveryState::from_code(state.leader_recovery_state)
            .unwrap_or_default(),
        elr: Vec::new(),
        last_known_elr: Vec::new(),
    }
}

fn producer_ids(last: &ProducerIdBlock, defects: &DefectSet) -> Option<MetadataRecord> {
    let next_producer_id = if defects.has(Defect::MigrationRepeatsProducerIds) {
        last.block_start
    } else {
        last.block_end.saturating_add(1)
    };
    let record = ProducerIdsRecord { broker_id: last.broker, broker_epoch: -1, next_producer_id };
    if next_producer_id > 0 { Some(record.into()) } else { None }
}
