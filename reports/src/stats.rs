//! Exact quantiles over integers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The median, 99th percentile and maximum of a set of measurements, by the nearest-rank method.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Quantiles {
    /// The median.
    pub p50: u64,
    /// The 99th percentile.
    pub p99: u64,
    /// The maximum.
    pub max: u64,
}

impl Quantiles {
    /// Sorts `values` in place and returns their quantiles, or `None` if the slice is empty.
    pub fn of(values: &mut [u64]) -> Option<Quantiles> {
        values.sort_unstable();
        let max = *values.last()?;
        Some(Quantiles { p50: nearest_rank(values, 50)?, p99: nearest_rank(values, 99)?, max })
    }
}

/// How often each value was measured. Its memory depends only on the number of distinct values.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Histogram(BTreeMap<u64, u64>);

impl Histogram {
    /// Counts `count` measurements of `value`.
    #[inline] // A simulation calls it for each record, and this crate is not optimised for speed.
    pub fn add(&mut self, value: u64, count: u64) {
        *self.0.entry(value).or_default() += count;
    }

    /// Returns the quantiles, or `None` if nothing was measured.
    pub fn quantiles(&self) -> Option<Quantiles> {
        let total: u64 = self.0.values().sum();
        let percentile = |percent: u64| {
            let mut seen = 0;
            self.0.iter().find_map(|(value, count)| {
                seen += count;
                if seen * 100 < total * percent {
                    return None;
                }
                Some(*value)
            })
        };
        Some(Quantiles { p50: percentile(50)?, p99: percentile(99)?, max: percentile(100)? })
    }
}

/// Returns the smallest value that is at least as large as `percent` percent of all values, or `None` if
/// there are none. `sorted` must be in ascending order. 0 gives the minimum, and 100 or more the maximum.
pub fn nearest_rank(sorted: &[u64], percent: u64) -> Option<u64> {
    let count = sorted.len() as u128;
    let rank = (count * u128::from(percent)).div_ceil(100).clamp(1, count.max(1));
    sorted.get(usize::try_from(rank - 1).ok()?).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_histogram_has_the_quantiles_of_its_values() {
        let mut histogram = Histogram::default();
        let mut values = Vec::new();
        for (value, count) in [(7, 1), (3, 1), (9, 2), (3, 95), (20, 1), (8, 120)] {
            assert_eq!(histogram.quantiles(), Quantiles::of(&mut values));
            histogram.add(value, count);
            values.extend((0..count).map(|_| value));
        }
    }

    /// Computes a percentile directly from its definition, as a reference.
    fn naive(values: &[u64], percent: u64) -> u64 {
        let enough = |candidate: u64| {
            let not_above = values.iter().filter(|value| **value <= candidate).count() as u64;
            not_above * 100 >= percent * values.len() as u64
        };
        values.iter().copied().filter(|value| enough(*value)).min().unwrap()
    }

    #[test]
    fn an_empty_slice_has_no_quantiles() {
        assert_eq!(Quantiles::of(&mut []), None);
        assert_eq!(nearest_rank(&[], 50), None);
    }

    #[test]
    fn a_single_value_is_every_quantile() {
        assert_eq!(Quantiles::of(&mut [7]), Some(Quantiles { p50: 7, p99: 7, max: 7 }));
    }

    #[test]
    fn a_hundred_values() {
        let mut values: Vec<u64> = (1..=100).rev().collect();
        assert_eq!(Quantiles::of(&mut values), Some(Quantiles { p50: 50, p99: 99, max: 100 }));
    }

    #[test]
    fn every_size_agrees_with_the_definition() {
        for count in 1..250u64 {
            let mut values: Vec<u64> = (0..count).map(|index| index * 7919 % 101).collect();
            let model = values.clone();
            let got = Quantiles::of(&mut values).unwrap();
            assert_eq!((got.p50, got.p99), (naive(&model, 50), naive(&model, 99)), "{count} values");
            assert_eq!(nearest_rank(&values, 0), values.first().copied());
            assert_eq!(nearest_rank(&values, 100), Some(got.max));
        }
    }
}
