//! The documents that kafkasim writes, field by field.
//!
//! The types define the format: fields appear in the order in which they are declared, maps are sorted,
//! numbers are integers with the unit last (`_us` is simulated microseconds since the start of the run), and
//! what may exceed 2^53 (seeds, offsets) is a decimal string. An absent value is written as `null`, never
//! omitted; a reader ignores fields that it does not know. Within a major version fields are only added, and
//! each added field is an `Option` or has a serde default, so that older reports still parse.
//!
//! | file | type | document or part |
//! |---|---|---|
//! | `run.rs` | [`Report`] | `kafkasim.report/1`, one per run |
//! | `suite.rs` | [`SuiteReport`] | `kafkasim.suite/1`, one per suite |
//! | `sweep.rs` | [`SweepReport`] | `kafkasim.sweep/1` |
//! | `run_meta.rs` | [`RunMeta`] | `kafkasim.run-meta/1`: machine-dependent data |
//! | `bench.rs` | [`BenchReport`] | `kafkasim.bench/1` |
//! | `certificate.rs` | [`Certificate`] | `kafkasim.certificate/1` |
//! | `explanation.rs` | [`Explanation`] | `kafkasim.explanation/1` |
//! | `diff.rs` | [`RunDiff`] | `kafkasim.diff/1` |
//! | `history.rs` | [`HistoryReport`] | `kafkasim.history-report/1` |
//! | `museum.rs` | [`MuseumReport`] | `kafkasim.museum/1` |
//! | `verdict.rs` | [`Verdict`], [`Outcome`], [`EndReason`] | the result of a run |
//! | `identity.rs` | [`Tool`], [`Scenario`], [`Reproduce`], [`Fingerprint`] | what was run, and how to reproduce it |
//! | `fault.rs` | [`Fault`], [`UnfiredFault`], [`Reach`] | injected and unfired faults, and goals |
//! | `cause.rs` | [`CauseKind`] | what can explain an anomaly |
//! | `check.rs` | [`Check`], [`Witness`], [`Anomaly`], [`PermittedLoss`] | the results of the checks |
//! | `promise.rs` | [`Promise`] | the guarantees of the configuration |
//! | `cluster.rs` | [`Failover`], [`Availability`], [`IsrChange`], [`Elections`] | cluster events and availability |
//! | `failover_summary.rs` | [`FailoverSummary`], [`SeedFailovers`] | failover statistics for one run and for many seeds |
//! | `traffic.rs` | [`Clients`], [`Group`], [`Coverage`], [`Config`] | client statistics and coverage |
//! | `stream.rs` | [`Stream`] | task migrations and query results |
//! | `coherence.rs` | [`Report::contradictions`] | consistency checks for a report |
//! | `number.rs` | [`Seed`], [`Offset`] | integers that are strings in JSON |

mod bench;
mod cause;
mod certificate;
mod check;
mod cluster;
mod coherence;
mod diff;
mod explanation;
mod failover_summary;
mod fault;
mod history;
mod identity;
mod museum;
mod number;
mod promise;
mod run;
mod run_meta;
mod stream;
mod suite;
mod sweep;
mod traffic;
mod verdict;

pub use bench::{Bar, BenchReport, Figure, Limit};
pub use cause::CauseKind;
pub use certificate::{Certificate, CertificateLine};
pub use check::{
    Anomaly, Check, CheckLevel, CheckResult, Panic, PermittedLoss, Responsible, Skipped, Step, Witness,
};
pub use cluster::{Availability, ControllerElection, Elections, Failover, IsrChange, Window};
pub use diff::{Difference, RunDiff};
pub use explanation::{CurvePoint, Effect, Explanation, Turn, WhatIf};
pub use failover_summary::{FailoverSummary, RunFailovers, SeedFailovers};
pub use fault::{Fault, Reach, UnfiredFault, UnfiredReason};
pub use history::{AnomalyCount, HistoryAnomaly, HistoryReport, HistoryStep, Severity};
pub use identity::{Checkpoint, Expected, Fingerprint, Phase, Reproduce, Scenario, TimeSpan, Tool};
pub use museum::{Explored, MuseumPiece, MuseumReport};
pub use number::{Offset, ParseNumberError, Seed};
pub use promise::{FailureMode, Promise};
pub use run::Report;
pub use run_meta::{Host, RunMeta};
pub use stream::{Answer, Stream, Takeover};
pub use suite::{Complaint, ItemKind, Shard, SuiteCounts, SuiteItem, SuiteReport, scenario_key};
pub use sweep::{Axis, Cell, CellState, Measure, Spread, Statistic, SweepReport, Unit};
pub use traffic::{Clients, Config, Coverage, Group, Lag};
pub use verdict::{EndReason, Outcome, Verdict};
