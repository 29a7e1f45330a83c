//! `kafkasim explore` without a scenario: runs random scenarios, each with its own cluster, workload and faults.

use std::path::Path;
use std::sync::atomic::Ordering;

use reports::render::counted;
use run::suite;
use search::findings::{Findings, Reproduction};
use search::random_scenarios::{self, Kind, Trial};
use serde::{Deserialize, Serialize};
use simulator::suite::{ShardedCommand, Shards};

use super::Limits;
use crate::commands::support::screen::Screen;
use crate::commands::support::sharding::ShardRunner;
use crate::commands::support::{interrupt, search_files};
use crate::commands::{Exit, Failure, Stopwatch};
use crate::tool;

/// The default of `--out`.
pub const OUT: &str = "kafkasim-out/soak";
/// The number of runs if neither `--runs` nor `--time` is given.
pub const RUNS: u64 = 500;
/// The number of runs in a batch. Failures are reported after each batch, in seed order, so the output
/// does not depend on the number of workers.
const BATCH: usize = 32;

/// The random scenarios to run. Shards record them for their merge.
#[derive(Serialize, Deserialize)]
struct Parameters {
    kind: Kind,
    first: u64,
    runs: usize,
}

impl Parameters {
    /// Runs the scenario whose seed is this much above the first.
    fn run(&self, offset: usize) -> Result<Trial, String> {
        let kind = self.kind;
        Trial::run(kind, self.first.wrapping_add(offset as u64))
            .map_err(|error| format!("generated an invalid scenario: {error}"))
    }
}

/// Runs random scenarios until the run limit, the time limit or Ctrl-C. Saves a scenario file for each
/// distinct failure. A shard only runs its scenarios.
pub fn run(
    kind: Kind,
    first: u64,
    limits: Limits,
    shard: Option<ShardRunner<'_>>,
    out: &Path,
    screen: &Screen,
) -> Result<Exit, Failure> {
    let runs = usize::try_from(limits.runs).unwrap_or(usize::MAX);
    let parameters = Parameters { kind, first, runs };
    if let Some(shard) = shard {
        return shard.run(ShardedCommand::RandomScenarios, &parameters, runs, |n| parameters.run(n), screen);
    }
    let mut summary = Summary::new(out, screen)?;
    let mut begun = 0;
    let clock = Stopwatch::start();
    let interrupted = interrupt::listen();
    let is_over = || {
        interrupted.load(Ordering::Relaxed) || limits.time_us.is_some_and(|limit| clock.wall_us() >= limit)
    };
    while begun < runs && !is_over() {
        let count = BATCH.min(runs - begun);
        let run_trial = |index: usize| if is_over() { None } else { Some(parameters.run(begun + index)) };
        let trials = suite::parallel_map(count, limits.jobs.count(), interrupted, run_trial);
        for trial in trials.into_iter().flatten().flatten() {
            summary.record(trial.map_err(|error| Failure::new(Exit::Internal, error))?)?;
        }
        begun += count;
        eprintln!(
            "kafkasim: {}, {}",
            counted(summary.found.runs, "run"),
            counted(summary.found.failures() as u64, "distinct failure")
        );
    }
    let exit = summary.publish()?;
    Ok(if interrupted.load(Ordering::Relaxed) { exit.and(Exit::Interrupted) } else { exit })
}

/// Records the runs of all shards, and prints the result.
pub fn merge(shards: &Shards, out: &Path, screen: &Screen) -> Result<Exit, Failure> {
    let trials: Vec<Trial> = shards.results(shards.parameters::<Parameters>(&tool())?.runs)?;
    let mut summary = Summary::new(out, screen)?;
    for trial in trials {
        summary.record(trial)?;
    }
    summary.publish()
}

/// The results of the random scenarios so far.
struct Summary<'a> {
    found: Findings,
    /// The most severe exit code of a run.
    exit: Exit,
    out: &'a Path,
    screen: &'a Screen,
}

impl<'a> Summary<'a> {
    /// Creates an empty summary, and the directory for its scenario files.
    fn new(out: &'a Path, screen: &'a Screen) -> Result<Summary<'a>, Failure> {
        search_files::prepare(out)?;
        Ok(Summary { found: Findings::default(), exit: Exit::AsExpected, out, screen })
    }

    /// Counts a run, and saves its scenario if its failure is new.
    fn record(&mut self, trial: Trial) -> Result<(), Failure> {
        self.exit = self.exit.and(Exit::from_code(i32::from(trial.exit_code)));
        let name = format!("{}-{}", trial.kind, trial.seed);
        let novelty = self.found.add(trial.verdict, trial.problem.as_ref(), &trial.labeled, || name.clone());
        if !novelty.has_new_failure {
            return Ok(());
        }
        let Some(find) = trial.problem else { return Ok(()) };
        let text = random_scenarios::file(trial.kind, trial.seed);
        search_files::save_failure(
            &Reproduction { name: &name, text, verdict: trial.verdict },
            self.out,
            &find,
            self.screen,
        )
    }

    /// Prints the summary and returns the exit code.
    fn publish(&self) -> Result<Exit, Failure> {
        self.screen.print(&self.found.to_string())?;
        Ok(self.exit.and(Exit::from(self.found.outcome())))
    }
}
