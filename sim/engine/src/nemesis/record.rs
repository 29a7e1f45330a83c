//! The nemesis's record of a run's phases.

use broker::time::Instant;
use scenarios::model::PhaseKind;

/// The record of a phase that has started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PhaseRecord {
    /// The phase's name.
    pub name: String,
    /// The kind of phase: start, run or settle.
    pub kind: PhaseKind,
    /// The time at which the phase started.
    pub start: Instant,
    /// The time at which the phase ended; `None` if the run ended first.
    pub end: Option<Instant>,
    /// Whether the phase's end condition was met in time.
    pub is_met: bool,
}
