//! Reference evaluation of `FROM`, `JOIN` and `WHERE`. Tables converge to the same result in any order. The
//! result of a stream join depends on arrival order, so only bounds on it are known.

use std::collections::{BTreeMap, BTreeSet};

use super::Logs;
use crate::expression::Expr;
use crate::query::{Join, JoinWindow, Query, Script, table};
use crate::value::{Key, Millis, Record, Value};

/// How certain a row is, from most to least.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Requirement {
    Must,
    /// The row must be in the query's output, unless an input record arrived after the grace period.
    Should,
    May,
}

/// A row that a join of tables has kept, although its inputs no longer match.
pub(super) struct RetainedRow {
    /// The index of the join in its query.
    pub join: usize,
    pub row: Record,
}

/// A set of alternative rows, of which at most one is emitted.
pub(super) struct Choice {
    pub options: BTreeSet<Record>,
    pub requirement: Requirement,
}

impl Choice {
    fn only(record: Record, requirement: Requirement) -> Choice {
        Choice { options: [record].into(), requirement }
    }

    /// Returns each alternative row with the requirement that it has by itself.
    fn alternatives(&self) -> impl Iterator<Item = (&Record, Requirement)> {
        let requirement = if self.options.len() == 1 { self.requirement } else { Requirement::May };
        self.options.iter().map(move |row| (row, requirement))
    }

    /// Transforms each alternative row. If `change` drops one of them, the query may also emit no row.
    pub fn map(self, change: impl Fn(Record) -> Option<Record>) -> Choice {
        let options: Vec<Option<Record>> = self.options.into_iter().map(change).collect();
        let requirement = if options.contains(&None) { Requirement::May } else { self.requirement };
        Choice { options: options.into_iter().flatten().collect(), requirement }
    }
}

/// Returns the expected rows of a query before grouping or projection. The joins also yield `retained`.
pub(super) fn expected_rows(
    script: &Script,
    query: &Query,
    logs: &Logs,
    retained: &[RetainedRow],
) -> impl Iterator<Item = Choice> {
    let rows = joined_rows(script, query.from, &query.joins, logs, retained);
    rows.into_iter().map(|choice| choice.map(|row| filter_and_rekey(query, row))).flat_map(|choice| {
        if query.explode.is_empty() {
            return vec![choice];
        }
        let rows = |(row, requirement)| {
            exploded(&query.explode, row).into_iter().map(move |row| Choice::only(row, requirement))
        };
        choice.alternatives().flat_map(rows).collect()
    })
}

/// Returns the rows of a relation after these joins. The joins also yield `retained`.
pub(super) fn joined_rows(
    script: &Script,
    from: usize,
    joins: &[Join],
    logs: &Logs,
    retained: &[RetainedRow],
) -> Vec<Choice> {
    let is_table = script.relations[from].is_table;
    let read = |relation: usize| -> Vec<Record> {
        let all = logs[relation]
            .iter()
            .flatten()
            .map(|entry| script.relations[relation].schema.widen(entry.record.clone(), entry.position));
        if is_table {
            table(all).into_iter().map(|(key, row)| Record::new(key, row, 0)).collect()
        } else {
            all.collect()
        }
    };
    let mut rows: Vec<_> = read(from).into_iter().map(|row| Choice::only(row, Requirement::Must)).collect();
    for (n, join) in joins.iter().enumerate() {
        let right = read(join.with);
        let joined = Joined { join, is_table, rights: by_key(join, &right) };
        let all = match join.within {
            Some(within) => joined.with_stream(&rows, &right, within),
            None => joined.with_table(&rows),
        };
        rows =
            all.into_iter().map(|choice| choice.map(|row| (!row.value.is_null()).then_some(row))).collect();
        for retained in retained.iter().filter(|retained| retained.join == n) {
            rows.push(Choice::only(retained.row.clone(), Requirement::Must));
        }
    }
    rows
}

/// Returns the value of each expression for a row.
pub(super) fn evaluate(columns: &[Expr], row: &Record) -> Vec<Value> {
    columns.iter().map(|column| column.eval(&row.key, &row.value)).collect()
}

/// Returns copies of a row, each extended by the next element of every array, until all arrays have ended.
fn exploded(arrays: &[Expr], row: &Record) -> Vec<Record> {
    let arrays = evaluate(arrays, row);
    let mut rows = Vec::new();
    while !row.value.is_null() && arrays.iter().any(|array| rows.len() < array.fields().len()) {
        let mut fields = row.value.fields().to_vec();
        fields.extend(arrays.iter().map(|array| array.field(rows.len())));
        rows.push(Record { value: Value::row(fields), ..row.clone() });
    }
    rows
}

/// Returns the key with these columns. It is null if there are none.
fn key_of(mut columns: Vec<Value>) -> Value {
    if columns.len() > 1 { Value::row(columns) } else { columns.pop().into() }
}

/// Applies `WHERE` and the query's new key to a row. Returns `None` if the row is dropped.
pub(super) fn filter_and_rekey(query: &Query, mut row: Record) -> Option<Record> {
    let passes = query.filter.as_ref().is_none_or(|filter| filter.is_true(&row.key, &row.value));
    if let Some(by) = &query.new_key {
        let mut columns = evaluate(by, &row);
        if query.grouping.is_some() {
            let is_complete = !row.value.is_null() && !columns.contains(&Value::Null);
            row.key = Key::from(if is_complete { key_of(columns) } else { Value::Null });
        } else {
            // A record without a value keeps only the key columns that do not depend on one.
            let missing =
                columns.iter_mut().zip(by).filter(|(_, by)| row.value.is_null() && !by.columns().is_empty());
            for (column, _) in missing {
                *column = Value::Null;
            }
            row.key.value = key_of(columns);
        }
    }
    if passes && (query.grouping.is_none() || !row.key.value.is_null()) { Some(row) } else { None }
}

/// Returns the value on which a row of one side is joined.
fn join_key(join: &Join, side: usize, row: &Record) -> Value {
    join.on[side].as_ref().map_or(row.key.value.clone(), |on| on.eval(&row.key, &row.value))
}

fn by_key<'a>(join: &Join, rights: &'a [Record]) -> BTreeMap<Value, Vec<&'a Record>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for row in rights.iter().filter(|row| !row.value.is_null()) {
        all.entry(join_key(join, 1, row)).or_default().push(row);
    }
    all
}

/// One join with the rows of its right side.
struct Joined<'a> {
    join: &'a Join,
    /// Whether both sides are tables.
    is_table: bool,
    rights: BTreeMap<Value, Vec<&'a Record>>,
}

impl Joined<'_> {
    /// Returns a left row's key in the result, and the right rows with its join key.
    fn partners(&self, left: &Record) -> (Key, &[&Record]) {
        let key = join_key(self.join, 0, left);
        let partners = match self.rights.get(&key) {
            Some(rights) if !key.is_null() => rights.as_slice(),
            _ => &[],
        };
        (if self.is_table { left.key.clone() } else { key.into() }, partners)
    }

    /// Returns the result of a pair, either of which may be missing. Its value is null if the join yields none.
    fn row(&self, key: &Key, [left, right]: [&Value; 2], timestamp: Millis) -> Record {
        let Join { is_outer: [keeps_left, keeps_right], widths: [left_width, right_width], .. } = *self.join;
        let exists = match (left.is_null(), right.is_null()) {
            (false, false) => true,
            (false, true) => keeps_left,
            (true, false) => keeps_right,
            (true, true) => false,
        };
        let mut fields = left.fields().to_vec();
        fields.resize(left_width, Value::Null);
        fields.extend_from_slice(right.fields());
        fields.resize(left_width + right_width, Value::Null);
        let value = if exists { Some(Value::row(fields)) } else { None };
        Record::new(key.clone(), value.into(), timestamp)
    }

    /// Returns the right rows as results without a match, for the keys that have a requirement.
    fn unmatched_rights(&self, requirement: impl Fn(&Value) -> Option<Requirement>) -> Vec<Choice> {
        let rows = self.rights.iter().flat_map(|(key, rows)| rows.iter().map(move |right| (key, right)));
        let choice = |(key, right): (&Value, &&Record)| {
            Some(Choice::only(
                self.row(&key.clone().into(), [&Value::Null, &right.value], right.timestamp),
                requirement(key)?,
            ))
        };
        rows.filter_map(choice).collect()
    }

    /// A stream record may have been joined with any version of the table's row, or with none.
    fn with_table(&self, lefts: &[Choice]) -> Vec<Choice> {
        let versions = |left: &Record| {
            let (key, partners) = self.partners(left);
            let none = (!self.is_table || partners.is_empty()).then_some(&Value::Null);
            if left.value.is_null() {
                return Vec::new();
            }
            let rights = partners.iter().map(|right| &right.value).chain(none);
            rights.map(|right| self.row(&key, [&left.value, right], left.timestamp)).collect::<Vec<_>>()
        };
        let choice = |left: &Choice| Choice {
            options: left.options.iter().flat_map(versions).collect(),
            requirement: left.requirement,
        };
        let keys: BTreeSet<&Value> =
            lefts.iter().flat_map(|expected| &expected.options).map(|left| &left.key.value).collect();
        let unmatched =
            self.unmatched_rights(|key| (self.is_table && !keys.contains(key)).then_some(Requirement::Must));
        lefts.iter().map(choice).chain(unmatched).collect()
    }

    fn with_stream(
        &self,
        lefts: &[Choice],
        rights: &[Record],
        JoinWindow { before, after, grace, .. }: JoinWindow,
    ) -> Vec<Choice> {
        let lefts: Vec<_> = lefts.iter().flat_map(Choice::alternatives).collect();
        let left_end = lefts.iter().map(|(row, _)| row.timestamp).max().unwrap_or(0);
        let right_end = rights.iter().map(|row| row.timestamp).max().unwrap_or(0);
        // An unmatched record is optional: the join may wait for a match forever, or emit the record just before a match arrives.
        let if_unmatched = |key: &Value| if key.is_null() { Requirement::Must } else { Requirement::May };
        let mut all = self.unmatched_rights(|key| Some(if_unmatched(key)));
        for (left, certainty) in lefts.into_iter().filter(|(left, _)| !left.value.is_null()) {
            let (key, partners) = self.partners(left);
            for right in partners
                .iter()
                .filter(|right| (-before..=after).contains(&(right.timestamp - left.timestamp)))
            {
                let age = (left_end - left.timestamp).max(right_end - right.timestamp);
                let requirement =
                    if age < before + after + grace { Requirement::Must } else { Requirement::Should };
                let row = self.row(&key, [&left.value, &right.value], left.timestamp.max(right.timestamp));
                all.push(Choice::only(row, requirement.max(certainty)));
            }
            let row = self.row(&key, [&left.value, &Value::Null], left.timestamp);
            all.push(Choice::only(row, if_unmatched(&key.value).max(certainty)));
        }
        all
    }
}
