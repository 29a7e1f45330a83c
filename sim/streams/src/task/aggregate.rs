//! Aggregations (`KStreamAggregate`, `KTableAggregate`, `KStreamWindowAggregate`,
//! `KStreamSessionWindowAggregate`), and the buffer of final results (KIP-328).

use super::ProcessorContext;
use super::accumulate::{add_row, merge, subtract_row};
use super::sliding::Sliding;
use crate::query::{Grouping, Windows};
use crate::topology::TopicId;
use crate::value::{Key, Millis, Record, Value};

impl ProcessorContext<'_> {
    pub(super) fn aggregate(&mut self, store: TopicId, grouping: &Grouping, record: &Record) {
        match grouping.windows {
            None => self.unwindowed(store, grouping, record),
            Some(Windows::Hopping { size, advance }) => self.hopping(store, grouping, size, advance, record),
            Some(Windows::Session { gap }) => self.session(store, grouping, gap, record),
            Some(Windows::Sliding { .. }) if record.value.is_null() => {}
            Some(Windows::Sliding { size }) => {
                let open_from = self.advance_stream_time(store, record.timestamp) - grouping.grace;
                Sliding { store, grouping, size, open_from, record }.process(self);
            }
        }
    }

    fn unwindowed(&mut self, store: TopicId, grouping: &Grouping, record: &Record) {
        if record.value.is_null() && record.old.is_null() {
            return;
        }
        let (mut group, timestamp) = self.store(store).get(&record.key);
        if !record.old.is_null() && !group.is_null() {
            group = subtract_row(grouping, &group, &record.old);
        }
        if !record.value.is_null() {
            group = add_row(grouping, &group, &record.value);
        }
        self.update(store, Record::new(record.key.clone(), group, timestamp.max(record.timestamp)));
    }

    fn hopping(
        &mut self,
        store: TopicId,
        grouping: &Grouping,
        size: Millis,
        advance: Millis,
        record: &Record,
    ) {
        let closed_to = self.advance_stream_time(store, record.timestamp) - grouping.grace;
        let first = (record.timestamp - size + advance).max(0) / advance * advance;
        for start in
            (first..=record.timestamp).step_by(advance as usize).filter(|start| start + size > closed_to)
        {
            let key = record.key.with_window((start, start + size));
            let rows = self.store(store);
            let is_kept = start >= rows.retention_start(size + grouping.grace);
            let (group, timestamp) = if is_kept { rows.get(&key) } else { Default::default() };
            let group = add_row(grouping, &group, &record.value);
            self.update(store, Record::new(key, group, timestamp.max(record.timestamp)));
        }
    }

    fn session(&mut self, store: TopicId, grouping: &Grouping, gap: Millis, record: &Record) {
        let at = record.timestamp;
        let retention = gap + grouping.grace;
        let open_from = self.advance_stream_time(store, at) - retention;
        let rows = self.store(store);
        let mut near = rows.windows(&record.key, 0, at + gap);
        near.retain(|((_, end), _)| *end >= at - gap && *end > rows.latest.1 - retention);
        near.sort_by_key(|((_, end), _)| *end);
        let merged =
            near.iter().fold((at, at), |all, (session, _)| (all.0.min(session.0), all.1.max(session.1)));
        if merged.1 < open_from {
            return;
        }
        let mut group = Value::Null;
        for (window, (other, _)) in near {
            group = merge(grouping, &group, &other);
            if merged != (at, at) {
                self.update(store, Record::new(record.key.with_window(window), Value::Null, window.1));
            }
        }
        let group = add_row(grouping, &group, &record.value);
        self.update(store, Record::new(record.key.with_window(merged), group, merged.1));
    }

    /// Buffers the latest result of each window and emits it when the window closes (KIP-825). The buffer is
    /// ordered by window end, then key.
    ///
    /// ksqlDB reads final results from the window store. Without a cache, the record that closes a tumbling or hopping
    /// window is stored first, and the result is lost if that moves the store's retention past the window.
    ///
    /// Differs from ksqlDB: results are emitted at once, not once a second, and none is lost with a cache.
    pub(super) fn suppress(&mut self, store: TopicId, grouping: &Grouping, record: Record) {
        let time = self.advance_stream_time(store, record.timestamp);
        let (due, retained_from) = match grouping.windows {
            Some(Windows::Session { gap }) => (time - grouping.grace - gap, 0),
            Some(Windows::Hopping { advance, .. }) if self.task.cached_rows == 0 => {
                (time - grouping.grace, time / advance * advance - grouping.retention)
            }
            _ => (time - grouping.grace, 0),
        };
        let end = |key: &Key| key.window.map_or(0, |(_, end)| end);
        let value = Value::row([Value::Int(end(&record.key)), record.key.value]);
        self.write(store, Record::new(Key { value, ..record.key }, record.value, record.timestamp));
        let waiting = self.store(store).rows_from(Key::default());
        for mut result in waiting.take_while(|record| end(&record.key) <= due).collect::<Vec<_>>() {
            self.write(store, Record::new(result.key.clone(), Value::Null, result.timestamp));
            result.key.value = result.key.value.field(1);
            if result.key.window.is_some_and(|(start, _)| start >= retained_from) {
                self.forward(result);
            }
        }
    }
}
