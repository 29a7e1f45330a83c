//! Speed: figures per CPU-second. Never part of a test: a test must not depend on the machine.
//!
//! | file | what |
//! |---|---|
//! | `figures.rs` | [`FIGURES`]: every figure with its definition, its bar and how it is measured |
//! | `scenes.rs` | the clusters that are measured, as scenarios |
//! | `storage.rs` | the cleaner and recovery, on their own |
//! | `history.rs` | the history on which `kafkasim check` is measured |
//! | `memory.rs` | the most memory that a run ever has, in a process of its own |
//! | `stopwatch.rs` | [`Stopwatch`]: wall and CPU time |
//!
//! To add a figure: a function and one row in `figures.rs`.

mod figures;
mod history;
mod memory;
mod scenes;
mod stopwatch;
mod storage;

pub use figures::FIGURES;
pub use memory::one_run_of;
pub use stopwatch::Stopwatch;

/// Why a figure cannot be measured.
#[derive(Debug, thiserror::Error)]
pub enum BenchError {
    /// A scene is no scenario: a bug of ours.
    #[error("bench {name}: {why}")]
    Scene {
        /// Of the scene.
        name: &'static str,
        /// What is wrong with it.
        why: String,
    },
    /// Nobody has a scene of this name.
    #[error("there is no scene {0}")]
    Unknown(String),
    /// The system does not tell the peak of memory.
    #[error("failed to measure memory in a process of its own: {0}")]
    Memory(String),
}
