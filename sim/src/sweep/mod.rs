//! Configurations compared: a grid of settings, each cell on the same seeds, so that differences are the configuration's.
//!
//! A sweep asks what happens, so what the file expects does not count, and every check is on: one that is off counts nothing.
//! *Invariant:* all cells that have figures have them from the same seeds, whenever the sweep is stopped.
//!
//! | file | what |
//! |---|---|
//! | `axis.rs` | [`axes`]: from `[sweep.matrix]` and `--set PATH=A,B,C` |
//! | `grid.rs` | [`Grid`]: the cells, the order of their runs, the report |
//! | `sample.rs` | [`Sample`]: what one run has cost; the table of measures |
//! | `pareto.rs` | which cells nobody should choose |
//!
//! To add a measure: one row in `sample.rs`.

mod axis;
mod grid;
mod pareto;
mod sample;

pub use axis::axes;
pub use grid::Grid;
pub use sample::Sample;

/// Why there is no grid.
#[derive(Debug, thiserror::Error)]
pub enum SweepError {
    /// What was asked for makes no sense; with the remedy.
    #[error("{0}")]
    Usage(String),
    /// A value is a mistake, whatever it is combined with.
    #[error("{0}")]
    Scenario(scenarios::Report),
}
