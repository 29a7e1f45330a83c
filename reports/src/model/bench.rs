//! Performance figures: `kafkasim.bench/2`.

use serde::{Deserialize, Serialize};

/// The simulator's own performance, as measured by `cargo dev bench`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BenchReport {
    /// Always `kafkasim.bench/2`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.bench/2")))]
    pub schema: String,
    /// The benchmark results, in the order in which they were measured.
    pub measurements: Vec<Measurement>,
}

/// One benchmark measurement.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Measurement {
    /// The stable name of the measurement, e.g. `failover_seeds_per_cpu_min`.
    pub name: String,
    /// The value, rounded down to whole units.
    pub value: u64,
    /// The unit, e.g. `1/cpu_min`.
    pub unit: String,
    /// What exactly was measured.
    pub definition: String,
    /// The threshold that the value must meet; null if there is none.
    pub threshold: Option<Threshold>,
}

/// A performance threshold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Threshold {
    /// Whether the threshold is a minimum or a maximum.
    pub limit: Limit,
    /// The threshold, in the unit of the measurement.
    pub value: u64,
}

/// The direction of a threshold. A value equal to the threshold meets it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Limit {
    /// The measurement must be at least the threshold.
    AtLeast,
    /// The measurement must be at most the threshold.
    AtMost,
}

impl BenchReport {
    /// Creates a report from the given measurements.
    pub fn new(measurements: Vec<Measurement>) -> BenchReport {
        BenchReport { schema: <Self as crate::json::Document>::SCHEMA.to_owned(), measurements }
    }
}

impl Measurement {
    /// Returns whether the value meets its threshold, or `None` if it has none.
    pub fn meets_threshold(&self) -> Option<bool> {
        self.threshold.map(|threshold| match threshold.limit {
            Limit::AtLeast => self.value >= threshold.value,
            Limit::AtMost => self.value <= threshold.value,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_threshold_is_a_minimum_or_a_maximum() {
        let measurement = |value, limit| Measurement {
            value,
            threshold: Some(Threshold { limit, value: 10 }),
            ..Measurement::default()
        };
        assert_eq!(measurement(10, Limit::AtLeast).meets_threshold(), Some(true));
        assert_eq!(measurement(9, Limit::AtLeast).meets_threshold(), Some(false));
        assert_eq!(measurement(10, Limit::AtMost).meets_threshold(), Some(true));
        assert_eq!(measurement(11, Limit::AtMost).meets_threshold(), Some(false));
        assert_eq!(Measurement::default().meets_threshold(), None);
    }
}
