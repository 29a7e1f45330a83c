//! The paths and contents of Kafka's znodes (`ZkData`). Contents are JSON, except for `/controller_epoch`.
//!
//! Differs from Kafka: znodes omit timestamps, JMX ports and features, and a topic id is written in the
//! hyphenated form instead of Base64.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::ids::{LeaderEpoch, NodeId, Offset, ProducerId, TopicId, TopicPartition};
use crate::metadata::Endpoint;

/// The znode with the [`ClusterId`], created by the first broker.
pub const CLUSTER_ID: &str = "/cluster/id";
/// The parent of the ephemeral [`BrokerInfo`] znodes.
pub const BROKER_IDS: &str = "/brokers/ids";
/// The parent of the [`TopicAssignment`] znodes.
pub const TOPICS: &str = "/brokers/topics";
/// The ephemeral znode with the [`ControllerInfo`].
pub const CONTROLLER: &str = "/controller";
/// The znode with the controller epoch as a decimal number. Its version fences the writes of old controllers.
pub const CONTROLLER_EPOCH: &str = "/controller_epoch";
/// The parent of the [`EntityConfig`] znodes, which are at `/config/TYPE/NAME`.
pub const CONFIG: &str = "/config";
/// The parent of the sequential [`ConfigChange`] znodes.
pub const CONFIG_CHANGES: &str = "/config/changes";
/// The prefix of the sequential [`ConfigChange`] znodes.
pub const CONFIG_CHANGE: &str = "/config/changes/config_change_";
/// The parent of the empty znodes that mark topics for deletion.
pub const DELETE_TOPICS: &str = "/admin/delete_topics";
/// The znode with the last [`ProducerIdBlock`]. It is empty before the first one.
pub const PRODUCER_ID_BLOCK: &str = "/latest_producer_id_block";
/// The parent of the sequential [`LogDirEvent`] znodes.
pub const LOG_DIR_EVENTS: &str = "/log_dir_event_notification";
/// The znode with the [`MigrationProgress`] (KIP-866).
pub const MIGRATION: &str = "/migration";

/// The persistent znodes that every broker creates at startup, if they are missing.
pub const TOP_LEVEL: [&str; 8] = [
    BROKER_IDS,
    TOPICS,
    CONFIG_CHANGES,
    DELETE_TOPICS,
    PRODUCER_ID_BLOCK,
    LOG_DIR_EVENTS,
    "/config/topics",
    "/config/brokers",
];

/// The leader id of a partition without a leader.
pub const NO_LEADER: NodeId = NodeId(-1);

/// Returns the path of a broker's [`BrokerInfo`].
pub fn broker(id: NodeId) -> String {
    format!("{BROKER_IDS}/{id}")
}

/// Returns the path of a topic's [`TopicAssignment`].
pub fn topic(name: &str) -> String {
    format!("{TOPICS}/{name}")
}

/// Returns the path of the parent of a topic's partitions.
pub fn partitions(name: &str) -> String {
    format!("{TOPICS}/{name}/partitions")
}

/// Returns the path of the parent of a partition's state.
pub fn partition(id: &TopicPartition) -> String {
    format!("{}/{}", partitions(&id.topic), id.partition)
}

/// Returns the path of a [`PartitionState`], whose version is the partition epoch.
pub fn partition_state(id: &TopicPartition) -> String {
    format!("{}/state", partition(id))
}

/// Returns the path of a topic's [`EntityConfig`].
pub fn topic_config(name: &str) -> String {
    format!("{CONFIG}/topics/{name}")
}

/// Returns the path of a topic's deletion marker.
pub fn delete_topic(name: &str) -> String {
    format!("{DELETE_TOPICS}/{name}")
}

/// Encodes the content of a znode.
pub fn encode(content: &impl Serialize) -> Bytes {
    // None of these types has a value that JSON cannot represent.
    serde_json::to_vec(content).unwrap_or_default().into()
}

/// Decodes the content of a znode. Returns `None` if it is empty or malformed.
pub fn decode<T: DeserializeOwned>(data: &[u8]) -> Option<T> {
    serde_json::from_slice(data).ok()
}

/// The content of `/cluster/id`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterId {
    /// The cluster id.
    pub id: String,
}

/// A broker's registration. The zxid that created its znode is the broker epoch (KIP-380).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerInfo {
    /// The listeners, each as `NAME://HOST:PORT`.
    pub endpoints: Vec<String>,
    /// `broker.rack`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
}

impl BrokerInfo {
    /// Creates a registration with these listeners.
    pub fn new(endpoints: &[Endpoint], rack: Option<String>) -> BrokerInfo {
        let text = |endpoint: &Endpoint| format!("{}://{}:{}", endpoint.name, endpoint.host, endpoint.port);
        BrokerInfo { endpoints: endpoints.iter().map(text).collect(), rack }
    }

    /// Returns the listeners that are well-formed.
    pub fn listeners(&self) -> Vec<Endpoint> {
        let parse = |text: &String| {
            let (name, address) = text.split_once("://")?;
            let (host, port) = address.rsplit_once(':')?;
            let port = port.parse().ok()?;
            Some(Endpoint { name: name.to_owned(), host: host.into(), port, security_protocol: 0 })
        };
        self.endpoints.iter().filter_map(parse).collect()
    }
}

/// The content of `/controller`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ControllerInfo {
    /// The controller's node id.
    pub brokerid: NodeId,
    /// The quorum epoch of a KRaft controller (KIP-866), or -1.
    #[serde(rename = "kraftControllerEpoch")]
    pub kraft_controller_epoch: i32,
}

/// A topic's id and replica assignment. Each map is keyed by partition number.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicAssignment {
    /// The topic id (KIP-516).
    #[serde(with = "as_text")]
    pub topic_id: TopicId,
    /// The replicas, the preferred leader first.
    pub partitions: BTreeMap<i32, Vec<NodeId>>,
    /// The replicas that a reassignment adds (KIP-455).
    pub adding_replicas: BTreeMap<i32, Vec<NodeId>>,
    /// The replicas that a reassignment removes (KIP-455).
    pub removing_replicas: BTreeMap<i32, Vec<NodeId>>,
}

impl TopicAssignment {
    /// Returns the replicas of a partition, and those of them that a reassignment adds and removes.
    pub fn replicas(&self, number: i32) -> [Vec<NodeId>; 3] {
        [&self.partitions, &self.adding_replicas, &self.removing_replicas]
            .map(|lists| lists.get(&number).cloned().unwrap_or_default())
    }
}

/// A partition's leader and ISR.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PartitionState {
    /// The leader, or [`NO_LEADER`].
    pub leader: NodeId,
    /// The leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The in-sync replicas. The last one stays even if it is down.
    pub isr: Vec<NodeId>,
    /// The epoch of the controller that wrote this state.
    pub controller_epoch: i32,
    /// 1 while the leader recovers from an unclean election (KIP-704), otherwise 0.
    #[serde(default)]
    pub leader_recovery_state: i8,
}

/// The dynamic configs of a topic or broker, or the quotas of a user or client.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntityConfig {
    /// The values by config name.
    pub config: BTreeMap<String, String>,
}

/// A notification that an [`EntityConfig`] has changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigChange {
    /// The entity's path below `/config`, such as `topics/orders`.
    pub entity_path: String,
}

/// The last block of producer ids that the controller has handed out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProducerIdBlock {
    /// The broker that received it.
    pub broker: NodeId,
    /// The first id.
    #[serde(with = "as_text")]
    pub block_start: ProducerId,
    /// The last id.
    #[serde(with = "as_text")]
    pub block_end: ProducerId,
}

/// A broker's notification that one of its log directories has failed (KIP-112).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogDirEvent {
    /// The broker.
    pub broker: NodeId,
}

/// The position in the metadata log up to which ZooKeeper is current, and the KRaft controller that wrote it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MigrationProgress {
    /// The controller's node id.
    pub kraft_controller_id: NodeId,
    /// The controller's quorum epoch.
    pub kraft_controller_epoch: LeaderEpoch,
    /// The offset of the last record, or -1 before the copy is complete.
    pub kraft_metadata_offset: Offset,
    /// The epoch of that record, or -1.
    pub kraft_metadata_epoch: LeaderEpoch,
}

/// Writes a value as a JSON string.
mod as_text {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub fn serialize<S: Serializer>(value: &impl std::fmt::Display, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(value)
    }

    pub fn deserialize<'a, D: Deserializer<'a>, T: std::str::FromStr>(from: D) -> Result<T, D::Error> {
        String::deserialize(from)?.parse().map_err(|_| D::Error::custom("malformed value"))
    }
}
