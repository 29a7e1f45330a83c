//! `kafkasim explain`: shows what caused a failure and what would have prevented it.

use clap::Args;
use reports::model::StopReason;

use super::args::{Format, Jobs, PageArgs, SymptomArgs};
use super::progress::Status;
use super::screen::Screen;
use super::source::FailingRun;
use super::{Exit, Failure, interrupt, page};
use crate::report::report;
use crate::triage::{self, ExplainOptions};

const HELP: &str = "\
Prints the events that led to the failure. Then it repeats the run from different times, with one \
setting changed, and without each fault, to measure when the failure became inevitable and what prevents \
it. Ctrl-C prints the results so far.

Examples:
  kafkasim explain replaced-disk
  kafkasim explain recipes/P01-acks-one --runs 50 --html why.html";

/// The arguments of `explain`.
#[derive(Debug, Args)]
#[command(arg_required_else_help = true, after_help = HELP)]
pub struct ExplainArgs {
    #[command(flatten)]
    symptom: SymptomArgs,
    /// Number of runs for each starting time, changed setting and removed fault. By default, each gets as few as give a
    /// clear answer, and the command stops after the work of 40 runs.
    #[arg(long, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u32).range(4..=100_000))]
    runs: Option<u32>,
    #[command(flatten)]
    jobs: Jobs,
    #[command(flatten)]
    page: PageArgs,
    /// Also print the changes that do not prevent the failure.
    #[arg(short = 'v', long)]
    verbose: bool,
    /// The output format.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    format: Format,
}

/// Repeats the failing run with variations and prints the explanation.
pub fn explain(args: &ExplainArgs, screen: &Screen) -> Result<Exit, Failure> {
    page::validate_output("--html", args.page.html.as_deref())?;
    let failing = match FailingRun::find(&args.symptom, "explain")? {
        Ok(failing) => failing,
        Err(why) if args.format == Format::Json => {
            return Err(Failure::new(Exit::Inconclusive, why.trim_end()));
        }
        Err(why) => return screen.print(&why).and(Ok(Exit::Inconclusive)),
    };
    let status = Status::start();
    let progress = |message: &str| status.set(message);
    let effort = ExplainOptions {
        runs: args.runs,
        workers: args.jobs.count(),
        interrupted: interrupt::listen(),
        progress: &progress,
    };
    let (FailingRun { origin, outcome, symptom }, style) = (&failing, screen.style(args.verbose));
    let start = triage::chain_of_events(origin, outcome, symptom, &effort);
    if args.format == Format::Human {
        screen.print(&reports::render::explanation_start(&start, &style))?;
    }
    let explanation = triage::explain(origin, outcome, symptom, &effort);
    drop(status);
    if let Some((file, recording)) =
        args.page.html.as_ref().and_then(|file| Some((file, page::recording(&failing.outcome)?)))
    {
        let (report, about) =
            (report(&failing.outcome, &failing.origin), &failing.origin.parsed.scenario.about);
        let html = reports::page::run(&report, &recording, about, Some(&explanation));
        page::open_in_browser(&args.page, &page::write(file, &html)?)?;
    }
    let exit = match args.format {
        Format::Json => screen.print_document(&explanation)?,
        Format::Human => {
            screen.print(&reports::render::explanation_rest(&explanation, &start.events, &style))?
        }
    };
    Ok(if explanation.stop_reason == Some(StopReason::Interrupted) { Exit::Interrupted } else { exit })
}
