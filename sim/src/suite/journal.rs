//! What is done so far: a file of JSON lines that only grows. A head, a line for each run once its report is written, an end.
//!
//! Lines are not synced: what a power loss takes is run again. The file is between `suite` and `merge`, and no promise to others.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io::{self, BufRead, BufReader, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use reports::model::{Shard, SuiteItem, Tool};
use reports::write::WriteError;
use serde::{Deserialize, Serialize};

use super::SuiteError;

pub(super) const FILE_NAME: &str = "journal.jsonl";

/// Which suite it is, and which part of it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The program.
    pub tool: Tool,
    /// Digest of its binary.
    pub build: String,
    /// Digest of the inputs of all runs, those of other shards too.
    pub inputs: String,
    /// Digest of the keys of all runs, those of other shards too.
    pub plan_digest: String,
    /// The part; `None`: the whole.
    pub shard: Option<Shard>,
    /// The runs of this part, sorted.
    pub keys: Vec<String>,
}

impl Head {
    /// Where its journal and its `suite.json` are.
    pub fn directory(&self, out: &Path) -> PathBuf {
        match self.shard {
            Some(Shard { index, count }) => out.join(format!("shard-{index}-of-{count}")),
            None => out.to_owned(),
        }
    }
}

/// One run that is answered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The answer.
    pub item: SuiteItem,
    /// How long it took; `None`: it was taken over from an earlier suite.
    pub wall_us: Option<u64>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line {
    Head(Head),
    Run(Box<Entry>),
    End,
}

/// A journal, as far as its lines are whole.
#[derive(Default)]
pub(super) struct Contents {
    pub head: Option<Head>,
    /// By key: a run that was repeated counts once.
    pub entries: BTreeMap<String, Box<Entry>>,
    has_end: bool,
    size_bytes: u64,
}

impl Contents {
    pub fn read(file: &File) -> io::Result<Contents> {
        let (mut reader, mut line, mut contents) = (BufReader::new(file), Vec::new(), Contents::default());
        while reader.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
            match (serde_json::from_slice(&line), &contents.head) {
                (Ok(Line::Head(head)), None) => contents.head = Some(head),
                (Ok(Line::Run(entry)), Some(_)) => _ = contents.entries.insert(entry.item.key.clone(), entry),
                (Ok(Line::End), Some(_)) => contents.has_end = true,
                _ => break,
            }
            contents.size_bytes += line.len() as u64;
            line.clear();
        }
        Ok(contents)
    }
}

/// The journal of a suite that runs. Shared by workers, and by no other process.
#[derive(Debug)]
pub struct Journal {
    path: PathBuf,
    file: Mutex<File>,
}

impl Journal {
    /// Removes the journal of a shard that has ended: if the next one does not even begin, a merge must see the hole.
    /// Errors: it cannot be removed.
    pub fn retire(out: &Path, shard: Option<Shard>) -> Result<(), WriteError> {
        let path = Head { shard, ..Head::default() }.directory(out).join(FILE_NAME);
        match File::open(&path).and_then(|file| Contents::read(&file)) {
            Ok(old) if old.has_end => {
                std::fs::remove_file(&path).map_err(|source| WriteError::File { path, source })
            }
            _ => Ok(()),
        }
    }

    /// Goes on with the journal in `out` if it has this head and no end, and gives its entries by key; else begins anew.
    /// Errors: it cannot be written, or another process has it.
    pub fn open(out: &Path, head: &Head) -> Result<(Journal, BTreeMap<String, Box<Entry>>), SuiteError> {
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
        // A file system without locks is no reason not to run.
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            let remedy = "wait for it, or choose another --out";
            return Err(SuiteError::file(&path, "another kafkasim is running a suite there", remedy));
        }
        let old = Contents::read(&file).map_err(failed)?;
        let kept = if old.head.as_ref() == Some(head) && !old.has_end { old } else { Contents::default() };
        file.set_len(kept.size_bytes).and_then(|()| file.seek(SeekFrom::End(0))).map_err(failed)?;
        let journal = Journal { path, file: Mutex::new(file) };
        if kept.head.is_none() {
            journal.write(&Line::Head(head.clone()))?;
        }
        Ok((journal, kept.entries))
    }

    /// One more run is answered. Errors: the line cannot be written.
    pub fn add(&self, entry: &Entry) -> Result<(), WriteError> {
        self.write(&Line::Run(Box::new(entry.clone())))
    }

    /// Everything is answered and told: the same command will begin anew. Errors: the line cannot be written.
    pub fn end(self) -> Result<(), WriteError> {
        self.write(&Line::End)
    }

    fn write(&self, line: &Line) -> Result<(), WriteError> {
        let text = serde_json::to_string(line).expect("lines have string keys") + "\n";
        let mut file = self.file.lock().expect("nobody panics while holding it");
        file.write_all(text.as_bytes()).map_err(|source| WriteError::File { path: self.path.clone(), source })
    }
}

impl Drop for Journal {
    /// Closing is not enough while a child process has a copy of the file.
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

    /// Adds these seeds; says how many entries there were before.
    fn go_on(out: &Path, head: &Head, seeds: &[u64]) -> usize {
        let (journal, entries) = Journal::open(out, head).unwrap();
        seeds.iter().for_each(|seed| journal.add(&entry(*seed)).unwrap());
        entries.len()
    }

    #[test]
    fn cut_at_any_byte_it_keeps_its_whole_lines_and_counts_nothing_twice() {
        let (out, head) = (tempfile::tempdir().unwrap(), Head::default());
        let path = out.path().join(FILE_NAME);
        go_on(out.path(), &head, &[1, 2]);
        let whole = std::fs::read(&path).unwrap();
        for size in 0..=whole.len() {
            std::fs::write(&path, &whole[..size]).unwrap();
            let lines = whole[..size].iter().filter(|byte| **byte == b'\n').count();
            assert_eq!(go_on(out.path(), &head, &[1, 2, 3]), lines.saturating_sub(1), "{size} bytes");
            assert_eq!(go_on(out.path(), &head, &[]), 3, "{size} bytes");
        }
    }

    #[test]
    fn another_build_and_a_suite_that_has_ended_begin_anew() {
        let (out, head) = (tempfile::tempdir().unwrap(), Head::default());
        go_on(out.path(), &Head { build: "other".to_owned(), ..Head::default() }, &[1]);
        assert_eq!(go_on(out.path(), &head, &[1]), 0);
        Journal::open(out.path(), &head).unwrap().0.end().unwrap();
        assert_eq!(go_on(out.path(), &head, &[]), 0);
    }

    #[test]
    fn only_one_writes_at_a_time() {
        let (out, head) = (tempfile::tempdir().unwrap(), Head::default());
        let _first = Journal::open(out.path(), &head).unwrap();
        assert!(Journal::open(out.path(), &head).unwrap_err().to_string().contains("another kafkasim"));
    }
}
