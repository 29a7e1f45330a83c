//! Runs all checks and builds the report.

use reports::json::Document;
use reports::model::{HistoryReport, Severity, Verdict};

use super::findings::Findings;
use super::model::{History, OperationOutcome};
use super::order::VersionOrder;
use super::{cycles, groups, realtime, records, sequence};

/// Finds every anomaly in a history and returns the report. `name` identifies the history in the report.
pub fn check_history(history: &History, name: &str) -> HistoryReport {
    let order = VersionOrder::of(history);
    let mut findings = Findings::new(history);
    for check in [records::check, sequence::check, realtime::check, groups::check, cycles::check] {
        check(&order, &mut findings);
    }
    let (counts, anomalies) = findings.finish();
    let unsure = inconclusive_reasons(&order);
    let verdict = match counts.first().map(|worst| worst.severity) {
        Some(Severity::Error) => Verdict::Violation,
        Some(Severity::Permitted) => Verdict::Harm,
        Some(Severity::Uncertain) => Verdict::Inconclusive,
        _ => {
            if !unsure.is_empty() {
                Verdict::Inconclusive
            } else {
                Verdict::Pass
            }
        }
    };
    let ops = || history.ops.iter();
    let unknown = ops()
        .zip(&order.is_committed)
        .filter(|(op, is_known)| op.outcome == OperationOutcome::Info && !**is_known);
    HistoryReport {
        schema: HistoryReport::SCHEMA.to_owned(),
        history: name.to_owned(),
        verdict,
        events: history.events.len() as u64,
        sends: ops().map(|op| op.sends.len() as u64).sum(),
        unknown_sends: unknown.map(|(op, _)| op.sends.len() as u64).sum(),
        reads: ops().map(|op| op.reads.len() as u64).sum(),
        faults: history.faults,
        ignored_lines: history.ignored_lines,
        uncertainties: unsure,
        counts,
        anomalies,
    }
}

/// Returns the reasons why finding no anomaly would be inconclusive.
fn inconclusive_reasons(order: &VersionOrder<'_>) -> Vec<String> {
    let history = order.history;
    let is_read = order.record_infos.iter().any(|info| info.reader.is_some());
    let reasons = [
        (history.is_truncated, "the history is cut off: its recorder did not write the last line"),
        (!is_read && !history.options.is_jepsen_compatible, "no record was read"),
        (
            order
                .record_infos
                .iter()
                .filter_map(|info| info.reader)
                .any(|read| order.logs[read.seen.key].is_empty()),
            "no offsets are known for a partition that was read, so its order and duplicates cannot be checked",
        ),
    ];
    let reasons = reasons.into_iter().filter(|(applies, _)| *applies).map(|(_, reason)| reason.to_owned());
    history.inconclusive_reasons.iter().cloned().chain(reasons).collect()
}
