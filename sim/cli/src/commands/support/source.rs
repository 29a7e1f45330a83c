//! Resolves a report, or a scenario and a seed, to the run to repeat.

use std::path::{Path, PathBuf};

use reports::Report;
use reports::json::{self, ReadError};
use reports::model::{EndReason, Tool};
use run::RunOutcome;
use scenarios::Overrides;
use serde::Deserialize;
use simulator::language::LANGUAGE;
use simulator::report::ScenarioSource;
use simulator::shrink::{Symptom, run_traced};

use super::args::{RunSource, SymptomArgs};
use super::select::RunSelector;
use super::{Exit, Failure, built_in, select};
use crate::tool;

impl RunSource {
    /// Returns the report or scenario that the arguments name. See [`RunSelector::parse`].
    pub fn choice(&self) -> Result<RunSelector, Failure> {
        RunSelector::parse(&self.source, &self.modifiers)
    }
}

/// A run with a violation, or with an anomaly (such as data loss) that its configuration permits.
pub struct FailingRun {
    pub origin: ScenarioSource,
    pub outcome: RunOutcome,
    pub symptom: Symptom,
}

impl FailingRun {
    /// Repeats the run and selects one of its violations or explained anomalies. If it has none, the inner
    /// error is a message that says that there is nothing to `action`.
    pub fn find(args: &SymptomArgs, action: &str) -> Result<Result<FailingRun, String>, Failure> {
        if let Some(check) = args.check.as_ref().filter(|check| LANGUAGE.check(check).is_none()) {
            let message = format!("--check {check}: unknown check; see `kafkasim list checks`");
            return Err(Failure::new(Exit::Usage, message));
        }
        let (mut origin, seed, mut old) = find(&args.run.choice()?)?;
        if let Some(stop_time) = origin.until.take() {
            eprintln!("kafkasim: {} was stopped at {stop_time}; using the complete run", args.run.source);
            old = None;
        }
        let outcome = run_traced(&select::plan(&origin, seed)?);
        if old.is_some_and(|old| old.run.fingerprint.last != outcome.fingerprint) {
            eprintln!("kafkasim: this run differs from the one in the report; using the new run");
        }
        let all = Symptom::all(&outcome);
        let selected = match &args.check {
            Some(check) => all.iter().find(|symptom| symptom.check == check).cloned(),
            None => Symptom::main(&origin.parsed.scenario, &outcome),
        };
        let why = match (selected, all.first()) {
            (Some(symptom), _) => return Ok(Ok(FailingRun { origin, outcome, symptom })),
            (None, Some(other)) => {
                format!("the selected check did not fail in this run, but {} did", other.check)
            }
            (None, None) => format!(
                "this run has no violation and no harm{}",
                limit_hint(&outcome, action).unwrap_or_default()
            ),
        };
        Ok(Err(format!("INCONCLUSIVE: nothing to {action}: {why}\n")))
    }
}

/// Returns a line with the option that turns the longest outage or stall into a violation, if there was one.
fn limit_hint(outcome: &RunOutcome, action: &str) -> Option<String> {
    let longest_us = outcome.measurements().map(|measured| measured.longest_outage_us()).max()?;
    let half = Some(longest_us / 2_000_000).filter(|seconds| *seconds > 0)?;
    let longest = reports::time::seconds(longest_us);
    Some(format!(
        "\n  to {action} the outage of {longest}, give the scenario a limit: --set expect.max_unavailable={half}s"
    ))
}

/// Returns the scenario and the seed of the run, and its report if the source is a report. Says so if the seed is the
/// default one.
pub fn find(args: &RunSelector) -> Result<(ScenarioSource, u64, Option<Report>), Failure> {
    if let Some(old) = read_report(args)? {
        let (origin, seed) = origin_of_report(&old, Path::new(&args.source))?;
        return Ok((origin, seed, Some(old)));
    }
    let (origin, seed) = args.load()?;
    if !args.has_seed(&origin) {
        eprintln!("kafkasim: no seed is given: using seed {seed}, which may not be the one that `run` shows");
    }
    Ok((origin, seed, None))
}

/// Reads the report, or returns `None` if the source is a scenario.
fn read_report(args: &RunSelector) -> Result<Option<Report>, Failure> {
    if !args.source.ends_with(".json") {
        return Ok(None);
    }
    let text = std::fs::read_to_string(Path::new(&args.source))
        .map_err(|error| Failure::new(Exit::Io, format!("failed to read {}: {error}", args.source)))?;
    // A scenario may be JSON too. Only a report, even a truncated one, names its schema this way.
    if !text.split_whitespace().collect::<String>().contains(r#""schema":"kafkasim."#) {
        return Ok(None);
    }
    if args.seed.is_some() || args.variant.is_some() || !args.set.is_empty() {
        let message =
            "a report already determines the variant, the seed and the overrides; do not specify them";
        return Err(Failure::new(Exit::Usage, message));
    }
    warn_about_other_build(&text);
    let remedy = "run its scenario again for a new report, or use SCENARIO:SEED instead";
    let failed = |error: ReadError| Failure::new(Exit::Io, format!("{}: {error}; {remedy}", args.source));
    json::read(&text).map(Some).map_err(failed)
}

/// Warns if another build wrote the report. Reads only `run.tool`, because this build may not be able
/// to read the rest.
fn warn_about_other_build(report: &str) {
    #[derive(Deserialize)]
    struct Header {
        run: Run,
    }
    #[derive(Deserialize)]
    struct Run {
        tool: Tool,
    }
    if let Ok(Header { run: Run { tool: writer } }) = serde_json::from_str(report)
        && !writer.has_same_sources(&tool())
    {
        let writer = writer.build();
        let this = tool().build();
        eprintln!(
            "kafkasim: the report was written by another build ({writer}; this is {this}): the run may differ"
        );
    }
}

/// Returns the path of a report's scenario, which is relative to where the run was started: the
/// working directory or a directory that contains the report. A scenario with the report's digest
/// is preferred, which may be a built-in one.
fn scenario_of(old: &Report, source: &Path) -> PathBuf {
    let path = Path::new(&old.run.scenario.path);
    let source = std::path::absolute(source).unwrap_or_else(|_| source.to_owned());
    let around = source.ancestors().skip(1).map(|folder| folder.join(path));
    let candidates: Vec<PathBuf> = std::iter::once(path.to_owned()).chain(around).collect();
    let is_unchanged = |path: &&PathBuf| {
        let bytes = built_in::fallback_text(path).map(Vec::from).or_else(|| std::fs::read(path).ok());
        bytes.is_some_and(|bytes| reports::digest::of_bytes(&bytes) == old.run.scenario.digest)
    };
    let found =
        candidates.iter().find(is_unchanged).or_else(|| candidates.iter().find(|path| path.is_file()));
    found.map_or(path, PathBuf::as_path).to_owned()
}

fn origin_of_report(old: &Report, source: &Path) -> Result<(ScenarioSource, u64), Failure> {
    let set = old.run.scenario.overrides.clone().into_iter().collect();
    let overrides = Overrides { variant: old.run.scenario.variant.clone(), set };
    let mut origin = select::load(&scenario_of(old, source), &overrides)?;
    let stopped = if old.run.end_reason == EndReason::StopRequested {
        old.run.reproduce.command.rsplit_once(" --until ")
    } else {
        None
    };
    origin.until = stopped.map(|(_, stop_time)| stop_time.trim_matches('\'').to_owned());
    if origin.digest() != old.run.scenario.digest {
        eprintln!(
            "kafkasim: {} has changed since the report was written: the run may differ",
            old.run.scenario.path
        );
    }
    Ok((origin, old.run.seed.0))
}
