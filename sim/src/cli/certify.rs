//! `kafkasim certify`: every kind of trouble, at every distinct moment of a run.

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use broker::collections::VecMap;
use broker::time::Duration;
use reports::model::{Anomaly, Certificate, CertificateLine};

use super::args::{CertifyArgs, Format};
use super::screen::Screen;
use super::{Exit, Failure, finds, interrupt, select};
use crate::explore::{Crew, Inquiry, Leaf, Means, Merging, Moments, Region, TroubleKind, With};
use crate::seed::Seed;

/// One trouble that befalls one machine, and the line that it belongs to.
type Task = (usize, Inquiry);

/// Tries everything, prints what came of it and compares it with an earlier certificate, if there is one.
pub fn certify(args: &CertifyArgs, screen: &Screen) -> Result<Exit, Failure> {
    let selection = &args.selection;
    let origin = select::scenario(&selection.scenario, selection.variant.as_deref(), &selection.set)?;
    let mut expected = args.expect.as_deref().map(earlier).transpose()?;
    let window = Duration::from_micros(finds::duration_us("--window", &args.window)?);
    let budget_us = args.budget.as_deref().map(|text| finds::duration_us("--budget", text)).transpose()?;
    if window.is_zero() {
        return Err(Failure::new(Exit::Usage, "--window 0s: a run of no length has no moments"));
    }
    let seed = Seed(args.seed.unwrap_or_else(|| select::own_seed(&origin)));
    let region = Region::of(&origin.parsed).map_err(Failure::explore)?;
    let (mut lines, tasks) = plan(args, window, &region.troubles(seed).map_err(Failure::explore)?)?;
    let scenario = &origin.parsed.scenario.name;
    let out = args.out.join(scenario);
    finds::prepare(&out)?;

    // Each gets an equal part of it.
    let budget_us = budget_us.map(|budget| budget * args.jobs.max(1) as u64 / tasks.len() as u64);
    let work = |index: usize| {
        let inquiry = Inquiry { budget_us, ..tasks[index].1 };
        let census = region.census(seed, &inquiry, Means::BEST);
        census.map(|(grown, moments)| (grown.leaves, moments)).map_err(|error| error.to_string())
    };
    let crew = Crew::new(tasks.len(), args.jobs, work).map_err(Failure::explore)?;
    let interrupted = interrupt::listen();
    let (mut done, mut failure) = (0, None);
    let mut worst: Vec<Worst> = lines.iter().map(|_| Worst::default()).collect();
    let is_over = || interrupted.load(Ordering::Relaxed);
    crew.hear(is_over, |tried: Result<(Vec<Leaf>, Moments), String>| {
        match tried {
            Ok((leaves, moments)) => {
                let line = tasks[done].0;
                add(&mut lines[line], &mut worst[line], leaves, moments);
            }
            Err(error) => failure = Some(Failure::new(Exit::Internal, error)),
        }
        done += 1;
        eprintln!("kafkasim: {done} of {} troubles", tasks.len());
    })
    .map_err(Failure::explore)?;
    if let Some(failure) = failure {
        return Err(failure);
    }
    tasks[done..].iter().for_each(|(line, _)| lines[*line].is_complete = false);
    for (number, (line, worst)) in lines.iter_mut().zip(worst).enumerate() {
        (line.files, line.slowest) = worst.keep(&out, number + 1, &region, seed)?;
    }
    let certificate = Certificate::new(scenario, reports::model::Seed(seed.0), lines);
    let (path, _) = reports::write::write_document(&out, &certificate)?;
    match args.format {
        Format::Json => screen.print_document(&certificate)?,
        Format::Human => {
            let text = reports::render::certificate(&certificate, &screen.style);
            screen.print(&format!(
                "{text}{}",
                reports::render::written(&path.display().to_string(), &screen.style)
            ))?
        }
    };
    let is_wanted =
        |line: &CertificateLine| args.only.as_ref().is_none_or(|only| line.trouble.contains(only.as_str()));
    if let Some(expected) = &mut expected {
        expected.lines.retain(is_wanted);
    }
    let exit = conclude(&certificate, expected.as_ref());
    Ok(if interrupted.load(Ordering::Relaxed) { exit.and(Exit::Interrupted) } else { exit })
}

fn earlier(path: &Path) -> Result<Certificate, Failure> {
    let failed = |error: String| Failure::new(Exit::Io, format!("--expect {}: {error}", path.display()));
    let text = std::fs::read_to_string(path).map_err(|error| failed(error.to_string()))?;
    reports::json::read(&text).map_err(|error| failed(error.to_string()))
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
                if trouble.takes_copies { vec![With::Alone, With::Lateness] } else { vec![With::Alone] };
            Kind { name: trouble.name.to_owned(), kind, count: trouble.count, with }
        })
        .collect();
    if let Some(first) = kinds.first().filter(|_| args.twice) {
        let name = format!("{}, and another one", first.name);
        kinds.push(Kind { name, with: vec![With::Another(first.kind)], ..first.clone() });
    }
    kinds.retain(|kind| args.only.as_ref().is_none_or(|only| kind.name.contains(only.as_str())));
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
    let tasks = kinds.iter().enumerate().flat_map(|(line, one)| {
        let of = move |number| {
            let inquiry = move |with: &With| Inquiry {
                kind: one.kind,
                number,
                with: *with,
                window,
                merging: Merging::Runs,
                budget_us: None,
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
    harmed: VecMap<Anomaly, Leaf>,
}

fn add(line: &mut CertificateLine, worst: &mut Worst, leaves: Vec<Leaf>, moments: Moments) {
    // Where less was done the trouble did not come: in the last run, and where brokers were only late.
    let most = leaves.iter().map(|leaf| leaf.moves.count).max().unwrap_or(0);
    let tried = leaves.iter().filter(|leaf| most > 0 && leaf.moves.count == most);
    line.tried += tried.clone().count() as u64;
    line.joined += tried.filter(|leaf| leaf.moves.is_cut).count() as u64;
    line.merged += moments.merged;
    line.is_complete &= !moments.is_cut;
    // What was cut has no file that ends as it would have; it counts if something was violated by then.
    for leaf in leaves.into_iter().filter(|leaf| !leaf.moves.is_cut || leaf.find.is_some()) {
        if leaf.standstill_us > line.standstill_us {
            line.standstill_us = leaf.standstill_us;
            worst.slowest = Some(leaf.clone());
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
        let write = |(word, leaf): (String, Leaf)| {
            let name = format!("{line}-{word}");
            let about = leaf.find.as_ref().map(|find| find.summary.as_str()).unwrap_or_default();
            let path: PathBuf = finds::write(out, &name, about, &region.file(&name, seed, &leaf.moves))?;
            Ok(path.display().to_string())
        };
        let files = violated.into_iter().chain(harmed).map(write).collect::<Result<_, Failure>>()?;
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
