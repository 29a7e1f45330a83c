//! The metadata image: the cluster state that results from applying the metadata records.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::UNASSIGNED_DIR;
use super::client_quotas::ClientQuotas;
use super::committed::CommittedBatch;
use super::delta::MetadataDelta;
use super::features::{DIRECTORY_ASSIGNMENT_VERSION, METADATA_VERSION};
use super::frame::RecordError;
use super::migration::ZkMigrationState;
use super::record::{
    AccessControlEntryRecord, BrokerRegistrationChangeRecord, ClientQuotaRecord, ConfigRecord,
    MetadataRecord, RegisterBrokerRecord, ResourceType, UserScramCredentialRecord,
};
use super::registration::{BrokerRegistration, PartitionRegistration};
use crate::collections::VecMap;
use crate::ids::{LeaderEpoch, NodeId, Offset, ProducerId, TopicId, Uuid};
use crate::invariant;

static NO_CONFIGS: BTreeMap<String, String> = BTreeMap::new();

/// A topic and its partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicImage {
    /// The topic's name.
    pub name: Arc<str>,
    /// The topic id, which changes when the topic is re-created.
    pub id: TopicId,
    /// The topic's partitions, keyed by partition number.
    pub partitions: VecMap<i32, PartitionRegistration>,
}

/// The state of the cluster, a pure function of the metadata records applied. Source: KIP-500, KIP-631.
///
/// *Invariant:* two images that applied the same records are equal. A record that contradicts the image (an
/// unknown topic, an unregistered broker) can only come from a controller bug, so it is an invariant
/// violation, not an error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetadataImage {
    /// Registered brokers.
    pub brokers: VecMap<NodeId, BrokerRegistration>,
    /// Topics by id.
    pub topics: VecMap<TopicId, TopicImage>,
    /// Ids of the topics by name.
    pub topic_ids: VecMap<Arc<str>, TopicId>,
    /// Dynamic configs by resource; a topic's own values are under (Topic, name).
    pub configs: VecMap<(ResourceType, String), BTreeMap<String, String>>,
    /// Finalized feature levels.
    pub features: VecMap<String, i16>,
    /// The client quotas. Entities without any quota are absent.
    pub client_quotas: ClientQuotas,
    /// The ACLs by id. They are shared with the requests that were authorized by them.
    pub acls: Arc<VecMap<Uuid, AccessControlEntryRecord>>,
    /// The SCRAM credentials by user name and mechanism.
    pub scram_credentials: VecMap<(String, i8), UserScramCredentialRecord>,
    /// The first id of the next producer id block.
    pub next_producer_id: ProducerId,
    /// The progress of a migration from ZooKeeper (KIP-866).
    pub migration: ZkMigrationState,
    /// The broker that a broker in ZooKeeper mode names as the controller, if it knows one.
    pub zookeeper_controller: Option<NodeId>,
    /// In ZooKeeper mode, the configured number of partitions of each coordinator's topic. UpdateMetadata may
    /// have named only some of them so far.
    pub coordinator_partitions: VecMap<&'static str, i32>,
    /// Offset of the last applied record, -1 at first. In ZooKeeper mode it counts the changes.
    pub applied_offset: Offset,
    /// Epoch of the last applied batch, -1 at first.
    pub applied_epoch: LeaderEpoch,
}

impl Default for MetadataImage {
    fn default() -> Self {
        MetadataImage {
            brokers: VecMap::new(),
            topics: VecMap::new(),
            topic_ids: VecMap::new(),
            configs: VecMap::new(),
            features: VecMap::new(),
            client_quotas: ClientQuotas::new(),
            acls: Arc::default(),
            scram_credentials: VecMap::new(),
            next_producer_id: 0,
            migration: ZkMigrationState::None,
            zookeeper_controller: None,
            coordinator_partitions: VecMap::new(),
            applied_offset: -1,
            applied_epoch: -1,
        }
    }
}

impl MetadataImage {
    /// Applies a whole committed batch.
    ///
    /// # Errors
    ///
    /// Fails if a record cannot be decoded. The records before it remain applied.
    pub fn apply_batch(
        &mut self,
        batch: &CommittedBatch,
        delta: &mut MetadataDelta,
    ) -> Result<(), RecordError> {
        for (offset, bytes) in &batch.records {
            let record = MetadataRecord::decode(bytes.clone())?;
            self.apply(*offset, &record, delta);
        }
        self.advance_applied(batch.last_offset, batch.epoch);
        Ok(())
    }

    /// Advances the applied offset and epoch to `offset` and `epoch`, which may belong to a control record.
    pub fn advance_applied(&mut self, offset: Offset, epoch: LeaderEpoch) {
        self.applied_offset = self.applied_offset.max(offset);
        self.applied_epoch = self.applied_epoch.max(epoch);
    }

    /// Applies one record and adds what it changed to `delta`.
    pub fn apply(&mut self, offset: Offset, record: &MetadataRecord, delta: &mut MetadataDelta) {
        match record {
            MetadataRecord::RegisterBroker(r) => self.register(offset, r, delta),
            MetadataRecord::UnregisterBroker(r) => {
                self.brokers.remove(&r.broker_id);
                delta.changed_brokers.insert(r.broker_id);
            }
            MetadataRecord::BrokerRegistrationChange(r) => self.change_broker(offset, r, delta),
            MetadataRecord::Topic(r) => {
                let name: Arc<str> = r.name.as_str().into();
                let old = self.topic_ids.insert(name.clone(), r.topic_id);
                invariant!(old.is_none(), "offset {offset}: topic {name} created twice");
                self.topics
                    .insert(r.topic_id, TopicImage { name, id: r.topic_id, partitions: VecMap::new() });
            }
            MetadataRecord::Partition(r) => {
                let topic = self.topics.get_mut(&r.topic_id);
                invariant!(topic.is_some(), "offset {offset}: partition of unknown topic {}", r.topic_id);
                if let Some(topic) = topic {
                    topic.partitions.insert(r.partition, PartitionRegistration::new(r));
                }
                delta.changed_partitions.insert((r.topic_id, r.partition));
            }
            MetadataRecord::PartitionChange(r) => {
                let partition =
                    self.topics.get_mut(&r.topic_id).and_then(|t| t.partitions.get_mut(&r.partition));
                invariant!(
                    partition.is_some(),
                    "offset {offset}: change of unknown partition {}/{}",
                    r.topic_id,
                    r.partition
                );
                if let Some(partition) = partition {
                    partition.merge(r);
                }
                delta.changed_partitions.insert((r.topic_id, r.partition));
            }
            MetadataRecord::RemoveTopic(r) => self.remove_topic(offset, &r.topic_id, delta),
            MetadataRecord::Config(r) => self.apply_config(r, delta),
            MetadataRecord::FeatureLevel(r) => {
                if r.level == 0 {
                    self.features.remove(&r.name);
                } else {
                    self.features.insert(r.name.clone(), r.level);
                }
                delta.changed_cluster = true;
            }
            MetadataRecord::ClientQuota(r) => self.apply_client_quota(r, delta),
            MetadataRecord::ProducerIds(r) => {
                invariant!(
                    r.next_producer_id > self.next_producer_id,
                    "offset {offset}: producer ids handed out twice (IDM-5)"
                );
                self.next_producer_id = r.next_producer_id;
                delta.changed_cluster = true;
            }
            MetadataRecord::AccessControlEntry(r) => {
                _ = Arc::make_mut(&mut self.acls).insert(r.id, r.clone())
            }
            MetadataRecord::RemoveAccessControlEntry(r) => _ = Arc::make_mut(&mut self.acls).remove(&r.id),
            MetadataRecord::UserScramCredential(r) => {
                self.scram_credentials.insert((r.name.clone(), r.mechanism), r.clone());
            }
            MetadataRecord::RemoveUserScramCredential(r) => {
                self.scram_credentials.remove(&(r.name.clone(), r.mechanism));
            }
            MetadataRecord::ZkMigration(r) => self.migration = r.state,
            MetadataRecord::NoOp(_) => {}
        }
        self.applied_offset = self.applied_offset.max(offset);
    }

    fn register(&mut self, offset: Offset, r: &RegisterBrokerRecord, delta: &mut MetadataDelta) {
        self.brokers.insert(
            r.broker_id,
            BrokerRegistration {
                id: r.broker_id,
                broker_epoch: r.broker_epoch,
                registration_offset: offset,
                incarnation_id: r.incarnation_id,
                is_migrating_zk_broker: r.is_migrating_zk_broker,
                fenced: r.fenced,
                in_controlled_shutdown: r.in_controlled_shutdown,
                rack: r.rack.clone(),
                endpoints: r.endpoints.clone(),
                features: r.features.clone(),
                log_dirs: r.log_dirs.clone(),
                cordoned_log_dirs: r.cordoned_log_dirs.clone(),
            },
        );
        delta.changed_brokers.insert(r.broker_id);
    }

    fn change_broker(
        &mut self,
        offset: Offset,
        r: &BrokerRegistrationChangeRecord,
        delta: &mut MetadataDelta,
    ) {
        let broker = self.brokers.get_mut(&r.broker_id);
        invariant!(
            broker.as_ref().is_some_and(|b| b.broker_epoch == r.broker_epoch),
            "offset {offset}: change of a registration that broker {} does not have",
            r.broker_id
        );
        if let Some(broker) = broker {
            broker.fenced = r.fenced.unwrap_or(broker.fenced);
            broker.in_controlled_shutdown |= r.in_controlled_shutdown;
            if let Some(cordoned) = &r.cordoned_log_dirs {
                broker.cordoned_log_dirs.clone_from(cordoned);
            }
            if !r.log_dirs.is_empty() {
                broker.log_dirs.clone_from(&r.log_dirs);
            }
        }
        delta.changed_brokers.insert(r.broker_id);
    }

    fn remove_topic(&mut self, offset: Offset, id: &TopicId, delta: &mut MetadataDelta) {
        let topic = self.topics.remove(id);
        invariant!(topic.is_some(), "offset {offset}: removal of unknown topic {id}");
        let Some(topic) = topic else { return };
        self.topic_ids.remove(&topic.name);
        self.configs.remove(&(ResourceType::Topic, topic.name.to_string()));
        for partition in topic.partitions.keys() {
            delta.changed_partitions.remove(&(*id, *partition));
        }
        delta.changed_configs.remove(&topic.name);
        delta.deleted_topics.push((*id, topic.name));
    }

    fn apply_config(&mut self, r: &ConfigRecord, delta: &mut MetadataDelta) {
        let key = (r.resource_type, r.resource_name.clone());
        let values = self.configs.entry(key.clone()).or_default();
        match &r.value {
            Some(value) => values.insert(r.name.clone(), value.clone()),
            None => values.remove(&r.name),
        };
        if values.is_empty() {
            self.configs.remove(&key);
        }
        match r.resource_type {
            ResourceType::Topic => {
                delta.changed_configs.insert(r.resource_name.as_str().into());
            }
            ResourceType::Broker => delta.changed_cluster = true,
            ResourceType::BrokerLogger | ResourceType::ClientMetrics | ResourceType::Group => {}
        }
    }

    fn apply_client_quota(&mut self, r: &ClientQuotaRecord, delta: &mut MetadataDelta) {
        let quotas = self.client_quotas.entry(r.entity.clone()).or_default();
        match r.value.0 {
            Some(value) => quotas.insert(r.key, value),
            None => quotas.remove(&r.key),
        };
        if quotas.is_empty() {
            self.client_quotas.remove(&r.entity);
        }
        delta.changed_cluster = true;
    }

    /// Returns a broker's registration, if it is registered.
    pub fn broker(&self, id: NodeId) -> Option<&BrokerRegistration> {
        self.brokers.get(&id)
    }

    /// Returns whether the metadata records the log directory of each replica (KIP-858).
    pub fn assigns_directories(&self) -> bool {
        self.features.get(METADATA_VERSION).is_some_and(|level| *level >= DIRECTORY_ASSIGNMENT_VERSION)
    }

    /// Returns the log directory of a new replica: the broker's only one, or else none yet
    /// (`ClusterControlManager.defaultDir`).
    pub fn default_directory(&self, id: NodeId) -> Uuid {
        match self.broker(id).map(|broker| &broker.log_dirs[..]) {
            Some([only]) if self.assigns_directories() => *only,
            _ => UNASSIGNED_DIR,
        }
    }

    /// Returns whether the broker may lead and join an ISR: it is registered, unfenced and not shutting down.
    pub fn is_active(&self, id: NodeId) -> bool {
        self.broker(id).is_some_and(BrokerRegistration::is_active)
    }

    /// Returns the id of the topic that currently has this name.
    pub fn topic_id(&self, name: &str) -> Option<TopicId> {
        self.topic_ids.get(name).copied()
    }

    /// Returns the topic with this id.
    pub fn topic(&self, id: &TopicId) -> Option<&TopicImage> {
        self.topics.get(id)
    }

    /// Returns the topic that currently has this name.
    pub fn topic_by_name(&self, name: &str) -> Option<&TopicImage> {
        self.topics.get(self.topic_ids.get(name)?)
    }

    /// Returns a partition's registration.
    pub fn partition(&self, id: &TopicId, partition: i32) -> Option<&PartitionRegistration> {
        self.topics.get(id)?.partitions.get(&partition)
    }

    /// Returns a resource's dynamic configs, which are empty if none is set.
    pub fn config(&self, resource: ResourceType, name: &str) -> &BTreeMap<String, String> {
        self.configs.get(&(resource, name.to_string())).unwrap_or(&NO_CONFIGS)
    }

    /// Returns a topic's config overrides, which are empty if it has none or does not exist.
    pub fn topic_config(&self, name: &str) -> &BTreeMap<String, String> {
        self.config(ResourceType::Topic, name)
    }

    /// Returns a broker's dynamic configs, or the cluster-wide defaults if `broker` is `None` (KIP-226).
    pub fn broker_config(&self, broker: Option<NodeId>) -> &BTreeMap<String, String> {
        let name = broker.map_or_else(String::new, |id| id.to_string());
        self.configs.get(&(ResourceType::Broker, name)).unwrap_or(&NO_CONFIGS)
    }

    /// Returns all partitions, ordered by topic id and partition number.
    pub fn partitions(&self) -> impl Iterator<Item = (&TopicImage, i32, &PartitionRegistration)> {
        self.topics.values().flat_map(|t| t.partitions.iter().map(move |(n, p)| (t, *n, p)))
    }

    /// Returns the total number of partitions in the cluster.
    pub fn partition_count(&self) -> usize {
        self.topics.values().map(|topic| topic.partitions.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::{
        LeaderRecoveryState, NoOpRecord, PartitionChangeRecord, PartitionRecord, ProducerIdsRecord,
        RemoveTopicRecord, TopicRecord,
    };

    const T: TopicId = Uuid::from_u128(9);

    fn partition(number: i32) -> MetadataRecord {
        PartitionRecord {
            directories: vec![],
            partition: number,
            topic_id: T,
            replicas: vec![NodeId(1)],
            isr: vec![NodeId(1)],
            leader: Some(NodeId(1)),
            leader_epoch: 0,
            partition_epoch: 0,
            leader_recovery_state: LeaderRecoveryState::Recovered,
            adding: vec![],
            removing: vec![],
            elr: vec![],
            last_known_elr: vec![],
        }
        .into()
    }

    fn orders() -> Vec<MetadataRecord> {
        vec![
            TopicRecord { name: "orders".into(), topic_id: T }.into(),
            ConfigRecord::topic("orders", "min.insync.replicas", Some("2")).into(),
            partition(0),
            partition(1),
        ]
    }

    fn fold(records: Vec<MetadataRecord>) -> (MetadataImage, MetadataDelta) {
        let mut image = MetadataImage::default();
        let mut delta = MetadataDelta::default();
        for (offset, record) in (0..).zip(&records) {
            image.apply(offset, record, &mut delta);
        }
        (image, delta)
    }

    #[test]
    fn a_batch_is_applied_up_to_its_end_even_without_records() {
        let (mut image, mut delta) = fold(vec![]);
        let records = (3..).zip(orders().iter().map(MetadataRecord::encode)).collect();
        let batch = CommittedBatch { timestamp_ms: 0, base_offset: 3, last_offset: 6, epoch: 2, records };
        assert_eq!(image.apply_batch(&batch, &mut delta), Ok(()));
        assert_eq!((image.applied_offset, image.applied_epoch), (6, 2));
        let control =
            CommittedBatch { timestamp_ms: 0, base_offset: 7, last_offset: 7, epoch: 3, records: vec![] };
        assert_eq!(image.apply_batch(&control, &mut delta), Ok(()));
        assert_eq!((image.applied_offset, image.applied_epoch), (7, 3));
        assert_eq!(delta.changed_partitions.len(), 2);
    }

    #[test]
    fn a_record_that_cannot_be_read_stops_the_batch_before_it() {
        let (mut image, mut delta) = fold(vec![]);
        let records = vec![(0, orders()[0].encode()), (1, bytes::Bytes::from_static(&[1, 99, 0]))];
        let batch = CommittedBatch { timestamp_ms: 0, base_offset: 0, last_offset: 1, epoch: 1, records };
        assert_eq!(image.apply_batch(&batch, &mut delta), Err(RecordError::UnknownRecord(99)));
        assert_eq!(image.applied_offset, 0);
    }

    #[test]
    fn deleting_a_topic_removes_its_configs_and_drops_its_partitions_from_the_delta() {
        let mut records = orders();
        records.push(RemoveTopicRecord { topic_id: T }.into());
        let (image, delta) = fold(records);
        assert!(image.topics.is_empty() && image.topic_ids.is_empty() && image.configs.is_empty());
        assert!(delta.changed_partitions.is_empty() && delta.changed_configs.is_empty());
        assert_eq!(delta.deleted_topics, vec![(T, "orders".into())]);
    }

    #[test]
    fn a_removed_config_leaves_no_entry() {
        let mut records = orders();
        records.push(ConfigRecord::topic("orders", "min.insync.replicas", None).into());
        let (image, delta) = fold(records);
        assert!(image.topic_config("orders").is_empty() && image.configs.is_empty());
        assert_eq!(delta.changed_configs, ["orders".into()].into_iter().collect());
    }

    #[test]
    fn a_no_op_moves_the_offset_and_nothing_else() {
        let (before, _) = fold(orders());
        let mut records = orders();
        records.push(NoOpRecord {}.into());
        let (after, _) = fold(records);
        assert_eq!(after, MetadataImage { applied_offset: 4, ..before });
    }

    #[test]
    #[should_panic(expected = "producer ids handed out twice")]
    fn producer_ids_never_run_backwards() {
        let block =
            |next| ProducerIdsRecord { broker_id: NodeId(1), broker_epoch: 1, next_producer_id: next };
        fold(vec![block(2000).into(), block(2000).into()]);
    }

    #[test]
    #[should_panic(expected = "change of unknown partition")]
    fn a_change_of_what_does_not_exist_is_a_bug() {
        fold(vec![PartitionChangeRecord::new(T, 0).into()]);
    }

    #[test]
    #[should_panic(expected = "created twice")]
    fn two_topics_of_one_name_are_a_bug() {
        let mut records = orders();
        records.push(TopicRecord { name: "orders".into(), topic_id: Uuid::from_u128(10) }.into());
        fold(records);
    }
}
