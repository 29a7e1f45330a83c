//! Joins by key: a stream with a table, two tables, two streams.

use super::Context;
use crate::query::{Join, Within};
use crate::topology::TopicId;
use crate::value::{Key, Millis, Record, Value};

/// Wall-clock time between two searches for records that will have no partner (`KStreamImplJoin.TimeTracker`).
const SEARCH_INTERVAL: Millis = 1_000;

fn joined(join: &Join, side: usize, own: &Value, other: &Value) -> Value {
    join.row(if side == 0 { [own, other] } else { [other, own] })
}

impl Context<'_> {
    /// The table counts as it stands, whatever the timestamps are (`KStreamKTableJoin`).
    pub(super) fn look_up(&mut self, join: &Join, table: TopicId, record: Record) {
        let value = join.row([&record.value, &self.store(table).get(&record.key).0]);
        if !value.is_null() {
            self.forward(Record { value, ..record });
        }
    }

    /// Any change gives a result if the other side has a row, be it the deletion of what never was (`KTableKTableInnerJoin`).
    pub(super) fn join_tables(&mut self, join: &Join, side: usize, other: TopicId, record: Record) {
        let (partner, timestamp) = self.store(other).get(&record.key);
        let is_change = !record.value.is_null() || !record.old.is_null();
        if !partner.is_null() || (join.is_outer[side] && is_change) {
            let row = joined(join, side, &record.value, &partner);
            self.forward(Record::new(record.key, row, timestamp.max(record.timestamp)));
        }
    }
}

/// When the unmatched records of a join are looked through again.
#[derive(Debug, Clone, Default)]
pub(super) struct Search {
    /// When a record of this timestamp is due. As in Kafka it is that of the last one that a search saw, not of the oldest.
    waits_for: Option<Millis>,
    not_before: Millis,
}

/// One side of a join of streams (`KStreamKStreamJoin`). In its store the "window" of a record is its timestamp and its number
/// among those with that timestamp.
pub(super) struct StreamJoin<'a> {
    pub join: &'a Join,
    pub within: Within,
    pub side: usize,
    pub stores: [TopicId; 2],
    /// Lists of rows without a partner so far, by [`unmatched_key`].
    pub unmatched: Option<TopicId>,
}

/// Ordered by time, right before left, key.
fn unmatched_key(timestamp: Millis, side: usize, key: &Key) -> Key {
    Value::row([Value::Int(timestamp), Value::Bool(side == 0), key.value.clone()]).into()
}

impl StreamJoin<'_> {
    pub fn process(&self, context: &mut Context<'_>, record: Record) {
        let (at, own) = (record.timestamp, self.stores[self.side]);
        let time = context.observe(self.stores[0], at);
        if record.key.value.is_null() || record.value.is_null() {
            return self.alone(self.side, record, context);
        }
        if let Some(store) = self.unmatched.filter(|_| at == time) {
            self.search(store, time, context);
        }
        if !self.pair(&record, context) && self.join.is_outer[self.side] {
            self.wait(&record, time, context);
        }
        let number = context.store(own).windows(&record.key, at, at).len() as i64;
        context.write(own, Record { key: record.key.within((at, number)), ..record });
    }

    /// How much later than a record of this side its partner may be.
    fn reach(&self, side: usize) -> Millis {
        [self.within.after, self.within.before][side]
    }

    /// Says whether there was a partner.
    fn pair(&self, record: &Record, context: &mut Context<'_>) -> bool {
        let (at, other, Within { before, after, grace, .. }) = (record.timestamp, 1 - self.side, self.within);
        let others = context.store(self.stores[other]);
        let from = others.kept_from(before + after + grace).max(at - self.reach(other));
        let partners = others.windows(&record.key, from, at + self.reach(self.side));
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

    /// As in Kafka a record whose window is over when it comes is given no grace.
    fn wait(&self, record: &Record, time: Millis, context: &mut Context<'_>) {
        let at = record.timestamp;
        let Some(store) = self.unmatched.filter(|_| at + self.reach(self.side) >= time) else {
            return self.alone(self.side, record.clone(), context);
        };
        let search = context.task.searches.entry(store).or_default();
        search.waits_for = Some(search.waits_for.map_or(at, |other| other.min(at)));
        let key = unmatched_key(at, self.side, &record.key);
        let (list, _) = context.store(store).get(&key);
        let list = Value::row(list.fields().iter().chain([&record.value]).cloned());
        context.write(store, Record::new(key, list, at));
    }

    fn search(&self, store: TopicId, time: Millis, context: &mut Context<'_>) {
        let is_open = |side: usize, at: Millis| at + self.reach(side) + self.within.grace >= time;
        let last = context.task.searches.entry(store).or_default();
        if last.waits_for.is_some_and(|at| is_open(self.side, at)) || context.now < last.not_before {
            return;
        }
        let (mut waits_for, mut has_open) = (None, [false; 2]);
        'all: for list in context.store(store).rows_from(Key::default()).collect::<Vec<_>>() {
            let (at, side) = (list.timestamp, usize::from(list.key.value.field(1) == Value::Bool(false)));
            waits_for = Some(at);
            for row in list.value.fields() {
                match (has_open, is_open(side, at)) {
                    ([true, true], _) => break 'all,
                    (_, true) => has_open[side] = true,
                    (_, false) => {
                        self.alone(side, Record::new(list.key.value.field(2), row.clone(), at), context)
                    }
                }
            }
            if !is_open(side, at) {
                context.write(store, Record::new(list.key, Value::Null, time));
            }
        }
        context.task.searches.insert(store, Search { waits_for, not_before: context.now + SEARCH_INTERVAL });
    }

    fn alone(&self, side: usize, record: Record, context: &mut Context<'_>) {
        let value = joined(self.join, side, &record.value, &Value::Null);
        if !value.is_null() {
            context.forward(Record { value, ..record });
        }
    }
}
