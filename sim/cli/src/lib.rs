//! The `kafkasim` tool: runs and checks single scenarios, and searches, shrinks, compares and reports many
//! runs.
//!
//! The crate `engine` simulates a [`plan`], [`state`] and [`checks`] follow its events, [`diagnosis`] explains
//! them, and [`run`] joins these. The checker for histories of real clusters is in [`anomaly`]. Each is in the folder
//! of its name below `sim/`.
//!
//! Each module may use only the modules to its left; `tests/suite/repository/architecture.rs` enforces the order.
//!
//! ```text
//! console < yaml < http < language < remedies < random_scenarios < explore < report < metrics < alerts < shrink < page < suite < worst_seed < sweep < serve < test < remote < init < drive < confirm < ui < commands
//! ```
//!
//! | module | purpose |
//! |---|---|
//! | [`console`] | standard output and standard error |
//! | `yaml` | loads YAML files |
//! | `http` | what the HTTP servers have in common |
//! | [`language`] | the scenario language, with the names that the simulator implements |
//! | `remedies` | tests the remedies that a run prints |
//! | [`random_scenarios`] | generates random plans and records their notable results |
//! | [`explore`] | branches runs to inject short fault sequences during state transitions |
//! | [`report`] | builds a report from an outcome |
//! | [`metrics`] | Kafka's metrics as Prometheus series |
//! | `alerts` | evaluates Prometheus alert rules on them, with promtool |
//! | [`shrink`] | shrinks and saves failing runs |
//! | `page` | builds the data of a run's HTML page from its trace |
//! | `suite` | runs suites across machines and commits: shards, journal, merge |
//! | [`worst_seed`] | runs several seeds of a scenario that names none, and selects the worst run |
//! | `sweep` | compares configurations on the same seeds |
//! | [`serve`] | runs a cluster in real time for external clients |
//! | `test` | runs a user's command against a cluster, on a clock that skips idle time |
//! | `remote` | talks to a real cluster over TCP |
//! | `init` | generates a scenario from a real cluster |
//! | `drive` | runs a scenario's clients against a real cluster |
//! | `confirm` | runs a scenario on Apache Kafka, and compares that with the simulation |
//! | `ui` | serves the page on which a scenario is changed and run |
//! | [`commands`] | the command line |
//!
//! # Example
//!
//! Parse a scenario, build its plan for a seed, and run it with all checks.
//!
//! ```
//! use kafkasim::run::{RunOptions, RunSetup, simulate};
//! use kafkasim::{language::LANGUAGE, plan::Plan, seed::Seed};
//!
//! let text = "
//!     format = 1
//!     name = 'example'
//!     topic = [{ name = 'orders', replication_factor = 3 }]
//!     producer = [{ topic = 'orders', records = 10 }]";
//! let plan = Plan::build(&LANGUAGE.parse("example.toml", text).unwrap(), Seed(1)).unwrap();
//! let outcome = simulate(&plan, &RunSetup::kafka(), RunOptions::default());
//! assert_eq!(outcome.conclusion.verdict, reports::model::Verdict::Pass);
//! ```

/// Prints to standard error and ignores write errors (`2>&1 | head`, a full disk), on which the standard
/// macro would panic. The exit code still reports the result.
macro_rules! eprint {
    ($($words:tt)*) => {{
        let _ = $crate::console::Stream::Err.write(&format!($($words)*));
    }};
}

/// Like [`eprint`], with a trailing newline.
macro_rules! eprintln {
    ($($words:tt)*) => {{
        let _ = $crate::console::Stream::Err.write(&(format!($($words)*) + "\n"));
    }};
}

pub use anomaly;
pub use checks;
pub use diagnosis;
pub use engine::{client, host, nemesis, workload, world};
pub use plan::{self, config, history, seed, trace};
pub use run;
pub use state;

mod alerts;
pub mod commands;
mod confirm;
pub mod console;
mod drive;
pub mod explore;
mod http;
mod init;
pub mod language;
pub mod metrics;
mod page;
pub mod random_scenarios;
mod remedies;
mod remote;
pub mod report;
pub mod serve;
pub mod shrink;
mod suite;
mod sweep;
#[cfg(target_os = "linux")]
pub mod test;
mod ui;
pub mod worst_seed;
mod yaml;
