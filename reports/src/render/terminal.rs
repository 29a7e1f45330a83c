//! Renders the summary of a run on one screen. With `-v` it has no limit, and further sections.
//!
//! The start does not depend on reruns, so it can be printed before them.

use std::collections::BTreeSet;

use super::rows::{Row, fit, shortened};
use super::style::{Style, Tone, columns, counted, printable, right};
use super::verdict::VerdictLine;
use super::{alerts, changes, details, measurements, notes, seeds, timeline, witness};
use crate::effects::describe_range;
use crate::model::{
    ChangeStatus, EffectKind, EffectLevel, EffectSubject, Report, RunEffect, Verdict, scenario_key,
};
use crate::time::{rounded_seconds, seconds};

/// The most lines of a summary without `-v`.
pub const SCREEN_LINES: usize = 24;
/// The lines that are kept for the table of changes, with its titles.
const CHANGE_LINES: usize = 6;
/// The most lines for the notes on other seeds, with the empty one before them.
const SEED_LINES: usize = 4;

/// Renders a run report for the terminal.
pub fn run(report: &Report, style: &Style) -> String {
    run_start(report, None, style) + &run_rest(report, None, style)
}

/// Renders the verdict, the timeline, the effects and the other seeds. `path` is that of the written report.
pub fn run_start(report: &Report, path: Option<&str>, style: &Style) -> String {
    let seeds = other_seeds(report, style);
    let reserved =
        footer(report, path, style).lines().count() + change_lines(report, style) + seeds.lines().count();
    let room = |used: &[&str]| remaining(used, style).saturating_sub(reserved);
    // The notes of other runs matter less than their effects.
    let share = if matches!(report.verdict, Verdict::Violation | Verdict::Inconclusive) { 3 } else { 4 };
    let head = head(report, (room(&[]) / share).max(2), style);
    // The events that show a violation matter more than the effects.
    let kept = if witness::event_ids(report).is_empty() {
        (room(&[&head]) / 3).min(5)
    } else {
        room(&[&head]) * 2 / 3
    };
    let effects = effects(report, room(&[&head, &events(report, kept, style)]), style);
    let events = events(report, kept.max(room(&[&head, &effects]) * 2 / 3), style);
    [head, events, effects, seeds].concat()
}

/// Returns the lines that the table of changes may need after the reruns.
fn change_lines(report: &Report, style: &Style) -> usize {
    if report.changes.iter().any(|change| change.status != ChangeStatus::Manual) {
        return CHANGE_LINES;
    }
    advice(report, CHANGE_LINES, style).lines().count()
}

/// Renders what follows [`run_start`]: the results of reruns, and the commands that reproduce the run.
pub fn run_rest(report: &Report, path: Option<&str>, style: &Style) -> String {
    let (start, footer) = (run_start(report, path, style), footer(report, path, style));
    let mut out = advice(report, remaining(&[&start, &footer], style), style);
    let results = measurements::results(report).into_iter().chain(acceptance(report));
    let rows = Vec::from_iter(results.map(|text| Row::new("  - ", Tone::Plain, text).with_min_lines(3)));
    out += &section(
        None,
        &rows,
        remaining(&[&start, &out, &footer], style),
        |count| counted(count, "more result"),
        style,
    );
    // These were requested, so they are not cut to fit the screen.
    if let Some(results) = &report.alerts {
        out += &alerts::of_run(results, style);
    }
    if style.has_details {
        for section in details::sections(report, style).iter().filter(|section| !section.is_empty()) {
            out += &format!("\n{section}");
        }
    }
    out + &footer
}

/// Renders an empty line and what the other seeds add to the run shown, if anything.
fn other_seeds(report: &Report, style: &Style) -> String {
    let mut rows = Vec::new();
    for (tone, text) in seeds::notes(report) {
        rows.push(Row::new(if tone == Tone::Warning { "  ! " } else { "  - " }, tone, text));
    }
    let limit = if style.has_details { u32::MAX as usize } else { SEED_LINES };
    section(None, &rows, limit, |count| counted(count, "more note") + " on other seeds", style)
}

/// Renders the line that gives the path of a written report.
pub fn written(path: &str, style: &Style) -> String {
    command("report", path, &Style { has_details: true, ..*style })
}

/// Returns the number of lines that are left beside these texts.
fn remaining(used: &[&str], style: &Style) -> usize {
    let limit = if style.has_details { u32::MAX as usize } else { SCREEN_LINES };
    limit.saturating_sub(used.iter().map(|text| text.lines().count()).sum())
}

/// Renders an empty line, the titles and the rows in at most `limit` lines; nothing if no row has room.
fn section(
    titles: Option<Row>,
    rows: &[Row],
    limit: usize,
    omitted: fn(u64) -> String,
    style: &Style,
) -> String {
    let titles = titles.map(|titles| titles.render(1, style)).unwrap_or_default();
    let body = fit(rows, limit.saturating_sub(1 + titles.lines().count()), omitted, style);
    if body.is_empty() { body } else { format!("\n{titles}{body}") }
}

/// Renders the verdict, the identity of the run, and at most `note_lines` lines of notes.
fn head(report: &Report, note_lines: usize, style: &Style) -> String {
    let (verdict, clients) = (VerdictLine::of(report), &report.clients);
    let text = verdict.text(style.width);
    let first = shortened(&printable(text), style.width.saturating_sub(verdict.label().len() + 2));
    let seed = if seeds::others(report).is_empty() { "seed" } else { "worst seed" };
    let mut facts = format!("   {seed} {}   {} simulated", report.seed, rounded_seconds(report.time.end_us));
    if !report.kafka_releases.is_empty() {
        facts.insert_str(0, &format!("   Kafka {}", printable(&report.kafka_releases.join("/"))));
    }
    let name = scenario_key(&report.scenario.name, report.scenario.variant.as_deref());
    let acked = if clients.acked == clients.produced { "all".to_owned() } else { clients.acked.to_string() };
    let records = format!("   {}, {acked} acked", counted(clients.produced, "record"));
    if clients.produced > 0 && columns(&name) + facts.len() + records.len() <= style.width {
        facts += &records;
    }
    let name = shortened(&printable(&name), style.width.saturating_sub(facts.len()));
    let notes = fit(
        &notes::rows(report, text, style.has_details),
        note_lines,
        |count| counted(count, "more note"),
        style,
    );
    format!("{}  {first}\n{name}{facts}\n{notes}", style.paint(verdict.tone, &verdict.label()))
}

/// Renders the events that show a violation, or else the most important ones of the run, in at most `limit` lines.
fn events(report: &Report, limit: usize, style: &Style) -> String {
    let (count, mut out) = (limit.saturating_sub(1), String::new());
    let mut entries = witness::last_steps(report, count);
    let mut omitted = 0;
    if style.has_details {
        out.extend(witness::render_all(report, style).into_iter().map(|(_, steps)| steps));
        (entries, omitted) = timeline::entries(report, 40);
    } else if entries.is_empty() {
        entries = timeline::entries(report, count.min(8)).0;
    }
    let time = if style.has_details { seconds } else { rounded_seconds };
    let width = entries.iter().map(|entry| time(entry.t_us).len()).max().unwrap_or(0);
    let mut rows =
        Vec::from_iter(entries.iter().map(|entry| {
            Row::new(format!("  {}  ", right(&time(entry.t_us), width)), entry.tone, entry.text())
        }));
    if omitted > 0 {
        rows.push(Row::new(
            "  ... ",
            Tone::Faint,
            format!("{} omitted, see report.json", counted(omitted as u64, "less important event")),
        ));
    }
    out + &section(None, &rows, limit, |count| counted(count, "more event"), style)
}

/// Returns the width of a column: that of its widest cell up to `limit`.
fn column_width(title: &str, cells: impl Iterator<Item = String>, limit: usize) -> usize {
    cells.map(|cell| columns(&cell)).filter(|width| *width <= limit).fold(title.len(), usize::max)
}

/// Puts one serious effect of each kind before the others, so that several of one kind cannot hide the rest.
fn screen_order(effects: &[RunEffect]) -> Vec<&RunEffect> {
    let (mut first, mut rest) = (Vec::<&RunEffect>::new(), Vec::new());
    for effect in effects {
        if effect.level <= EffectLevel::Warning && first.iter().all(|shown| shown.kind != effect.kind) {
            first.push(effect);
        } else {
            rest.push(effect);
        }
    }
    [first, rest].concat()
}

/// The columns of the table of effects.
struct EffectColumns {
    subjects: usize,
    /// The number of seeds that ran, if the table has a column for them. It has one if a seed lacks an effect.
    seeds: Option<usize>,
    sizes: usize,
}

impl EffectColumns {
    /// The width of the column of seeds.
    const SEEDS: usize = "10/10".len();

    fn of(report: &Report, style: &Style) -> EffectColumns {
        let own = || report.effects.iter().filter(|effect| effect.subject != EffectSubject::Deployment);
        let subjects =
            column_width("subject", own().map(|effect| effect.subject.to_string()), style.width * 3 / 10);
        let count = seeds::others(report).len() + 1;
        let has_seeds = own().any(|effect| seeds::sizes(effect, report).len() < count);
        let widths = own().map(|effect| columns(&describe_range(effect, &seeds::sizes(effect, report))));
        let sizes = widths.fold(6, usize::max).min((style.width * 9 / 16).saturating_sub(subjects));
        EffectColumns { subjects, seeds: has_seeds.then_some(count), sizes }
    }

    fn row(&self, [subject, seeds, size, reason]: [&str; 4], tone: Tone) -> Row {
        let mut cells = vec![(subject, self.subjects), (size, self.sizes)];
        if self.seeds.is_some() {
            cells.insert(1, (seeds, Self::SEEDS));
        }
        Row::of_cells(&cells, tone, reason)
    }

    /// Creates the row of an effect that has these sizes on the seeds that have it.
    fn effect(&self, effect: &RunEffect, sizes: &[u64], reason: &str, tone: Tone) -> Row {
        let seeds = self.seeds.map(|count| format!("{}/{count}", sizes.len())).unwrap_or_default();
        self.row([&effect.subject.to_string(), &seeds, &describe_range(effect, sizes), reason], tone)
    }
}

fn effects(report: &Report, limit: usize, style: &Style) -> String {
    let table = EffectColumns::of(report, style);
    let (mut rows, mut reasons) = (Vec::new(), BTreeSet::new());
    for effect in screen_order(&report.effects) {
        let tone = if effect.level <= EffectLevel::Warning { Tone::Warning } else { Tone::Plain };
        let (reason, short) =
            (effect.reason.clone().unwrap_or_default(), effect.wait.map(|wait| wait.label().to_owned()));
        let is_repeated = !style.has_details && !reason.is_empty() && !reasons.insert(reason.clone());
        let row = if effect.subject == EffectSubject::Deployment {
            Row::below(&seeds::description(effect, report), tone, reason, style)
        } else {
            let shortened = if is_repeated { short.as_ref() } else { None };
            table.effect(effect, &seeds::sizes(effect, report), shortened.unwrap_or(&reason), tone)
        };
        let min_lines = match effect.level {
            _ if rows.is_empty() && short.is_some() && effect.cause.is_some() => 2,
            _ if rows.is_empty() => 3,
            EffectLevel::Anomaly | EffectLevel::Warning
                if rows.len() == 1 && !is_repeated && short.is_none() =>
            {
                2
            }
            _ => 1,
        };
        rows.push(row.with_short(short).with_min_lines(min_lines));
    }
    let has_subjects = report.effects.iter().any(|effect| effect.subject != EffectSubject::Deployment);
    let titles = has_subjects.then(|| table.row(["subject", "seeds", "effect", "reason"], Tone::Faint));
    section(titles, &rows, limit, |count| counted(count, "smaller effect"), style)
}

fn advice(report: &Report, limit: usize, style: &Style) -> String {
    let shown = if style.has_details { report.changes.iter().collect() } else { changes::best(report) };
    if shown.is_empty() && !report.changes.is_empty() {
        let text = format!("no remedy among {}: -v", counted(report.changes.len() as u64, "tested change"));
        return section(None, &[Row::new("  ", Tone::Faint, text)], limit, |_| String::new(), style);
    }
    let title = changes::title(&shown);
    let results = Vec::from_iter(shown.iter().map(|change| changes::result(change, report)));
    let last = results.iter().map(|result| columns(result)).fold(0, usize::max).min(style.width / 3);
    let widest = shown.iter().map(|change| columns(&change.description)).fold(title.len(), usize::max);
    let width = widest.min(style.width.saturating_sub(last + 4));
    let rows = shown.iter().zip(results).map(|(change, result)| {
        Row::of_cells(&[(&change.description, width)], Tone::Plain, result).with_min_lines(usize::MAX)
    });
    section(
        Some(Row::of_cells(&[(&title, width)], Tone::Faint, "result")),
        &Vec::from_iter(rows),
        limit,
        |count| counted(count, "more change"),
        style,
    )
}

/// Says how the scenario can accept the harm of all seeds that ran.
fn acceptance(report: &Report) -> Option<String> {
    let mut found: BTreeSet<_> = report.harm().map(|harm| harm.anomaly).collect();
    for effect in seeds::others(report).iter().flat_map(|other| &other.effects) {
        if let EffectKind::Anomaly(anomaly) = effect.kind
            && anomaly.is_harm()
        {
            found.insert(anomaly);
        }
    }
    let words = Vec::from_iter(found.iter().map(|anomaly| anomaly.name()));
    if !report.has_unaccepted_harm() {
        return None;
    }
    Some(format!("to accept it: [expect] accept = {words:?}"))
}

/// Renders the commands that reproduce the run, and the path of its report.
fn footer(report: &Report, path: Option<&str>, style: &Style) -> String {
    let trace = if style.has_details || report.violated().next().is_some() {
        report.reproduce.trace_command.as_deref()
    } else {
        None
    };
    let mut out = String::new();
    for (label, text) in [("rerun", Some(&*report.reproduce.command)), ("trace", trace), ("report", path)] {
        if let Some(text) = text.filter(|text| !text.is_empty()) {
            out += &command(label, text, style);
        }
    }
    if out.is_empty() { out } else { format!("\n{out}") }
}

/// Renders a labelled command or path. A long one continues after a backslash, so that a shell still accepts it.
fn command(label: &str, text: &str, style: &Style) -> String {
    let (label, mut text) = (format!("  {label:<6}  "), printable(text));
    let room = style.width.saturating_sub(label.len() + 1);
    if !style.has_details && columns(&text) > room + 1 {
        let breaks = text.match_indices([' ', '/']).map(|(at, _)| at + 1);
        // Between quotes, a backslash would be part of the argument.
        let mut breaks =
            breaks.filter(|at| *at <= room && text[..*at].matches('\'').count().is_multiple_of(2));
        match breaks.next_back() {
            Some(at) if columns(&text[at..]) <= style.width => text.insert_str(at, "\\\n"),
            _ => text = "too long for the screen: -v".to_owned(),
        }
    }
    format!("{}{text}\n", style.paint(Tone::Faint, &label))
}
