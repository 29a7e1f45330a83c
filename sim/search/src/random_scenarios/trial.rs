//! Runs a random plan and extracts its notable result.

use broker::collections::sort;
use checks::{Cause, Harm};
use plan::Plan;
use plan::seed::Seed;
use reports::model::{CauseKind, Verdict};
use run::{RunOptions, RunOutcome, RunSetup, simulate};
use serde::{Deserialize, Serialize};
use simulator::language::{LANGUAGE, ScenarioError};

use super::{Kind, file};

/// The result of running one random plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    /// The feature that the plan was made to have.
    pub kind: Kind,
    /// The plan's seed.
    pub seed: u64,
    /// The verdict of the run.
    pub verdict: Verdict,
    /// The exit code that running the plan's scenario file gives, or 0 if it has no `problem`.
    pub exit_code: u8,
    /// The notable result, if any: a violation, an anomaly that the plan does not accept, or an
    /// inconclusive run.
    pub problem: Option<Problem>,
    /// Each distinct anomaly that a setting or an admin operation permits, with its reason.
    pub labeled: Vec<String>,
    /// The fingerprint of the run: a digest of all its events.
    pub fingerprint: String,
}

/// A problem found in a run. Two with the same [`Problem::cause`] count as the same problem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// The check that detected the problem first, or `panic`, `unaccepted` or `inconclusive`.
    pub check: String,
    /// A one-sentence description.
    pub summary: String,
}

impl Problem {
    /// The value of [`Problem::check`] for an anomaly that the plan does not accept.
    pub const UNACCEPTED: &str = "unaccepted";

    /// Returns the problem with this run, or `None` if it has only what its plan accepts. Unlike for the verdict, an
    /// outage that never ends must be accepted too.
    pub fn of(outcome: &RunOutcome) -> Option<Problem> {
        let with_reasons =
            |check: &str| Problem { check: check.to_owned(), summary: outcome.conclusion.reasons.join("; ") };
        match outcome.conclusion.verdict {
            Verdict::Violation => Some(violated(outcome).unwrap_or_else(|| with_reasons("panic"))),
            Verdict::Inconclusive if has_stopped_early(outcome) => None,
            Verdict::Inconclusive => Some(with_reasons("inconclusive")),
            Verdict::Pass | Verdict::Harm => {
                let loss = unaccepted(outcome).find(|loss| !is_unavoidable_breakdown(loss))?;
                let summary =
                    format!("{} found {} {}: {}", loss.check, loss.subject, loss.anomaly, loss.reason);
                Some(Problem { check: Problem::UNACCEPTED.to_owned(), summary })
            }
        }
    }

    /// Returns whether this is a violation, as opposed to an unaccepted anomaly or an inconclusive run.
    pub fn is_violation(&self) -> bool {
        self.check != Problem::UNACCEPTED && !self.is_inconclusive()
    }

    /// Returns whether the run has neither passed nor failed.
    pub fn is_inconclusive(&self) -> bool {
        self.check == "inconclusive"
    }

    /// Returns the check and summary with numbers replaced by `#`, as a key for deduplication.
    pub fn cause(&self) -> String {
        let mut cause = format!("{}: ", self.check);
        for c in self.summary.chars() {
            if !c.is_ascii_digit() {
                cause.push(c);
            } else if cause.ends_with('#') {
            } else {
                cause.push('#');
            }
        }
        cause
    }
}

/// Returns whether a run in ZooKeeper mode is inconclusive because all checks stopped, as they do once
/// committed metadata is lost, before they had compared anything.
fn has_stopped_early(outcome: &RunOutcome) -> bool {
    outcome.conclusion.verdict == Verdict::Inconclusive
        && outcome.plan.is_zookeeper_mode()
        && outcome.check_results.stopped_at.is_some()
}

/// Returns the harm that a plan does not accept.
fn unaccepted(outcome: &RunOutcome) -> impl Iterator<Item = &Harm> {
    // Not `RunOutcome::harms`, which omits a loss that another check reports with another cause.
    let findings = outcome.check_results.findings.iter();
    let all = findings.flat_map(|finding| &finding.harms);
    all.filter(|loss| !loss.is_accepted(&outcome.plan.expect.accept))
}

/// Returns whether an anomaly is a breakdown of a migration that neither a config nor the operator can avoid. Accepting
/// its cause, `metadata-lost`, would cover every other loss of metadata too.
fn is_unavoidable_breakdown(loss: &Harm) -> bool {
    matches!(loss.cause, Cause::MigrationBrokeDown(how) if how.is_unavoidable())
}

impl Trial {
    /// Generates the scenario for this kind and seed, and runs it. An error is a bug in the generator.
    pub fn run(kind: Kind, seed: u64) -> Result<Trial, ScenarioError> {
        Trial::of_file(kind, seed, &file(kind, seed))
    }

    /// Runs the text of a random scenario.
    pub fn of_file(kind: Kind, seed: u64, text: &str) -> Result<Trial, ScenarioError> {
        let parsed = LANGUAGE.parse(&format!("{kind}-{seed}.toml"), text).map_err(ScenarioError::File)?;
        let plan = Plan::build(&parsed, Seed(seed))?;
        let outcome = simulate(&plan, &RunSetup::kafka(), RunOptions::default());
        let problem = Problem::of(&outcome);
        let exit_code = if problem.is_some() { outcome.conclusion.exit_code } else { 0 };
        let labeled = labeled(&outcome, |_| true);
        let verdict = outcome.conclusion.verdict;
        Ok(Trial { kind, seed, verdict, exit_code, problem, labeled, fingerprint: outcome.fingerprint })
    }
}

/// Returns each anomaly that one of the wanted causes explains, with its reason, once.
pub fn labeled(outcome: &RunOutcome, is_wanted: impl Fn(CauseKind) -> bool) -> Vec<String> {
    let losses = outcome.harms.iter().filter(|loss| is_wanted(loss.cause.kind()));
    let mut labeled: Vec<String> = losses.map(|loss| format!("{}: {}", loss.anomaly, loss.reason)).collect();
    sort(&mut labeled);
    labeled.dedup();
    labeled
}

/// Returns the earliest violation of any check; `None` if there is none, as when the run only had a panic.
fn violated(outcome: &RunOutcome) -> Option<Problem> {
    let violated = outcome.check_results.findings.iter().filter(|finding| finding.is_violated());
    let first = violated
        .filter_map(|finding| Some((finding.check, finding.violations.first()?)))
        .min_by_key(|(_, first)| first.event);
    first.map(|(name, first)| Problem { check: name.to_owned(), summary: first.summary.clone() })
}
