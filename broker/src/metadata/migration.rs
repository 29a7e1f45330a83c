//! How far a cluster has migrated from ZooKeeper to KRaft (KIP-866).

use std::fmt;

/// The migration state in the metadata log (`ZkMigrationState`). It only moves forward.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ZkMigrationState {
    /// The cluster was created in KRaft mode.
    #[default]
    None,
    /// The quorum waits for the brokers, and has no topics yet. ZooKeeper has the valid metadata.
    PreMigration,
    /// The metadata has been copied. The quorum has the valid metadata, and writes each change to ZooKeeper.
    Migration,
    /// The migration is finalized, and ZooKeeper is no longer written.
    PostMigration,
}

impl ZkMigrationState {
    /// Returns whether the migration has begun and is not finalized.
    pub fn is_in_progress(self) -> bool {
        matches!(self, Self::PreMigration | Self::Migration)
    }

    /// Returns Kafka's numeric id of the state.
    pub fn code(self) -> i8 {
        match self {
            Self::None => 0,
            Self::Migration => 1,
            Self::PreMigration => 2,
            Self::PostMigration => 3,
        }
    }

    /// Returns the state with Kafka's numeric id `code`.
    pub fn from_code(code: i8) -> Option<Self> {
        let all = [Self::None, Self::PreMigration, Self::Migration, Self::PostMigration];
        all.into_iter().find(|state| state.code() == code)
    }
}

impl fmt::Display for ZkMigrationState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::None => "NONE",
            Self::PreMigration => "PRE_MIGRATION",
            Self::Migration => "MIGRATION",
            Self::PostMigration => "POST_MIGRATION",
        })
    }
}
