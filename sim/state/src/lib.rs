//! The state of a cluster and its clients, derived from the plan and the events of a run.
//!
//! This crate records what happened. It decides nothing: the crate `checks` compares the state with Kafka's
//! guarantees.
//!
//! | module | contents |
//! |---|---|
//! | [`cluster`] | hosts, brokers and controllers; the model and the run state each own an instance |
//! | [`run_state`] | what faults and phases wait for: offsets and counts, without the contents of any log |
//! | `model/` | [`Model`]: hosts, faults, logs and clients; [`ModelStep`]: the effect of one event on them |
//! | `config.rs`, `stream_spec.rs` | [`CheckerConfig`]: the settings, which come from the plan |
//! | `firings.rs` | [`Firings`]: the faults that have fired, and their ends |
//! | [`ledger`] | the outcome of every record, and what each reader has processed |
//! | `end_of_run.rs` | [`EndOfRun`]: how the run ended, and the final logs |
//! | `unsettled.rs` | [`Unsettled`]: what keeps a run from settling |
//! | `partitions.rs` | queries on the committed state of a partition |
//! | [`commit_times`] | when each record was committed |
//! | `coverage.rs` | [`Coverage`]: counters for `reach` |
//! | [`dense_map`] | a map from offsets to records, at eight bytes per entry |
//! | `pull_tracker.rs` | [`PullTracker`]: what the client of pull queries has received |
//! | [`ranges`] | sets and maps of offsets, stored as ranges |

pub mod cluster;
pub mod commit_times;
mod config;
mod coverage;
pub mod dense_map;
mod end_of_run;
mod firings;
pub mod ledger;
mod model;
mod partitions;
mod pull_tracker;
pub mod ranges;
pub mod run_state;
mod stream_spec;
mod traffic;
mod unsettled;

pub use config::{
    CheckerConfig, ConsumerSpec, GroupSpec, GroupSpecs, NotIdempotent, ProcessingSpec, ProducerSpec,
    SendLimits, TransformSpec,
};
pub use coverage::Coverage;
pub use end_of_run::{EndOfRun, FinalDisks, FinalLog, FinalLogs, FinalRecord, SettleEnd, StoredLog};
pub use firings::{Firing, Firings};
pub use model::sites::{FinalCluster, SiteModel};
pub use model::*;
pub use partitions::{candidates, effective_min_isr, node_ids, partition_name};
pub use pull_tracker::PullTracker;
pub use stream_spec::{StreamContents, StreamSpec};
pub use traffic::Traffic;
pub use unsettled::Unsettled;
