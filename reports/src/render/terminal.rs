//! Renders one run: the verdict, the timeline, the effect on clients, the guarantees of the configuration,
//! and the commands that reproduce it. `-v` adds the details.

use super::outage::{self, MIN_REPORTED_US};
use super::style::{Style, Tone, columns, counted, left, printable, right};
use super::{application, details, guarantees, timeline, verdict, witness};
use crate::model::{PullQueries, QueryResult, Report, ShareGroup, Stream};
use crate::time::seconds;

/// Renders a run report for the terminal. Empty sections are omitted.
pub fn run(report: &Report, style: &Style) -> String {
    let mut out = super::unmodelled(&report.config.unmodelled, style) + &verdict::section(report, style);
    let mut sections = vec![timeline_section(report, style), summary(report, style)];
    if style.has_details {
        sections.extend(details::sections(report, style));
    }
    sections.push(footer(report, style));
    for section in sections.iter().filter(|section| !section.is_empty()) {
        out.push('\n');
        out.push_str(section);
    }
    out
}

/// Renders the line that gives the path of a written report.
pub fn written(path: &str, style: &Style) -> String {
    command("report", path, style)
}

/// Renders faults, elections and ISR changes. If the run has a witness, the timeline is shown only with `-v`.
fn timeline_section(report: &Report, style: &Style) -> String {
    if !style.has_details && !witness::event_ids(report).is_empty() {
        return String::new();
    }
    let (entries, omitted) = timeline::entries(report, style.timeline_lines());
    // Ignore long node lists, so that a fault on many nodes does not widen the column for every line.
    let node_width = entries.iter().map(|entry| columns(&entry.node)).filter(|width| *width <= 24).max();
    let mut out = String::new();
    for entry in &entries {
        let node = left(&printable(&entry.node), node_width.unwrap_or(0));
        let first = format!("  {}  {node}  ", right(&seconds(entry.t_us), 10));
        out.push_str(&style.wrapped(&first, entry.tone, &entry.description));
    }
    if omitted > 0 {
        let text = format!("{} omitted, see report.json", counted(omitted as u64, "less important event"));
        out.push_str(&style.wrapped("  ... ", Tone::Faint, &text));
    }
    out
}

/// Renders the effect on clients, the guarantees and the warnings.
fn summary(report: &Report, style: &Style) -> String {
    let mut out = String::new();
    let mut row = |label: &str, text: &str| out.push_str(&sentence(label, text, style));
    client_lines(report).iter().for_each(|text| row("clients", text));
    for (name, stream) in &report.streams {
        task_migrations(name, stream).into_iter().for_each(|text| row("tasks", &text));
        stream.query_results.iter().for_each(|one| row("query", &query_result(one)));
    }
    super::mirroring::lines(report).iter().for_each(|(label, text)| row(label, text));
    super::root_causes::totals(report).iter().for_each(|total| row("outage", &total.text()));
    super::delays::summary(report).iter().for_each(|text| row("delays", text));
    for (index, text) in guarantees::summary(&report.guarantees, style.has_details).iter().enumerate() {
        row(if index == 0 { "guarantees" } else { "" }, text);
    }
    let warnings: &[String] = if style.has_details { &[] } else { &report.warnings };
    warnings.iter().for_each(|text| row("!", text));
    out
}

/// Describes what producers and consumers experienced, one sentence each.
pub(crate) fn client_lines(report: &Report) -> Vec<String> {
    let mut lines: Vec<String> =
        [outage::describe(report), written_records(report)].into_iter().flatten().collect();
    lines.extend(super::external::lines(&report.external));
    lines.extend(report.dropped_records.iter().map(application::dropped));
    lines.extend(report.notices.iter().map(|one| format!("{}: {}", one.description, one.detail)));
    lines
        .extend(report.groups.iter().flat_map(|(name, group)| application::group_lines(name, group, report)));
    lines.extend(
        report
            .streams
            .iter()
            .filter_map(|(name, stream)| Some(pull_queries(name, stream.pull_queries.as_ref()?))),
    );
    for (id, group) in &report.share_groups {
        lines.extend(group.stalls.iter().map(|stall| application::stall_line(id, stall)));
        lines.push(share_group(id, group));
    }
    lines.extend(super::tiered::lines(report));
    lines.extend(application::latencies(report, application::HIGH_LATENCY_US..));
    let heartbeats = "; try writing a periodic heartbeat record to every input partition";
    lines.extend(application::open_windows(report).map(|text| text + heartbeats));
    lines
}

/// Describes what became of the records of a share group.
fn share_group(id: &str, group: &ShareGroup) -> String {
    let mut text = format!(
        "share group {id}: {} accepted, {} redelivered, {} processed by two members at once, {}, {} dropped without a \
         dead letter; the longest wait of a record was {}",
        counted(group.accepted, "record"),
        group.redeliveries,
        group.processed_concurrently,
        counted(group.dead_letters, "dead letter"),
        group.dropped,
        seconds(group.longest_wait_us),
    );
    if group.expired_locks > 0 {
        text +=
            &format!("; {} expired (share.record.lock.duration.ms)", counted(group.expired_locks, "lock"));
    }
    if group.failed_acknowledgements > 0 {
        text += &format!("; {} failed", counted(group.failed_acknowledgements, "acknowledgement"));
    }
    if group.lag_at_end > 0 {
        text += &format!("; {} left at the end", counted(group.lag_at_end, "record"));
    }
    if group.skipped_at_start > 0 {
        text += &format!(
            "; share.auto.offset.reset skipped {} from before the group's start",
            counted(group.skipped_at_start, "record")
        );
    }
    text
}

/// Describes the task migrations of a stream application: the longest unavailability and the state restored.
fn task_migrations(name: &str, stream: &Stream) -> Option<String> {
    let all = || stream.task_migrations.iter();
    let longest = all().max_by_key(|one| one.unavailable_us)?;
    Some(format!(
        "{} in {name}: task {} unavailable for {}; {} restored in up to {}",
        counted(
            all().count() as u64,
            if all().all(|one| one.from == one.to) { "task restart" } else { "task migration" }
        ),
        longest.task,
        seconds(longest.unavailable_us),
        counted(all().map(|one| one.restored_records).sum(), "record"),
        seconds(all().map(|one| one.restore_us).max()?),
    ))
}

/// Describes what the client of an application's pull queries saw.
fn pull_queries(name: &str, measured: &PullQueries) -> String {
    let PullQueries { sent, failed, from_standby, rolled_back, max_staleness_us, .. } = *measured;
    let mut text = format!("pull queries of {name}: {failed} of {sent} failed");
    if let Some(outage) = measured.longest_outage() {
        text += &format!(", for up to {} ({})", seconds(outage.duration_us), outage.reason);
    }
    if failed < sent {
        text += &format!("; results were stale by up to {}", seconds(max_staleness_us));
    }
    if from_standby > 0 {
        text += &format!("; {from_standby} came from a standby or restoring store");
    }
    if rolled_back > 0 {
        text += &format!("; {rolled_back} had uncommitted rows of a task that then failed");
    }
    text
}

fn query_result(query_result: &QueryResult) -> String {
    match &query_result.rows[..] {
        [only] => format!("{}: {}", query_result.query, only.join(", ")),
        rows => format!("{}: {} in report.json", query_result.query, counted(rows.len() as u64, "row")),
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
    if clients.unsent > 0 {
        text.push_str(&format!(", {} unsent", clients.unsent));
    }
    if clients.indeterminate > 0 {
        text.push_str(&format!(", {} with unknown outcome", clients.indeterminate));
        if clients.indeterminate_in_log > 0 {
            text.push_str(&format!(" ({} of them in the log)", clients.indeterminate_in_log));
        }
    }
    if clients.blocked_us >= MIN_REPORTED_US {
        text.push_str(&format!(
            "; send() blocked for {}, summed over all producers, which held up the records of all partitions",
            seconds(clients.blocked_us)
        ));
    }
    (clients.produced > 0).then_some(text)
}

/// Renders the planted defects and the commands that reproduce the run.
fn footer(report: &Report, style: &Style) -> String {
    let mut out = String::new();
    if !report.defects.is_empty() {
        out.push_str(&command("defects", &report.defects.join(", "), style));
    }
    let reproduce = &report.reproduce;
    if !reproduce.command.is_empty() {
        out.push_str(&command("rerun", &reproduce.command, style));
    }
    if let Some(window) = &reproduce.trace_command {
        out.push_str(&command("trace", window, style));
    }
    out
}

/// The width of the label column.
const LABEL: usize = 12;

pub(super) fn sentence(label: &str, text: &str, style: &Style) -> String {
    style.wrapped(&format!("  {}  ", left(label, LABEL)), Tone::Plain, text)
}

/// Renders a labelled line without wrapping, so that it can be copied.
fn command(label: &str, text: &str, style: &Style) -> String {
    format!("{}{}\n", style.paint(Tone::Faint, &format!("  {}  ", left(label, LABEL))), printable(text))
}
