//! Renders the result of checking a client history.

use super::style::{Style, Tone, counted, printable};
use crate::model::{AnomalyCount, HistoryAnomaly, HistoryReport, Severity, Verdict};

/// The number of examples shown for each anomaly with `-v`.
const DETAILED: usize = 10;

/// Renders the verdict, the reasons why it may be uncertain, and each anomaly with an example.
pub fn history(report: &HistoryReport, style: &Style) -> String {
    let worst = report.counts.first().map_or("", |count| &count.description);
    let tolerates = !report.counts.is_empty();
    let mut out = match report.verdict {
        Verdict::Pass if tolerates => {
            style.headline("PASS", Tone::Good, "only tolerated anomalies were found")
        }
        Verdict::Pass => style.headline(
            "PASS",
            Tone::Good,
            "nothing was lost, duplicated or reordered within each partition",
        ),
        Verdict::Violation => style.headline("FAIL", Tone::Bad, worst),
        Verdict::Harm => {
            style.headline("HARM", Tone::Warning, &format!("{worst}; the configuration allows it"))
        }
        Verdict::Inconclusive => style.headline(
            "INCONCLUSIVE",
            Tone::Warning,
            report.uncertainties.first().map_or(worst, |reason| reason),
        ),
    };
    let sizes = [(report.events, "event"), (report.sends, "send"), (report.reads, "read")];
    let sizes = sizes.map(|(count, noun)| counted(count, noun)).join(", ");
    let ignored = match report.ignored_lines {
        0 => String::new(),
        lines => format!(", {} ignored", counted(lines, "line")),
    };
    out += &format!("  {}   {sizes}{ignored}\n", printable(&report.history));
    for reason in report.uncertainties.iter().skip(usize::from(report.verdict == Verdict::Inconclusive)) {
        out += &style.wrapped("  ? ", Tone::Warning, reason);
    }
    if report.unknown_sends > 0 {
        let sends = counted(report.unknown_sends, "send");
        out += &style.wrapped(
            "  ? ",
            Tone::Faint,
            &format!("{sends} with unknown outcome, not counted as lost"),
        );
    }
    out + &report.counts.iter().map(|count| section(report, count, style)).collect::<String>()
}

fn section(report: &HistoryReport, count: &AnomalyCount, style: &Style) -> String {
    let (word, tone, shown) = match count.severity {
        Severity::Error => ("error", Tone::Bad, 1),
        Severity::Permitted => ("permitted", Tone::Warning, 1),
        Severity::Uncertain => ("uncertain", Tone::Warning, 1),
        Severity::Vacuous => ("vacuous", Tone::Warning, 0),
        Severity::Tolerated => ("tolerated", Tone::Faint, 0),
        Severity::Info => ("info", Tone::Faint, 0),
    };
    let title = format!("{} x {} ({word}): {}", count.count, count.anomaly, count.description);
    let anomalies = report
        .anomalies
        .iter()
        .filter(|anomaly| anomaly.anomaly == count.anomaly && anomaly.severity == count.severity);
    let shown = if style.has_details { DETAILED } else { shown };
    let witnesses: Vec<String> = anomalies.take(shown).map(|anomaly| witness(anomaly, style)).collect();
    format!("\n{}{}", style.wrapped("  ", tone, &title), witnesses.join("\n"))
}

fn witness(anomaly: &HistoryAnomaly, style: &Style) -> String {
    let mut out = String::new();
    for step in &anomaly.witness {
        let first = format!("    line {:<6} {:<4}  ", step.line, step.outcome);
        out += &style.wrapped(&first, Tone::Plain, &format!("client {} {}", step.process, step.description));
    }
    if let Some(setting) = &anomaly.permitted_by {
        out += &style.wrapped("    ", Tone::Warning, &format!("because of {setting}"));
    }
    out
}
