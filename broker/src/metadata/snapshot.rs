//! Converts the metadata image to and from the records of a snapshot (KIP-630).
//!
//! *Invariant:* `from_snapshot(to_records(image))` equals the image, except for two things that no record
//! carries: the offset of each broker's latest registration (it becomes the snapshot's last offset, as in
//! Kafka), and the broker that received the last producer id block. Two images that applied the same records
//! produce identical bytes, however they were built.

use super::client_quotas::QuotaLimit;
use super::delta::MetadataDelta;
use super::frame::RecordError;
use super::image::{MetadataImage, TopicImage};
use super::migration::ZkMigrationState;
use super::record::{
    ClientQuotaRecord, ConfigRecord, FeatureLevelRecord, MetadataRecord, PartitionRecord, ProducerIdsRecord,
    RegisterBrokerRecord, TopicRecord, ZkMigrationStateRecord,
};
use super::registration::{BrokerRegistration, PartitionRegistration};
use crate::ids::{LeaderEpoch, NodeId, Offset, TopicId};
use bytes::Bytes;

/// The committed metadata state below `end_offset`, as encoded records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetadataSnapshot {
    /// The offset after the last record that the snapshot covers.
    pub end_offset: Offset,
    /// The epoch of the last record that the snapshot covers.
    pub epoch: LeaderEpoch,
    /// The encoded records of the state, in the order of [`MetadataImage::to_records`].
    pub records: Vec<Bytes>,
}

impl MetadataSnapshot {
    /// Returns a hash of the records. Equal states have equal digests on every node.
    pub fn digest(&self) -> u64 {
        digest(self.records.iter())
    }
}

/// Computes the FNV-1a hash of all records.
pub(crate) fn digest<'a>(records: impl Iterator<Item = &'a Bytes>) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    records.flat_map(|record| record.iter()).fold(0xcbf2_9ce4_8422_2325, step)
}

impl MetadataImage {
    /// Returns the state as records, in this order: features, migration, brokers, topics with their partitions, configs,
    /// quotas, ACLs, SCRAM credentials, producer ids. Source: `MetadataImage.write`.
    pub fn to_records(&self) -> Vec<MetadataRecord> {
        // Destructured exhaustively, so that a new field of the image cannot be left out of snapshots.
        let MetadataImage {
            brokers,
            topics,
            topic_ids: _,
            configs,
            features,
            client_quotas,
            acls,
            scram_credentials,
            next_producer_id,
            migration,
            applied_offset: _,
            applied_epoch: _,
            zookeeper_controller: _,
            coordinator_partitions: _,
        } = self;
        let mut records: Vec<MetadataRecord> = Vec::new();
        let feature =
            |(name, level): (&String, &i16)| FeatureLevelRecord { name: name.clone(), level: *level };
        records.extend(features.iter().map(feature).map(MetadataRecord::from));
        if *migration != ZkMigrationState::None {
            records.push(ZkMigrationStateRecord { state: *migration }.into());
        }
        records.extend(brokers.values().map(register_record).map(MetadataRecord::from));
        for topic in topics.values() {
            let TopicImage { name, id, partitions } = topic;
            records.push(TopicRecord { name: name.to_string(), topic_id: *id }.into());
            let partition = |(number, registration)| partition_record(*id, number, registration).into();
            records.extend(
                partitions.iter().map(|(number, registration)| (*number, registration)).map(partition),
            );
        }
        for ((resource_type, resource_name), values) in configs {
            let resource_type = *resource_type;
            let resource_name = resource_name.clone();
            records.extend(values.iter().map(|(name, value)| {
                let name = name.clone();
                let value = Some(value.clone());
                ConfigRecord { resource_type, resource_name: resource_name.clone(), name, value }.into()
            }));
        }
        for (entity, quotas) in client_quotas {
            records.extend(quotas.iter().map(|(key, value)| {
                let value = QuotaLimit(Some(*value));
                ClientQuotaRecord { entity: entity.clone(), key: *key, value }.into()
            }));
        }
        records.extend(acls.values().cloned().map(MetadataRecord::from));
        records.extend(scram_credentials.values().cloned().map(MetadataRecord::from));
        if *next_producer_id > 0 {
            // The image does not store which broker got the last block, only where the next one starts.
            let broker_id = NodeId(-1);
            let broker_epoch = -1;
            let next_producer_id = *next_producer_id;
            records.push(ProducerIdsRecord { broker_id, broker_epoch, next_producer_id }.into());
        }
        records
    }

    /// Returns a snapshot of everything applied so far.
    pub fn to_snapshot(&self) -> MetadataSnapshot {
        MetadataSnapshot {
            end_offset: self.applied_offset + 1,
            epoch: self.applied_epoch,
            records: self.to_records().iter().map(MetadataRecord::encode).collect(),
        }
    }

    /// Builds an image from a snapshot.
    ///
    /// # Errors
    ///
    /// Fails if a record cannot be decoded.
    pub fn from_snapshot(snapshot: &MetadataSnapshot) -> Result<MetadataImage, RecordError> {
        let mut image = MetadataImage::default();
        let mut delta = MetadataDelta::default();
        let last = snapshot.end_offset - 1;
        for record in &snapshot.records {
            image.apply(last, &MetadataRecord::decode(record.clone())?, &mut delta);
        }
        image.advance_applied(last, snapshot.epoch);
        Ok(image)
    }

    /// Returns a hash of the whole state. It is equal on all nodes at equal offsets, whether the state
    /// came from the log alone or from a snapshot and the rest of the log.
    pub fn digest(&self) -> u64 {
        let records: Vec<Bytes> = self.to_records().iter().map(MetadataRecord::encode).collect();
        digest(records.iter())
    }
}

fn register_record(broker: &BrokerRegistration) -> RegisterBrokerRecord {
    let BrokerRegistration {
        id,
        broker_epoch,
        registration_offset: _,
        is_migrating_zk_broker,
        incarnation_id,
        fenced,
        in_controlled_shutdown,
        rack,
        endpoints,
        features,
        log_dirs,
        cordoned_log_dirs,
    } = broker.clone();
    RegisterBrokerRecord {
        broker_id: id,
        is_migrating_zk_broker,
        incarnation_id,
        broker_epoch,
        endpoints,
        features,
        rack,
        fenced,
        in_controlled_shutdown,
        log_dirs,
        cordoned_log_dirs,
    }
}

fn partition_record(topic_id: TopicId, partition: i32, state: &PartitionRegistration) -> PartitionRecord {
    let PartitionRegistration {
        replicas,
        isr,
        leader,
        leader_epoch,
        partition_epoch,
        leader_recovery_state,
        adding,
        removing,
        elr,
        last_known_elr,
        directories,
    } = state.clone();
    PartitionRecord {
        partition,
        topic_id,
        replicas,
        isr,
        leader,
        leader_epoch,
        partition_epoch,
        leader_recovery_state,
        adding,
        removing,
        elr,
        last_known_elr,
        directories,
    }
}

impl MetadataDelta {
    /// Computes the delta between two images, for use when a snapshot replaces the image.
    pub fn between(before: &MetadataImage, after: &MetadataImage) -> MetadataDelta {
        let mut delta = MetadataDelta::default();
        for (topic, number, registration) in after.partitions() {
            if before.partition(&topic.id, number) != Some(registration) {
                delta.changed_partitions.insert((topic.id, number));
            }
        }
        let deleted = before.topics.values().filter(|topic| !after.topics.contains_key(&topic.id));
        delta.deleted_topics = deleted.map(|topic| (topic.id, topic.name.clone())).collect();
        let brokers = before.brokers.keys().chain(after.brokers.keys());
        delta.changed_brokers =
            brokers.filter(|id| before.broker(**id) != after.broker(**id)).copied().collect();
        let configured =
            |topic: &&TopicImage| before.topic_config(&topic.name) != after.topic_config(&topic.name);
        delta.changed_configs = after.topics.values().filter(configured).map(|t| t.name.clone()).collect();
        let resource = |kind: super::ResourceType| kind == super::ResourceType::Broker;
        let of_brokers = |image: &MetadataImage| -> Vec<_> {
            image
                .configs
                .iter()
                .filter(|((kind, _), _)| resource(*kind))
                .map(|(k, v)| (k.clone(), v.clone()))
                .collect()
        };
        delta.changed_cluster = before.features != after.features
            || before.client_quotas != after.client_quotas
            || before.next_producer_id != after.next_producer_id
            || of_brokers(before) != of_brokers(after);
        delta
    }
}

#[cfg(test)]
mod tests {
    use super::super::{
        BrokerRegistrationChangeRecord, LeaderRecoveryState, NoOpRecord, PartitionChangeRecord, QuotaEntity,
        QuotaKey, QuotaName, RemoveTopicRecord, ResourceType, UnregisterBrokerRecord,
    };
    use super::*;
    use crate::ids::Uuid;
    use proptest::prelude::*;
    use std::sync::Arc;

    /// Generates a random but consistent sequence of metadata records.
    fn history(choices: &[(u8, u8, u8)]) -> Vec<MetadataRecord> {
        let mut image = MetadataImage::default();
        let mut records = Vec::new();
        for (offset, (what, a, b)) in (0..).zip(choices) {
            let record = next_record(&image, offset, *what, i32::from(*a % 4), i32::from(*b));
            image.apply(offset, &record, &mut MetadataDelta::default());
            records.push(record);
        }
        records
    }

    fn next_record(image: &MetadataImage, offset: Offset, what: u8, a: i32, b: i32) -> MetadataRecord {
        let node = NodeId(a);
        let topic_id = Uuid::from_u128(a as u128 + 100);
        let name = format!("topic-{a}");
        match what % 10 {
            0 => RegisterBrokerRecord {
                is_migrating_zk_broker: false,
                broker_id: node,
                incarnation_id: Uuid::from_u128(b as u128),
                broker_epoch: offset,
                endpoints: vec![],
                features: Default::default(),
                rack: (b % 2 == 0).then(|| format!("rack-{b}")),
                fenced: b % 3 == 0,
                in_controlled_shutdown: false,
                log_dirs: vec![Uuid::from_u128(9)],
                cordoned_log_dirs: Vec::new(),
            }
            .into(),
            1 => match image.broker(node) {
                Some(broker) if b % 4 == 0 => {
                    UnregisterBrokerRecord { broker_id: node, broker_epoch: broker.broker_epoch }.into()
                }
                Some(broker) => {
                    BrokerRegistrationChangeRecord::fenced(node, broker.broker_epoch, b % 2 == 0).into()
                }
                None => NoOpRecord {}.into(),
            },
            2 if image.topic_id(&name).is_none() => TopicRecord { name, topic_id }.into(),
            3 if image.topic(&topic_id).is_some() && image.partition(&topic_id, b % 3).is_none() => {
                PartitionRecord {
                    directories: vec![],
                    partition: b % 3,
                    topic_id,
                    replicas: vec![NodeId(b), NodeId(b + 1)],
                    isr: vec![NodeId(b)],
                    leader: (b % 2 == 0).then_some(NodeId(b)),
                    leader_epoch: b,
                    partition_epoch: a,
                    leader_recovery_state: LeaderRecoveryState::Recovering,
                    adding: vec![],
                    removing: vec![NodeId(b)],
                    elr: vec![NodeId(b + 1)],
                    last_known_elr: vec![NodeId(b)],
                }
                .into()
            }
            4 if image.partition(&topic_id, b % 3).is_some() => PartitionChangeRecord {
                isr: Some(vec![NodeId(b)]),
                leader: (b % 2 == 0).then_some(Some(NodeId(b))),
                ..PartitionChangeRecord::new(topic_id, b % 3)
            }
            .into(),
            5 if image.topic(&topic_id).is_some() && b % 3 == 0 => RemoveTopicRecord { topic_id }.into(),
            6 => {
                let resource_type = if b % 2 == 0 { ResourceType::Topic } else { ResourceType::Broker };
                let value = (b % 3 > 0).then(|| b.to_string());
                let resource_name = if b % 2 == 0 { name } else { a.to_string() };
                ConfigRecord { resource_type, resource_name, name: format!("config-{}", b % 5), value }.into()
            }
            7 => FeatureLevelRecord { name: format!("feature-{a}"), level: (b % 3) as i16 }.into(),
            9 => ClientQuotaRecord {
                entity: QuotaEntity {
                    user: QuotaName::Default,
                    client_id: QuotaName::Named(name),
                    ip: QuotaName::Any,
                },
                key: if b % 2 == 0 { QuotaKey::ProducerByteRate } else { QuotaKey::ConsumerByteRate },
                value: QuotaLimit((b % 3 > 0).then_some(crate::metadata::Quota::of(b.into()))),
            }
            .into(),
            8 => ProducerIdsRecord {
                broker_id: node,
                broker_epoch: 1,
                next_producer_id: image.next_producer_id + 1_000,
            }
            .into(),
            _ => NoOpRecord {}.into(),
        }
    }

    fn fold(image: &mut MetadataImage, from: usize, records: &[MetadataRecord]) {
        for (offset, record) in (from as Offset..).zip(records) {
            image.apply(offset, record, &mut MetadataDelta::default());
        }
        image.advance_applied((from + records.len()) as Offset - 1, 3);
    }

    /// Normalizes the brokers' registration offsets, which a snapshot does not preserve.
    fn comparable(mut image: MetadataImage) -> MetadataImage {
        for broker in image.brokers.values_mut() {
            broker.registration_offset = 0;
        }
        image
    }

    proptest! {
            #[test]
            fn q_17_a_snapshot_and_the_rest_of_the_log_are_the_whole_log(
                choices in prop::collection::vec(any::<(u8, u8, u8)>(), 1..120),
                split in any::<prop::sample::Index>(),
            ) {
                let records = history(&choices);
    let mut whole = MetadataImage::default();
                fold(&mut whole, 0, &records);
                let split = split.index(records.len()) + 1;
                let mut first = MetadataImage::default();
                fold(&mut first, 0, &records[..split]);
                let snapshot = first.to_snapshot();
                prop_assert_eq!(snapshot.digest(), first.digest());
                let mut image = MetadataImage::from_snapshot(&snapshot).unwrap();
                prop_assert_eq!(comparable(image.clone()), comparable(first));
                fold(&mut image, split, &records[split..]);
                prop_assert_eq!(image.digest(), whole.digest());
                prop_assert_eq!(comparable(image), comparable(whole));
            }

            #[test]
            fn a_delta_between_two_states_names_what_the_records_touched(
                choices in prop::collection::vec(any::<(u8, u8, u8)>(), 1..120),
                split in any::<prop::sample::Index>(),
            ) {
                let records = history(&choices);
                let split = split.index(records.len());
                let mut before = MetadataImage::default();
                fold(&mut before, 0, &records[..split]);
                let mut after = before.clone();
    let mut noted = MetadataDelta::default();
                for (offset, record) in (split as Offset..).zip(&records[split..]) {
                    after.apply(offset, record, &mut noted);
                }
                let between = MetadataDelta::between(&before, &after);
                prop_assert!(between.changed_partitions.is_subset(&noted.changed_partitions));
                prop_assert!(between.changed_brokers.is_subset(&noted.changed_brokers));
                for (topic, number, registration) in after.partitions() {
                    let is_same = before.partition(&topic.id, number) == Some(registration);
                    prop_assert_eq!(between.changed_partitions.contains(&(topic.id, number)), !is_same);
                }
                let deleted: Vec<_> = noted.deleted_topics.iter().filter(|(id, _)| {
                    before.topics.contains_key(id) && !after.topics.contains_key(id)
                }).map(|(id, _)| *id).collect();
                for (id, _) in &between.deleted_topics {
                    prop_assert!(deleted.contains(id));
                }
                prop_assert_eq!(MetadataDelta::between(&after, &after), MetadataDelta::default());
            }
        }

    #[test]
    fn different_states_have_different_digests() {
        let digest = |records: Vec<MetadataRecord>| {
            let mut image = MetadataImage::default();
            fold(&mut image, 0, &records);
            image.digest()
        };
        let feature = |level| FeatureLevelRecord { name: "f".into(), level }.into();
        let topic = TopicRecord { name: Arc::<str>::from("t").to_string(), topic_id: Uuid::from_u128(1) };
        let all =
            [digest(vec![]), digest(vec![feature(1)]), digest(vec![feature(2)]), digest(vec![topic.into()])];
        assert!(all.iter().enumerate().all(|(i, a)| all[..i].iter().all(|b| a != b)), "{all:?}");
        assert_eq!(digest(vec![feature(1), feature(2)]), digest(vec![feature(2)]));
    }
}
