//! `cargo dev baseline`: one line of results for each run, to compare two commits.

use std::path::PathBuf;

use clap::Args;
use kafkasim::commands::support::args::Jobs;
use kafkasim::commands::support::screen::Screen;
use kafkasim::commands::support::{interrupt, search_files, select};
use kafkasim::commands::{Exit, Failure};
use run::{RunOptions, RunOutcome, RunSetup, simulate, suite};
use scenarios::Overrides;
use scenarios::shipped::ScenarioFile;
use search::random_scenarios::{self, Kind};

const HELP: &str = "\
The columns are the run, its exit code, its verdict, its number of events, the checks that found an anomaly (with \
their counts and causes) and its fingerprint. Random scenarios are saved, so that they outlast a change of the generator.

Example:
  cargo dev baseline kafkasim-out/plans --generate 2000 > before.tsv
  cargo dev baseline kafkasim-out/plans | diff before.tsv -    # after the change";

/// The arguments of `dev baseline`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct BaselineArgs {
    /// The directory whose scenarios run, with their variants.
    #[arg(default_value = "scenarios")]
    directory: PathBuf,
    /// First save this many random scenarios in the directory.
    #[arg(long, value_name = "N", default_value_t = 0)]
    generate: u64,
    /// Run only the files whose name contains this text (repeatable).
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
    #[command(flatten)]
    jobs: Jobs,
}

/// Runs the scenarios, and prints their results in the order of their names.
pub fn baseline(args: &BaselineArgs, screen: &Screen) -> Result<Exit, Failure> {
    for seed in 1..=args.generate {
        search_files::prepare(&args.directory)?;
        let path = args.directory.join(format!("mixed-{seed}.toml"));
        std::fs::write(&path, random_scenarios::file(Kind::Mixed, seed))
            .map_err(|error| Failure::new(Exit::Io, format!("cannot write {}: {error}", path.display())))?;
    }
    let mut files = select::files(&args.directory)?;
    files.retain(|file| args.only.is_empty() || args.only.iter().any(|text| file.name.contains(text)));
    let results = suite::parallel_map(files.len(), args.jobs.count(), interrupt::listen(), |index| {
        rows(&files[index]).unwrap_or_else(|_| format!("{}\trefused\n", files[index].name))
    });
    for rows in results {
        let Some(rows) = rows else { return Ok(Exit::Interrupted) };
        screen.print(&rows)?;
    }
    Ok(Exit::AsExpected)
}

fn rows(file: &ScenarioFile) -> Result<String, Failure> {
    let variants = select::load(&file.path, &Overrides::default())?.parsed.scenario.variants;
    let mut rows = String::new();
    for variant in [None].into_iter().chain(variants.into_iter().map(|variant| Some(variant.name))) {
        let name = reports::model::scenario_key(&file.name, variant.as_deref());
        let source = select::load(&file.path, &Overrides { variant, set: Vec::new() })?;
        let plan = select::plan(&source, source.default_seed())?;
        rows += &row(&name, &simulate(&plan, &RunSetup::kafka(), RunOptions::default()));
    }
    Ok(rows)
}

fn row(name: &str, outcome: &RunOutcome) -> String {
    let mut anomalies = Vec::new();
    for finding in &outcome.check_results.findings {
        if finding.is_violated() {
            anomalies.push(format!("{}={}(VIOLATED)", finding.check, finding.count));
        } else if !finding.causes.is_empty() {
            let causes: Vec<_> = finding.causes.iter().map(|cause| cause.name()).collect();
            anomalies.push(format!("{}={}({})", finding.check, finding.count, causes.join(",")));
        }
    }
    let RunOutcome { conclusion, events, fingerprint, .. } = outcome;
    format!(
        "{name}\t{}\t{:?}\t{events}\t{}\t{fingerprint}\n",
        conclusion.exit_code,
        conclusion.verdict,
        anomalies.join(" ")
    )
}
