//! Two runs compared: `kafkasim.diff/1`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Anomaly, Report, Step};
use crate::time::seconds;

/// What `kafkasim diff A B` found. Of each pair the first is A's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RunDiff {
    /// Always `kafkasim.diff/1`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.diff/1")))]
    pub schema: String,
    /// `scenario[@variant]/seed-N`.
    pub runs: [String; 2],
    /// They have the same fingerprint.
    pub has_same_events: bool,
    /// Both could be run again. Otherwise a report is of another build or file, and no event is compared.
    pub is_replayed: bool,
    /// What they were given: seed, values of the scenario by path, version.
    pub causes: Vec<Difference>,
    /// The first facts that differ in anything; null for a run that was over.
    pub first_event: Option<[Option<Step>; 2]>,
    /// The first faults, elections, changes of an ISR and the like after the boot that differ in more than their time.
    pub first_turn: Option<[Option<Step>; 2]>,
    /// What came of them.
    pub results: Vec<Difference>,
}

impl RunDiff {
    /// The same events, judged alike.
    pub fn is_same(&self) -> bool {
        self.has_same_events && self.results.is_empty()
    }
}

/// One thing that differs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Difference {
    /// Its name.
    pub what: String,
    /// Its value in each run; null where it has none.
    pub values: [Option<String>; 2],
}

impl Difference {
    /// Of two lists of names and values, in their order.
    pub fn between(sides: [Vec<(String, String)>; 2]) -> Vec<Difference> {
        let maps = sides.clone().map(BTreeMap::from_iter);
        let mut seen = BTreeSet::new();
        let names =
            sides.into_iter().flatten().map(|(name, _)| name).filter(|name| seen.insert(name.clone()));
        let all =
            names.map(|what| Difference { values: maps.each_ref().map(|map| map.get(&what).cloned()), what });
        all.filter(|one| one.values[0] != one.values[1]).collect()
    }
}

impl Report {
    /// What came of the run, by name, the weightiest first.
    pub fn figures(&self) -> Vec<(String, String)> {
        let mut figures = vec![("verdict".to_owned(), self.verdict.to_string())];
        figures
            .extend(self.violated().map(|check| (check.name.clone(), format!("violated ({})", check.count))));
        for anomaly in Anomaly::ALL {
            let losses = self.permitted_losses.iter().filter(|loss| loss.anomaly == anomaly);
            figures.push((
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
            ("writes stood still", longest(|one| one.unwritable_us)),
            ("reads stood still", longest(|one| one.unread_us)),
            ("faults", self.faults.len().to_string()),
            ("failovers", self.failovers.len().to_string()),
            ("unclean elections", self.elections.partition_unclean.to_string()),
            ("changes of an ISR", self.isr_changes.len().to_string()),
            ("rebalances", self.groups.values().map(|group| group.rebalances).sum::<u64>().to_string()),
            (
                "records read again",
                self.groups.values().map(|group| group.duplicates).sum::<u64>().to_string(),
            ),
            ("simulated time", seconds(self.time.end_us)),
        ];
        figures.extend(plain.map(|(name, value)| (name.to_owned(), value)));
        figures
    }
}
