//! The verdict, outcome and end reason of a run.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The result of a run, regardless of what the scenario expects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// No check was violated, no record was harmed, every fault fired, every goal was reached.
    Pass,
    /// A check found something that the configuration does not allow.
    Violation,
    /// Records were lost, duplicated, reordered, skipped or failed, or results are wrong, whether or not the scenario accepts
    /// that. The report names the cause and the events responsible.
    Harm,
    /// The run proves nothing: a fault did not fire, a goal was not reached, no check was evaluated, or the
    /// run ended early.
    Inconclusive,
}

/// The result of comparing the verdict with the expectation. CI systems should read this value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The verdict is the one that the scenario expects.
    AsExpected,
    /// The verdict is not the expected one: there is an unexpected finding, or an expected one is absent.
    Unexpected,
    /// The verdict is inconclusive, so it cannot be compared with the expectation.
    Inconclusive,
}

/// Why the run ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum EndReason {
    /// The normal end: all phases finished, the faults were healed and the queues were drained.
    Settled,
    /// The scenario's `time_limit` of simulated time was reached before the cluster settled.
    TimeLimit,
    /// The run exceeded its `event_budget`: it is very long, or has a livelock.
    EventBudget,
    /// The wall-clock watchdog stopped a run whose simulated time had stopped advancing. This depends on the machine.
    WallWatchdog,
    /// The process exceeded its memory budget. This depends on the machine.
    MemoryBudget,
    /// A node panicked.
    Panic,
    /// The run reached the time or event given by `--until`.
    StopRequested,
    /// The simulation could not continue.
    Fatal,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Verdict::Pass => "pass",
            Verdict::Violation => "violation",
            Verdict::Harm => "harm",
            Verdict::Inconclusive => "inconclusive",
        })
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Outcome::AsExpected => "as-expected",
            Outcome::Unexpected => "unexpected",
            Outcome::Inconclusive => "inconclusive",
        })
    }
}

impl EndReason {
    /// Returns whether the machine's memory or speed has ended the run, so that it may end otherwise on another one.
    pub fn is_machine_limit(self) -> bool {
        matches!(self, EndReason::WallWatchdog | EndReason::MemoryBudget)
    }
}

impl fmt::Display for EndReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            EndReason::Settled => "settled",
            EndReason::TimeLimit => "time-limit",
            EndReason::EventBudget => "event-budget",
            EndReason::WallWatchdog => "wall-watchdog",
            EndReason::MemoryBudget => "memory-budget",
            EndReason::Panic => "panic",
            EndReason::StopRequested => "stop-requested",
            EndReason::Fatal => "fatal",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn display_matches_the_json_value() {
        for verdict in [Verdict::Pass, Verdict::Violation, Verdict::Harm, Verdict::Inconclusive] {
            assert_eq!(serde_json::to_string(&verdict).unwrap(), format!("\"{verdict}\""));
        }
        for outcome in [Outcome::AsExpected, Outcome::Unexpected, Outcome::Inconclusive] {
            assert_eq!(serde_json::to_string(&outcome).unwrap(), format!("\"{outcome}\""));
        }
        for end in [
            EndReason::Settled,
            EndReason::TimeLimit,
            EndReason::EventBudget,
            EndReason::WallWatchdog,
            EndReason::MemoryBudget,
            EndReason::Panic,
            EndReason::StopRequested,
            EndReason::Fatal,
        ] {
            assert_eq!(serde_json::to_string(&end).unwrap(), format!("\"{end}\""));
        }
    }
}
