//! Runs a random scenario with its endings, and extracts the notable result of each run.

use std::sync::{Arc, PoisonError};

use broker::collections::sort;
use checks::{Cause, Harm};
use plan::Plan;
use plan::seed::Seed;
use reports::model::{CauseKind, Outcome, Verdict};
use run::{RunOptions, RunOutcome, RunSetup, simulate, simulate_with_strategy};
use scenarios::Parsed;
use serde::{Deserialize, Serialize};
use simulator::language::{LANGUAGE, ScenarioError};

use super::endings::{ChosenEnding, EndingScript, Endings};
use super::{Kind, RandomScenario};
use crate::explore::{Branching, ExploreError, Leaf, SearchSpace};
use crate::findings::rare_branches;
use crate::tree::{BranchMode, Chooser, run_branches};

/// How the run of a scenario with walks branches. Many scenarios find more than many walks through one.
const WALKS: Branching =
    Branching { first_steps: 1, sequences: 3, near_loss: 2, endings: 0, ..Branching::DEFAULT };

/// The reason why a random scenario could not run.
#[derive(Debug, thiserror::Error)]
pub enum TrialError {
    /// The generator has a bug.
    #[error("generated an invalid scenario: {0}")]
    Invalid(String),
    /// The run could not be branched.
    #[error(transparent)]
    Search(#[from] ExploreError),
}

/// The result of a random scenario, or of one of its endings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    /// The name of its file, without the extension, such as `mixed-7` or `mixed-7-kill-2`.
    pub name: String,
    /// Whether it is an ending or a walk.
    pub is_ending: bool,
    /// The text of its file, if it has a `problem`.
    pub file: Option<String>,
    /// The names of the rare branches that its nodes took.
    pub rare_branches: Vec<String>,
    /// The verdict of the run.
    pub verdict: Verdict,
    /// The exit code that running the plan's scenario file gives, or 0 if it has no `problem`.
    pub exit_code: u8,
    /// The notable result, if any: a violation, an anomaly that the plan does not accept or that has no cause, or an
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
    /// The check that detected the problem first, or `panic`, `unaccepted`, `unknown-cause` or `inconclusive`.
    pub check: String,
    /// A one-sentence description.
    pub summary: String,
}

impl Problem {
    /// The value of [`Problem::check`] for an anomaly that the plan does not accept.
    const UNACCEPTED: &str = "unaccepted";
    /// The value of [`Problem::check`] for harm that no cause explains, whatever the plan accepts.
    const UNKNOWN_CAUSE: &str = "unknown-cause";

    /// Returns the problem with this run, or `None` if it has only what its plan accepts and a cause explains. Unlike for
    /// the verdict, an outage that never ends must be accepted too.
    pub fn of(outcome: &RunOutcome) -> Option<Problem> {
        let with_reasons =
            |check: &str| Problem { check: check.to_owned(), summary: outcome.conclusion.reasons.join("; ") };
        match outcome.conclusion.verdict {
            Verdict::Violation => Some(violated(outcome).unwrap_or_else(|| with_reasons("panic"))),
            Verdict::Inconclusive if has_stopped_early(outcome) => None,
            Verdict::Inconclusive => Some(with_reasons("inconclusive")),
            Verdict::Pass | Verdict::Harm => {
                let unknown = outcome.harms.iter().find(|loss| loss.cause.kind() == CauseKind::Unknown);
                let check = if unknown.is_some() { Problem::UNKNOWN_CAUSE } else { Problem::UNACCEPTED };
                let loss =
                    unknown.or_else(|| unaccepted(outcome).find(|loss| !is_unavoidable_breakdown(loss)))?;
                let summary =
                    format!("{} found {} {}: {}", loss.check, loss.subject, loss.anomaly, loss.reason);
                Some(Problem { check: check.to_owned(), summary })
            }
        }
    }

    /// Returns whether this is a violation, as opposed to harm or an inconclusive run.
    pub fn is_violation(&self) -> bool {
        !self.is_harm() && !self.is_inconclusive()
    }

    /// Returns whether this is harm that the plan does not accept, or that has no cause.
    pub fn is_harm(&self) -> bool {
        [Problem::UNACCEPTED, Problem::UNKNOWN_CAUSE].contains(&self.check.as_str())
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

impl RandomScenario {
    fn parse(&self, ending: Option<&EndingScript>) -> Result<Parsed, ScenarioError> {
        LANGUAGE
            .parse(&format!("{}.toml", self.name(ending)), &self.file(ending))
            .map_err(ScenarioError::File)
    }

    /// Builds its plan, or that of an ending, from the text of its file.
    pub(super) fn plan(&self, ending: Option<&EndingScript>) -> Result<Plan, ScenarioError> {
        Ok(Plan::build(&self.parse(ending)?, Seed(self.seed))?)
    }

    /// Runs its walks. They exceed the fault budget, so only harm without a cause is a problem.
    fn walk(&self, mode: BranchMode, keeps_files: bool) -> Result<Vec<Trial>, TrialError> {
        let parsed = self.parse(None).map_err(|error| TrialError::Invalid(error.to_string()))?;
        let space = SearchSpace::of(&parsed).map_err(ExploreError::BaseScenario)?;
        let seed = Seed(self.seed);
        let trial = |(number, leaf): (u32, Leaf)| {
            let walk = format!("walk-{number}");
            let problem = leaf.problem.filter(|problem| problem.check != Problem::UNACCEPTED);
            let outcome = match &problem {
                None => Outcome::AsExpected,
                Some(problem) if problem.is_inconclusive() => Outcome::Inconclusive,
                Some(_) => Outcome::Unexpected,
            };
            Trial {
                name: format!("{}-{walk}", self.name(None)),
                is_ending: true,
                file: (keeps_files || problem.is_some()).then(|| space.file(&walk, seed, &leaf.steps)),
                rare_branches: leaf.rare_branches,
                verdict: leaf.verdict,
                exit_code: run::exit_code(outcome),
                problem,
                labeled: leaf.labeled,
                fingerprint: leaf.fingerprint,
            }
        };
        Ok((1..).zip(space.walk(seed, WALKS, mode)?.leaves).map(trial).collect())
    }
}

impl Trial {
    /// Generates the scenario for this kind and seed, and runs it. The results of its endings come before its own.
    pub fn run(kind: Kind, seed: u64, mode: BranchMode) -> Result<Vec<Trial>, TrialError> {
        Trial::run_all(kind, seed, mode, false)
    }

    /// Like [`Trial::run`], but every result has its file.
    pub fn run_with_files(kind: Kind, seed: u64, mode: BranchMode) -> Result<Vec<Trial>, TrialError> {
        Trial::run_all(kind, seed, mode, true)
    }

    fn run_all(kind: Kind, seed: u64, mode: BranchMode, keeps_files: bool) -> Result<Vec<Trial>, TrialError> {
        let scenario = Arc::new(RandomScenario::generate(kind, seed));
        let plan = scenario.plan(None).map_err(|error| TrialError::Invalid(error.to_string()))?;
        if !scenario.has_endings {
            let mut trials =
                if scenario.base.has.walks { scenario.walk(mode, keeps_files)? } else { Vec::new() };
            let outcome = simulate(&plan, &RunSetup::kafka(), RunOptions::default());
            trials.push(Trial::of(outcome, &scenario, None, keeps_files));
            return Ok(trials);
        }
        let run = |chooser: Chooser| {
            let chosen = ChosenEnding::default();
            let strategy = Box::new(Endings::new(scenario.clone(), chooser, chosen.clone()));
            let outcome = simulate_with_strategy(&plan, &RunSetup::kafka(), RunOptions::default(), strategy);
            let ending = chosen.lock().unwrap_or_else(PoisonError::into_inner).take();
            if ending.is_some() && outcome.plan.faults.len() == plan.faults.len() {
                scenario.plan(ending.as_ref()).map_err(|error| error.to_string())?;
            }
            Ok(Trial::of(outcome, &scenario, ending.as_ref(), keeps_files))
        };
        let trials: Result<Vec<Trial>, String> =
            run_branches(mode, run).map_err(ExploreError::Tree)?.leaves.into_iter().collect();
        trials.map_err(TrialError::Invalid)
    }

    fn of(
        outcome: RunOutcome,
        scenario: &RandomScenario,
        ending: Option<&EndingScript>,
        keeps_file: bool,
    ) -> Trial {
        let problem = Problem::of(&outcome);
        Trial {
            name: scenario.name(ending),
            is_ending: ending.is_some(),
            file: (keeps_file || problem.is_some()).then(|| scenario.file(ending)),
            rare_branches: rare_branches(&outcome),
            verdict: outcome.conclusion.verdict,
            exit_code: if problem.is_some() { outcome.conclusion.exit_code } else { 0 },
            problem,
            labeled: labeled(&outcome, |_| true),
            fingerprint: outcome.fingerprint,
        }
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
