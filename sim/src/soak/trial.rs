//! Runs a plan and says what is remarkable about it.

use broker::collections::sort;
use reports::model::{CauseKind, Verdict};
use serde::{Deserialize, Serialize};

use super::{Kind, file, second_opinion};
use crate::language::LANGUAGE;
use crate::plan::{Plan, PlanError};
use crate::run::Outcome;
use crate::seed::Seed;

/// A plan that was run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trial {
    /// What it was to show.
    pub kind: Kind,
    /// Its seed.
    pub seed: u64,
    /// As of a run of its file.
    pub exit_code: u8,
    /// What is remarkable: a violation, a permitted anomaly that the plan does not allow for, or no verdict at all.
    pub find: Option<Find>,
    /// Each anomaly that a setting or a request permits, with its reason, once.
    pub permitted: Vec<String>,
    /// Digest of everything that happened.
    pub fingerprint: String,
}

/// What is wrong with a run. Two finds with the same [`Find::cause`] are one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Find {
    /// The check that saw it first, `panic`, `second-opinion`, or `inconclusive`.
    pub check: String,
    /// One sentence.
    pub summary: String,
}

impl Find {
    /// What is wrong with this run, if anything is.
    pub fn of(outcome: &Outcome) -> Option<Find> {
        let reasons = || outcome.conclusion.reasons.join("; ");
        match outcome.conclusion.verdict {
            Verdict::Pass => None,
            Verdict::Violation => {
                Some(violated(outcome).unwrap_or_else(|| Find { check: "panic".into(), summary: reasons() }))
            }
            Verdict::PermittedLoss => Some(Find { check: "permitted".into(), summary: reasons() }),
            Verdict::Inconclusive => Some(Find { check: "inconclusive".into(), summary: reasons() }),
        }
    }

    /// Did something happen that no configuration allows? Otherwise a setting permits it, or the run proves nothing.
    pub fn is_violation(&self) -> bool {
        !["permitted", "inconclusive"].contains(&self.check.as_str())
    }

    /// Check and sentence without the numbers in it.
    pub fn cause(&self) -> String {
        let mut cause = format!("{}: ", self.check);
        for c in self.summary.chars() {
            match c.is_ascii_digit() {
                true if cause.ends_with('#') => {}
                true => cause.push('#'),
                false => cause.push(c),
            }
        }
        cause
    }
}

/// A generator's mistake: its file is not a plan.
#[derive(Debug, thiserror::Error)]
pub enum TrialError {
    /// The language refuses it.
    #[error("{0}")]
    File(scenarios::diagnostic::Report),
    /// Its values do not fit together.
    #[error("{0}")]
    Plan(#[from] PlanError),
}

/// The plan of a kind and a seed.
pub(super) fn plan(kind: Kind, seed: u64) -> Result<Plan, TrialError> {
    let text = file(kind, seed);
    let parsed = LANGUAGE.parse(&format!("{kind}-{seed}.toml"), &text).map_err(TrialError::File)?;
    Ok(Plan::draw(&parsed, Seed(seed))?)
}

impl Trial {
    /// Draws the plan of this seed and runs it.
    pub fn run(kind: Kind, seed: u64) -> Result<Trial, TrialError> {
        let (outcome, disagreement) = second_opinion::run(&plan(kind, seed)?);
        let (exit_code, find) = (outcome.conclusion.exit_code, Find::of(&outcome));
        let find = find.clone().filter(Find::is_violation).or(disagreement).or(find);
        let permitted = permitted(&outcome, |_| true);
        Ok(Trial { kind, seed, exit_code, find, permitted, fingerprint: outcome.fingerprint })
    }
}

/// Returns each anomaly that one of the wanted causes explains, with its reason, once.
pub fn permitted(outcome: &Outcome, is_wanted: impl Fn(CauseKind) -> bool) -> Vec<String> {
    let losses = outcome.losses().into_iter().map(|(_, loss)| loss).filter(|loss| is_wanted(loss.cause));
    let mut permitted: Vec<String> = losses.map(|one| format!("{}: {}", one.anomaly, one.reason)).collect();
    sort(&mut permitted);
    permitted.dedup();
    permitted
}

/// The first violation of all, if no panic came instead.
fn violated(outcome: &Outcome) -> Option<Find> {
    let violated = outcome.judgement.findings.iter().filter(|finding| finding.is_violated());
    let first = violated
        .filter_map(|finding| Some((finding.check, finding.violations.first()?)))
        .min_by_key(|(_, first)| first.event);
    first.map(|(name, first)| Find { check: name.to_owned(), summary: first.summary.clone() })
}
