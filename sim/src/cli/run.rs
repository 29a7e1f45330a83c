//! `kafkasim run`: runs one scenario with one seed or a range of seeds.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use clap::Args;
use reports::json::Document;
use reports::{Report, render, write};

use super::alerts::AlertArgs;
use super::args::{Format, Jobs, MetricArgs, PageArgs, SeedRange, Selection};
use super::batch::{self, Batch, Item, RunResult};
use super::publish::Publish;
use super::screen::Screen;
use super::{Exit, Failure, impact, interrupt, page, until};
use crate::metrics::open_metrics;
use crate::report::{Reruns, tool};
use crate::run::RunOptions;
use crate::suite::{SuiteHeader, keys_digest};

const HELP: &str = "\
Examples:
  kafkasim run scenarios/quickstart.toml
  kafkasim run quickstart --seeds 1..20
  kafkasim run incidents/broker-down --alerts rules.yml
  kafkasim run recipes/P05-unclean-election@safe:7 --format json";

/// The arguments of `run`.
#[derive(Debug, Args)]
#[command(arg_required_else_help = true, after_help = HELP)]
pub struct RunArgs {
    #[command(flatten)]
    selection: Selection,
    /// Run these seeds, both ends included, and summarize anomalies and unavailability.
    #[arg(long, value_name = "A..B")]
    seeds: Option<SeedRange>,
    /// Stop at this simulated time, e.g. `12s`.
    #[arg(long, value_name = "T")]
    until: Option<String>,
    /// Write reports to `<DIR>/<scenario>[@variant]/seed-<N>/`.
    #[arg(long, value_name = "DIR", default_value = "kafkasim-out")]
    out: PathBuf,
    /// The output format.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    format: Format,
    #[command(flatten)]
    page: PageArgs,
    #[command(flatten)]
    alerts: AlertArgs,
    #[command(flatten)]
    naming: MetricArgs,
    /// Write Kafka's metrics in the OpenMetrics format, with a sample at each --scrape-interval.
    #[arg(long, value_name = "FILE", conflicts_with = "seeds")]
    metrics: Option<PathBuf>,
    /// Print everything that does not fit on one screen.
    #[arg(short = 'v', long)]
    verbose: bool,
    /// Test the advised changes and other seeds with up to N further runs. By default 20, or fewer after a long run.
    #[arg(long, value_name = "N", env = "KAFKASIM_RERUNS")]
    reruns: Option<usize>,
    /// Run every seed twice, and print the first event at which the two runs differ.
    #[arg(long)]
    determinism_check: bool,
    #[command(flatten)]
    jobs: Jobs,
    /// Plan faults but do not inject them, which must make every run inconclusive.
    #[arg(long, hide = true)]
    inert_faults: bool,
}

/// Runs the scenario, writes the reports, and prints the result of the seed or a summary of the range.
pub fn run(args: &RunArgs, screen: &Screen) -> Result<Exit, Failure> {
    let stop = args.until.as_deref().map(|text| until::parse("--until", text)).transpose()?;
    let choice = args.selection.choice()?;
    if args.seeds.is_some() {
        choice.reject_seed("--seeds")?;
    }
    let (mut origin, seed) = choice.load()?;
    origin.until.clone_from(&args.until);
    let origin = Arc::new(origin);
    page::validate_output("--html", args.page.html.as_deref())?;
    page::validate_output("--metrics", args.metrics.as_deref())?;
    let naming = args.naming.naming();
    let has_page = args.page.html.is_some() && args.seeds.is_none();
    let rules = args.alerts.load(naming.clone())?;
    let options = RunOptions {
        until: stop,
        inert_faults: args.inert_faults,
        shows_progress: args.seeds.is_none(),
        trace_until: has_page.then_some(u64::MAX),
        samples_metrics: has_page || args.metrics.is_some() || rules.is_some(),
        ..RunOptions::default()
    };
    let never = AtomicBool::new(false);
    let batch = Batch {
        options,
        checks_determinism: args.determinism_check,
        workers: if args.seeds.is_some() { args.jobs.count() } else { 1 },
        out: &args.out,
        journal: None,
        naming: args.metrics.as_ref().map(|_| &naming),
        alerts: rules.as_ref(),
        interrupted: if args.seeds.is_some() { interrupt::listen() } else { interrupt::stop_at_once(&never) },
    };
    let Some(range) = args.seeds else {
        return run_single_seed(&batch, Item::new(&origin, seed)?, args, screen);
    };
    screen.warn_unmodelled(&origin.parsed.unmodelled_configs);
    let items = range.seeds().map(|seed| Item::new(&origin, seed)).collect::<Result<Vec<_>, _>>()?;
    let results = batch.run(&items, false)?.into_iter().flatten();
    let (entries, impacts): (Vec<_>, Vec<_>) = results.map(|done| (done.entry, done.impact)).unzip();
    let keys: Vec<String> = items.iter().map(batch::key).collect();
    let head = SuiteHeader {
        tool: tool(),
        plan_digest: keys_digest(keys.iter().map(String::as_str)),
        ..SuiteHeader::default()
    };
    let publish = Publish {
        out: args.out.clone(),
        format: args.format,
        page: args.page.clone(),
        junit: None,
        github: false,
    };
    let exit = publish.suite(&head, entries.len() == items.len(), entries, screen)?;
    if args.format == Format::Human {
        screen.print(&impact::summary(&impacts))?;
    }
    Ok(exit)
}

fn run_single_seed(batch: &Batch<'_>, item: Item, args: &RunArgs, screen: &Screen) -> Result<Exit, Failure> {
    let results = batch.run(std::slice::from_ref(&item), true)?;
    let Some(Some(RunResult { report: Some(mut report), recording, metrics, candidates, .. })) =
        results.into_iter().next()
    else {
        unreachable!("a single run always completes and keeps its report")
    };
    if let (Some(file), Some(metrics), Some(naming)) = (&args.metrics, &metrics, batch.naming) {
        page::write(file, &open_metrics(metrics, naming, args.alerts.scrape_interval * 1_000_000))?;
    }
    let (style, directory) = (screen.style(args.verbose), args.out.join(report.key()));
    let path = directory.join(Report::FILE_NAME).display().to_string();
    if args.format == Format::Human {
        screen.print(&render::run_start(&report, Some(&path), &style))?;
    }
    let limit = args.reruns.unwrap_or(Reruns::default_limit(&report));
    if limit > 0 && args.until.is_none() && !args.inert_faults {
        let status = super::progress::Status::start();
        let on_progress = &|event| status.show_rerun(event);
        Reruns {
            origin: &item.origin,
            limit,
            workers: args.jobs.count(),
            on_progress,
            cancelled: batch.interrupted,
        }
        .add_to(&mut report, candidates);
        write::write_document(&directory, &report)?;
    }
    page::write_run(&args.page, &report, recording.as_ref(), &item.origin.parsed.scenario.about)?;
    match args.format {
        Format::Json => screen.print_document(&report)?,
        Format::Human => screen.print(&render::run_rest(&report, Some(&path), &style))?,
    };
    Ok(Exit::from_code(i32::from(report.exit_code)))
}
