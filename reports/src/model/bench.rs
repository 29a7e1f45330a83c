//! Performance figures: `kafkasim.bench/1`.

use serde::{Deserialize, Serialize};

/// The measurements of `kafkasim bench`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BenchReport {
    /// Always `kafkasim.bench/1`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.bench/1")))]
    pub schema: String,
    /// The figures, in the order in which they were measured.
    pub figures: Vec<Figure>,
}

/// One benchmark measurement.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Figure {
    /// The stable name of the measurement, e.g. `failover_seeds_per_cpu_min`.
    pub name: String,
    /// The value, rounded down to whole units.
    pub value: u64,
    /// The unit, e.g. `1/cpu_min`.
    pub unit: String,
    /// What exactly was measured.
    pub definition: String,
    /// The threshold that the value must meet; null if there is none.
    pub bar: Option<Bar>,
}

/// A performance threshold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Bar {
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
    /// More is better.
    AtLeast,
    /// Less is better.
    AtMost,
}

impl BenchReport {
    /// Creates a report from the given measurements.
    pub fn new(figures: Vec<Figure>) -> BenchReport {
        BenchReport { schema: <Self as crate::json::Document>::SCHEMA.to_owned(), figures }
    }
}

impl Figure {
    /// Returns whether the value meets its threshold, or `None` if it has none.
    pub fn reaches_bar(&self) -> Option<bool> {
        self.bar.map(|bar| match bar.limit {
            Limit::AtLeast => self.value >= bar.value,
            Limit::AtMost => self.value <= bar.value,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_threshold_is_a_minimum_or_a_maximum() {
        let figure =
            |value, limit| Figure { value, bar: Some(Bar { limit, value: 10 }), ..Figure::default() };
        assert_eq!(figure(10, Limit::AtLeast).reaches_bar(), Some(true));
        assert_eq!(figure(9, Limit::AtLeast).reaches_bar(), Some(false));
        assert_eq!(figure(10, Limit::AtMost).reaches_bar(), Some(true));
        assert_eq!(figure(11, Limit::AtMost).reaches_bar(), Some(false));
        assert_eq!(Figure::default().reaches_bar(), None);
    }
}
