//! `kafkasim diff`: where two runs part, why, and what comes of it.

use std::path::Path;

use reports::Report;

use super::args::{Again, DiffArgs, Format};
use super::screen::Screen;
use super::{Exit, Failure, again, select};
use crate::report::{Origin, report};
use crate::run::Outcome;
use crate::triage;

/// Runs both and compares them. As `diff(1)`: exit code 1 if they differ.
pub fn diff(args: &DiffArgs, screen: &Screen) -> Result<Exit, Failure> {
    let runs = [run(&meant(&args.a))?, run(&Again { set: args.set.clone(), ..meant(&args.b) })?];
    let diff = triage::diff(runs.each_ref().map(|(origin, outcome, report)| (origin, outcome, report)));
    match args.format {
        Format::Json => screen.print_document(&diff)?,
        Format::Human => screen.print(&reports::render::diff(&diff, &screen.style))?,
    };
    Ok(if diff.is_same() { Exit::AsExpected } else { Exit::Unexpected })
}

fn run(again: &Again) -> Result<(Origin, Outcome, Report), Failure> {
    let (origin, seed, old) = again::find_whole(again)?;
    let outcome = triage::traced(&select::plan(&origin, seed)?);
    let report = old.unwrap_or_else(|| report(&outcome, &origin));
    Ok((origin, outcome, report))
}

/// `SCENARIO[@VARIANT][:SEED]`, or a report. A file may have both signs in its name.
fn meant(text: &str) -> Again {
    fn split(text: &str, sign: char) -> Option<(&str, &str)> {
        text.rsplit_once(sign).filter(|(_, last)| !last.contains('/') && !Path::new(text).is_file())
    }
    let seeded = split(text, ':').and_then(|(rest, seed)| Some((rest, seed.parse().ok()?)));
    let rest = seeded.map_or(text, |(rest, _)| rest);
    let varied = split(rest, '@');
    Again {
        source: varied.map_or(rest, |(source, _)| source).to_owned(),
        seed: seeded.map(|(_, seed)| seed),
        variant: varied.map(|(_, variant)| variant.to_owned()),
        set: Vec::new(),
    }
}
