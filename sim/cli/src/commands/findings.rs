//! Counts and saves the distinct failures and explained anomalies of a search.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use broker::collections::sort_by_key;
use reports::model::{Verdict, scenario_key};
use reports::render::counted;
use reports::write::WriteError;
use scenarios::Overrides;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::screen::Screen;
use super::{Exit, Failure, select, until};
use crate::random_scenarios::Problem;
use crate::report::ScenarioSource;
use crate::run::{RunOptions, RunSetup, Until, simulate};

/// The maximum number of reasons for explained anomalies in the summary. A long search finds thousands
/// that differ only in their numbers.
const REASONS_SHOWN: usize = 30;

/// The aggregated results of all runs of a search.
#[derive(Default, Serialize, Deserialize)]
pub struct Findings {
    pub runs: u64,
    /// The number of runs with the verdict `HARM`.
    #[serde(default)]
    harmed: u64,
    /// The number of inconclusive runs. They are also in `causes`.
    #[serde(default)]
    inconclusive: u64,
    /// For each distinct failure: the number of runs, and the name of the first.
    causes: BTreeMap<String, (u64, String)>,
    /// For each reason for an explained anomaly: the number of runs, and the name of the first.
    labeled: BTreeMap<String, (u64, String)>,
}

impl Findings {
    /// Counts a run and returns whether it is the first with its failure (`find`) or with one of its
    /// explained anomalies. `name` returns the name under which it can be reproduced.
    pub fn add(
        &mut self,
        verdict: Verdict,
        find: Option<&Problem>,
        labeled: &[String],
        name: impl Fn() -> String,
    ) -> Novelty {
        self.runs += 1;
        self.harmed += u64::from(verdict == Verdict::Harm);
        let mut novelty = Novelty::default();
        for reason in labeled {
            let (count, _) = self.labeled.entry(reason.clone()).or_insert_with(|| (0, name()));
            *count += 1;
            novelty.has_new_anomaly |= *count == 1;
        }
        let Some(find) = find else { return novelty };
        self.inconclusive += u64::from(find.is_inconclusive());
        let (count, _) = self.causes.entry(find.cause()).or_insert_with(|| (0, name()));
        *count += 1;
        novelty.has_new_failure = *count == 1;
        novelty
    }

    /// Returns the exit code of the search.
    pub fn exit(&self) -> Exit {
        if self.failed_runs() > 0 {
            Exit::Unexpected
        } else if self.runs == 0 || self.inconclusive > 0 {
            Exit::Inconclusive
        } else {
            Exit::AsExpected
        }
    }

    fn failed_runs(&self) -> u64 {
        self.causes.values().map(|(count, _)| count).sum::<u64>() - self.inconclusive
    }

    /// Returns the number of distinct failures.
    pub fn failures(&self) -> usize {
        self.causes.len()
    }
}

impl std::fmt::Display for Findings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let word = match self.exit() {
            Exit::AsExpected if self.harmed > 0 => "HARM",
            Exit::AsExpected => "PASS",
            Exit::Inconclusive => "INCONCLUSIVE",
            _ => "FAIL",
        };
        write!(f, "{word}  {}, {} failed", counted(self.runs, "run"), self.failed_runs())?;
        if self.inconclusive > 0 {
            write!(f, ", {} inconclusive", self.inconclusive)?;
        }
        if self.harmed > 0 {
            write!(f, "; {} with harm", self.harmed)?;
        }
        writeln!(f)?;
        for (cause, (count, first)) in &self.causes {
            writeln!(f, "  {count:>6}  {cause}  (first: {first})")?;
        }
        if !self.labeled.is_empty() {
            writeln!(f, "\nanomalies, with the number of runs")?;
        }
        let mut shown: Vec<_> = self.labeled.iter().collect();
        sort_by_key(&mut shown, |(_, (count, _))| Reverse(*count));
        let rare = shown.split_off(REASONS_SHOWN.min(shown.len())).len();
        sort_by_key(&mut shown, |(reason, _)| *reason);
        for (reason, (count, first)) in shown {
            writeln!(f, "  {count:>6}  {reason}  (first: {first})")?;
        }
        if rare > 0 {
            writeln!(f, "  and {rare} less frequent reasons")?;
        }
        Ok(())
    }
}

/// Whether a run had a failure or an explained anomaly that no earlier run had.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Novelty {
    pub has_new_failure: bool,
    pub has_new_anomaly: bool,
}

/// Parses the duration that was given for `option`, in microseconds.
pub fn duration_us(option: &str, text: &str) -> Result<u64, Failure> {
    match until::parse(option, text) {
        Ok(Until::Time(time)) => Ok(time.as_micros()),
        _ => {
            let message = format!("{option} {text}: expected a time such as 90s, 10m or 2h");
            Err(Failure::new(Exit::Usage, message))
        }
    }
}

/// Returns the directory below `out` for the results of a scenario.
pub fn directory(out: &Path, origin: &ScenarioSource) -> PathBuf {
    let scenario = &origin.parsed.scenario;
    out.join(scenario_key(&scenario.name, scenario.variant.as_deref()))
}

/// Creates the output directory.
pub fn prepare(out: &Path) -> Result<(), Failure> {
    std::fs::create_dir_all(out).map_err(|source| failed(out, source))
}

/// Loads the progress that an interrupted command saved, if there is any.
pub fn load_checkpoint<T: DeserializeOwned>(checkpoint: &Path) -> Option<T> {
    serde_json::from_slice(&std::fs::read(checkpoint).ok()?).ok()
}

/// Saves the progress, so that the same command can resume. With `None`, deletes the checkpoint.
pub fn save_checkpoint<T: Serialize>(checkpoint: &Path, progress: Option<&T>) -> Result<(), Failure> {
    let Some(progress) = progress else {
        // The file usually does not exist.
        let _ = std::fs::remove_file(checkpoint);
        return Ok(());
    };
    let write = || std::fs::write(checkpoint, serde_json::to_vec(progress)?);
    write().map_err(|error| Failure::new(Exit::Io, format!("{}: {error}", checkpoint.display())))?;
    eprintln!("kafkasim: repeat the command to resume");
    Ok(())
}

/// A scenario that reproduces a run of a search.
pub struct Reproduction<'a> {
    /// The name of its file, without the extension.
    pub name: &'a str,
    /// The scenario, as TOML.
    pub text: String,
    /// The verdict of the run in the search.
    pub verdict: Verdict,
}

impl Reproduction<'_> {
    /// Saves the scenario of a failure, and prints the command that runs it.
    pub fn save_failure(&self, out: &Path, problem: &Problem, screen: &Screen) -> Result<(), Failure> {
        let about = format!("{}: {}", problem.check, problem.summary);
        let path = self.save(out, &about)?;
        screen.print(&format!("{about}\n    kafkasim run {}\n", path.display()))?;
        Ok(())
    }

    /// Writes the file, with `about` as a comment in its first line, and runs it as `kafkasim run` would.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be written. It is an internal error if the file gives another verdict.
    pub fn save(&self, out: &Path, about: &str) -> Result<PathBuf, Failure> {
        let path = out.join(format!("{}.toml", self.name));
        let text = format!("# {}\n{}", about.replace('\n', " "), self.text);
        std::fs::write(&path, text).map_err(|source| failed(&path, source))?;
        let seen = match verdict_of(&path) {
            Ok(verdict) if verdict == self.verdict => return Ok(path),
            Ok(verdict) => verdict.to_string(),
            Err(failure) => format!("an error: {failure}"),
        };
        let message = format!(
            "internal error: expected {} to repeat the search's verdict, {}, but it gives {seen}. This is a bug in \
             kafkasim; please report it with that file",
            path.display(),
            self.verdict
        );
        Err(Failure::new(Exit::Internal, message))
    }
}

fn verdict_of(path: &Path) -> Result<Verdict, Failure> {
    let origin = select::load(path, &Overrides::default())?;
    let plan = select::plan(&origin, select::default_seed(&origin))?;
    Ok(simulate(&plan, &RunSetup::kafka(), RunOptions::default()).conclusion.verdict)
}

fn failed(dir: &Path, source: std::io::Error) -> Failure {
    WriteError::Directory { dir: dir.to_owned(), source }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_saved_file_that_gives_another_verdict_is_an_internal_error() {
        let out = tempfile::tempdir().unwrap();
        let save = |text: &str, verdict| {
            Reproduction { name: "a", text: text.to_owned(), verdict }.save(out.path(), "")
        };
        let passing =
            "format = 1\nname = 'a'\ntopic = [{ name = 't' }]\nproducer = [{ topic = 't', records = 1 }]";
        assert!(save(passing, Verdict::Pass).unwrap().is_file());
        assert_eq!(save(passing, Verdict::Violation).unwrap_err().exit, Exit::Internal);
        assert_eq!(save("format = 0", Verdict::Pass).unwrap_err().exit, Exit::Internal);
    }

    #[test]
    fn inconclusive_runs_are_neither_a_pass_nor_a_failure() {
        let mut finds = Findings::default();
        for (check, exit, line) in [
            ("inconclusive", Exit::Inconclusive, "INCONCLUSIVE  1 run, 0 failed, 1 inconclusive"),
            ("liveness", Exit::Unexpected, "FAIL  2 runs, 1 failed, 1 inconclusive"),
        ] {
            let problem = Problem { check: check.into(), summary: String::new() };
            finds.add(Verdict::Inconclusive, Some(&problem), &[], String::new);
            assert_eq!((finds.exit(), finds.to_string().lines().next()), (exit, Some(line)));
        }
    }

    #[test]
    fn accepted_harm_is_no_pass_but_an_outage_is() {
        let mut finds = Findings::default();
        for (verdict, reason, line) in [
            (Verdict::Pass, "unavailable: no leader", "PASS  1 run, 0 failed"),
            (Verdict::Harm, "lost: acks=1", "HARM  2 runs, 0 failed; 1 with harm"),
        ] {
            finds.add(verdict, None, &[reason.to_owned()], String::new);
            assert_eq!((finds.exit(), finds.to_string().lines().next()), (Exit::AsExpected, Some(line)));
        }
    }

    #[test]
    fn only_the_most_frequent_reasons_are_listed() {
        let mut finds = Findings::default();
        for number in (0..40).chain([39]) {
            finds
                .add(Verdict::Harm, None, &[format!("lost: reason {number:02}")], || format!("any-{number}"));
        }
        let text = finds.to_string();
        assert!(
            text.ends_with("2  lost: reason 39  (first: any-39)\n  and 10 less frequent reasons\n"),
            "{text}"
        );
    }
}
