//! `run --seeds`: the summary of anomalies and unavailability over all seeds.

use std::collections::BTreeMap;

use reports::Report;
use reports::model::{Anomaly, CheckLevel, CheckResult, EffectKind, EffectUnit, RunEffect};
use reports::render::counted;
use reports::stats::Quantiles;
use reports::time::seconds;

/// One row of the summary. The variants are in the order of the rows.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Measure {
    /// Violations of the check with this name.
    Violations(String),
    /// Application records with the effect that has this place in [`EffectKind::HARM`], and this label.
    Records(usize, &'static str),
    /// Partitions or processes that never recover.
    LeftUnavailable,
    /// Anomalies in Kafka's own data, such as committed offsets and metadata.
    InternalAnomalies,
    /// Exits of processes with this error.
    Exits(String),
    /// The longest time in which a partition accepted no writes, in microseconds.
    WritesUnavailable,
    /// The longest time in which a partition could not be read, in microseconds.
    ReadsUnavailable,
}

impl Measure {
    /// Returns the row that an effect counts towards, if any.
    fn of(effect: &RunEffect) -> Option<Measure> {
        let kind = effect.kind;
        let is_of_records =
            kind.anomaly().is_some() || matches!(kind, EffectKind::Unsent | EffectKind::ExpiredEarly);
        if is_of_records && effect.unit == EffectUnit::Records {
            let place = EffectKind::HARM.iter().position(|harm| *harm == kind);
            return Some(Measure::Records(place.unwrap_or(usize::MAX), kind.label()));
        }
        match kind {
            EffectKind::Anomaly(Anomaly::Unavailable) => Some(Measure::LeftUnavailable),
            EffectKind::Anomaly(_) => Some(Measure::InternalAnomalies),
            EffectKind::NoWrites => Some(Measure::WritesUnavailable),
            EffectKind::NoReads | EffectKind::NoProgress => Some(Measure::ReadsUnavailable),
            _ => None,
        }
    }

    fn title(&self) -> String {
        let title = match self {
            Measure::Violations(check) => return format!("violations of {check}"),
            Measure::Exits(error) => return format!("exits ({error})"),
            Measure::Records(_, label) => return format!("records {label}"),
            Measure::LeftUnavailable => "partitions or processes left unavailable",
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
        for effect in &report.effects {
            if let Some(measure) = Measure::of(effect) {
                let value = values.entry(measure).or_default();
                *value = effect.unit.combine(*value, effect.size.max(1));
            }
        }
        for exit in &report.run.operations.exits {
            *values.entry(Measure::Exits(exit.error.clone())).or_default() += exit.times_us.len() as u64;
        }
        Impact { seed: report.run.seed.0, values }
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
        text += "  no client waited for a second or more\n";
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_covers_only_the_affected_runs_and_names_the_worst_seed() {
        let lost = |seed, count| Impact { seed, values: [(Measure::Records(0, "lost"), count)].into() };
        let runs = [lost(1, 5), Impact { seed: 2, values: BTreeMap::new() }, lost(3, 90), lost(4, 7)];
        let words = summary(&runs).split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.ends_with("records lost 3 7 90 3 no client waited for a second or more"), "{words}");
        assert!(summary(&runs[1..2]).contains("no lost, duplicated or reordered records"));
    }
}
