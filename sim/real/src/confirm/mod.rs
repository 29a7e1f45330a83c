//! Runs a plan on Apache Kafka on this machine, and compares the result with simulated runs.
//!
//! Both kinds of run have the same clients, the same [`Director`](engine::nemesis::Director) and the same
//! measurements. Only the nodes, the network, the disks and the clock differ.
//!
//! | file | contents |
//! |---|---|
//! | `unsupported.rs` | [`unsupported`]: the parts of a plan that need a simulation |
//! | `distribution.rs` | [`Distribution`]: Java and Kafka's jars |
//! | `network.rs` | [`Network`]: addresses, namespaces and partitions |
//! | `node.rs` | the files and the process of one node |
//! | `server_log.rs` | what only the log output of a node shows |
//! | `world.rs` | the nodes and clients, as the director controls them |
//! | `metadata.rs` | follows the metadata log |
//! | `logs.rs` | reads the leaders' logs |
//! | `real.rs` | [`run_on_kafka`]: the main loop |
//! | `restarts.rs` | measures how long nodes need to restart on this machine |
//! | `topics.rs` | the topics with which both kinds of run start |
//! | `simulated.rs` | [`Simulations`]: the runs that start as the real one did |
//! | `measure/` | derives what is compared from the events of either kind of run |
//! | `compare.rs` | [`compare`], with the tolerances |
//! | `limits.rs` | [`compare_limits`]: the limits of `[expect]` |

mod compare;
mod distribution;
mod limits;
mod logs;
mod measure;
mod metadata;
mod network;
mod node;
mod real;
mod restarts;
mod server_log;
mod simulated;
mod topics;
mod unsupported;
mod world;

pub use compare::compare;
pub use distribution::Distribution;
pub use limits::{compare_limits, limits_of};
pub use network::{Network, enter_namespace};
pub use real::{RealOptions, run_on_kafka};
pub use simulated::{SimulatedRun, Simulations, observe, scenario_digest, without_expectations};
pub use unsupported::unsupported;

/// The reason why a plan could not be run on Kafka.
#[derive(Debug, thiserror::Error)]
pub enum ConfirmError {
    /// Java, Kafka or another program is missing or has failed. The text has a remedy.
    #[error("{0}")]
    Environment(String),
    /// An operation on a file or a process has failed.
    #[error("failed to {what}: {source}")]
    Io { what: String, source: std::io::Error },
    /// The user has pressed Ctrl-C.
    #[error("interrupted; all Kafka nodes are stopped")]
    Interrupted,
}

/// Returns a conversion of I/O errors. `what` completes "failed to ...".
fn failed_to(what: impl ToString) -> impl FnOnce(std::io::Error) -> ConfirmError {
    move |source| ConfirmError::Io { what: what.to_string(), source }
}
