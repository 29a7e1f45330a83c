//! Renders the failovers of a run: the longest ones individually, then the totals.

use std::collections::{BTreeMap, BTreeSet};

use super::style::{Style, Tone, columns, counted, left, printable, right};
use crate::model::{Failover, FailoverSummary, PartitionName, Report, Window};
use crate::stats::Quantiles;
use crate::time::seconds;

/// The maximum number of failovers that get their own row. The others count only in the totals.
const MAX_ROWS: usize = 12;

/// The minimum write unavailability, in microseconds, that gets a row even without a leader change.
const STALL_US: u64 = 1_000_000;

/// The titles and widths of the columns for the stages of a failover, in chronological order.
const STAGES: [(&str, usize); 6] =
    [("detected", 8), ("elected", 8), ("active", 8), ("ack", 8), ("read", 8), ("unavailable", 11)];

/// Renders the section. It is empty if no leader or ISR changed and no write was delayed.
pub(super) fn section(report: &Report, style: &Style) -> String {
    let summary = &report.cluster.failover_summary;
    let sums: String = totals(summary).iter().map(|text| style.wrapped("  ", Tone::Plain, text)).collect();
    if sums.is_empty() {
        return sums;
    }
    let (title, table) = match summary.count {
        0 if stalls(report).is_empty() => ("availability", String::new()),
        _ => ("failovers, timed from the fault", table(report, style)),
    };
    format!("{}\n{table}{sums}", style.paint(Tone::Strong, title))
}

fn table(report: &Report, style: &Style) -> String {
    let summary = &report.cluster.failover_summary;
    let named = longest(&report.cluster.failovers);
    let cause = |failover: &Failover| printable(failover.cause.as_deref().unwrap_or("-"));
    let width = |cell: &dyn Fn(&Failover) -> String, least: usize| {
        named.iter().map(|failover| columns(&cell(failover))).max().unwrap_or(0).max(least)
    };
    let stalls = stalls(report);
    let least =
        stalls.iter().map(|(partition, _)| columns(&printable(partition.as_str()))).fold(9, usize::max);
    let widths = [width(&|failover| printable(&failover.partition), least), width(&cause, 5)];
    let row = |name: &str, cause: &str, cells: [String; 6]| {
        let cells = cells.iter().zip(STAGES).map(|(cell, (_, width))| format!("  {}", right(cell, width)));
        format!("  {}  {}{}", left(name, widths[0]), left(cause, widths[1]), cells.collect::<String>())
    };
    let titles = row("partition", "cause", STAGES.map(|(title, _)| title.to_owned()));
    let mut out = format!("{}\n", style.paint(Tone::Faint, &titles));
    for failover in &named {
        out.push_str(&row(&printable(&failover.partition), &cause(failover), stages(failover)));
        out.push('\n');
        out.push_str(&notes(failover, style));
    }
    if named.len() < report.cluster.failovers.len() {
        let rest = counted((report.cluster.failovers.len() - named.len()) as u64, "shorter failover");
        out.push_str(&style.wrapped("  ... ", Tone::Faint, &format!("{rest} omitted, see report.json")));
    }
    if summary.count > 1 {
        for (name, of) in [("median", (|all| all.p50) as fn(Quantiles) -> u64), ("longest", |all| all.max)] {
            out.push_str(&format!(
                "{}\n",
                style.paint(Tone::Strong, &row(name, "", stage_quantiles(summary, of)))
            ));
        }
    }
    for (partition, window) in stalls {
        let lasted = Some(window.to_us - window.from_us);
        out.push_str(&row(
            &printable(partition.as_str()),
            "-",
            [None, None, None, None, None, lasted].map(duration),
        ));
        out.push('\n');
        let note = format!(
            "writes unavailable from {} without a leader change: {}",
            seconds(window.from_us),
            window.reason
        );
        out.push_str(&style.wrapped("    ", Tone::Warning, &note));
    }
    out
}

/// Returns the longest windows in which a partition was unavailable for writes without a leader change.
fn stalls(report: &Report) -> Vec<(&PartitionName, &Window)> {
    let is_stall = |(partition, window): &(&PartitionName, &Window)| {
        let mut elections = report
            .cluster
            .failovers
            .iter()
            .filter(|failover| failover.partition == partition.as_str())
            .filter_map(|failover| failover.elected_us);
        window.to_us >= window.from_us + STALL_US
            && !elections.any(|at| (window.from_us.saturating_sub(STALL_US)..=window.to_us).contains(&at))
    };
    let all = report
        .cluster
        .availability
        .iter()
        .flat_map(|(partition, of)| of.windows.iter().map(move |window| (partition, window)));
    let mut stalls: Vec<_> = all.filter(is_stall).collect();
    stalls.sort_by_key(|(_, window)| std::cmp::Reverse(window.to_us - window.from_us));
    stalls.truncate(MAX_ROWS);
    stalls
}

/// Returns the unclean and the longest failovers, in chronological order.
fn longest(failovers: &[Failover]) -> Vec<&Failover> {
    let mut order: Vec<usize> = (0..failovers.len()).collect();
    let lasted = |failover: &Failover| failover.unavailable_us.or(failover.until(failover.leader_active_us));
    order.sort_by_key(|index| std::cmp::Reverse((failovers[*index].unclean, lasted(&failovers[*index]))));
    let named: BTreeSet<usize> = order.into_iter().take(MAX_ROWS).collect();
    named.into_iter().map(|index| &failovers[index]).collect()
}

/// Formats a duration, or `-` for a stage that was not reached.
fn duration(us: Option<u64>) -> String {
    us.map_or_else(|| "-".to_owned(), seconds)
}

fn stages(failover: &Failover) -> [String; 6] {
    let until = |point| failover.until(point);
    [
        until(failover.detected_us),
        until(failover.elected_us),
        until(failover.leader_active_us),
        until(failover.first_ack_us),
        until(failover.first_read_us),
        failover.unavailable_us,
    ]
    .map(duration)
}

fn stage_quantiles(summary: &FailoverSummary, of: fn(Quantiles) -> u64) -> [String; 6] {
    [
        summary.to_detected_us,
        summary.to_elected_us,
        summary.to_active_us,
        summary.to_first_ack_us,
        summary.to_first_read_us,
        summary.unavailable_us,
    ]
    .map(|quantiles| duration(quantiles.map(of)))
}

/// Renders a note if the election was unclean or records were truncated.
fn notes(failover: &Failover, style: &Style) -> String {
    let mut notes = Vec::new();
    if failover.unclean {
        notes.push("unclean: the new leader was not in the ISR".to_owned());
    }
    if failover.truncated_records > 0 {
        notes.push(format!("{} truncated", counted(failover.truncated_records, "record")));
    }
    let tone = if failover.unclean { Tone::Bad } else { Tone::Warning };
    if notes.is_empty() { String::new() } else { style.wrapped("    ", tone, &notes.join("; ")) }
}

/// Returns the totals of the run: unavailability, truncated records and ISR changes.
fn totals(summary: &FailoverSummary) -> Vec<String> {
    let mut out = Vec::new();
    if summary.count > 0 || summary.leaderless_us > 0 || summary.unwritable_us > 0 {
        let [leaderless, unwritable] = [summary.leaderless_us, summary.unwritable_us].map(seconds);
        let truncated = counted(summary.truncated_records, "record");
        out.push(format!(
            "sum over partitions: no leader for {leaderless}, writes unavailable for {unwritable}, {truncated} truncated"
        ));
    }
    let changes = |counts: &BTreeMap<String, u64>, description: &str| {
        let reasons: Vec<String> = match counts.len() {
            1 => counts.keys().cloned().collect(),
            _ => counts.iter().map(|(reason, count)| format!("{count} {reason}")).collect(),
        };
        let all = counted(counts.values().sum(), description);
        if counts.is_empty() {
            return None;
        }
        Some(format!("{all} ({})", reasons.join(", ")))
    };
    let isr = [changes(&summary.isr_shrinks, "shrink"), changes(&summary.isr_expands, "expansion")];
    let isr: Vec<String> = isr.into_iter().flatten().collect();
    if !isr.is_empty() {
        out.push(format!("ISR: {}", isr.join(", ")));
    }
    out
}
