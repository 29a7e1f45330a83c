//! The results of the checks: violations with their witnesses, anomalies and panics.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{CauseKind, Offset};

/// The location of an anomaly of the metadata in ZooKeeper, in place of a partition.
pub const ZNODES: &str = "znodes of ZooKeeper";

/// The location of the breakdown of a migration to KRaft, in place of a partition.
pub const MIGRATION: &str = "migration to KRaft";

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
    /// The total number of violations (records, elections and so on), including those that `witness` omits.
    pub count: u64,
    /// The number of items, such as records or elections, that the check examined.
    pub examined: u64,
    /// How often the check's condition was evaluated. If 0, the result is vacuous or not applicable, never
    /// held.
    pub evaluations: u64,
    /// The number of anomalies, harmless ones included, that a documented behaviour of Kafka explains, such
    /// as an unclean leader election.
    #[serde(default)]
    pub explained: u64,
    /// The documented behaviours of Kafka that explain the anomalies that this check found.
    #[serde(default)]
    pub causes: Vec<CauseKind>,
    /// The cases that the check could not verify, counted by reason.
    #[serde(default)]
    pub skipped: Vec<Skipped>,
    /// A one-sentence summary of the result; null if there is nothing to report.
    pub summary: Option<String>,
    /// With the clients of `serve`: the summaries of up to 15 further violations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub further_violations: Vec<String>,
    /// The evidence for the first violation; null if the check is not violated.
    pub witness: Option<Witness>,
}

/// The cases, such as records or offsets, that a check could not verify for one reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Skipped {
    /// The number of cases that the check could not verify.
    pub count: u64,
    /// The reason why the check could not verify these cases.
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
    /// The check found what violates no invariant, such as a loss with `acks=1`, a stall or an exit.
    Harm,
    /// An event took something out of Kafka's guarantees, or a time bound never ran out. `summary` says which.
    NotChecked,
}

impl fmt::Display for CheckResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            CheckResult::Held => "held",
            CheckResult::Violated => "violated",
            CheckResult::NotApplicable => "not-applicable",
            CheckResult::Vacuous => "vacuous",
            CheckResult::Harm => "harm",
            CheckResult::NotChecked => "not-checked",
        })
    }
}

/// The minimal evidence for a violation: only the events that the check needs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Witness {
    /// The partition on which the check was violated, as `topic/index`.
    pub partition: Option<String>,
    /// The first and the last affected offset, inclusive.
    pub offsets: Option<[Offset; 2]>,
    /// A sample of the affected record keys.
    pub keys_sample: Vec<String>,
    /// The events that show the violation, oldest first.
    pub steps: Vec<Step>,
    /// The source of the violated rule, e.g. `KIP-101; KAFKA-4623`.
    pub spec: Option<String>,
    /// The id of the event at which the violation became inevitable, for checks of the nodes' internal state.
    pub first_bad_event: Option<u64>,
    /// The id of the event at which a client could observe the violation.
    pub final_bad_event: Option<u64>,
}

/// One event of a run, as listed in the evidence for a violation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Step {
    /// The event's sequence number in the run, as `replay --until` takes it.
    pub event: u64,
    /// The simulated time of the event, in microseconds.
    pub t_us: u64,
    /// The node on which the event happened, e.g. `broker-0`.
    pub node: String,
    /// A description of the event.
    pub description: String,
    /// The log offset that the event is about, if any.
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
    pub fn new(event: u64, t_us: u64, node: &str, description: &str) -> Step {
        let node = node.to_owned();
        let description = description.to_owned();
        Step {
            event,
            t_us,
            node,
            description,
            offset: None,
            leader_epoch: None,
            partition_epoch: None,
            hw: None,
            leo: None,
        }
    }
}

/// A kind of anomaly that a client can observe.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Anomaly {
    /// Acknowledged records are lost.
    #[default]
    Lost,
    /// Records are duplicated in the log.
    Duplicated,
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
    /// A partition, the metadata quorum or a process never recovers. The count is of those, not of records.
    Unavailable,
    /// Committed records are missing on a running follower that does not catch up.
    Unreplicated,
}

impl Anomaly {
    /// All kinds of anomaly, most severe first.
    pub const ALL: [Anomaly; 9] = [
        Anomaly::Lost,
        Anomaly::Duplicated,
        Anomaly::Reordered,
        Anomaly::Unread,
        Anomaly::Aborted,
        Anomaly::Damaged,
        Anomaly::Failed,
        Anomaly::Unavailable,
        Anomaly::Unreplicated,
    ];

    /// Returns whether it harms records. An outage or a lagging follower alone is only a warning.
    pub fn is_harm(self) -> bool {
        !matches!(self, Anomaly::Unavailable | Anomaly::Unreplicated)
    }

    /// Returns the name used in JSON and in a parsed `[expect] accept` list.
    pub fn name(self) -> &'static str {
        match self {
            Anomaly::Lost => "lost",
            Anomaly::Duplicated => "duplicated",
            Anomaly::Reordered => "reordered",
            Anomaly::Unread => "unread",
            Anomaly::Aborted => "aborted",
            Anomaly::Damaged => "damaged",
            Anomaly::Failed => "failed",
            Anomaly::Unavailable => "unavailable",
            Anomaly::Unreplicated => "unreplicated",
        }
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// An anomaly that violates no invariant, such as lost, duplicated or reordered records.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ReportedAnomaly {
    /// The kind of anomaly.
    #[serde(default)]
    pub anomaly: Anomaly,
    /// The documented behaviour of Kafka that explains the anomaly.
    #[serde(default)]
    pub cause: Option<CauseKind>,
    /// The partition, as `topic/index`. An anomaly of something else has a topic, `group ID`,
    /// `znodes of ZooKeeper` or `migration to KRaft` here.
    pub partition: String,
    /// The first and the last affected offset, inclusive.
    pub offsets: [Offset; 2],
    /// The number of affected records.
    pub count: u64,
    /// The setting or condition that explains the anomaly, e.g. `unclean.leader.election.enable=true`.
    pub reason: String,
    /// For failed sends and unavailable partitions, the root cause of the outage, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage: Option<super::WaitReason>,
    /// The kind of its effect, if that is more exact than `anomaly`. Omitted otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effect: Option<super::EffectKind>,
    /// Whether MirrorMaker wrote the records, as copies or as its own state. They count as internal records. A record
    /// that stays without a copy has an entry of its own, under its source partition.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_written_by_mirror: bool,
    /// The faults and events that led to the anomaly.
    pub responsible: Vec<ResponsibleEvent>,
}

/// An event that led to an anomaly: a fault, or a consequence such as an unclean election.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ResponsibleEvent {
    /// The fault's id and occurrence, e.g. `crash#1`; null if the event is not itself a fault.
    pub fault: Option<String>,
    /// The event's sequence number in the run, as `replay --until` takes it.
    pub event: u64,
    /// The simulated time of the event, in microseconds.
    pub t_us: u64,
    /// A description of the event.
    pub description: String,
    /// The node or partition with which `description` begins, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The description without `subject`.
    pub action: String,
}

impl ResponsibleEvent {
    /// Creates an event whose description is `subject: action`, or only the action.
    pub fn new(fault: Option<String>, event: u64, t_us: u64, subject: Option<String>, action: &str) -> Self {
        let description =
            subject.as_ref().map_or_else(|| action.to_owned(), |subject| format!("{subject}: {action}"));
        ResponsibleEvent { fault, event, t_us, description, subject, action: action.to_owned() }
    }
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
    /// Whether a failed `invariant!` or an `[[application]]` raised the panic. Any other panic is an internal error.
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
