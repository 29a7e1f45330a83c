//! Reference evaluation of `FROM`, `JOIN` and `WHERE`. Tables converge to the same result in any order. The
//! result of a stream join depends on arrival order, so only bounds on it are known.

use std::collections::{BTreeMap, BTreeSet};

use super::{Logs, records};
use crate::expression::{explode, key_of};
use crate::query::{Join, JoinWindow, Query, Script, table};
use crate::value::{Record, Value};

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Requirement {
    Must,
    /// The row must be in the query's output, unless an input record arrived after the grace period.
    Should,
    May,
}

/// A set of alternative rows, of which at most one is emitted.
pub(super) struct Choice {
    pub options: BTreeSet<Record>,
    pub requirement: Requirement,
}

impl Choice {
    fn expected_rows(record: Record, requirement: Requirement) -> Choice {
        Choice { options: [record].into(), requirement }
    }

    /// Transforms each alternative row. If `change` drops one of them, the query may also emit no row.
    pub fn map(self, change: impl Fn(Record) -> Option<Record>) -> Choice {
        let options: Vec<Option<Record>> = self.options.into_iter().map(change).collect();
        let requirement = if options.contains(&None) { Requirement::May } else { self.requirement };
        Choice { options: options.into_iter().flatten().collect(), requirement }
    }
}

/// Returns the expected rows of a query before grouping or projection.
pub(super) fn expected_rows(script: &Script, query: &Query, logs: &Logs) -> impl Iterator<Item = Choice> {
    let is_table = script.relations[query.from].is_table;
    let read = |relation: usize| -> Vec<Record> {
        let all = records(&logs[relation]).map(|record| script.relations[relation].schema.widen(record));
        if is_table {
            table(all).into_iter().map(|(key, row)| Record::new(key, row, 0)).collect()
        } else {
            all.collect()
        }
    };
    let rows = match &query.join {
        Some(join) => joined(join, [read(query.from), read(join.with)], is_table),
        None => {
            read(query.from).into_iter().map(|row| Choice::expected_rows(row, Requirement::Must)).collect()
        }
    };
    rows.into_iter().map(|choice: Choice| choice.map(|row| filter_and_rekey(query, row))).flat_map(|choice| {
        match query.explode.as_ref().zip(choice.options.first()) {
            Some((array, only)) => explode(array, only)
                .into_iter()
                .map(|row| Choice::expected_rows(row, choice.requirement))
                .collect(),
            None => vec![choice],
        }
    })
}

/// Applies `WHERE` and the query's new key to a row. Returns `None` if the row is dropped.
pub(super) fn filter_and_rekey(query: &Query, mut row: Record) -> Option<Record> {
    let passes = query.filter.as_ref().is_none_or(|filter| filter.is_true(&row.key, &row.value));
    if let Some(by) = &query.new_key {
        row.key = key_of(by, &row.key, &row.value).into();
    }
    (passes && (query.grouping.is_none() || !row.key.value.is_null())).then_some(row)
}

fn joined(join: &Join, sides: [Vec<Record>; 2], is_table: bool) -> Vec<Choice> {
    let ends = sides.each_ref().map(|side| side.iter().map(|row| row.timestamp).max().unwrap_or(0));
    let mut by_key: BTreeMap<Value, [Vec<&Record>; 2]> = BTreeMap::new();
    for (side, rows) in sides.iter().enumerate() {
        for row in rows.iter().filter(|row| !row.value.is_null()) {
            let key =
                join.on[side].as_ref().map_or(row.key.value.clone(), |on| on.eval(&row.key, &row.value));
            by_key.entry(key).or_default()[side].push(row);
        }
    }
    let mut all = Vec::new();
    for (key, [lefts, rights]) in &by_key {
        let row = |own: &Record, pair: [&Value; 2], timestamp| {
            Record::new(
                if is_table { own.key.clone() } else { key.clone().into() },
                join.row(pair),
                timestamp,
            )
        };
        let partners = if key.is_null() { &[] } else { &rights[..] };
        // An unmatched stream record is optional: the join may wait for a match forever, or emit the record
        // just before a match arrives.
        let if_unmatched = if is_table || key.is_null() { Requirement::Must } else { Requirement::May };
        for left in lefts {
            let with = |right: &Value, timestamp| row(left, [&left.value, right], timestamp);
            let Some(JoinWindow { before, after, grace, .. }) = join.within else {
                // A stream record may have been joined with any version of the table's row, or with none.
                let none = (!is_table || partners.is_empty()).then_some(&Value::Null);
                let versions = partners.iter().map(|right| &right.value).chain(none);
                all.push(Choice {
                    options: versions.map(|right| with(right, left.timestamp)).collect(),
                    requirement: Requirement::Must,
                });
                continue;
            };
            for right in partners
                .iter()
                .filter(|right| (-before..=after).contains(&(right.timestamp - left.timestamp)))
            {
                let age = (ends[0] - left.timestamp).max(ends[1] - right.timestamp);
                let requirement =
                    if age < before + after + grace { Requirement::Must } else { Requirement::Should };
                all.push(Choice::expected_rows(
                    with(&right.value, left.timestamp.max(right.timestamp)),
                    requirement,
                ));
            }
            all.push(Choice::expected_rows(with(&Value::Null, left.timestamp), if_unmatched));
        }
        for right in rights.iter().filter(|_| !is_table || lefts.is_empty()) {
            all.push(Choice::expected_rows(
                row(right, [&Value::Null, &right.value], right.timestamp),
                if_unmatched,
            ));
        }
    }
    all.into_iter().map(|choice| choice.map(|row| (!row.value.is_null()).then_some(row))).collect()
}
