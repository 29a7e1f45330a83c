//! Renders the result of running a scenario again with the settings that its report advises.

use super::style::Style;
use super::terminal::sentence;
use super::{application, outage, verdict};
use crate::model::{Report, StallKind, Verdict};
use crate::time::seconds;

const LABEL: &str = "advice rerun";

/// Renders what remains in a rerun with these settings: its anomalies, and the longest waits. A wait that is clearly
/// longer than in the `original` run is marked, and so is one that is no shorter if that run had no anomaly.
pub fn rerun(settings: &str, report: &Report, original: &Report, style: &Style) -> String {
    let effects = match report.verdict {
        Verdict::Violation | Verdict::Inconclusive => {
            let (word, _, reason) = verdict::first_line(report);
            format!("{word}: {reason}")
        }
        Verdict::Pass | Verdict::PermittedLoss => {
            let harm = Some(anomalies(report)).filter(|all| !all.is_empty());
            [harm.unwrap_or_else(|| vec!["no anomaly".to_owned()]), waits(report, original)]
                .concat()
                .join("; ")
        }
    };
    sentence(LABEL, &format!("with {settings}: {effects}"), style)
}

/// Renders the line that says how many advised settings were not rerun, and how to rerun them.
pub fn omitted_reruns(omitted: usize, all: usize, style: &Style) -> String {
    sentence(LABEL, &format!("{omitted} of {all} not tried; to try all: --reruns {all}"), style)
}

/// Describes the exits, the anomalies with the reason for the worst one, and other lasting harm.
fn anomalies(report: &Report) -> Vec<String> {
    let worst = verdict::anomaly_totals(report).first().map(|total| total.explanation());
    let counts = worst.map(|worst| format!("{} ({worst})", verdict::counts(report)));
    let exit = super::operations::headline(report);
    exit.into_iter().chain(counts).chain(application::lasting_harm(report)).collect()
}

/// Returns the longest wait of each kind, in microseconds.
fn longest_waits(report: &Report) -> [(&'static str, Option<u64>); 5] {
    let stalls = report.stalls().map(|(_, stall)| stall).filter(|stall| stall.is_resolved);
    let longest =
        |kind| stalls.clone().filter(|stall| stall.kind == kind).map(|stall| stall.duration_us()).max();
    let delay = report.groups.values().map(|group| group.max_delay_us).max();
    let stall = longest(StallKind::Processing);
    [
        ("writes unavailable for", outage::of_writes(report).map(|outage| outage.us)),
        (
            "reads unavailable for",
            outage::of_reads(report).map(|outage| outage.us).filter(|_| report.groups.is_empty()),
        ),
        ("no progress for", stall),
        ("no commit for", longest(StallKind::Commit)),
        ("behind by", delay.filter(|us| *us >= stall.unwrap_or(0) + outage::LONG_US)),
    ]
}

fn waits(report: &Report, original: &Report) -> Vec<String> {
    // Any wait is better than one that never ends.
    let was_stuck = original.stalls().map(|(_, stall)| stall).any(|stall| !stall.is_resolved);
    let was_harmless = anomalies(original).is_empty();
    let is_trade_off = anomalies(report).is_empty() && !was_harmless;
    let word = if is_trade_off { "longer than" } else { "WORSE than" };
    let pairs = longest_waits(report).into_iter().zip(longest_waits(original));
    let times = pairs.filter_map(|((what, us), (_, before))| {
        let us = us.filter(|us| *us >= outage::MIN_REPORTED_US)?;
        let warning =
            before.filter(|before| !was_stuck && *before >= outage::MIN_REPORTED_US).and_then(|before| {
                let comparison = match () {
                    () if us >= before + (before / 4).max(outage::LONG_US) => word,
                    () if was_harmless && us * 20 > before * 19 => "about the same as",
                    () => return None,
                };
                Some(format!(" ({comparison} {} without this change)", seconds(before)))
            });
        Some(format!("{what} {}{}", seconds(us), warning.unwrap_or_default()))
    });
    let again = application::consumed_again(report);
    times.chain((again > 0).then(|| format!("{again} consumed more than once"))).collect()
}
