//! The znode writes of admin requests (`AdminZkClient`).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::ids::{NodeId, TopicId};
use crate::metadata::{MetadataImage, MetadataRecord, ResourceType};
use crate::zookeeper_client::{ANY_VERSION, CreateMode, KeeperError, Op, Request};
use crate::zookeeper_controller::znodes::{
    self, ConfigChange, ControllerInfo, EntityConfig, TopicAssignment,
};
use crate::zookeeper_controller::{Entity, Zk, ZkResult};

/// The replicas of new partitions, by partition number.
type Replicas = BTreeMap<i32, Vec<NodeId>>;

/// One change that an admin request makes.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Write {
    CreateTopic {
        name: Arc<str>,
        id: TopicId,
        replicas: Replicas,
        config: EntityConfig,
    },
    AddPartitions {
        name: Arc<str>,
        id: TopicId,
        replicas: Replicas,
    },
    DeleteTopic {
        name: Arc<str>,
        id: TopicId,
    },
    /// Sets configs, or removes those without a value.
    Config {
        entity: Entity,
        values: Vec<(String, Option<String>)>,
    },
}

impl Write {
    /// Returns the writes that have the effect of these metadata records.
    pub fn of(records: &[MetadataRecord], image: &MetadataImage) -> Vec<Write> {
        let name_of = |id| image.topic(id).map(|topic| topic.name.clone()).unwrap_or_default();
        let mut writes: Vec<Write> = Vec::new();
        for record in records {
            match (record, writes.last_mut()) {
                (MetadataRecord::Topic(topic), _) => {
                    let name = topic.name.as_str().into();
                    let id = topic.topic_id;
                    let (replicas, config) = Default::default();
                    writes.push(Write::CreateTopic { name, id, replicas, config });
                }
                (MetadataRecord::Config(set), Some(Write::CreateTopic { config, .. })) => {
                    config.config.extend(set.value.clone().map(|value| (set.name.clone(), value)));
                }
                (
                    MetadataRecord::Partition(new),
                    Some(Write::CreateTopic { id, replicas, .. } | Write::AddPartitions { id, replicas, .. }),
                ) if *id == new.topic_id => _ = replicas.insert(new.partition, new.replicas.clone()),
                (MetadataRecord::Partition(new), _) => {
                    let replicas = Replicas::from([(new.partition, new.replicas.clone())]);
                    writes.push(Write::AddPartitions {
                        name: name_of(&new.topic_id),
                        id: new.topic_id,
                        replicas,
                    });
                }
                (MetadataRecord::RemoveTopic(old), _) => {
                    writes.push(Write::DeleteTopic { name: name_of(&old.topic_id), id: old.topic_id });
                }
                (_, last) => match (Entity::changed_by(record), last) {
                    (Some((changed, name, value)), Some(Write::Config { entity, values }))
                        if *entity == changed =>
                    {
                        values.push((name, value));
                    }
                    (Some((entity, name, value)), _) => {
                        writes.push(Write::Config { entity, values: vec![(name, value)] });
                    }
                    (None, _) => {}
                },
            }
        }
        writes
    }

    /// Returns the topic that is created, extended or deleted.
    pub fn topic(&self) -> Option<&Arc<str>> {
        match self {
            Write::CreateTopic { name, .. }
            | Write::AddPartitions { name, .. }
            | Write::DeleteTopic { name, .. } => Some(name),
            Write::Config { .. } => None,
        }
    }

    /// Returns whether a broker's metadata shows the topic's new partitions with leaders, or no longer has the
    /// deleted topic (`DelayedCreatePartitions`, `DelayedDeleteTopics`).
    pub fn is_visible(&self, image: &MetadataImage) -> bool {
        match self {
            Write::CreateTopic { id, replicas, .. } | Write::AddPartitions { id, replicas, .. } => {
                replicas.keys().all(|number| {
                    image.partition(id, *number).is_some_and(|partition| partition.leader.is_some())
                })
            }
            Write::DeleteTopic { id, .. } => image.topic(id).is_none(),
            Write::Config { .. } => true,
        }
    }
}

/// The topics that were not created because ZooKeeper has them, as it does while their deletion is pending.
pub(super) type Existing = ZkResult<Vec<Arc<str>>>;

/// Makes the writes in order. `is_migrating` says whether a KRaft controller may have taken over.
pub(super) async fn apply(zk: Zk, writes: Vec<Write>, is_migrating: bool) -> Existing {
    let mut existing = Vec::new();
    for write in writes {
        if is_migrating && matches!(write, Write::CreateTopic { .. } | Write::Config { .. }) {
            check_controller_is_broker(&zk).await?;
        }
        match write {
            Write::CreateTopic { name, id, replicas, config } => {
                let assignment = TopicAssignment { topic_id: id, partitions: replicas, ..Default::default() };
                match create_topic(&zk, &name, &assignment, &config).await {
                    Err(KeeperError::NodeExists) => existing.push(name),
                    result => result?,
                }
            }
            Write::AddPartitions { name, replicas, .. } => add_partitions(&zk, &name, replicas).await?,
            Write::DeleteTopic { name, .. } => {
                match zk.create(&znodes::delete_topic(&name), Bytes::new(), CreateMode::Persistent).await {
                    Err(KeeperError::NodeExists) => {}
                    result => result?,
                }
            }
            Write::Config { entity, values } => change_config(&zk, &entity, values).await?,
        }
    }
    Ok(existing)
}

/// Fails unless `/controller` names a broker, because the copy of the metadata could miss a later config
/// (`KafkaZkClient.setOrCreateEntityConfigs`). A takeover between this read and the write is not detected.
///
/// Differs from Kafka: only a broker in migration mode checks that the controller is a broker before it writes
/// a config. It responds with NOT_CONTROLLER instead of STALE_CONTROLLER_EPOCH, so that the admin client
/// retries.
async fn check_controller_is_broker(zk: &Zk) -> ZkResult<()> {
    let data = zk.data(znodes::CONTROLLER, false).await?;
    let controller: Option<ControllerInfo> = data.and_then(|(data, _)| znodes::decode(&data));
    controller
        .filter(|registration| registration.kraft_controller_epoch <= 0)
        .map(drop)
        .ok_or(KeeperError::BadVersion)
}

async fn create_topic(
    zk: &Zk,
    name: &str,
    assignment: &TopicAssignment,
    config: &EntityConfig,
) -> ZkResult<()> {
    if zk.exists(&znodes::topic(name), false).await?.is_some() {
        return Err(KeeperError::NodeExists);
    }
    set_config(zk, &Entity::Resource(ResourceType::Topic, name.to_owned()), config).await?;
    zk.create(&znodes::topic(name), znodes::encode(assignment), CreateMode::Persistent).await
}

/// Adds partitions to a topic's assignment.
///
/// Differs from Kafka: adding partitions is a conditional write to ZooKeeper, so it cannot overwrite a
/// reassignment.
async fn add_partitions(zk: &Zk, name: &str, replicas: Replicas) -> ZkResult<()> {
    let path = znodes::topic(name);
    while let Some((data, stat)) = zk.data(&path, false).await?
        && let Some(mut assignment) = znodes::decode::<TopicAssignment>(&data)
    {
        for (number, list) in &replicas {
            assignment.partitions.entry(*number).or_insert_with(|| list.clone());
        }
        let set =
            Op::SetData { path: path.clone(), data: znodes::encode(&assignment), version: stat.version };
        match zk.call(Request::Write(set)).await {
            Err(KeeperError::BadVersion | KeeperError::NoNode) => {}
            result => return result.map(drop),
        }
    }
    Ok(())
}

/// Changes an entity's config, and then notifies all brokers.
async fn change_config(zk: &Zk, entity: &Entity, values: Vec<(String, Option<String>)>) -> ZkResult<()> {
    let Some((path, entity_path)) = entity.path().zip(entity.relative_path()) else { return Ok(()) };
    let data = zk.data(&path, false).await?;
    let mut current: EntityConfig = data.and_then(|(data, _)| znodes::decode(&data)).unwrap_or_default();
    for (name, value) in values {
        match value {
            Some(value) => current.config.insert(name, value),
            None => current.config.remove(&name),
        };
    }
    set_config(zk, entity, &current).await?;
    let notification = znodes::encode(&ConfigChange { entity_path });
    zk.create(znodes::CONFIG_CHANGE, notification, CreateMode::PersistentSequential).await
}

/// Replaces an entity's config, or creates it (`setOrCreateEntityConfigs`).
async fn set_config(zk: &Zk, entity: &Entity, config: &EntityConfig) -> ZkResult<()> {
    let Some(path) = entity.path() else { return Ok(()) };
    let data = znodes::encode(config);
    let set = Request::Write(Op::SetData { path: path.clone(), data: data.clone(), version: ANY_VERSION });
    match zk.call(set.clone()).await {
        Err(KeeperError::NoNode) => match zk.create(&path, data, CreateMode::Persistent).await {
            Err(KeeperError::NodeExists) => zk.call(set).await.map(drop),
            result => result,
        },
        result => result.map(drop),
    }
}
