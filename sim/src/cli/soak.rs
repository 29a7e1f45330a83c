//! `kafkasim explore` without a scenario: a soak test of random clusters, workloads and faults.

use std::path::Path;
use std::sync::atomic::Ordering;

use clap::ValueEnum;
use reports::render::counted;

use super::explore::ExploreArgs;
use super::findings::{self, Findings};
use super::screen::Screen;
use super::{Exit, Failure, interrupt};
use crate::bench::Stopwatch;
use crate::run::suite;
use crate::soak::{self, Kind, Trial};

/// The number of runs if neither `--runs` nor `--time` is given.
const RUNS: u64 = 500;
/// The number of runs in a batch. Failures are reported after each batch, in seed order, so the output
/// does not depend on the number of workers.
const BATCH: u64 = 32;

/// A kind of random scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum PlanKind {
    /// A safe configuration, with faults that it must survive.
    Safe,
    /// Any configuration and any faults; every anomaly must be permitted by a setting.
    Any,
    /// Permanent faults, restart policies, rolling updates, poison records, transactions and error codes.
    Deployments,
    /// Safe and other configurations in ZooKeeper mode, with faults of the ensemble and its sessions.
    Zookeeper,
    /// Like `zookeeper`, with a migration to KRaft that is sometimes rolled back.
    Migration,
}

/// Runs random scenarios until the run limit, the time limit or Ctrl-C. Saves a scenario file for each
/// distinct failure.
pub fn soak(args: &ExploreArgs, first: u64, out: &Path, screen: &Screen) -> Result<Exit, Failure> {
    findings::prepare(out)?;
    let limit_us = args.time.as_deref().map(|text| findings::duration_us("--time", text)).transpose()?;
    let runs = args.runs.unwrap_or(if limit_us.is_some() { u64::MAX } else { RUNS });
    let (clock, interrupted) = (Stopwatch::start(), interrupt::listen());
    let is_over =
        || interrupted.load(Ordering::Relaxed) || limit_us.is_some_and(|limit| clock.wall_us() >= limit);
    let (mut found, mut begun, mut exit) = (Findings::new("PASS"), 0, Exit::AsExpected);
    while begun < runs && !is_over() {
        let count = BATCH.min(runs - begun);
        let one = |index: usize| {
            let (kind, seed) = plan(args.kind, first, begun + index as u64);
            (!is_over()).then(|| Trial::run(kind, seed))
        };
        let trials = suite::parallel_map(count as usize, args.jobs.count(), interrupted, one);
        for trial in trials.into_iter().flatten().flatten() {
            let trial = trial.map_err(|error| {
                Failure::new(Exit::Internal, format!("generated an invalid scenario: {error}"))
            })?;
            exit = exit.and(Exit::from_code(i32::from(trial.exit_code)));
            let name = format!("{}-{}", trial.kind, trial.seed);
            let novelty = found.add(trial.problem.as_ref(), &trial.permitted, || name.clone());
            if let Some(find) = trial.problem.filter(|_| novelty.has_new_failure) {
                let text = soak::file(trial.kind, trial.seed);
                findings::save_failure(out, &name, &find, &text, screen)?;
            }
        }
        begun += count;
        eprintln!(
            "kafkasim: {}, {}",
            counted(found.runs, "run"),
            counted(found.len() as u64, "distinct failure")
        );
    }
    screen.print(&found.to_string())?;
    let exit = exit.and(found.exit());
    Ok(if interrupted.load(Ordering::Relaxed) { exit.and(Exit::Interrupted) } else { exit })
}

/// Returns the kind and the seed of the n-th run. Without `kind`, `safe` and `any` alternate.
fn plan(kind: Option<PlanKind>, first: u64, n: u64) -> (Kind, u64) {
    match kind {
        Some(PlanKind::Safe) => (Kind::Safe, first + n),
        Some(PlanKind::Any) => (Kind::Any, first + n),
        Some(PlanKind::Deployments) => (Kind::Deployments, first + n),
        Some(PlanKind::Zookeeper) => (Kind::ZooKeeper, first + n),
        Some(PlanKind::Migration) => (Kind::Migration, first + n),
        None => ([Kind::Safe, Kind::Any][n as usize % 2], first + n / 2),
    }
}
