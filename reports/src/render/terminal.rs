//! One run on the terminal: the verdict with its reason, what the cluster went through, what that cost, what the
//! configuration promises, and how to see it again. What is behind it comes after, for those who ask.

use super::standstill::{self, WORTH_A_WORD_US};
use super::style::{Style, Tone, columns, counted, left, printable, right};
use super::{details, promises, story, timeline, verdict};
use crate::model::{Anomaly, Answer, Group, Ordeal, Report, Stream};
use crate::time::seconds;

/// Causes of broken promises that are named; all of them are what `kafkasim promises` is for.
const CAUSES: usize = 4;

/// The report as text, each line ended by a newline. Sections without content are left out.
pub fn run(report: &Report, style: &Style) -> String {
    let mut out = verdict::of(report, style);
    let mut sections = vec![timeline_section(report, style), in_short(report, style)];
    if style.has_details {
        sections.extend(details::of(report, style));
    }
    sections.push(footer(report, style));
    for section in sections.iter().filter(|section| !section.is_empty()) {
        out.push('\n');
        out.push_str(section);
    }
    out
}

/// One line of the first screen that says where the report was written.
pub fn written(path: &str, style: &Style) -> String {
    command("report", path, style)
}

/// Faults, elections, changes of an ISR, with their times. What a story has told is left to the details.
fn timeline_section(report: &Report, style: &Style) -> String {
    if !style.has_details && !story::told(report).is_empty() {
        return String::new();
    }
    let (moments, omitted) = timeline::of(report, style.timeline_lines());
    // A fault on many nodes must not push every other line to the right.
    let node_width = moments.iter().map(|moment| columns(&moment.node)).filter(|width| *width <= 24).max();
    let mut out = String::new();
    for moment in &moments {
        let node = left(&printable(&moment.node), node_width.unwrap_or(0));
        let first = format!("  {}  {node}  ", right(&seconds(moment.t_us), 10));
        out.push_str(&style.wrapped(&first, moment.tone, &moment.what));
    }
    if omitted > 0 {
        let text =
            format!("{} of less weight, all are in report.json", counted(omitted as u64, "more moment"));
        out.push_str(&style.wrapped("  ... ", Tone::Faint, &text));
    }
    out
}

/// What it meant for applications, and what they may rely on.
fn in_short(report: &Report, style: &Style) -> String {
    let mut out = String::new();
    let mut row = |label: &str, text: &str| out.push_str(&sentence(label, text, style));
    for text in [standstill::told(report), written_records(report)].into_iter().flatten() {
        row("clients", &text);
    }
    for (name, group) in &report.groups {
        if let Some(text) = without_reader(name, group) {
            row("clients", &text);
        }
        let mut parts = Vec::new();
        if group.duplicates > 0 {
            parts.push(format!("read {} again", counted(group.duplicates, "record")));
        }
        // A finding has the whole number.
        if group.lost > 0 && !report.permitted_losses.iter().any(|loss| loss.anomaly == Anomaly::Unread) {
            parts.push(format!("never got {}", counted(group.lost, "record")));
        }
        if !parts.is_empty() {
            row("clients", &format!("group {name} {}", parts.join(" and ")));
        }
    }
    for (name, stream) in &report.streams {
        takeovers(name, stream).into_iter().for_each(|text| row("tasks", &text));
        stream.answers.iter().for_each(|one| row("answer", &answer(one)));
    }
    let (kept, broken) = promises::in_short(&report.promises);
    if !kept.is_empty() {
        row("promised", &listed(&kept));
    }
    for (because, ordeals) in broken.iter().take(CAUSES) {
        row("not promised", &format!("{}: {because}", listed(ordeals)));
    }
    if broken.len() > CAUSES {
        row("not promised", &format!("{} more, see `kafkasim promises`", broken.len() - CAUSES));
    }
    let warnings: &[String] = if style.has_details { &[] } else { &report.warnings };
    warnings.iter().for_each(|text| row("!", text));
    out
}

fn listed(ordeals: &[Ordeal]) -> String {
    ordeals.iter().map(Ordeal::to_string).collect::<Vec<_>>().join(", ")
}

/// The longest that no member of a group read a partition, with the setting that kept it so.
fn without_reader(name: &str, group: &Group) -> Option<String> {
    let (partition, unread) = group.unread_us.iter().max_by_key(|(_, unread)| **unread)?;
    let because = group.unread_because.as_ref().map(|setting| format!(" ({setting})")).unwrap_or_default();
    Some(format!("nobody in group {name} read {partition} for {}{because}", seconds(*unread)))
}

/// What it cost that tasks were lost or moved.
fn takeovers(name: &str, stream: &Stream) -> Option<String> {
    let all = || stream.takeovers.iter();
    let longest = all().max_by_key(|one| one.stood_still_us)?;
    Some(format!(
        "{} in {name}: {} stood still for {}; {} restored, in up to {}",
        counted(all().count() as u64, "takeover"),
        longest.task,
        seconds(longest.stood_still_us),
        counted(all().map(|one| one.restored_records).sum(), "record"),
        seconds(all().map(|one| one.restore_us).max()?),
    ))
}

fn answer(answer: &Answer) -> String {
    match &answer.rows[..] {
        [only] => format!("{}: {}", answer.query, only.join(", ")),
        rows => format!("{}: {} in report.json", answer.query, counted(rows.len() as u64, "row")),
    }
}

fn written_records(report: &Report) -> Option<String> {
    let clients = &report.clients;
    let mut text = match clients.acked {
        acked if acked == clients.produced => {
            format!("{} written, all acknowledged", counted(acked, "record"))
        }
        acked => format!("{} written, {acked} acknowledged", counted(clients.produced, "record")),
    };
    if clients.failed > 0 {
        text.push_str(&format!(", {} failed", clients.failed));
    }
    if clients.indeterminate > 0 {
        text.push_str(&format!(", of {} nobody knows", clients.indeterminate));
        if clients.indeterminate_in_log > 0 {
            text.push_str(&format!(" ({} are in the log)", clients.indeterminate_in_log));
        }
    }
    if clients.blocked_us >= WORTH_A_WORD_US {
        text.push_str(&format!("; applications stood in send() for {}", seconds(clients.blocked_us)));
    }
    (clients.produced > 0).then_some(text)
}

/// How to see it again.
fn footer(report: &Report, style: &Style) -> String {
    let mut out = String::new();
    if !report.defects.is_empty() {
        out.push_str(&command("defects", &report.defects.join(", "), style));
    }
    let reproduce = &report.reproduce;
    if !reproduce.command.is_empty() {
        out.push_str(&command("again", &reproduce.command, style));
    }
    if let Some(window) = &reproduce.window {
        out.push_str(&command("look closer", window, style));
    }
    out
}

/// Width of the labels of the first screen.
const LABEL: usize = 12;

fn sentence(label: &str, text: &str, style: &Style) -> String {
    style.wrapped(&format!("  {}  ", left(label, LABEL)), Tone::Plain, text)
}

/// Never wrapped, so that it can be copied.
fn command(label: &str, text: &str, style: &Style) -> String {
    format!("{}{}\n", style.paint(Tone::Faint, &format!("  {}  ", left(label, LABEL))), printable(text))
}
