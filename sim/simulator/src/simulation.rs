//! One finished run of a scenario.

use checks::Harm;
use plan::seed::Seed;
use plan::{Plan, PlanError};
use reports::Report;
use run::{RunOptions, RunOutcome, RunSetup, determinism, simulate_and_explain};

use crate::integrity::{verify_consistency, verify_determinism};
use crate::report::{ScenarioSource, Suggestion, report_with_suggestions};

/// A finished run, with its report.
pub struct Simulation {
    /// The verdict, the figures, each harm with its cause, and the results of the checks. Its changes are untested.
    pub report: Report,
    /// The edits behind the report's changes, which [`Reruns`](crate::report::Reruns) can test.
    pub suggestions: Vec<Suggestion>,
    /// The data from which the report was built, with the trace and the metrics if the options asked for them.
    pub outcome: RunOutcome,
}

impl Simulation {
    /// Runs a scenario with a seed to its end.
    ///
    /// # Errors
    ///
    /// Fails if the values that the seed selects give no valid plan.
    pub fn of_seed(source: &ScenarioSource, seed: u64) -> Result<Simulation, PlanError> {
        let plan = Plan::build(&source.parsed, Seed(seed))?;
        Ok(Simulation::of_plan(source, &plan, RunOptions::default()))
    }

    /// Runs a plan of the scenario `source`. A run with a violation or a loss may be repeated, to find the events that led to it.
    pub fn of_plan(source: &ScenarioSource, plan: &Plan, options: RunOptions) -> Simulation {
        let outcome = simulate_and_explain(plan, &RunSetup::kafka(), options);
        let (mut report, suggestions) = report_with_suggestions(&outcome, source);
        verify_consistency(&mut report);
        Simulation { report, suggestions, outcome }
    }

    /// Runs a plan twice more. If the runs differ, the report gets exit code 3 and the warning that this returns.
    pub fn check_determinism(&mut self, options: RunOptions) -> Option<String> {
        let others = determinism::check(&self.outcome.plan, &RunSetup::kafka(), options);
        verify_determinism(&mut self.report, &self.outcome.fingerprint, others)
    }

    /// Returns each harm with its subject, records, time and cause, in the order of the report's `anomalies`.
    pub fn harms(&self) -> &[Harm] {
        &self.outcome.harms
    }
}
