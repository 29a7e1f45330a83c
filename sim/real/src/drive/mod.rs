//! Runs a scenario's clients against a real cluster in real time, and records their results as a history for
//! the crate `anomaly`.
//!
//! The clients are the state machines of [`engine::workload`], as in a simulation. One thread steps them all.
//! Everything that blocks (a socket, the user's command, a metadata request) runs on its own thread and sends
//! the main thread an `Arrival`.
//!
//! | file | contents |
//! |---|---|
//! | `target_cluster.rs` | [`TargetCluster`]: the cluster, and the topics that the run creates in it |
//! | `unsupported.rs` | [`unsupported_features`]: the parts of a plan that need a simulated cluster |
//! | `run.rs` | [`drive`]: phases, healing and the final read |
//! | `clients.rs`, `connection.rs` | the client state machines and their sockets |
//! | `recorder.rs` | writes the clients' results as history lines |
//! | `progress.rs` | how far the clients have written and read |
//! | `snapshot.rs` | polls the leaders and ISRs |
//! | `resolver.rs` | evaluates targets and conditions against the polled state |
//! | `faults.rs`, `hook.rs` | schedules faults and runs the user's command that injects them |
//!
//! *Invariant:* existing data in the cluster is never written or deleted: every topic, group and
//! `transactional.id` has the run's prefix.

mod clients;
mod connection;
mod faults;
mod hook;
mod progress;
mod recorder;
mod resolver;
mod run;
mod snapshot;
mod target_cluster;
mod unsupported;

pub(crate) use clients::{Client, ConnectionContext};
pub use run::{DriveError, drive};
pub(crate) use run::{LoopMessage, client_time};
pub use target_cluster::TargetCluster;
pub(crate) use unsupported::depends_only_on;
pub use unsupported::{needs_hook, unsupported_features};
