//! The migration from ZooKeeper to KRaft (KIP-866), on the KRaft controllers.
//!
//! The driver of the active controller takes over as the controller in ZooKeeper and copies the metadata. From
//! then on it handles one committed batch at a time: it writes the change to ZooKeeper, then the batch's offset
//! to `/migration`, and only then sends the change to the brokers that are still in ZooKeeper mode.
//!
//! | file | responsibility |
//! |---|---|
//! | `driver.rs` | [`MigrationDriver`]: the interface to the node, the session and the channels to brokers |
//! | `term.rs` | the driver's states while its controller is active (`KRaftMigrationDriver`) |
//! | `leadership.rs` | the takeover, `/migration`, and the checks that fence every write |
//! | `reader.rs` | reads ZooKeeper's metadata as records (`ZkMigrationClient`) |
//! | `writer.rs` | writes a change of the metadata to ZooKeeper (`KRaftMigrationZkWriter`) |
//! | `propagator.rs` | converts a change into requests to brokers (`MigrationPropagator`) |
//! | `events.rs` | the driver's events, for checkers and traces |

mod driver;
mod events;
mod leadership;
mod propagator;
mod reader;
mod term;
mod writer;

pub use driver::MigrationDriver;
pub use events::{DriverState, Failure, MigrationEvent};
