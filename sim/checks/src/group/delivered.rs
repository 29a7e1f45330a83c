//! Which offsets of a partition somebody was given.

use broker::collections::VecMap;
use broker::ids::Offset;

/// A set of offsets in runs that do not touch: first to end.
#[derive(Debug, Clone, Default)]
pub struct Delivered {
    runs: VecMap<Offset, Offset>,
}

impl Delivered {
    /// Adds one offset; `false`: it is there already.
    pub fn add(&mut self, offset: Offset) -> bool {
        let before = self.runs.range(..=offset).next_back().map(|(from, to)| (*from, *to));
        if before.is_some_and(|(_, to)| to > offset) {
            return false;
        }
        let first = before.filter(|(_, to)| *to == offset).map_or(offset, |(from, _)| from);
        let end = self.runs.remove(&(offset + 1)).unwrap_or(offset + 1);
        self.runs.insert(first, end);
        true
    }

    /// Adds the offsets from the first to before the last.
    pub fn fill(&mut self, from: Offset, to: Offset) {
        (from..to).for_each(|offset| _ = self.add(offset));
    }

    /// Is this one among them?
    pub fn has(&self, offset: Offset) -> bool {
        self.runs.range(..=offset).next_back().is_some_and(|(_, end)| offset < *end)
    }

    /// The offset after the highest one.
    pub fn end(&self) -> Offset {
        self.runs.last_key_value().map_or(0, |(_, end)| *end)
    }

    /// The runs of `from..to` that are missing.
    pub fn gaps(&self, from: Offset, to: Offset) -> Vec<(Offset, Offset)> {
        let mut next = from;
        let mut gaps = Vec::new();
        for (&first, &end) in &self.runs {
            gaps.push((next, first.min(to)));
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
        fn it_is_a_set(offsets in prop::collection::vec(0..40_i64, 0..80), from in 0..20_i64) {
            let (mut delivered, mut all) = (Delivered::default(), [false; 40]);
            for offset in offsets {
                let is_new = !std::mem::replace(&mut all[offset as usize], true);
                prop_assert_eq!(delivered.add(offset), is_new);
            }
            let missing: Vec<i64> = delivered.gaps(from, 40).into_iter().flat_map(|(from, to)| from..to).collect();
            let wanted: Vec<i64> = (from..40).filter(|offset| !all[*offset as usize]).collect();
            prop_assert_eq!(missing, wanted);
            prop_assert_eq!(delivered.end(), all.iter().rposition(|is| *is).map_or(0, |last| last as i64 + 1));
        }
    }
}
