//! Configurations compared on equal seeds: `kafkasim.sweep/1`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Seed, Tool};
use crate::stats::Quantiles;

/// A grid of configurations, and what each has cost. Without a budget its bytes are a function of binary, scenario, grid and seeds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SweepReport {
    /// Always `kafkasim.sweep/1`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.sweep/1")))]
    pub schema: String,
    /// The program.
    pub tool: Tool,
    /// The scenario's name.
    pub scenario: String,
    /// What is varied.
    pub axes: Vec<Axis>,
    /// The seeds of every cell that ran.
    pub seeds: Vec<Seed>,
    /// Whether all seeds and cells that were asked for are here; false for a sample.
    pub complete: bool,
    /// What is measured.
    pub measures: Vec<Measure>,
    /// Every combination of values; the last axis changes fastest.
    pub cells: Vec<Cell>,
}

/// One setting and its values.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Axis {
    /// As for `--set`, or `variant`.
    pub path: String,
    /// As for `--set`.
    pub values: Vec<String>,
}

/// Something of which each run has one number.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Measure {
    /// Its stable name.
    pub name: String,
    /// For the head of a column.
    pub title: String,
    /// What the number of one run is.
    pub definition: String,
    /// What it counts.
    pub unit: Unit,
}

/// What a measure counts. Less is better, except of `per-minute`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Unit {
    /// Records that came to harm; cells are compared by the sum over seeds, in which a rare loss shows.
    Records,
    /// Simulated microseconds in which nothing went on; compared by median and 99th percentile.
    StandstillUs,
    /// Simulated microseconds that something takes; compared by the median, as all below.
    LatencyUs,
    /// Records in a simulated minute.
    PerMinute,
    /// Bytes or machines.
    Count,
}

impl Unit {
    /// What cells are shown and compared by.
    pub fn statistics(self) -> &'static [Statistic] {
        match self {
            Unit::Records => &[Statistic::Sum],
            Unit::StandstillUs => &[Statistic::Median, Statistic::P99],
            Unit::LatencyUs | Unit::PerMinute | Unit::Count => &[Statistic::Median],
        }
    }
}

/// One number of a [`Spread`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Statistic {
    /// Of all seeds together.
    Sum,
    /// The middle seed.
    Median,
    /// The 99th percentile: the worst of fewer than 100 seeds.
    P99,
}

/// One configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Cell {
    /// Its place among the cells, from 1.
    pub number: u64,
    /// Its value on each axis.
    pub values: Vec<String>,
    /// What its figures are worth.
    pub state: CellState,
    /// Why it is refused, inconclusive or violated.
    pub reason: Option<String>,
    /// The number of a cell that is better in something, worse in nothing, promises as much, and is not beaten itself.
    pub beaten_by: Option<u64>,
    /// What its configuration does not promise, as `subject: trouble`, sorted.
    pub not_promised: Vec<String>,
    /// By name of the measure; one that no run has a number for is absent.
    pub figures: BTreeMap<String, Spread>,
    /// Runs its worst seed again; null if none ran.
    pub command: Option<String>,
}

/// What the figures of a cell are worth. Only those that are `measured` are compared.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CellState {
    /// There was no time for it.
    #[default]
    Skipped,
    /// Its values do not go together.
    Refused,
    /// Every seed met all its faults and came to its end.
    Measured,
    /// Some seed did not.
    Inconclusive,
    /// Some seed shows what no configuration allows; the records concerned are not in the figures.
    Violated,
}

/// One measure of one cell, over seeds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Spread {
    /// Of all seeds together.
    pub sum: u64,
    /// Over seeds.
    pub quantiles: Quantiles,
    /// In the order of the seeds; null where a run has no such number.
    pub by_seed: Vec<Option<u64>>,
}

impl Spread {
    /// `None` if no seed has a number.
    pub fn of(by_seed: Vec<Option<u64>>) -> Option<Spread> {
        let mut known: Vec<u64> = by_seed.iter().flatten().copied().collect();
        Some(Spread { quantiles: Quantiles::of(&mut known)?, sum: known.iter().sum(), by_seed })
    }

    /// One of its numbers.
    pub fn get(&self, statistic: Statistic) -> u64 {
        match statistic {
            Statistic::Sum => self.sum,
            Statistic::Median => self.quantiles.p50,
            Statistic::P99 => self.quantiles.p99,
        }
    }
}

impl SweepReport {
    /// How many cells are in this state.
    pub fn count(&self, state: CellState) -> u64 {
        self.cells.iter().filter(|cell| cell.state == state).count() as u64
    }
}
