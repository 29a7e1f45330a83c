//! A comparison of two runs: `kafkasim.diff/2`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Anomaly, Report, Step};
use crate::time::seconds;

/// The result of `kafkasim diff A B`. In each pair, the first element belongs to run A.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RunDiff {
    /// Always `kafkasim.diff/2`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.diff/2")))]
    pub schema: String,
    /// The keys of the two runs, as `scenario[@variant]/seed-N`.
    pub runs: [String; 2],
    /// Whether the runs have identical events, according to the hash over all of them.
    pub has_same_events: bool,
    /// Whether both runs could be replayed. If a report comes from a different build or scenario file, events
    /// are not compared.
    pub is_replayed: bool,
    /// The inputs that differ: the seed, scenario values by path, and the version.
    pub inputs: Vec<Difference>,
    /// The first pair of events that differ in any way. An element is null if that run had already ended.
    pub first_event: Option<[Option<Step>; 2]>,
    /// The first pair of major events after startup (faults, elections, ISR changes) that differ in more than
    /// their time.
    pub first_major_event: Option<[Option<Step>; 2]>,
    /// The results that differ between the runs, such as the verdict or the number of lost records.
    pub results: Vec<Difference>,
}

impl RunDiff {
    /// Returns whether the runs have the same events and the same results.
    pub fn is_same(&self) -> bool {
        self.has_same_events && self.results.is_empty()
    }
}

/// A named value that differs between two runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Difference {
    /// The name of the value.
    pub name: String,
    /// The value in each run; null if that run has none.
    pub values: [Option<String>; 2],
}

impl Difference {
    /// Returns the differences between two lists of names and values, in the order in which the names first
    /// appear.
    pub fn between(sides: [Vec<(String, String)>; 2]) -> Vec<Difference> {
        let maps = sides.clone().map(BTreeMap::from_iter);
        let mut seen = BTreeSet::new();
        let names =
            sides.into_iter().flatten().map(|(name, _)| name).filter(|name| seen.insert(name.clone()));
        let all =
            names.map(|name| Difference { values: maps.each_ref().map(|map| map.get(&name).cloned()), name });
        all.filter(|difference| difference.values[0] != difference.values[1]).collect()
    }
}

impl Report {
    /// Returns the main results of the run as names and values, most important first.
    pub fn main_results(&self) -> Vec<(String, String)> {
        let mut results = vec![("verdict".to_owned(), self.verdict.to_string())];
        results
            .extend(self.violated().map(|check| (check.name.clone(), format!("violated ({})", check.count))));
        for anomaly in Anomaly::ALL {
            let losses = self.permitted_anomalies.iter().filter(|loss| loss.anomaly == anomaly);
            results.push((
                format!("records {anomaly}, permitted"),
                losses.map(|loss| loss.count).sum::<u64>().to_string(),
            ));
        }
        let longest = |of: fn(&super::Availability) -> u64| {
            seconds(self.availability.values().map(of).max().unwrap_or(0))
        };
        let plain = [
            ("records written", self.clients.produced.to_string()),
            ("records acknowledged", self.clients.acked.to_string()),
            ("writes unavailable", longest(|availability| availability.unwritable_us)),
            ("reads unavailable", longest(|availability| availability.unreadable_us)),
            ("faults", self.faults.len().to_string()),
            ("failovers", self.failovers.len().to_string()),
            ("unclean elections", self.elections.partition_unclean.to_string()),
            ("ISR changes", self.isr_changes.len().to_string()),
            ("rebalances", self.groups.values().map(|group| group.rebalances).sum::<u64>().to_string()),
            (
                "records consumed more than once",
                self.groups
                    .values()
                    .map(|group| group.duplicates)
                    .chain(self.share_groups.values().map(|group| group.redeliveries))
                    .sum::<u64>()
                    .to_string(),
            ),
            ("simulated time", seconds(self.time.end_us)),
        ];
        results.extend(plain.map(|(name, value)| (name.to_owned(), value)));
        results
    }
}
