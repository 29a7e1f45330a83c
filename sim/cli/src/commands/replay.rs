//! `kafkasim replay`: repeats a run from its report, or from a scenario and a seed. It writes no report.

mod cluster_state;

use std::path::PathBuf;

use clap::Args;
use reports::Report;
use run::{RunOptions, Until};
use simulator::Simulation;
use simulator::report::{TraceLevel, TracePrinter};

use super::support::args::{Format, PageArgs, RunSource};
use super::support::screen::Screen;
use super::support::{batch, page, select, source, until};
use super::{Exit, Failure};

const HELP: &str = "\
Examples:
  kafkasim replay kafkasim-out/quickstart/seed-1/report.json
  kafkasim replay quickstart:1 --until 12s --trace debug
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
    #[arg(long, value_name = "T|EVENT", conflicts_with_all = ["trace", "format"])]
    at: Option<String>,
    /// Step forward and backward from --at, interactively.
    #[arg(long, requires = "at")]
    step: bool,
    /// The level of detail of the trace.
    #[arg(long, value_enum, value_name = "LEVEL", default_value_t = TraceLevel::Info)]
    trace: TraceLevel,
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

/// Repeats the run and prints its trace and its result.
pub fn replay(args: &ReplayArgs, screen: &Screen) -> Result<Exit, Failure> {
    page::validate_output("--html", args.page.html.as_deref())?;
    page::validate_output("--perfetto", args.perfetto.as_deref())?;
    let at = args.at.as_deref().map(|text| until::parse("--at", text)).transpose()?;
    if let Some(exit) = page::write_finished_suite(&args.page, &args.run.source)? {
        return Ok(exit);
    }
    let (mut origin, seed, old) = source::find(&args.run.choice()?)?;
    origin.until = args.until.clone().or(origin.until);
    let stop = origin.until.as_deref().map(|text| until::parse("--until", text)).transpose()?;
    let plan = select::plan(&origin, seed)?;
    let has_files = args.page.html.is_some() || args.perfetto.is_some();
    if let Some(at) = at.filter(|_| stop.is_none() && !args.step && !has_files) {
        cluster_state::simulate_and_print(&plan, at, screen)?;
        return Ok(Exit::AsExpected);
    }
    let has_trace = args.trace != TraceLevel::Off && args.format == Format::Human;
    let is_kept = has_trace || has_files || at.is_some();
    let options = RunOptions {
        until: stop,
        trace_until: is_kept.then_some(u64::MAX),
        samples_metrics: args.page.html.is_some(),
        ..RunOptions::default()
    };
    let Simulation { report: mut new, outcome, .. } = Simulation::of_plan(&origin, &plan, options);
    batch::verify_consistency(&mut new);
    if args.until.is_none()
        && let Some(old) = &old
    {
        compare(old, &mut new);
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
    if args.format == Format::Json {
        screen.print_document(&new)?;
    } else {
        // The last step may have produced later events; end the trace at the requested one.
        let last = if let Some(Until::Event(event)) = stop { event } else { u64::MAX };
        let mut lines: Vec<_> = outcome
            .clusters()
            .flat_map(|cluster| {
                let mut printer = TracePrinter::new(&cluster.plan, args.trace);
                let shown = cluster.trace.iter().flatten().take_while(|event| event.event <= last);
                shown.filter_map(move |event| Some((event.event, printer.line(event)?)))
            })
            .collect();
        lines.sort_by_key(|(event, _)| *event);
        let mut text: String = lines.into_iter().map(|(_, line)| line).collect();
        if !text.is_empty() {
            text.push('\n');
        }
        text.push_str(&reports::render::run(&new, &screen.style(args.verbose)));
        screen.print(&text)?;
    }
    Ok(Exit::from_code(i32::from(new.exit_code)))
}

/// Reports whether the replay matches the report. A mismatch with the same plan and build is
/// nondeterminism.
fn compare(old: &Report, new: &mut Report) {
    if old.run.fingerprint == new.run.fingerprint {
        eprintln!("kafkasim: the run matches the report (fingerprint {})", new.run.fingerprint.last);
        return;
    }
    let difference = format!(
        "the run differs from the report (fingerprint {}, expected {})",
        new.run.fingerprint.last, old.run.fingerprint.last
    );
    if !old.run.tool.has_same_sources(&new.run.tool) {
        return eprintln!("kafkasim: {difference}: replay it with the build that wrote the report");
    }
    if old.run.plan_digest != new.run.plan_digest {
        return eprintln!("kafkasim: {difference}: replay it with the original scenario file");
    }
    let message = format!(
        "{difference}, with the same plan and sources: nondeterminism (see `kafkasim run --determinism-check`)"
    );
    eprintln!("kafkasim: {message}");
    new.run.warnings.push(message);
    new.exit_code = run::worst_exit_code([new.exit_code, Exit::Nondeterminism.code()]);
}
