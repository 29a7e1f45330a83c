//! The migration from ZooKeeper to KRaft (KIP-866), on the KRaft controllers.

mod events;

pub use events::{DriverState, MigrationEvent};
