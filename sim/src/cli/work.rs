//! Runs plans on workers and writes each report.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use reports::model::{EndReason, Host, Report, RunMeta};
use reports::page::Recording;
use reports::write;

use super::progress::Progress;
use super::{Exit, Failure, page, select};
use crate::bench::Stopwatch;
use crate::plan::Plan;
use crate::report::{Origin, report};
use crate::run::determinism::{self, Comparison, Divergence};
use crate::run::{Outcome, RunOptions, Stage, simulate_and_explain, suite};
use crate::suite::{Entry, Journal};

/// One thing to run.
#[derive(Debug, Clone)]
pub struct Item {
    /// Its scenario.
    pub origin: Arc<Origin>,
    /// Its plan.
    pub plan: Plan,
    /// Of all that its answer depends on, if another suite may take the answer over.
    pub input_digest: Option<String>,
}

impl Item {
    /// A scenario with a seed.
    pub fn new(origin: &Arc<Origin>, seed: u64) -> Result<Item, Failure> {
        Ok(Item { plan: select::plan(origin, seed)?, origin: origin.clone(), input_digest: None })
    }
}

/// How a batch is run.
#[derive(Debug, Clone, Copy)]
pub struct Batch<'a> {
    /// How each plan is run.
    pub options: RunOptions,
    /// Run each plan twice and compare first.
    pub is_compared: bool,
    /// How many at once.
    pub workers: usize,
    /// Where reports go.
    pub out: &'a Path,
    /// Is told of each run once its report is written.
    pub journal: Option<&'a Journal>,
    /// Set by Ctrl-C.
    pub interrupted: &'a AtomicBool,
}

/// What is left of one run.
#[derive(Debug, Clone)]
pub struct Done {
    /// For the suite's report.
    pub entry: Entry,
    /// The report, if it was asked for.
    pub report: Option<Report>,
    /// What its page shows, if there is a trace.
    pub recording: Option<Recording>,
}

impl Batch<'_> {
    /// Runs all items; results in their order, `None` for what an interruption prevented. `keeps_reports`: reports stay
    /// in memory too. Errors: a report could not be written (the rest is not run).
    pub fn run(&self, items: &[Item], keeps_reports: bool) -> Result<Vec<Option<Done>>, Failure> {
        self.prepare(items)?;
        let progress = Progress::start(items.len());
        let failure = Mutex::new(None);
        let has_failed = AtomicBool::new(false);
        let work = |index: usize| {
            if has_failed.load(Ordering::Relaxed) {
                return None;
            }
            let _shown = progress.begin(key(&items[index]));
            match self.one(&items[index], keeps_reports) {
                Ok(done) => {
                    progress.done(done.entry.item.exit_code == 0);
                    Some(done)
                }
                Err(error) => {
                    has_failed.store(true, Ordering::Relaxed);
                    failure.lock().expect("nobody panics while holding it").get_or_insert(error);
                    None
                }
            }
        };
        let results = suite::spread(items.len(), self.workers, self.interrupted, work);
        progress.finish();
        match failure.into_inner().expect("nobody panics while holding it") {
            Some(failure) => Err(failure),
            None => Ok(results.into_iter().map(Option::flatten).collect()),
        }
    }

    /// Finds out before hours of work whether the results will have a place.
    fn prepare(&self, items: &[Item]) -> Result<(), Failure> {
        for item in items {
            let scenario = &item.origin.parsed.scenario;
            let named = reports::model::Scenario {
                name: scenario.name.clone(),
                variant: scenario.variant.clone(),
                ..Default::default()
            };
            write::run_dir(self.out, &named, reports::model::Seed(item.plan.seed.0))?;
        }
        std::fs::create_dir_all(self.out)
            .map_err(|source| write::WriteError::Directory { dir: self.out.to_owned(), source }.into())
    }

    fn one(&self, item: &Item, keeps_report: bool) -> Result<Done, Failure> {
        let clock = Stopwatch::start();
        let (outcome, report) = self.judged(item);
        let dir = write::run_dir(self.out, &report.scenario, report.seed)?;
        let (_, digest) = write::write_document(&dir, &report)?;
        write::write_document(&dir, &self.meta(&clock))?;
        let mut kept = crate::suite::item(&item.origin.parsed, &outcome, &report, digest);
        kept.input_digest =
            item.input_digest.clone().filter(|_| report.end_reason != EndReason::WallWatchdog);
        let entry = Entry { item: kept, wall_us: Some(clock.wall_us()) };
        if let Some(journal) = self.journal {
            journal.add(&entry)?;
        }
        let recording = keeps_report.then(|| page::recording(&outcome)).flatten();
        Ok(Done { entry, report: keeps_report.then_some(report), recording })
    }

    fn judged(&self, item: &Item) -> (Outcome, Report) {
        let stage = Stage::kafka();
        let comparison = self.is_compared.then(|| determinism::check(&item.plan, &stage, self.options));
        let outcome = simulate_and_explain(&item.plan, &stage, self.options);
        let mut report = coherent(report(&outcome, &item.origin));
        match comparison {
            Some(Comparison::Differs(divergence)) => differs(&mut report, describe(&divergence)),
            Some(Comparison::Same { fingerprint }) if fingerprint != outcome.fingerprint => {
                differs(&mut report, "a third run differs from two equal ones".to_owned());
            }
            _ => {}
        }
        (outcome, report)
    }

    fn meta(&self, clock: &Stopwatch) -> RunMeta {
        RunMeta {
            wall_us: clock.wall_us(),
            // The process has one CPU clock: with several workers it says nothing about one run.
            cpu_us: if self.workers <= 1 { clock.cpu_us() } else { 0 },
            host: Host { os: std::env::consts::OS.to_owned(), arch: std::env::consts::ARCH.to_owned() },
            rustc: env!("CARGO_PKG_RUST_VERSION").to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            workers: self.workers as u64,
            ..RunMeta::new()
        }
    }
}

/// A report that contradicts itself is an internal error; it says so itself, and is written all the same.
pub fn coherent(mut report: Report) -> Report {
    let contradictions = report.contradictions();
    if !contradictions.is_empty() {
        report.exit_code = Exit::Internal.code();
        for contradiction in contradictions {
            let sentence = format!("internal error, the report contradicts itself: {contradiction}");
            eprintln!("kafkasim: {}: {sentence}", report.key());
            report.warnings.push(sentence);
        }
    }
    report
}

fn differs(report: &mut Report, how: String) {
    eprintln!("kafkasim: {}: two runs of this plan differ: {how}", report.key());
    report.exit_code = worst([report.exit_code, Exit::Nondeterminism.code()]);
    report.warnings.push(format!("two runs of this plan differ: {how}"));
}

/// The worst of these exit codes of runs.
pub fn worst(codes: impl IntoIterator<Item = u8>) -> u8 {
    crate::run::worst_exit_code(codes)
}

fn describe(divergence: &Divergence) -> String {
    let line = |line: &Option<crate::run::EventLine>| match line {
        Some(line) => format!("event {} at {} us on {}: {}", line.event, line.at.0, line.host, line.what),
        None => "nothing, it was over".to_owned(),
    };
    match &divergence.first {
        Some([one, other]) => format!("one saw {}; the other saw {}", line(one), line(other)),
        None => format!(
            "fingerprints {} and {}, equal up to event {}",
            divergence.fingerprints[0], divergence.fingerprints[1], divergence.agree_up_to
        ),
    }
}

/// `<scenario>[@variant]/seed-<N>`.
pub fn key(item: &Item) -> String {
    let scenario = &item.origin.parsed.scenario;
    let variant = scenario.variant.as_ref().map(|variant| format!("@{variant}")).unwrap_or_default();
    format!("{}{variant}/seed-{}", scenario.name, item.plan.seed)
}

#[cfg(test)]
mod tests {
    use reports::model::{Expected, Seed, Verdict};

    use super::*;
    use crate::report::tool;

    fn a_report() -> Report {
        let expected = Expected {
            verdict: Verdict::Pass,
            check: None,
            accept: Vec::new(),
            accept_causes: Vec::new(),
            accepts_unfired: false,
        };
        Report::unjudged(tool(), reports::model::Scenario::default(), Seed(1), expected)
    }

    #[test]
    fn a_report_that_contradicts_itself_is_an_internal_error() {
        assert_eq!(coherent(a_report()).exit_code, Exit::Inconclusive.code());
        let mut report = a_report();
        report.verdict = Verdict::Pass;
        let report = coherent(report);
        assert_eq!(report.exit_code, Exit::Internal.code());
        assert!(report.warnings.iter().any(|warning| warning.starts_with("internal error")), "{report:?}");
    }

    #[test]
    fn two_runs_that_differ_are_nondeterminism_unless_it_is_worse() {
        let mut report = a_report();
        differs(&mut report, "one saw more".to_owned());
        assert_eq!(report.exit_code, Exit::Nondeterminism.code());
        report.exit_code = Exit::Internal.code();
        differs(&mut report, "one saw more".to_owned());
        assert_eq!(report.exit_code, Exit::Internal.code());
    }
}
