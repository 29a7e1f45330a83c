//! Benchmarks, measured per CPU-second. They are never part of a test, because tests must not depend on the
//! machine's speed.
//!
//! | file | contents |
//! |---|---|
//! | `benchmarks.rs` | [`BENCHMARKS`]: every benchmark with its definition, threshold and measurement |
//! | `workloads.rs` | the scenarios that are measured |
//! | `storage.rs` | the log cleaner and log recovery, without a cluster |
//! | `history.rs` | the history on which `kafkasim check` is measured |
//! | `memory.rs` | peak memory of a run, measured in a child process |
//! | `command.rs` | the command line |
//!
//! To add a benchmark, add a function and a row in `benchmarks.rs`.

mod benchmarks;
mod command;
mod history;
mod memory;
mod storage;
mod workloads;

use kafkasim::cli::{Exit, Failure, Stopwatch};

use benchmarks::BENCHMARKS;
pub use command::{BenchArgs, bench};
use memory::run_and_get_peak_rss;

/// The reason a benchmark could not be measured.
#[derive(Debug, thiserror::Error)]
pub enum BenchError {
    /// A built-in benchmark scenario is invalid or failed to run. This is a bug in kafkasim.
    #[error("bench {name}: {why}")]
    BenchScenario {
        /// The name of the benchmark scenario.
        name: &'static str,
        /// The reason that the benchmark scenario is invalid or failed.
        why: String,
    },
    /// No benchmark scenario has this name.
    #[error("unknown benchmark scenario {0}")]
    Unknown(String),
    /// The peak memory could not be obtained from the operating system.
    #[error("failed to measure memory in a child process: {0}")]
    Memory(String),
}

impl From<BenchError> for Failure {
    fn from(error: BenchError) -> Failure {
        let exit = match error {
            BenchError::BenchScenario { .. } => Exit::Internal,
            BenchError::Unknown(_) => Exit::Usage,
            BenchError::Memory(_) => Exit::Io,
        };
        Failure::new(exit, error.to_string())
    }
}
