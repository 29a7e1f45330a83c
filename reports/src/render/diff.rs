//! Two runs compared, on the terminal.

use super::style::{Style, Tone, columns, left, printable};
use crate::model::{Difference, RunDiff, Step};
use crate::time::seconds;

/// Two files that have little in common differ in more than anybody reads.
const ROWS: usize = 20;

/// Why they differ, where they part, and what comes of it.
pub fn diff(diff: &RunDiff, style: &Style) -> String {
    let (word, sentence) = match (diff.has_same_events, diff.results.is_empty()) {
        (true, true) => ("SAME", "the same events, and the same result"),
        (true, false) => ("DIFFERENT", "the same events, judged differently"),
        (false, true) => ("DIFFERENT", "other events, and the same result"),
        (false, false) => ("DIFFERENT", "other events, and another result"),
    };
    let [a, b] = diff.runs.each_ref().map(|key| printable(key));
    let mut out = format!("{}: {sentence}\n  A  {a}\n  B  {b}\n", style.paint(Tone::Strong, word));
    if !diff.is_replayed {
        let why = "a report is of another build, or its file has changed: its events cannot be seen again, only results are compared";
        out += &style.wrapped("  ! ", Tone::Doubt, why);
    }
    out += &table("what they were given, A -> B", &diff.causes, style);
    out += &pair("the first event that differs", diff.first_event.as_ref(), style);
    let turn = diff.first_turn.as_ref().filter(|_| diff.first_turn != diff.first_event);
    out += &pair("where they first take another turn", turn, style);
    out + &table("what came of it, A -> B", &diff.results, style)
}

fn table(title: &str, rows: &[Difference], style: &Style) -> String {
    let Some(width) = rows.iter().take(ROWS).map(|row| columns(&row.what)).max() else {
        return String::new();
    };
    let mut out = style.title(title);
    for row in rows.iter().take(ROWS) {
        let [a, b] = row.values.each_ref().map(|value| value.as_deref().unwrap_or("(none)"));
        out += &style.wrapped(
            &format!("    {}  ", left(&printable(&row.what), width)),
            Tone::Plain,
            &format!("{a} -> {b}"),
        );
    }
    if rows.len() > ROWS {
        out += &format!("    and {} more, with --format json\n", rows.len() - ROWS);
    }
    out
}

fn pair(title: &str, steps: Option<&[Option<Step>; 2]>, style: &Style) -> String {
    let Some(steps) = steps else { return String::new() };
    // What differs may be a few microseconds and nothing else.
    let is_close =
        matches!(steps, [Some(a), Some(b)] if a.t_us != b.t_us && seconds(a.t_us) == seconds(b.t_us));
    let time =
        |us: u64| if is_close { format!("{}.{:06}s", us / 1_000_000, us % 1_000_000) } else { seconds(us) };
    let line = |(side, step): (&str, &Option<Step>)| match step {
        Some(step) => {
            let first = format!("    {side} {:>6} {:>10}  ", step.event, time(step.t_us));
            style.wrapped(&first, Tone::Plain, &format!("{}: {}", step.node, step.what))
        }
        None => format!("    {side} is over\n"),
    };
    style.title(title) + &["A", "B"].into_iter().zip(steps).map(line).collect::<String>()
}
