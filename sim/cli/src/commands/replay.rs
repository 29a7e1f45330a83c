//! `kafkasim replay`: repeats a run from its report, or from a scenario and a seed. It writes no report.

mod cluster_state;

use std::path::PathBuf;

use broker::time::Instant;
use clap::{Args, ValueEnum};
use reports::Report;
use reports::model::PartitionName;
use run::{RunOptions, Until};
use simulator::Simulation;
use simulator::report::{TraceFilter, TraceLevel, TracePrinter};

use super::support::args::{PageArgs, RunSource};
use super::support::screen::Screen;
use super::support::source::NamedRun;
use super::support::{batch, page, select, source, until};
use super::{Exit, Failure};

const HELP: &str = "\
A report contains its scenario, so it needs no other file. With the report of another build, the first lines say whether \
the run is identical, and otherwise whether the symptom is still there.

Examples:
  kafkasim replay kafkasim-out/quickstart/seed-1/report.json
  kafkasim replay quickstart:1 --until 12s --trace debug
  kafkasim replay report.json --record 'p-0#17'
  kafkasim replay report.json --partition orders/0 --from 10s --format jsonl
  kafkasim replay quickstart:1 --at 18.33s
  kafkasim replay kafkasim-out/suite.json --html suite.html";

/// The arguments of `replay`.
#[derive(Debug, Args)]
#[command(arg_required_else_help = true, after_help = HELP)]
pub struct ReplayArgs {
    #[command(flatten)]
    run: RunSource,
    /// Stop at a simulated time (`12s`) or at an event number (`151002`).
    #[arg(long, value_name = "T|EVENT")]
    until: Option<String>,
    /// Stop at a simulated time (`18.33s`) or after an event (`53212`), and print the state of the cluster.
    #[arg(long, value_name = "T|EVENT", conflicts_with_all = ["trace", "format", "partition", "client", "record", "from"])]
    at: Option<String>,
    /// Step forward and backward from --at, interactively.
    #[arg(long, requires = "at")]
    step: bool,
    /// The level of detail of the trace [default: info, or debug with --record].
    #[arg(long, value_enum, value_name = "LEVEL")]
    trace: Option<TraceLevel>,
    #[command(flatten)]
    filter: FilterArgs,
    #[command(flatten)]
    page: PageArgs,
    /// Also write the trace in the Chrome trace format, for viewers such as ui.perfetto.dev.
    #[arg(long, value_name = "FILE")]
    perfetto: Option<PathBuf>,
    /// Also print every check, failover and consumer group.
    #[arg(short = 'v', long)]
    verbose: bool,
    /// The output format.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    format: Format,
}

/// The output format of `replay`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    /// The trace and the summary, for the terminal.
    Human,
    /// The report as one JSON document, and nothing else.
    Json,
    /// The trace as JSON Lines, with one object for each event, and nothing else.
    Jsonl,
}

/// The options that select events of the trace. Faults are always shown.
#[derive(Debug, Args)]
struct FilterArgs {
    /// Show only the events of this partition, and the faults.
    #[arg(long, value_name = "TOPIC/N")]
    partition: Option<PartitionName>,
    /// Show only the events of this client (`p-0`), group or node, the errors that it gets, and the faults.
    #[arg(long, value_name = "NAME")]
    client: Option<String>,
    /// Show only the events of this record (`p-0#17`), and the faults.
    #[arg(long, value_name = "NAME")]
    record: Option<String>,
    /// Show only the events from this simulated time on, e.g. `10s`.
    #[arg(long, value_name = "T")]
    from: Option<String>,
}

impl FilterArgs {
    fn filter(&self) -> Result<TraceFilter, Failure> {
        let from = self.from.as_deref().map(|text| until::duration_us("--from", text)).transpose()?;
        Ok(TraceFilter {
            partition: self.partition.clone(),
            client: self.client.clone(),
            record: self.record.clone(),
            from: Instant(from.unwrap_or(0)),
            last_event: None,
        })
    }
}

/// Repeats the run and prints its trace and its result.
pub fn replay(args: &ReplayArgs, screen: &Screen) -> Result<Exit, Failure> {
    let at = args.at.as_deref().map(|text| until::parse("--at", text)).transpose()?;
    if let Some(exit) = page::write_finished_suite(&args.page, &args.run.source)? {
        return Ok(exit);
    }
    let filter = args.filter.filter()?;
    let level =
        args.trace.unwrap_or(if filter.record.is_some() { TraceLevel::Debug } else { TraceLevel::Info });
    let NamedRun { mut origin, seed, identical, .. } = source::find(&args.run.choice()?)?;
    origin.until = args.until.clone().or(origin.until);
    let stop = origin.until.as_deref().map(|text| until::parse("--until", text)).transpose()?;
    if matches!(stop, Some(Until::Time(end)) if end < filter.from) {
        return Err(Failure::new(Exit::Usage, "--from is later than --until, so no event is left"));
    }
    let plan = select::plan(&origin, seed)?;
    let has_files = args.page.html.is_some() || args.perfetto.is_some();
    if let Some(at) = at.filter(|_| stop.is_none() && !args.step && !has_files) {
        cluster_state::simulate_and_print(&plan, at, screen)?;
        return Ok(Exit::AsExpected);
    }
    let has_trace = level != TraceLevel::Off && args.format != Format::Json;
    let is_kept = has_trace || has_files || at.is_some();
    let options = RunOptions {
        until: stop,
        trace_until: is_kept.then_some(u64::MAX),
        samples_metrics: args.page.html.is_some(),
        ..RunOptions::default()
    };
    let Simulation { report: mut new, outcome, .. } = Simulation::of_plan(&origin, &plan, options);
    batch::verify_consistency(&mut new);
    // The documents are those of the original run. Only the terminal names the report in its commands.
    let own_commands = new.run.reproduce.clone();
    if let Some(old) = identical.filter(|_| args.until.is_none()) {
        compare(&old, &mut new);
        new.run.reproduce = old.run.reproduce;
    }
    let about = &origin.parsed.scenario.about;
    let recordings: Vec<_> = outcome.clusters().filter_map(page::recording).collect();
    page::write_run(&args.page, &new, recordings.first(), about)?;
    if let Some(file) = &args.perfetto {
        page::write(file, &reports::page::perfetto(&new, &recordings))?;
    }
    if let Some(at) = at {
        cluster_state::print_state(&recordings, &plan, at, args.step, screen)?;
        return Ok(Exit::AsExpected);
    }
    // The last step may have produced later events; end the trace at the requested one.
    let last_event = if let Some(Until::Event(event)) = stop { Some(event) } else { None };
    let steps =
        if has_trace { TraceFilter { last_event, ..filter }.steps(&outcome, level) } else { Ok(Vec::new()) };
    let steps = steps.map_err(|error| Failure::new(Exit::Usage, error.to_string()))?;
    match args.format {
        Format::Json => screen.print_document(&new)?,
        Format::Jsonl => {
            let line = |step| serde_json::to_string(step).expect("a step has string keys") + "\n";
            screen.print(&steps.iter().map(line).collect::<String>())?
        }
        Format::Human => {
            new.run.reproduce = own_commands;
            let trace: String = steps.iter().map(TracePrinter::line).collect();
            let gap = if trace.is_empty() { "" } else { "\n" };
            screen.print(&(trace + gap + &reports::render::run(&new, &screen.style(args.verbose))))?
        }
    };
    Ok(Exit::from_code(i32::from(new.exit_code)))
}

/// Says whether the replay matches a report of this build and scenario. A mismatch is nondeterminism.
fn compare(old: &Report, new: &mut Report) {
    if old.run.fingerprint == new.run.fingerprint {
        // Warnings name lines of the files, which differ from those of the text in the report.
        new.run.warnings.clone_from(&old.run.warnings);
        // A replay reruns no change, and the report may have the results.
        new.changes.clone_from(&old.changes);
        eprintln!("kafkasim: the run matches the report (fingerprint {})", new.run.fingerprint.last);
        return;
    }
    let difference = format!(
        "the run differs from the report (fingerprint {}, expected {})",
        new.run.fingerprint.last, old.run.fingerprint.last
    );
    if old.run.plan_digest != new.run.plan_digest {
        return eprintln!("kafkasim: {difference}: the scenario or the seed in the report has been edited");
    }
    let message = format!(
        "{difference}, with the same plan and sources: nondeterminism (see `kafkasim run --determinism-check`)"
    );
    eprintln!("kafkasim: {message}");
    new.run.warnings.push(message);
    new.exit_code = run::worst_exit_code([new.exit_code, Exit::Nondeterminism.code()]);
}
