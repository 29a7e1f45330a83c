//! The journal of a suite or shard: an append-only file of JSON lines, with a header, one line per finished
//! run or task, and an end marker.
//!
//! Lines are not synced, so runs lost to a power failure are repeated. The format is internal and may change.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io::{self, BufRead, BufReader, Seek, SeekFrom, Write};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use reports::model::{Shard, SuiteItem, Tool};
use reports::write::WriteError;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

use super::previous::has_report;
use super::{ShardedCommand, SuiteError};

pub(super) const FILE_NAME: &str = "journal.jsonl";

/// The journal's header, which identifies the command, its inputs and the shard.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuiteHeader {
    /// The name and version of the program.
    pub tool: Tool,
    /// The digest of the program's binary.
    pub build: String,
    /// The command that writes the journal.
    #[serde(default)]
    pub command: ShardedCommand,
    /// The scenario and the options from which `merge` derives the tasks; null for a suite.
    #[serde(default)]
    pub parameters: serde_json::Value,
    /// The digest of the inputs of all runs, including those of other shards.
    pub inputs: String,
    /// The digest of the keys of all runs, including those of other shards.
    pub plan_digest: String,
    /// The shard, or `None` for the whole suite.
    pub shard: Option<Shard>,
    /// The identifiers of this shard's runs (`scenario[@variant]/seed-N`) or tasks (`task-N`), sorted.
    pub keys: Vec<String>,
    /// The scenario files and variants of a suite that are invalid.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub invalid: Vec<reports::model::FailureDetails>,
}

impl SuiteHeader {
    /// Returns the directory that holds this shard's journal and `suite.json`.
    pub fn directory(&self, out: &Path) -> PathBuf {
        match self.shard {
            Some(Shard { index, count }) => out.join(format!("shard-{index}-of-{count}")),
            None => out.to_owned(),
        }
    }
}

/// An entry of a journal.
pub trait Record: Serialize + DeserializeOwned {
    /// Returns the entry's identifier in [`SuiteHeader::keys`].
    fn key(&self) -> String;

    /// Describes a file that belongs to the entry and is not in `out`, if there is one.
    fn missing_file(&self, _out: &Path) -> Option<String> {
        None
    }
}

/// The journal entry of one finished run of a suite, added once its report is written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The run's verdict and summary, as listed in `suite.json`.
    pub item: SuiteItem,
    /// The run's wall-clock time in microseconds; `None` if the result was reused from an earlier suite.
    pub wall_us: Option<u64>,
}

impl Record for Entry {
    fn key(&self) -> String {
        self.item.key.clone()
    }

    fn missing_file(&self, out: &Path) -> Option<String> {
        if self.item.exit_code == 0 || has_report(&self.item, out) {
            return None;
        }
        Some(format!("the report of the failing run {}", self.item.key))
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line<E> {
    /// The tag has the schema version of [`SuiteItem`], so that `merge` rejects an older journal.
    #[serde(rename = "head_v2")]
    Head(Box<SuiteHeader>),
    Run(E),
    End,
}

/// The entries of a journal by key, so a repeated run counts once.
pub(super) type Entries<E> = BTreeMap<String, Box<E>>;

/// The contents of a journal, up to its last complete line.
pub(super) struct Contents<E> {
    head: Option<SuiteHeader>,
    pub entries: Entries<E>,
    has_end: bool,
    size_bytes: u64,
}

impl<E: Record> Contents<E> {
    fn empty() -> Contents<E> {
        Contents { head: None, entries: BTreeMap::new(), has_end: false, size_bytes: 0 }
    }

    pub fn read(file: &File) -> io::Result<Contents<E>> {
        let mut reader = BufReader::new(file);
        let mut line = Vec::new();
        let mut contents = Contents::empty();
        while reader.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
            match (serde_json::from_slice::<Line<Box<E>>>(&line), &contents.head) {
                (Ok(Line::Head(head)), None) => contents.head = Some(*head),
                (Ok(Line::Run(entry)), Some(_)) => _ = contents.entries.insert(entry.key(), entry),
                (Ok(Line::End), Some(_)) => contents.has_end = true,
                _ => break,
            }
            contents.size_bytes += line.len() as u64;
            line.clear();
        }
        Ok(contents)
    }
}

/// Returns the lines of a journal of any command, without the contents of its entries. An invalid line is
/// `None`.
fn outline(path: &Path) -> io::Result<impl Iterator<Item = io::Result<Option<Line<IgnoredAny>>>> + use<>> {
    let lines = BufReader::new(File::open(path)?).split(b'\n');
    Ok(lines.map(|line| line.map(|line| serde_json::from_slice(&line).ok())))
}

/// Reads a journal's header. Returns `None` if its first line is not one.
pub(super) fn read_header(path: &Path) -> io::Result<Option<SuiteHeader>> {
    match outline(path)?.next().transpose()?.flatten() {
        Some(Line::Head(head)) => Ok(Some(*head)),
        _ => Ok(None),
    }
}

/// Removes a shard's journal if it is complete, so that a merge sees the shard as missing if the next run
/// fails to start.
///
/// # Errors
///
/// Fails if the journal cannot be removed.
pub fn remove_journal_if_complete(out: &Path, shard: Option<Shard>) -> Result<(), WriteError> {
    let path = SuiteHeader { shard, ..SuiteHeader::default() }.directory(out).join(FILE_NAME);
    match outline(&path).map(|lines| lines.map_while(Result::ok).last()) {
        Ok(Some(Some(Line::End))) => {
            std::fs::remove_file(&path).map_err(|source| WriteError::File { path, source })
        }
        _ => Ok(()),
    }
}

/// The journal of a running suite or shard, with entries of type `E`. It is shared by the workers and locked
/// against other processes.
#[derive(Debug)]
pub struct Journal<E = Entry> {
    path: PathBuf,
    file: Mutex<File>,
    entry: PhantomData<E>,
}

impl<E: Record> Journal<E> {
    /// Resumes the journal in `out` if it has this header and no end marker, and returns its entries by key.
    /// Otherwise starts a new journal.
    ///
    /// # Errors
    ///
    /// Fails if the journal cannot be written or another process has locked it.
    pub fn open(out: &Path, head: &SuiteHeader) -> Result<(Journal<E>, Entries<E>), SuiteError> {
        let dir = head.directory(out);
        let path = dir.join(FILE_NAME);
        std::fs::create_dir_all(&dir).map_err(|source| WriteError::Directory { dir, source })?;
        let failed = |source| WriteError::File { path: path.clone(), source };
        let mut file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .map_err(failed)?;
        // Run anyway on a file system that does not support locks.
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            let remedy = "wait for it, or choose another --out";
            return Err(SuiteError::file(&path, "another kafkasim is running in this directory", remedy));
        }
        let old = Contents::<E>::read(&file).map_err(failed)?;
        let kept = if old.head.as_ref() == Some(head) && !old.has_end { old } else { Contents::empty() };
        file.set_len(kept.size_bytes).and_then(|()| file.seek(SeekFrom::End(0))).map_err(failed)?;
        let journal = Journal { path, file: Mutex::new(file), entry: PhantomData };
        if kept.head.is_none() {
            journal.write(&Line::Head(Box::new(head.clone())))?;
        }
        Ok((journal, kept.entries))
    }

    /// Appends the entry of a finished run or task.
    ///
    /// # Errors
    ///
    /// Fails if the line cannot be written.
    pub fn add(&self, entry: &E) -> Result<(), WriteError> {
        self.write(&Line::Run(entry))
    }

    /// Marks the work as finished and reported, so that the same command starts from scratch.
    ///
    /// # Errors
    ///
    /// Fails if the line cannot be written.
    pub fn end(self) -> Result<(), WriteError> {
        self.write(&Line::End)
    }

    fn write(&self, line: &Line<&E>) -> Result<(), WriteError> {
        let text = serde_json::to_string(line).expect("lines have string keys") + "\n";
        let mut file = self.file.lock().expect("no thread panics while holding the lock");
        file.write_all(text.as_bytes()).map_err(|source| WriteError::File { path: self.path.clone(), source })
    }
}

impl<E> Drop for Journal<E> {
    /// Unlocks the file explicitly: closing it is not enough while a child process holds a copy of the
    /// descriptor.
    fn drop(&mut self) {
        let _ = self.file.get_mut().map(|file| file.unlock());
    }
}

#[cfg(test)]
mod tests {
    use reports::model::Seed;

    use super::*;

    fn entry(seed: u64) -> Entry {
        Entry { item: SuiteItem::new("a", None, Seed(seed)), wall_us: Some(seed) }
    }

    /// Appends entries for these seeds and returns the number of entries that the journal had before.
    fn resume(out: &Path, head: &SuiteHeader, seeds: &[u64]) -> usize {
        let (journal, entries) = Journal::open(out, head).unwrap();
        for seed in seeds.iter() {
            journal.add(&entry(*seed)).unwrap();
        }
        entries.len()
    }

    #[test]
    fn a_journal_truncated_at_any_byte_keeps_complete_lines_without_duplicates() {
        let out = tempfile::tempdir().unwrap();
        let head = SuiteHeader::default();
        let path = out.path().join(FILE_NAME);
        resume(out.path(), &head, &[1, 2]);
        let whole = std::fs::read(&path).unwrap();
        for size in 0..=whole.len() {
            std::fs::write(&path, &whole[..size]).unwrap();
            let lines = whole[..size].iter().filter(|byte| **byte == b'\n').count();
            assert_eq!(resume(out.path(), &head, &[1, 2, 3]), lines.saturating_sub(1), "{size} bytes");
            assert_eq!(resume(out.path(), &head, &[]), 3, "{size} bytes");
        }
    }

    #[test]
    fn a_different_build_or_a_finished_suite_starts_a_new_journal() {
        let out = tempfile::tempdir().unwrap();
        let head = SuiteHeader::default();
        resume(out.path(), &SuiteHeader { build: "other".to_owned(), ..SuiteHeader::default() }, &[1]);
        assert_eq!(resume(out.path(), &head, &[1]), 0);
        Journal::<Entry>::open(out.path(), &head).unwrap().0.end().unwrap();
        assert_eq!(resume(out.path(), &head, &[]), 0);
    }

    #[test]
    fn only_one_process_writes_a_journal_at_a_time() {
        let out = tempfile::tempdir().unwrap();
        let head = SuiteHeader::default();
        let _first = Journal::<Entry>::open(out.path(), &head).unwrap();
        assert!(
            Journal::<Entry>::open(out.path(), &head).unwrap_err().to_string().contains("another kafkasim")
        );
    }
}
