//! Renders the sections that `-v` adds to a run: causes of anomalies, checks, failovers, groups and the
//! fingerprint.

use super::style::{Style, Tone, columns, counted, left, printable, right};
use super::{failovers, groups};
use crate::model::{Check, CheckResult, Report};
use crate::time::seconds;

/// Returns the `-v` sections in order. Sections without content are empty strings.
pub(super) fn sections(report: &Report, style: &Style) -> Vec<String> {
    vec![
        measurements(report, style),
        permitted_anomalies(report, style),
        unfired(report, style),
        goals(report, style),
        checks(&report.checks, style),
        failovers::section(report, style),
        groups::section(report, style),
        fingerprint(report, style),
    ]
}

fn permitted_anomalies(report: &Report, style: &Style) -> String {
    let mut out = String::new();
    for loss in &report.permitted_anomalies {
        let [first, last] = loss.offsets;
        let offsets = if last.0 < 0 { String::new() } else { format!(" offsets {first}..={last}") };
        let text = format!(
            "{}{offsets}: {} {}; cause: {}",
            loss.partition,
            counted(loss.count, "record"),
            loss.anomaly,
            loss.reason
        );
        out.push_str(&style.wrapped("  ", Tone::Warning, &text));
        for cause in &loss.responsible {
            let fault = cause.fault.as_ref().map(|id| format!(" ({id})")).unwrap_or_default();
            let first = format!("    {}  ", right(&seconds(cause.t_us), 10));
            out.push_str(&style.wrapped(&first, Tone::Plain, &format!("{}{fault}", cause.description)));
        }
    }
    titled("anomalies and their causes", out, style)
}

fn unfired(report: &Report, style: &Style) -> String {
    let mut out = String::new();
    for fault in &report.unfired_faults {
        let first = format!("  {} ({})  ", printable(&fault.id), printable(&fault.kind));
        out.push_str(&style.wrapped(&first, Tone::Warning, &format!("{}: {}", fault.reason, fault.detail)));
        if let Some(trigger) = &fault.trigger {
            out.push_str(&style.wrapped("    trigger  ", Tone::Faint, trigger));
        }
    }
    titled("faults that had no effect", out, style)
}

fn goals(report: &Report, style: &Style) -> String {
    let width = report.goals.iter().map(|goal| columns(&goal.name)).max().unwrap_or(0);
    let mut out = String::new();
    for goal in &report.goals {
        let (word, tone) = if goal.reached { ("reached", Tone::Good) } else { ("missed ", Tone::Warning) };
        let name = left(&printable(&goal.name), width);
        out.push_str(&format!(
            "  {}  {name}  {}, got {}\n",
            style.paint(tone, word),
            printable(&goal.condition),
            goal.actual
        ));
    }
    titled("goals", out, style)
}

/// Renders the table of checks, worst result first. Checks that do not apply share one line.
fn checks(checks: &[Check], style: &Style) -> String {
    let severity = |check: &&Check| match check.result {
        CheckResult::Violated => 0,
        CheckResult::Harm => 1,
        CheckResult::Vacuous | CheckResult::NotChecked => 2,
        CheckResult::Held => 3,
        CheckResult::NotApplicable => 4,
    };
    let mut rows: Vec<&Check> = checks.iter().filter(|c| c.result != CheckResult::NotApplicable).collect();
    rows.sort_by_key(severity);
    let name_width = rows.iter().map(|check| columns(&check.name)).max().unwrap_or(0).max(5);
    let mut out = String::new();
    if !rows.is_empty() {
        let titles = format!(
            "  {}  result             compared   examined  explained    skipped    anomalies",
            left("check", name_width)
        );
        out.push_str(&format!("{}\n", style.paint(Tone::Faint, &titles)));
    }
    for check in rows {
        let tone = match check.result {
            CheckResult::Held => Tone::Good,
            CheckResult::Violated => Tone::Bad,
            _ => Tone::Warning,
        };
        out.push_str(&format!(
            "  {}  {}  {}  {}  {}  {}  {}\n",
            left(&printable(&check.name), name_width),
            style.paint(tone, &left(&check.result.to_string(), 14)),
            right(&check.evaluations.to_string(), 11),
            right(&check.examined.to_string(), 9),
            right(&check.explained.to_string(), 9),
            right(&check.skipped.iter().map(|skipped| skipped.count).sum::<u64>().to_string(), 9),
            right(&check.count.to_string(), 11),
        ));
    }
    let elsewhere = named(checks, CheckResult::NotApplicable);
    if !elsewhere.is_empty() {
        out.push_str(&style.wrapped("  not applicable: ", Tone::Faint, &elsewhere.join(", ")));
    }
    titled("checks", out, style)
}

fn measurements(report: &Report, style: &Style) -> String {
    let lines = super::measurements::lines(report);
    titled("clients", lines.iter().map(|line| style.wrapped("  - ", Tone::Plain, line)).collect(), style)
}

/// Renders the fingerprint, which is equal for identical runs.
fn fingerprint(report: &Report, style: &Style) -> String {
    let fingerprint = &report.fingerprint;
    if fingerprint.last.is_empty() {
        return String::new();
    }
    let text = format!("fingerprint {} after {}", fingerprint.last, counted(fingerprint.events, "event"));
    format!("  {}\n", style.paint(Tone::Faint, &printable(&text)))
}

fn named(checks: &[Check], result: CheckResult) -> Vec<&str> {
    checks.iter().filter(|check| check.result == result).map(|check| check.name.as_str()).collect()
}

fn heading(text: &str, style: &Style) -> String {
    format!("{}\n", style.paint(Tone::Strong, text))
}

/// Returns `body` under a heading, or an empty string if `body` is empty.
fn titled(title: &str, body: String, style: &Style) -> String {
    if body.is_empty() { body } else { heading(title, style) + &body }
}
