//! Tracks records whose outcome is pending.

use std::collections::VecDeque;
use std::ops::Range;

use broker::time::Instant;

use super::{Value, ValueRange};

/// Consecutive records that were sent at one time.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Sent {
    /// The values of those that are still in flight; empty if all have completed.
    ids: Range<u64>,
    at: Instant,
}

/// The send time of each of one producer's records in flight. It is a queue, because values increase and
/// mostly complete in order, so the cost per record does not depend on how many are in flight.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InFlightRecords {
    /// The records, sorted by value. The first entry is never empty.
    sent: VecDeque<Sent>,
}

impl InFlightRecords {
    /// Adds records that were sent at this time.
    pub fn insert(&mut self, values: ValueRange, at: Instant) {
        let new = Sent { ids: values.first.0..values.last.0 + 1, at };
        if self.sent.back().is_none_or(|last| last.ids.end <= new.ids.start) {
            self.sent.push_back(new);
        } else {
            self.sent.insert(self.sent.partition_point(|other| other.ids.end <= new.ids.start), new);
        }
    }

    /// Marks records as completed. Passes the send times of those that were in flight to `completed`, each with a
    /// number of records.
    pub fn remove(&mut self, values: &[Value], completed: &mut dyn FnMut(Instant, u64)) {
        for run in values.chunk_by(|previous, next| previous.0 + 1 == next.0) {
            self.remove_range(run[0].0..run[0].0 + run.len() as u64, completed);
        }
        while self.sent.pop_front_if(|first| first.ids.is_empty()).is_some() {}
    }

    fn remove_range(&mut self, ids: Range<u64>, completed: &mut dyn FnMut(Instant, u64)) {
        let mut index = self.sent.partition_point(|sent| sent.ids.end <= ids.start);
        while let Some(sent) = self.sent.get_mut(index).filter(|sent| sent.ids.start < ids.end) {
            let from = sent.ids.start.max(ids.start);
            let to = sent.ids.end.min(ids.end);
            let earlier = Sent { ids: sent.ids.start..from, at: sent.at };
            sent.ids.start = to;
            if from < to {
                completed(sent.at, to - from);
            }
            if !earlier.ids.is_empty() {
                self.sent.insert(index, earlier);
            }
            index += 1;
        }
    }

    /// Returns the send time of the oldest record in flight.
    pub fn oldest(&self) -> Option<Instant> {
        self.sent.front().map(|sent| sent.at)
    }

    /// Returns whether no record is in flight.
    pub fn is_empty(&self) -> bool {
        self.sent.is_empty()
    }

    /// Returns the records in flight, oldest first.
    pub fn values(&self) -> impl Iterator<Item = Value> {
        self.sent.iter().flat_map(|sent| sent.ids.clone()).map(Value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn remove(in_flight: &mut InFlightRecords, ids: &[u64]) -> Vec<(u64, u64)> {
        let mut completed = Vec::new();
        in_flight.remove(&ids.iter().copied().map(Value).collect::<Vec<_>>(), &mut |at, count| {
            completed.push((at.0, count))
        });
        completed
    }

    #[test]
    fn every_record_ends_once_in_whatever_order() {
        let mut in_flight = InFlightRecords::default();
        for n in [1, 2, 5, 4, 9] {
            in_flight.insert(Value(n).into(), Instant(10 * n));
        }
        assert_eq!(remove(&mut in_flight, &[3]), []);
        assert_eq!(in_flight.oldest(), Some(Instant(10)));
        for (n, left) in [(2, 4), (5, 3), (1, 2), (9, 1), (4, 0)] {
            assert_eq!(remove(&mut in_flight, &[n]), [(10 * n, 1)]);
            assert_eq!((remove(&mut in_flight, &[n]), in_flight.values().count()), (Vec::new(), left));
        }
        assert_eq!(in_flight, InFlightRecords::default(), "completed records are removed");
        assert_eq!(in_flight.oldest(), None);
    }

    #[test]
    fn a_part_of_a_range_can_complete() {
        let mut in_flight = InFlightRecords::default();
        in_flight.insert(ValueRange { first: Value(0), last: Value(5) }, Instant(10));
        in_flight.insert(ValueRange { first: Value(6), last: Value(8) }, Instant(20));
        assert_eq!(remove(&mut in_flight, &[2, 3]), [(10, 2)]);
        assert_eq!(remove(&mut in_flight, &[3, 4, 5, 6, 8]), [(10, 2), (20, 1), (20, 1)]);
        assert_eq!(in_flight.values().collect::<Vec<_>>(), [0, 1, 7].map(Value));
    }
}
