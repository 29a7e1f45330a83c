//! A compact map for nearly dense integer keys.

use std::ops::Range;

use broker::collections::VecMap;

const PAGE_SIZE: u64 = 256;
const VACANT: u64 = u64::MAX;

type Page = Box<[u64]>;

/// A map from offsets or counters to 64-bit values other than [`u64::MAX`], at eight bytes per entry.
#[derive(Debug, Clone, Default)]
pub struct DenseMap {
    /// The most recently used page, cached because keys come in consecutive runs.
    open: Option<(u64, Page)>,
    /// The other pages.
    closed: VecMap<u64, Page>,
}

impl DenseMap {
    /// Sets an entry and returns its previous value.
    #[inline]
    pub fn set(&mut self, key: u64, value: u64) -> Option<u64> {
        let page = match &mut self.open {
            Some((number, page)) if *number == key / PAGE_SIZE => page,
            _ => self.page(key / PAGE_SIZE),
        };
        let old = std::mem::replace(&mut page[(key % PAGE_SIZE) as usize], value);
        (old != VACANT).then_some(old)
    }

    /// Returns an entry.
    pub fn get(&self, key: u64) -> Option<u64> {
        let open = self.open.as_ref().filter(|(number, _)| *number == key / PAGE_SIZE).map(|(_, page)| page);
        let page = open.or_else(|| self.closed.get(&(key / PAGE_SIZE)))?;
        Some(page[(key % PAGE_SIZE) as usize]).filter(|value| *value != VACANT)
    }

    /// Frees the pages of which every entry is old, and passes their keys, as ranges, to `removed`.
    pub fn remove(&mut self, is_old: impl Fn(u64, u64) -> bool, mut removed: impl FnMut(Range<u64>)) {
        self.closed.retain(|number, page| {
            let mut start = number * PAGE_SIZE;
            if (start..).zip(page.iter()).any(|(key, value)| *value != VACANT && !is_old(key, *value)) {
                return true;
            }
            for run in page.split(|value| *value == VACANT) {
                let end = start + run.len() as u64;
                if start < end {
                    removed(start..end);
                }
                start = end + 1;
            }
            false
        });
    }

    #[cold]
    fn page(&mut self, number: u64) -> &mut Page {
        if let Some((last, page)) = self.open.take_if(|(open, _)| *open != number) {
            self.closed.insert(last, page);
        }
        let closed = &mut self.closed;
        let open = || {
            let page = closed.remove(&number);
            (number, page.unwrap_or_else(|| vec![VACANT; PAGE_SIZE as usize].into()))
        };
        &mut self.open.get_or_insert_with(open).1
    }
}

/// Returns an entry of a table that is indexed by log or by host, after extending the table with defaults.
pub fn slot<T: Default>(table: &mut Vec<T>, index: usize) -> &mut T {
    if index >= table.len() {
        table.resize_with(index + 1, T::default);
    }
    &mut table[index]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn far_keys_do_not_disturb_near_ones() {
        let mut table = DenseMap::default();
        assert_eq!(table.set(3, 7), None);
        assert_eq!(table.set(3_000_000_000, 8), None);
        assert_eq!(table.set(3, 9), Some(7));
        assert_eq!(table.set(3_000_000_000, 10), Some(8));
        assert_eq!([3, 4, 3_000_000_000].map(|key| table.get(key)), [Some(9), None, Some(10)]);
        assert_eq!((table.open.is_some(), table.closed.len()), (true, 1));
    }

    #[test]
    fn a_page_is_freed_when_all_its_entries_are_old() {
        let mut table = DenseMap::default();
        let mut removed = Vec::new();
        for key in [1, 2, 5, PAGE_SIZE, PAGE_SIZE + 1, 2 * PAGE_SIZE] {
            table.set(key, key);
        }
        table.remove(|_, value| value <= PAGE_SIZE, |keys| removed.push(keys));
        assert_eq!((removed, table.closed.len()), (vec![1..3, 5..6], 1));
        assert_eq!([2, PAGE_SIZE].map(|key| table.get(key)), [None, Some(PAGE_SIZE)]);
    }
}
