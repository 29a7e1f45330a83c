//! The results of the checks: violations with their witnesses, permitted anomalies and panics.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{CauseKind, Offset};

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Check {
    /// The check's stable name, as in `kafkasim list checks`.
    pub name: String,
    /// Whether a violation of this check affects the verdict.
    pub level: CheckLevel,
    /// The result of the check.
    pub result: CheckResult,
    /// The total number of violations (records, elections and so on), even if the witness shows only a few.
    pub count: u64,
    /// The number of items, such as records or elections, that the check examined.
    pub examined: u64,
    /// How often the check's condition was evaluated. If 0, the result is vacuous or not applicable, never
    /// held.
    pub evaluations: u64,
    /// How many anomalies a recorded cause explained, the harmless ones included.
    #[serde(default)]
    pub explained: u64,
    /// The causes that explained those anomalies.
    #[serde(default)]
    pub causes: Vec<CauseKind>,
    /// The comparisons that the check had to skip.
    #[serde(default)]
    pub skipped: Vec<Skipped>,
    /// A one-sentence summary of the result; null if there is nothing to report.
    pub summary: Option<String>,
    /// The evidence for the first violation; null if the check is not violated.
    pub witness: Option<Witness>,
}

/// Comparisons that a check skipped for one reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Skipped {
    /// The number of skipped comparisons.
    pub count: u64,
    /// The reason for skipping them, as a clause.
    pub reason: String,
}

/// The effect that a violation of a check has on the verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CheckLevel {
    /// A violation fails the run.
    Error,
    /// A violation is reported but does not affect the verdict.
    Warn,
    /// The check is only a measurement.
    Info,
}

/// The result of one check in one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CheckResult {
    /// The check was evaluated and never failed.
    Held,
    /// The check failed.
    Violated,
    /// The configuration or the workload does not guarantee the property.
    NotApplicable,
    /// The check applies but was never evaluated, so it proves nothing.
    Vacuous,
    /// The check found anomalies, and a recorded cause explains each of them.
    PermittedLoss,
}

impl fmt::Display for CheckResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            CheckResult::Held => "held",
            CheckResult::Violated => "violated",
            CheckResult::NotApplicable => "not-applicable",
            CheckResult::Vacuous => "vacuous",
            CheckResult::PermittedLoss => "permitted-loss",
        })
    }
}

/// The minimal evidence for a violation: only the events that the check needs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Witness {
    /// The partition concerned, as `topic/index`.
    pub partition: Option<String>,
    /// First and last offset concerned.
    pub offsets: Option<[Offset; 2]>,
    /// A sample of the affected record keys.
    pub keys_sample: Vec<String>,
    /// The events, oldest first.
    pub steps: Vec<Step>,
    /// The source of the violated rule, e.g. `KIP-101; KAFKA-4623`.
    pub spec: Option<String>,
    /// The event at which the violation became inevitable (state checks).
    pub first_bad_event: Option<u64>,
    /// The event at which a client could observe the violation.
    pub final_bad_event: Option<u64>,
}

/// One event of a witness. `replay --until EVENT` stops at its event id.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Step {
    /// Event id.
    pub event: u64,
    /// The simulated time of the event, in microseconds.
    pub t_us: u64,
    /// The node on which the event happened, e.g. `broker-0`.
    pub node: String,
    /// A description of the event.
    pub what: String,
    /// The offset concerned.
    pub offset: Option<Offset>,
    /// The leader epoch at the time of the event.
    pub leader_epoch: Option<i32>,
    /// The partition epoch at the time of the event.
    pub partition_epoch: Option<i32>,
    /// The node's high watermark at the time of the event.
    pub hw: Option<Offset>,
    /// The node's log end offset at the time of the event.
    pub leo: Option<Offset>,
}

impl Step {
    /// Creates a step without offsets or epochs.
    pub fn new(event: u64, t_us: u64, node: &str, what: &str) -> Step {
        let (node, what) = (node.to_owned(), what.to_owned());
        Step {
            event,
            t_us,
            node,
            what,
            offset: None,
            leader_epoch: None,
            partition_epoch: None,
            hw: None,
            leo: None,
        }
    }
}

/// A kind of anomaly that a client can observe, whether or not the configuration permits it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Anomaly {
    /// Acknowledged records are lost.
    #[default]
    Lost,
    /// Records are duplicated in the log.
    Doubled,
    /// Records of one producer or one key are stored or consumed in a different order than they were sent.
    Reordered,
    /// Acknowledged records are in the log, but a group will never consume them.
    Unread,
    /// An application consumed records of aborted transactions.
    Aborted,
    /// Records are corrupted on disk where Kafka would not detect it, and would serve them.
    Damaged,
    /// Sends failed or ended with an unknown outcome.
    Failed,
}

impl Anomaly {
    /// All kinds of anomaly, most severe first.
    pub const ALL: [Anomaly; 7] = [
        Anomaly::Lost,
        Anomaly::Doubled,
        Anomaly::Reordered,
        Anomaly::Unread,
        Anomaly::Aborted,
        Anomaly::Damaged,
        Anomaly::Failed,
    ];

    /// Returns the name used in JSON and in a parsed `[expect] accept` list.
    pub fn word(self) -> &'static str {
        match self {
            Anomaly::Lost => "lost",
            Anomaly::Doubled => "doubled",
            Anomaly::Reordered => "reordered",
            Anomaly::Unread => "unread",
            Anomaly::Aborted => "aborted",
            Anomaly::Damaged => "damaged",
            Anomaly::Failed => "failed",
        }
    }
}

/// Formats the name shown to users. It differs from the JSON value only for `Doubled`, which is `duplicated`.
impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(if *self == Anomaly::Doubled { "duplicated" } else { self.word() })
    }
}

/// An anomaly that the configuration permits, such as lost, duplicated or reordered records.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PermittedLoss {
    /// The kind of anomaly.
    #[serde(default)]
    pub anomaly: Anomaly,
    /// The cause that explains it; null in reports of older versions.
    #[serde(default)]
    pub cause: Option<CauseKind>,
    /// The partition, as `topic/index`.
    pub partition: String,
    /// First and last offset concerned.
    pub offsets: [Offset; 2],
    /// Number of records concerned.
    pub count: u64,
    /// The setting or condition that permits the anomaly, e.g. `unclean.leader.election.enable=true`.
    pub reason: String,
    /// The setting that would have prevented the anomaly, e.g. `enable.idempotence=true`; null if none would.
    #[serde(default)]
    pub prevented_by: Option<String>,
    /// The faults and events that led to the anomaly.
    pub responsible: Vec<Responsible>,
}

/// One cause of a permitted loss: a fault, or an event that followed from one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Responsible {
    /// The fault injection, as `id#n`; null if the event is not itself a fault, e.g. an unclean election.
    pub fault: Option<String>,
    /// Event id.
    pub event: u64,
    /// The simulated time of the event, in microseconds.
    pub t_us: u64,
    /// A description of the event.
    pub what: String,
}

/// A panic inside a node, which counts as a violation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Panic {
    /// The node that panicked.
    pub node: String,
    /// The id of the event that the node was handling.
    pub event: u64,
    /// The simulated time of the panic, in microseconds.
    pub t_us: u64,
    /// The panic message.
    pub message: String,
    /// `file:line` in the sources, relative to the workspace.
    pub location: Option<String>,
    /// Whether a failed `invariant!` raised the panic. Any other panic is an internal error.
    pub asserted: bool,
}

impl Panic {
    /// Returns the message with its source location, if known.
    pub fn text(&self) -> String {
        match &self.location {
            Some(location) => format!("{} ({location})", self.message),
            None => self.message.clone(),
        }
    }
}
