//! The simulator as a library: a scenario and a seed go in, and a [`Report`](reports::Report) comes out. It prints nothing.
//!
//! # Run a scenario
//!
//! ```
//! use kafkasim_simulator::{ScenarioSource, Simulation, language::LANGUAGE};
//! use reports::model::{Tool, Verdict};
//!
//! let text = "
//!     format = 1
//!     name = 'example'
//!     topic = [{ name = 'orders', replication_factor = 3 }]
//!     producer = [{ topic = 'orders', records = 10 }]";
//! let parsed = LANGUAGE.parse("example.toml", text).unwrap();
//! let source = ScenarioSource::new(parsed, ".".as_ref(), Tool::default());
//!
//! let report = Simulation::of_seed(&source, 1).unwrap().report;
//! assert_eq!(report.verdict, Verdict::Pass);
//! assert_eq!(report.figures.records["lost"], 0);
//!
//! // To replay a report, run its seed again. That gives the same events.
//! let replayed = Simulation::of_seed(&source, report.run.seed.0).unwrap().report;
//! assert_eq!(replayed.run.fingerprint, report.run.fingerprint);
//!
//! // A suite summarises many runs.
//! use kafkasim_simulator::suite;
//! let runs = [1, 2].map(|seed| Simulation::of_seed(&source, seed).unwrap());
//! let items = runs.map(|run| suite::item(&source.parsed, &run.outcome, &run.report, String::new()));
//! let suite = suite::report(&suite::SuiteHeader::default(), true, items.into());
//! assert_eq!(suite::exit_code(&suite), 0);
//! ```
//!
//! The crate `engine` simulates a [`plan`], [`state`] and [`checks`] follow its events, [`diagnosis`] explains
//! them, and [`run`] joins these.
//!
//! | module | purpose |
//! |---|---|
//! | [`language`] | the scenario language, with the names that the simulator implements |
//! | [`report`] | builds a report from an outcome, and tests its changes with reruns |
//! | [`remedies`] | the changes to try for each effect |
//! | [`worst_seed`] | runs several seeds of a scenario that names none, and selects the worst run |
//! | [`suite`] | runs suites across machines and commits: shards, journal, merge |
//! | [`sweep`] | compares configurations on the same seeds |
//! | [`shrink`] | shrinks failing runs |
//! | [`metrics`] | Kafka's metrics as Prometheus series |
//! | [`page`] | builds the data of a run's HTML page from its trace |

pub mod language;
pub mod metrics;
pub mod page;
pub mod remedies;
pub mod report;
pub mod shrink;
mod simulation;
pub mod suite;
pub mod sweep;
pub mod worst_seed;

pub use report::ScenarioSource;
pub use simulation::Simulation;
