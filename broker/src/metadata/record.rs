//! All metadata record types and their fields, in wire order.

use bytes::Bytes;

use super::client_quotas::{QuotaEntity, QuotaKey, QuotaLimit};
use super::frame::{FRAME_VERSION, RecordError, metadata_records};
use super::migration::ZkMigrationState;
use super::registration::{Endpoint, LeaderRecoveryState, SupportedLevels};
use crate::collections::VecMap;
use crate::ids::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, ProducerId, TopicId, Uuid};

metadata_records! {
    /// A broker registered (KIP-631, KIP-858).
    RegisterBroker = 0, version 3 => RegisterBrokerRecord {
        /// `node.id`.
        broker_id: NodeId,
        /// Whether the broker is still in ZooKeeper mode (KIP-866).
        is_migrating_zk_broker: bool,
        /// The id of the broker process that registers.
        incarnation_id: Uuid,
        /// The broker epoch assigned by the controller.
        broker_epoch: BrokerEpoch,
        /// The broker's listeners.
        endpoints: Vec<Endpoint>,
        /// The feature levels that the broker supports.
        features: VecMap<String, SupportedLevels>,
        /// `broker.rack`.
        rack: Option<String>,
        /// Whether the broker is fenced. Always true for a new incarnation.
        fenced: bool,
        /// Whether the broker is shutting down. True only if a registration is amended during a controlled
        /// shutdown.
        in_controlled_shutdown: bool,
    } tagged {
        /// The ids of the broker's log directories.
        0 => log_dirs: Vec<Uuid>,
        /// The cordoned log directories, which get no new logs (KIP-1066).
        1 => cordoned_log_dirs: Vec<Uuid>,
    };

    /// A broker was permanently removed from the cluster.
    UnregisterBroker = 1, version 0 => UnregisterBrokerRecord {
        /// The id of the removed broker.
        broker_id: NodeId,
        /// The removed broker's epoch.
        broker_epoch: BrokerEpoch,
    };

    /// A topic was created.
    Topic = 2, version 0 => TopicRecord {
        /// The topic's name.
        name: String,
        /// The topic id, which changes when the topic is re-created (KIP-516).
        topic_id: TopicId,
    };

    /// A partition was created.
    Partition = 3, version 2 => PartitionRecord {
        /// The partition's number.
        partition: i32,
        /// The id of the partition's topic.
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
        /// The leader epoch.
        leader_epoch: LeaderEpoch,
        /// The partition epoch, which is the version of the partition's state.
        partition_epoch: PartitionEpoch,
        /// The log directory of each replica (KIP-858). Empty if none is assigned yet.
        directories: Vec<Uuid>,
    } tagged {
        /// Whether the leader is still recovering from an unclean election.
        0 => leader_recovery_state: LeaderRecoveryState,
        /// Eligible leader replicas (KIP-966).
        1 => elr: Vec<NodeId>,
        /// The last known leader, set while the partition has no leader (KIP-966).
        2 => last_known_elr: Vec<NodeId>,
    };

    /// A dynamic config was set or removed.
    Config = 4, version 0 => ConfigRecord {
        /// The type of the resource that the config belongs to.
        resource_type: ResourceType,
        /// The topic's name or the broker's id.
        resource_name: String,
        /// The config's name.
        name: String,
        /// The new value, or `None` to remove the config.
        value: Option<String>,
    };

    /// A partition's state changed. Fields that are `None` are unchanged.
    PartitionChange = 5, version 2 => PartitionChangeRecord {
        /// The partition's number.
        partition: i32,
        /// The id of the partition's topic.
        topic_id: TopicId,
    } tagged {
        /// The new ISR.
        0 => isr: Option<Vec<NodeId>>,
        /// The new leader, or `Some(None)` for no leader. Setting this field bumps the leader epoch.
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

    /// A topic was deleted, with its partitions and configs.
    RemoveTopic = 9, version 0 => RemoveTopicRecord {
        /// The id of the deleted topic.
        topic_id: TopicId,
    };

    /// A user's SCRAM credential was created or replaced (KIP-554).
    UserScramCredential = 11, version 0 => UserScramCredentialRecord {
        /// The user's name.
        name: String,
        /// Kafka's code of the mechanism: 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
        mechanism: i8,
        /// The salt of the password.
        salt: Bytes,
        /// The key with which the broker verifies the client's proof (RFC 5802).
        stored_key: Bytes,
        /// The key with which the broker signs its last message (RFC 5802).
        server_key: Bytes,
        /// The number of iterations with which the password was hashed.
        iterations: i32,
    };

    /// A feature's finalized level (KIP-584).
    FeatureLevel = 12, version 0 => FeatureLevelRecord {
        /// The feature's name.
        name: String,
        /// The finalized level. Level 0 disables the feature.
        level: i16,
    };

    /// A client quota was set or removed (KIP-546).
    ClientQuota = 14, version 0 => ClientQuotaRecord {
        /// The entity that the quota applies to.
        entity: QuotaEntity,
        /// The type of the quota.
        key: QuotaKey,
        /// The new limit, or none to remove the quota.
        value: QuotaLimit,
    };

    /// A block of producer ids was allocated (KIP-730).
    ProducerIds = 15, version 0 => ProducerIdsRecord {
        /// The broker that received the block.
        broker_id: NodeId,
        /// The epoch of the broker that received the block.
        broker_epoch: BrokerEpoch,
        /// The first id after the block: where the next block begins.
        next_producer_id: ProducerId,
    };

    /// A broker was fenced or unfenced, began its controlled shutdown, or reported a log directory change.
    /// Kafka 4 writes this instead of Fence/UnfenceBrokerRecord.
    BrokerRegistrationChange = 17, version 2 => BrokerRegistrationChangeRecord {
        /// The broker whose registration changes.
        broker_id: NodeId,
        /// The broker's epoch.
        broker_epoch: BrokerEpoch,
    } tagged {
        /// Whether the broker is fenced (`true`) or unfenced (`false`). `None` means unchanged.
        0 => fenced: Option<bool>,
        /// Whether the broker begins its controlled shutdown. Only a new registration clears this state.
        1 => in_controlled_shutdown: bool,
        /// The log directories that are now available, if that changed.
        2 => log_dirs: Vec<Uuid>,
        /// The cordoned log directories, which get no new logs, if they changed (KIP-1066).
        3 => cordoned_log_dirs: Option<Vec<Uuid>>,
    };

    /// An ACL was created (KIP-801).
    AccessControlEntry = 18, version 0 => AccessControlEntryRecord {
        /// The id by which the ACL is removed.
        id: Uuid,
        /// Kafka's code of the resource type.
        resource_type: i8,
        /// The resource's name, a prefix of it, or `*`.
        resource_name: String,
        /// Kafka's code of the pattern type: literal or prefixed.
        pattern_type: i8,
        /// The principal, such as `User:alice` or `User:*`.
        principal: String,
        /// The client's IP address, a CIDR range, or `*`.
        host: String,
        /// Kafka's code of the operation.
        operation: i8,
        /// Kafka's code of the permission type: allow or deny.
        permission_type: i8,
    };

    /// An ACL was deleted.
    RemoveAccessControlEntry = 19, version 0 => RemoveAccessControlEntryRecord {
        /// The id of the ACL.
        id: Uuid,
    };

    /// A record with no effect, written periodically to keep the log advancing (KIP-835).
    NoOp = 20, version 0 => NoOpRecord {};

    /// The migration from ZooKeeper has reached another state (KIP-866).
    ZkMigration = 21, version 0 => ZkMigrationStateRecord {
        /// The new state.
        state: ZkMigrationState,
    };

    /// A user's SCRAM credential was deleted.
    RemoveUserScramCredential = 22, version 0 => RemoveUserScramCredentialRecord {
        /// The user's name.
        name: String,
        /// Kafka's code of the mechanism.
        mechanism: i8,
    };
}

/// The type of resource that a config belongs to (`ConfigResource.Type`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ResourceType {
    /// A topic.
    Topic = 2,
    /// A broker, or all brokers if the resource name is empty.
    Broker = 4,
    /// The log levels of a broker (KIP-412).
    ///
    /// Differs from Kafka: broker loggers cannot be described or altered. `RUST_LOG` controls logging.
    BrokerLogger = 8,
    /// A client metrics subscription (KIP-714). No metrics are collected, as in Kafka without a telemetry
    /// plugin.
    ClientMetrics = 16,
    /// A group (KIP-848).
    Group = 32,
}

impl ResourceType {
    /// All resource types.
    pub const ALL: [Self; 5] =
        [Self::Topic, Self::Broker, Self::BrokerLogger, Self::ClientMetrics, Self::Group];

    /// Returns Kafka's numeric id of the resource type.
    pub fn code(self) -> i8 {
        self as i8
    }

    /// Returns the type's name as used in messages and in
    /// [`ConfigDef::scope`](crate::config::ConfigDef::scope).
    pub fn name(self) -> &'static str {
        match self {
            Self::Topic => "topic",
            Self::Broker => "broker",
            Self::BrokerLogger => "broker-logger",
            Self::ClientMetrics => "client-metrics",
            Self::Group => "group",
        }
    }

    /// Returns the resource type with Kafka's numeric id `code`, or `None` if it is not supported.
    pub fn from_code(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|t| t.code() == code)
    }
}

impl ConfigRecord {
    /// Creates a record that sets or removes a topic config.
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
    /// Creates a change record for the partition with no fields set.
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

    /// Returns whether no field is set, so that the record would only bump the partition epoch.
    pub fn is_noop(&self) -> bool {
        *self == PartitionChangeRecord::new(self.topic_id, self.partition)
    }
}

impl BrokerRegistrationChangeRecord {
    /// Creates a change record for the broker with no fields set.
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

    /// Creates a record that fences or unfences the broker.
    pub fn fenced(broker_id: NodeId, broker_epoch: BrokerEpoch, fenced: bool) -> Self {
        Self { fenced: Some(fenced), ..Self::new(broker_id, broker_epoch) }
    }

    /// Creates a record that puts the broker into controlled shutdown.
    pub fn controlled_shutdown(broker_id: NodeId, broker_epoch: BrokerEpoch) -> Self {
        Self { in_controlled_shutdown: true, ..Self::new(broker_id, broker_epoch) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn undecodable_records_have_specific_errors() {
        let decode = |bytes: &'static [u8]| MetadataRecord::decode(Bytes::from_static(bytes));
        assert_eq!(decode(&[0, 20, 0, 0]), Err(RecordError::UnknownFrame(0)));
        assert_eq!(decode(&[1, 99, 0, 0]), Err(RecordError::UnknownRecord(99)));
        assert_eq!(decode(&[1, 20, 1, 0]), Err(RecordError::UnknownVersion { api_key: 20, version: 1 }));
        assert_eq!(decode(&[1, 20, 0, 0, 7]), Err(RecordError::Malformed("bytes after the record")));
    }
}
