//! The phases of a run: `start` boots the cluster, run phases apply the workload and inject faults, and
//! `settle` heals the faults and checks liveness.

use serde::{Deserialize, Serialize};

use super::{Condition, Heal, Micros, Span};

/// A phase of a run: a `[[phase]]` table, or a default `start` or `settle` phase that is added if the file
/// has none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Phase {
    /// Unique name.
    pub name: String,
    /// The kind of phase, determined by its name: `start`, `settle`, or anything else.
    pub kind: PhaseKind,
    /// The condition on which the phase ends.
    pub end: PhaseEnd,
    /// The faults that are undone when the phase begins. Default: in `settle`, all except crashes and
    /// shutdowns of nodes without `for`; none elsewhere.
    pub heal: Option<Heal>,
    /// The span of the table; `None` for a default phase.
    pub span: Option<Span>,
}

/// The role of a phase in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PhaseKind {
    /// The cluster boots, without faults or clients. By default it lasts until every partition has a full
    /// ISR, at most 60 s.
    Start,
    /// Clients run and faults are injected.
    Run,
    /// Faults are healed, producers stop and consumers drain. Liveness is checked here. By default it
    /// lasts until `drained && all_isr_full`, at most 60 s.
    Settle,
}

/// The condition on which a phase ends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PhaseEnd {
    /// `for`: the phase ends after this duration.
    For { length: Micros },
    /// `until`: the phase ends when the condition holds, waiting at most `within` (default: the rest of the
    /// time limit). In `settle`, an unmet condition is a liveness violation or, with that check off, makes
    /// the run inconclusive. In other phases it makes the run inconclusive.
    Until { condition: Condition, within: Option<Micros> },
    /// The default for a run phase: it ends `quiet` after the last scripted fault has completed, or after the
    /// phase began if there is none. Unfired faults expire at the simulated time `at_most`, which is computed
    /// from their triggers. The phase also waits for producers to send their `records`.
    AfterFaults { quiet: Micros, at_most: Micros },
}
