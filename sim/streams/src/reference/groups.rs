//! Reference evaluation of `GROUP BY` and `WINDOW`, directly from their definitions.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bigdecimal::BigDecimal;

use super::DifferenceCause;
use crate::query::{Aggregate, Grouping, Limit, Windows};
use crate::value::{Key, Millis, Record, Value, Window};

/// The tolerated rounding error of a sum, relative to the total magnitude of its terms: about a thousand
/// times that of one addition. Source: this project's choice.
const ROUNDING: f64 = 1e-13;

/// The input rows of one query, grouped by key and window.
pub(super) struct Groups<'a> {
    grouping: &'a Grouping,
    pub rows: BTreeMap<Key, Vec<Value>>,
    /// The timestamps of the records of each key.
    timestamps: BTreeMap<Key, Vec<Millis>>,
    /// With `EMIT FINAL`, the values that the stream time of each partition has had.
    stream_times: Vec<BTreeSet<Millis>>,
    /// The number of records that were late for a window.
    pub late: i64,
    /// The number of records that are in at least one open window.
    pub in_open_windows: u64,
    /// The windows that are still open, so that their final result is not yet expected.
    open: BTreeSet<Key>,
    reopened: BTreeSet<Key>,
    /// The windows that had left their retention when they closed.
    expired: BTreeSet<Key>,
    /// The late records of sliding and session windows by key, whose effect only the processors know. Each
    /// has its timestamp and whether it is already counted as late.
    late_records: BTreeMap<Value, Vec<(Millis, bool)>>,
}

/// An input row with the stream time at its arrival, both over the whole partition and since the task last
/// started.
struct Arrival {
    row: Value,
    at: Millis,
    time: Millis,
    time_of_task: Millis,
    is_in_open_window: Cell<bool>,
}

impl<'a> Groups<'a> {
    pub fn new(grouping: &'a Grouping) -> Self {
        let (rows, timestamps, open, reopened, expired, late_records) = Default::default();
        Groups {
            grouping,
            rows,
            timestamps,
            stream_times: Vec::new(),
            late: 0,
            in_open_windows: 0,
            open,
            reopened,
            expired,
            late_records,
        }
    }

    /// Adds the records of one partition. Each item tells whether a task started reading there, and holds the
    /// record if it passed `WHERE`.
    pub fn add(&mut self, partition: impl Iterator<Item = (bool, Option<Record>)>) {
        let Some(windows) = self.grouping.windows else {
            return self.add_unwindowed(partition.filter_map(|(_, record)| record));
        };
        let counts_nulls = matches!(windows, Windows::Hopping { .. } | Windows::Session { .. });
        let mut by_key = BTreeMap::<Key, Vec<Arrival>>::new();
        let mut time = -1;
        let mut time_of_task = -1;
        let mut stream_times = BTreeSet::new();
        for (is_first, record) in partition {
            time_of_task = if is_first { -1 } else { time_of_task };
            if let Some(Record { key, value: row, timestamp: at, .. }) =
                record.filter(|record| counts_nulls || !record.value.is_null())
            {
                by_key.entry(key).or_default().push(Arrival {
                    row,
                    at,
                    time,
                    time_of_task,
                    is_in_open_window: Cell::new(false),
                });
                time = time.max(at);
                time_of_task = time_of_task.max(at);
                if self.grouping.is_final {
                    stream_times.insert(time);
                }
            }
        }
        for (key, arrivals) in by_key {
            let times = || arrivals.iter().map(|arrival| arrival.at);
            self.timestamps.entry(key.clone()).or_default().extend(times());
            match windows {
                Windows::Hopping { size, advance } => {
                    for arrival in &arrivals {
                        self.add_to_hopping_windows(&key, arrival, size, advance, &stream_times);
                    }
                }
                Windows::Sliding { size } => {
                    let starts = times().flat_map(|at| [(at - size).max(0), at + 1]);
                    self.add_to_windows(
                        &key,
                        &arrivals,
                        starts.map(|start| (start, start + size)).collect(),
                        time,
                    );
                }
                Windows::Session { gap } => {
                    let times: Vec<_> = times().collect::<BTreeSet<_>>().into_iter().collect();
                    let sessions = times
                        .chunk_by(|previous, next| next - previous <= gap)
                        .map(|run| (run[0], run[run.len() - 1]));
                    self.add_to_windows(&key, &arrivals, sessions.collect(), time - gap);
                }
            }
        }
        self.stream_times.push(stream_times);
    }

    /// Returns the timestamps of the records that can have affected a group: those of its key within its window, and
    /// the one that closed the window if its result is final.
    pub fn timestamps_of(&self, key: &Key) -> BTreeSet<Millis> {
        let of_key =
            |key: &Key| self.timestamps.get(key).into_iter().flatten().copied().collect::<BTreeSet<_>>();
        let Some((windows, (start, end))) = self.grouping.windows.zip(key.window) else { return of_key(key) };
        let mut times = of_key(&key.value.clone().into());
        let (bounds, gap) = match windows {
            Windows::Hopping { .. } => (start..=end - 1, 0),
            // A sliding window starts with the aggregate of its predecessor, and a session with those that it merges.
            Windows::Sliding { size } => (connected(&times, (start, end), size + 1), 0),
            Windows::Session { gap } => (connected(&times, (start, end), gap), gap),
        };
        times.retain(|at| bounds.contains(at));
        let closes = end + gap + self.grouping.grace;
        times.extend(self.stream_times.iter().filter_map(|partition| partition.range(closes..).next()));
        times
    }

    fn add_unwindowed(&mut self, records: impl Iterator<Item = Record>) {
        let mut by_key = BTreeMap::<Key, (Vec<Value>, Vec<Millis>)>::new();
        for Record { key, value, timestamp, .. } in records.filter(|record| !record.value.is_null()) {
            by_key.entry(key).or_default().extend([(value, timestamp)]);
        }
        for (key, (rows, timestamps)) in by_key {
            self.timestamps.entry(key.clone()).or_default().extend(timestamps);
            self.rows.entry(key).or_default().extend(rows);
        }
    }

    fn add_to_hopping_windows(
        &mut self,
        key: &Key,
        arrival: &Arrival,
        size: Millis,
        advance: Millis,
        stream_times: &BTreeSet<Millis>,
    ) {
        let last_time = stream_times.last().copied().unwrap_or(-1);
        let starts = (0..=arrival.at / advance).rev().map(|n| n * advance);
        let mut is_late = false;
        for window in starts.map(|start| (start, start + size)).take_while(|(_, end)| arrival.at < *end) {
            let closes = window.1 + self.grouping.grace;
            if arrival.time < closes {
                self.put(key, window, arrival, last_time);
            } else if arrival.time_of_task < closes {
                self.reopened.insert(key.with_window(window));
            } else {
                is_late = true;
            }
            let newest_start =
                stream_times.range(closes..).next().map(|closed_at| closed_at - closed_at % advance);
            if newest_start.is_some_and(|newest| newest - window.0 > self.grouping.retention) {
                self.expired.insert(key.with_window(window));
            }
        }
        self.late += i64::from(is_late);
    }

    fn add_to_windows(
        &mut self,
        key: &Key,
        arrivals: &[Arrival],
        windows: BTreeSet<Window>,
        last_time: Millis,
    ) {
        for window in windows {
            let inside = arrivals.iter().filter(|arrival| (window.0..=window.1).contains(&arrival.at));
            for arrival in inside {
                self.put(key, window, arrival, last_time);
            }
        }
        let late = arrivals.iter().filter(|arrival| arrival.at + self.grouping.grace <= arrival.time);
        self.late_records
            .entry(key.value.clone())
            .or_default()
            .extend(late.map(|arrival| (arrival.at, false)));
    }

    fn put(&mut self, key: &Key, window: Window, arrival: &Arrival, last_time: Millis) {
        self.rows.entry(key.with_window(window)).or_default().push(arrival.row.clone());
        if self.grouping.is_final && last_time < window.1 + self.grouping.grace {
            self.open.insert(key.with_window(window));
            self.in_open_windows += u64::from(!arrival.is_in_open_window.replace(true));
        }
    }

    /// Returns the expected rows of the groups that should have been emitted and pass `HAVING`. `stored` are the aggregates
    /// that the application has, and `passed` the changes of a table that it has aggregated.
    pub fn results(
        &self,
        stored: &BTreeMap<Key, Value>,
        passed: &[Record],
        reads_table: bool,
    ) -> impl Iterator<Item = Record> {
        let is_ordered = !reads_table && !matches!(self.grouping.windows, Some(Windows::Session { .. }));
        self.rows.iter().filter(|(key, _)| !self.open.contains(key)).filter_map(move |(key, rows)| {
            let row =
                Value::row(self.grouping.aggregates.iter().enumerate().map(|(n, (aggregate, argument))| {
                    let exact = evaluate_aggregate(
                        *aggregate,
                        rows.iter().map(|row| argument.eval(key, row)).collect(),
                    );
                    let is_equivalent = |kept: &Value| match (aggregate, kept) {
                        // A sum of doubles depends on the order of its terms, including those added and later subtracted.
                        (Aggregate::Sum, Value::Double(_)) => {
                            let ever = passed
                                .iter()
                                .filter(|record| record.key == *key)
                                .map(|record| &record.value)
                                .chain(rows);
                            let size: f64 =
                                ever.filter_map(|row| argument.eval(key, row).number()).map(f64::abs).sum();
                            kept.number()
                                .zip(exact.number())
                                .is_some_and(|(a, b)| (a - b).abs() <= ROUNDING * size)
                        }
                        // The order depends on when a table's rows changed, or on when sessions merged.
                        (Aggregate::List { .. } | Aggregate::Set, _) => {
                            !is_ordered && histogram(kept.fields()) == histogram(exact.fields())
                        }
                        _ => false,
                    };
                    stored.get(key).map(|row| row.field(n)).filter(is_equivalent).unwrap_or(exact)
                }));
            let passes = self.grouping.having.as_ref().is_none_or(|having| having.is_true(key, &row));
            if passes { Some(Record::new(key.clone(), row, 0)) } else { None }
        })
    }

    /// Returns the known cause of a difference in this group, if there is one. Late records that cause it are
    /// added to the late count. `is_missing`: the output has no row of the group.
    pub fn cause(&mut self, key: &Key, is_missing: bool) -> Option<DifferenceCause> {
        let (start, end) = key.window?;
        let reach = match self.grouping.windows? {
            Windows::Hopping { .. } if is_missing && self.expired.contains(key) => {
                return Some(DifferenceCause::Expired);
            }
            Windows::Hopping { .. } => {
                return if self.reopened.contains(key) { Some(DifferenceCause::Reopened) } else { None };
            }
            Windows::Sliding { size } => size + 1,
            Windows::Session { gap } => gap,
        };
        let mut cause = None;
        for (_, is_counted) in self
            .late_records
            .get_mut(&key.value)?
            .iter_mut()
            .filter(|(at, _)| (start - reach..=end + reach).contains(at))
        {
            self.late += i64::from(!std::mem::replace(is_counted, true));
            cause = Some(DifferenceCause::Late);
        }
        cause
    }
}

/// Extends a window over the timestamps that steps of at most `reach` lead to.
fn connected(
    times: &BTreeSet<Millis>,
    (mut start, mut end): Window,
    reach: Millis,
) -> RangeInclusive<Millis> {
    while let Some(earlier) = times.range(start - reach..start).next() {
        start = *earlier;
    }
    while let Some(later) = times.range(end + 1..end + 1 + reach).next_back() {
        end = *later;
    }
    start..=end
}

/// Evaluates an aggregate over all values of a group, in the order of their arrival.
fn evaluate_aggregate(aggregate: Aggregate, mut values: Vec<Value>) -> Value {
    use Aggregate::*;
    if !matches!(
        aggregate,
        Earliest { keeps_nulls: true }
            | Latest { keeps_nulls: true }
            | List { keeps_nulls: true, .. }
            | Set
            | Histogram
    ) {
        values.retain(|value| !value.is_null());
    }
    if matches!(aggregate, Set | Top { is_distinct: true, .. }) {
        let mut seen = BTreeSet::new();
        values.retain(|value| seen.insert(value.clone()));
    }
    match (aggregate, values.first()) {
        (Count, _) => values.len().into(),
        (Sum, Some(Value::Double(_))) => Value::double(values.iter().filter_map(Value::number).sum()),
        (Sum, Some(Value::Decimal(_))) => values.iter().filter_map(Value::decimal).sum::<BigDecimal>().into(),
        (Sum, _) => Value::Int(values.iter().filter_map(Value::int).fold(0, i64::wrapping_add)),
        (Min, _) => values.into_iter().min().into(),
        (Max, _) => values.into_iter().max().into(),
        (Earliest { .. }, first) => first.cloned().into(),
        (Latest { .. }, _) => values.pop().into(),
        (List { limit: Limit::First(count), .. }, _) => Value::row(values.into_iter().take(count)),
        (List { limit: Limit::Last(count), .. }, _) => {
            Value::row(values.split_off(values.len().saturating_sub(count)))
        }
        (List { .. } | Set, _) => Value::row(values),
        (Top { count, .. }, _) => {
            let rank = |value: &Value| if let Value::Row(_) = value { value.field(0) } else { value.clone() };
            values.sort_by_key(|value| std::cmp::Reverse(rank(value)));
            Value::row(values.into_iter().filter(|value| !rank(value).is_null()).take(count))
        }
        (Histogram, _) => histogram(&values),
    }
}

fn histogram(values: &[Value]) -> Value {
    let mut sorted = values.to_vec();
    sorted.sort_unstable();
    Value::map(sorted.chunk_by(Value::eq).map(|equal| (equal[0].clone(), equal.len().into())))
}
