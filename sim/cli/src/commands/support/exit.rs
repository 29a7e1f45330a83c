//! The exit codes. They are stable, because scripts and CI systems depend on them.
//!
//! Verdict codes stay below 126, where the shell's own codes start. Codes from 64 follow `sysexits.h`.

use std::fmt;

use reports::model::Outcome;

/// The reason that the process exits. If several apply, the precedence is `Internal`, `Nondeterminism`,
/// `Unexpected`, `Inconclusive`. An interruption overrides the verdicts so far, because an incomplete
/// suite has no verdict.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exit {
    /// All results are as expected.
    #[default]
    AsExpected,
    /// An unexpected violation or harm occurred, or an expected one did not.
    Unexpected,
    /// A fault never fired, a goal was not reached, or a limit was hit.
    Inconclusive,
    /// The same binary, scenario and seed gave two different runs.
    Nondeterminism,
    /// Nothing was selected to run.
    NothingSelected,
    /// The shards to merge do not form one complete result.
    Incomplete,
    /// The command line is invalid.
    Usage,
    /// The scenario file is invalid.
    ScenarioInvalid,
    /// A file or directory could not be read or written.
    Io,
    /// A bug in kafkasim, such as a panic that is not an asserted broker invariant.
    Internal,
    /// Interrupted by Ctrl-C; partial results are reported.
    Interrupted,
}

impl From<Outcome> for Exit {
    fn from(outcome: Outcome) -> Exit {
        match outcome {
            Outcome::AsExpected => Exit::AsExpected,
            Outcome::Unexpected => Exit::Unexpected,
            Outcome::Inconclusive => Exit::Inconclusive,
        }
    }
}

impl Exit {
    /// All exit codes, in numerical order.
    pub const ALL: [Exit; 11] = [
        Exit::AsExpected,
        Exit::Unexpected,
        Exit::Inconclusive,
        Exit::Nondeterminism,
        Exit::NothingSelected,
        Exit::Incomplete,
        Exit::Usage,
        Exit::ScenarioInvalid,
        Exit::Internal,
        Exit::Io,
        Exit::Interrupted,
    ];

    /// Returns the process exit code.
    pub fn code(self) -> u8 {
        match self {
            Exit::AsExpected => 0,
            Exit::Unexpected => 1,
            Exit::Inconclusive => 2,
            Exit::Nondeterminism => 3,
            Exit::NothingSelected => 4,
            Exit::Incomplete => 5,
            Exit::Usage => 64,
            Exit::ScenarioInvalid => simulator::suite::INVALID_INPUT,
            Exit::Internal => 70,
            Exit::Io => 74,
            Exit::Interrupted => 130,
        }
    }

    /// Returns the description of the code for the help.
    pub fn meaning(self) -> &'static str {
        match self {
            Exit::AsExpected => "all results are as expected",
            Exit::Unexpected => "an unexpected violation or anomaly, or a missing expected one",
            Exit::Inconclusive => {
                "inconclusive: a fault never fired, a goal was not reached, or a limit was hit"
            }
            Exit::Nondeterminism => "nondeterminism: the same seed gave two different runs",
            Exit::NothingSelected => "nothing was selected to run",
            Exit::Incomplete => {
                "incomplete merge: a shard or seed is missing, duplicated or from another command"
            }
            Exit::Usage => "the command line is invalid",
            Exit::ScenarioInvalid => "the scenario file is invalid",
            Exit::Internal => "internal error: a bug in kafkasim",
            Exit::Io => "a file or directory could not be read or written",
            Exit::Interrupted => "interrupted; partial results are written",
        }
    }

    /// Returns the variant for a code from a report, or `Internal` if the code is unknown.
    pub fn from_code(code: i32) -> Exit {
        Exit::ALL.into_iter().find(|e| i32::from(e.code()) == code).unwrap_or(Exit::Internal)
    }

    /// Returns the severity, which decides the exit code of several runs.
    fn rank(self) -> u8 {
        match self {
            Exit::AsExpected => 0,
            Exit::Inconclusive => 1,
            Exit::Unexpected => 2,
            Exit::Nondeterminism => 3,
            Exit::NothingSelected | Exit::Incomplete => 4,
            Exit::Interrupted => 5,
            Exit::Usage => 6,
            Exit::ScenarioInvalid => 7,
            Exit::Io => 8,
            Exit::Internal => 9,
        }
    }

    /// Returns the more severe of two exit codes.
    pub fn and(self, other: Exit) -> Exit {
        if other.rank() > self.rank() { other } else { self }
    }

    /// Renders the table of exit codes for `--help`.
    pub fn table() -> String {
        let rows = Exit::ALL.map(|e| format!("  {:>3}  {}", e.code(), e.meaning()));
        format!("Exit codes:\n{}", rows.join("\n"))
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.code(), self.meaning())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_severe_code_wins() {
        assert_eq!(Exit::Inconclusive.and(Exit::Unexpected), Exit::Unexpected);
        assert_eq!(Exit::Nondeterminism.and(Exit::Unexpected), Exit::Nondeterminism);
        assert_eq!(Exit::Internal.and(Exit::Nondeterminism), Exit::Internal);
        assert_eq!(Exit::AsExpected.and(Exit::AsExpected), Exit::AsExpected);
    }

    #[test]
    fn an_interrupted_suite_has_no_verdict() {
        assert_eq!(Exit::Unexpected.and(Exit::Interrupted), Exit::Interrupted);
        assert_eq!(Exit::Interrupted.and(Exit::Internal), Exit::Internal);
    }

    #[test]
    fn an_unknown_code_is_an_internal_error() {
        assert_eq!(Exit::from_code(3), Exit::Nondeterminism);
        assert_eq!(Exit::from_code(70), Exit::Internal);
        assert_eq!(Exit::from_code(99), Exit::Internal);
    }

    #[test]
    fn codes_are_unique_and_round_trip() {
        for exit in Exit::ALL {
            assert_eq!(Exit::from_code(i32::from(exit.code())), exit);
        }
        assert!(Exit::ALL.windows(2).all(|pair| pair[0].code() < pair[1].code()));
    }
}
