//! `kafkasim certify`: every kind of trouble, at every distinct moment of a run.

use std::path::Path;
use std::sync::atomic::Ordering;

use broker::time::Duration;
use reports::json::Document;
use reports::model::{Certificate, scenario_key};

use super::args::{CertifyArgs, Format};
use super::screen::Screen;
use super::tally::{Tally, Tried};
use super::{Exit, Failure, finds, interrupt, select};
use crate::explore::{Crew, Inquiry, Means, Merging, Moments, Region, TroubleKind, With};
use crate::seed::Seed;

/// Between the names of two troubles.
const THEN: &str = ", then ";

/// The line of the one run that the file itself makes.
const AS_WRITTEN: &str = "the file's faults as written";

/// The line that it belongs to, and one trouble that befalls one machine; `None`: the file as it is.
type Task = (usize, Option<Inquiry>);

/// Tries everything, prints what came of it and compares it with an earlier certificate, if there is one.
pub fn certify(args: &CertifyArgs, screen: &Screen) -> Result<Exit, Failure> {
    let selection = &args.selection;
    let origin = select::scenario(&selection.scenario, selection.variant.as_deref(), &selection.set)?;
    let scenario = &origin.parsed.scenario;
    let out = args.out.join(scenario_key(&scenario.name, scenario.variant.as_deref()));
    let expected = args.expect.as_deref().map(|path| earlier(path, args, &out)).transpose()?;
    let window = length("--window", &args.window)?;
    let outage = args.outage.as_deref().map(|text| length("--outage", text)).transpose()?;
    if scenario.producers.is_empty() {
        let sentence = "nothing is written in this scenario, so nothing can be lost: add a [[producer]]";
        return Err(Failure::new(Exit::Inconclusive, sentence));
    }
    let seed = Seed(args.seed.unwrap_or_else(|| select::own_seed(&origin)));
    let region = Region::of(&origin.parsed).map_err(Failure::explore)?.with_outage(outage);
    let outage = region.outage(seed).map_err(Failure::explore)?;
    let troubles = region.troubles(seed).map_err(Failure::explore)?;
    let has_faults = region.has_faults(seed).map_err(Failure::explore)?;
    let kinds = kinds(args, &troubles, has_faults)?;
    let tasks = tasks(args, window, &kinds)?;
    finds::prepare(&out)?;

    let file = origin.parsed.to_toml(|_| true);
    let question = blake3::hash(format!("{file} {seed} {outage:?} {tasks:?}").as_bytes()).to_hex();
    let bookmark = out.join(format!("interrupted-{}-{}.json", region.id(), &question[..12]));
    let tried = try_all(&region, seed, &tasks, args.jobs.count(), &bookmark)?;
    let is_interrupted = tried.len() < tasks.len();
    let mut tallies: Vec<Tally> =
        kinds.iter().map(|one| Tally::new(&one.name, one.count, one.is_own)).collect();
    tasks[tried.len()..].iter().for_each(|(line, _)| tallies[*line].lacks("interrupted"));
    for ((line, inquiry), tried) in tasks.iter().zip(tried) {
        tallies[*line].add(inquiry.as_ref(), tried);
    }
    let lines =
        tallies.into_iter().map(|tally| tally.close(&out, &region, seed)).collect::<Result<_, _>>()?;
    let outage_us = outage.as_micros() as u64;
    let certificate = Certificate::new(&scenario.name, reports::model::Seed(seed.0), outage_us, lines);
    let (path, _) = reports::write::write_document(&out, &certificate)?;
    let weaker = expected.map(|expected| certificate.weaker_than(&expected)).unwrap_or_default();
    match args.format {
        Format::Json => {
            weaker.iter().for_each(|how| eprintln!("kafkasim: weaker than expected: {how}"));
            screen.print_document(&certificate)?
        }
        Format::Human => {
            let written = reports::render::written(&path.display().to_string(), &screen.style);
            screen.print(&(reports::render::certificate(&certificate, &weaker, &screen.style) + &written))?
        }
    };
    let exit = conclude(&certificate, &weaker);
    Ok(if is_interrupted { exit.and(Exit::Interrupted) } else { exit })
}

fn length(option: &str, text: &str) -> Result<Duration, Failure> {
    match finds::duration_us(option, text)? {
        ..1_000 => {
            Err(Failure::new(Exit::Usage, format!("{option} {text}: nothing happens in less than 1ms")))
        }
        us => Ok(Duration::from_micros(us)),
    }
}

/// One task after the other, from where Ctrl-C has left a bookmark, until all are done or it comes again.
fn try_all(
    region: &Region,
    seed: Seed,
    tasks: &[Task],
    jobs: usize,
    bookmark: &Path,
) -> Result<Vec<Tried>, Failure> {
    let mut tried: Vec<Tried> = finds::resume(bookmark).unwrap_or_default();
    tried.truncate(tasks.len());
    let rest = &tasks[tried.len()..];
    if !tried.is_empty() {
        eprintln!(
            "kafkasim: going on after {} of {} troubles, from {}",
            tried.len(),
            tasks.len(),
            bookmark.display()
        );
    }
    let work = |index: usize| {
        let tried = match &rest[index].1 {
            Some(inquiry) => {
                region.census(seed, inquiry, Means::BEST).map(|(grown, moments)| (grown.leaves, moments))
            }
            None => region.as_written(seed).map(|leaf| (vec![leaf], Moments::default())).map_err(Into::into),
        };
        tried.map_err(|error| error.to_string())
    };
    let crew = Crew::new(rest.len(), jobs, work).map_err(Failure::explore)?;
    let (interrupted, mut failure) = (interrupt::listen(), None);
    let is_over = || interrupted.load(Ordering::Relaxed);
    crew.hear(is_over, |one: Result<Tried, String>| {
        match one {
            Ok(one) => tried.push(one),
            Err(error) => failure = Some(Failure::new(Exit::Internal, error)),
        }
        eprintln!("kafkasim: {} of {} troubles", tried.len(), tasks.len());
    })
    .map_err(Failure::explore)?;
    if let Some(failure) = failure {
        return Err(failure);
    }
    finds::leave(bookmark, (tried.len() < tasks.len()).then_some(&tried))?;
    Ok(tried)
}

/// The lines that are asked for of the certificate in this file.
fn earlier(path: &Path, args: &CertifyArgs, out: &Path) -> Result<Certificate, Failure> {
    let failed = |exit, error: &str| Failure::new(exit, format!("--expect {}: {error}", path.display()));
    let text = std::fs::read_to_string(path).map_err(|error| failed(Exit::Io, &error.to_string()))?;
    let mut earlier: Certificate =
        reports::json::read(&text).map_err(|error| failed(Exit::Io, &error.to_string()))?;
    if path.canonicalize().ok() == out.join(Certificate::FILE_NAME).canonicalize().ok() {
        return Err(failed(Exit::Usage, "the new certificate would replace it; copy it elsewhere first"));
    }
    earlier.lines.retain(|line| is_wanted(args, &line.trouble));
    match earlier.lines.is_empty() {
        true => Err(failed(Exit::NothingSelected, "it has no line that is asked for now")),
        false => Ok(earlier),
    }
}

fn is_wanted(args: &CertifyArgs, trouble: &str) -> bool {
    let is_named = |name: &str| args.only.iter().any(|only| name.contains(only.as_str()));
    args.only.is_empty() || trouble.split(THEN).all(is_named)
}

/// What one line is about.
#[derive(Debug, Clone)]
struct Kind {
    name: String,
    /// Its place among the troubles; `None`: the file as it is.
    kind: Option<usize>,
    count: usize,
    is_own: bool,
    with: Vec<With>,
}

/// The lines of the certificate.
fn kinds(args: &CertifyArgs, troubles: &[TroubleKind], has_faults: bool) -> Result<Vec<Kind>, Failure> {
    let alone = |(kind, trouble): (usize, &TroubleKind)| {
        let TroubleKind { name, count, is_own, moves_leaders } = trouble.clone();
        let with = if moves_leaders { vec![With::Alone, With::Lateness] } else { vec![With::Alone] };
        Kind { name, kind: Some(kind), count, is_own, with }
    };
    let mut kinds: Vec<Kind> = troubles.iter().enumerate().map(alone).collect();
    let with = vec![With::Alone];
    kinds.extend(has_faults.then(|| Kind {
        name: AS_WRITTEN.to_owned(),
        kind: None,
        count: 1,
        is_own: true,
        with,
    }));
    if let Some(only) = args.only.iter().find(|only| kinds.iter().all(|kind| !kind.name.contains(*only))) {
        let names: Vec<&str> = kinds.iter().map(|kind| kind.name.as_str()).collect();
        let sentence = format!("--only {only} selects nothing; there are: {}", names.join(", "));
        return Err(Failure::new(Exit::NothingSelected, sentence));
    }
    kinds.retain(|kind| is_wanted(args, &kind.name));
    let pair = |first: &Kind, second: &Kind| {
        let (name, with) =
            (format!("{}{THEN}{}", first.name, second.name), vec![With::Another(second.kind?)]);
        Some(Kind { name, with, ..*first })
    };
    let parts = || kinds.iter().filter(|one| args.twice && one.kind.is_some() && one.count > 0);
    let pairs = parts().flat_map(|first| parts().filter_map(|second| pair(first, second)));
    Ok(kinds.iter().cloned().chain(pairs).collect())
}

/// What is to be done for them.
fn tasks(args: &CertifyArgs, window: Duration, kinds: &[Kind]) -> Result<Vec<Task>, Failure> {
    // Each task gets an equal part of it.
    let count: usize = kinds.iter().map(|kind| kind.count * kind.with.len()).sum();
    let budget_us = args.budget.as_deref().map(|text| finds::duration_us("--budget", text)).transpose()?;
    let budget_us =
        budget_us.map(|budget| budget.saturating_mul(args.jobs.count() as u64) / count.max(1) as u64);
    let mut tasks = Vec::new();
    for (line, one) in kinds.iter().enumerate() {
        for (number, with) in
            (0..one.count).flat_map(|number| one.with.iter().map(move |with| (number, *with)))
        {
            let inquiry = |kind| Inquiry { kind, number, with, window, merging: Merging::Runs, budget_us };
            tasks.push((line, one.kind.map(inquiry)));
        }
    }
    Ok(tasks)
}

/// A violation, or whatever is weaker than it was, is unexpected; what was not tried to the end says nothing.
fn conclude(certificate: &Certificate, weaker: &[String]) -> Exit {
    if !weaker.is_empty() || certificate.lines.iter().any(|line| line.violation.is_some()) {
        return Exit::Unexpected;
    }
    if certificate.is_complete() { Exit::AsExpected } else { Exit::Inconclusive }
}
