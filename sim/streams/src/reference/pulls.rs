//! Reference evaluation of pull queries, from the changelog of the store that an instance queries.

use std::collections::BTreeMap;

use super::rows::evaluate;
use crate::query::{PullQuery, Script};
use crate::value::{Key, Record, Value};

/// The changes of each key in one partition of a changelog, with their offsets in ascending order.
#[derive(Debug, Default)]
pub struct StoreHistory(BTreeMap<Key, Vec<(i64, Record)>>);

impl StoreHistory {
    /// Creates the history from the records of a changelog partition, in the order of their offsets.
    pub fn new(changes: impl IntoIterator<Item = (i64, Record)>) -> StoreHistory {
        let mut history = StoreHistory::default();
        for (offset, change) in changes {
            history.0.entry(change.key.clone()).or_default().push((offset, change));
        }
        history
    }

    /// Returns the rows that a pull query selects after all changes below `offset`.
    pub fn query(&self, script: &Script, pull: &PullQuery, offset: i64) -> Vec<Value> {
        let Some(query) = script.queries.iter().find(|query| query.into == pull.from) else {
            return Vec::new();
        };
        // An aggregation applies `WHERE` before its store.
        let condition = query.grouping.as_ref().map_or(&query.filter, |grouping| &grouping.having);
        let rows = self.0.values().filter_map(|changes| {
            let (_, row) = changes[..changes.partition_point(|(at, _)| *at < offset)].last()?;
            let passes =
                !row.value.is_null() && condition.iter().all(|filter| filter.is_true(&row.key, &row.value));
            if passes {
                Some(Record { value: Value::row(evaluate(&query.select, row)), ..row.clone() })
            } else {
                None
            }
        });
        pull.evaluate(script, rows)
    }
}
