//! Suites on many machines and over many commits: who runs what, what need not run again, and one report of it all.
//!
//! ```text
//! <out>/<scenario>[@variant]/seed-<N>/report.json     of each run, whichever shard ran it
//! <out>/{suite.json, journal.jsonl, times.json}       of the whole suite
//! <out>/shard-3-of-16/{suite.json, journal.jsonl}     of one shard
//! ```
//!
//! No two shards write the same file: they may share a directory, or have theirs copied over each other.
//! *Invariant:* a result is taken over only for the very inputs that gave it, and a merge has each run exactly once.
//!
//! | file | what |
//! |---|---|
//! | `roster.rs` | [`Roster`]: the runs of a suite or a shard, and digests of all that their answers depend on |
//! | `shard.rs` | `3/16`, from the command line or from a scheduler; shards of equal work |
//! | `times.rs` | [`Times`]: how long each scenario took the last time |
//! | `journal.rs` | [`Journal`]: what is done so far; survives `kill -9` |
//! | `earlier.rs` | [`Earlier`]: answers of another run of the suite that still hold |
//! | `item.rs` | what a suite keeps of a run, and the verdict on all of them |
//! | `merge.rs` | [`merge`](fn@merge): shards to one suite, or the hole by name |

mod earlier;
mod item;
mod journal;
mod merge;
mod roster;
pub mod shard;
mod times;

use std::path::{Path, PathBuf};

pub use earlier::Earlier;
pub use item::{exit_code, item, report};
pub use journal::{Entry, Head, Journal};
pub use merge::{Merged, merge};
pub use roster::{Roster, Run, build, keys_digest};
pub use times::Times;

/// Why a suite cannot be run or merged.
#[derive(Debug, thiserror::Error)]
pub enum SuiteError {
    /// A file cannot be used.
    #[error("{}: {why}; {remedy}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
        /// What to do about it.
        remedy: &'static str,
    },
    /// A result cannot be written.
    #[error(transparent)]
    Write(#[from] reports::write::WriteError),
    /// The shards are not one whole suite: a sentence for each reason.
    #[error("nothing is merged:\n  {}", .0.join("\n  "))]
    Holes(Vec<String>),
}

impl SuiteError {
    fn file(path: &Path, why: impl ToString, remedy: &'static str) -> SuiteError {
        SuiteError::File { path: path.to_owned(), why: why.to_string(), remedy }
    }
}
