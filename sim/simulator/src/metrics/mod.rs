//! Kafka's metrics as Prometheus sees them: named and labelled series.
//!
//! The table of metrics is [`broker::metrics`], and the engine samples them.
//!
//! | file | contents |
//! |---|---|
//! | `naming.rs` | names and labels |
//! | `text.rs` | the OpenMetrics file of a run, and the response to a scrape |
//! | `plots.rs` | the metrics that the HTML page shows |

mod naming;
mod plots;
mod text;

use std::collections::BTreeMap;

use broker::metrics::{Metric, NAN, Subject};
use broker::time::Instant;
use engine::world::{SAMPLE_INTERVAL, ScrapeTarget};
use run::RunOutcome;

pub use naming::{NameStyle, Naming};
pub use plots::plots;
pub use text::{exposition, open_metrics, reference};

/// One time series.
#[derive(Debug, Clone, PartialEq)]
pub struct Series {
    /// The name of its metric.
    pub name: String,
    /// Its labels, with those of its target.
    pub labels: BTreeMap<String, String>,
    changes: Vec<(u64, Option<f64>)>,
}

impl Series {
    /// Creates a series from the times at which it changes, in microseconds and in order, each with its new value.
    pub fn new(name: String, labels: BTreeMap<String, String>, changes: Vec<(u64, Option<f64>)>) -> Series {
        Series { name, labels, changes }
    }

    /// Returns the value that a scrape at this time gets, which may be NaN; `None` if the series is absent.
    pub fn value_at(&self, t_us: u64) -> Option<f64> {
        self.changes[..self.changes.partition_point(|(at, _)| *at <= t_us)].last()?.1
    }
}

/// The series of a run.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Metrics {
    /// The series. Those of one metric are adjacent.
    pub series: Vec<Series>,
    /// The time between two samples, in microseconds.
    pub step_us: u64,
    /// The end of the run, in microseconds.
    pub end_us: u64,
}

impl Metrics {
    /// Returns the series of a run. There are none unless it [sampled them](run::RunOptions::samples_metrics).
    pub fn of(outcome: &RunOutcome, naming: &Naming) -> Metrics {
        let mut series = Vec::new();
        for metric in Metric::ALL {
            for (target, subject, changes) in sampled(outcome, *metric) {
                let mut labels = naming::target_labels(target, &outcome.plan);
                labels.extend(naming.labels_of(*metric, subject));
                let changes = changes.iter().map(|(at, value)| (at.0, value.map(as_float)));
                series.push(Series::new(naming.name(*metric), labels, changes.collect()));
            }
        }
        Metrics { series, step_us: SAMPLE_INTERVAL.as_micros() as u64, end_us: outcome.at.0 }
    }
}

/// The times at which a sampled series changes, each with its new value.
type Changes = [(Instant, Option<i64>)];

/// Returns the series of a metric, apart from those of the consumers that the simulator has added.
fn sampled(outcome: &RunOutcome, metric: Metric) -> Vec<(ScrapeTarget, &Subject, &Changes)> {
    let consumers = outcome.clusters().flat_map(|cluster| &cluster.plan.consumers);
    let verifiers: Vec<_> = consumers
        .filter(|consumer| consumer.is_verifier)
        .map(|consumer| ScrapeTarget::Client(consumer.host))
        .collect();
    let mut all = Vec::new();
    for ((target, series_metric, subject), changes) in &outcome.metrics {
        if *series_metric == metric && !verifiers.contains(target) {
            all.push((*target, subject, &changes[..]));
        }
    }
    all
}

fn as_float(value: i64) -> f64 {
    if value == NAN { f64::NAN } else { value as f64 }
}
