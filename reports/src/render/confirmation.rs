//! The output of `confirm`: real beside simulated.

use std::collections::BTreeMap;

use super::style::{Style, Tone, columns, counted, left, printable};
use crate::model::{
    ComparedLimit, ComparedMeasure, Confirmation, LeaderAndIsr, ObservedVerdict, Quantity, SimulatedVerdict,
};

/// The number of partitions whose states are shown without `-v`.
const SHOWN_PARTITIONS: usize = 2;

/// Renders the comparison.
pub fn confirmation(result: &Confirmation, style: &Style) -> String {
    let real = &result.real;
    let kafka = format!("Kafka {}", real.kafka);
    let mut out = match (real.inconclusive.first(), result.differences()) {
        (Some(reason), _) => style.headline("INCONCLUSIVE", Tone::Warning, &format!("on {kafka}, {reason}")),
        (None, 0) => style.headline(
            "CONFIRMED",
            Tone::Good,
            &format!("the brokers of {kafka} give the simulated result"),
        ),
        (None, count) => style.headline(
            "DIFFERENT",
            Tone::Bad,
            &format!("{} from {kafka}", counted(count as u64, "difference")),
        ),
    };
    out += &format!("{}   1 real run, {} simulated\n", printable(&real.scenario), result.verdicts.len());
    for condition in conditions(result) {
        out += &style.wrapped("", Tone::Plain, &condition);
    }
    out + "\n" + &table(result, style) + &partitions(result, style) + &faults(result, style)
}

/// Returns what the comparison does not test, and what may have disturbed it.
fn conditions(result: &Confirmation) -> Vec<String> {
    let real = &result.real;
    let mut lines =
        vec!["the clients are kafkasim's on both sides, so no client library was tested".to_owned()];
    if let Some((min, max)) = real.restart_range_ms() {
        let (default_min, default_max) = result.default_restart_ms;
        lines.push(format!(
            "a restart took {}, as in these simulations; in `run` it takes {}",
            range(seconds(min), seconds(max)),
            range(seconds(default_min), seconds(default_max))
        ));
    }
    if real.is_partial() {
        lines.push("this old recording lacks key order, and its restarts include session waits".to_owned());
    }
    if let Some(load) = real.max_load_percent.filter(|load| *load > 100 && result.differences() > 0) {
        lines.push(format!("the machine's load reached {load}% of its cores"));
    }
    lines
}

/// Renders the faults of the real run, if there is a difference or with `-v`.
fn faults(result: &Confirmation, style: &Style) -> String {
    let all = &result.real.observed.faults;
    if all.is_empty() || result.differences() == 0 && !style.has_details {
        return String::new();
    }
    let mut out = "\n  faults on Kafka\n".to_owned();
    for fault in all {
        let mut text = printable(&fault.id);
        if !fault.targets.is_empty() {
            text += &format!(": {}", printable(&fault.targets.join(", ")));
        }
        if result.faults_with_other_targets.contains(&fault.id) {
            text += " (other targets in every simulation)";
        }
        out += &style.wrapped(&format!("    {:<11}", seconds(fault.at_ms)), Tone::Plain, &text);
    }
    out
}

fn limit_cells(limit: &ComparedLimit) -> [String; 4] {
    let word = |is_exceeded| if is_exceeded { "exceeded" } else { "held" };
    let exceeded = limit.seeds.iter().filter(|is_exceeded| **is_exceeded).count();
    let simulated = if exceeded == 0 || exceeded == limit.seeds.len() {
        format!("{} in `run`", word(exceeded > 0))
    } else {
        format!("exceeded on {exceeded} of {} seeds", limit.seeds.len())
    };
    match limit.is_exceeded {
        Some(real) => ["limit", &printable(&limit.name), word(real), &simulated].map(str::to_owned),
        None => ["limit", &printable(&limit.name), "-", "not measurable"].map(str::to_owned),
    }
}

fn table(result: &Confirmation, style: &Style) -> String {
    let verdict = word(result.real.verdict());
    let mut rows = vec![
        (["", "", "real", "simulated"].map(str::to_owned), true),
        (["verdict", "", verdict, &verdicts(&result.verdicts)].map(str::to_owned), result.has_same_verdict()),
    ];
    let mut absent = Vec::new();
    for quantity in [Quantity::Lost, Quantity::Duplicated, Quantity::Failed] {
        if result.measures.iter().all(|measure| measure.quantity != quantity) {
            absent.push(label(quantity));
        }
    }
    if !absent.is_empty() {
        rows.push((["all topics", &absent.join(", "), "0", "0"].map(str::to_owned), true));
    }
    rows.extend(result.measures.iter().map(|measure| (cells(measure), measure.agrees)));
    rows.extend(result.limits.iter().map(|limit| (limit_cells(limit), limit.agrees())));
    let width = |column: usize| rows.iter().map(|(cells, _)| columns(&cells[column])).max().unwrap_or(0);
    let mut out = String::new();
    for (cells, agrees) in &rows {
        let line: String = (0..3).map(|column| left(&cells[column], width(column) + 2)).collect();
        out += &format!("{} {line}{}\n", mark(*agrees, style), cells[3]);
    }
    out
}

fn mark(agrees: bool, style: &Style) -> String {
    if agrees { " ".to_owned() } else { style.paint(Tone::Bad, "!") }
}

fn word(verdict: ObservedVerdict) -> &'static str {
    match verdict {
        ObservedVerdict::Pass => "PASS",
        ObservedVerdict::Warning => "WARNING",
        ObservedVerdict::Anomaly => "HARM",
        ObservedVerdict::Inconclusive => "INCONCLUSIVE",
        ObservedVerdict::Fail => "FAIL",
    }
}

fn verdicts(runs: &[SimulatedVerdict]) -> String {
    let mut counts = BTreeMap::<String, usize>::new();
    for run in runs {
        let note = if run.has_internal_harm() { " (not measurable)" } else { "" };
        *counts.entry(format!("{}{note}", word(run.reported))).or_default() += 1;
    }
    let text =
        |(word, count): (String, usize)| if count == runs.len() { word } else { format!("{count} {word}") };
    counts.into_iter().map(text).collect::<Vec<_>>().join(", ")
}

fn label(quantity: Quantity) -> &'static str {
    match quantity {
        Quantity::Lost => "lost",
        Quantity::Duplicated => "duplicated",
        Quantity::Reordered => "reordered",
        Quantity::KeyMoved => "out of key order",
        Quantity::Failed => "failed",
        Quantity::Skipped => "skipped",
        Quantity::Offline => "partitions left offline",
        Quantity::Unsent => "lost unsent",
        Quantity::Pending => "unread at the end",
        Quantity::Exited => "exited",
        Quantity::NoWritesMs => "no writes",
        Quantity::NoReadsMs => "no reads",
        Quantity::Redelivered => "redelivered",
    }
}

fn seconds(ms: u64) -> String {
    format!("{}.{}s", ms / 1000, ms % 1000 / 100)
}

fn range(min: String, max: String) -> String {
    if min == max { min } else { format!("{min} to {max}") }
}

fn cells(measure: &ComparedMeasure) -> [String; 4] {
    let size = |value: u64| if measure.quantity.is_outage() { seconds(value) } else { value.to_string() };
    let range = range(size(measure.min), size(measure.max));
    [printable(&measure.subject), label(measure.quantity).to_owned(), size(measure.real), range]
}

/// Renders the states of the partitions, beginning with those that differ most.
fn partitions(result: &Confirmation, style: &Style) -> String {
    let mut changed: Vec<_> = result.partitions.iter().collect();
    if changed.is_empty() {
        return "\n  no leader or ISR has changed\n".to_owned();
    }
    changed.sort_by_key(|partition| (partition.agrees(), partition.real == partition.simulated));
    let mut out = format!(
        "\n  {} changed: {} with the same leaders, {} also with the same ISRs\n",
        counted(changed.len() as u64, "partition"),
        changed.iter().filter(|partition| partition.has_same_leaders).count(),
        changed.iter().filter(|partition| partition.real == partition.simulated).count(),
    );
    let shown = if style.has_details { changed.len() } else { SHOWN_PARTITIONS };
    for partition in changed.iter().take(shown) {
        let name = printable(&partition.partition);
        out += &format!("{} {name}, as leader[ISR]\n", mark(partition.agrees(), style));
        let line = |side: &str, all| style.wrapped(&format!("    {side:<11}"), Tone::Plain, &states(all));
        if partition.real == partition.simulated {
            out += &line("both", &partition.real);
        } else {
            out += &(line("real", &partition.real) + &line("simulated", &partition.simulated));
        }
    }
    if changed.len() > shown {
        out += &format!("  {} more: -v\n", changed.len() - shown);
    }
    out
}

fn states(states: &[LeaderAndIsr]) -> String {
    let text = |LeaderAndIsr(leader, isr): &LeaderAndIsr| {
        let isr = isr.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
        format!("{}[{isr}]", leader.map_or("none".to_owned(), |id| id.to_string()))
    };
    states.iter().map(text).collect::<Vec<_>>().join(" -> ")
}
