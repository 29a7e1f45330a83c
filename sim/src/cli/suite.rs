//! `kafkasim suite`: every scenario of a directory, all variants, over a range of seeds.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use reports::model::Shard;
use scenarios::load::Overrides;
use scenarios::shipped::ScenarioFile;

use super::args::{Jobs, SeedRange};
use super::publish::Publish;
use super::screen::Screen;
use super::work::{Batch, Item};
use super::{Exit, Failure, interrupt, select};
use crate::report::Origin;
use crate::run::RunOptions;
use crate::suite::{Earlier, Entry, Journal, Roster, Times, build, shard};

/// Below the options.
pub const HELP: &str = "\
Examples:
  kafkasim suite ./scenarios --seeds 1..3 --junit junit.xml
  kafkasim suite ./scenarios --seeds 1..100 --shard 3/16
  kafkasim suite ./scenarios --changed-since kafkasim-out/suite.json

A suite that was stopped, by whatever, goes on where it was with the same command.";

/// Every shard lists all runs of its suite; more would not fit into memory.
const RUNS_MAX: u128 = 10_000_000;

/// `suite`.
#[derive(Debug, Args)]
pub struct SuiteArgs {
    /// The directory with scenario files. If `scenarios` or a directory below it does not exist, the
    /// built-in scenarios of that path run; `./scenarios` always means the directory on disk.
    #[arg(default_value = "scenarios")]
    dir: PathBuf,
    /// Seeds for each scenario, both ends included [default: the scenario's own, else 1].
    #[arg(long, value_name = "A..B")]
    seeds: Option<SeedRange>,
    #[command(flatten)]
    jobs: Jobs,
    /// Run only the M-th of N parts of equal work, for `kafkasim merge`; `auto/N` asks Slurm, Kubernetes or GitLab for M.
    #[arg(long, value_name = "M/N", value_parser = |text: &str| shard::parse(text, |name| std::env::var(name).ok()))]
    shard: Option<Shard>,
    /// How long each scenario takes; the same for all shards [default: times.json in --out, if it is there].
    #[arg(long, value_name = "FILE")]
    times: Option<PathBuf>,
    /// Run only what could be answered differently than in this suite.json; the other answers are taken over, red ones too.
    #[arg(long, value_name = "REPORT")]
    changed_since: Option<PathBuf>,
    #[command(flatten)]
    publish: Publish,
    /// Run every item twice and compare the fingerprints.
    #[arg(long)]
    determinism_check: bool,
    /// Faults are planned but never delivered: every run with faults must then be inconclusive.
    #[arg(long, hide = true)]
    inert_faults: bool,
}

/// Runs what is not answered yet, writes reports and `suite.json`, prints the suite report.
pub fn suite(args: &SuiteArgs, screen: &Screen) -> Result<Exit, Failure> {
    let out = &args.publish.out;
    Journal::retire(out, args.shard)?;
    args.publish.prepare()?;
    let times = args.times.as_deref().map_or_else(|| Times::of_last_run(out), Times::read)?;
    let roster = roster(args, origins(args, screen)?, &times)?;
    let unchanged = args.changed_since.as_deref().map(Earlier::of_report).transpose()?.unwrap_or_default();
    let (journal, done) = Journal::open(out, &roster.head)?;
    let (mut entries, items) = take_over(args, &roster, &journal, Earlier::of_journal(done, out), unchanged)?;
    let batch = Batch {
        options: RunOptions { inert_faults: args.inert_faults, ..RunOptions::default() },
        is_compared: args.determinism_check,
        workers: args.jobs.count(),
        out,
        journal: Some(&journal),
        interrupted: interrupt::listen(),
    };
    entries.extend(batch.run(&items, false)?.into_iter().flatten().map(|done| done.entry));
    let is_complete = entries.len() == roster.runs.len();
    if args.shard.is_none() {
        times.renew(&entries, out)?;
    }
    let exit = args.publish.suite(&roster.head, is_complete, entries, screen)?;
    if is_complete {
        journal.end()?;
    } else {
        eprintln!("kafkasim: the same command goes on from here");
    }
    Ok(exit)
}

fn roster(args: &SuiteArgs, origins: Vec<Arc<Origin>>, times: &Times) -> Result<Roster, Failure> {
    let count =
        origins.len() as u128 * args.seeds.map_or(1, |seeds| u128::from(seeds.last - seeds.first) + 1);
    if count > RUNS_MAX {
        let sentence =
            format!("--seeds: that is {count} runs, and a suite has at most {RUNS_MAX}; name fewer");
        return Err(Failure::new(Exit::Usage, sentence));
    }
    let with_seeds = |origin: Arc<Origin>| {
        let own = select::own_seed(&origin);
        (origin, args.seeds.map_or(own..=own, SeedRange::seeds))
    };
    let scenarios: Vec<_> = origins.into_iter().map(with_seeds).collect();
    let options = format!("{} {}", args.determinism_check, args.inert_faults);
    Ok(Roster::new(&scenarios, (&build()?, &options), args.shard, times))
}

/// What is answered already, and what is left to run.
fn take_over(
    args: &SuiteArgs,
    roster: &Roster,
    journal: &Journal,
    mut done: Earlier,
    mut unchanged: Earlier,
) -> Result<(Vec<Entry>, Vec<Item>), Failure> {
    let (mut entries, mut items, mut resumed) = (Vec::new(), Vec::new(), 0);
    for run in &roster.runs {
        if let Some(entry) = done.take(run, &args.publish.out)? {
            resumed += 1;
            entries.push(entry);
        } else if let Some(entry) = unchanged.take(run, &args.publish.out)? {
            journal.add(&entry)?;
            entries.push(entry);
        } else {
            items.push(Item {
                input_digest: Some(run.input_digest.clone()),
                ..Item::new(&run.origin, run.seed)?
            });
        }
    }
    let total = roster.runs.len();
    if resumed > 0 {
        eprintln!("kafkasim: going on where it was stopped: {resumed} of {total} runs are done");
    }
    if let Some(report) = &args.changed_since {
        let (same, rest) = (entries.len() - resumed, total - resumed);
        eprintln!(
            "kafkasim: {same} of {rest} runs have the same file, options and binary as in {}",
            report.display()
        );
    }
    Ok((entries, items))
}

/// The scenario files. Results of the last time are none, although they may be below the same directory.
fn files(args: &SuiteArgs) -> Result<Vec<ScenarioFile>, Failure> {
    let mut files = select::files(&args.dir)?;
    if let (Ok(dir), Ok(out)) = (args.dir.canonicalize(), args.publish.out.canonicalize())
        && !dir.starts_with(&out)
    {
        files.retain(|file| !file.path.canonicalize().is_ok_and(|path| path.starts_with(&out)));
    }
    Ok(files)
}

/// Every scenario of the directory, each alone and with each of its variants. All mistakes of all files are told at
/// once, before anything runs.
fn origins(args: &SuiteArgs, screen: &Screen) -> Result<Vec<Arc<Origin>>, Failure> {
    let files = files(args)?;
    if files.is_empty() {
        let sentence = format!("nothing selected: no scenario file below {}", args.dir.display());
        return Err(Failure::new(Exit::NothingSelected, sentence));
    }
    let directory = select::directory()?;
    let (mut origins, mut mistakes) = (Vec::new(), Vec::new());
    let mut names: BTreeMap<String, String> = BTreeMap::new();
    for file in files {
        match select::parse(&file.path, &Overrides::default()) {
            Err(scenarios::LoadError::Invalid(report)) => mistakes.push(report),
            Err(error) => return Err(error.into()),
            Ok(parsed) => {
                let place = parsed.file_name.clone();
                if let Some(other) = names.insert(parsed.scenario.name.clone(), place.clone()) {
                    let name = &parsed.scenario.name;
                    let sentence = format!(
                        "{other} and {place} are both called {name}: reports would share a directory"
                    );
                    return Err(Failure::new(Exit::ScenarioInvalid, sentence));
                }
                for variant in &parsed.scenario.variants {
                    match parsed.apply_variant(&variant.name) {
                        Ok(changed) => origins.push(Arc::new(Origin::new(changed, &directory))),
                        Err(report) => mistakes.push(report),
                    }
                }
                origins.push(Arc::new(Origin::new(parsed, &directory)));
            }
        }
    }
    args.publish.mistakes(&mistakes, screen)?;
    if mistakes.is_empty() { Ok(origins) } else { Err(Failure::findings(mistakes)) }
}
