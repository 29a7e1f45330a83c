//! The trace of a run: the typed events of nodes, clients and the world in one order, and the fingerprint
//! over them.
//!
//! | file | contents |
//! |---|---|
//! | `fact.rs` | [`Fact`], [`WorldFact`]: the types of event |
//! | `cluster.rs` | [`Cluster`]: machine states and committed metadata, derived from events |
//! | `fingerprint.rs` | [`Fingerprint`]: rolling digest with checkpoints |
//! | `hashing.rs` | which parts of an event or input are hashed |

mod blocked;
mod cluster;
mod fact;
mod fingerprint;
mod hashing;

pub use blocked::Blocked;
pub use cluster::{Broker, Cluster, Committed, HostState};
pub use fact::{Fact, StopKind, TraceEvent, WorldFact};
pub use fingerprint::{Checkpoint, Fingerprint};
pub use scenarios::model::CrashMode;
