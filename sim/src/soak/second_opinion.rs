//! Cross-checks the simulator's checks with the independent history checker (crate `anomaly`).
//!
//! Every error that the history checker finds in the client history of a run must have been reported, as
//! violated or as permitted, by one of the checks that [`expected_checks`] lists for it. The reverse is not
//! required: the simulator also sees broker state.
//!
//! | file | what |
//! |---|---|
//! | `keys.rs` | one history key for each partition of each incarnation of a topic |
//! | `collector.rs` | trace events to client operations |
//! | `lines.rs` | client operations to the JSON lines of `docs/reference/histories.md` |

mod collector;
mod keys;
mod lines;
#[cfg(test)]
mod tests;

use std::sync::mpsc::{self, Sender};

use anomaly::Anomaly;
use broker::ids::Offset;
use broker::time::Instant;
use reports::model::{CauseKind, CheckResult, HistoryAnomaly, Severity};

use super::Problem;
use crate::checks::CheckResults;
use crate::diagnosis::Diagnosis;
use crate::history::UnansweredRequest;
use crate::plan::{HostId, Plan};
use crate::run::{FinalState, KafkaChecker, RunChecker, RunOptions, RunOutcome, RunSetup, simulate};
use crate::trace::{Blocked, TraceEvent};
use collector::{Collector, Send};
use keys::Key;

/// The value of [`Problem::check`] for a disagreement.
const CHECK: &str = "second-opinion";

/// The check that reports acknowledged records which are not in the log.
const LOST: &str = "acked-writes-durable";

/// The check that reports committed records which a new leader lacks.
const TRUNCATED: &str = "leader-complete";

/// The check that reports records which a consumer has not read when the run ends.
const UNREAD: &str = "liveness";

/// The client history of a run.
struct Recorded {
    /// The history as JSON lines.
    lines: String,
    keys: Vec<Key>,
    sends: Vec<Send>,
}

/// Runs a plan under both checkers. Returns its outcome and their first disagreement, if there is one.
pub(super) fn run(plan: &Plan) -> (RunOutcome, Option<Problem>) {
    let (outcome, history) = record(plan);
    let find = disagreement(&history, &outcome.check_results);
    (outcome, find)
}

/// Runs a plan. Returns its outcome and its client history.
fn record(plan: &Plan) -> (RunOutcome, Recorded) {
    let (sender, receiver) = mpsc::channel();
    let checker = move |plan: &Plan| -> Box<dyn RunChecker> {
        let (checker, collector) = (KafkaChecker::new(plan), Collector::new(plan));
        Box::new(Recording { checker, collector, history: sender.clone() })
    };
    let outcome = simulate(plan, &RunSetup { checker: &checker, ..RunSetup::kafka() }, RunOptions::default());
    (outcome, receiver.try_recv().expect("every run finishes its checker"))
}

/// Finds the first error in a history that none of its expected checks has reported.
///
/// Limit (checks): the second opinion of `explore` compares kinds of anomalies for a whole run, not
/// individual records. Only lost and unread records are matched by offset.
fn disagreement(history: &Recorded, check_results: &CheckResults) -> Option<Problem> {
    let find = |summary| Problem { check: CHECK.to_owned(), summary };
    let report = match anomaly::read(history.lines.as_bytes(), true) {
        Ok(history) => anomaly::check_history(&history, CHECK),
        Err(error) => return Some(find(format!("the recorded history is malformed at line {error}"))),
    };
    let has_reported = |check: &&str| {
        let mut findings = check_results.findings.iter().filter(|finding| finding.check == *check);
        findings.any(|finding| matches!(finding.result, CheckResult::Violated | CheckResult::PermittedLoss))
    };
    let errors = || report.anomalies.iter().filter(|found| found.severity == Severity::Error);
    Anomaly::ALL.iter().find_map(|anomaly| {
        errors().filter(|found| found.anomaly == anomaly.name()).find_map(|found| {
            let is_acked = found.witness.first().is_none_or(|step| step.outcome == "ok");
            let checks = expected_checks(*anomaly, is_acked);
            let key = history.keys.iter().find(|key| found.key.as_ref() == Some(&key.name));
            let is_reported = checks.iter().any(has_reported)
                || key.is_some_and(|key| match anomaly {
                    Anomaly::Duplicate => is_copy_lost(found, key, check_results),
                    // The record was truncated, and a retry has put it at the same offset again. Or a crash has
                    // reverted the log start offset, or a delayed commit the group's offset.
                    Anomaly::GroupDoubleDelivery => found.detail["offset"].as_i64().is_some_and(|offset| {
                        is_lost(Some(offset), key, check_results)
                            || key
                                .undeleted
                                .iter()
                                .chain(&key.uncommitted)
                                .any(|offsets| offsets.contains(&offset))
                    }),
                    // The member has moved to the divergence offset while its earlier commit was in flight.
                    Anomaly::CommitRegression => {
                        is_lost(found.detail["offsets"][1].as_i64(), key, check_results)
                    }
                    // The order of records that are never committed is not checked.
                    Anomaly::LostWrite
                    | Anomaly::Unseen
                    | Anomaly::TornTransaction
                    | Anomaly::NonmonotonicSend
                        if is_left_unread(missing_offset(found, history), key, check_results) =>
                    {
                        true
                    }
                    _ => checks.contains(&LOST) && is_truncated_below_start(key, check_results),
                });
            if is_reported {
                return None;
            }
            Some(find(describe(found, checks)))
        })
    })
}

/// Returns the first and last offsets of the records of a partition that a check has reported as lost, except
/// by deletion.
fn losses(check: &str, key: &Key, check_results: &CheckResults) -> Vec<(Offset, Offset)> {
    let Some(finding) = check_results.findings.iter().find(|finding| finding.check == check) else {
        return Vec::new();
    };
    let partition = &key.log.partition;
    let violated =
        finding.violations.iter().filter(|violation| violation.partition.as_ref() == Some(partition));
    let permitted = finding.permitted.iter().filter(|loss| {
        loss.partition == *partition
            && !matches!(loss.cause.kind(), CauseKind::Retention | CauseKind::DeletedByRequest)
    });
    violated.filter_map(|violation| violation.offsets).chain(permitted.map(|loss| loss.offsets)).collect()
}

/// Returns whether the loss of all but one copy of a duplicate was reported. Two leaders have then appended
/// the record once each, and no log holds it twice.
fn is_copy_lost(duplicate: &HistoryAnomaly, key: &Key, check_results: &CheckResults) -> bool {
    let Some(offsets) = duplicate.detail["offsets"].as_array() else { return false };
    offsets.iter().filter(|offset| !is_lost(offset.as_i64(), key, check_results)).count() <= 1
}

/// Returns whether the record at an offset was reported as lost.
fn is_lost(offset: Option<Offset>, key: &Key, check_results: &CheckResults) -> bool {
    let lost = [LOST, TRUNCATED].map(|check| losses(check, key, check_results)).concat();
    offset.is_some_and(|offset| lost.into_iter().any(|(first, last)| (first..=last).contains(&offset)))
}

/// Returns whether a new leader was reported to lack committed records below the log start offset. [`LOST`]
/// follows a record only until it is deleted, so it does not report that such offsets are used again.
fn is_truncated_below_start(key: &Key, check_results: &CheckResults) -> bool {
    losses(TRUNCATED, key, check_results).iter().any(|(first, _)| *first < key.start)
}

/// Returns the offset of the record that an anomaly reports as missing or overtaken, if its producer was told one.
fn missing_offset(found: &HistoryAnomaly, history: &Recorded) -> Option<Offset> {
    let detail = &found.detail;
    let value = detail.get("missing").or(detail.get("value")).or(detail["values"].get(0))?.as_u64()?;
    history.sends.iter().find(|send| send.value.0 == value)?.offset
}

/// Returns whether the record at an offset was reported as unread, as behind an open transaction. A record
/// without a known offset can be any of the unread ones.
fn is_left_unread(offset: Option<Offset>, key: &Key, check_results: &CheckResults) -> bool {
    losses(UNREAD, key, check_results).into_iter().any(|(first, last)| {
        // An unavailable partition is reported without offsets. It is unread from where its consumers stopped.
        let unread = if first < 0 { key.end.unwrap_or(key.polled_to)..=Offset::MAX } else { first..=last };
        offset.is_none_or(|offset| unread.contains(&offset))
    })
}

fn describe(found: &HistoryAnomaly, checks: &[&str]) -> String {
    let steps: Vec<_> =
        found.witness.iter().map(|step| format!("{} {}", step.process, step.description)).collect();
    format!(
        "the history checker finds {} ({}), but no check of [{}] reports anything",
        found.anomaly,
        steps.join("; "),
        checks.join(", ")
    )
}

/// Lists the checks of which at least one must report a run that has this anomaly. An empty list means that
/// no run may have it. `is_acked` says whether the first operation of the witness ended `ok`.
///
/// The history checker derives one log from all offsets that clients saw. A lost or duplicated record
/// distorts that log, so it also shows as a send or a poll out of order. That is why those rows include the
/// checks for loss and duplication.
fn expected_checks(anomaly: Anomaly, is_acked: bool) -> &'static [&'static str] {
    use Anomaly::*;
    const REPLACED: &str = "offsets-consistent";
    const DUPLICATED: &str = "no-duplicates";
    match anomaly {
        // A read proves that the record was written, but no broker acknowledged it, as with acks=0.
        LostWrite if !is_acked => &["writes-succeed", LOST],
        LostWrite | Unseen | TornTransaction | AckedBelowLogStart | NonrealtimeAppend => &[LOST],
        InconsistentOffsets => &[REPLACED, LOST],
        Duplicate => &[DUPLICATED],
        AbortedRead | PrecommittedRead => &["no-aborted-reads"],
        IntNonmonotonicSend | NonmonotonicSend => &["producer-order", DUPLICATED, LOST],
        IntPollSkip | PollSkip | IntNonmonotonicPoll | NonmonotonicPoll | PositionNotRestored => {
            &["reads-monotonic", "truncation-noticed", REPLACED, DUPLICATED, LOST]
        }
        CommitBeyondRead => &["commits-behind-reads", "group-reads-all", LOST],
        CommitRegression => &["committed-offsets-durable", "commit-fencing"],
        GroupDoubleDelivery => &["committed-offsets-durable", "group-resumes"],
        ValueCorruption | PhantomRead | MisroutedRead | G1c | G1cRealtime => &[],
        // The history checker never rates these as errors.
        G0 | G0Realtime | IntSendSkip | StaleRead | EmptyGraph => &[],
        Pl1Cycle | Pl2Cycle | StrongPl1Cycle | StrongPl2Cycle => &[],
    }
}

/// A [`KafkaChecker`] that also records the client history, and sends it when the run ends.
struct Recording {
    checker: KafkaChecker,
    collector: Collector,
    history: Sender<Recorded>,
}

impl RunChecker for Recording {
    fn observe(&mut self, event: &TraceEvent) {
        self.checker.observe(event);
        self.collector.observe(event);
    }

    fn on_unanswered(&mut self, at: Instant, host: HostId, request: &UnansweredRequest) {
        self.checker.on_unanswered(at, host, request);
    }

    fn update_plan(&mut self, plan: &Plan) {
        self.checker.update_plan(plan);
    }

    fn has_violation(&self) -> bool {
        self.checker.has_violation()
    }

    fn blocked(&self) -> [Blocked; 2] {
        self.checker.blocked()
    }

    fn finish(&mut self, ending: &FinalState) -> (CheckResults, Diagnosis) {
        let (check_results, diagnosis) = self.checker.finish(ending);
        // No check applies to a cluster that has lost its metadata, or whose replicas have diverged.
        let lines = match check_results.stopped_at {
            Some(_) => String::new(),
            None => lines::write(&self.collector, ending),
        };
        let keys = std::mem::take(&mut self.collector.keys.all);
        let sends = std::mem::take(&mut self.collector.sends);
        self.history.send(Recorded { lines, keys, sends }).expect("the receiver outlives the run");
        (check_results, diagnosis)
    }
}
