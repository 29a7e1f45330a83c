//! Collects findings with their witnesses and severity.

use std::collections::{BTreeMap, BTreeSet};

use reports::model::{AnomalyCount, HistoryAnomaly, HistoryStep, Severity};
use serde_json::Value;

use super::catalogue::{Anomaly, Source};
use super::model::{History, OperationOutcome};
use super::order::Access;

/// The maximum number of findings per anomaly and severity that are reported with the operations that
/// demonstrate them. All are counted.
const MAX_WITNESSES: u64 = 1_000;

/// One operation in the evidence that is reported for an anomaly.
#[derive(Debug, Clone)]
pub enum EvidenceStep {
    /// An operation sent or read a record.
    Access(Access),
    /// An operation, with a description of what it did.
    Described(usize, String),
}

/// A minimal set of operations that demonstrates an anomaly, and its details as JSON.
pub type Witness = (Vec<EvidenceStep>, Value);

/// Builds the evidence for an anomaly from the sends and reads that demonstrate it.
pub fn witness(accesses: impl IntoIterator<Item = Access>, detail: Value) -> Witness {
    (accesses.into_iter().map(EvidenceStep::Access).collect(), detail)
}

/// Returns `Tolerated` if the condition holds, and `Error` otherwise.
pub fn tolerated_if(is_tolerated: bool) -> Severity {
    if is_tolerated { Severity::Tolerated } else { Severity::Error }
}

/// Returns `Unsure` if the history lacks the information to decide, and `Error` otherwise.
pub fn unsure_if(is_incomplete: bool) -> Severity {
    if is_incomplete { Severity::Uncertain } else { Severity::Error }
}

/// The anomalies found so far in a history.
pub struct Findings<'a> {
    history: &'a History,
    counts: BTreeMap<(Severity, Anomaly), u64>,
    list: Vec<HistoryAnomaly>,
    /// The record outcomes (`lost`, `duplicated`, `reordered`) that the findings so far indicate for each
    /// partition.
    outcomes: BTreeSet<(usize, &'static str)>,
}

impl<'a> Findings<'a> {
    pub fn new(history: &'a History) -> Self {
        Findings { history, counts: BTreeMap::new(), list: Vec::new(), outcomes: BTreeSet::new() }
    }

    /// Records a finding with severity `Error`.
    pub fn error(&mut self, anomaly: Anomaly, key: usize, witness: impl FnOnce() -> Witness) {
        self.add(anomaly, Severity::Error, Some(key), witness);
    }

    /// Records a finding. Its severity is lowered if the user tolerates the anomaly or a config of its
    /// partition (`key`) permits it.
    pub fn add(
        &mut self,
        anomaly: Anomaly,
        severity: Severity,
        key: Option<usize>,
        witness: impl FnOnce() -> Witness,
    ) {
        let history = self.history;
        let excluded = if history.options.is_jepsen_compatible { Source::Kafkasim } else { Source::Elle };
        // Jepsen has no anomaly for a value that was never sent, but reporting the history as valid would be
        // wrong.
        if anomaly.source() == excluded && anomaly != Anomaly::PhantomRead {
            return;
        }
        let causes = anomaly.causes().iter().filter_map(|cause| Some((key?, *cause)));
        if !is_consumer_anomaly(anomaly) {
            self.outcomes.extend(causes.clone());
        }
        let setting = causes
            .filter(|outcome| self.outcomes.contains(outcome))
            .find_map(|(key, cause)| history.keys[key].permits.get(cause));
        let key = key.map(|key| &history.keys[key]);
        let severity = if history.options.tolerated.contains(&anomaly) {
            severity.max(Severity::Tolerated)
        } else {
            match severity {
                Severity::Error if setting.is_some() && !history.options.is_jepsen_compatible => {
                    Severity::Permitted
                }
                other => other,
            }
        };
        let count = self.counts.entry((severity, anomaly)).or_default();
        *count += 1;
        if *count > MAX_WITNESSES {
            return;
        }
        let (steps, detail) = witness();
        let (mut ops, witness): (Vec<i64>, _) = steps.into_iter().map(|step| self.step(step)).unzip();
        ops.dedup();
        let last = history.events.last().map_or(0, |event| event.index);
        let min_prefix = if is_absence(anomaly) { last } else { ops.iter().copied().max().unwrap_or(last) };
        self.list.push(HistoryAnomaly {
            anomaly: anomaly.name().to_owned(),
            key: key.map(|key| key.name.clone()),
            severity,
            permitted_by: if severity == Severity::Permitted { setting.cloned() } else { None },
            ops,
            detail,
            min_prefix,
            witness,
        });
    }

    fn step(&self, step: EvidenceStep) -> (i64, HistoryStep) {
        let history = self.history;
        let (op, what) = match step {
            EvidenceStep::Access(Access { op, seen, is_read }) => {
                (op, format!("{} {}", if is_read { "read" } else { "produced" }, history.describe(seen)))
            }
            EvidenceStep::Described(op, description) => (op, description),
        };
        let op = &history.ops[op];
        let event = history.events[op.last_event()];
        let outcome = match op.outcome {
            OperationOutcome::Ok => "ok",
            OperationOutcome::Fail => "fail",
            OperationOutcome::Info => "info",
        };
        let line = event.line as u64;
        let process = history.text(op.process);
        (event.index, HistoryStep { line, process, outcome: outcome.to_owned(), description: what })
    }

    /// Returns the count of each anomaly and the findings that have evidence, both in report order.
    pub fn finish(mut self) -> (Vec<AnomalyCount>, Vec<HistoryAnomaly>) {
        self.list.sort_by(|a, b| (&a.anomaly, &a.ops).cmp(&(&b.anomaly, &b.ops)));
        let counts = self.counts.into_iter().map(|((severity, anomaly), count)| AnomalyCount {
            anomaly: anomaly.name().to_owned(),
            severity,
            count,
            description: anomaly.meaning().to_owned(),
        });
        (counts.collect(), self.list)
    }
}

/// Returns whether the anomaly is attributed to the consumer, unless the key is known to have lost or
/// duplicated records.
fn is_consumer_anomaly(anomaly: Anomaly) -> bool {
    use Anomaly::*;
    matches!(anomaly, PollSkip | IntPollSkip | NonmonotonicPoll | IntNonmonotonicPoll)
}

/// Returns whether the anomaly asserts that something never happened, so that only the whole history can show
/// it.
fn is_absence(anomaly: Anomaly) -> bool {
    use Anomaly::*;
    matches!(anomaly, LostWrite | Unseen | TornTransaction | PhantomRead | MisroutedRead | ValueCorruption)
}
