//! What is done with runs: one is judged, many are searched, shrunk, compared and reported.
//!
//! A run itself is the crate `engine` (`sim/engine/`), its judge the crate `checks` (`sim/checks/`), and the judge of a real cluster's
//! history the crate `anomaly`; all have their names here too. Time is spent there, so they are compiled for speed, and this crate is not.
//!
//! Each room may use only what stands to its left; `tests/architecture.rs` holds the order.
//!
//! `language < run < promises < soak < explore < report < triage < page < suite < sweep < serve < remote < init < drive < bench < cli`
//!
//! | room | job |
//! |---|---|
//! | [`language`] | the scenario language, with the names that are acted upon |
//! | [`run`] | one plan to one outcome; workers; determinism |
//! | [`promises`] | what a configuration promises, before anything runs |
//! | [`soak`] | random plans, and what is remarkable about them |
//! | [`explore`] | runs that go on in several ways: short sequences of moves, from where something is in motion |
//! | [`report`] | outcome to report |
//! | [`triage`] | a red run: shrunk, explained, compared, kept |
//! | [`page`] | trace to what the page about a run shows |
//! | [`suite`] | suites on many machines and over many commits: shards, journal, merge |
//! | [`sweep`] | configurations compared on equal seeds |
//! | [`serve`] | a cluster in real time, for clients from outside |
//! | [`remote`] | a cluster that is not ours, over TCP |
//! | [`init`] | from a real cluster to a scenario |
//! | [`drive`] | a scenario's clients against a real cluster |
//! | [`bench`] | figures per CPU-second |
//! | [`cli`] | the command line |

/// Nobody listens to standard error (`2>&1 | head`, a full disk): the exit code still tells, and the standard macros would panic.
macro_rules! eprint {
    ($($words:tt)*) => {{
        use std::io::Write as _;
        let _ = write!(std::io::stderr(), $($words)*);
    }};
}

/// [`eprint`] with an end of the line.
macro_rules! eprintln {
    ($($words:tt)*) => {{
        use std::io::Write as _;
        let _ = writeln!(std::io::stderr(), $($words)*);
    }};
}

pub use anomaly;
pub use checks as check;
pub use engine::{client, history, host, nemesis, plan, seed, trace, workload, world};

pub mod bench;
pub mod cli;
pub mod drive;
pub mod explore;
pub mod init;
pub mod language;
pub mod page;
pub mod promises;
pub mod remote;
pub mod report;
pub mod run;
pub mod serve;
pub mod soak;
pub mod suite;
pub mod sweep;
pub mod triage;
