//! Sets of offsets or record numbers, stored as ranges.

use broker::collections::VecMap;

/// A set of integers whose memory grows with the number of gaps, not with the number of members.
#[derive(Debug, Clone, Default)]
pub struct RangeSet {
    /// Start to end (exclusive). Ranges neither overlap nor touch.
    ranges: VecMap<i64, i64>,
}

impl RangeSet {
    /// Adds one number. Returns `false` if it was a member already.
    pub fn insert(&mut self, number: i64) -> bool {
        let is_new = !self.contains(number);
        self.insert_range(number, number + 1);
        is_new
    }

    /// Adds every number of `from..to`.
    pub fn insert_range(&mut self, mut from: i64, mut to: i64) {
        if from >= to {
            return;
        }
        if let Some((_, end)) = self.ranges.iter_mut().next_back().filter(|(_, end)| **end == from) {
            *end = to;
            return;
        }
        let touching = self.ranges.range(..=to).rev().take_while(|(_, end)| **end >= from);
        for (start, end) in touching.map(|(start, end)| (*start, *end)).collect::<Vec<_>>() {
            self.ranges.remove(&start);
            (from, to) = (from.min(start), to.max(end));
        }
        self.ranges.insert(from, to);
    }

    /// Adds the offsets of the records that one poll returned, which are in ascending order.
    pub fn insert_polled<T>(&mut self, records: &[(i64, T)]) {
        for run in records.chunk_by(|one, next| one.0 + 1 == next.0) {
            self.insert_range(run[0].0, run[run.len() - 1].0 + 1);
        }
    }

    /// Returns whether the number is a member.
    pub fn contains(&self, number: i64) -> bool {
        self.ranges.range(..=number).next_back().is_some_and(|(_, end)| number < *end)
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
    pub fn ranges(&self) -> impl Iterator<Item = std::ops::Range<i64>> {
        self.ranges.iter().map(|(start, end)| *start..*end)
    }

    /// Returns the parts of `from..to` that are members, as pairs of start and end.
    pub fn overlaps(&self, from: i64, to: i64) -> Vec<(i64, i64)> {
        let gaps = RangeSet { ranges: self.gaps(from, to).into_iter().collect() };
        gaps.gaps(from, to)
    }

    /// Returns the parts of `from..to` that are not members, as pairs of start and end.
    pub fn gaps(&self, from: i64, to: i64) -> Vec<(i64, i64)> {
        let mut next = from;
        let mut gaps = Vec::new();
        let first = self.ranges.range(..=from).next_back().map_or(from, |(start, _)| *start);
        for (&start, &end) in self.ranges.range(first..).take_while(|(start, _)| **start < to) {
            gaps.push((next, start.min(to)));
            next = next.max(end);
        }
        gaps.push((next, to));
        gaps.retain(|(from, to)| from < to);
        gaps
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_a_set(offsets in prop::collection::vec(0..40_i64, 0..80), from in 0..20_i64) {
            let (mut delivered, mut all) = (RangeSet::default(), [false; 40]);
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
