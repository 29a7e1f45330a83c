//! Helpers shared by the end-to-end tests: load shipped scenarios as plans and run them on workers.

use std::sync::atomic::AtomicBool;

use kafkasim::tool;
use plan::Plan;
use plan::seed::Seed;
use run::suite::{self, SuiteOptions};
use run::{RunOptions, RunOutcome, RunSetup};
use scenarios::{Overrides, Parsed};
use simulator::language::LANGUAGE;
use simulator::report::ScenarioSource;

use crate::support::root;

/// A scenario file with its overrides, and its plan for one seed.
pub struct PlannedRun {
    pub plan: Plan,
    pub origin: ScenarioSource,
}

/// Loads a scenario by its path relative to `scenarios/`.
pub fn scenario(file: &str, overrides: &Overrides) -> Parsed {
    let path = root().join("scenarios").join(file);
    LANGUAGE.load_with(&path, overrides).unwrap_or_else(|error| panic!("{file}: {error}"))
}

/// Returns one plan per seed.
pub fn planned_runs(parsed: &Parsed, seeds: impl IntoIterator<Item = u64>) -> Vec<PlannedRun> {
    let planned = |seed| PlannedRun {
        plan: Plan::build(parsed, Seed(seed)).unwrap_or_else(|error| panic!("seed {seed}: {error}")),
        origin: ScenarioSource::new(parsed.clone(), &root(), tool()),
    };
    seeds.into_iter().map(planned).collect()
}

/// Runs every plan on the given number of workers and maps each outcome. Results are in order.
pub fn run_all<T: Send>(
    planned_runs: &[PlannedRun],
    workers: usize,
    run: RunOptions,
    keep: impl Fn(&PlannedRun, &RunOutcome) -> T + Sync,
) -> Vec<T> {
    let plans: Vec<Plan> = planned_runs.iter().map(|planned| planned.plan.clone()).collect();
    let never = AtomicBool::new(false);
    let options = SuiteOptions { workers, run, interrupted: &never };
    let keep = |index: usize, outcome: RunOutcome| keep(&planned_runs[index], &outcome);
    let results = suite::run(&plans, &RunSetup::kafka(), &options, keep);
    results.into_iter().map(|result| result.expect("the runs are not interrupted")).collect()
}

/// Returns tonight's seventh of a large matrix if `NIGHTLY_PART` is set, as by `.ci/nightly`, and otherwise all of it.
pub fn rotated<T>(all: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    let (first, step) = match std::env::var("NIGHTLY_PART") {
        Ok(part) => (part.parse::<usize>().expect("NIGHTLY_PART is a number from 1 to 7") - 1, 7),
        Err(_) => (0, 1),
    };
    all.into_iter().skip(first).step_by(step)
}
