//! `kafkasim explore`: searches for failures by injecting short fault sequences. Without a scenario it
//! runs random scenarios (`explore/random.rs`).

pub(super) mod random;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use clap::Args;
use plan::seed::Seed;
use reports::render::counted;
use search::explore::{BranchMode, Branching, Leaf, SearchSpace, WorkerPool};
use search::findings::{Findings, Reproduction};
use search::random_scenarios::Kind;
use serde::{Deserialize, Serialize};
use simulator::suite::{ShardedCommand, Shards};

use super::support::args::{Jobs, Modifiers, RUN_NAME};
use super::support::checkpoint::Checkpoint;
use super::support::progress::next_line_us;
use super::support::screen::Screen;
use super::support::select::RunSelector;
use super::support::sharding::{Conflict, RecordedScenario, Sharding};
use super::support::{interrupt, search_files, until};
use super::{Exit, Failure, Stopwatch};
use crate::tool;

const HELP: &str = "\
With a scenario, searches for data loss by injecting short fault sequences during state transitions; \
after Ctrl-C or kill -9, repeat the command to resume. Without a scenario, runs random scenarios, each with its own cluster, \
workload and faults. A run also branches into endings in which nodes stay down, lose power or are killed. The summary \
lists the rare branches that no run took. Each distinct failure is saved as a scenario file that reproduces it.

Examples:
  kafkasim explore quickstart --time 5m
  kafkasim explore recipes/P01-acks-one --runs 1000
  kafkasim explore --time 10m
  kafkasim explore --kind safe --runs 1000 --seed 5000
  kafkasim explore --runs 100000 --shard 3/16";

const SEED_HELP: &str =
    "The first of the consecutive seeds that the search uses, instead of `:SEED` [default: 1]";

/// The arguments of `explore`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
#[command(mut_arg("set", |arg| arg.requires("scenario")))]
#[command(mut_arg("variant", |arg| arg.requires("scenario")))]
#[command(mut_arg("seed", |arg| arg.help(SEED_HELP)))]
pub struct ExploreArgs {
    /// A scenario file, or a name from `kafkasim list scenarios`. SEED is the first seed [default: random
    /// scenarios].
    #[arg(value_name = RUN_NAME)]
    scenario: Option<String>,
    #[command(flatten)]
    modifiers: Modifiers,
    /// Stop after this many runs; with a scenario it completes the about 70 runs of a seed, and without one the endings are extra [default: no limit with --time,
    /// else 1000 with a scenario and 500 without].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    runs: Option<u64>,
    /// Start no run after this much wall-clock time, e.g. `10m`.
    #[arg(long, value_name = "T")]
    time: Option<String>,
    /// Without a scenario: a feature that every random scenario has [default: mixed].
    #[arg(long, value_enum, conflicts_with = "scenario")]
    kind: Option<Kind>,
    #[command(flatten)]
    jobs: Jobs,
    #[command(flatten)]
    sharding: Sharding,
    /// Write the scenarios that reproduce failures to this directory; with a scenario, to
    /// `<DIR>/<scenario>/` [default: kafkasim-out/explore, or kafkasim-out/soak without a scenario].
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

impl ExploreArgs {
    fn limits(&self, default_runs: u64) -> Result<Limits, Failure> {
        let time_us = self.time.as_deref().map(|text| until::duration_us("--time", text)).transpose()?;
        let runs = self.runs.unwrap_or(if time_us.is_some() { u64::MAX } else { default_runs });
        Ok(Limits { runs, time_us, jobs: self.jobs })
    }
}

/// The limits of a search, or of a run of random scenarios.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The number of runs after which it stops.
    pub runs: u64,
    /// The wall-clock time after which it stops, in microseconds.
    pub time_us: Option<u64>,
    /// The number of parallel workers.
    pub jobs: Jobs,
}

/// The default of `--out` with a scenario.
pub const OUT: &str = "kafkasim-out/explore";

/// The number of runs if neither `--runs` nor `--time` is given.
const RUNS: u64 = 1_000;

/// The default of `--seed`.
const FIRST_SEED: u64 = 1;

/// The inputs that the shards of a search record for their merge.
#[derive(Serialize, Deserialize)]
struct Parameters {
    scenario: RecordedScenario,
    first: u64,
    runs: u64,
}

impl Parameters {
    /// Returns the number of seeds that the shards run. A seed's number of runs is not known in advance, so
    /// the merge ignores surplus seeds and runs any further ones itself.
    fn seeds(&self) -> usize {
        usize::try_from(self.runs.div_ceil(Branching::DEFAULT.usual_runs())).unwrap_or(usize::MAX)
    }
}

/// Searches until the run limit, the time limit or Ctrl-C. Saves a scenario file for each distinct
/// failure. A shard only runs its seeds.
pub fn explore(args: &ExploreArgs, screen: &Screen) -> Result<Exit, Failure> {
    let out =
        args.out.as_deref().unwrap_or(Path::new(if args.scenario.is_some() { OUT } else { random::OUT }));
    let shard =
        args.sharding.begin(out, args.jobs, &[args.time.is_some().then_some(Conflict::Time("--runs"))])?;
    let Some(name) = &args.scenario else {
        let first = args.modifiers.seed.unwrap_or(FIRST_SEED);
        let limits = args.limits(random::RUNS)?;
        return random::run(args.kind.unwrap_or(Kind::Mixed), first, limits, shard, out, screen);
    };
    let choice = RunSelector::parse(name, &args.modifiers)?;
    let first = choice.seed.unwrap_or(FIRST_SEED);
    let limits = args.limits(RUNS)?;
    let (origin, _) = choice.load()?;
    screen.warn_unmodelled(&origin.parsed.unmodelled_configs);
    let search_space = SearchSpace::of(&origin.parsed).map_err(Failure::explore)?;
    // Reject an unsuitable scenario once, instead of in each worker.
    search_space.certified_faults(Seed(first)).map_err(Failure::explore)?;
    if let Some(shard) = shard {
        let parameters = Parameters { scenario: RecordedScenario::of(&origin), first, runs: limits.runs };
        let work = |index| walk(&search_space, first, index);
        return shard.run(ShardedCommand::Explore, &parameters, parameters.seeds(), work, screen);
    }
    let out = search_files::directory(out, &origin);
    search_files::prepare(&out)?;
    let mut checkpoint = Checkpoint::at(out.join(format!("interrupted-{}-{first}.json", search_space.id())));
    let mut search =
        checkpoint.load(|search: &Search| counted(search.found.runs, "run")).unwrap_or_else(Search::new);
    let is_interrupted = search.run(&search_space, limits, first, Some(&mut checkpoint), &out, screen)?;
    checkpoint.end(is_interrupted.then_some(&search))?;
    search.publish(is_interrupted, screen)
}

/// Records the seeds of all shards up to the run limit, and prints the result.
pub fn merge(shards: &Shards, out: &Path, screen: &Screen) -> Result<Exit, Failure> {
    let parameters: Parameters = shards.parameters(&tool())?;
    let seeds: Vec<Vec<Leaf>> = shards.results(parameters.seeds())?;
    let Parameters { scenario, first, runs } = parameters;
    let origin = scenario.parse()?;
    screen.warn_unmodelled(&origin.parsed.unmodelled_configs);
    let search_space = SearchSpace::of(&origin.parsed).map_err(Failure::explore)?;
    let out = search_files::directory(out, &origin);
    search_files::prepare(&out)?;
    let mut search = Search::new();
    for leaves in seeds {
        search.record(&leaves, &search_space, first, &out, screen)?;
        if search.found.runs >= runs {
            return search.publish(false, screen);
        }
    }
    eprintln!("kafkasim: the shards have {} of {runs} runs; running the rest here", search.found.runs);
    let limits = Limits { runs, time_us: None, jobs: Jobs::default() };
    let is_interrupted = search.run(&search_space, limits, first, None, &out, screen)?;
    search.publish(is_interrupted, screen)
}

/// Runs all branches of the seed that is `offset` after `first`.
fn walk(search_space: &SearchSpace, first: u64, offset: usize) -> Result<Vec<Leaf>, String> {
    let tree =
        search_space.walk(Seed(first.wrapping_add(offset as u64)), Branching::DEFAULT, BranchMode::BEST);
    tree.map(|tree| tree.leaves).map_err(|error| error.to_string())
}

/// The progress of a search, which its checkpoint has.
#[derive(Serialize, Deserialize)]
struct Search {
    /// The number of seeds whose runs are all counted.
    starts: u64,
    /// The elapsed wall-clock time, in microseconds.
    spent_us: u64,
    /// Digests of the cluster states in which a fault was injected.
    states: BTreeSet<u64>,
    /// The fewest further events that any of these states needed to lose committed records.
    nearest: Option<u32>,
    found: Findings,
}

impl Search {
    fn new() -> Search {
        let found = Findings::default();
        Search { starts: 0, spent_us: 0, states: BTreeSet::new(), nearest: None, found }
    }

    /// Runs seeds on the workers and records their results in seed order. Returns whether Ctrl-C ended
    /// the search.
    fn run(
        &mut self,
        search_space: &SearchSpace,
        Limits { runs, time_us, jobs }: Limits,
        first: u64,
        mut checkpoint: Option<&mut Checkpoint>,
        out: &Path,
        screen: &Screen,
    ) -> Result<bool, Failure> {
        let next = first.wrapping_add(self.starts);
        let before_us = self.spent_us;
        let clock = Stopwatch::start();
        let work = |offset| walk(search_space, next, offset);
        let pool = WorkerPool::new(usize::MAX, jobs.count(), work).map_err(Failure::explore)?;
        let interrupted = interrupt::listen();
        let is_done = Cell::new(self.found.runs >= runs);
        let mut recorded = Ok(());
        let is_late = || time_us.is_some_and(|limit| before_us + clock.wall_us() >= limit);
        let is_over = || is_done.get() || is_late() || interrupted.load(Ordering::Relaxed);
        let mut reported_us = before_us;
        let mut reported_states = self.states.len();
        pool.receive(is_over, |leaves: Result<Vec<Leaf>, String>| {
            let leaves = leaves.map_err(|error| Failure::new(Exit::Internal, error));
            recorded = leaves.and_then(|leaves| self.record(&leaves, search_space, first, out, screen));
            self.spent_us = before_us + clock.wall_us();
            if let Some(checkpoint) = checkpoint.as_mut().filter(|_| recorded.is_ok()) {
                recorded = checkpoint.update(self);
            }
            is_done.set(recorded.is_err() || self.found.runs >= runs);
            if reported_us == before_us
                || self.spent_us - before_us >= next_line_us(reported_us.saturating_sub(before_us))
                || is_done.get()
            {
                eprintln!("kafkasim: {}", self.progress(reported_us, reported_states));
                reported_us = self.spent_us;
                reported_states = self.states.len();
            }
        })
        .map_err(Failure::explore)?;
        recorded.map(|()| interrupted.load(Ordering::Relaxed))
    }

    /// Prints the summary and returns the exit code.
    fn publish(&self, is_interrupted: bool, screen: &Screen) -> Result<Exit, Failure> {
        screen.print(&self.found.to_string())?;
        let exit = Exit::from(self.found.outcome());
        Ok(if is_interrupted { exit.and(Exit::Interrupted) } else { exit })
    }

    /// Returns a progress line. The arguments are the time and the number of states at the previous line.
    fn progress(&self, then_us: u64, states_then: usize) -> String {
        let runs = self.found.runs;
        let states = self.states.len();
        let failures = self.found.failures();
        let rate = (states - states_then) as u64 * 1_000_000 / (self.spent_us - then_us).max(1);
        let nearest = self
            .nearest
            .map(|steps| format!("closest to data loss: {}, ", counted(steps.into(), "step")))
            .unwrap_or_default();
        format!(
            "{runs} runs, {states} states ({rate} new per second), {nearest}{}",
            counted(failures as u64, "distinct failure")
        )
    }

    /// Records the runs of one seed, and saves a scenario for each new failure or explained anomaly.
    fn record(
        &mut self,
        leaves: &[Leaf],
        search_space: &SearchSpace,
        first: u64,
        out: &Path,
        screen: &Screen,
    ) -> Result<(), Failure> {
        let seed = first.wrapping_add(self.starts);
        self.starts += 1;
        for (n, leaf) in leaves.iter().enumerate() {
            self.states.extend(&leaf.steps.states);
            self.nearest = self.nearest.into_iter().chain(leaf.steps.min_distance).min();
            let name = format!("{seed}-{n}");
            // Explained anomalies get a file too, but are printed only in the final summary.
            let find = leaf.problem.as_ref().filter(|find| !find.is_harm());
            let path = || out.join(format!("{name}.toml")).display().to_string();
            let novelty = self.found.add(leaf.verdict, find, &leaf.labeled, path);
            self.found.add_branches(&leaf.rare_branches);
            let reproduction = || Reproduction {
                name: &name,
                text: search_space.file(&name, Seed(seed), &leaf.steps),
                verdict: leaf.verdict,
            };
            if let Some(find) = find
                && novelty.has_new_failure
            {
                search_files::save_failure(&reproduction(), out, find, screen)?;
            } else if novelty.has_new_anomaly {
                reproduction().save(out, &leaf.labeled.join("; "))?;
            }
        }
        Ok(())
    }
}
