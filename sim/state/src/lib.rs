//! The state of a cluster and its clients, derived from the plan and the events of a run.
//!
//! This crate records what happened. It decides nothing: the crate `checks` compares the state with Kafka's
//! guarantees.
//!
//! | module | contents |
//! |---|---|
//! | [`cluster`] | hosts, brokers and controllers; the model and the run state each own an instance |
//! | [`run_state`] | what faults and phases wait for: offsets and counts, without the contents of any log |
//! | `model/` | [`Model`]: hosts, faults, logs and clients; [`Step`]: the effect of one event on them |
//! | `config.rs`, `stream_spec.rs`, [`outline`] | [`CheckerConfig`]: the settings, which come from the plan |
//! | `firings.rs` | [`Firings`]: the faults that have fired, and their ends |
//! | [`ledger`] | the outcome of every record, and what each reader has processed |
//! | `end_of_run.rs` | [`EndOfRun`]: how the run ended, and the final logs |
//! | [`ranges`] | sets and maps of offsets, stored as ranges |

pub mod cluster;
mod config;
mod end_of_run;
mod firings;
pub mod ledger;
mod model;
pub mod outline;
pub mod ranges;
pub mod run_state;
mod stream_spec;

pub use config::{
    CheckerConfig, ConsumerSpec, GroupSpec, NotIdempotent, PoisonSpec, ProducerSpec, SendLimits,
};
pub use end_of_run::{EndOfRun, FinalLog, FinalLogs, FinalRecord};
pub use firings::{Firing, Firings};
pub use model::sites::{FinalCluster, SiteModel};
pub use model::*;
pub use outline::PlanOutline;
pub use stream_spec::{StreamContents, StreamSpec};
