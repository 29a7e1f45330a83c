//! Witnesses, and how much each finding weighs.

use std::collections::{BTreeMap, BTreeSet};

use reports::model::{AnomalyCount, HistoryAnomaly, HistoryStep, Severity};
use serde_json::Value;

use super::catalogue::{Anomaly, Source};
use super::model::{History, Outcome};
use super::order::Told;

/// So many of one name and severity get a witness; all are counted.
const WITNESSED: u64 = 1_000;

/// One line of a witness.
#[derive(Debug, Clone)]
pub enum Step {
    /// An operation sent or read a record.
    Told(Told),
    /// An operation did what these words say.
    Words(usize, String),
}

/// The fewest operations that show an anomaly, and its details.
pub type Witness = (Vec<Step>, Value);

/// A witness of sends and reads alone.
pub fn witness(told: impl IntoIterator<Item = Told>, detail: Value) -> Witness {
    (told.into_iter().map(Step::Told).collect(), detail)
}

/// An error, unless there is an excuse.
pub fn tolerated_if(is_excused: bool) -> Severity {
    if is_excused { Severity::Tolerated } else { Severity::Error }
}

/// An error, unless the history lacks what would tell.
pub fn unsure_if(is_incomplete: bool) -> Severity {
    if is_incomplete { Severity::Unsure } else { Severity::Error }
}

/// What was found so far.
pub struct Findings<'a> {
    history: &'a History,
    counts: BTreeMap<(Severity, Anomaly), u64>,
    list: Vec<HistoryAnomaly>,
    /// Keys, with what may have happened to their records by what was found so far: `lost`, `doubled`, `reordered`.
    shown: BTreeSet<(usize, &'static str)>,
}

impl<'a> Findings<'a> {
    pub fn new(history: &'a History) -> Self {
        Findings { history, counts: BTreeMap::new(), list: Vec::new(), shown: BTreeSet::new() }
    }

    /// Something that has no excuse of its own.
    pub fn error(&mut self, anomaly: Anomaly, key: usize, witness: impl FnOnce() -> Witness) {
        self.add(anomaly, Severity::Error, Some(key), witness);
    }

    /// Counts a finding. The user's word and the settings of its key may make it weigh less.
    pub fn add(
        &mut self,
        anomaly: Anomaly,
        severity: Severity,
        key: Option<usize>,
        witness: impl FnOnce() -> Witness,
    ) {
        let history = self.history;
        let left_out = if history.options.is_jepsen_compatible { Source::Ours } else { Source::Elle };
        // Jepsen has no verdict on a value that nobody sent, and "valid" would be a false one.
        if anomaly.source() == left_out && anomaly != Anomaly::PhantomRead {
            return;
        }
        let causes = anomaly.causes().iter().filter_map(|cause| Some((key?, *cause)));
        if !is_of_a_reader(anomaly) {
            self.shown.extend(causes.clone());
        }
        let setting = causes
            .filter(|one| self.shown.contains(one))
            .find_map(|(key, cause)| history.keys[key].permits.get(cause));
        let key = key.map(|key| &history.keys[key]);
        let severity = match severity {
            _ if history.options.tolerated.contains(&anomaly) => severity.max(Severity::Tolerated),
            Severity::Error if setting.is_some() && !history.options.is_jepsen_compatible => {
                Severity::Permitted
            }
            other => other,
        };
        let count = self.counts.entry((severity, anomaly)).or_default();
        *count += 1;
        if *count > WITNESSED {
            return;
        }
        let (steps, detail) = witness();
        let (mut ops, witness): (Vec<i64>, _) = steps.into_iter().map(|step| self.step(step)).unzip();
        ops.dedup();
        let last = history.events.last().map_or(0, |event| event.index);
        let min_prefix = ops.iter().copied().max().filter(|_| !is_absence(anomaly)).unwrap_or(last);
        self.list.push(HistoryAnomaly {
            anomaly: anomaly.name().to_owned(),
            key: key.map(|key| key.name.clone()),
            severity,
            permitted_by: setting.filter(|_| severity == Severity::Permitted).cloned(),
            ops,
            detail,
            min_prefix,
            witness,
        });
    }

    fn step(&self, step: Step) -> (i64, HistoryStep) {
        let history = self.history;
        let (op, what) = match step {
            Step::Told(Told { op, seen, is_read }) => {
                (op, format!("{} {}", if is_read { "read" } else { "sent" }, history.describe(seen)))
            }
            Step::Words(op, words) => (op, words),
        };
        let op = &history.ops[op];
        let event = history.events[op.last_event()];
        let outcome = match op.outcome {
            Outcome::Ok => "ok",
            Outcome::Fail => "fail",
            Outcome::Info => "info",
        };
        let (line, process) = (event.line as u64, history.text(op.process));
        (event.index, HistoryStep { line, process, outcome: outcome.to_owned(), what })
    }

    /// Both in the order of a report.
    pub fn finish(mut self) -> (Vec<AnomalyCount>, Vec<HistoryAnomaly>) {
        self.list.sort_by(|a, b| (&a.anomaly, &a.ops).cmp(&(&b.anomaly, &b.ops)));
        let counts = self.counts.into_iter().map(|((severity, anomaly), count)| AnomalyCount {
            anomaly: anomaly.name().to_owned(),
            severity,
            count,
            meaning: anomaly.meaning().to_owned(),
        });
        (counts.collect(), self.list)
    }
}

/// Is it the reader's fault, unless records of that key were seen to be lost or doubled?
fn is_of_a_reader(anomaly: Anomaly) -> bool {
    use Anomaly::*;
    matches!(anomaly, PollSkip | IntPollSkip | NonmonotonicPoll | IntNonmonotonicPoll)
}

/// Does it say that something never happened?
fn is_absence(anomaly: Anomaly) -> bool {
    use Anomaly::*;
    matches!(anomaly, LostWrite | Unseen | TornTransaction | PhantomRead | MisroutedRead | ValueCorruption)
}
