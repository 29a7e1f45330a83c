//! `run --seeds`: the summary of anomalies and unavailability over all seeds.

use std::collections::BTreeMap;

use reports::Report;
use reports::model::{Anomaly, CheckLevel, CheckResult};
use reports::render::{counted, counts_records};
use reports::stats::Quantiles;
use reports::time::seconds;

/// Shorter pauses in reading are ignored, because every consumer waits briefly when it starts.
const MIN_READ_PAUSE_US: u64 = 1_000_000;

/// One row of the summary. The variants are in the order of the rows.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Measure {
    /// Violations of the check with this name.
    Violations(String),
    /// Application records with an anomaly that the configuration permits.
    Records(Anomaly),
    /// Records that were lost in a producer's buffer or deleted early by retention.
    Dropped,
    /// Permitted anomalies in Kafka's own data, such as committed offsets and metadata.
    InternalAnomalies,
    /// Exits of processes with this error.
    Exits(String),
    /// The longest time in which a partition accepted no writes, in microseconds.
    WritesUnavailable,
    /// The longest time in which a partition could not be read, in microseconds.
    ReadsUnavailable,
}

impl Measure {
    fn title(&self) -> String {
        let title = match self {
            Measure::Violations(check) => return format!("violations of {check}"),
            Measure::Exits(error) => return format!("exits ({error})"),
            Measure::Records(Anomaly::Lost) => "records lost",
            Measure::Records(Anomaly::Duplicated) => "records duplicated",
            Measure::Records(Anomaly::Reordered) => "records reordered",
            Measure::Records(Anomaly::Unread) => "records never read",
            Measure::Records(Anomaly::Aborted) => "aborted records read",
            Measure::Records(Anomaly::Unavailable) => "partitions or processes left unavailable",
            Measure::Records(Anomaly::Damaged) => "records corrupted",
            Measure::Records(Anomaly::Unreplicated) => "records under-replicated",
            Measure::Records(Anomaly::Failed) => "failed or unknown sends",
            Measure::Dropped => "records unsent or deleted early",
            Measure::InternalAnomalies => "anomalies in internal topics",
            Measure::WritesUnavailable => "writes unavailable",
            Measure::ReadsUnavailable => "reads unavailable",
        };
        title.to_owned()
    }

    fn is_duration(&self) -> bool {
        matches!(self, Measure::WritesUnavailable | Measure::ReadsUnavailable)
    }
}

/// The anomalies and the unavailability of one run.
#[derive(Debug, Clone)]
pub struct Impact {
    seed: u64,
    /// The run's anomaly counts and unavailability durations, omitting those that are zero.
    values: BTreeMap<Measure, u64>,
}

impl Impact {
    /// Extracts the anomalies and the unavailability from the report of a run.
    pub fn of(report: &Report) -> Impact {
        let mut values = BTreeMap::new();
        for check in &report.checks {
            if check.result == CheckResult::Violated && check.level == CheckLevel::Error {
                values.insert(Measure::Violations(check.name.clone()), check.count.max(1));
            }
        }
        for loss in &report.permitted_anomalies {
            // A lost metadata quorum has no record count, but is still an anomaly.
            let (measure, count) = match counts_records(loss) {
                true => (Measure::Records(loss.anomaly), loss.count),
                false => (Measure::InternalAnomalies, loss.count.max(1)),
            };
            *values.entry(measure).or_default() += count;
        }
        for exit in &report.operations.exits {
            *values.entry(Measure::Exits(exit.error.clone())).or_default() += exit.times_us.len() as u64;
        }
        let windows = report.availability.values().flat_map(|partition| &partition.windows);
        let writes = windows.map(|window| window.to_us - window.from_us).max();
        let reads = report.longest_read_outage_us();
        values.insert(Measure::Dropped, report.dropped_records.iter().map(|dropped| dropped.count).sum());
        values.extend(writes.map(|us| (Measure::WritesUnavailable, us)));
        values.extend(reads.filter(|us| *us >= MIN_READ_PAUSE_US).map(|us| (Measure::ReadsUnavailable, us)));
        values.retain(|_, value| *value > 0);
        Impact { seed: report.seed.0, values }
    }
}

/// Renders a row for each measure that occurred: the number of affected runs, the median and the maximum
/// over those runs, and the first seed with the maximum.
pub fn summary(runs: &[Impact]) -> String {
    if runs.is_empty() {
        return String::new();
    }
    let mut by_measure = BTreeMap::<&Measure, Vec<u64>>::new();
    for (measure, value) in runs.iter().flat_map(|run| &run.values) {
        by_measure.entry(measure).or_default().push(*value);
    }
    let width = by_measure.keys().map(|measure| measure.title().len()).max().unwrap_or(0);
    let line = |[title, count, median, worst, seed]: [&str; 5]| {
        format!("  {title:<width$}  {count:>13}  {median:>9}  {worst:>9}  {seed:>10}\n")
    };
    let mut text = format!("\nanomalies and unavailability in {}\n", counted(runs.len() as u64, "run"));
    if !by_measure.is_empty() {
        text += &line(["", "runs affected", "median", "worst", "worst seed"]);
    }
    for (measure, values) in &mut by_measure {
        let quantiles = Quantiles::of(values).expect("a listed measure has a value");
        let worst_run = runs.iter().find(|run| run.values.get(measure) == Some(&quantiles.max));
        let seed = worst_run.expect("the maximum comes from a run").seed.to_string();
        let [median, worst] = [quantiles.p50, quantiles.max]
            .map(|value| if measure.is_duration() { seconds(value) } else { value.to_string() });
        text += &line([&measure.title(), &values.len().to_string(), &median, &worst, &seed]);
    }
    if by_measure.keys().all(|measure| measure.is_duration() || matches!(measure, Measure::Exits(_))) {
        text += "  no lost, duplicated or reordered records were detected\n";
    }
    if !by_measure.keys().any(|measure| measure.is_duration()) {
        text += "  no client waited for an unavailable partition\n";
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_covers_only_the_affected_runs_and_names_the_worst_seed() {
        let lost = |seed, count| Impact { seed, values: [(Measure::Records(Anomaly::Lost), count)].into() };
        let runs = [lost(1, 5), Impact { seed: 2, values: BTreeMap::new() }, lost(3, 90), lost(4, 7)];
        let words = summary(&runs).split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(
            words.ends_with("records lost 3 7 90 3 no client waited for an unavailable partition"),
            "{words}"
        );
        assert!(summary(&runs[1..2]).contains("no lost, duplicated or reordered records"));
    }
}
