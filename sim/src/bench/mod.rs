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
//! | `stopwatch.rs` | [`Stopwatch`]: wall and CPU time |
//!
//! To add a benchmark, add a function and a row in `benchmarks.rs`.

mod benchmarks;
mod history;
mod memory;
mod stopwatch;
mod storage;
mod workloads;

pub use benchmarks::BENCHMARKS;
pub use memory::run_and_get_peak_rss;
pub use stopwatch::Stopwatch;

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
