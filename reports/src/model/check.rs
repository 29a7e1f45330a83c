//! What the checkers found.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{CauseKind, Offset};

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Check {
    /// The check's stable name, as in `kafkasim list checks`.
    pub name: String,
    /// How much a violation weighs.
    pub level: CheckLevel,
    /// What it found.
    pub result: CheckResult,
    /// How many things violate it (records, elections, …). Complete, even when the witness shows a few.
    pub count: u64,
    /// How many things it looked at.
    pub examined: u64,
    /// How often its condition was evaluated. 0 is vacuous or not applicable, never held.
    pub evaluations: u64,
    /// How many anomalies a recorded cause explained, the harmless ones included.
    #[serde(default)]
    pub explained: u64,
    /// The causes that explained them.
    #[serde(default)]
    pub causes: Vec<CauseKind>,
    /// The comparisons that it had to leave out.
    #[serde(default)]
    pub skipped: Vec<Skipped>,
    /// One sentence about the result; null when there is nothing to say.
    pub summary: Option<String>,
    /// The evidence, when it is violated.
    pub witness: Option<Witness>,
}

/// Comparisons that a check left out for one reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Skipped {
    /// How many.
    pub count: u64,
    /// Why, as a clause.
    pub reason: String,
}

/// How much a violation weighs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CheckLevel {
    /// Decides the verdict.
    Error,
    /// Reported, decides nothing.
    Warn,
    /// A measurement.
    Info,
}

/// What a check found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CheckResult {
    /// It was evaluated and never failed.
    Held,
    /// It failed.
    Violated,
    /// The configuration or the workload does not promise it.
    NotApplicable,
    /// It applies, and was never exercised: it proves nothing.
    Vacuous,
    /// It found anomalies, and a recorded cause explains each of them.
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
    /// A few record keys concerned.
    pub keys_sample: Vec<String>,
    /// The events, oldest first.
    pub steps: Vec<Step>,
    /// The rule that is broken and its source, e.g. `KIP-101; KAFKA-4623`.
    pub spec: Option<String>,
    /// The event at which the violation became inevitable (state checks).
    pub first_bad_event: Option<u64>,
    /// The event at which a client could see it.
    pub final_bad_event: Option<u64>,
}

/// One event of a witness. Its event id is a moment: `replay --until EVENT` stops there.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Step {
    /// Event id.
    pub event: u64,
    /// When.
    pub t_us: u64,
    /// Where, e.g. `broker-0`.
    pub node: String,
    /// What happened, in Kafka's words.
    pub what: String,
    /// The offset concerned.
    pub offset: Option<Offset>,
    /// The leader epoch at that moment.
    pub leader_epoch: Option<i32>,
    /// The partition epoch at that moment.
    pub partition_epoch: Option<i32>,
    /// The node's high watermark at that moment.
    pub hw: Option<Offset>,
    /// The node's log end offset at that moment.
    pub leo: Option<Offset>,
}

impl Step {
    /// One of which no more is known than what happened.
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

/// What a client can see go wrong, whatever the configuration promises.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Anomaly {
    /// Acknowledged records are gone.
    #[default]
    Lost,
    /// Records are in the log twice.
    Doubled,
    /// Records of one producer, or of one key, stand or are read in another order than they were sent in.
    Reordered,
    /// Acknowledged records are in the log, and a group will never read them.
    Unread,
    /// An application was given records of transactions that were aborted.
    Aborted,
    /// Records are damaged on a disk where Kafka would not notice it, and would serve them.
    Damaged,
    /// The application was told that its records are not written, or that nobody knows.
    Failed,
}

impl Anomaly {
    /// All of them, the worst first.
    pub const ALL: [Anomaly; 7] = [
        Anomaly::Lost,
        Anomaly::Doubled,
        Anomaly::Reordered,
        Anomaly::Unread,
        Anomaly::Aborted,
        Anomaly::Damaged,
        Anomaly::Failed,
    ];

    /// As reports and `[expect] accept` call it.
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

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.word())
    }
}

/// An anomaly that the configuration allows: records that are gone, doubled, out of order. Reported, never silent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PermittedLoss {
    /// What happened to the records.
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
    /// The clause that allows it, e.g. `unclean.leader.election.enable=true`.
    pub reason: String,
    /// What would have prevented it, e.g. `enable.idempotence=true`; null when no setting does.
    #[serde(default)]
    pub prevented_by: Option<String>,
    /// The faults and events without which the records would still be there.
    pub responsible: Vec<Responsible>,
}

/// One cause of a permitted loss: a fault, or an event that followed from one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Responsible {
    /// The firing, as `id#n`; null when the cause is not a fault itself (an unclean election).
    pub fault: Option<String>,
    /// Event id.
    pub event: u64,
    /// When.
    pub t_us: u64,
    /// What happened, in Kafka's words.
    pub what: String,
}

/// A panic inside a node: a violation in itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Panic {
    /// The node that panicked.
    pub node: String,
    /// The event that it was handling.
    pub event: u64,
    /// When.
    pub t_us: u64,
    /// The message.
    pub message: String,
    /// `file:line` in the sources, relative to the workspace.
    pub location: Option<String>,
    /// Whether an `invariant!` of ours raised it, with what it knew; false is an internal error.
    pub asserted: bool,
}

impl Panic {
    /// The message with its place.
    pub fn text(&self) -> String {
        match &self.location {
            Some(location) => format!("{} ({location})", self.message),
            None => self.message.clone(),
        }
    }
}
