//! `kafkasim certify`: every kind of trouble, at every distinct moment of a run.

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use broker::collections::VecMap;
use broker::time::Duration;
use reports::json::Document;
use reports::model::{Anomaly, Certificate, CertificateLine};

use super::args::{CertifyArgs, Format};
use super::screen::Screen;
use super::{Exit, Failure, finds, interrupt, select};
use crate::explore::{Crew, Inquiry, Leaf, Means, Merging, Moments, Region, TroubleKind, With};
use crate::seed::Seed;

/// One trouble that befalls one machine, and the line that it belongs to.
type Task = (usize, Inquiry);

/// What came of one task.
type Tried = (Vec<Leaf>, Moments);

/// Tries everything, prints what came of it and compares it with an earlier certificate, if there is one.
pub fn certify(args: &CertifyArgs, screen: &Screen) -> Result<Exit, Failure> {
    let selection = &args.selection;
    let origin = select::scenario(&selection.scenario, selection.variant.as_deref(), &selection.set)?;
    let scenario = &origin.parsed.scenario;
    let out = args.out.join(&scenario.name);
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
    let (mut lines, tasks) = plan(args, window, &region.troubles(seed).map_err(Failure::explore)?)?;
    finds::prepare(&out)?;

    let question = blake3::hash(format!("{seed} {outage:?} {lines:?} {tasks:?}").as_bytes()).to_hex();
    let bookmark = out.join(format!("interrupted-{}-{}.json", region.id(), &question[..12]));
    let tried = try_all(&region, seed, &tasks, args.jobs, &bookmark)?;
    let is_interrupted = tried.len() < tasks.len();
    tasks[tried.len()..].iter().for_each(|(line, _)| lines[*line].is_complete = false);
    let mut worst: Vec<Worst> = lines.iter().map(|_| Worst::default()).collect();
    for ((line, _), (leaves, moments)) in tasks.iter().zip(tried) {
        add(&mut lines[*line], &mut worst[*line], leaves, moments);
    }
    for (number, (line, worst)) in lines.iter_mut().zip(worst).enumerate() {
        (line.files, line.slowest) = worst.keep(&out, number + 1, &region, seed)?;
    }
    let outage_us = outage.as_micros() as u64;
    let certificate = Certificate::new(&scenario.name, reports::model::Seed(seed.0), outage_us, lines);
    let (path, _) = reports::write::write_document(&out, &certificate)?;
    match args.format {
        Format::Json => screen.print_document(&certificate)?,
        Format::Human => {
            let written = reports::render::written(&path.display().to_string(), &screen.style);
            screen.print(&(reports::render::certificate(&certificate, &screen.style) + &written))?
        }
    };
    let exit = conclude(&certificate, expected.as_ref());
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
        let census = region.census(seed, &rest[index].1, Means::BEST);
        census.map(|(grown, moments)| (grown.leaves, moments)).map_err(|error| error.to_string())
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
    args.only.as_ref().is_none_or(|only| trouble.contains(only.as_str()))
}

/// What one line is about.
#[derive(Debug, Clone)]
struct Kind {
    name: String,
    kind: usize,
    count: usize,
    with: Vec<With>,
}

/// The lines of the certificate, and what is to be done for them.
fn plan(
    args: &CertifyArgs,
    window: Duration,
    troubles: &[TroubleKind],
) -> Result<(Vec<CertificateLine>, Vec<Task>), Failure> {
    let mut kinds: Vec<Kind> = troubles
        .iter()
        .enumerate()
        .map(|(kind, trouble)| {
            let with =
                if trouble.moves_leaders { vec![With::Alone, With::Lateness] } else { vec![With::Alone] };
            Kind { name: trouble.name.to_owned(), kind, count: trouble.count, with }
        })
        .collect();
    if let Some(first) = kinds.first().filter(|_| args.twice) {
        let name = format!("{}, and another one", first.name);
        kinds.push(Kind { name, with: vec![With::Another(first.kind)], ..first.clone() });
    }
    kinds.retain(|kind| is_wanted(args, &kind.name));
    if kinds.is_empty() {
        let names: Vec<&str> = troubles.iter().map(|trouble| trouble.name).collect();
        let sentence = format!("--only selects nothing; there are: {}", names.join(", "));
        return Err(Failure::new(Exit::NothingSelected, sentence));
    }
    let line = |kind: &Kind| CertificateLine {
        trouble: kind.name.clone(),
        is_complete: true,
        ..CertificateLine::default()
    };
    // Each task gets an equal part of it.
    let count: usize = kinds.iter().map(|kind| kind.count * kind.with.len()).sum();
    let budget_us = args.budget.as_deref().map(|text| finds::duration_us("--budget", text)).transpose()?;
    let budget_us = budget_us.map(|budget| budget.saturating_mul(args.jobs.max(1) as u64) / count as u64);
    let tasks = kinds.iter().enumerate().flat_map(|(line, one)| {
        let of = move |number| {
            let inquiry = move |with: &With| Inquiry {
                kind: one.kind,
                number,
                with: *with,
                window,
                merging: Merging::Runs,
                budget_us,
            };
            one.with.iter().map(move |with| (line, inquiry(with)))
        };
        (0..one.count).flat_map(of)
    });
    Ok((kinds.iter().map(line).collect(), tasks.collect()))
}

/// The runs that show the worst of each.
#[derive(Default)]
struct Worst {
    violated: Option<Leaf>,
    slowest: Option<Leaf>,
    internal: Option<Leaf>,
    harmed: VecMap<Anomaly, Leaf>,
}

fn add(line: &mut CertificateLine, worst: &mut Worst, leaves: Vec<Leaf>, moments: Moments) {
    // Where less was done the trouble did not come: in the last run, and where brokers were only late.
    let most = leaves.iter().map(|leaf| leaf.moves.count).max().unwrap_or(0);
    let tried = leaves.iter().filter(|leaf| most > 0 && leaf.moves.count == most);
    line.tried += tried.clone().count() as u64;
    line.joined += tried.filter(|leaf| leaf.moves.is_cut).count() as u64;
    line.merged += moments.merged;
    line.span_us = line.span_us.max(moments.span_us);
    line.is_complete &= !moments.is_cut;
    // What was cut has no file that ends as it would have; it counts if something was violated by then.
    for leaf in leaves.into_iter().filter(|leaf| !leaf.moves.is_cut || leaf.find.is_some()) {
        if leaf.standstill_us > line.standstill_us {
            line.standstill_us = leaf.standstill_us;
            worst.slowest = Some(leaf.clone());
        }
        if leaf.internal > line.internal {
            line.internal = leaf.internal;
            worst.internal = Some(leaf.clone());
        }
        for (anomaly, records) in &leaf.harm {
            let most = line.harm.entry(*anomaly).or_default();
            if records > most {
                *most = *records;
                worst.harmed.insert(*anomaly, leaf.clone());
            }
        }
        // A run that proves nothing leaves a gap.
        line.is_complete &= leaf.find.as_ref().is_none_or(|find| find.check != "inconclusive");
        let find = leaf.find.as_ref().filter(|find| find.is_violation());
        if let (Some(find), None) = (find, &line.violation) {
            line.violation = Some(format!("{}: {}", find.check, find.summary));
            worst.violated = Some(leaf);
        }
    }
}

impl Worst {
    fn keep(
        self,
        out: &Path,
        line: usize,
        region: &Region,
        seed: Seed,
    ) -> Result<(Vec<String>, Option<String>), Failure> {
        let violated = self.violated.map(|leaf| ("violated".to_owned(), leaf));
        let harmed = self.harmed.into_iter().map(|(anomaly, leaf)| (anomaly.to_string(), leaf));
        let internal = self.internal.map(|leaf| ("internal".to_owned(), leaf));
        let write = |(word, leaf): (String, Leaf)| {
            let name = format!("{line}-{word}");
            let about = leaf.find.as_ref().map(|find| find.summary.as_str()).unwrap_or_default();
            let path: PathBuf = finds::write(out, &name, about, &region.file(&name, seed, &leaf.moves))?;
            Ok(path.display().to_string())
        };
        let files =
            violated.into_iter().chain(harmed).chain(internal).map(write).collect::<Result<_, Failure>>()?;
        let slowest = self.slowest.map(|leaf| write(("standstill".to_owned(), leaf)));
        Ok((files, slowest.transpose()?))
    }
}

/// A violation, or whatever is weaker than it was, is unexpected; what was not tried to the end says nothing.
fn conclude(certificate: &Certificate, expected: Option<&Certificate>) -> Exit {
    let weaker = expected.map(|expected| certificate.weaker_than(expected)).unwrap_or_default();
    weaker.iter().for_each(|how| eprintln!("kafkasim: weaker than expected: {how}"));
    if !weaker.is_empty() || certificate.lines.iter().any(|line| line.violation.is_some()) {
        return Exit::Unexpected;
    }
    if certificate.is_complete() { Exit::AsExpected } else { Exit::Inconclusive }
}
