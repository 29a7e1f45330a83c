//! The events of brokers and the controller in ZooKeeper mode, for checkers and traces.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use super::migration::MigrationEvent;
use super::znodes::{self, MigrationProgress, PartitionState, TopicAssignment};
use crate::ids::{BrokerEpoch, LeaderEpoch, LogId, NodeId, PartitionEpoch, TopicPartition};
use crate::zookeeper_client::{Stat, Version, Zxid};

/// An event of a broker in ZooKeeper mode.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum ZkModeEvent {
    /// The broker has created its znode, and has this broker epoch.
    Registered { broker_epoch: BrokerEpoch },
    /// A running broker cannot register again, because it does not know that its znode belongs to one of its own
    /// expired sessions (KAFKA-14845). It does not retry.
    RegistrationBlocked,
    /// The broker has received a LeaderAndIsr, UpdateMetadata or StopReplica request that was addressed to
    /// `broker_epoch`. It has applied the request unless `error` is set. A KRaft controller (`is_kraft`) sends
    /// the controller epoch that it has claimed in ZooKeeper, and the broker's epoch in the quorum.
    ControlRequest {
        api: &'static str,
        controller: NodeId,
        is_kraft: bool,
        controller_epoch: i32,
        broker_epoch: BrokerEpoch,
        error: Option<&'static str>,
    },
    /// After an UpdateMetadata request, the broker's metadata cache has these partition epochs.
    MetadataCached { partitions: Vec<(LogId, PartitionEpoch)> },
    /// The broker confirms to the controller that it has deleted its replicas of these partitions.
    ReplicasDeleted { partitions: Vec<TopicPartition> },
    /// The broker refuses its role for this log, because it still has the log of a deleted topic with the same
    /// name. Only an operator removes that, or the full LeaderAndIsr request of a new active KRaft controller.
    TopicIdRefused { log: LogId },
    /// The controller has noticed that the registration with this broker epoch is gone.
    BrokerLost { broker: NodeId, broker_epoch: BrokerEpoch },
    /// The controller's write of a first state or of a leader's ISR has failed on the znode's version, and is
    /// not repeated. The state would have had this partition epoch.
    WriteAbandoned { partition: TopicPartition, partition_epoch: PartitionEpoch },
    /// A ZooKeeper server reports a committed write. Each such write of a transaction has its own event.
    Committed { zxid: Zxid, write: ZnodeWrite },
    /// An event of the migration driver on a KRaft controller.
    Migration(MigrationEvent),
    /// A migrating broker has registered with the KRaft quorum, and has this second broker epoch.
    RegisteredWithQuorum { broker_epoch: BrokerEpoch },
}

/// A change of a znode that concerns the controller.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum ZnodeWrite {
    /// `/controller_epoch` has this value.
    ControllerEpoch(i32),
    /// A partition's state znode has this version and content.
    State { partition: TopicPartition, version: Version, state: PartitionState },
    /// A topic's deletion marker was created or deleted.
    DeletionMarker { topic: Arc<str>, exists: bool },
    /// A topic's znode, which assigned these replicas, was deleted.
    TopicRemoved { topic: Arc<str>, replicas: Vec<(TopicPartition, NodeId)> },
    /// `/migration` has this content, or was deleted.
    Migration(Option<MigrationProgress>),
    /// `/controller` names a KRaft controller with this quorum epoch, or (`None`) no longer does.
    KRaftController(Option<LeaderEpoch>),
}

impl ZnodeWrite {
    /// Describes the change of a znode, or returns `None` if it does not concern the controller.
    pub fn of(path: &str, before: Option<&(Bytes, Stat)>, after: Option<&(Bytes, Stat)>) -> Option<Self> {
        Some(match (&path.split('/').skip(1).collect::<Vec<_>>()[..], after) {
            (["controller_epoch"], Some((data, _))) => Self::ControllerEpoch(znodes::decode(data)?),
            (["brokers", "topics", topic, "partitions", number, "state"], Some((data, stat))) => {
                Self::State {
                    partition: TopicPartition::new(*topic, number.parse().ok()?),
                    version: stat.version,
                    state: znodes::decode(data)?,
                }
            }
            (["admin", "delete_topics", topic], _) => {
                Self::DeletionMarker { topic: (*topic).into(), exists: after.is_some() }
            }
            (["brokers", "topics", topic], None) => {
                let assignment: TopicAssignment = znodes::decode(&before?.0)?;
                let replicas = assignment.partitions.into_iter().flat_map(|(number, brokers)| {
                    brokers.into_iter().map(move |broker| (TopicPartition::new(*topic, number), broker))
                });
                Self::TopicRemoved { topic: (*topic).into(), replicas: replicas.collect() }
            }
            (["migration"], Some((data, _))) => Self::Migration(Some(znodes::decode(data)?)),
            (["migration"], None) => Self::Migration(None),
            (["controller"], _) => {
                let epoch = |znode: Option<&(Bytes, Stat)>| {
                    let info: znodes::ControllerInfo = znodes::decode(&znode?.0)?;
                    Some(info.kraft_controller_epoch).filter(|epoch| *epoch >= 0)
                };
                if epoch(before) == epoch(after) {
                    return None;
                }
                Self::KRaftController(epoch(after))
            }
            _ => return None,
        })
    }
}

impl fmt::Display for ZnodeWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ControllerEpoch(epoch) => write!(f, "controller epoch {epoch}"),
            Self::State { partition, version, state } => {
                write!(f, "version {version} of {partition} from controller epoch {}", state.controller_epoch)
            }
            Self::DeletionMarker { topic, exists: true } => write!(f, "the deletion marker of {topic}"),
            Self::DeletionMarker { topic, .. } => write!(f, "the removal of the deletion marker of {topic}"),
            Self::TopicRemoved { topic, .. } => write!(f, "the removal of topic {topic}"),
            Self::Migration(Some(to)) => write!(f, "/migration with offset {}", to.kraft_metadata_offset),
            Self::Migration(None) => write!(f, "the removal of /migration"),
            Self::KRaftController(Some(epoch)) => write!(f, "the KRaft controller of quorum epoch {epoch}"),
            Self::KRaftController(None) => write!(f, "the removal of the KRaft controller"),
        }
    }
}

impl fmt::Display for ZkModeEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Registered { broker_epoch } => {
                write!(f, "registers in ZooKeeper with broker epoch {broker_epoch}")
            }
            Self::RegisteredWithQuorum { broker_epoch } => {
                write!(f, "registers with the KRaft quorum with broker epoch {broker_epoch}")
            }
            Self::Migration(event) => event.fmt(f),
            Self::MetadataCached { partitions } => write!(f, "caches {} partition states", partitions.len()),
            Self::ReplicasDeleted { partitions } => write!(f, "confirms the deletion of {partitions:?}"),
            Self::RegistrationBlocked => {
                write!(f, "fails to register with NodeExists, and stays unregistered")
            }
            Self::TopicIdRefused { log } => write!(f, "refuses its role for {log}: INCONSISTENT_TOPIC_ID"),
            Self::BrokerLost { broker, .. } => {
                write!(f, "notices that the session of broker {broker} has ended")
            }
            Self::WriteAbandoned { partition, partition_epoch } => {
                write!(f, "treats its write of version {partition_epoch} of {partition} as failed")
            }
            Self::Committed { zxid, write } => write!(f, "commits {write} at zxid {zxid:#x}"),
            Self::ControlRequest { api, controller, controller_epoch, error, .. } => {
                let verb = if error.is_some() { "rejects" } else { "applies" };
                write!(f, "{verb} {api} from controller {controller} (controller epoch {controller_epoch})")?;
                error.map_or(Ok(()), |error| write!(f, ": {error}"))
            }
        }
    }
}
