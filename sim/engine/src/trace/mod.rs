//! The trace of a run: the typed events of nodes, clients and the world in one order, and the fingerprint
//! over them.
//!
//! | file | contents |
//! |---|---|
//! | `event.rs` | [`EventData`], [`WorldEvent`]: the types of event |
//! | `cluster.rs` | [`Cluster`]: machine states and committed metadata, derived from events |
//! | `ensemble.rs` | [`Ensemble`]: the roles of ZooKeeper servers and the sessions of brokers |
//! | `migration.rs` | [`MigrationStep`]: the operator's steps in a migration to KRaft |
//! | `fingerprint.rs` | [`Fingerprint`]: rolling digest with checkpoints |
//! | `hashing.rs` | which parts of an event or input are hashed |

mod blocked;
mod cluster;
mod ensemble;
mod event;
mod fingerprint;
mod hashing;
mod migration;

pub use blocked::Blocked;
pub use cluster::{Broker, Cluster, CommittedMetadata, HostState};
pub use ensemble::{Ensemble, first_offset_of};
pub use event::{EventData, HostFailure, StopKind, TraceEvent, WorldEvent};
pub use fingerprint::{Checkpoint, Fingerprint};
pub use migration::MigrationStep;
pub use scenarios::model::CrashMode;
