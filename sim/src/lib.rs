//! The world and the judge: everything of kafkasim that is not the subject.
//!
//! Each room may use only what stands to its left; `check` uses only `history`, `trace`, `plan` and the broker's plain
//! types, so that checks also work on saved files. `tests/architecture.rs` holds the order.
//!
//! `seed < plan < history < trace < world < host < client < workload < nemesis < check < language < run < promises < soak < explore < report < triage < page < suite < sweep < serve < anomaly < remote < init < drive < bench < cli`
//!
//! | room | job |
//! |---|---|
//! | [`seed`] | one `u64`, any number of named random streams |
//! | [`plan`] | scenario + seed = plan, a value |
//! | [`history`] | what clients were told |
//! | [`trace`] | what nodes did, and the fingerprint of a run |
//! | [`world`] | simulated network, disks, clocks; start, stop, cut, heal |
//! | [`host`] | one task per machine: carries effects out, brings inputs in |
//! | [`client`] | producer, consumer and admin as state machines |
//! | [`workload`] | what the clients do |
//! | [`nemesis`] | which fault strikes when and whom |
//! | [`check`] | the judge |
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
//! | [`anomaly`] | judges a history of any cluster, without a trace |
//! | [`remote`] | a cluster that is not ours, over TCP |
//! | [`init`] | from a real cluster to a scenario |
//! | [`drive`] | a scenario's clients against a real cluster |
//! | [`bench`] | figures per CPU-second |
//! | [`cli`] | the command line |

#[cfg(not(madsim))]
compile_error!(
    "build with --cfg madsim: run cargo from inside the repository (its .cargo/config.toml sets it) and leave RUSTFLAGS unset"
);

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

pub mod anomaly;
pub mod bench;
pub mod check;
pub mod cli;
pub mod client;
pub mod drive;
pub mod explore;
pub mod history;
pub mod host;
pub mod init;
pub mod language;
pub mod nemesis;
pub mod page;
pub mod plan;
pub mod promises;
pub mod remote;
pub mod report;
pub mod run;
pub mod seed;
pub mod serve;
pub mod soak;
pub mod suite;
pub mod sweep;
pub mod trace;
pub mod triage;
pub mod workload;
pub mod world;
