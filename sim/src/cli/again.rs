//! From a report, or from a scenario and a seed, to the run that is meant.

use std::path::{Path, PathBuf};

use reports::Report;
use reports::json::{self, ReadError};
use reports::model::{EndReason, Tool};
use scenarios::Overrides;
use serde::Deserialize;

use super::args::{Again, RedArgs};
use super::{Exit, Failure, built_in, select};
use crate::language::LANGUAGE;
use crate::report::{Origin, tool};
use crate::run::Outcome;
use crate::triage::{Symptom, traced};

/// A run, and what went wrong in it.
pub struct RedRun {
    pub origin: Origin,
    pub outcome: Outcome,
    pub symptom: Symptom,
}

impl RedRun {
    /// Runs it again. If nothing goes wrong, the answer that there is nothing to `verb`.
    pub fn find(args: &RedArgs, verb: &str) -> Result<Result<RedRun, String>, Failure> {
        if let Some(check) = args.check.as_ref().filter(|check| LANGUAGE.check(check).is_none()) {
            let sentence = format!("--check {check}: there is no such check; see `kafkasim list checks`");
            return Err(Failure::new(Exit::Usage, sentence));
        }
        let (origin, seed, old) = find_whole(&args.again)?;
        let outcome = traced(&select::plan(&origin, seed)?);
        if old.is_some_and(|old| old.fingerprint.last != outcome.fingerprint) {
            eprintln!("kafkasim: another run than in the report: what follows is about the run as it is now");
        }
        let all = Symptom::all(&outcome);
        let meant = match &args.check {
            Some(check) => all.iter().find(|symptom| symptom.check == check).cloned(),
            None => Symptom::main(&origin.parsed.scenario, &outcome),
        };
        let why = match (meant, all.first()) {
            (Some(symptom), _) => return Ok(Ok(RedRun { origin, outcome, symptom })),
            (None, Some(other)) => format!("that check decides nothing in this run; {} does", other.check),
            (None, None) => "this run violates no check, and no setting had to permit anything".to_owned(),
        };
        Ok(Err(format!("INCONCLUSIVE: nothing to {verb}: {why}\n")))
    }
}

/// The scenario and the seed, and the report if there is one.
pub fn find(args: &Again) -> Result<(Origin, u64, Option<Report>), Failure> {
    if let Some(old) = read_report(args)? {
        let (origin, seed) = of_report(&old, Path::new(&args.source))?;
        return Ok((origin, seed, Some(old)));
    }
    let origin = select::scenario(&args.source, args.variant.as_deref(), &args.set)?;
    let seed = args.seed.unwrap_or_else(|| select::own_seed(&origin));
    Ok((origin, seed, None))
}

/// The same for who looks at a run to its end: the report of one that was stopped before says nothing about that.
pub fn find_whole(args: &Again) -> Result<(Origin, u64, Option<Report>), Failure> {
    let (mut origin, seed, old) = find(args)?;
    let Some(moment) = origin.until.take() else { return Ok((origin, seed, old)) };
    eprintln!("kafkasim: {} was stopped at {moment}: what follows is about the whole run", args.source);
    Ok((origin, seed, None))
}

/// The report, if the source is one.
fn read_report(args: &Again) -> Result<Option<Report>, Failure> {
    if !args.source.ends_with(".json") {
        return Ok(None);
    }
    let text = std::fs::read_to_string(Path::new(&args.source))
        .map_err(|error| Failure::new(Exit::Io, format!("failed to read {}: {error}", args.source)))?;
    // A scenario may be JSON too; only reports name their schema this way, also those whose end is missing.
    if !text.split_whitespace().collect::<String>().contains(r#""schema":"kafkasim."#) {
        return Ok(None);
    }
    if args.seed.is_some() || args.variant.is_some() || !args.set.is_empty() {
        let sentence = "a report names its own scenario, variant, overrides and seed: leave --seed, --variant and --set away";
        return Err(Failure::new(Exit::Usage, sentence));
    }
    warn_of_other_build(&text);
    let remedy = "run its scenario again for a new report, or name the scenario and --seed instead";
    let failed = |error: ReadError| Failure::new(Exit::Io, format!("{}: {error}; {remedy}", args.source));
    json::read(&text).map(Some).map_err(failed)
}

/// Warns if another build wrote the report. Reads only `tool`, because this build may not be able
/// to read the rest.
fn warn_of_other_build(report: &str) {
    #[derive(Deserialize)]
    struct Header {
        tool: Tool,
    }
    if let Ok(Header { tool: writer }) = serde_json::from_str(report)
        && writer != tool()
    {
        let (writer, this) = (writer.build(), tool().build());
        eprintln!(
            "kafkasim: the report was written by another build ({writer}; this is {this}): the run may differ"
        );
    }
}

/// Returns the path of a report's scenario, which is relative to where the run was started: the
/// working directory or a directory that contains the report. A scenario with the report's digest
/// is preferred, which may be a built-in one.
fn scenario_of(old: &Report, source: &Path) -> PathBuf {
    let path = Path::new(&old.scenario.path);
    let source = std::path::absolute(source).unwrap_or_else(|_| source.to_owned());
    let around = source.ancestors().skip(1).map(|folder| folder.join(path));
    let candidates: Vec<PathBuf> = std::iter::once(path.to_owned()).chain(around).collect();
    let is_unchanged = |path: &&PathBuf| {
        let bytes = built_in::replacing(path).map(Vec::from).or_else(|| std::fs::read(path).ok());
        bytes.is_some_and(|bytes| reports::digest::of_bytes(&bytes) == old.scenario.digest)
    };
    let found =
        candidates.iter().find(is_unchanged).or_else(|| candidates.iter().find(|path| path.is_file()));
    found.map_or(path, PathBuf::as_path).to_owned()
}

fn of_report(old: &Report, source: &Path) -> Result<(Origin, u64), Failure> {
    let set = old.scenario.params.clone().into_iter().collect();
    let overrides = Overrides { variant: old.scenario.variant.clone(), set };
    let mut origin = select::load(&scenario_of(old, source), &overrides)?;
    let stopped =
        old.reproduce.command.rsplit_once(" --until ").filter(|_| old.end_reason == EndReason::Asked);
    origin.until = stopped.map(|(_, moment)| moment.trim_matches('\'').to_owned());
    if origin.digest() != old.scenario.digest {
        eprintln!(
            "kafkasim: {} has changed since the report was written: this may be another run",
            old.scenario.path
        );
    }
    Ok((origin, old.seed.0))
}
