//! `cargo dev skipping`: tests that skipping steady state changes no result.

mod comparison;
mod quiet;

use std::path::PathBuf;

use clap::Args;
use reports::render::counted;

use kafkasim::cli::args::Jobs;
use kafkasim::cli::progress::Progress;
use kafkasim::cli::screen::Screen;
use kafkasim::cli::{Exit, Failure, findings, interrupt};
use kafkasim::language::LANGUAGE;
use kafkasim::plan::Plan;
use kafkasim::run::suite;
use kafkasim::seed::Seed;
use kafkasim::soak::Problem;

use comparison::{Comparison, Distance, compare};

const HELP: &str = "\
Runs random scenarios with long quiet periods twice: with and without skipping. The verdicts, the causes, \
the deleted segments and the expired state must be the same, and so must the distribution of failover times.

Example:
  cargo dev skipping --runs 2000";

/// The arguments of `dev skipping`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct SkippingArgs {
    /// The number of random scenarios.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// The seed of the first scenario.
    #[arg(long, value_name = "SEED", default_value_t = 1)]
    first: u64,
    /// The directory for the scenarios whose results differ.
    #[arg(long, value_name = "DIR", default_value = "kafkasim-out/skipping")]
    out: PathBuf,
    #[command(flatten)]
    jobs: Jobs,
}

/// Compares the scenarios, saves those that differ, and prints a summary.
pub fn skipping(args: &SkippingArgs, screen: &Screen) -> Result<Exit, Failure> {
    findings::prepare(&args.out)?;
    let seed = |index: usize| args.first.wrapping_add(index as u64);
    let progress = Progress::start(args.runs as usize);
    let results = suite::parallel_map(args.runs as usize, args.jobs.count(), interrupt::listen(), |index| {
        let comparison = compare(&plan(seed(index))?);
        progress.done(comparison.differences.is_empty());
        Ok::<_, Failure>((seed(index), comparison))
    });
    progress.finish();
    let (seeds, all): (Vec<u64>, Vec<Comparison>) =
        results.into_iter().flatten().collect::<Result<_, _>>()?;
    for (seed, one) in seeds.iter().zip(&all).filter(|(_, one)| !one.differences.is_empty()) {
        let problem = Problem { check: "skipping".to_owned(), summary: one.differences.join("; ") };
        let (name, text) = (&format!("quiet-{seed}"), quiet::file(*seed));
        findings::Reproduction { name, text, verdict: one.verdict }
            .save_failure(&args.out, &problem, screen)?;
    }
    let (text, is_same) = summary(&all);
    screen.print(&text)?;
    let exit = if is_same { Exit::AsExpected } else { Exit::Unexpected };
    Ok(if all.len() < args.runs as usize { exit.and(Exit::Interrupted) } else { exit })
}

fn plan(seed: u64) -> Result<Plan, Failure> {
    let invalid =
        |error: String| Failure::new(Exit::Internal, format!("generated an invalid scenario: {error}"));
    let parsed = LANGUAGE.parse(&format!("quiet-{seed}.toml"), &quiet::file(seed));
    Plan::build(&parsed.map_err(|error| invalid(error.to_string()))?, Seed(seed))
        .map_err(|error| invalid(error.to_string()))
}

/// Returns the summary, and whether skipping changed nothing.
fn summary(all: &[Comparison]) -> (String, bool) {
    let total = |of: &dyn Fn(&Comparison) -> u64| all.iter().map(of).sum::<u64>();
    let different = total(&|one| u64::from(!one.differences.is_empty()));
    let samples = [0, 1].map(|side| Vec::from_iter(all.iter().filter_map(|one| one.failover_us[side])));
    let (failovers, distance) = (samples[0].len(), Distance::between(samples));
    let is_same = different == 0 && distance.is_none_or(|distance| distance.statistic <= distance.limit);
    let mut text = format!(
        "{}  {}, {different} with different results\n  {} results compared; {} needed more than one run without skipping\n  \
         {} skipped steady state, {} % of all simulated time\n",
        if is_same { "PASS" } else { "FAIL" },
        counted(all.len() as u64, "scenario"),
        total(&|one| one.results as u64),
        counted(total(&|one| u64::from(one.needed_reruns)), "scenario"),
        counted(total(&|one| u64::from(one.time_us.1 > 0)), "scenario"),
        total(&|one| one.time_us.1) * 100 / total(&|one| one.time_us.0).max(1),
    );
    text.extend(distance.map(|Distance { statistic, limit }| {
        format!("  {failovers} failover times: Kolmogorov-Smirnov distance {statistic:.3}, significant above {limit:.3}\n")
    }));
    (text, is_same)
}
