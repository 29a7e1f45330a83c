//! The trace of a run: the typed events of nodes, clients and the world in one order, and the fingerprint
//! over them.
//!
//! | file | contents |
//! |---|---|
//! | `event.rs` | [`EventData`], [`WorldEvent`]: the types of event |
//! | `cluster.rs` | [`Cluster`]: machine states and committed metadata, derived from events |
//! | `committed.rs` | [`CommittedMetadata`]: the reports of committed metadata that count |
//! | `ensemble.rs` | [`Ensemble`]: the roles of ZooKeeper servers and the sessions of brokers |
//! | `migration.rs` | [`MigrationStep`]: the operator's steps in a migration to KRaft |
//! | `migration_state.rs` | [`Migration`]: the modes of nodes, and the side that has the valid metadata |
//! | `fingerprint.rs` | [`Fingerprint`]: rolling digest with checkpoints |
//! | `hashing.rs` | which parts of an event or input are hashed |

mod blocked;
mod cluster;
mod committed;
mod ensemble;
mod event;
mod fingerprint;
mod hashing;
mod migration;
mod migration_state;
mod share;
mod tiered;

pub use blocked::Blocked;
pub use cluster::{Broker, Cluster, HostState};
pub use committed::{Commit, CommittedMetadata};
pub use ensemble::{Ensemble, first_offset_of};
pub use event::{EventData, HostFailure, StopKind, TraceEvent, WorldEvent};
pub use fingerprint::{Checkpoint, Fingerprint};
pub use migration::MigrationStep;
pub use migration_state::{Migration, MigrationBreakdown};
pub use scenarios::model::CrashMode;
pub use share::{describe_drop, describe_share, describe_share_member, offset_runs};
pub use tiered::describe_tiered;
