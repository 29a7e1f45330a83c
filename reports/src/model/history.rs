//! What clients were told, judged: `kafkasim.history-report/1`.

use serde::{Deserialize, Serialize};

use super::Verdict;

/// What `kafkasim check` and `kafkasim drive` found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HistoryReport {
    /// Always `kafkasim.history-report/1`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.history-report/1")))]
    pub schema: String,
    /// The file that was judged.
    pub history: String,
    /// Of the whole history.
    pub verdict: Verdict,
    /// Invocations and completions.
    pub events: u64,
    /// Records that were sent.
    pub sends: u64,
    /// Those of them of which nobody knows whether they were written.
    pub unknown_sends: u64,
    /// Records that were delivered, each as often as it was.
    pub reads: u64,
    /// Lines that tell of a fault or of its end.
    pub faults: u64,
    /// Why the history proves less than it should, one sentence each.
    pub unsure: Vec<String>,
    /// How much of what was found, the worst first.
    pub counts: Vec<AnomalyCount>,
    /// The first 1,000 of each row of `counts`, by name and operations.
    pub anomalies: Vec<HistoryAnomaly>,
}

/// What an anomaly means for the verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// It must not happen.
    Error,
    /// A setting that the history names allows it.
    Permitted,
    /// It may come of the history's being incomplete.
    Unsure,
    /// There was nothing to judge.
    Vacuous,
    /// Kafka does not promise otherwise, or the user accepts it.
    Tolerated,
    /// Worth knowing.
    Info,
}

/// All findings of one name and severity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AnomalyCount {
    /// Its stable name; Jepsen's, where Jepsen has one.
    pub anomaly: String,
    /// What it means for the verdict.
    pub severity: Severity,
    /// How many.
    pub count: u64,
    /// What the name means.
    pub meaning: String,
}

/// One finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HistoryAnomaly {
    /// Its stable name.
    pub anomaly: String,
    /// The partition; null for a cycle.
    pub key: Option<String>,
    /// What it means for the verdict.
    pub severity: Severity,
    /// The setting that allows it.
    pub permitted_by: Option<String>,
    /// The operations that show it, each by the index of its last event.
    pub ops: Vec<i64>,
    /// Values and offsets as the history writes them, under Jepsen's names.
    pub detail: serde_json::Value,
    /// Index of the last event that the witness needs. That something never came takes the whole history.
    pub min_prefix: i64,
    /// What these operations did that matters here.
    pub witness: Vec<HistoryStep>,
}

/// One operation of a witness.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HistoryStep {
    /// Of its last event in the file, from 1.
    pub line: u64,
    /// The client.
    pub process: String,
    /// `ok`, `fail` or `info`.
    pub outcome: String,
    /// In words.
    pub what: String,
}
