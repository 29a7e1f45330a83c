//! `kafkasim run`: one scenario, one seed or a range.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use reports::Report;
use reports::json::Document;

use super::args::{Format, RunArgs};
use super::publish::Publish;
use super::screen::Screen;
use super::work::{self, Batch, Item};
use super::{Exit, Failure, interrupt, page, select, until};
use crate::report::tool;
use crate::run::RunOptions;
use crate::suite::{Head, keys_digest};

/// Runs, writes reports, prints the report of the one seed or the suite report of the range.
pub fn run(args: &RunArgs, screen: &Screen) -> Result<Exit, Failure> {
    let stop = args.until.as_deref().map(|text| until::parse("--until", text)).transpose()?;
    let selection = &args.selection;
    let mut origin = select::scenario(&selection.scenario, selection.variant.as_deref(), &selection.set)?;
    origin.until.clone_from(&args.until);
    let origin = Arc::new(origin);
    page::prepare("--html", args.page.html.as_deref())?;
    let has_page = args.page.html.is_some() && args.seeds.is_none();
    let options = RunOptions {
        until: stop,
        inert_faults: args.inert_faults,
        trace_until: has_page.then_some(u64::MAX),
        ..RunOptions::default()
    };
    let never = AtomicBool::new(false);
    let batch = Batch {
        options,
        is_compared: args.determinism_check,
        workers: if args.seeds.is_some() { args.jobs.count() } else { 1 },
        out: &args.out,
        journal: None,
        interrupted: if args.seeds.is_some() { interrupt::listen() } else { interrupt::stop_at_once(&never) },
    };
    let Some(range) = args.seeds else {
        let seed = args.seed.unwrap_or_else(|| select::own_seed(&origin));
        return one(&batch, Item::new(&origin, seed)?, args, screen);
    };
    let items = range.seeds().map(|seed| Item::new(&origin, seed)).collect::<Result<Vec<_>, _>>()?;
    let entries: Vec<_> = batch.run(&items, false)?.into_iter().flatten().map(|done| done.entry).collect();
    let keys: Vec<String> = items.iter().map(work::key).collect();
    let head =
        Head { tool: tool(), plan_digest: keys_digest(keys.iter().map(String::as_str)), ..Head::default() };
    let publish = Publish {
        out: args.out.clone(),
        format: args.format,
        page: args.page.clone(),
        junit: None,
        github: false,
    };
    publish.suite(&head, entries.len() == items.len(), entries, screen)
}

fn one(batch: &Batch<'_>, item: Item, args: &RunArgs, screen: &Screen) -> Result<Exit, Failure> {
    let about = item.origin.parsed.scenario.about.clone();
    let results = batch.run(&[item], true)?;
    let done = results.into_iter().flatten().find_map(|done| Some((done.report?, done.recording)));
    let (report, recording) = done.expect("nothing interrupts a single run, and its report is kept");
    page::of_run(&args.page, &report, recording.as_ref(), &about)?;
    match args.format {
        Format::Json => screen.print_document(&report)?,
        Format::Human => {
            let style = screen.style(args.verbose);
            let place = args.out.join(report.key()).join(Report::FILE_NAME).display().to_string();
            let text = reports::render::run(&report, &style);
            screen.print(&format!("{text}{}", reports::render::written(&place, &style)))?
        }
    };
    Ok(Exit::of_code(i32::from(report.exit_code)))
}
