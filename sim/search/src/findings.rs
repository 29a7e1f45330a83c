//! Counts and saves the distinct failures and explained anomalies of a search.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};

use broker::collections::sort_by_key;
use broker::rare_branch::RareBranch;
use plan::Plan;
use plan::seed::Seed;
use reports::model::{Outcome, Tool, Verdict};
use reports::render::counted;
use reports::write::WriteError;
use run::{RunOptions, RunOutcome, RunSetup, simulate};
use scenarios::Overrides;
use serde::{Deserialize, Serialize};
use simulator::ScenarioSource;
use simulator::language::LANGUAGE;

use crate::random_scenarios::Problem;

/// The maximum number of reasons for explained anomalies in the summary. A long search finds thousands
/// that differ only in their numbers.
const REASONS_SHOWN: usize = 30;

/// The number of the least frequent rare branches that the summary counts.
const RAREST_SHOWN: usize = 5;

/// Returns the names of the rare branches that the nodes of a run took.
pub(crate) fn rare_branches(outcome: &RunOutcome) -> Vec<String> {
    outcome.stats.rare_branches.iter().map(|branch| branch.name().to_owned()).collect()
}

/// The aggregated results of all runs of a search.
#[derive(Default, Serialize, Deserialize)]
pub struct Findings {
    /// The number of runs, including `endings`.
    pub runs: u64,
    /// The number of runs that are further endings of a random scenario.
    #[serde(default)]
    pub endings: u64,
    /// For each rare branch, the number of runs that took it.
    #[serde(default)]
    rare_branches: BTreeMap<String, u64>,
    /// The number of runs with the verdict `HARM`.
    #[serde(default)]
    harmed: u64,
    /// The number of inconclusive runs. They are also in `causes`.
    #[serde(default)]
    inconclusive: u64,
    /// The number of `causes` that are theirs.
    #[serde(default)]
    inconclusive_causes: usize,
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
        self.inconclusive_causes += usize::from(*count == 1 && find.is_inconclusive());
        novelty
    }

    /// Counts the rare branches that a run took.
    pub fn add_branches(&mut self, names: &[String]) {
        for name in names {
            *self.rare_branches.entry(name.clone()).or_default() += 1;
        }
    }

    /// Lists the rare branches that the fewest runs took, and those that none took.
    fn write_branches(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let runs = |branch: &RareBranch| self.rare_branches.get(branch.name()).copied().unwrap_or(0);
        let (missed, mut taken): (Vec<&RareBranch>, Vec<_>) =
            RareBranch::ALL.iter().partition(|branch| runs(branch) == 0);
        writeln!(
            f,
            "\n{} of {} rare branches were taken; the least often, with the number of runs",
            taken.len(),
            RareBranch::ALL.len()
        )?;
        sort_by_key(&mut taken, |branch| runs(branch));
        for branch in missed.into_iter().chain(taken.into_iter().take(RAREST_SHOWN)) {
            writeln!(f, "  {:>6}  {}: {}", runs(branch), branch.name(), branch.about())?;
        }
        Ok(())
    }

    /// Returns the outcome of the search.
    pub fn outcome(&self) -> Outcome {
        if self.failed_runs() > 0 {
            Outcome::Unexpected
        } else if self.runs == 0 || self.inconclusive > 0 {
            Outcome::Inconclusive
        } else {
            Outcome::AsExpected
        }
    }

    fn failed_runs(&self) -> u64 {
        self.causes.values().map(|(count, _)| count).sum::<u64>() - self.inconclusive
    }

    /// Returns the number of distinct failures. The reason for an inconclusive run is none.
    pub fn failures(&self) -> usize {
        self.causes.len() - self.inconclusive_causes
    }
}

impl std::fmt::Display for Findings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let word = match self.outcome() {
            Outcome::AsExpected if self.harmed > 0 => "HARM",
            Outcome::AsExpected => "PASS",
            Outcome::Inconclusive => "INCONCLUSIVE",
            _ => "FAIL",
        };
        write!(f, "{word}  {}", counted(self.runs - self.endings, "run"))?;
        if self.endings > 0 {
            write!(f, " and {}", counted(self.endings, "further ending"))?;
        }
        write!(f, ", {} failed", self.failed_runs())?;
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
        if self.runs > 0 {
            self.write_branches(f)?;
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
    /// Writes the file, with `about` as a comment in its first line, and runs it as `kafkasim run` would.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be written, or gives another verdict.
    pub fn save(&self, out: &Path, about: &str) -> Result<PathBuf, SaveError> {
        let path = out.join(format!("{}.toml", self.name));
        let text = format!("# {}\n{}", about.replace('\n', " "), self.text);
        reports::write::write_file(&path, text.as_bytes())?;
        let seen = match verdict_of(&path) {
            Ok(verdict) if verdict == self.verdict => return Ok(path),
            Ok(verdict) => verdict.to_string(),
            Err(error) => format!("an error: {error}"),
        };
        Err(SaveError::OtherVerdict { path, expected: self.verdict, seen })
    }
}

/// The reason why a [`Reproduction`] was not saved.
#[derive(Debug, thiserror::Error)]
pub enum SaveError {
    /// The file cannot be written.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The file does not repeat the run of the search.
    #[error(
        "internal error: expected {} to repeat the search's verdict, {expected}, but it gives {seen}. This is a bug in \
         kafkasim; please report it with that file",
        path.display()
    )]
    OtherVerdict {
        /// The saved file.
        path: PathBuf,
        /// The verdict of the run in the search.
        expected: Verdict,
        /// The verdict of the file, or its error.
        seen: String,
    },
}

fn verdict_of(path: &Path) -> Result<Verdict, Box<dyn Error>> {
    let source = ScenarioSource::new(
        LANGUAGE.load_with(path, &Overrides::default())?,
        Path::new("."),
        Tool::default(),
    );
    let plan = Plan::build(&source.parsed, Seed(source.default_seed()))?;
    Ok(simulate(&plan, &RunSetup::kafka(), RunOptions::default()).conclusion.verdict)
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
        assert!(matches!(save(passing, Verdict::Violation), Err(SaveError::OtherVerdict { .. })));
        assert!(matches!(save("format = 0", Verdict::Pass), Err(SaveError::OtherVerdict { .. })));
    }

    #[test]
    fn inconclusive_runs_are_neither_a_pass_nor_a_failure() {
        let mut finds = Findings::default();
        for (check, outcome, line) in [
            ("inconclusive", Outcome::Inconclusive, "INCONCLUSIVE  1 run, 0 failed, 1 inconclusive"),
            ("liveness", Outcome::Unexpected, "FAIL  2 runs, 1 failed, 1 inconclusive"),
        ] {
            let problem = Problem { check: check.into(), summary: String::new() };
            finds.add(Verdict::Inconclusive, Some(&problem), &[], String::new);
            assert_eq!((finds.outcome(), finds.to_string().lines().next()), (outcome, Some(line)));
        }
        assert_eq!(finds.failures(), 1);
    }

    #[test]
    fn accepted_harm_is_no_pass_but_an_outage_is() {
        let mut finds = Findings::default();
        for (verdict, reason, line) in [
            (Verdict::Pass, "unavailable: no leader", "PASS  1 run, 0 failed"),
            (Verdict::Harm, "lost: acks=1", "HARM  2 runs, 0 failed; 1 with harm"),
        ] {
            finds.add(verdict, None, &[reason.to_owned()], String::new);
            assert_eq!(
                (finds.outcome(), finds.to_string().lines().next()),
                (Outcome::AsExpected, Some(line))
            );
        }
    }

    #[test]
    fn the_branches_that_no_run_took_are_listed_before_the_rarest() {
        let mut finds = Findings::default();
        let names: Vec<String> = RareBranch::ALL.iter().map(|branch| branch.name().to_owned()).collect();
        for taken in [&names[1..], &names[2..]] {
            finds.add(Verdict::Pass, None, &[], String::new);
            finds.add_branches(taken);
        }
        let text = finds.to_string();
        let rows: Vec<_> = text.lines().skip(3).map(|line| line.trim().split(':').next().unwrap()).collect();
        assert_eq!(
            rows[..3],
            [format!("0  {}", names[0]), format!("1  {}", names[1]), format!("2  {}", names[2])]
        );
        assert_eq!(rows.len(), 1 + RAREST_SHOWN);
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
            text.contains("2  lost: reason 39  (first: any-39)\n  and 10 less frequent reasons\n"),
            "{text}"
        );
    }
}
