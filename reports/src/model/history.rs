//! The result of checking a client history: `kafkasim.history-report/3`.

use serde::{Deserialize, Serialize};

use super::Verdict;

/// The result of `kafkasim check` or `kafkasim drive`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HistoryReport {
    /// Always `kafkasim.history-report/3`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.history-report/3")))]
    pub schema: String,
    /// The history file that was checked.
    pub history: String,
    /// The verdict for the whole history.
    pub verdict: Verdict,
    /// The number of history entries that start or complete a client operation.
    pub events: u64,
    /// The number of records sent.
    pub sends: u64,
    /// The number of sends with an unknown outcome.
    pub unknown_sends: u64,
    /// The number of records delivered to consumers, counting each redelivery.
    pub reads: u64,
    /// The number of lines that record the start or end of a fault.
    pub faults: u64,
    /// The number of lines that were ignored, because their kind is unknown or their operation does not concern records.
    #[serde(default)]
    pub ignored_lines: u64,
    /// The reasons why the verdict is uncertain, one sentence each.
    pub uncertainties: Vec<String>,
    /// The number of anomalies of each name and severity, most severe first.
    pub counts: Vec<AnomalyCount>,
    /// The first 1,000 anomalies of each row of `counts`, sorted by name and operations.
    pub anomalies: Vec<HistoryAnomaly>,
}

/// The effect of an anomaly on the verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// The anomaly is a violation.
    Error,
    /// A setting declared in the history permits the anomaly.
    Permitted,
    /// The anomaly may be an artefact of an incomplete history.
    Uncertain,
    /// The history has nothing to check.
    Vacuous,
    /// Kafka does not guarantee the absence of the anomaly, or the user accepts it.
    Tolerated,
    /// The finding is informational.
    Info,
}

/// The number of anomalies with one name and severity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AnomalyCount {
    /// The stable name of the anomaly, which is Jepsen's name if it has one.
    pub anomaly: String,
    /// The effect of these anomalies on the verdict.
    pub severity: Severity,
    /// The number of occurrences.
    pub count: u64,
    /// A description of the anomaly.
    pub description: String,
}

/// One anomaly found in a history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HistoryAnomaly {
    /// The stable name of the anomaly.
    pub anomaly: String,
    /// The affected partition; null for a dependency cycle between transactions.
    pub key: Option<String>,
    /// The effect of the anomaly on the verdict.
    pub severity: Severity,
    /// The setting that permits the anomaly.
    pub permitted_by: Option<String>,
    /// The operations that show the anomaly, each as the index of its last event.
    pub ops: Vec<i64>,
    /// The values and offsets involved, as written in the history, under Jepsen's field names.
    pub detail: serde_json::Value,
    /// The index of the last history entry that is needed to show the anomaly. Showing that something never
    /// happened needs the whole history.
    pub min_prefix: i64,
    /// The client operations that show the anomaly, reduced to their relevant parts.
    pub witness: Vec<HistoryStep>,
}

/// One client operation in the evidence for an anomaly.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HistoryStep {
    /// The line number of the operation's last event, starting at 1.
    pub line: u64,
    /// The client that performed the operation.
    pub process: String,
    /// The outcome of the operation: `ok`, `fail` or `info` (unknown).
    pub outcome: String,
    /// A description of the operation.
    pub description: String,
}
