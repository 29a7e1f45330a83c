//! What the metadata says about one broker and about one partition.

use std::sync::Arc;

use super::record::{PartitionChangeRecord, PartitionRecord};
use crate::collections::VecMap;
use crate::ids::{BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionEpoch, Uuid};
use crate::io::{Address, Listener};
use crate::records::record;

/// The name under which a listener is registered (`listeners`, `controller.listener.names`). Source: ours.
pub fn listener_name(listener: Listener) -> &'static str {
    match listener {
        Listener::Client => "CLIENT",
        Listener::Replication => "REPLICATION",
        Listener::Controller => "CONTROLLER",
    }
}

record! {
    /// One listener of a broker as it registered it (`BrokerEndpoint`).
    pub struct Endpoint {
        /// The listener's name, see [`listener_name`].
        name: String,
        /// Where it is reached.
        host: Arc<str>,
        /// Where it is reached.
        port: u16,
        /// Kafka's id of the security protocol; 0 is PLAINTEXT.
        security_protocol: i16,
    }
}

/// A feature and the levels of it that a broker supports (KIP-584).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SupportedLevels {
    /// Lowest supported level.
    pub min: i16,
    /// Highest supported level.
    pub max: i16,
}

/// A registered broker (KIP-631).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerRegistration {
    /// `node.id`.
    pub id: NodeId,
    /// The offset of the register record that began this incarnation's registration.
    pub broker_epoch: BrokerEpoch,
    /// The offset of the latest register record; a broker is caught up from there on (CTL-3).
    pub registration_offset: Offset,
    /// Chosen anew by each process of the broker.
    pub incarnation_id: Uuid,
    /// The controller takes it for dead or not yet ready: it may not lead or be in an ISR.
    pub fenced: bool,
    /// It is on its way out: it may not lead or join an ISR.
    pub in_controlled_shutdown: bool,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// Its listeners.
    pub endpoints: Vec<Endpoint>,
    /// What it supports.
    pub features: VecMap<String, SupportedLevels>,
    /// Ids of its log directories that are online (KIP-858); empty if it has only one, with which it would end.
    pub log_dirs: Vec<Uuid>,
    /// Ids of those that get no new logs (KIP-1066).
    pub cordoned_log_dirs: Vec<Uuid>,
}

/// The directory of a replica whose broker has not told it yet (`DirectoryId.UNASSIGNED`).
pub const UNASSIGNED_DIR: Uuid = Uuid::from_u128(1);
/// The directory of a replica that is offline, nobody knows where (`DirectoryId.LOST`).
pub const LOST_DIR: Uuid = Uuid::from_u128(2);
/// The tag of `CordonedLogDirs` in a heartbeat, which the messages of Kafka 4.1 do not know by name.
pub const CORDONED_TAG: i32 = 1;

impl BrokerRegistration {
    /// Can it serve a replica in this directory, for all that is known?
    pub fn has_online_dir(&self, directory: Uuid) -> bool {
        directory == UNASSIGNED_DIR || self.log_dirs.is_empty() || self.log_dirs.contains(&directory)
    }

    /// Has it no directory for a new replica?
    pub fn is_cordoned(&self) -> bool {
        !self.cordoned_log_dirs.is_empty()
            && self.log_dirs.iter().all(|dir| self.cordoned_log_dirs.contains(dir))
    }

    /// May it lead and join an ISR: neither fenced nor shutting down (`ClusterControlManager.isActive`)?
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }

    /// Where one of its listeners is reached; `None` if it registered none of that name.
    pub fn address(&self, listener: Listener) -> Option<Address> {
        let name = listener_name(listener);
        self.endpoints.iter().find(|e| e.name == name).map(|e| Address::new(e.host.clone(), e.port))
    }
}

/// Whether the leader has finished recovering from an unclean election (KIP-704).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum LeaderRecoveryState {
    /// The usual state.
    #[default]
    Recovered,
    /// Elected uncleanly and not yet reported as recovered.
    Recovering,
}

impl LeaderRecoveryState {
    /// Kafka's number.
    pub fn code(self) -> i8 {
        match self {
            LeaderRecoveryState::Recovered => 0,
            LeaderRecoveryState::Recovering => 1,
        }
    }

    /// The state behind Kafka's number; `None` if there is no such state.
    pub fn of_code(code: i8) -> Option<Self> {
        match code {
            0 => Some(LeaderRecoveryState::Recovered),
            1 => Some(LeaderRecoveryState::Recovering),
            _ => None,
        }
    }
}

/// A partition's state in the metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionRegistration {
    /// Assigned replicas, the preferred leader first.
    pub replicas: Vec<NodeId>,
    /// In-sync replicas.
    pub isr: Vec<NodeId>,
    /// The leader; `None` if there is none.
    pub leader: Option<NodeId>,
    /// Counts leader changes (and the loss of a leader).
    pub leader_epoch: LeaderEpoch,
    /// Counts changes of any kind.
    pub partition_epoch: PartitionEpoch,
    /// Whether the leader still recovers from an unclean election.
    pub leader_recovery_state: LeaderRecoveryState,
    /// Replicas that a reassignment under way adds (KIP-455).
    pub adding: Vec<NodeId>,
    /// Replicas that a reassignment under way removes (KIP-455).
    pub removing: Vec<NodeId>,
    /// Eligible leader replicas: not in sync, but they have everything that was acknowledged (KIP-966).
    pub elr: Vec<NodeId>,
    /// The last leader, while ISR and leader are missing (KIP-966).
    pub last_known_elr: Vec<NodeId>,
    /// The log directory of each replica (KIP-858); empty: none is assigned yet.
    pub directories: Vec<Uuid>,
}

impl PartitionRegistration {
    /// The state that a partition record sets up.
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

    /// The log directory of one replica.
    pub fn directory(&self, replica: NodeId) -> Uuid {
        let own = self.replicas.iter().zip(&self.directories).find(|(id, _)| **id == replica);
        own.map_or(UNASSIGNED_DIR, |(_, directory)| *directory)
    }

    /// The replica that leads if it can: the first assigned one.
    pub fn preferred(&self) -> Option<NodeId> {
        self.replicas.first().copied()
    }

    /// Carries out a change: the partition epoch rises always, the leader epoch exactly if the record names a leader,
    /// be it the same one (CTL-5, `PartitionRegistration.merge`).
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
