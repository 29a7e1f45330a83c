//! `kafkasim report`: prints a stored report or suite as the command that wrote it did.

use std::path::{Path, PathBuf};

use clap::Args;
use reports::json::Document;
use reports::{Report, SuiteReport, render};

use super::support::args::Format;
use super::support::impact::{self, Impact};
use super::support::screen::Screen;
use super::support::{built_in, publish, stored};
use super::{Exit, Failure};

const HELP: &str = "\
The exit code is that of the run or the suite. Reports of earlier releases open too. For the HTML page, use \
`kafkasim replay FILE --html PAGE`.

Examples:
  kafkasim report kafkasim-out/quickstart/seed-1/report.json -v
  kafkasim report kafkasim-out/suite.json";

/// The arguments of `report`.
#[derive(Debug, Args)]
#[command(arg_required_else_help = true, after_help = HELP)]
pub struct ReportArgs {
    /// A `report.json` or a `suite.json`, or the directory that has one.
    file: PathBuf,
    /// Print everything: the stories, checks and failovers of a run, or of each failing run of a suite.
    #[arg(short = 'v', long)]
    verbose: bool,
    /// The output format. JSON has the current version of its schema.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    format: Format,
}

/// Prints the document, and returns its exit code.
pub fn report(args: &ReportArgs, screen: &Screen) -> Result<Exit, Failure> {
    let inside = [SuiteReport::FILE_NAME, Report::FILE_NAME].map(|name| args.file.join(name));
    let path = inside.iter().find(|path| path.is_file()).unwrap_or(&args.file);
    let text = stored::text(path)?;
    if stored::is_suite(&text) {
        return suite(&stored::parse(path, &text)?, path, args, screen);
    }
    let report: Report = stored::parse(path, &text)?;
    let exit = Exit::from_code(i32::from(report.exit_code));
    match args.format {
        Format::Json => screen.print_document(&report)?,
        Format::Human => screen.print(&summary(report, path, args, screen))?,
    };
    Ok(exit)
}

/// Renders a run. If its scenario file is not here, its commands replay the report.
fn summary(mut report: Report, path: &Path, args: &ReportArgs, screen: &Screen) -> String {
    let path = path.display().to_string();
    let scenario = Path::new(&report.run.scenario.path);
    if !scenario.exists() && built_in::fallback_text(scenario).is_none() {
        simulator::stored::name_in_commands(&mut report, &path);
    }
    let style = screen.style(args.verbose);
    render::run_start(&report, &style) + &render::run_rest(&report, Some(&path), &style)
}

/// Prints a suite. The reports of its runs add to that where they are still beside it.
fn suite(suite: &SuiteReport, path: &Path, args: &ReportArgs, screen: &Screen) -> Result<Exit, Failure> {
    if args.format == Format::Json {
        return screen.print_document(suite).and(Ok(publish::exit(suite)));
    }
    let out = stored::output_directory(suite, path);
    let report_of = |key: &str| {
        let path = out.join(key).join(Report::FILE_NAME);
        Some((stored::read::<Report>(&path).ok()?, path))
    };
    // Only `kafkasim suite` gives its runs the digest of their inputs.
    let is_seed_range =
        suite.items.iter().all(|item| item.input_digest.is_none()) && suite.invalid.is_empty();
    let render = if is_seed_range { render::seed_range } else { render::suite };
    let mut text = render(suite, &out.display().to_string(), &screen.style);
    if is_seed_range {
        let impacts = suite.items.iter().map(|item| Some(Impact::of(&report_of(&item.key)?.0)));
        text += &impact::summary(&impacts.collect::<Option<Vec<_>>>().unwrap_or_default());
    }
    let failing =
        suite.items.iter().filter(|item| args.verbose && item.failure.is_some() && !item.found_by_other_seed);
    for (report, path) in failing.filter_map(|item| report_of(&item.key)) {
        text += &format!("\n{}", summary(report, &path, args, screen));
    }
    screen.print(&text).and(Ok(publish::exit(suite)))
}
