//! Sliding windows (KIP-450). A record has a *left* window that ends at its timestamp, and a *right* window
//! that starts just after it and exists only if other records fall into it. Records are not kept, so new
//! windows are derived from their neighbours.

use super::ProcessorContext;
use super::accumulate::add_row;
use crate::query::Grouping;
use crate::store::ValueAndTimestamp;
use crate::topology::TopicId;
use crate::value::{Millis, Record, Window};

/// The processing of one record by a sliding-window aggregation.
pub(super) struct Sliding<'a> {
    pub store: TopicId,
    pub grouping: &'a Grouping,
    pub size: Millis,
    /// The earliest window end that is still open.
    pub open_from: Millis,
    pub record: &'a Record,
}

type NearbyWindows = [(Window, ValueAndTimestamp)];

fn starting(near: &NearbyWindows, start: Millis) -> Option<&ValueAndTimestamp> {
    near.iter().find(|(window, _)| window.0 == start).map(|(_, group)| group)
}

impl Sliding<'_> {
    pub fn process(&self, context: &mut ProcessorContext<'_>) {
        let at = self.record.timestamp;
        if at + self.size < self.open_from {
            return;
        }
        let store = context.store(self.store);
        let from = store.retention_start(2 * self.size + self.grouping.grace).max(at - 2 * self.size);
        let near = store.windows(&self.record.key, from, at + 1);
        if at < self.size { self.process_early(&near, context) } else { self.process_regular(&near, context) }
    }

    fn process_regular(&self, near: &NearbyWindows, context: &mut ProcessorContext<'_>) {
        let at = self.record.timestamp;
        let left_start = self.record.timestamp - self.size;
        let around = || near.iter().rev().filter(|((start, _), _)| (left_start..=at).contains(start));
        for ((start, _), group) in around() {
            self.add_to_window(*start, Some(group), context);
        }
        let left = starting(near, left_start);
        if left.is_some_and(|(_, latest)| *latest >= at) {
            // An earlier record with this timestamp has already created all windows.
            return;
        }
        let before = near.iter().rfind(|((_, end), _)| *end < at).map(|(_, group)| group).or(left);
        if let Some((_, previous)) = before
            && previous + 1 >= left_start
            && starting(near, previous + 1).is_none()
        {
            self.add_to_window(previous + 1, None, context);
        }
        if left.is_none() {
            self.add_to_window(left_start, before.filter(|(_, previous)| *previous >= left_start), context);
        }
        self.open_right(near, around().next().map(|(_, group)| group), context);
    }

    /// Handles a record with a timestamp below `size`. No window starts before 0, so such records share one
    /// left window.
    fn process_early(&self, near: &NearbyWindows, context: &mut ProcessorContext<'_>) {
        let at = self.record.timestamp;
        let shared = starting(near, 0);
        let around = || near.iter().filter(|((start, _), _)| (1..=at).contains(start));
        for ((start, _), group) in around() {
            self.add_to_window(*start, Some(group), context);
        }
        self.open_right(near, around().next_back().map(|(_, group)| group).or(shared), context);
        if let Some((_, previous)) = shared
            && *previous < at
            && starting(near, previous + 1).is_none()
        {
            self.add_to_window(previous + 1, None, context);
        }
        self.add_to_window(0, shared, context);
    }

    /// Creates the record's right window if later records fall into it. `last` is the latest window that
    /// contains the record, as it was before the record was added.
    fn open_right(
        &self,
        near: &NearbyWindows,
        last: Option<&ValueAndTimestamp>,
        context: &mut ProcessorContext<'_>,
    ) {
        let start = self.record.timestamp + 1;
        if let Some(group) = last.filter(|(_, latest)| *latest >= start && starting(near, start).is_none()) {
            self.put(start, group.clone(), context);
        }
    }

    fn add_to_window(
        &self,
        start: Millis,
        group: Option<&ValueAndTimestamp>,
        context: &mut ProcessorContext<'_>,
    ) {
        if start + self.size >= self.open_from {
            let (group, latest) = group.cloned().unwrap_or_default();
            let group = add_row(self.grouping, &group, &self.record.value);
            self.put(start, (group, latest.max(self.record.timestamp)), context);
        }
    }

    fn put(&self, start: Millis, (group, latest): ValueAndTimestamp, context: &mut ProcessorContext<'_>) {
        context.update(
            self.store,
            Record::new(self.record.key.with_window((start, start + self.size)), group, latest),
        );
    }
}
