//! `kafkasim replay`: a run again, from its report or from a scenario and a seed. Writes no file.

use reports::Report;

use super::args::{Format, ReplayArgs};
use super::screen::Screen;
use super::{Exit, Failure, again, moment, page, select, until, work};
use crate::report::{Printer, TraceLevel, report};
use crate::run::{RunOptions, Stage, Until, simulate_and_explain};

/// Runs again, prints the trace and the report.
pub fn replay(args: &ReplayArgs, screen: &Screen) -> Result<Exit, Failure> {
    page::prepare("--html", args.page.html.as_deref())?;
    page::prepare("--perfetto", args.perfetto.as_deref())?;
    let at = args.at.as_deref().map(|text| until::parse("--at", text)).transpose()?;
    if let Some(exit) = page::of_old_suite(&args.page, &args.again)? {
        return Ok(exit);
    }
    let (mut origin, seed, old) = again::find(&args.again)?;
    origin.until = args.until.clone().or(origin.until);
    let stop = origin.until.as_deref().map(|text| until::parse("--until", text)).transpose()?;
    let plan = select::plan(&origin, seed)?;
    let has_trace = args.trace != TraceLevel::Off && args.format == Format::Human;
    let is_kept = has_trace || args.page.html.is_some() || args.perfetto.is_some() || at.is_some();
    let options =
        RunOptions { until: stop, trace_until: is_kept.then_some(u64::MAX), ..RunOptions::default() };
    let outcome = simulate_and_explain(&plan, &Stage::kafka(), options);
    let mut new = work::coherent(report(&outcome, &origin));
    if args.until.is_none()
        && let Some(old) = &old
    {
        compare(old, &mut new);
    }
    let about = &origin.parsed.scenario.about;
    let recording = page::recording(&outcome);
    page::of_run(&args.page, &new, recording.as_ref(), about)?;
    if let (Some(file), Some(recording)) = (&args.perfetto, &recording) {
        page::write(file, &reports::page::perfetto(&new, recording))?;
    }
    if let (Some(at), Some(recording)) = (at, &recording) {
        moment::look(recording, at, args.step, screen)?;
        return Ok(Exit::of_code(i32::from(new.exit_code)));
    }
    if args.format == Format::Json {
        screen.print_document(&new)?;
    } else {
        let facts = outcome.trace.iter().flatten();
        // The step of the moment may have said more: the moment asked for is the last line.
        let last = if let Some(Until::Event(event)) = stop { event } else { u64::MAX };
        let mut printer = Printer::new(&plan, args.trace);
        let shown = facts.take_while(|event| event.event <= last);
        let mut text: String = shown.filter_map(|event| printer.line(event)).collect();
        if !text.is_empty() {
            text.push('\n');
        }
        text.push_str(&reports::render::run(&new, &screen.style(args.verbose)));
        screen.print(&text)?;
    }
    Ok(Exit::of_code(i32::from(new.exit_code)))
}

/// Reports whether the replay is the run of the report. Different runs of one plan by one build are nondeterminism.
fn compare(old: &Report, new: &mut Report) {
    if old.fingerprint == new.fingerprint {
        eprintln!("kafkasim: the same run as in the report (fingerprint {})", new.fingerprint.last);
        return;
    }
    let difference = format!(
        "another run than in the report (fingerprint {}, expected {})",
        new.fingerprint.last, old.fingerprint.last
    );
    if old.tool != new.tool {
        return eprintln!("kafkasim: {difference}: replay it with the build that wrote the report");
    }
    if old.plan_digest != new.plan_digest {
        return eprintln!("kafkasim: {difference}: replay it with the scenario as it was");
    }
    let sentence = format!(
        "{difference}, with the same plan and sources: nondeterminism (see `kafkasim run --determinism-check`)"
    );
    eprintln!("kafkasim: {sentence}");
    new.warnings.push(sentence);
    new.exit_code = work::worst([new.exit_code, Exit::Nondeterminism.code()]);
}
