//! The refinement check: evaluates each query directly over all of its input and compares the result with the
//! output topic. There are no state stores: rows are collected in lists and counted. Only scalar expressions
//! and formats are shared with the processors.
//!
//! | file | purpose |
//! |---|---|
//! | `rows.rs` | `FROM`, `JOIN`, `WHERE`: which rows are required and which are allowed |
//! | `groups.rs` | `GROUP BY` and `WINDOW` |
//! | `lineage.rs` | which records a result is computed from |
//! | `pulls.rs` | pull queries on the changelog of a store |
//!
//! Whether a record is late depends on the order in which the aggregation received it. That order is taken
//! from the repartition topic, which is first checked against the expected rows.

mod groups;
mod lineage;
mod pulls;
mod rows;

use std::collections::{BTreeMap, BTreeSet};

use self::groups::Groups;
pub use self::lineage::Lineage;
pub use self::pulls::StoreHistory;
use self::rows::{Choice, Requirement, RetainedRow};
use crate::query::{Query, Windows, table};
use crate::topology::{Aggregation, TopicId, Topology};
use crate::value::{Key, Millis, Position, Record, Value};

/// A committed record of a topic, with what is known about its writer and readers.
#[derive(Debug, Clone)]
pub struct Entry {
    pub record: Record,
    pub position: Position,
    /// Whether the application itself wrote the record.
    pub is_from_application: bool,
    /// Whether a task (re)started between the previous record and this one, which resets its stream time.
    pub follows_task_start: bool,
}

/// The committed records of each topic of a topology, by partition.
pub type Logs = [Vec<Vec<Entry>>];

/// A known cause for which Kafka Streams may differ from the reference result although each record is
/// processed exactly once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DifferenceCause {
    /// Records arrived after the grace period.
    Late,
    /// A newly started task accepted a record for a closed window (KAFKA-9368).
    Reopened,
    /// An inner foreign-key join drops a "no match" response if the left row has changed in the meantime, and
    /// requests no other.
    Overtaken,
    /// Both sides of an inner join of tables deleted a key before their record caches were flushed. Each deletion then
    /// finds no partner, and emits nothing (`KTableKTableInnerJoin`).
    DeletedTogether,
    /// A window had left its retention when it closed, so `EMIT FINAL` did not find its result.
    Expired,
    /// Records with the same key are in several partitions.
    Scattered,
}

impl DifferenceCause {
    /// Returns whether this can happen in an application with or without a record cache.
    pub fn is_possible(self, has_cache: bool) -> bool {
        match self {
            DifferenceCause::DeletedTogether => has_cache,
            DifferenceCause::Expired => !has_cache,
            _ => true,
        }
    }
}

/// One mismatch between an output topic and a direct evaluation of the SQL query that writes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    pub topic: TopicId,
    /// The number of records that the output contains or has aggregated, minus the expected number: positive
    /// for duplicates, negative for losses. It is 0 if the count is right or unknown.
    pub surplus: i64,
    /// Whether the input is an unwindowed stream without `HAVING`, so that reprocessing records can make the output count too
    /// many records but never too few.
    pub only_grows: bool,
    pub cause: Option<DifferenceCause>,
    /// The key of the affected row or record, if the difference concerns one.
    pub key: Option<Value>,
    /// The records that can have affected the result.
    pub lineage: Lineage,
    pub mismatch: Mismatch,
}

/// What the output has, and what the query gives. Keys and values are in the form in which they are printed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Mismatch {
    #[error(
        "record {key} (value {value}, timestamp {timestamp}): the output has {found}, the query gives {expected}"
    )]
    RecordCount { key: String, value: String, timestamp: Millis, found: i64, expected: i64 },
    #[error("records with timestamp {timestamp}: the output has {found}, the query gives {expected}")]
    CountAtTimestamp { timestamp: Millis, found: i64, expected: i64 },
    #[error("{count} records arrived after the grace period")]
    LateRecords { count: i64 },
    #[error("row {key} is {found}, expected {expected}")]
    Row { key: String, found: String, expected: String },
}

/// The result of comparing an output stream or table with a direct evaluation of its SQL query.
#[derive(Debug, Clone, Default)]
pub struct Comparison {
    /// The number of rows and records compared.
    pub examined: u64,
    /// The number of input records in windows whose final result is not due yet.
    pub in_open_windows: u64,
    pub differences: Vec<Difference>,
}

/// Compares the output topic of a stream or table with the result of evaluating its queries directly over
/// the records that the application has `received` and processed. `written` has its committed output.
pub fn compare(topology: &Topology, received: &Logs, written: &Logs, relation: usize) -> Comparison {
    let mut comparison = compare_with(topology, received, written, relation, &[]);
    let mut queries = topology.script.queries.iter().zip(&topology.table_stores);
    let Some((query, stores)) = queries.find(|(query, _)| query.into == relation) else { return comparison };
    for (index, (join, store)) in query.joins.iter().zip(stores).enumerate() {
        let retained = retained_rows(topology, received, query, index, &written[*store]);
        if retained.is_empty() {
            continue;
        }
        let is_foreign_key = join.on[0].is_some();
        let cause =
            if is_foreign_key { DifferenceCause::Overtaken } else { DifferenceCause::DeletedTogether };
        let others = compare_with(topology, received, written, relation, &retained).differences;
        for difference in &mut comparison.differences {
            if others.iter().all(|other| other.key != difference.key) {
                difference.cause.get_or_insert(cause);
            }
        }
    }
    comparison
}

/// Returns the rows in the `store` of an inner join of tables whose keys should have none.
fn retained_rows(
    topology: &Topology,
    logs: &Logs,
    query: &Query,
    join: usize,
    store: &[Vec<Entry>],
) -> Vec<RetainedRow> {
    if query.joins[join].is_outer.contains(&true) {
        return Vec::new();
    }
    let mut stored = table(records(store));
    for choice in rows::joined_rows(&topology.script, query.from, &query.joins[..=join], logs, &[]) {
        for row in &choice.options {
            stored.remove(&row.key);
        }
    }
    stored.into_iter().map(|(key, value)| RetainedRow { join, row: Record::new(key, value, 0) }).collect()
}

/// Like [`compare`], but expects the joins to yield the `retained` rows too.
fn compare_with(
    topology: &Topology,
    logs: &Logs,
    written: &Logs,
    relation: usize,
    retained: &[RetainedRow],
) -> Comparison {
    let mut comparer = Comparer { topology, logs, written, relation, retained, found: Comparison::default() };
    let script = &topology.script;
    let mut events = Vec::new();
    let mut scattered = BTreeSet::new();
    let mut keeps_keys = true;
    for (query, aggregation) in
        script.queries.iter().zip(&topology.aggregations).filter(|(query, _)| query.into == relation)
    {
        scattered.extend(relies_on_keys(topology, query).flat_map(|topic| scattered_keys(&logs[topic])));
        keeps_keys &=
            query.new_key.is_none() && query.joins.iter().all(|join| join.on.iter().all(Option::is_none));
        match aggregation {
            Some(aggregation) => comparer.aggregation(query, *aggregation),
            None => events.extend(
                rows::expected_rows(script, query, logs, retained)
                    .map(|expected| expected.map(|row| comparer.result(query, row))),
            ),
        }
        if aggregation.is_none() && script.relations[relation].is_table {
            comparer.table(query, table(events.drain(..).flat_map(|expected| expected.options)), |key, _| {
                RowDetails { lineage: Lineage::of_table(topology, query, key, logs), surplus: 0, cause: None }
            });
        }
    }
    if !script.relations[relation].is_table {
        comparer.stream(relation, events);
    }
    let is_affected = |key: &Option<Value>| match key {
        Some(key) if keeps_keys => scattered.contains(key),
        _ => !scattered.is_empty(),
    };
    for difference in comparer.found.differences.iter_mut().filter(|difference| is_affected(&difference.key))
    {
        difference.cause.get_or_insert(DifferenceCause::Scattered);
    }
    // Such a result does not have the timestamp of its input.
    if script.relations[relation].schema.timestamp.is_some() && !script.relations[relation].is_table {
        for difference in &mut comparer.found.differences {
            difference.lineage = std::mem::take(&mut difference.lineage).always();
        }
    }
    comparer.found
}

fn records(log: &[Vec<Entry>]) -> impl Iterator<Item = Record> {
    log.iter().flatten().map(|entry| entry.record.clone())
}

/// Returns the topics in which a query requires each key to be in only one partition.
fn relies_on_keys(topology: &Topology, query: &Query) -> impl Iterator<Item = TopicId> {
    let by_key = query
        .joins
        .iter()
        .find(|join| join.on[0].is_some() || !topology.global_tables.contains(&join.with))
        .map_or(query.grouping.is_some() && query.new_key.is_none(), |join| join.on[0].is_none());
    let left = (by_key || topology.script.relations[query.from].is_table).then_some(query.from);
    left.into_iter().chain(query.joins.iter().filter(|join| join.on[1].is_none()).map(|join| join.with))
}

/// Returns the keys that other producers have written to several partitions.
fn scattered_keys(log: &[Vec<Entry>]) -> impl Iterator<Item = &Value> {
    let mut first_partitions = BTreeMap::new();
    let keys = log.iter().enumerate().flat_map(|(n, entries)| {
        entries
            .iter()
            .filter(|entry| !entry.is_from_application)
            .map(move |entry| (n, &entry.record.key.value))
    });
    keys.filter(move |(n, key)| !key.is_null() && *first_partitions.entry(*key).or_insert(*n) != *n)
        .map(|(_, key)| key)
}

/// The count of a record in an output stream, with its bounds: the minimum (`must`), the minimum if no input
/// was late (`should`) and the maximum (`may`).
#[derive(Default)]
struct Occurrences {
    found: i64,
    must: i64,
    should: i64,
    may: i64,
}

impl Occurrences {
    fn expect(&mut self, need: Requirement) {
        self.must += i64::from(need == Requirement::Must);
        self.should += i64::from(need != Requirement::May);
        self.may += 1;
    }

    /// Returns the difference, if the count is out of bounds. `mismatch` gets the found and the expected count.
    fn difference(&self, topic: TopicId, mismatch: impl FnOnce(i64, i64) -> Mismatch) -> Option<Difference> {
        let found = self.found;
        let due = self.found.clamp(self.should, self.may);
        let cause = (self.must..self.should).contains(&found).then_some(DifferenceCause::Late);
        if found == due {
            return None;
        }
        Some(Difference {
            topic,
            surplus: found - due,
            only_grows: true,
            cause,
            key: None,
            lineage: Lineage::default(),
            mismatch: mismatch(found, due),
        })
    }
}

/// An aggregation's details about a mismatched row: the fields of [`Difference`] with the same names.
struct RowDetails {
    surplus: i64,
    cause: Option<DifferenceCause>,
    lineage: Lineage,
}

struct Comparer<'a> {
    topology: &'a Topology,
    /// The input.
    logs: &'a Logs,
    written: &'a Logs,
    relation: usize,
    retained: &'a [RetainedRow],
    found: Comparison,
}

impl Comparer<'_> {
    /// Applies the query's `SELECT` to a row and returns the record as a consumer of the output topic would
    /// decode it.
    fn result(&self, query: &Query, row: Record) -> Option<Record> {
        let codec = &self.topology.topics[query.into].codec;
        let value =
            if row.value.is_null() { None } else { Some(Value::row(rows::evaluate(&query.select, &row))) };
        codec.decode(&codec.encode(&Record { value: value.into(), ..row }))
    }

    fn written(&self, topic: TopicId) -> impl Iterator<Item = Record> {
        self.written[topic]
            .iter()
            .flatten()
            .filter(|entry| entry.is_from_application)
            .map(|entry| entry.record.clone())
    }

    /// Compares a stream with the expected records. Counts by record and also by timestamp: the options of a
    /// choice share a timestamp, so that count reveals when none or several of them were written.
    fn stream(&mut self, topic: TopicId, expected: Vec<Choice>) {
        let mut by_record = BTreeMap::<_, Occurrences>::new();
        let mut by_time = BTreeMap::<_, Occurrences>::new();
        for Choice { options, requirement: need } in expected {
            let times: BTreeSet<_> = options.iter().map(|option| option.timestamp).collect();
            let of_each = |count: usize| if count == 1 { need } else { Requirement::May };
            for time in &times {
                by_time.entry(*time).or_default().expect(of_each(times.len()));
            }
            for option in &options {
                by_record.entry(option.clone()).or_default().expect(of_each(options.len()));
            }
        }
        for record in self.written(topic) {
            by_time.entry(record.timestamp).or_default().found += 1;
            by_record.entry(record).or_default().found += 1;
        }
        self.found.examined += by_record.len() as u64;
        let traced = |difference: Difference, at: Millis| Difference {
            lineage: Lineage::of_stream(self.topology, self.relation, topic, at, difference.surplus > 0),
            ..difference
        };
        for (Record { key, value, timestamp, .. }, occurrences) in by_record {
            let mismatch = |found, expected| Mismatch::RecordCount {
                key: key.to_string(),
                value: value.to_string(),
                timestamp,
                found,
                expected,
            };
            if let Some(difference) = occurrences.difference(topic, mismatch) {
                by_time.remove(&timestamp);
                self.found
                    .differences
                    .push(Difference { key: Some(key.value), ..traced(difference, timestamp) });
            }
        }
        for (timestamp, occurrences) in by_time {
            let mismatch = |found, expected| Mismatch::CountAtTimestamp { timestamp, found, expected };
            if let Some(difference) = occurrences.difference(topic, mismatch) {
                self.found.differences.push(traced(difference, timestamp));
            }
        }
    }

    fn aggregation(&mut self, query: &Query, Aggregation { input, store }: Aggregation) {
        let script = &self.topology.script;
        let logs = self.logs;
        let Some(grouping) = &query.grouping else { return };
        let from = &script.relations[query.from];
        let mut groups = Groups::new(grouping);
        if from.is_table {
            groups.add(
                rows::expected_rows(script, query, logs, self.retained)
                    .flat_map(|expected| expected.options)
                    .map(|row| (false, Some(row))),
            );
            // A group remains in the table after all of its rows have left it.
            for key in table(self.written(query.into)).into_keys() {
                groups.rows.entry(key).or_default();
            }
        } else if query.new_key.is_some() {
            self.stream(input, rows::expected_rows(script, query, logs, &[]).collect());
            for log in &logs[input] {
                groups.add(log.iter().map(|entry| (entry.follows_task_start, Some(entry.record.clone()))));
            }
        } else {
            let row = |entry: &Entry| {
                (
                    entry.follows_task_start,
                    rows::filter_and_rekey(query, from.schema.widen(entry.record.clone(), entry.position)),
                )
            };
            for log in &logs[input] {
                groups.add(log.iter().map(row));
            }
        }
        self.found.in_open_windows += groups.in_open_windows;
        let stored = table(records(&self.written[store]));
        let passed: Vec<Record> = if from.is_table { records(&logs[input]).collect() } else { Vec::new() };
        let expected =
            table(groups.results(&stored, &passed, from.is_table).filter_map(|row| self.result(query, row)));
        let topology = self.topology;
        let counts_records = matches!(grouping.windows, None | Some(Windows::Hopping { .. }));
        self.table(query, expected, |key, is_missing| {
            let counted = stored.get(key).and_then(|row| row.field(0).int()).unwrap_or(0);
            let surplus = counted - groups.rows.get(key).map_or(0, Vec::len) as i64;
            let lineage = if from.is_table {
                Lineage::of_table(topology, query, key, logs)
            } else {
                Lineage { counts_records, ..Lineage::of_aggregation(topology, query.into, input) }
                    .at(groups.timestamps_of(key))
            };
            RowDetails { surplus, cause: groups.cause(key, is_missing), lineage }
        });
        if groups.late > 0 {
            let cause = Some(DifferenceCause::Late);
            self.found.differences.push(Difference {
                topic: query.into,
                surplus: -groups.late,
                only_grows: false,
                cause,
                key: None,
                lineage: Lineage::default(),
                mismatch: Mismatch::LateRecords { count: groups.late },
            });
        }
    }

    /// Compares a table with the expected rows. `explain` gets the key of each row that differs, and whether
    /// the table lacks it.
    fn table(
        &mut self,
        query: &Query,
        expected: BTreeMap<Key, Value>,
        mut explain: impl FnMut(&Key, bool) -> RowDetails,
    ) {
        let relations = &self.topology.script.relations;
        let found = table(self.written(query.into));
        let reads_table = relations[query.from].is_table;
        let schema = &relations[query.into].schema;
        for key in expected.keys().chain(found.keys()).collect::<BTreeSet<_>>() {
            self.found.examined += 1;
            let [due, has] = [&expected, &found].map(|rows| rows.get(key).unwrap_or(&Value::Null));
            if due == has {
                continue;
            }
            let RowDetails { surplus, cause, lineage } = explain(key, has.is_null());
            let mismatch = Mismatch::Row {
                key: key.to_string(),
                found: schema.value_json(has),
                expected: schema.value_json(due),
            };
            let has_having = query.grouping.as_ref().is_some_and(|grouping| grouping.having.is_some());
            let only_grows = !reads_table && !schema.is_windowed && !has_having;
            // Late records are reported once as a count, not for each row that lacks them.
            if cause != Some(DifferenceCause::Late) {
                self.found.differences.push(Difference {
                    topic: query.into,
                    surplus,
                    only_grows,
                    cause,
                    key: Some(key.value.clone()),
                    lineage,
                    mismatch,
                });
            }
        }
    }
}
