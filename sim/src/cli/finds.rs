//! What came of many runs, each kind of find once.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use broker::collections::sort_by_key;
use reports::write::WriteError;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::screen::Screen;
use super::{Exit, Failure, until};
use crate::run::Until;
use crate::soak::Find;

/// So many reasons of permitted anomalies are told: a long search meets thousands, which differ in their numbers.
const REASONS_SHOWN: usize = 30;

/// What came of all runs.
#[derive(Default, Serialize, Deserialize)]
pub struct Finds {
    /// What one of them is called.
    pub unit: String,
    /// The first word if nothing is wrong, and a setting permits something.
    permitted_word: String,
    pub runs: u64,
    /// Those in which something was permitted.
    #[serde(default)]
    harmed: u64,
    /// How often each find came, by what is the same in it, and where first.
    causes: BTreeMap<String, (u64, String)>,
    /// In how many runs each anomaly was permitted, by its reason, and where first.
    permitted: BTreeMap<String, (u64, String)>,
}

impl Finds {
    /// Nothing yet.
    pub fn of(unit: &str, permitted_word: &str) -> Finds {
        Finds { unit: unit.to_owned(), permitted_word: permitted_word.to_owned(), ..Finds::default() }
    }

    /// Counts a run; says what is new about it. `name`: where it can be seen again.
    pub fn add(&mut self, find: Option<&Find>, permitted: &[String], name: impl Fn() -> String) -> News {
        self.runs += 1;
        self.harmed += u64::from(!permitted.is_empty());
        let mut news = News::default();
        for reason in permitted {
            let (count, _) = self.permitted.entry(reason.clone()).or_insert_with(|| (0, name()));
            *count += 1;
            news.is_permitted |= *count == 1;
        }
        let Some(find) = find else { return news };
        let (count, _) = self.causes.entry(find.cause()).or_insert_with(|| (0, name()));
        *count += 1;
        news.is_find = *count == 1;
        news
    }

    /// What so many runs and finds are worth.
    pub fn exit(&self) -> Exit {
        match (self.runs, self.len()) {
            (0, _) => Exit::Inconclusive,
            (_, 0) => Exit::AsExpected,
            _ => Exit::Unexpected,
        }
    }

    /// Different ones so far.
    pub fn len(&self) -> usize {
        self.causes.len()
    }
}

impl std::fmt::Display for Finds {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let bad: u64 = self.causes.values().map(|(count, _)| count).sum();
        let word = match bad {
            0 if self.runs == 0 => "INCONCLUSIVE",
            0 if self.permitted.is_empty() => "PASS",
            0 => &self.permitted_word,
            _ => "FAIL",
        };
        let allowed = match word {
            "PERMITTED" => {
                format!("; {} with harm to records that a setting or a request allows", self.harmed)
            }
            _ => String::new(),
        };
        writeln!(f, "{word}  {} {}, {bad} remarkable{allowed}", self.runs, self.unit)?;
        for (cause, (count, first)) in &self.causes {
            writeln!(f, "  {count:>6}  {cause}  (first: {first})")?;
        }
        if !self.permitted.is_empty() {
            writeln!(f, "\npermitted, in so many {}", self.unit)?;
        }
        let mut shown: Vec<_> = self.permitted.iter().collect();
        sort_by_key(&mut shown, |(_, (count, _))| Reverse(*count));
        let rare = shown.split_off(REASONS_SHOWN.min(shown.len())).len();
        sort_by_key(&mut shown, |(reason, _)| *reason);
        for (reason, (count, first)) in shown {
            writeln!(f, "  {count:>6}  {reason}  (first: {first})")?;
        }
        if rare > 0 {
            writeln!(f, "  and {rare} reasons that came less often")?;
        }
        Ok(())
    }
}

/// What nobody had seen before.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct News {
    pub is_find: bool,
    pub is_permitted: bool,
}

/// The time that an option gives, in microseconds.
pub fn duration_us(option: &str, text: &str) -> Result<u64, Failure> {
    match until::parse(option, text) {
        Ok(Until::Time(time)) => Ok(time.as_micros()),
        _ => {
            let sentence = format!("{option} {text}: expected a time such as 90s, 10m or 2h");
            Err(Failure::new(Exit::Usage, sentence))
        }
    }
}

/// Makes the directory for finds.
pub fn prepare(out: &Path) -> Result<(), Failure> {
    std::fs::create_dir_all(out).map_err(|source| failed(out, source))
}

/// What Ctrl-C has left in this file, if anything.
pub fn resume<T: DeserializeOwned>(bookmark: &Path) -> Option<T> {
    serde_json::from_slice(&std::fs::read(bookmark).ok()?).ok()
}

/// Leaves how far work has come for the same command to go on; with `None` it is done.
pub fn leave<T: Serialize>(bookmark: &Path, so_far: Option<&T>) -> Result<(), Failure> {
    let Some(so_far) = so_far else {
        // Mostly there is none.
        let _ = std::fs::remove_file(bookmark);
        return Ok(());
    };
    let write = || std::fs::write(bookmark, serde_json::to_vec(so_far)?);
    write().map_err(|error| Failure::new(Exit::Io, format!("{}: {error}", bookmark.display())))?;
    eprintln!("kafkasim: the same command goes on from here");
    Ok(())
}

/// Writes a scenario where `kafkasim run` finds it, and says so.
pub fn keep(out: &Path, name: &str, find: &Find, text: &str, screen: &Screen) -> Result<(), Failure> {
    let about = format!("{}: {}", find.check, find.summary);
    let path = write(out, name, &about, text)?;
    screen.print(&format!("{about}\n    kafkasim run {}\n", path.display()))?;
    Ok(())
}

/// Writes a scenario; `about`: what it shows, in one sentence.
pub fn write(out: &Path, name: &str, about: &str, text: &str) -> Result<PathBuf, Failure> {
    let path = out.join(format!("{name}.toml"));
    let text = format!("# {}\n{text}", about.replace('\n', " "));
    std::fs::write(&path, text).map_err(|source| failed(&path, source))?;
    Ok(path)
}

fn failed(dir: &Path, source: std::io::Error) -> Failure {
    WriteError::Directory { dir: dir.to_owned(), source }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_many_reasons_the_frequent_ones_are_told() {
        let mut finds = Finds::of("plans", "PASS");
        for number in (0..40).chain([39]) {
            finds.add(None, &[format!("lost: reason {number:02}")], || format!("any-{number}"));
        }
        let text = finds.to_string();
        assert!(
            text.ends_with("2  lost: reason 39  (first: any-39)\n  and 10 reasons that came less often\n"),
            "{text}"
        );
    }
}
