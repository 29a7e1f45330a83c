//! One sample record of each type and shape.

use std::sync::Arc;

use bytes::Bytes;
use kafkasim_broker::group::consumer::{
    Assignment, ClassicMetadata, ConsumerRecord, CurrentAssignment, GroupEpoch, MemberState, ResolvedRegex,
    Subscription, TargetEpoch,
};
use kafkasim_broker::group::{CommittedOffset, GroupRecord, StoredGroup, StoredMember};
use kafkasim_broker::ids::{NodeId, TopicPartition, Uuid};
use kafkasim_broker::metadata::*;
use kafkasim_broker::testing::{TransactionMetadata, TransactionRecord};

const TOPIC: Uuid = Uuid::from_u128(0x0102_0304_0506_0708_090a_0b0c_0d0e_0f10);

pub fn metadata() -> Vec<MetadataRecord> {
    let entity =
        QuotaEntity { user: QuotaName::Default, client_id: QuotaName::Named("p".into()), ip: QuotaName::Any };
    let endpoint = Endpoint { name: "CLIENT".into(), host: "b3".into(), port: 60_000, security_protocol: 0 };
    let broker = RegisterBrokerRecord {
        is_migrating_zk_broker: false,
        cordoned_log_dirs: vec![],
        broker_id: NodeId(3),
        incarnation_id: Uuid::from_u128(5),
        broker_epoch: 77,
        endpoints: vec![endpoint],
        features: [("metadata.version".to_string(), SupportedLevels { min: 7, max: 25 })]
            .into_iter()
            .collect(),
        rack: Some("r1".into()),
        fenced: true,
        in_controlled_shutdown: false,
        log_dirs: vec![Uuid::from_u128(9)],
    };
    let partition = PartitionRecord {
        directories: vec![],
        partition: 1,
        topic_id: TOPIC,
        replicas: vec![NodeId(1), NodeId(2)],
        isr: vec![NodeId(2)],
        leader: None,
        leader_epoch: 3,
        partition_epoch: 4,
        leader_recovery_state: LeaderRecoveryState::Recovering,
        adding: vec![NodeId(5)],
        removing: vec![NodeId(6), NodeId(7)],
        elr: vec![NodeId(1)],
        last_known_elr: vec![NodeId(2)],
    };
    let change = PartitionChangeRecord {
        isr: Some(vec![NodeId(2)]),
        leader: Some(None),
        replicas: Some(vec![NodeId(2), NodeId(3)]),
        removing: Some(vec![]),
        adding: Some(vec![NodeId(3)]),
        leader_recovery_state: Some(LeaderRecoveryState::Recovered),
        elr: Some(vec![]),
        last_known_elr: Some(vec![NodeId(1)]),
        ..PartitionChangeRecord::new(TOPIC, 1)
    };
    vec![
        RegisterBrokerRecord { rack: None, log_dirs: vec![], fenced: false, ..broker.clone() }.into(),
        broker.into(),
        UnregisterBrokerRecord { broker_id: NodeId(3), broker_epoch: 77 }.into(),
        TopicRecord { name: "orders".into(), topic_id: TOPIC }.into(),
        PartitionRecord {
            leader: Some(NodeId(2)),
            leader_recovery_state: LeaderRecoveryState::Recovered,
            elr: vec![],
            last_known_elr: vec![],
            ..partition.clone()
        }
        .into(),
        partition.into(),
        ConfigRecord::topic("orders", "min.insync.replicas", Some("2")).into(),
        ConfigRecord {
            resource_type: ResourceType::Broker,
            resource_name: String::new(),
            name: "log.roll.ms".into(),
            value: None,
        }
        .into(),
        PartitionChangeRecord::new(TOPIC, 1).into(),
        PartitionChangeRecord { leader: Some(Some(NodeId(4))), ..PartitionChangeRecord::new(TOPIC, 1) }
            .into(),
        change.into(),
        RemoveTopicRecord { topic_id: TOPIC }.into(),
        FeatureLevelRecord { name: "metadata.version".into(), level: 25 }.into(),
        ClientQuotaRecord {
            entity: entity.clone(),
            key: QuotaKey::ProducerByteRate,
            value: QuotaLimit(Some(Quota::of(1024.0))),
        }
        .into(),
        ClientQuotaRecord { entity, key: QuotaKey::ConsumerByteRate, value: QuotaLimit(None) }.into(),
        ProducerIdsRecord { broker_id: NodeId(1), broker_epoch: 6, next_producer_id: 3000 }.into(),
        BrokerRegistrationChangeRecord::fenced(NodeId(1), 6, true).into(),
        BrokerRegistrationChangeRecord::fenced(NodeId(1), 6, false).into(),
        BrokerRegistrationChangeRecord {
            log_dirs: vec![Uuid::from_u128(9)],
            ..BrokerRegistrationChangeRecord::controlled_shutdown(NodeId(1), 6)
        }
        .into(),
        NoOpRecord {}.into(),
    ]
}

pub fn groups() -> Vec<GroupRecord> {
    let group: Arc<str> = "g".into();
    let offset = |value| GroupRecord::Offset { group: group.clone(), topic: "t".into(), partition: 3, value };
    let committed =
        CommittedOffset { offset: 5, leader_epoch: -1, metadata: "ü".into(), commit_timestamp_ms: 9 };
    let whole = |value| GroupRecord::Group { group: group.clone(), value };
    let member = |id: &str, instance: Option<&str>| StoredMember {
        member_id: id.into(),
        instance_id: instance.map(Arc::from),
        client_id: "c".into(),
        rebalance_timeout_ms: 300_000,
        session_timeout_ms: 45_000,
        subscription: Bytes::from_static(b"sub"),
        assignment: Bytes::new(),
    };
    let stored = StoredGroup {
        protocol_type: "consumer".into(),
        generation: 7,
        protocol: Some("range".into()),
        leader: None,
        state_timestamp_ms: 12,
        members: vec![member("a", None), member("b", Some("i-1"))],
    };
    let classic = [offset(Some(committed)), offset(None), whole(Some(stored)), whole(None)];
    let modern = consumers().into_iter();
    let modern = modern.map(|record| GroupRecord::Consumer { group: group.clone(), record });
    classic.into_iter().chain(modern).collect()
}

fn consumers() -> Vec<ConsumerRecord> {
    let member: Arc<str> = "m".into();
    let assigned: Assignment =
        [(Uuid::from_u128(1), 0), (Uuid::from_u128(1), 300), (Uuid::from_u128(2), 7)].into();
    let current = CurrentAssignment {
        epoch: 4,
        previous_epoch: 3,
        state: MemberState::Unrevoked,
        assigned: assigned.clone(),
        revoking: [(Uuid::from_u128(3), 1)].into(),
        ..Default::default()
    }
    .with_assignment_epochs(&Default::default(), 2);
    let subscription = Subscription {
        instance_id: Some("i".into()),
        rack_id: None,
        client_id: "c".into(),
        topics: ["a".into(), "b".into()].into(),
        regex: "x.*".into(),
        rebalance_timeout_ms: 300_000,
        assignor: Some("range".into()),
        classic: None,
    };
    let protocols =
        vec![("range".into(), Bytes::from_static(b"what it says")), ("sticky".into(), Bytes::new())];
    let classic = Some(ClassicMetadata { session_timeout_ms: 10_000, protocols });
    let resolved = ResolvedRegex { topics: ["xy".into()].into(), version: 9, timestamp_ms: 8 };
    vec![
        ConsumerRecord::Group { value: Some(GroupEpoch { epoch: 5, metadata_hash: 0 }) },
        ConsumerRecord::Group { value: Some(GroupEpoch { epoch: 5, metadata_hash: -3 }) },
        ConsumerRecord::Group { value: None },
        ConsumerRecord::Member {
            member: member.clone(),
            value: Some(Subscription { classic, ..subscription.clone() }),
        },
        ConsumerRecord::Member { member: member.clone(), value: Some(subscription) },
        ConsumerRecord::TargetEpoch { value: Some(TargetEpoch { epoch: 5, timestamp_ms: 0 }) },
        ConsumerRecord::Target { member: member.clone(), value: Some(assigned) },
        ConsumerRecord::Current { member: member.clone(), value: Some(current) },
        ConsumerRecord::Current { member, value: None },
        ConsumerRecord::Regex { regex: "x.*".into(), value: Some(resolved) },
    ]
}

pub fn transactions() -> Vec<TransactionRecord> {
    let new = TransactionMetadata::new(9, 60_000, 5);
    let partitions = [("a", 2), ("a", 0), ("ü", 1)].map(|(topic, n)| TopicPartition::new(topic, n));
    let ongoing = new.with_partitions(new.producer, &partitions.into_iter().collect(), 7).unwrap().unwrap();
    let ended = ongoing.prepare_end(new.producer, true, 8).unwrap().unwrap();
    let values = [new, ongoing, ended.clone(), ended.prepare_complete(9)].map(|value| Some(Arc::new(value)));
    values.into_iter().chain([None]).map(|value| TransactionRecord { id: "t".into(), value }).collect()
}
