//! Sets and maps of offsets or record numbers, stored as ranges.

use std::collections::BTreeMap;
use std::ops::Range;

use broker::collections::VecMap;
use plan::history::Value;
use plan::trace::offset_runs;

/// A set of integers whose memory grows with the number of gaps, not with the number of members.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RangeSet {
    /// Start to end (exclusive). Ranges neither overlap nor touch.
    ranges: BTreeMap<i64, i64>,
}

impl RangeSet {
    /// Adds one number. Returns `false` if it was a member already.
    pub fn insert(&mut self, number: i64) -> bool {
        let is_new = !self.contains(number);
        self.insert_range(number, number + 1);
        is_new
    }

    /// Adds every number of `from..to`.
    pub fn insert_range(&mut self, from: i64, mut to: i64) {
        if from >= to {
            return;
        }
        // Offsets mostly arrive in order.
        if let Some(mut last) = self.ranges.last_entry()
            && *last.get() == from
        {
            last.insert(to);
            return;
        }
        while let Some((&start, end)) = self.ranges.range_mut(..=to).next_back()
            && *end >= from
        {
            to = to.max(*end);
            if start <= from {
                *end = to;
                return;
            }
            self.ranges.remove(&start);
        }
        self.ranges.insert(from, to);
    }

    /// Removes every number of `from..to`.
    pub fn remove_range(&mut self, from: i64, to: i64) {
        while from < to
            && let Some((&start, &end)) = self.ranges.range(..to).next_back().filter(|(_, end)| **end > from)
        {
            self.ranges.remove(&start);
            if end > to {
                self.ranges.insert(to, end);
            }
            if start < from {
                self.ranges.insert(start, from);
            }
        }
    }

    /// Adds the offsets of the records that one poll returned, which are in ascending order.
    pub fn insert_polled(&mut self, records: &[(i64, Value)]) {
        self.extend(offset_runs(records));
    }

    /// Returns whether the number is a member.
    pub fn contains(&self, number: i64) -> bool {
        self.range_of(number).is_some()
    }

    /// Returns the consecutive members that include this number.
    pub fn range_of(&self, number: i64) -> Option<Range<i64>> {
        let (start, end) = self.ranges.range(..=number).next_back()?;
        (number < *end).then_some(*start..*end)
    }

    /// Returns whether every number of `from..to` is a member.
    pub fn covers(&self, from: i64, to: i64) -> bool {
        self.ranges.range(..=from).next_back().is_some_and(|(_, end)| to <= *end)
    }

    /// Returns the number after the highest member, or 0 if the set is empty.
    pub fn end(&self) -> i64 {
        self.ranges.last_key_value().map_or(0, |(_, end)| *end)
    }

    /// Returns the number of members.
    pub fn count(&self) -> u64 {
        self.ranges().map(|range| (range.end - range.start) as u64).sum()
    }

    /// Returns the members as ranges, in ascending order.
    pub fn ranges(&self) -> impl Iterator<Item = Range<i64>> {
        self.ranges.iter().map(|(start, end)| *start..*end)
    }

    /// Returns the parts of `from..to` that are members, as pairs of start and end.
    pub fn overlaps(&self, from: i64, to: i64) -> Vec<(i64, i64)> {
        let first = self.range_of(from).map_or(from, |range| range.start);
        let ranges = self.ranges.range(first..).take_while(|(start, _)| from.max(**start) < to);
        ranges.map(|(start, end)| (from.max(*start), to.min(*end))).collect()
    }

    /// Returns the parts of `from..to` that are not members, as pairs of start and end.
    pub fn gaps(&self, from: i64, to: i64) -> Vec<(i64, i64)> {
        self.iter_gaps(from, to).collect()
    }

    /// Like [`RangeSet::gaps`], but looks for each gap only when it is needed.
    pub fn iter_gaps(&self, from: i64, to: i64) -> impl Iterator<Item = (i64, i64)> {
        let next_gap = move |from: i64| {
            let first = self.range_of(from).map_or(from, |range| range.end);
            (first < to).then(|| (first, self.ranges.range(first..to).next().map_or(to, |(next, _)| *next)))
        };
        std::iter::successors(next_gap(from), move |(_, end)| next_gap(*end))
    }
}

impl Extend<Range<i64>> for RangeSet {
    fn extend<I: IntoIterator<Item = Range<i64>>>(&mut self, ranges: I) {
        for range in ranges {
            self.insert_range(range.start, range.end);
        }
    }
}

impl FromIterator<Range<i64>> for RangeSet {
    fn from_iter<I: IntoIterator<Item = Range<i64>>>(ranges: I) -> RangeSet {
        let mut set = RangeSet::default();
        set.extend(ranges);
        set
    }
}

/// A map from integers to values, with one entry for each range that was set.
#[derive(Debug, Clone)]
pub struct RangeMap<T> {
    /// Start to end (exclusive) and value. Ranges do not overlap.
    ranges: VecMap<i64, (i64, T)>,
}

impl<T> Default for RangeMap<T> {
    fn default() -> Self {
        RangeMap { ranges: VecMap::new() }
    }
}

impl<T: Clone> RangeMap<T> {
    /// Splits a range into parts with one value each, or without any.
    pub fn parts(&self, range: Range<i64>) -> Vec<(Range<i64>, Option<T>)> {
        let first = self.ranges.range(..=range.start).next_back().map_or(range.start, |(start, _)| *start);
        let mut parts = Vec::new();
        let mut next = range.start;
        for (&start, (end, value)) in self.ranges.range(first..).take_while(|(start, _)| **start < range.end)
        {
            let overlap = start.max(next)..range.end.min(*end);
            if next < overlap.start {
                parts.push((next..overlap.start, None));
            }
            next = next.max(overlap.end);
            if !overlap.is_empty() {
                parts.push((overlap, Some(value.clone())));
            }
        }
        if next < range.end {
            parts.push((next..range.end, None));
        }
        parts
    }

    /// Returns the ranges that have a value, in ascending order.
    pub fn entries(&self) -> impl Iterator<Item = (Range<i64>, &T)> {
        self.ranges.iter().map(|(start, (end, value))| (*start..*end, value))
    }

    /// Sets or removes the value of every number in a range.
    pub fn set(&mut self, range: Range<i64>, value: Option<T>) {
        while !range.is_empty()
            && let Some((&start, _)) =
                self.ranges.range(..range.end).next_back().filter(|(_, (end, _))| *end > range.start)
            && let Some((end, old)) = self.ranges.remove(&start)
        {
            if end > range.end {
                self.ranges.insert(range.end, (end, old.clone()));
            }
            if start < range.start {
                self.ranges.insert(start, (range.start, old));
            }
        }
        if !range.is_empty()
            && let Some(value) = value
        {
            self.ranges.insert(range.start, (range.end, value));
        }
    }

    /// Changes each value, and removes it unless `keep` returns `true`.
    pub fn retain(&mut self, mut keep: impl FnMut(Range<i64>, &mut T) -> bool) {
        self.ranges.retain(|start, (end, value)| keep(*start..*end, value));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn interleaved_ranges_are_merged_while_they_are_collected() {
        let mut union = RangeSet::default();
        for start in (0..100_000).step_by(1_000) {
            let [even, odd] = [0, 1].map(|first| (start + first..start + 1_000).step_by(2));
            union.extend(even.chain(odd).map(|number| number..number + 1));
        }
        union.extend([5..7, 200_000..200_000, 100_001..100_002]);
        assert_eq!(union.ranges().collect::<Vec<_>>(), [0..100_000, 100_001..100_002]);
    }

    proptest! {
            #[test]
            fn a_range_map_behaves_like_an_array(
                changes in prop::collection::vec((0..20_i64, 0..20_i64, prop::option::of(0..3_u8)), 0..12),
                from in 0..20_i64,
                to in 0..20_i64,
            ) {
                let mut map = RangeMap::default();
    let mut all = [None; 20];
                for (start, end, value) in changes {
                    map.set(start..end, value);
                    for n in start..end { all[n as usize] = value; }
                }
                let seen = map.parts(from..to).into_iter().flat_map(|(range, value)| range.map(move |n| (n, value)));
                prop_assert_eq!(seen.into_iter().collect::<Vec<_>>(), (from..to).map(|n| (n, all[n as usize])).collect::<Vec<_>>());
            }

            #[test]
            fn behaves_like_a_set(offsets in prop::collection::vec(0..40_i64, 0..80), from in 0..20_i64) {
                let mut delivered = RangeSet::default();
    let mut all = [false; 40];
                for offset in offsets {
                    let is_new = !std::mem::replace(&mut all[offset as usize], true);
                    prop_assert_eq!(delivered.insert(offset), is_new);
                }
                let missing: Vec<i64> = delivered.gaps(from, 40).into_iter().flat_map(|(from, to)| from..to).collect();
                let wanted: Vec<i64> = (from..40).filter(|offset| !all[*offset as usize]).collect();
                prop_assert_eq!(missing, wanted);
                prop_assert_eq!(delivered.end(), all.iter().rposition(|is| *is).map_or(0, |last| last as i64 + 1));
            }
        }
}
