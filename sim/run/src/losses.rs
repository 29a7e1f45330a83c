//! Lists each anomaly once, although several checks may report it.

use checks::{ExplainedAnomaly, Finding};

/// The checks that count records lost by producers. With `acks=0` they know no offsets.
const PRODUCER_LOSS_CHECKS: [&str; 2] = ["acked-writes-durable", "writes-succeed"];

/// Returns the anomalies that the checks have found, without repetitions, each with its check.
pub(super) fn listed(findings: &[Finding]) -> Vec<(&'static str, &ExplainedAnomaly)> {
    let all = findings.iter().flat_map(|finding| finding.labeled.iter().map(|loss| (finding.check, loss)));
    let all: Vec<(&'static str, &ExplainedAnomaly)> = all.collect();
    let is_alike = |left: &ExplainedAnomaly, right: &ExplainedAnomaly| {
        (left.anomaly, &left.partition, &left.cluster) == (right.anomaly, &right.partition, &right.cluster)
    };
    // The records that a new leader lacks are the same ones that producers lost, even if the two checks
    // name different causes.
    let is_missed = |lacked: &ExplainedAnomaly| {
        all.iter().any(|(check, loss)| {
            let (from, to) = loss.offsets;
            let overlaps = from < 0 || (from <= lacked.offsets.1 && lacked.offsets.0 <= to);
            PRODUCER_LOSS_CHECKS.contains(check) && is_alike(loss, lacked) && overlaps
        })
    };
    let mut losses: Vec<(&'static str, &ExplainedAnomaly)> = Vec::new();
    for (check, loss) in all.iter().filter(|(check, loss)| *check != "leader-complete" || !is_missed(loss)) {
        // Several checks may report the loss of the same records.
        let is_known = |(_, reported): &(&'static str, &ExplainedAnomaly)| {
            is_alike(reported, loss)
                && (reported.offsets, reported.effect, &reported.reason)
                    == (loss.offsets, loss.effect, &loss.reason)
        };
        if !losses.iter().any(is_known) {
            losses.push((check, loss));
        }
    }
    losses
}
