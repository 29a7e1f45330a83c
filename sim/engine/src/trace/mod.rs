//! What happened in a run: typed facts of nodes, world and clients, in one order, and the fingerprint over all of it.
//!
//! | file | what |
//! |---|---|
//! | `fact.rs` | [`Fact`], [`WorldFact`]: what can happen |
//! | `cluster.rs` | [`Cluster`]: who runs, and what is committed, as far as the facts have told |
//! | `fingerprint.rs` | [`Fingerprint`]: rolling digest with checkpoints |
//! | `hashing.rs` | what of a fact or an input goes into it |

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
