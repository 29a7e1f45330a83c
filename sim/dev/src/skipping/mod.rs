//! `cargo dev skipping`: tests that skipping steady state changes no result.

mod comparison;
mod estates;
mod loaded;
mod quiet;

use std::path::PathBuf;

use clap::Args;
use kafkasim::commands::support::args::Jobs;
use kafkasim::commands::support::progress::Progress;
use kafkasim::commands::support::screen::Screen;
use kafkasim::commands::support::{interrupt, search_files};
use kafkasim::commands::{Exit, Failure};
use plan::Plan;
use plan::seed::Seed;
use reports::render::counted;
use run::suite;
use search::findings::Reproduction;
use search::random_scenarios::Problem;
use simulator::language::LANGUAGE;

use comparison::{Comparison, Distance, QUANTITIES, compare};

const HELP: &str = "\
Runs random scenarios with long quiet or loaded periods twice: with and without skipping. The verdicts, the causes, \
the deleted segments and the expired state must be the same, and so must the distributions of losses, lag and outages.

Examples:
  cargo dev skipping --runs 2000
  cargo dev skipping --runs 500 --load
  cargo dev skipping --runs 200 --estates";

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
    /// Generate scenarios with steady load, whose records are batched, instead of quiet ones.
    #[arg(long)]
    load: bool,
    /// Generate clusters with several services under steady load, which lose a zone.
    #[arg(long, conflicts_with = "load")]
    estates: bool,
    /// The directory for the scenarios whose results differ.
    #[arg(long, value_name = "DIR", default_value = "kafkasim-out/skipping")]
    out: PathBuf,
    #[command(flatten)]
    jobs: Jobs,
}

/// Compares the scenarios, saves those that differ, and prints a summary.
pub fn skipping(args: &SkippingArgs, screen: &Screen) -> Result<Exit, Failure> {
    search_files::prepare(&args.out)?;
    let seed = |index: usize| args.first.wrapping_add(index as u64);
    let (kind, file): (_, fn(u64) -> String) = if args.estates {
        ("estate", estates::file)
    } else if args.load {
        ("loaded", loaded::file)
    } else {
        ("quiet", quiet::file)
    };
    let progress = Progress::start(args.runs as usize);
    let results = suite::parallel_map(args.runs as usize, args.jobs.count(), interrupt::listen(), |index| {
        let comparison = compare(&plan(&file(seed(index)), seed(index))?);
        progress.done(comparison.differences.is_empty());
        Ok::<_, Failure>((seed(index), comparison))
    });
    progress.finish();
    let (seeds, all): (Vec<u64>, Vec<Comparison>) =
        results.into_iter().flatten().collect::<Result<_, _>>()?;
    for (seed, comparison) in
        seeds.iter().zip(&all).filter(|(_, comparison)| !comparison.differences.is_empty())
    {
        let problem = Problem { check: "skipping".to_owned(), summary: comparison.differences.join("; ") };
        let name = &format!("{kind}-{seed}");
        let text = file(*seed);
        search_files::save_failure(
            &Reproduction { name, text, verdict: comparison.verdict },
            &args.out,
            &problem,
            screen,
        )?;
    }
    let (text, is_same) = summary(&all);
    screen.print(&text)?;
    let exit = if is_same { Exit::AsExpected } else { Exit::Unexpected };
    Ok(if all.len() < args.runs as usize { exit.and(Exit::Interrupted) } else { exit })
}

fn plan(text: &str, seed: u64) -> Result<Plan, Failure> {
    let invalid =
        |error: String| Failure::new(Exit::Internal, format!("generated an invalid scenario: {error}"));
    let parsed = LANGUAGE.parse(&format!("{seed}.toml"), text);
    Plan::build(&parsed.map_err(|error| invalid(error.to_string()))?, Seed(seed))
        .map_err(|error| invalid(error.to_string()))
}

/// Returns the summary, and whether skipping changed nothing.
fn summary(all: &[Comparison]) -> (String, bool) {
    let total = |of: &dyn Fn(&Comparison) -> u64| all.iter().map(of).sum::<u64>();
    let different = total(&|comparison| u64::from(!comparison.differences.is_empty()));
    let mut is_same = different == 0;
    let mut details = format!(
        "  {} results compared; {} needed more than one run without skipping\n",
        total(&|comparison| comparison.results as u64),
        counted(total(&|comparison| u64::from(comparison.needed_reruns)), "scenario"),
    );
    for (index, what) in [(1, "skipped steady state"), (2, "batched records")] {
        let scenarios = counted(total(&|comparison| u64::from(comparison.time_us[index] > 0)), "scenario");
        let percent = total(&|comparison| comparison.time_us[index]) * 100
            / total(&|comparison| comparison.time_us[0]).max(1);
        details += &format!("  {scenarios} {what}, {percent} % of all simulated time\n");
    }
    for (index, (name, _)) in QUANTITIES.iter().enumerate() {
        let samples = [0, 1].map(|side| {
            all.iter().filter_map(|comparison| comparison.quantities[index][side]).collect::<Vec<_>>()
        });
        let [with, without] = [samples[0].len(), samples[1].len()];
        let Some(Distance { statistic, limit }) = Distance::between(samples) else { continue };
        is_same &= statistic <= limit;
        details += &format!(
            "  {name} of {with} and {without} runs: Kolmogorov-Smirnov distance {statistic:.3}, significant above {limit:.3}\n"
        );
    }
    let word = if is_same { "PASS" } else { "FAIL" };
    let scenarios = counted(all.len() as u64, "scenario");
    (format!("{word}  {scenarios}, {different} with different results\n{details}"), is_same)
}
