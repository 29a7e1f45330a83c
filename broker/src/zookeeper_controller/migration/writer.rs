//! Writes a change of the metadata to ZooKeeper (`KRaftMigrationZkWriter`).
//!
//! Differs from Kafka: a dual write sets a znode, or creates it if it is missing, so a write that is sent again
//! is harmless. A config without values is emptied instead of deleted.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::Failure;
use super::leadership::{Leadership, create, in_any_session};
use super::reader::Stored;
use crate::collections::{VecMap, VecSet};
use crate::controller::PRODUCER_ID_BLOCK;
use crate::ids::{LeaderEpoch, NodeId, TopicPartition};
use crate::metadata::{MetadataImage, PartitionRegistration, ResourceType, TopicImage};
use crate::zookeeper_client::{ANY_VERSION, CreateMode, KeeperError, Op};
use crate::zookeeper_controller::Entity;
use crate::zookeeper_controller::znodes::{
    self, ConfigChange, EntityConfig, NO_LEADER, PartitionState, ProducerIdBlock, TopicAssignment,
};

/// The path and the new content of a znode.
type Content = (String, Bytes);

/// Makes ZooKeeper, which has `stored`, equal to `image`. That deletes every topic that `image` lacks.
pub(super) async fn synchronize(
    to: &Leadership,
    stored: &Stored,
    image: &MetadataImage,
) -> Result<(), Failure> {
    for topic in &stored.pending_deletions {
        delete_topic(to, topic).await?;
        to.write_all(vec![delete(znodes::delete_topic(topic))]).await?;
    }
    write_change(to, &stored.image(), image).await
}

/// Writes what differs between `before` and `after`.
pub(super) async fn write_change(
    to: &Leadership,
    before: &MetadataImage,
    after: &MetadataImage,
) -> Result<(), Failure> {
    for topic in before.topics.values().filter(|topic| after.topic(&topic.id).is_none()) {
        delete_topic(to, &topic.name).await?;
    }
    let configs = changed_configs(before, after);
    let mut contents: Vec<Content> = configs
        .iter()
        .filter_map(|(entity, config)| Some((entity.path()?, znodes::encode(config))))
        .collect();
    for topic in after.topics.values() {
        contents.extend(topic_contents(before.topic(&topic.id), topic, to.quorum_epoch()));
    }
    if after.next_producer_id > 0 && after.next_producer_id != before.next_producer_id {
        contents.push(next_producer_ids(after));
    }
    put_all(to, contents).await?;
    to.write_all(configs.keys().filter_map(notification).collect()).await.map(drop)
}

/// Returns the new value of each config that has changed or belongs to a new topic.
fn changed_configs(before: &MetadataImage, after: &MetadataImage) -> VecMap<Entity, EntityConfig> {
    let old = configs(before);
    let mut new = configs(after);
    let of_topic = |topic: &TopicImage| Entity::Resource(ResourceType::Topic, topic.name.to_string());
    let only_in = |left: &MetadataImage, right: &MetadataImage| -> VecSet<Entity> {
        left.topics.values().filter(|topic| right.topic(&topic.id).is_none()).map(of_topic).collect()
    };
    let created = only_in(after, before);
    let deleted = only_in(before, after);
    for entity in old.keys().filter(|entity| !deleted.contains(*entity)).chain(created.iter()) {
        new.entry(entity.clone()).or_default();
    }
    new.retain(|entity, config| created.contains(entity) || old.get(entity) != Some(&*config));
    new
}

fn configs(image: &MetadataImage) -> VecMap<Entity, EntityConfig> {
    let resources = (image.configs.iter())
        .map(|((kind, name), values)| (Entity::Resource(*kind, name.clone()), values.clone()));
    let quotas = image.client_quotas.iter().map(|(entity, quotas)| {
        let values = quotas.iter().map(|(key, quota)| (key.name().to_owned(), quota.get().to_string()));
        (Entity::Quota(entity.clone()), values.collect())
    });
    resources.chain(quotas).map(|(entity, config)| (entity, EntityConfig { config })).collect()
}

fn notification(entity: &Entity) -> Option<Op> {
    let data = znodes::encode(&ConfigChange { entity_path: entity.relative_path()? });
    Some(Op::Create { path: znodes::CONFIG_CHANGE.to_owned(), data, mode: CreateMode::PersistentSequential })
}

/// Returns the topic's assignment if it has changed, followed by the states that have.
///
/// A state has the quorum's epoch as its controller epoch, which after a rollback may be above that of the
/// ZooKeeper controller (KAFKA-20488).
fn topic_contents(
    before: Option<&TopicImage>,
    after: &TopicImage,
    controller_epoch: LeaderEpoch,
) -> Vec<Content> {
    let mut contents = Vec::new();
    if before == Some(after) {
        return contents;
    }
    if before.map(assignment) != Some(assignment(after)) {
        contents.push((znodes::topic(&after.name), znodes::encode(&assignment(after))));
    }
    let state = |partition: &PartitionRegistration| PartitionState {
        leader: partition.leader.unwrap_or(NO_LEADER),
        leader_epoch: partition.leader_epoch,
        isr: partition.isr.clone(),
        controller_epoch,
        leader_recovery_state: partition.leader_recovery_state.code(),
    };
    for (number, partition) in &after.partitions {
        if before.and_then(|topic| topic.partitions.get(number)) != Some(partition) {
            let path = znodes::partition_state(&TopicPartition::new(after.name.clone(), *number));
            contents.push((path, znodes::encode(&state(partition))));
        }
    }
    contents
}

fn assignment(topic: &TopicImage) -> TopicAssignment {
    let lists = |of: fn(&PartitionRegistration) -> &Vec<NodeId>| -> BTreeMap<i32, Vec<NodeId>> {
        let all = topic.partitions.iter().map(|(number, partition)| (*number, of(partition).clone()));
        all.filter(|(_, list)| !list.is_empty()).collect()
    };
    TopicAssignment {
        topic_id: topic.id,
        partitions: lists(|partition| &partition.replicas),
        adding_replicas: lists(|partition| &partition.adding),
        removing_replicas: lists(|partition| &partition.removing),
    }
}

/// Returns the block that the quorum hands out next. After a rollback ZooKeeper continues behind it.
fn next_producer_ids(image: &MetadataImage) -> Content {
    let block_start = image.next_producer_id;
    let block_end = block_start.saturating_add(i64::from(PRODUCER_ID_BLOCK) - 1);
    let block = ProducerIdBlock { broker: NodeId(-1), block_start, block_end };
    (znodes::PRODUCER_ID_BLOCK.to_owned(), znodes::encode(&block))
}

/// Sets the znodes, and then creates those that are missing, with their ancestors.
async fn put_all(to: &Leadership, contents: Vec<Content>) -> Result<(), Failure> {
    let set =
        |(path, data): &Content| Op::SetData { path: path.clone(), data: data.clone(), version: ANY_VERSION };
    let errors = to.write_all(contents.iter().map(set).collect()).await?;
    let mut creations = Vec::new();
    let mut created = VecSet::new();
    for ((path, data), _) in
        contents.iter().zip(errors).filter(|(_, error)| *error == Some(KeeperError::NoNode))
    {
        let ancestors = path.match_indices('/').skip(1).map(|(end, _)| &path[..end]);
        creations.extend(
            ancestors
                .filter(|ancestor| created.insert(*ancestor))
                .map(|ancestor| create(ancestor, Bytes::new())),
        );
        creations.push(create(path, data.clone()));
        created.insert(path);
    }
    to.write_all(creations).await.map(drop)
}

/// Deletes a topic's partitions, its config, and then its own znode.
async fn delete_topic(to: &Leadership, topic: &str) -> Result<(), Failure> {
    let parent = znodes::partitions(topic);
    let numbers = in_any_session(|| to.zk().children(&parent, false)).await.unwrap_or_default();
    let mut paths: Vec<String> = numbers
        .iter()
        .flat_map(|number| [format!("{parent}/{number}/state"), format!("{parent}/{number}")])
        .collect();
    paths.extend([parent, znodes::topic_config(topic), znodes::topic(topic)]);
    to.write_all(paths.into_iter().map(delete).collect()).await.map(drop)
}

fn delete(path: String) -> Op {
    Op::Delete { path, version: ANY_VERSION }
}
