//! The events of the migration driver, for checkers and traces.

use std::fmt;

use crate::ids::{LeaderEpoch, NodeId, Offset};

/// The state of a controller's migration driver (`MigrationDriverState`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum DriverState {
    /// The controller is not the active one, or must not migrate.
    Inactive,
    /// The driver reads `/migration`, and waits for the migration state to be committed.
    WaitForControllerQuorum,
    /// The driver waits until every broker that ZooKeeper knows has registered with the quorum.
    WaitForBrokers,
    /// The driver replaces `/controller` and raises `/controller_epoch`.
    BecomeController,
    /// The driver copies the metadata from ZooKeeper into the metadata log.
    ZkMigration,
    /// The driver makes ZooKeeper equal to the metadata log, once that has passed the offset in `/migration`.
    SyncKRaftToZk,
    /// The driver sends all metadata to the brokers in ZooKeeper mode.
    KRaftControllerToBrokerComm,
    /// The driver writes each committed change to ZooKeeper, and then sends it to those brokers.
    DualWrite,
}

/// An event of the migration driver on a KRaft controller.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum MigrationEvent {
    /// The driver has entered this state. A process starts as [`DriverState::Inactive`].
    State(DriverState),
    /// The driver waits for these brokers to register with the quorum. Reported when the list changes.
    WaitsForBrokers(Vec<NodeId>),
    /// The driver has taken over as the controller in ZooKeeper.
    Claimed { controller_epoch: i32, quorum_epoch: LeaderEpoch },
    /// `/migration` already has this offset, so the driver does not copy although the quorum has no topics.
    CopySkipped { offset: Offset },
    /// ZooKeeper has the metadata log up to `offset`, and the controller has committed `lag` further records
    /// (`ZkWriteBehindLag`).
    Written { offset: Offset, lag: i64 },
    /// The driver has failed. It writes and sends nothing more until another term of a controller begins.
    Failed(Failure),
}

/// The reason why a migration driver has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Failure {
    /// `/migration` has another version than the driver expects. That also follows if the driver's own write was
    /// applied and then sent again.
    #[error("its conditional update of /migration failed with BadVersion")]
    VersionConflict,
    /// Another controller has taken over in ZooKeeper, or `/migration` was deleted.
    #[error("another controller has taken over in ZooKeeper")]
    Replaced,
    /// The copy is committed, but its controller stopped before it recorded that in `/migration`. Every later
    /// driver fails in the same way.
    #[error("the metadata log has the copy from ZooKeeper, but /migration does not record it")]
    CopyNotRecorded,
}

impl fmt::Display for DriverState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Inactive => "INACTIVE",
            Self::WaitForControllerQuorum => "WAIT_FOR_CONTROLLER_QUORUM",
            Self::WaitForBrokers => "WAIT_FOR_BROKERS",
            Self::BecomeController => "BECOME_CONTROLLER",
            Self::ZkMigration => "ZK_MIGRATION",
            Self::SyncKRaftToZk => "SYNC_KRAFT_TO_ZK",
            Self::KRaftControllerToBrokerComm => "KRAFT_CONTROLLER_TO_BROKER_COMM",
            Self::DualWrite => "DUAL_WRITE",
        })
    }
}

impl fmt::Display for MigrationEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::State(state) => write!(f, "migration driver enters {state}"),
            Self::WaitsForBrokers(brokers) => {
                let ids: Vec<_> = brokers.iter().map(NodeId::to_string).collect();
                write!(f, "migration driver waits for brokers [{}] to register", ids.join(","))
            }
            Self::Claimed { controller_epoch, .. } => {
                write!(f, "takes over /controller with controller epoch {controller_epoch}")
            }
            Self::CopySkipped { offset } => {
                write!(f, "skips the copy from ZooKeeper, because /migration already has offset {offset}")
            }
            Self::Written { offset, lag } => {
                write!(f, "has written the metadata up to offset {offset} to ZooKeeper (lag {lag})")
            }
            Self::Failed(reason) => write!(f, "migration driver fails: {reason}"),
        }
    }
}
