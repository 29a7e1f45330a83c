//! A stable sort that is compiled once for all element types.

use std::cmp::Ordering;
use std::collections::BTreeMap;

/// Sorts like `slice::sort_by`, keeping equal items in order. Takes one pass if the items are already sorted.
pub fn sort_by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    for (left, right) in swaps(items.len(), &|left, right| compare(&items[left], &items[right])) {
        items.swap(left, right);
    }
}

/// Sorts stably by a key, like `slice::sort_by_key`.
pub fn sort_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    sort_by(items, |left, right| key(left).cmp(&key(right)));
}

/// Sorts stably, like `slice::sort`.
pub fn sort<T: Ord>(items: &mut [T]) {
    sort_by(items, T::cmp);
}

/// Collects pairs into a `BTreeMap` without instantiating the sort that `collect` would use.
pub fn btree_map<K: Ord, V>(pairs: impl IntoIterator<Item = (K, V)>) -> BTreeMap<K, V> {
    let mut btree_map = BTreeMap::new();
    btree_map.extend(pairs);
    btree_map
}

/// Returns the sequence of index swaps that sorts `count` items.
fn swaps(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<(usize, usize)> {
    if (1..count).all(|index| compare(index - 1, index).is_le()) {
        return Vec::new();
    }
    let mut sources: Vec<usize> = (0..count).collect();
    sources.sort_by(|left, right| compare(*left, *right));
    let mut swaps = Vec::new();
    for start in 0..count {
        // Follow the permutation's cycle, moving the right item into each position.
        let mut index = start;
        loop {
            let source = std::mem::replace(&mut sources[index], index);
            if source == start || source == index {
                break;
            }
            swaps.push((index, source));
            index = source;
        }
    }
    swaps
}
