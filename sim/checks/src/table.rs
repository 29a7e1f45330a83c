//! A table from numbers that are nearly dense to numbers.

use broker::collections::VecMap;

const PAGE: u64 = 256;
const NOTHING: u64 = u64::MAX;

/// A page this far behind the newest one is taken to be settled.
const RECENT_PAGES: u64 = 16;
/// A page with more runs is smaller as it is.
const MOST_RUNS: usize = 48;

type Page = Box<[u64]>;

/// A table from offsets or counters to 64-bit words (but [`u64::MAX`]).
///
/// Recent entries are kept in pages, at eight bytes an entry. Settled ones are kept as ranges where consecutive keys have
/// consecutive words, as the records of one batch do.
#[derive(Debug, Clone, Default)]
pub struct Table {
    /// The page used last: keys come in runs, and each run would look for its page once per key.
    open: Option<(u64, Page)>,
    /// The other pages.
    closed: VecMap<u64, Page>,
    /// By first key, the length and the first word of each range. An entry of a page takes precedence.
    ranges: VecMap<u64, (u64, u64)>,
    /// The key after the last page that was considered for `ranges`.
    settled: u64,
}

impl Table {
    /// Sets an entry; returns the one that was there.
    pub fn set(&mut self, key: u64, word: u64) -> Option<u64> {
        if key < self.settled {
            let old = self.get(key);
            if old != Some(word) {
                self.page(key / PAGE)[(key % PAGE) as usize] = word;
            }
            return old;
        }
        let old = std::mem::replace(&mut self.page(key / PAGE)[(key % PAGE) as usize], word);
        (old != NOTHING).then_some(old)
    }

    /// Returns an entry.
    pub fn get(&self, key: u64) -> Option<u64> {
        let open = self.open.as_ref().filter(|(number, _)| *number == key / PAGE).map(|(_, page)| page);
        let page = open.or_else(|| self.closed.get(&(key / PAGE)));
        page.map(|page| page[(key % PAGE) as usize]).filter(|word| *word != NOTHING).or_else(|| {
            let (first, (len, word)) = self.ranges.range(..=key).next_back()?;
            (key - first < *len).then(|| word + (key - first))
        })
    }

    fn page(&mut self, number: u64) -> &mut Page {
        if let Some((last, page)) = self.open.take_if(|(open, _)| *open != number) {
            self.closed.insert(last, page);
            self.settle(number.saturating_sub(RECENT_PAGES));
        }
        let closed = &mut self.closed;
        let open = || {
            let page = closed.remove(&number);
            (number, page.unwrap_or_else(|| vec![NOTHING; PAGE as usize].into()))
        };
        &mut self.open.get_or_insert_with(open).1
    }

    /// Turns the pages below this one into ranges, where that saves memory.
    fn settle(&mut self, end: u64) {
        if end * PAGE <= self.settled {
            return;
        }
        let numbers: Vec<u64> =
            self.closed.range(self.settled / PAGE..end).map(|(number, _)| *number).collect();
        self.settled = end * PAGE;
        for number in numbers {
            let runs = || {
                self.closed[&number].chunk_by(|one, next| {
                    one.saturating_add(1) == *next && (*one == NOTHING) == (*next == NOTHING)
                })
            };
            if runs().count() > MOST_RUNS {
                continue;
            }
            let runs: Vec<(u64, u64)> = runs().map(|run| (run.len() as u64, run[0])).collect();
            self.closed.remove(&number);
            runs.into_iter().fold(number * PAGE, |key, (len, word)| {
                self.add_range(key, len, word);
                key + len
            });
        }
    }

    fn add_range(&mut self, key: u64, len: u64, word: u64) {
        match self.ranges.iter_mut().next_back() {
            _ if word == NOTHING => {}
            Some((first, (known, start))) if first + *known == key && *start + *known == word => {
                *known += len
            }
            _ => _ = self.ranges.insert(key, (len, word)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn far_keys_do_not_disturb_near_ones() {
        let mut table = Table::default();
        assert_eq!(table.set(3, 7), None);
        assert_eq!(table.set(3_000_000_000, 8), None);
        assert_eq!(table.set(3, 9), Some(7));
        assert_eq!(table.set(3_000_000_000, 10), Some(8));
        assert_eq!([3, 4, 3_000_000_000].map(|key| table.get(key)), [Some(9), None, Some(10)]);
        assert_eq!((table.open.is_some(), table.closed.len()), (true, 1));
    }

    #[test]
    fn settled_entries_become_ranges_and_can_still_be_read_and_replaced() {
        let mut table = Table::default();
        let word = |key: u64| key + key / 100_000 * 7;
        (0..300_000).filter(|key| *key != 5).for_each(|key| assert_eq!(table.set(key, word(key)), None));
        assert_eq!((table.ranges.len(), table.closed.len() as u64), (4, RECENT_PAGES));
        assert!((6..300_000).all(|key| table.set(key, word(key)) == Some(word(key))));
        assert_eq!(table.closed.len() as u64, RECENT_PAGES, "reading again allocates nothing");
        assert_eq!((table.set(5, 1), table.set(6, 1)), (None, Some(6)));
        assert_eq!([4, 5, 6, 7].map(|key| table.get(key)), [4, 1, 1, 7].map(Some));
    }
}
