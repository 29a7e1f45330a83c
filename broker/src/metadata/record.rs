//! Every metadata record: what it says, and in which order.

use super::client_quotas::{QuotaEntity, QuotaKey, QuotaLimit};
use super::frame::{FRAME_VERSION, RecordError, metadata_records};
use super::registration::{Endpoint, LeaderRecoveryState, SupportedLevels};
use crate::collections::VecMap;
use crate::ids::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, ProducerId, TopicId, Uuid};

metadata_records! {
    /// A broker registered (KIP-631, KIP-858).
    RegisterBroker = 0, version 3 => RegisterBrokerRecord {
        /// `node.id`.
        broker_id: NodeId,
        [is_migrating_zk_broker: bool = |_| false],
        /// The registering process.
        incarnation_id: Uuid,
        /// Given by the controller.
        broker_epoch: BrokerEpoch,
        /// Its listeners.
        endpoints: Vec<Endpoint>,
        /// What it supports.
        features: VecMap<String, SupportedLevels>,
        /// `broker.rack`.
        rack: Option<String>,
        /// True for a new incarnation.
        fenced: bool,
        /// True only when a registration is amended during a controlled shutdown.
        in_controlled_shutdown: bool,
    } tagged {
        /// Ids of its log directories.
        0 => log_dirs: Vec<Uuid>,
        /// Those that get no new logs (KIP-1066).
        1 => cordoned_log_dirs: Vec<Uuid>,
    };

    /// A broker is gone for good.
    UnregisterBroker = 1, version 0 => UnregisterBrokerRecord {
        /// Who is gone.
        broker_id: NodeId,
        /// Its epoch.
        broker_epoch: BrokerEpoch,
    };

    /// A topic exists.
    Topic = 2, version 0 => TopicRecord {
        /// The topic's name.
        name: String,
        /// This incarnation of it (KIP-516).
        topic_id: TopicId,
    };

    /// A partition exists.
    Partition = 3, version 2 => PartitionRecord {
        /// The partition's number.
        partition: i32,
        /// Its topic.
        topic_id: TopicId,
        /// Assigned replicas, the preferred leader first.
        replicas: Vec<NodeId>,
        /// In-sync replicas.
        isr: Vec<NodeId>,
        /// Replicas that a reassignment removes.
        removing: Vec<NodeId>,
        /// Replicas that a reassignment adds.
        adding: Vec<NodeId>,
        /// The leader, if there is one.
        leader: Option<NodeId>,
        /// Its epoch.
        leader_epoch: LeaderEpoch,
        /// The registration's version.
        partition_epoch: PartitionEpoch,
        /// The log directory of each replica (KIP-858); empty: none is assigned yet.
        directories: Vec<Uuid>,
    } tagged {
        /// Whether the leader recovers from an unclean election.
        0 => leader_recovery_state: LeaderRecoveryState,
        /// Eligible leader replicas (KIP-966).
        1 => elr: Vec<NodeId>,
        /// The last known leader, while there is none (KIP-966).
        2 => last_known_elr: Vec<NodeId>,
    };

    /// A config value was set or taken away.
    Config = 4, version 0 => ConfigRecord {
        /// What it is set on.
        resource_type: ResourceType,
        /// The topic's name or the broker's id.
        resource_name: String,
        /// The config's name.
        name: String,
        /// Its value; `None` takes it away.
        value: Option<String>,
    };

    /// A partition changed. `None` means: as before.
    PartitionChange = 5, version 2 => PartitionChangeRecord {
        /// The partition's number.
        partition: i32,
        /// Its topic.
        topic_id: TopicId,
    } tagged {
        /// The new ISR.
        0 => isr: Option<Vec<NodeId>>,
        /// The new leader; `Some(None)`: there is no leader any more. Naming a leader raises the leader epoch.
        1 => leader: Option<Option<NodeId>>,
        /// The new assignment.
        2 => replicas: Option<Vec<NodeId>>,
        /// The replicas that a reassignment removes.
        3 => removing: Option<Vec<NodeId>>,
        /// The replicas that a reassignment adds.
        4 => adding: Option<Vec<NodeId>>,
        /// The new recovery state.
        5 => leader_recovery_state: Option<LeaderRecoveryState>,
        /// The new eligible leader replicas (KIP-966).
        6 => elr: Option<Vec<NodeId>>,
        /// The new last known leader (KIP-966).
        7 => last_known_elr: Option<Vec<NodeId>>,
        /// The new log directory of each replica (KIP-858).
        8 => directories: Option<Vec<Uuid>>,
    };

    /// A topic, its partitions and its configs are gone.
    RemoveTopic = 9, version 0 => RemoveTopicRecord {
        /// Which topic.
        topic_id: TopicId,
    };

    /// A feature's finalized level (KIP-584).
    FeatureLevel = 12, version 0 => FeatureLevelRecord {
        /// The feature's name.
        name: String,
        /// The finalized level; 0 takes the feature away.
        level: i16,
    };

    /// A client's quota was set or taken away (KIP-546).
    ClientQuota = 14, version 0 => ClientQuotaRecord {
        /// For whom.
        entity: QuotaEntity,
        /// What is limited.
        key: QuotaKey,
        /// The limit.
        value: QuotaLimit,
    };

    /// A block of producer ids was handed out (KIP-730).
    ProducerIds = 15, version 0 => ProducerIdsRecord {
        /// Who got the block.
        broker_id: NodeId,
        /// Its epoch.
        broker_epoch: BrokerEpoch,
        /// The first id after the block: where the next block begins.
        next_producer_id: ProducerId,
    };

    /// A broker was fenced, unfenced or began its controlled shutdown: what Kafka 4 writes instead of
    /// Fence/UnfenceBrokerRecord.
    BrokerRegistrationChange = 17, version 2 => BrokerRegistrationChangeRecord {
        /// Whose registration changes.
        broker_id: NodeId,
        /// Its epoch.
        broker_epoch: BrokerEpoch,
    } tagged {
        /// Fenced (`true`), unfenced (`false`) or as before.
        0 => fenced: Option<bool>,
        /// It begins its controlled shutdown. There is no way back but a new registration.
        1 => in_controlled_shutdown: bool,
        /// The log directories that are now available, if that changed.
        2 => log_dirs: Vec<Uuid>,
        /// Those that get no new logs, if that changed (KIP-1066).
        3 => cordoned_log_dirs: Option<Vec<Uuid>>,
    };

    /// Nothing; keeps the log moving (KIP-835).
    NoOp = 20, version 0 => NoOpRecord {};
}

/// What kind of resource a config belongs to (`ConfigResource.Type`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ResourceType {
    /// A topic.
    Topic = 2,
    /// A broker, or with an empty name all of them.
    Broker = 4,
    /// The log levels of a broker (KIP-412).
    ///
    /// Differs from Kafka: a broker has no loggers; `RUST_LOG` says what it logs.
    BrokerLogger = 8,
    /// A subscription to the metrics of clients (KIP-714). As in a Kafka without a plugin that takes them, none are collected.
    ClientMetrics = 16,
    /// A group (KIP-848).
    Group = 32,
}

impl ResourceType {
    /// Every type.
    pub const ALL: [Self; 5] =
        [Self::Topic, Self::Broker, Self::BrokerLogger, Self::ClientMetrics, Self::Group];

    /// Kafka's number.
    pub fn code(self) -> i8 {
        self as i8
    }

    /// Its name in messages and in [`ConfigDef::whose`](crate::config::ConfigDef::whose).
    pub fn word(self) -> &'static str {
        match self {
            Self::Topic => "topic",
            Self::Broker => "broker",
            Self::BrokerLogger => "broker-logger",
            Self::ClientMetrics => "client-metrics",
            Self::Group => "group",
        }
    }

    /// The type behind Kafka's number; `None` for types that do not exist here.
    pub fn of_code(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|t| t.code() == code)
    }
}

impl ConfigRecord {
    /// A topic's own value.
    pub fn topic(topic: &str, name: &str, value: Option<&str>) -> Self {
        ConfigRecord {
            resource_type: ResourceType::Topic,
            resource_name: topic.into(),
            name: name.into(),
            value: value.map(Into::into),
        }
    }
}

impl PartitionChangeRecord {
    /// A change that changes nothing yet.
    pub fn new(topic_id: TopicId, partition: i32) -> Self {
        PartitionChangeRecord {
            partition,
            topic_id,
            isr: None,
            leader: None,
            replicas: None,
            removing: None,
            adding: None,
            leader_recovery_state: None,
            elr: None,
            last_known_elr: None,
            directories: None,
        }
    }

    /// Would it only raise the partition epoch?
    pub fn is_noop(&self) -> bool {
        *self == PartitionChangeRecord::new(self.topic_id, self.partition)
    }
}

impl BrokerRegistrationChangeRecord {
    /// A change that changes nothing yet.
    pub fn new(broker_id: NodeId, broker_epoch: BrokerEpoch) -> Self {
        Self {
            broker_id,
            broker_epoch,
            fenced: None,
            in_controlled_shutdown: false,
            log_dirs: Vec::new(),
            cordoned_log_dirs: None,
        }
    }

    /// The broker is fenced or unfenced.
    pub fn fenced(broker_id: NodeId, broker_epoch: BrokerEpoch, fenced: bool) -> Self {
        Self { fenced: Some(fenced), ..Self::new(broker_id, broker_epoch) }
    }

    /// The broker begins its controlled shutdown.
    pub fn controlled_shutdown(broker_id: NodeId, broker_epoch: BrokerEpoch) -> Self {
        Self { in_controlled_shutdown: true, ..Self::new(broker_id, broker_epoch) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    #[test]
    fn what_is_unknown_has_a_name() {
        let decode = |bytes: &'static [u8]| MetadataRecord::decode(Bytes::from_static(bytes));
        assert_eq!(decode(&[0, 20, 0, 0]), Err(RecordError::UnknownFrame(0)));
        assert_eq!(decode(&[1, 99, 0, 0]), Err(RecordError::UnknownRecord(99)));
        assert_eq!(decode(&[1, 20, 1, 0]), Err(RecordError::UnknownVersion { api_key: 20, version: 1 }));
        assert_eq!(decode(&[1, 20, 0, 0, 7]), Err(RecordError::Malformed("bytes after the record")));
    }
}
