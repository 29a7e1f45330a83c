//! The metadata state of one broker and of one partition.

use std::sync::Arc;

use super::record::{PartitionChangeRecord, PartitionRecord};
use crate::collections::VecMap;
use crate::ids::{BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionEpoch, Uuid};
use crate::io::{Address, Listener};
use crate::records::record;

/// Returns the name under which a listener is registered (`listeners`, `controller.listener.names`). The
/// names are this project's choice.
pub fn listener_name(listener: Listener) -> &'static str {
    match listener {
        Listener::Client => "CLIENT",
        Listener::Replication => "REPLICATION",
        Listener::Controller => "CONTROLLER",
        Listener::ZooKeeper | Listener::ZooKeeperPeer => "ZOOKEEPER",
    }
}

record! {
    /// One registered listener of a broker (`BrokerEndpoint`).
    pub struct Endpoint {
        /// The listener's name, see [`listener_name`].
        name: String,
        /// The listener's host name.
        host: Arc<str>,
        /// The listener's port.
        port: u16,
        /// Kafka's id of the security protocol; 0 is PLAINTEXT.
        security_protocol: i16,
    }
}

/// The range of a feature's levels that a broker supports (KIP-584).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SupportedLevels {
    /// Lowest supported level.
    pub min: i16,
    /// Highest supported level.
    pub max: i16,
}

impl SupportedLevels {
    /// Returns whether this level is supported.
    pub fn contains(self, level: i16) -> bool {
        (self.min..=self.max).contains(&level)
    }
}

/// A registered broker (KIP-631).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerRegistration {
    /// `node.id`.
    pub id: NodeId,
    /// The offset of the register record that began this incarnation's registration, or -1 in ZooKeeper mode,
    /// where only the controller knows the epochs of other brokers.
    pub broker_epoch: BrokerEpoch,
    /// The offset of the latest register record. The broker is caught up once it has applied it (CTL-3).
    pub registration_offset: Offset,
    /// The id of the broker's process, which is new on every start.
    pub incarnation_id: Uuid,
    /// Whether the broker is still in ZooKeeper mode, and gets its metadata in requests (KIP-866).
    pub is_migrating_zk_broker: bool,
    /// Whether the controller considers the broker dead or not yet ready. A fenced broker may not lead or be
    /// in an ISR.
    pub fenced: bool,
    /// Whether the broker is in controlled shutdown, during which it may not lead or join an ISR.
    pub in_controlled_shutdown: bool,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// The broker's listeners.
    pub endpoints: Vec<Endpoint>,
    /// The feature levels that the broker supports.
    pub features: VecMap<String, SupportedLevels>,
    /// The ids of the broker's online log directories (KIP-858). Empty if it has only one, whose failure
    /// would halt it.
    pub log_dirs: Vec<Uuid>,
    /// The ids of the cordoned log directories, which get no new logs (KIP-1066).
    pub cordoned_log_dirs: Vec<Uuid>,
}

/// The directory id of a replica whose broker has not reported its directory yet (`DirectoryId.UNASSIGNED`).
pub const UNASSIGNED_DIR: Uuid = Uuid::from_u128(1);
/// The directory id of a replica that is in an unknown offline directory (`DirectoryId.LOST`).
pub const LOST_DIR: Uuid = Uuid::from_u128(2);

impl BrokerRegistration {
    /// Returns whether the broker can serve a replica in this directory, as far as the metadata shows.
    pub fn has_online_dir(&self, directory: Uuid) -> bool {
        directory == UNASSIGNED_DIR || self.log_dirs.is_empty() || self.log_dirs.contains(&directory)
    }

    /// Returns whether all of the broker's log directories are cordoned, so that it cannot take new replicas.
    pub fn is_cordoned(&self) -> bool {
        !self.cordoned_log_dirs.is_empty()
            && self.log_dirs.iter().all(|dir| self.cordoned_log_dirs.contains(dir))
    }

    /// Returns whether the broker may lead and join an ISR: it is neither fenced nor shutting down
    /// (`ClusterControlManager.isActive`).
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }

    /// Returns the address of one of the broker's listeners, or `None` if it did not register that listener.
    pub fn address(&self, listener: Listener) -> Option<Address> {
        let name = listener_name(listener);
        self.endpoints.iter().find(|e| e.name == name).map(|e| Address::new(e.host.clone(), e.port))
    }
}

/// Whether the leader has finished recovering from an unclean election (KIP-704).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum LeaderRecoveryState {
    /// The leader was elected cleanly or has finished recovering.
    #[default]
    Recovered,
    /// The leader was elected uncleanly and has not yet reported that it recovered.
    Recovering,
}

impl LeaderRecoveryState {
    /// Returns Kafka's numeric code for the state.
    pub fn code(self) -> i8 {
        match self {
            LeaderRecoveryState::Recovered => 0,
            LeaderRecoveryState::Recovering => 1,
        }
    }

    /// Returns the state with Kafka's numeric code `code`, if there is one.
    pub fn from_code(code: i8) -> Option<Self> {
        match code {
            0 => Some(LeaderRecoveryState::Recovered),
            1 => Some(LeaderRecoveryState::Recovering),
            _ => None,
        }
    }
}

/// A partition's state in the metadata.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartitionRegistration {
    /// Assigned replicas, the preferred leader first.
    pub replicas: Vec<NodeId>,
    /// In-sync replicas.
    pub isr: Vec<NodeId>,
    /// The leader; `None` if there is none.
    pub leader: Option<NodeId>,
    /// The leader epoch, bumped on every leader change, including the loss of the leader.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch, bumped on every change of any kind.
    pub partition_epoch: PartitionEpoch,
    /// Whether the leader is still recovering from an unclean election.
    pub leader_recovery_state: LeaderRecoveryState,
    /// Replicas that an ongoing reassignment is adding (KIP-455).
    pub adding: Vec<NodeId>,
    /// Replicas that an ongoing reassignment is removing (KIP-455).
    pub removing: Vec<NodeId>,
    /// Eligible leader replicas: outside the ISR, but known to have all acknowledged records (KIP-966).
    pub elr: Vec<NodeId>,
    /// The last known leader, set while the partition has no leader (KIP-966).
    pub last_known_elr: Vec<NodeId>,
    /// The log directory of each replica (KIP-858). Empty if none is assigned yet.
    pub directories: Vec<Uuid>,
}

impl PartitionRegistration {
    /// Creates the initial state from a partition record.
    pub fn new(record: &PartitionRecord) -> Self {
        PartitionRegistration {
            replicas: record.replicas.clone(),
            isr: record.isr.clone(),
            leader: record.leader,
            leader_epoch: record.leader_epoch,
            partition_epoch: record.partition_epoch,
            leader_recovery_state: record.leader_recovery_state,
            adding: record.adding.clone(),
            removing: record.removing.clone(),
            elr: record.elr.clone(),
            last_known_elr: record.last_known_elr.clone(),
            directories: record.directories.clone(),
        }
    }

    /// Returns the log directory id of one replica.
    pub fn directory(&self, replica: NodeId) -> Uuid {
        let assigned = self.replicas.iter().zip(&self.directories).find(|(id, _)| **id == replica);
        assigned.map_or(UNASSIGNED_DIR, |(_, directory)| *directory)
    }

    /// Returns the preferred leader, which is the first assigned replica.
    pub fn preferred(&self) -> Option<NodeId> {
        self.replicas.first().copied()
    }

    /// Applies a change record. The partition epoch is always bumped. The leader epoch is bumped only if the
    /// record sets the leader, even to the same one (CTL-5, `PartitionRegistration.merge`).
    pub fn merge(&mut self, change: &PartitionChangeRecord) {
        if let Some(isr) = &change.isr {
            self.isr.clone_from(isr);
        }
        if let Some(leader) = change.leader {
            self.leader = leader;
            self.leader_epoch += 1;
        }
        if let Some(replicas) = &change.replicas {
            self.replicas.clone_from(replicas);
        }
        if let Some(removing) = &change.removing {
            self.removing.clone_from(removing);
        }
        if let Some(adding) = &change.adding {
            self.adding.clone_from(adding);
        }
        if let Some(state) = change.leader_recovery_state {
            self.leader_recovery_state = state;
        }
        if let Some(elr) = &change.elr {
            self.elr.clone_from(elr);
        }
        if let Some(last_known) = &change.last_known_elr {
            self.last_known_elr.clone_from(last_known);
        }
        if let Some(directories) = &change.directories {
            self.directories.clone_from(directories);
        }
        self.partition_epoch += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::partition_registration;

    fn partition() -> PartitionRegistration {
        let both = vec![NodeId(1), NodeId(2)];
        let first = partition_registration(both.clone(), both, Some(NodeId(1)));
        PartitionRegistration { leader_epoch: 4, partition_epoch: 9, ..first }
    }

    #[test]
    fn a_shrink_alone_leaves_the_leader_epoch() {
        let mut p = partition();
        p.merge(&PartitionChangeRecord {
            isr: Some(vec![NodeId(1)]),
            ..PartitionChangeRecord::new(Uuid::from_u128(7), 0)
        });
        assert_eq!((p.leader_epoch, p.partition_epoch), (4, 10));
    }

    #[test]
    fn losing_the_leader_is_a_leader_change() {
        let mut p = partition();
        p.merge(&PartitionChangeRecord {
            leader: Some(None),
            ..PartitionChangeRecord::new(Uuid::from_u128(7), 0)
        });
        assert_eq!((p.leader, p.leader_epoch, p.partition_epoch), (None, 5, 10));
        assert_eq!(p.isr.len(), 2);
    }
}
