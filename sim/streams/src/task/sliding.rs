//! Sliding windows (KIP-450). A record has a *left* window that ends with it, and a *right* one that starts just after it and
//! exists only with other records in it. New windows are derived from their neighbours: records are not kept.

use super::Context;
use super::aggregate::fold;
use crate::query::Grouping;
use crate::store::Stamped;
use crate::topology::TopicId;
use crate::value::{Millis, Record, Window};

/// One record on its way into its windows.
pub(super) struct Sliding<'a> {
    pub store: TopicId,
    pub grouping: &'a Grouping,
    pub size: Millis,
    /// Windows that end earlier are closed.
    pub open_from: Millis,
    pub record: &'a Record,
}

type Near = [(Window, Stamped)];

fn starting(near: &Near, start: Millis) -> Option<&Stamped> {
    near.iter().find(|(window, _)| window.0 == start).map(|(_, group)| group)
}

impl Sliding<'_> {
    pub fn process(&self, context: &mut Context<'_>) {
        let at = self.record.timestamp;
        if at + self.size < self.open_from {
            return;
        }
        let store = context.store(self.store);
        let from = store.kept_from(2 * self.size + self.grouping.grace).max(at - 2 * self.size);
        let near = store.windows(&self.record.key, from, at + 1);
        if at < self.size { self.early(&near, context) } else { self.usual(&near, context) }
    }

    fn usual(&self, near: &Near, context: &mut Context<'_>) {
        let (at, left_start) = (self.record.timestamp, self.record.timestamp - self.size);
        let around = || near.iter().rev().filter(|((start, _), _)| (left_start..=at).contains(start));
        around().for_each(|((start, _), group)| self.enter(*start, Some(group), context));
        let left = starting(near, left_start);
        if left.is_some_and(|(_, latest)| *latest >= at) {
            // A record with this timestamp has made all windows.
            return;
        }
        let before = near.iter().rfind(|((_, end), _)| *end < at).map(|(_, group)| group).or(left);
        if let Some((_, previous)) = before
            && previous + 1 >= left_start
            && starting(near, previous + 1).is_none()
        {
            self.enter(previous + 1, None, context);
        }
        if left.is_none() {
            self.enter(left_start, before.filter(|(_, previous)| *previous >= left_start), context);
        }
        self.open_right(near, around().next().map(|(_, group)| group), context);
    }

    /// No window starts before 0: the records of the first `size` share one left window.
    fn early(&self, near: &Near, context: &mut Context<'_>) {
        let (at, shared) = (self.record.timestamp, starting(near, 0));
        let around = || near.iter().filter(|((start, _), _)| (1..=at).contains(start));
        around().for_each(|((start, _), group)| self.enter(*start, Some(group), context));
        self.open_right(near, around().next_back().map(|(_, group)| group).or(shared), context);
        if let Some((_, previous)) = shared
            && *previous < at
            && starting(near, previous + 1).is_none()
        {
            self.enter(previous + 1, None, context);
        }
        self.enter(0, shared, context);
    }

    /// `last`: the latest window around the record, as it was without it.
    fn open_right(&self, near: &Near, last: Option<&Stamped>, context: &mut Context<'_>) {
        let start = self.record.timestamp + 1;
        if let Some(group) = last.filter(|(_, latest)| *latest >= start && starting(near, start).is_none()) {
            self.put(start, group.clone(), context);
        }
    }

    fn enter(&self, start: Millis, group: Option<&Stamped>, context: &mut Context<'_>) {
        if start + self.size >= self.open_from {
            let (group, latest) = group.cloned().unwrap_or_default();
            let group = fold(self.grouping, &group, &self.record.value, 1);
            self.put(start, (group, latest.max(self.record.timestamp)), context);
        }
    }

    fn put(&self, start: Millis, (group, latest): Stamped, context: &mut Context<'_>) {
        context.update(
            self.store,
            Record::new(self.record.key.within((start, start + self.size)), group, latest),
        );
    }
}
