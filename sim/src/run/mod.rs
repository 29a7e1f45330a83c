//! Runs a plan to its outcome. Also runs many plans in parallel and checks determinism.
//!
//! The [`recorder`](self) sits between the simulation and all its observers. It numbers every event, passes
//! it to the fingerprint, the cluster view, the nemesis and the checker in a fixed order, and keeps what the
//! report needs. This module uses no wall clock, files or signals.
//!
//! | file | contents |
//! |---|---|
//! | `simulate.rs` | [`simulate`], [`simulate_and_explain`], [`RunOptions`]: runs a plan |
//! | `serve.rs` | [`serve`]: runs a plan in real time, for external clients |
//! | `recorder.rs` | the observer that feeds the fingerprint, view, nemesis and checker |
//! | `guide.rs` | [`Guide`]: a search strategy that steers a run in progress |
//! | `detour.rs` | [`Detour`]: a new seed and fewer faults from a given event on |
//! | `judging.rs` | [`Judging`]: the interface between a run and its checker |
//! | `judge.rs` | [`KafkaJudge`]: connects the checker of the `checks` crate to a run |
//! | `producers.rs` | the producers' settings, as the checker needs them |
//! | `remains.rs` | reads the leaders' logs at the end of the run |
//! | `pace.rs` | whether the network is fast enough for the cluster's timeouts |
//! | `tally.rs` | [`Tally`]: statistics on faults, panics and clients |
//! | `outcome.rs` | [`Outcome`]: all the data that a report is built from |
//! | `verdict.rs` | [`judge_run`]: compares results with expectations; exit codes |
//! | `world_spec.rs` | builds the simulated world for a plan |
//! | `cast.rs` | [`Cast`]: creates the program for each host |
//! | `programs.rs` | Kafka nodes as programs |
//! | `determinism.rs` | [`determinism::check`]: runs a plan twice and finds the first difference |
//! | `campaign.rs` | [`campaign`]: runs random seeds until one fails |
//! | `suite.rs` | [`suite::run`]: runs many plans on several workers, with results in order |

mod campaign;
mod cast;
pub mod determinism;
mod detour;
mod guide;
mod judge;
mod judging;
mod outcome;
mod pace;
mod producers;
mod programs;
mod recorder;
mod remains;
mod serve;
mod simulate;
pub mod suite;
mod tally;
mod verdict;
#[cfg(test)]
mod verdict_tests;
mod world_spec;

pub use campaign::{Campaign, campaign, median};
pub use cast::{Cast, KafkaCast};
pub use detour::Detour;
pub use guide::{Course, Guide, Moment};
pub use judge::KafkaJudge;
pub(crate) use judge::topic_facts;
pub use judging::{Ending, Judging, Unjudged};
pub use outcome::Outcome;
pub use programs::node_program;
pub use recorder::{EventLine, Until};
pub use serve::{Doors, serve};
pub use simulate::{RunOptions, Stage, guided, replay, simulate, simulate_and_explain};
pub use tally::Tally;
pub use verdict::{Conclusion, Evidence, exit_code, judge_run, worst_exit_code};
