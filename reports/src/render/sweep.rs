//! Renders a sweep as a terminal table or as CSV.

use serde::Serialize;

use super::style::{Style, Tone, columns, counted, left, printable, right};
use crate::model::{Axis, Cell, CellState, Measure, Statistic, SweepReport, Unit};

/// The maximum number of cells whose `reason` is printed. JSON and CSV have all of them.
const REASONS: usize = 8;

/// A table column: one statistic of one measure, with a value for each cell.
#[derive(Serialize)]
pub(crate) struct Column<'a> {
    measure: &'a Measure,
    title: String,
    values: Vec<Option<u64>>,
    texts: Vec<String>,
    /// Whether all cells that ran have the same displayed value.
    is_even: bool,
}

/// Renders a sweep for the terminal. A dominated cell is dimmed and names the cell that is better.
pub fn sweep(report: &SweepReport, style: &Style) -> String {
    let (word, tone, reason) = first_line(report);
    let mut out = style.headline(word, tone, &reason);
    out.push_str(&style.wrapped("  ", Tone::Plain, &facts(report).join("   ")));
    let (even, uneven): (Vec<_>, Vec<_>) = figures(report).into_iter().partition(|column| column.is_even);
    out.push_str(&format!("\n{}\n", table(report, &uneven, style)));
    let describe = |column: &Column<'_>| {
        Some(format!("{} {}", column.title, column.texts[column.values.iter().position(Option::is_some)?]))
    };
    let even: Vec<String> = even.iter().filter_map(describe).collect();
    if !even.is_empty() {
        out.push_str(&style.wrapped("  in all cells  ", Tone::Plain, &even.join(", ")));
    }
    out.push_str(&style.wrapped(
        "  values        ",
        Tone::Faint,
        "record counts are sums over all seeds, other values are medians",
    ));
    let mut odd: Vec<(&Cell, &String)> =
        report.cells.iter().filter_map(|cell| Some((cell, cell.reason.as_ref()?))).collect();
    odd.sort_by_key(|(cell, _)| std::cmp::Reverse(cell.state));
    for (cell, reason) in odd.iter().take(REASONS) {
        out.push_str(&style.wrapped(&format!("  cell {:<9}", cell.number), Tone::Plain, reason));
        out.extend(cell.command.iter().map(|command| format!("{:16}{}\n", "", printable(command))));
    }
    out
}

/// Returns the verdict word, its tone and its reason.
pub(crate) fn first_line(report: &SweepReport) -> (&'static str, Tone, String) {
    let [violated, inconclusive, measured] =
        [CellState::Violated, CellState::Inconclusive, CellState::Measured].map(|state| report.count(state));
    let all = counted(violated + inconclusive + measured, "configuration");
    let has_anomaly = |cell: &&Cell| {
        let mut anomalies = report.measures.iter().filter(|measure| measure.unit == Unit::Records);
        anomalies.any(|measure| cell.figures.get(&measure.name).is_some_and(|spread| spread.sum > 0))
    };
    let unbeaten = measured - report.cells.iter().filter(|cell| cell.beaten_by.is_some()).count() as u64;
    match report.cells.iter().filter(has_anomaly).count() {
        _ if violated > 0 => ("FAIL", Tone::Bad, format!("a check was violated in {violated} of {all}")),
        _ if inconclusive > 0 => {
            ("INCONCLUSIVE", Tone::Doubt, format!("{inconclusive} of {all} cannot be compared"))
        }
        _ if measured == 0 => ("INCONCLUSIVE", Tone::Doubt, "no configuration was run".to_owned()),
        0 => ("PASS", Tone::Good, format!("no anomalies in {all}; {unbeaten} Pareto-optimal")),
        affected => {
            ("PERMITTED", Tone::Doubt, format!("anomalies in {affected} of {all}; {unbeaten} Pareto-optimal"))
        }
    }
}

/// Describes what was run: the scenario, the seeds, and whether the time budget ended the sweep early.
pub(crate) fn facts(report: &SweepReport) -> Vec<String> {
    let mut facts = vec![report.scenario.clone()];
    facts.extend(
        report
            .seeds
            .first()
            .zip(report.seeds.last())
            .map(|(first, last)| format!("seeds {first}..{last} in each cell")),
    );
    match report.count(CellState::Skipped) {
        0 if report.complete => {}
        0 => facts.push("partial: no time for more seeds".to_owned()),
        skipped => facts.push(format!("partial: no time for {}", counted(skipped, "more cell"))),
    }
    facts
}

/// Returns a label for each axis: the config name or scenario key, or the full path if that is ambiguous.
pub(crate) fn labels(axes: &[Axis]) -> Vec<&str> {
    fn short(path: &str) -> &str {
        path.split_once(".config.").or(path.rsplit_once('.')).map_or(path, |(_, name)| name)
    }
    let is_clear =
        |axis: &Axis| axes.iter().filter(|other| short(&other.path) == short(&axis.path)).count() == 1;
    axes.iter().map(|axis| if is_clear(axis) { short(&axis.path) } else { &axis.path }).collect()
}

/// Returns why the cell is not a candidate (dominated or not measured), or an empty string if it is one.
pub(crate) fn remark(cell: &Cell) -> String {
    match (cell.state, cell.beaten_by) {
        (_, Some(other)) => format!("{other} is better"),
        (CellState::Measured, None) => String::new(),
        (state, None) => word(state),
    }
}

fn word(state: CellState) -> String {
    format!("{state:?}").to_lowercase()
}

/// Returns a column for each statistic that has a value in at least one cell.
pub(crate) fn figures(report: &SweepReport) -> Vec<Column<'_>> {
    let mut all = Vec::new();
    for measure in &report.measures {
        for statistic in measure.unit.statistics() {
            let value = |cell: &Cell| cell.figures.get(&measure.name).map(|spread| spread.get(*statistic));
            let values: Vec<Option<u64>> = report.cells.iter().map(value).collect();
            let texts: Vec<String> = values.iter().map(|value| shown(*value, measure.unit)).collect();
            let Some(first) = values.iter().position(Option::is_some) else { continue };
            let is_even = report
                .cells
                .iter()
                .zip(&texts)
                .all(|(cell, text)| cell.figures.is_empty() || *text == texts[first]);
            let title =
                format!("{}{}", measure.title, if *statistic == Statistic::P99 { " p99" } else { "" });
            all.push(Column { measure, title, values, texts, is_even });
        }
    }
    all
}

fn shown(value: Option<u64>, unit: Unit) -> String {
    let tenths = |tenths: u64, unit: &str| format!("{}.{}{unit}", tenths / 10, tenths % 10);
    match (value, unit) {
        (None, _) => "-".to_owned(),
        (Some(count @ 0), _) | (Some(count), Unit::Records | Unit::Count) => count.to_string(),
        (Some(count), Unit::PerMinute) => tenths(count / 6, "/s"),
        (Some(us @ ..100_000), _) => tenths(us / 100, "ms"),
        (Some(us), _) => tenths(us / 100_000, "s"),
    }
}

fn table(report: &SweepReport, figures: &[Column<'_>], style: &Style) -> String {
    let of_cells = |text: &dyn Fn(&Cell) -> String| report.cells.iter().map(text).collect::<Vec<_>>();
    let mut all = vec![laid_out("cell", of_cells(&|cell| cell.number.to_string()), right)];
    for (place, label) in labels(&report.axes).into_iter().enumerate() {
        all.push(laid_out(label, of_cells(&|cell| printable(&cell.values[place])), left));
    }
    all.extend(figures.iter().map(|column| laid_out(&column.title, column.texts.clone(), right)));
    all.push(laid_out("", of_cells(&remark), left));
    let tone = |cell: &Cell| match cell.state {
        CellState::Skipped => None,
        CellState::Violated => Some(Tone::Bad),
        CellState::Inconclusive => Some(Tone::Doubt),
        CellState::Measured if cell.beaten_by.is_none() => Some(Tone::Plain),
        _ => Some(Tone::Faint),
    };
    let tones = [Some(Tone::Strong); TITLE_LINES].into_iter().chain(report.cells.iter().map(tone));
    let line = |(row, tone): (usize, Option<Tone>)| {
        let text: String = all.iter().flat_map(|column| ["  ", &column[row]]).collect();
        tone.filter(|_| !text.trim().is_empty()).map(|tone| style.paint(tone, text.trim_end()) + "\n")
    };
    tones.enumerate().filter_map(line).collect()
}

const TITLE_LINES: usize = 3;

/// Returns the lines of one column, padded to equal width: the title, wrapped as narrowly as possible, then
/// `texts`.
fn laid_out(title: &str, texts: Vec<String>, align: fn(&str, usize) -> String) -> Vec<String> {
    let title = printable(title);
    let broken = |max_width: usize| {
        let mut lines: Vec<String> = Vec::new();
        for word in title.split_inclusive([' ', '.', '_']) {
            match lines.last_mut() {
                Some(line) if columns(line) + columns(word.trim_end()) <= max_width => line.push_str(word),
                _ => lines.push(word.to_owned()),
            }
        }
        lines
    };
    let widest = |lines: &[String]| lines.iter().map(|line| columns(line.trim_end())).max().unwrap_or(0);
    let title = (widest(&texts)..).map(broken).find(|lines| lines.len() <= TITLE_LINES).unwrap_or_default();
    let lines = [vec![String::new(); TITLE_LINES - title.len()], title, texts].concat();
    let width = widest(&lines);
    lines.iter().map(|line| align(line.trim_end(), width)).collect()
}

/// Renders a sweep as CSV (RFC 4180), with a row for each cell. The columns of the measures are the same for
/// every scenario, and missing values are empty.
pub fn csv(report: &SweepReport) -> String {
    let mut titles = vec!["cell".to_owned()];
    titles.extend(report.axes.iter().map(|axis| axis.path.clone()));
    titles.extend(["state", "beaten_by", "seeds"].map(str::to_owned));
    for measure in &report.measures {
        titles.extend(["sum", "p50", "p99", "max"].map(|statistic| format!("{}_{statistic}", measure.name)));
    }
    titles.extend(["reason", "command"].map(str::to_owned));
    let row = |cell: &Cell| {
        let seeds = if cell.figures.is_empty() { 0 } else { report.seeds.len() };
        let mut fields = vec![cell.number.to_string()];
        fields.extend(cell.values.clone());
        fields.extend([
            word(cell.state),
            cell.beaten_by.map(|other| other.to_string()).unwrap_or_default(),
            seeds.to_string(),
        ]);
        for spread in report.measures.iter().map(|measure| cell.figures.get(&measure.name)) {
            let numbers =
                spread.map(|all| [all.sum, all.quantiles.p50, all.quantiles.p99, all.quantiles.max]);
            fields.extend(numbers.map(|all| all.map(|number| number.to_string())).unwrap_or_default());
        }
        fields.extend([&cell.reason, &cell.command].map(|text| text.clone().unwrap_or_default()));
        fields
    };
    let quoted = |field: String| match field.contains([',', '"', '\n', '\r']) {
        true => format!("\"{}\"", field.replace('"', "\"\"")),
        false => field,
    };
    let line = |fields: Vec<String>| fields.into_iter().map(quoted).collect::<Vec<_>>().join(",") + "\n";
    std::iter::once(titles).chain(report.cells.iter().map(row)).map(line).collect()
}
