//! Translates committed changes of Kafka's znodes into the metadata events that a KRaft quorum would commit.
//!
//! | znode | event |
//! |---|---|
//! | `/cluster/id` | the feature levels of Kafka 3.9 |
//! | `/brokers/ids/N` | registered and unfenced when it is created, fenced when it is deleted |
//! | `/brokers/topics/T` | the topic and its configs; later, each partition whose replicas change |
//! | `.../partitions/P/state` | the partition |
//! | `/admin/delete_topics/T` | the deletion of the topic, whose later changes are not reported |
//! | `/config/TYPE/NAME` | each config or quota that changes |
//! | `/latest_producer_id_block` | the block |

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::config::{BrokerConfig, TopicConfig};
use broker::ids::{LogId, NodeId, TopicPartition};
use broker::metadata::ResourceType;
use broker::metadata::{ELIGIBLE_LEADER_REPLICAS, GROUP_VERSION, STREAMS_VERSION, TRANSACTION_VERSION};
use broker::trace::{ConfigResource, Election, MetadataEvent, PartitionSnapshot};
use broker::zookeeper_client::{Stat, Zxid};
use broker::zookeeper_controller::Entity;
use broker::zookeeper_controller::znodes::{
    self, EntityConfig, NO_LEADER, PartitionState, ProducerIdBlock, TopicAssignment,
};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use zookeeper::{DataTree, ZnodeChange};

/// Returns the events of one change. `tree` is the state after its transaction, and `broker` has the defaults
/// of topics.
pub(super) fn events(
    change: &ZnodeChange,
    tree: &DataTree,
    broker: &BrokerConfig,
    cache: &mut Cache,
) -> Vec<MetadataEvent> {
    let mut znodes = Znodes { tree, broker, cache };
    let is_created = change.before.is_none();
    let events = match change.path.split('/').collect::<Vec<_>>()[1..] {
        ["cluster", "id"] if is_created => Some(features()),
        ["brokers", "ids", id] => id.parse().ok().map(|id| registration(NodeId(id), change)),
        ["brokers", "topics", topic] => znodes.assignment_changed(topic, change),
        ["brokers", "topics", topic, "partitions", number, "state"] => number
            .parse()
            .ok()
            .and_then(|number| znodes.state_changed(TopicPartition::new(topic, number), change)),
        ["admin", "delete_topics", topic] if is_created => {
            znodes.read(&znodes::topic(topic)).map(|assignment| deleted(topic, &assignment))
        }
        ["config", ..] => znodes.config_changed(change),
        ["latest_producer_id_block"] => decode(&change.after).map(producer_ids),
        _ => None,
    };
    events.unwrap_or_default()
}

fn decode<T: DeserializeOwned>(znode: &Option<(Bytes, Stat)>) -> Option<T> {
    znodes::decode(&znode.as_ref()?.0)
}

/// Returns the features that are off in ZooKeeper mode.
fn features() -> Vec<MetadataEvent> {
    let names = [TRANSACTION_VERSION, GROUP_VERSION, ELIGIBLE_LEADER_REPLICAS, STREAMS_VERSION];
    names.map(|name| MetadataEvent::FeatureChanged { name: name.to_owned(), level: 0 }).into()
}

fn registration(broker: NodeId, change: &ZnodeChange) -> Vec<MetadataEvent> {
    let [before, after] = [&change.before, &change.after].map(|znode| Some(znode.as_ref()?.1.czxid));
    let mut events = Vec::new();
    if before != after {
        events.extend(before.map(|_| MetadataEvent::BrokerFenced { broker }));
        events.extend(after.map(|broker_epoch| MetadataEvent::BrokerRegistered { broker, broker_epoch }));
        events.extend(after.map(|_| MetadataEvent::BrokerUnfenced { broker }));
    }
    events
}

fn deleted(topic: &str, assignment: &TopicAssignment) -> Vec<MetadataEvent> {
    vec![MetadataEvent::TopicDeleted { topic: topic.to_owned(), topic_id: assignment.topic_id }]
}

fn producer_ids(block: ProducerIdBlock) -> Vec<MetadataEvent> {
    let size = i32::try_from(block.block_end - block.block_start + 1).unwrap_or(i32::MAX);
    vec![MetadataEvent::ProducerIdsAllocated { broker: block.broker, first: block.block_start, size }]
}

fn configs(entity: &Entity, before: &EntityConfig, after: &EntityConfig) -> Vec<MetadataEvent> {
    let resource = match entity {
        Entity::Resource(kind, name) => ConfigResource::new(*kind, name),
        Entity::Quota(entity) => ConfigResource::Quota(entity.to_string()),
    };
    let changes = entity.records(before, after).into_iter().filter_map(|record| Entity::changed_by(&record));
    changes
        .map(|(_, name, value)| MetadataEvent::ConfigChanged { resource: resource.clone(), name, value })
        .collect()
}

fn election(before: Option<&PartitionState>, after: &PartitionState) -> Election {
    if after.leader == NO_LEADER {
        return Election::None;
    }
    match before {
        Some(before) if before.leader == after.leader => Election::None,
        Some(before) if !before.isr.contains(&after.leader) => Election::Unclean,
        _ => Election::Clean,
    }
}

/// What was last derived from the znodes of each topic, with the zxids of their last changes.
#[derive(Default)]
pub(super) struct Cache {
    assignments: BTreeMap<String, (Zxid, Arc<TopicAssignment>)>,
    min_isrs: BTreeMap<String, ([Option<Zxid>; 2], i32)>,
}

struct Znodes<'a> {
    cache: &'a mut Cache,
    tree: &'a DataTree,
    broker: &'a BrokerConfig,
}

impl Znodes<'_> {
    fn read<T: DeserializeOwned>(&self, path: &str) -> Option<T> {
        znodes::decode(self.tree.get(path)?.0)
    }

    /// Returns whether the topic whose znode has this metadata is marked for deletion.
    fn is_marked(&self, topic: &str, stat: &Stat) -> bool {
        self.tree.get(&znodes::delete_topic(topic)).is_some_and(|(_, marker)| marker.czxid > stat.czxid)
    }

    /// Returns the assignment of a topic that exists and is not marked for deletion.
    fn assignment(&mut self, topic: &str) -> Option<Arc<TopicAssignment>> {
        let (data, stat) =
            self.tree.get(&znodes::topic(topic)).filter(|(_, stat)| !self.is_marked(topic, stat))?;
        if self.cache.assignments.get(topic).is_none_or(|(zxid, _)| *zxid != stat.mzxid) {
            self.cache.assignments.insert(topic.to_owned(), (stat.mzxid, Arc::new(znodes::decode(data)?)));
        }
        self.cache.assignments.get(topic).map(|(_, assignment)| assignment.clone())
    }

    fn topic_config(&self, topic: &str) -> EntityConfig {
        self.read(&znodes::topic_config(topic)).unwrap_or_default()
    }

    fn min_isr(&mut self, topic: &str) -> i32 {
        let path = Entity::Resource(ResourceType::Broker, String::new()).relative_path().unwrap_or_default();
        let path = format!("{}/{path}", znodes::CONFIG);
        let zxids = [&path, &znodes::topic_config(topic)].map(|path| Some(self.tree.get(path)?.1.mzxid));
        if let Some((_, min_isr)) =
            self.cache.min_isrs.get(topic).filter(|(cached_zxids, _)| *cached_zxids == zxids)
        {
            return *min_isr;
        }
        let shared: EntityConfig = self.read(&path).unwrap_or_default();
        let broker = self.broker.with_overrides([&shared.config]);
        let config = TopicConfig::resolve(&broker, &self.topic_config(topic).config);
        let min_isr = config.map_or(broker.min_insync_replicas, |config| config.min_insync_replicas);
        self.cache.min_isrs.insert(topic.to_owned(), (zxids, min_isr));
        min_isr
    }

    /// Reports a topic's config only while the topic exists, although its znode is written before and removed
    /// after that of the topic.
    fn config_changed(&mut self, change: &ZnodeChange) -> Option<Vec<MetadataEvent>> {
        let entity = Entity::at(&change.path)?;
        if let Entity::Resource(ResourceType::Topic, topic) = &entity {
            self.assignment(topic)?;
        }
        let [before, after] = [&change.before, &change.after].map(|znode| decode(znode).unwrap_or_default());
        Some(configs(&entity, &before, &after))
    }

    fn assignment_changed(&mut self, topic: &str, change: &ZnodeChange) -> Option<Vec<MetadataEvent>> {
        if change.before.as_ref().is_some_and(|(_, stat)| self.is_marked(topic, stat)) {
            return None;
        }
        match (decode::<TopicAssignment>(&change.before), decode::<TopicAssignment>(&change.after)) {
            (None, after) => {
                let created =
                    MetadataEvent::TopicCreated { topic: topic.to_owned(), topic_id: after?.topic_id };
                let entity = Entity::Resource(ResourceType::Topic, topic.to_owned());
                Some(
                    [vec![created], configs(&entity, &EntityConfig::default(), &self.topic_config(topic))]
                        .concat(),
                )
            }
            (Some(before), None) => Some(deleted(topic, &before)),
            (Some(before), Some(after)) => {
                let moved = after
                    .partitions
                    .keys()
                    .filter(|partition| before.replicas(**partition) != after.replicas(**partition));
                let event = |number: &i32| {
                    let partition = TopicPartition::new(topic, *number);
                    let (data, stat) = self.tree.get(&znodes::partition_state(&partition))?;
                    Some(self.partition(partition, &after, znodes::decode(data)?, stat, Election::None))
                };
                Some(moved.filter_map(event).collect())
            }
        }
    }

    fn state_changed(
        &mut self,
        partition: TopicPartition,
        change: &ZnodeChange,
    ) -> Option<Vec<MetadataEvent>> {
        let assignment = self.assignment(&partition.topic)?;
        let state = decode(&change.after)?;
        let election = election(decode(&change.before).as_ref(), &state);
        Some(vec![self.partition(partition, &assignment, state, &change.after.as_ref()?.1, election)])
    }

    fn partition(
        &mut self,
        partition: TopicPartition,
        assignment: &TopicAssignment,
        state: PartitionState,
        stat: &Stat,
        election: Election,
    ) -> MetadataEvent {
        let [replicas, adding, removing] = assignment.replicas(partition.partition);
        let state = PartitionSnapshot {
            leader: Some(state.leader).filter(|leader| *leader != NO_LEADER),
            leader_epoch: state.leader_epoch,
            partition_epoch: stat.version,
            replicas,
            isr: state.isr,
            min_isr: self.min_isr(&partition.topic),
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            adding,
            removing,
            is_recovering: state.leader_recovery_state != 0,
        };
        MetadataEvent::PartitionChanged {
            log: LogId { partition, topic_id: assignment.topic_id },
            election,
            state,
        }
    }
}
