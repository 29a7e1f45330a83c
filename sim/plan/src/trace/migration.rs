//! The operator's steps in a migration from ZooKeeper to KRaft (KIP-866).

/// A step of the operator. The first four are those of a migration, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MigrationStep {
    /// Starts the KRaft controllers, with empty disks.
    Provision,
    /// Restarts the brokers in ZooKeeper mode with the migration enabled. A rollback does this to KRaft brokers.
    RollMigrating,
    /// Restarts the brokers in KRaft mode.
    RollKRaft,
    /// Restarts the controllers without ZooKeeper.
    Finalize,
    /// Stops all controllers and discards their disks. The next [`MigrationStep::Provision`] begins a new
    /// metadata log.
    RemoveQuorum,
    /// Deletes `/controller` and `/migration`.
    DeleteZnodes,
    /// Restarts the brokers in ZooKeeper mode without the migration.
    RollZooKeeper,
}
