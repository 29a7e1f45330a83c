//! Joins by key: stream-table, table-table and stream-stream.

use super::ProcessorContext;
use super::rows::join_rows;
use crate::query::{Join, JoinWindow};
use crate::topology::TopicId;
use crate::value::{Key, Millis, Record, Value};

/// The wall-clock interval between two scans for unmatched records whose join window has closed
/// (`KStreamImplJoin.TimeTracker`).
const SCAN_INTERVAL: Millis = 1_000;

fn joined(join: &Join, side: usize, own: &Value, other: &Value) -> Value {
    join_rows(join, if side == 0 { [own, other] } else { [other, own] })
}

impl ProcessorContext<'_> {
    /// Joins a stream record with the table's current row, regardless of timestamps (`KStreamKTableJoin`).
    pub(super) fn look_up(&mut self, join: &Join, table: TopicId, record: Record) {
        let (row, _) = self.store(table).get(&record.key);
        self.forward_joined(join, record, &row);
    }

    /// Joins a stream record with the row that the instance's copy of a global table has (`KStreamGlobalKTableJoin`).
    ///
    /// Differs from Kafka: of a key that is in several partitions of a global table, the row with the highest
    /// timestamp counts, not the one that was read last.
    pub(super) fn look_up_globally(&mut self, join: &Join, record: Record) {
        let rows =
            self.global_stores.get(&join.with).into_iter().flatten().map(|store| store.get(&record.key));
        let (row, _) = rows.max_by_key(|(_, timestamp)| *timestamp).unwrap_or_default();
        self.forward_joined(join, record, &row);
    }

    fn forward_joined(&mut self, join: &Join, record: Record, row: &Value) {
        let value = join_rows(join, [&record.value, row]);
        if !value.is_null() {
            self.forward(Record { value, ..record });
        }
    }

    /// Joins a table change with the other table. If the other side has a row, every change emits a result,
    /// even the deletion of a key that did not exist (`KTableKTableInnerJoin`).
    pub(super) fn join_tables(&mut self, join: &Join, side: usize, other: TopicId, record: Record) {
        let (partner, timestamp) = self.store(other).get(&record.key);
        let is_change = !record.value.is_null() || !record.old.is_null();
        if !partner.is_null() || (join.is_outer[side] && is_change) {
            let row = joined(join, side, &record.value, &partner);
            self.forward(Record::new(record.key, row, timestamp.max(record.timestamp)));
        }
    }
}

/// The schedule for the next scan of an outer join's unmatched records.
#[derive(Debug, Clone, Default)]
pub(super) struct UnmatchedScan {
    /// The timestamp whose join window must close before the next scan. As in Kafka, it comes from the last
    /// record that a scan saw, not the oldest.
    waits_for: Option<Millis>,
    not_before: Millis,
}

/// One side of a stream-stream join (`KStreamKStreamJoin`). Its store uses the key's window field for the
/// record's timestamp and its sequence number among records with that timestamp.
pub(super) struct StreamJoin<'a> {
    pub join: &'a Join,
    pub within: JoinWindow,
    pub side: usize,
    pub stores: [TopicId; 2],
    /// The store of rows that have no match yet, as lists keyed by [`unmatched_key`].
    pub unmatched: Option<TopicId>,
}

/// Returns the store key of an unmatched record, which sorts by timestamp, then right before left, then
/// record key.
fn unmatched_key(timestamp: Millis, side: usize, key: &Key) -> Key {
    Value::row([Value::Int(timestamp), Value::Bool(side == 0), key.value.clone()]).into()
}

impl StreamJoin<'_> {
    pub fn process(&self, context: &mut ProcessorContext<'_>, record: Record) {
        let at = record.timestamp;
        let this_store = self.stores[self.side];
        let time = context.advance_stream_time(self.stores[0], at);
        if record.key.value.is_null() || record.value.is_null() {
            return self.emit_unmatched(self.side, record, context);
        }
        if let Some(store) = self.unmatched
            && at == time
        {
            self.scan(store, time, context);
        }
        if !self.emit_matches(&record, context) && self.join.is_outer[self.side] {
            self.buffer_unmatched(&record, time, context);
        }
        let number = context.store(this_store).windows(&record.key, at, at).len() as i64;
        context.write(this_store, Record { key: record.key.with_window((at, number)), ..record });
    }

    /// Returns how many milliseconds after a record of this join side a matching record may be.
    fn window_after(&self, side: usize) -> Millis {
        [self.within.after, self.within.before][side]
    }

    /// Emits the joins of a record with its matches on the other side, and returns whether there were any.
    fn emit_matches(&self, record: &Record, context: &mut ProcessorContext<'_>) -> bool {
        let at = record.timestamp;
        let other = 1 - self.side;
        let JoinWindow { before, after, grace, .. } = self.within;
        let others = context.store(self.stores[other]);
        let from = others.retention_start(before + after + grace).max(at - self.window_after(other));
        let partners = others.windows(&record.key, from, at + self.window_after(self.side));
        for (_, (partner, timestamp)) in &partners {
            let key = unmatched_key(*timestamp, other, &record.key);
            if let Some(store) = self.unmatched.filter(|store| !context.store(*store).get(&key).0.is_null()) {
                context.write(store, Record::new(key, Value::Null, at));
            }
            let row = joined(self.join, self.side, &record.value, partner);
            context.forward(Record::new(record.key.clone(), row, at.max(*timestamp)));
        }
        !partners.is_empty()
    }

    /// Buffers an unmatched record of an outer join. As in Kafka, one whose window has already ended is
    /// emitted immediately, with no grace period.
    fn buffer_unmatched(&self, record: &Record, time: Millis, context: &mut ProcessorContext<'_>) {
        let at = record.timestamp;
        let Some(store) = self.unmatched.filter(|_| at + self.window_after(self.side) >= time) else {
            return self.emit_unmatched(self.side, record.clone(), context);
        };
        let scan = context.task.scans.entry(store).or_default();
        scan.waits_for = Some(scan.waits_for.map_or(at, |other| other.min(at)));
        let key = unmatched_key(at, self.side, &record.key);
        let (list, _) = context.store(store).get(&key);
        let list = Value::row(list.fields().iter().chain([&record.value]).cloned());
        context.write(store, Record::new(key, list, at));
    }

    fn scan(&self, store: TopicId, time: Millis, context: &mut ProcessorContext<'_>) {
        let is_open = |side: usize, at: Millis| at + self.window_after(side) + self.within.grace >= time;
        let last = context.task.scans.entry(store).or_default();
        if last.waits_for.is_some_and(|at| is_open(self.side, at)) || context.now < last.not_before {
            return;
        }
        let mut waits_for = None;
        let mut has_open = [false; 2];
        'all: for list in context.store(store).rows_from(Key::default()).collect::<Vec<_>>() {
            let at = list.timestamp;
            let side = usize::from(list.key.value.field(1) == Value::Bool(false));
            waits_for = Some(at);
            for row in list.value.fields() {
                match (has_open, is_open(side, at)) {
                    ([true, true], _) => break 'all,
                    (_, true) => has_open[side] = true,
                    (_, false) => self.emit_unmatched(
                        side,
                        Record::new(list.key.value.field(2), row.clone(), at),
                        context,
                    ),
                }
            }
            if !is_open(side, at) {
                context.write(store, Record::new(list.key, Value::Null, time));
            }
        }
        context
            .task
            .scans
            .insert(store, UnmatchedScan { waits_for, not_before: context.now + SCAN_INTERVAL });
    }

    fn emit_unmatched(&self, side: usize, record: Record, context: &mut ProcessorContext<'_>) {
        let value = joined(self.join, side, &record.value, &Value::Null);
        if !value.is_null() {
            context.forward(Record { value, ..record });
        }
    }
}
