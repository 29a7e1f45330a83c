//! `kafkasim diff`: shows where two runs diverge, why, and how their results differ.

use clap::Args;
use reports::Report;

use super::args::{Format, Modifiers};
use super::screen::Screen;
use super::select::{self, RunSelector};
use super::{Exit, Failure, source};
use crate::report::{ScenarioSource, report};
use crate::run::RunOutcome;
use crate::triage;

const HELP: &str = "\
Prints the first event that differs, its cause, and the differences in the results. Exits with 1 if the \
runs differ.

Examples:
  kafkasim diff replaced-disk replaced-disk@two-in-sync
  kafkasim diff quickstart:1 quickstart:2
  kafkasim diff quickstart quickstart --set fault.0.for=5s";

/// The arguments of `diff`.
#[derive(Debug, Args)]
#[command(arg_required_else_help = true, after_help = HELP)]
pub struct DiffArgs {
    /// The first run: a `report.json`, or `SCENARIO[@VARIANT][:SEED]`.
    a: String,
    /// The second run, in the same form.
    b: String,
    /// Override a value of the second run's scenario (repeatable).
    #[arg(long = "set", value_name = "PATH=VALUE")]
    set: Vec<String>,
    /// The output format.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    format: Format,
}

/// Executes both runs and compares them. Like `diff(1)`, exits with 1 if they differ.
pub fn diff(args: &DiffArgs, screen: &Screen) -> Result<Exit, Failure> {
    let [a, b] = [&args.a, &args.b].map(|text| RunSelector::parse(text, &Modifiers::default()));
    let runs = [run(&a?)?, run(&RunSelector { set: args.set.clone(), ..b? })?];
    let diff = triage::diff(runs.each_ref().map(|(origin, outcome, report)| (origin, outcome, report)));
    match args.format {
        Format::Json => screen.print_document(&diff)?,
        Format::Human => screen.print(&reports::render::diff(&diff, &screen.style))?,
    };
    Ok(if diff.is_same() { Exit::AsExpected } else { Exit::Unexpected })
}

fn run(choice: &RunSelector) -> Result<(ScenarioSource, RunOutcome, Report), Failure> {
    let (origin, seed, old) = source::find_complete(choice)?;
    let outcome = triage::run_traced(&select::plan(&origin, seed)?);
    let report = old.unwrap_or_else(|| report(&outcome, &origin));
    Ok((origin, outcome, report))
}
