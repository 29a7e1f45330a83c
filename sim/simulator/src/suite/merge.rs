//! Merges the shards of any command, or reports exactly what is missing.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Component, Path, PathBuf};

use broker::collections::sort_by;
use reports::model::{Shard, Tool};
use reports::render::counted;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::journal::{self, Contents, Entries};
use super::previous::copy_report;
use super::{Entry, Record, ShardedCommand, SuiteError, SuiteHeader, TaskEntry, keys_digest, shard};

/// The maximum number of problems, shards or runs that are listed by name. The rest are only counted.
const MAX_LISTED: usize = 10;

/// A complete suite, merged from its shards.
#[derive(Debug)]
pub struct Merged {
    /// The header that identifies the suite.
    pub head: SuiteHeader,
    /// One entry for each run.
    pub entries: Vec<Entry>,
}

/// The shards of one execution of a command. They have the same inputs, but may be incomplete.
#[derive(Debug)]
pub struct Shards {
    /// The shards by index; at least one.
    parts: Vec<ShardOutput>,
}

/// The output of one shard.
#[derive(Debug)]
struct ShardOutput {
    dir: PathBuf,
    shard: Shard,
    head: SuiteHeader,
}

impl Shards {
    /// Finds the shards anywhere below these directories.
    ///
    /// # Errors
    ///
    /// Returns [`SuiteError::Incomplete`] if there are none, or if they differ in their command, inputs or
    /// build. Also fails if a file cannot be read.
    pub fn find(dirs: &[PathBuf]) -> Result<Shards, SuiteError> {
        let mut found = Vec::new();
        let mut seen = BTreeSet::new();
        dirs.iter().try_for_each(|dir| find(dir, &mut seen, &mut found))?;
        let mut parts = found.into_iter().map(ShardOutput::read).collect::<Result<Vec<_>, _>>()?;
        sort_by(&mut parts, |a, b| (a.shard.index, &a.dir).cmp(&(b.shard.index, &b.dir)));
        let Some(reference) = majority_shard(&parts) else {
            let dirs = abbreviate(dirs.iter().map(|dir| dir.display().to_string())).join(", ");
            let message = format!(
                "no shard found under {dirs}: pass the --out directory of a command with --shard M/N"
            );
            return Err(SuiteError::Incomplete(vec![message]));
        };
        fail_if_any(parts.iter().filter_map(|part| part.mismatch_with(reference)))?;
        Ok(Shards { parts })
    }

    /// Returns the command that wrote the shards.
    pub fn command(&self) -> ShardedCommand {
        self.parts[0].head.command
    }

    /// Merges the shards of a suite, and copies their reports into `out`.
    ///
    /// # Errors
    ///
    /// Returns [`SuiteError::Incomplete`], before anything is written, unless each run is present exactly
    /// once. Also fails if a file cannot be read or written.
    pub fn merge_suite(&self, out: &Path) -> Result<Merged, SuiteError> {
        let mut entries = Vec::new();
        for (part, of_part) in self.parts.iter().zip(self.entries::<Entry>()?) {
            let from = part.out();
            if from.canonicalize().ok() != out.canonicalize().ok() {
                of_part.values().try_for_each(|entry| copy_report(&entry.item, &from, out))?;
            }
            entries.extend(of_part.into_values().map(|entry| *entry));
        }
        let head = SuiteHeader { shard: None, keys: Vec::new(), ..self.parts[0].head.clone() };
        Ok(Merged { head, entries })
    }

    /// Returns the parameters from which the shards derived their tasks.
    ///
    /// # Errors
    ///
    /// Returns [`SuiteError::Incomplete`] if they are invalid, or if `tool`, this program, has another version than the
    /// shards, and so might derive other tasks.
    pub fn parameters<P: DeserializeOwned>(&self, tool: &Tool) -> Result<P, SuiteError> {
        let ShardOutput { dir, head, .. } = &self.parts[0];
        if !head.tool.has_same_sources(tool) {
            return Err(SuiteError::Incomplete(vec![format!(
                "{} is from another version ({}) than this program ({}): merge with the binary of the shards",
                dir.display(),
                head.tool.build(),
                tool.build()
            )]));
        }
        P::deserialize(&head.parameters).map_err(|_| invalid_header(dir))
    }

    /// Returns the results of all `count` tasks, in task order.
    ///
    /// # Errors
    ///
    /// Returns [`SuiteError::Incomplete`] unless each task is present exactly once. Also fails if a file
    /// cannot be read.
    pub fn results<T: Serialize + DeserializeOwned>(&self, count: usize) -> Result<Vec<T>, SuiteError> {
        let entries = self.entries::<TaskEntry<T>>()?.into_iter().flat_map(BTreeMap::into_values);
        let by_index: BTreeMap<usize, T> = entries.map(|entry| (entry.index, entry.result)).collect();
        if !by_index.keys().copied().eq(0..count) {
            return Err(invalid_header(&self.parts[0].dir));
        }
        Ok(by_index.into_values().collect())
    }

    /// Returns the entries of each shard, if together they contain each run or task exactly once.
    fn entries<E: Record>(&self) -> Result<Vec<Entries<E>>, SuiteError> {
        let parts = &self.parts;
        let reference = &self.parts[0];
        let entries = parts.iter().map(ShardOutput::entries::<E>).collect::<Result<Vec<_>, _>>()?;
        let unfinished = parts.iter().zip(&entries).filter_map(|(part, of_part)| part.unfinished(of_part));
        fail_if_any(missing_or_duplicated(parts, reference).chain(unfinished))?;
        fail_if_any(assignment_conflict(parts, reference).into_iter())?;
        Ok(entries)
    }
}

/// Finds shard directories recursively. One that is reachable by two paths is found once.
fn find(dir: &Path, seen: &mut BTreeSet<PathBuf>, found: &mut Vec<PathBuf>) -> Result<(), SuiteError> {
    let failed = |error| SuiteError::file(dir, error, "name the directories that the shards have written");
    let is_called =
        |path: &Path, start| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(start));
    let real = dir.canonicalize().map_err(failed)?;
    let is_shard = is_called(&real, "shard-") && dir.join(journal::FILE_NAME).is_file();
    if !seen.insert(real) {
        return Ok(());
    }
    if is_shard {
        found.push(dir.to_owned());
        return Ok(());
    }
    for entry in std::fs::read_dir(dir).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if !is_called(&path, "seed-") && path.is_dir() {
            find(&path, seen, found)?;
        }
    }
    Ok(())
}

impl ShardOutput {
    fn read(dir: PathBuf) -> Result<ShardOutput, SuiteError> {
        let path = dir.join(journal::FILE_NAME);
        let head = journal::read_header(&path).map_err(|error| unreadable(&path, error))?.unwrap_or_default();
        // Keys are used as paths, so they must not escape the directory.
        let stays_inside =
            |key: &String| Path::new(key).components().all(|part| matches!(part, Component::Normal(_)));
        let is_legal = |candidate: &Shard| {
            (1..=candidate.count).contains(&candidate.index) && candidate.count <= shard::COUNT_MAX
        };
        let Some(shard) =
            head.shard.filter(|candidate| is_legal(candidate) && head.keys.iter().all(stays_inside))
        else {
            return Err(invalid_header(&dir));
        };
        Ok(ShardOutput { dir, shard, head })
    }

    /// Reads the entries that are assigned to this shard.
    fn entries<E: Record>(&self) -> Result<Entries<E>, SuiteError> {
        let path = self.dir.join(journal::FILE_NAME);
        let contents = File::open(&path).and_then(|file| Contents::<E>::read(&file));
        let mut entries = contents.map_err(|error| unreadable(&path, error))?.entries;
        entries.retain(|key, _| self.head.keys.binary_search(key).is_ok());
        Ok(entries)
    }

    /// Returns the directory that holds the shard's reports.
    fn out(&self) -> PathBuf {
        self.dir.join("..")
    }

    /// Returns the reason this shard cannot be merged with `other`, if any.
    fn mismatch_with(&self, other: &ShardOutput) -> Option<String> {
        const ONE_BINARY: &str = "build once, and give every shard that binary";
        let head = &self.head;
        let other_head = &other.head;
        let command = head.command;
        let (what, remedy) = if command != other_head.command {
            (
                format!("another command (a {command}, not a {})", other_head.command),
                "name only the shard directories of one command",
            )
        } else if head.tool != other_head.tool {
            (format!("another version ({}, not {})", head.tool.build(), other_head.tool.build()), ONE_BINARY)
        } else if head.build != other_head.build {
            ("another build".to_owned(), ONE_BINARY)
        } else if head.plan_digest != other_head.plan_digest {
            (
                format!("another {command} (other scenarios or seeds)"),
                "omit this shard, or run it with the same arguments as the other shards",
            )
        } else if head.inputs != other_head.inputs || head.parameters != other_head.parameters {
            (
                format!("another {command} (files or options differ)"),
                "run all shards on the same commit, with the same arguments",
            )
        } else if self.shard.count != other.shard.count {
            ("another number of shards".to_owned(), "remove what is left of an earlier run")
        } else {
            return None;
        };
        Some(format!("{} is from {what} than {}: {remedy}", self.dir.display(), other.dir.display()))
    }

    /// Returns a message if the shard lacks an entry, or a file that belongs to one.
    fn unfinished<E: Record>(&self, entries: &Entries<E>) -> Option<String> {
        let dir = self.dir.display();
        let shard = self.shard;
        let lacking: Vec<&String> = self.head.keys.iter().filter(|key| !entries.contains_key(*key)).collect();
        if !lacking.is_empty() {
            let runs = counted(lacking.len() as u64, self.head.command.unit());
            let keys = abbreviate(lacking.into_iter().cloned()).join(", ");
            return Some(format!(
                "shard {shard} in {dir} lacks {runs} ({keys}): run its command again to resume"
            ));
        }
        let out = self.out();
        let file = entries.values().find_map(|entry| entry.missing_file(&out))?;
        Some(format!("shard {shard} in {dir} lacks {file}: copy all of its --out"))
    }
}

fn unreadable(journal: &Path, error: std::io::Error) -> SuiteError {
    SuiteError::file(journal, error, "copy that shard again")
}

fn invalid_header(dir: &Path) -> SuiteError {
    let path = dir.join(journal::FILE_NAME);
    SuiteError::Incomplete(vec![format!(
        "{}:1 is not a valid shard header: run that shard again",
        path.display()
    )])
}

/// Returns a shard from the largest group of matching shards, so that errors name the outlier.
fn majority_shard(parts: &[ShardOutput]) -> Option<&ShardOutput> {
    let mut alike: BTreeMap<_, Vec<&ShardOutput>> = BTreeMap::new();
    for part in parts {
        alike
            .entry((&part.head.tool.version, &part.head.build, &part.head.inputs, part.shard.count))
            .or_default()
            .push(part);
    }
    alike.into_values().max_by_key(|all| (all.len(), std::cmp::Reverse(all[0].shard.index))).map(|all| all[0])
}

/// Returns a message for each shard that is missing or duplicated. `parts` must be sorted.
fn missing_or_duplicated(parts: &[ShardOutput], reference: &ShardOutput) -> impl Iterator<Item = String> {
    let command = reference.head.command;
    let count = reference.shard.count;
    let is_missing = |index: &u32| parts.binary_search_by_key(index, |part| part.shard.index).is_err();
    let missing = (1..=count).filter(is_missing).map(move |index| {
        format!("shard {index}/{count} is missing: run the {command} with --shard {index}/{count}, or name its directory")
    });
    let twice = parts.windows(2).filter(|pair| pair[0].shard == pair[1].shard).map(|pair| {
        let first = pair[0].dir.display();
        let second = pair[1].dir.display();
        format!("shard {} appears twice, in {first} and in {second}: leave one out", pair[0].shard)
    });
    missing.chain(twice)
}

/// Returns a message if the shards disagree on the assignment of runs to shards.
fn assignment_conflict(parts: &[ShardOutput], reference: &ShardOutput) -> Option<String> {
    const WHY: &str = "the shards were assigned from different timings; run all of them with the same times.json, or without one";
    let mut owners: BTreeMap<&str, Shard> = BTreeMap::new();
    for part in parts {
        for key in &part.head.keys {
            if let Some(other) = owners.insert(key, part.shard) {
                return Some(format!(
                    "run {key} is assigned to both shard {other} and shard {}: {WHY}",
                    part.shard
                ));
            }
        }
    }
    if keys_digest(owners.into_keys()) == reference.head.plan_digest {
        return None;
    }
    Some(format!("some runs are in no shard: {WHY}"))
}

fn fail_if_any(problems: impl Iterator<Item = String>) -> Result<(), SuiteError> {
    let problems = abbreviate(problems);
    if problems.is_empty() { Ok(()) } else { Err(SuiteError::Incomplete(problems)) }
}

/// Returns the first few items, followed by a count of the rest.
fn abbreviate(mut all: impl Iterator<Item = String>) -> Vec<String> {
    let mut named: Vec<String> = all.by_ref().take(MAX_LISTED).collect();
    named.extend(Some(all.count()).filter(|rest| *rest > 0).map(|rest| format!("and {rest} more")));
    named
}
