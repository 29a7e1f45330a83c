//! `kafkasim explain`: why a run went wrong.

use super::again::RedRun;
use super::args::{ExplainArgs, Format};
use super::progress::Status;
use super::screen::Screen;
use super::{Exit, Failure, interrupt, page};
use crate::report::report;
use crate::triage::{self, Effort};

/// Continues the run in many ways, and prints what came of them.
pub fn explain(args: &ExplainArgs, screen: &Screen) -> Result<Exit, Failure> {
    page::prepare("--html", args.page.html.as_deref())?;
    let red = match RedRun::find(&args.red, "explain")? {
        Ok(red) => red,
        Err(why) if args.format == Format::Json => {
            return Err(Failure::new(Exit::Inconclusive, why.trim_end()));
        }
        Err(why) => return screen.print(&why).and(Ok(Exit::Inconclusive)),
    };
    let status = Status::start();
    let progress = |words: &str| status.tell(words);
    let effort = Effort {
        runs: args.runs,
        workers: args.jobs.count(),
        interrupted: interrupt::listen(),
        progress: &progress,
    };
    let explanation = triage::explain(&red.origin, &red.outcome, &red.symptom, &effort);
    drop(status);
    let Some(explanation) = explanation else {
        return Err(Failure::new(
            Exit::Interrupted,
            "interrupted; it takes less time after `kafkasim shrink` or with fewer --runs",
        ));
    };
    if let Some((file, recording)) =
        args.page.html.as_ref().and_then(|file| Some((file, page::recording(&red.outcome)?)))
    {
        let (report, about) = (report(&red.outcome, &red.origin), &red.origin.parsed.scenario.about);
        let html = reports::page::run(&report, &recording, about, Some(&explanation));
        page::show(&args.page, &page::write(file, &html)?)?;
    }
    match args.format {
        Format::Json => screen.print_document(&explanation),
        Format::Human => {
            screen.print(&reports::render::explanation(&explanation, &screen.style(args.verbose)))
        }
    }
}
