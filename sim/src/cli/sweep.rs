//! `kafkasim sweep`: configurations compared on equal seeds.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use reports::{render, write};

use super::args::{Jobs, PageArgs, SeedRange};
use super::progress::Progress;
use super::screen::Screen;
use super::{Exit, Failure, finds, interrupt, page, select, work};
use crate::bench::Stopwatch;
use crate::run::suite::spread;
use crate::sweep::{Grid, Sample, axes};

/// Below the options.
pub const HELP: &str = "\
Examples:
  kafkasim sweep sweeps/durability --html durability.html
  kafkasim sweep quickstart --set controller.config.broker.session.timeout.ms=3000,9000 --set cluster.controllers=3,5
  kafkasim sweep replaced-disk --set variant=two-in-sync,old-disk-first --seeds 1..1000 --budget 1m";

/// If neither the command nor the file says how many.
const SEEDS: u32 = 20;

/// `sweep`.
#[derive(Debug, Args)]
pub struct SweepArgs {
    /// A scenario file, or the name of a shipped one such as `sweeps/durability`.
    scenario: String,
    /// Begin with this variant of the scenario.
    #[arg(long)]
    variant: Option<String>,
    /// Try each of these values, besides what the file's [sweep.matrix] varies (repeatable).
    #[arg(long = "set", value_name = "PATH=A,B,C")]
    set: Vec<String>,
    /// Seeds of every cell, both ends included [default: as many as the file's [sweep] says, else 1..20].
    #[arg(long, value_name = "A..B")]
    seeds: Option<SeedRange>,
    /// No run is begun after so much time, e.g. `10m`: fewer seeds then, and if that is not enough, a random sample of the cells.
    #[arg(long, value_name = "T")]
    budget: Option<String>,
    #[command(flatten)]
    jobs: Jobs,
    /// Where sweep.json and sweep.csv go: `<DIR>/<scenario>/`.
    #[arg(long, value_name = "DIR", default_value = "kafkasim-out")]
    out: PathBuf,
    /// How the result is printed.
    #[arg(long, value_enum, default_value_t = TableFormat::Human)]
    format: TableFormat,
    #[command(flatten)]
    page: PageArgs,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum TableFormat {
    /// For people.
    Human,
    /// Exactly one JSON document, with the numbers of every seed.
    Json,
    /// A row for each cell.
    Csv,
}

/// Runs the grid, or as much of it as there is time for; writes and prints the table.
pub fn sweep(args: &SweepArgs, screen: &Screen) -> Result<Exit, Failure> {
    let budget_us = args.budget.as_deref().map(|text| finds::duration_us("--budget", text)).transpose()?;
    let base = select::scenario(&args.scenario, args.variant.as_deref(), &[])?;
    let scenario = &base.parsed.scenario;
    let seeds = args.seeds.map_or(1..=u64::from(scenario.sweep.seeds.unwrap_or(SEEDS)), SeedRange::seeds);
    let grid = Grid::new(&base, axes(scenario, &select::pairs(&args.set)?)?, seeds)?;
    let dir = args.out.join(&scenario.name);
    page::prepare("--html", args.page.html.as_deref())?;
    finds::prepare(&dir)?;
    grid.warnings().iter().for_each(|warning| eprintln!("kafkasim: warning: {warning}"));
    let (samples, exit) = run(&grid, args.jobs.count(), budget_us);
    let report = grid.report(&samples);
    let csv = render::csv(&report);
    let places = [
        write::write_document(&dir, &report)?.0,
        write::write_atomically(&dir, "sweep.csv", csv.as_bytes())?,
    ];
    if let Some(file) = &args.page.html {
        page::show(&args.page, &page::write(file, &reports::page::sweep(&report, &scenario.about))?)?;
    }
    match args.format {
        TableFormat::Json => screen.print_document(&report)?,
        TableFormat::Csv => screen.print(&csv)?,
        TableFormat::Human => {
            let places = places.map(|place| render::written(&place.display().to_string(), &screen.style));
            screen.print(&(render::sweep(&report, &screen.style) + &places.concat()))?
        }
    };
    Ok(exit)
}

/// The first runs of the grid, at least one unless Ctrl-C comes.
fn run(grid: &Grid, workers: usize, budget_us: Option<u64>) -> (Vec<Sample>, Exit) {
    let (clock, interrupted) = (Stopwatch::start(), interrupt::listen());
    let progress = Progress::start(grid.runs());
    let results = spread(grid.runs(), workers, interrupted, |index| {
        if index > 0 && budget_us.is_some_and(|budget| clock.wall_us() >= budget) {
            return None;
        }
        let (cell, origin, seed) = grid.run(index);
        let _shown = progress.begin(format!("cell {cell}, seed {seed}"));
        let sample = Sample::take(origin, seed);
        progress.done(sample.exit_code == 0);
        Some(sample)
    });
    progress.finish();
    let stop = if results.iter().any(Option::is_none) { Exit::Interrupted } else { Exit::AsExpected };
    let samples: Vec<Sample> = results.into_iter().map_while(Option::flatten).collect();
    let exit = Exit::of_code(i32::from(work::worst(samples.iter().map(|sample| sample.exit_code))));
    (samples, exit.and(stop))
}
