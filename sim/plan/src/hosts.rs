//! The hosts of a run.

use broker::ids::NodeId;
use serde::{Deserialize, Serialize};

/// A machine of the world: its index in the plan's list of hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct HostId(pub u32);

/// The role of a host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum HostKind {
    /// A Kafka node: broker, controller or both.
    Node { node_id: NodeId, is_broker: bool, is_controller: bool },
    /// A client: producer, consumer or admin.
    Client { name: String },
    /// A ZooKeeper server. Servers are numbered from 0.
    ZooKeeper { id: u32 },
}

impl HostKind {
    /// Returns the node id, if the host runs a Kafka node.
    pub fn node_id(&self) -> Option<NodeId> {
        match self {
            HostKind::Node { node_id, .. } => Some(*node_id),
            HostKind::Client { .. } | HostKind::ZooKeeper { .. } => None,
        }
    }

    /// Returns whether the host is part of the cluster: a Kafka node or a ZooKeeper server.
    pub fn is_server(&self) -> bool {
        !matches!(self, HostKind::Client { .. })
    }
}

/// The mode that a Kafka node's config files select in a migration from ZooKeeper to KRaft (KIP-866).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NodeMode {
    /// A broker that knows only ZooKeeper.
    ZooKeeper,
    /// A broker in ZooKeeper mode or a KRaft controller, with `zookeeper.metadata.migration.enable`.
    Migrating,
    /// A broker or controller that knows only the KRaft quorum.
    KRaft,
}

/// The kind of hosts whose majority keeps the cluster's metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MetadataQuorum {
    /// The voters among the KRaft controllers.
    KRaft,
    /// The servers of the ZooKeeper ensemble.
    ZooKeeper,
}

impl MetadataQuorum {
    /// Returns the quorum that a cluster of these hosts starts with.
    pub fn initial<'a>(hosts: impl IntoIterator<Item = &'a HostKind>) -> MetadataQuorum {
        if hosts.into_iter().any(|kind| MetadataQuorum::ZooKeeper.admits(kind)) {
            MetadataQuorum::ZooKeeper
        } else {
            MetadataQuorum::KRaft
        }
    }

    fn admits(self, kind: &HostKind) -> bool {
        match self {
            MetadataQuorum::KRaft => matches!(kind, HostKind::Node { is_controller: true, .. }),
            MetadataQuorum::ZooKeeper => matches!(kind, HostKind::ZooKeeper { .. }),
        }
    }

    /// Returns the hosts that can be members of this quorum.
    pub fn hosts<'a>(self, all: impl IntoIterator<Item = &'a HostKind>) -> impl Iterator<Item = HostId> {
        all.into_iter().zip(0..).filter(move |(kind, _)| self.admits(kind)).map(|(_, id)| HostId(id))
    }

    /// Returns what the quorum is called in messages.
    pub fn name(self) -> &'static str {
        match self {
            MetadataQuorum::KRaft => "metadata quorum",
            MetadataQuorum::ZooKeeper => "ZooKeeper quorum",
        }
    }

    /// Returns what one of its hosts is called in messages. The plural adds an `s`.
    pub fn host_name(self) -> &'static str {
        match self {
            MetadataQuorum::KRaft => "controller",
            MetadataQuorum::ZooKeeper => "ZooKeeper server",
        }
    }

    /// Returns the path of the scenario key that sets the number of its hosts.
    pub fn size_key(self) -> &'static str {
        match self {
            MetadataQuorum::KRaft => "cluster.controllers",
            MetadataQuorum::ZooKeeper => "cluster.zookeepers",
        }
    }

    /// Returns the config that sets how long a broker may be silent before it counts as failed.
    pub fn session_config(self) -> &'static str {
        match self {
            MetadataQuorum::KRaft => "broker.session.timeout.ms",
            MetadataQuorum::ZooKeeper => "zookeeper.session.timeout.ms",
        }
    }
}
