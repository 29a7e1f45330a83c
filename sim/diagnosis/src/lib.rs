//! Explains a checked run: why clients waited, which events led to a finding, and what to change.
//!
//! Nothing here affects a verdict. The [`Diagnoser`] only reads the checker's state during the run, and adds to its
//! results once all checks have finished.
//!
//! | module | contents |
//! |---|---|
//! | `diagnoser.rs` | [`Diagnoser`], [`Diagnosis`] |
//! | `waits/` | the reasons why readers make no progress |
//! | `notices/` | effects that are neither anomalies nor outages |
//! | `measure/` | the measurements that only reports need |
//! | `remedy.rs`, `suggestion.rs` | [`Remedy`], [`Suggestion`]: advice as typed values |
//! | `remedies/` | chooses the remedy for each anomaly, outage and exit |
//! | `witness/` | [`explain`]: selects the few events that are needed to understand a finding |

mod diagnoser;
mod measure;
mod notices;
mod remedies;
mod remedy;
mod suggestion;
#[cfg(test)]
mod tests;
mod waits;
mod witness;

pub use diagnoser::{Diagnoser, Diagnosis};
pub use remedies::exits::ExitRemedy;
pub use remedy::{Change, OutageRemedy, Remedy, describe as describe_changes};
pub use suggestion::{Suggestion, Symptom};
pub use witness::{ExplainQuery, Explanation, evidence, explain, record_name};
