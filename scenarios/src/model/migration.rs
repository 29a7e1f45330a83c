//! The operator's actions in a migration from ZooKeeper to KRaft (KIP-866).

use serde::{Deserialize, Serialize};

use super::Micros;
use crate::table::table;

/// The prefix of the injection points that occur only in a migration.
pub const MIGRATION_POINT_PREFIX: &str = "migration.";

pub(crate) const MIGRATION_PHASES: &[&str] =
    &["zookeeper", "provisioned", "hybrid", "kraft_brokers", "finalized"];

/// A phase in which a migration can rest, in the order of the migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MigrationPhase {
    /// There is no KRaft quorum. Going to this phase rolls the migration back.
    Zookeeper,
    /// The quorum runs, and waits for the brokers. One of the brokers is still the controller.
    Provisioned,
    /// The quorum has copied the metadata, and controls brokers that are in ZooKeeper mode.
    Hybrid,
    /// The brokers are in KRaft mode. The quorum still writes each change to ZooKeeper.
    KraftBrokers,
    /// The quorum has left ZooKeeper, and no rollback is possible.
    Finalized,
}

table! {
    /// An operator migrates the cluster from ZooKeeper to KRaft, or rolls the migration back.
    MIGRATE "migrate" => struct Migrate {
        /// The phase to reach. `zookeeper` is a rollback.
        to: MigrationPhase = one_of(MIGRATION_PHASES) else None as Word(MIGRATION_PHASES), "finalized", MigrationPhase::Finalized;
        /// How long each restarted node is back in service before the next one stops.
        gap: Micros = duration() as Duration, "5s", Migrate::DEFAULT_GAP;
        /// Whether a rollback leaves the znode /migration behind (KAFKA-17146).
        keep_migration_znode: bool = boolean() as Bool, "false", false;
        rule migrate_keys_fit(&to);
    }
}

impl Migrate {
    /// The default of [`Migrate::gap`], which is that of a rolling restart.
    pub const DEFAULT_GAP: Micros = Micros::from_secs(5);

    /// Returns the action that goes to this phase, with all other keys at their defaults.
    pub fn to(phase: MigrationPhase) -> Migrate {
        Migrate { to: phase, gap: Migrate::DEFAULT_GAP, keep_migration_znode: false }
    }
}

const DELETABLE_ZNODES: &[&str] = &["/controller", "/migration"];

/// A znode that an operator deletes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeletedZnode {
    /// `/controller`. The brokers in ZooKeeper mode then elect a controller.
    #[serde(rename = "/controller")]
    Controller,
    /// `/migration`, which says how much of the metadata log ZooKeeper has.
    #[serde(rename = "/migration")]
    Migration,
}

table! {
    /// An operator edits znodes with the ZooKeeper shell.
    ZNODE "znode" => struct ZnodeEdit {
        /// The value to which /controller_epoch is raised first, unless it is already that high.
        controller_epoch: Option<u32> = small_int(1, 1_000_000_000) as Int, "unchanged";
        /// The znode to delete, if it exists.
        delete: Option<DeletedZnode> = one_of(DELETABLE_ZNODES) as Word(DELETABLE_ZNODES), "none";
        rule znode_keys_fit();
    }
}
