//! One plan to one outcome; suites; determinism.
//!
//! The [`recorder`](self) sits between the world and everything that watches it: it numbers every event, feeds the
//! fingerprint, the view, the nemesis and the judge in one order, and keeps what the report will say. Wall clock, files
//! and signals stay outside.
//!
//! | file | what |
//! |---|---|
//! | `simulate.rs` | [`simulate`], [`simulate_and_explain`], [`RunOptions`]: runs a plan |
//! | `serve.rs` | [`serve`]: the same in real time, for clients from outside |
//! | `recorder.rs` | the observer that ties fingerprint, view, nemesis and judge together |
//! | `guide.rs` | [`Guide`]: decides in the middle of a run how it goes on |
//! | `detour.rs` | [`Detour`]: other randomness and fewer faults from a moment on |
//! | `judging.rs` | [`Judging`]: what a run needs of a judge, and what it gets back |
//! | `judge.rs` | [`KafkaJudge`]: the judge of the crate `checks`, as a run uses it |
//! | `producers.rs` | the producers' settings, as the checker needs them |
//! | `remains.rs` | what the logs hold when the run is over |
//! | `pace.rs` | whether the network is fast enough for the time-outs of the cluster |
//! | `tally.rs` | [`Tally`]: faults, panics, clients, in numbers |
//! | `outcome.rs` | [`Outcome`]: everything that a report is made of |
//! | `verdict.rs` | [`judge_run`]: what happened against what was expected; exit codes |
//! | `world_spec.rs` | the world of a plan |
//! | `cast.rs` | [`Cast`]: which program plays which host |
//! | `programs.rs` | Kafka nodes as programs |
//! | `determinism.rs` | [`determinism::check`]: two runs of one plan, and their first difference |
//! | `campaign.rs` | [`campaign`]: random seeds until one is red |
//! | `suite.rs` | [`suite::run`]: many plans on several workers, results in order |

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
