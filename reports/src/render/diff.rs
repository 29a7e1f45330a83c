//! Renders the result of `kafkasim diff`.

use super::style::{Style, Tone, columns, left, printable};
use crate::model::{Difference, RunDiff, Step};
use crate::time::seconds;

/// The maximum number of rows in a table of differences.
const ROWS: usize = 20;

/// Renders a comparison of two runs: their inputs, the first event that differs, and their results.
pub fn diff(diff: &RunDiff, style: &Style) -> String {
    let (word, sentence) = match (diff.has_same_events, diff.results.is_empty()) {
        (true, true) => ("SAME", "the same events, and the same result"),
        (true, false) => ("DIFFERENT", "the same events, but different results"),
        (false, true) => ("DIFFERENT", "different events, but the same result"),
        (false, false) => ("DIFFERENT", "different events and different results"),
    };
    let [a, b] = diff.runs.each_ref().map(|key| printable(key));
    let mut out = format!("{}: {sentence}\n  A  {a}\n  B  {b}\n", style.paint(Tone::Strong, word));
    if !diff.is_replayed {
        let reason = "a report cannot be replayed (different build or changed scenario file), \
                      so only results are compared";
        out += &style.wrapped("  ! ", Tone::Warning, reason);
    }
    out += &table("inputs, A -> B", &diff.inputs, style);
    out += &pair("the first event that differs", diff.first_event.as_ref(), style);
    let critical_event =
        if diff.first_major_event != diff.first_event { diff.first_major_event.as_ref() } else { None };
    out += &pair("the first fault, election or ISR change that differs", critical_event, style);
    out + &table("results, A -> B", &diff.results, style)
}

fn table(title: &str, rows: &[Difference], style: &Style) -> String {
    let Some(width) = rows.iter().take(ROWS).map(|row| columns(&row.name)).max() else {
        return String::new();
    };
    let mut out = style.title(title);
    for row in rows.iter().take(ROWS) {
        let [a, b] = row.values.each_ref().map(|value| value.as_deref().unwrap_or("(none)"));
        out += &style.wrapped(
            &format!("    {}  ", left(&printable(&row.name), width)),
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
    // Show microseconds if the two times are equal to the millisecond.
    let is_close =
        matches!(steps, [Some(a), Some(b)] if a.t_us != b.t_us && seconds(a.t_us) == seconds(b.t_us));
    let time =
        |us: u64| if is_close { format!("{}.{:06}s", us / 1_000_000, us % 1_000_000) } else { seconds(us) };
    let line = |(side, step): (&str, &Option<Step>)| match step {
        Some(step) => {
            let first = format!("    {side} {:>6} {:>10}  ", step.event, time(step.t_us));
            style.wrapped(&first, Tone::Plain, &format!("{}: {}", step.node, step.description))
        }
        None => format!("    {side} has ended\n"),
    };
    style.title(title) + &["A", "B"].into_iter().zip(steps).map(line).collect::<String>()
}
