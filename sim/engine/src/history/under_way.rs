//! Records whose fate is open.

use std::collections::VecDeque;

use broker::time::Instant;

use super::Value;

/// When each record of one producer that is still under way was handed over. A queue, since values rise and mostly end in
/// that order: a record costs the same whether ten or ten thousand are under way.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnderWay {
    /// By value; `None` once its fate is known. The first is always open.
    sent: VecDeque<(Value, Option<Instant>)>,
}

impl UnderWay {
    /// A record was handed over.
    pub fn insert(&mut self, value: Value, at: Instant) {
        let rises = self.sent.back().is_none_or(|(last, _)| *last < value);
        let index =
            if rises { self.sent.len() } else { self.sent.partition_point(|(other, _)| *other < value) };
        self.sent.insert(index, (value, Some(at)));
    }

    /// Its fate is known now: when was it handed over? `None` if it is not under way.
    pub fn remove(&mut self, value: Value) -> Option<Instant> {
        let index = self.sent.binary_search_by_key(&value, |(other, _)| *other).ok()?;
        let at = self.sent[index].1.take();
        while self.sent.front().is_some_and(|(_, at)| at.is_none()) {
            self.sent.pop_front();
        }
        at
    }

    /// When the first of them was handed over.
    pub fn oldest(&self) -> Option<Instant> {
        self.sent.front().and_then(|(_, at)| *at)
    }

    /// Is the fate of every record known?
    pub fn is_empty(&self) -> bool {
        self.sent.is_empty()
    }

    /// Which are under way, oldest first.
    pub fn values(&self) -> impl Iterator<Item = Value> {
        self.sent.iter().filter(|(_, at)| at.is_some()).map(|(value, _)| *value)
    }

    /// How many are under way.
    pub fn len(&self) -> usize {
        self.values().count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_record_ends_once_in_whatever_order() {
        let mut under_way = UnderWay::default();
        for n in [1, 2, 5, 4, 9] {
            under_way.insert(Value(n), Instant(10 * n));
        }
        assert_eq!(under_way.remove(Value(3)), None);
        assert_eq!(under_way.oldest(), Some(Instant(10)));
        for (n, left) in [(2, 4), (5, 3), (1, 2), (9, 1), (4, 0)] {
            assert_eq!(under_way.remove(Value(n)), Some(Instant(10 * n)));
            assert_eq!((under_way.remove(Value(n)), under_way.len()), (None, left));
        }
        assert_eq!(under_way, UnderWay::default(), "nothing is kept of what has ended");
        assert_eq!(under_way.oldest(), None);
    }
}
