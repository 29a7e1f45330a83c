//! An ordered map backed by a sorted vector.

use std::borrow::Borrow;
use std::ops::{Bound, Index, Range, RangeBounds};
use std::{fmt, mem, slice, vec};

use super::order::sort_by;

/// A map ordered by key and backed by a sorted vector. Each method behaves like the `BTreeMap` method of the
/// same name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VecMap<K, V>(Vec<(K, V)>);

impl<K, V> VecMap<K, V> {
    pub const fn new() -> Self {
        VecMap(Vec::new())
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }

    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter(self.0.iter())
    }

    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut(self.0.iter_mut())
    }

    pub fn keys(&self) -> Keys<'_, K, V> {
        Keys(self.0.iter())
    }

    pub fn values(&self) -> Values<'_, K, V> {
        Values(self.0.iter())
    }

    pub fn values_mut(&mut self) -> ValuesMut<'_, K, V> {
        ValuesMut(self.0.iter_mut())
    }

    pub fn into_keys(self) -> impl DoubleEndedIterator<Item = K> + ExactSizeIterator {
        self.0.into_iter().map(|(key, _)| key)
    }

    pub fn into_values(self) -> impl DoubleEndedIterator<Item = V> + ExactSizeIterator {
        self.0.into_iter().map(|(_, value)| value)
    }

    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next()
    }

    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next_back()
    }

    pub fn pop_first(&mut self) -> Option<(K, V)> {
        if self.is_empty() { None } else { Some(self.0.remove(0)) }
    }

    pub fn pop_last(&mut self) -> Option<(K, V)> {
        self.0.pop()
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(&K, &mut V) -> bool) {
        self.0.retain_mut(|(key, value)| keeps(key, value));
    }
}

impl<K: Ord, V> VecMap<K, V> {
    /// Returns the key's index, or else the index at which to insert it.
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        self.0.binary_search_by(|(other, _)| other.borrow().cmp(key))
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        Some(self.get_key_value(key)?.1)
    }

    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        let (key, value) = &self.0[self.find(key).ok()?];
        Some((key, value))
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let at = self.find(key).ok()?;
        Some(&mut self.0[at].1)
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_ok()
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        Some(self.remove_entry(key)?.1)
    }

    pub fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let at = self.find(key).ok()?;
        Some(self.0.remove(at))
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        // Keys often come in order.
        let is_last = self.0.last().is_none_or(|(last, _)| *last < key);
        match if is_last { Err(self.len()) } else { self.find(&key) } {
            Ok(at) => Some(mem::replace(&mut self.0[at].1, value)),
            Err(at) => {
                self.0.insert(at, (key, value));
                None
            }
        }
    }

    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        Entry { index: self.find(&key), key, pairs: &mut self.0 }
    }

    /// Returns the value of a key, after inserting it if it is missing. Only then is the key cloned.
    pub fn get_or_insert_with(&mut self, key: &K, value: impl FnOnce() -> V) -> &mut V
    where
        K: Clone,
    {
        let at = self.find(key).unwrap_or_else(|at| {
            self.0.insert(at, (key.clone(), value()));
            at
        });
        &mut self.0[at].1
    }

    /// Iterates over the entries in a key range. Unlike with `BTreeMap`, a range that ends before it starts
    /// is empty.
    pub fn range(&self, keys: impl RangeBounds<K>) -> Iter<'_, K, V> {
        Iter(self.0[self.index_range(keys.start_bound(), keys.end_bound())].iter())
    }

    pub fn range_mut(&mut self, keys: impl RangeBounds<K>) -> IterMut<'_, K, V> {
        let index_range = self.index_range(keys.start_bound(), keys.end_bound());
        IterMut(self.0[index_range].iter_mut())
    }

    fn index_range(&self, from: Bound<&K>, to: Bound<&K>) -> Range<usize> {
        let before = |key| self.find(key).unwrap_or_else(|at| at);
        let after = |key| self.find(key).map_or_else(|at| at, |at| at + 1);
        let start = match from {
            Bound::Included(key) => before(key),
            Bound::Excluded(key) => after(key),
            Bound::Unbounded => 0,
        };
        let end = match to {
            Bound::Included(key) => after(key),
            Bound::Excluded(key) => before(key),
            Bound::Unbounded => self.len(),
        };
        start..end.max(start)
    }

    pub fn split_off(&mut self, key: &K) -> Self {
        let at = self.find(key).unwrap_or_else(|at| at);
        VecMap(self.0.split_off(at))
    }

    pub fn append(&mut self, other: &mut Self) {
        self.add(mem::take(&mut other.0));
    }

    /// Inserts all pairs. For duplicate keys the last value wins.
    fn add(&mut self, mut pairs: Vec<(K, V)>) {
        // Sorting visits every entry, so inserting a few pairs one by one is faster.
        if pairs.len() <= MAX_SINGLE_INSERTS && !self.is_empty() {
            for (key, value) in pairs {
                self.insert(key, value);
            }
            return;
        }
        if self.is_empty() {
            self.0 = pairs;
        } else {
            self.0.append(&mut pairs);
        }
        sort_by(&mut self.0, |left, right| left.0.cmp(&right.0));
        let mut kept = 0;
        for at in 0..self.len() {
            if self.0.get(at + 1).is_none_or(|next| next.0 != self.0[at].0) {
                self.0.swap(kept, at);
                kept += 1;
            }
        }
        self.0.truncate(kept);
    }
}

const MAX_SINGLE_INSERTS: usize = 16;

/// An occupied or vacant entry of a [`VecMap`].
pub struct Entry<'a, K, V> {
    pairs: &'a mut Vec<(K, V)>,
    index: Result<usize, usize>,
    key: K,
}

impl<'a, K, V> Entry<'a, K, V> {
    pub fn or_insert_with(self, make: impl FnOnce() -> V) -> &'a mut V {
        let (Ok(at) | Err(at)) = self.index;
        if self.index.is_err() {
            self.pairs.insert(at, (self.key, make()));
        }
        &mut self.pairs[at].1
    }

    pub fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }

    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }

    pub fn and_modify(self, change: impl FnOnce(&mut V)) -> Self {
        if let Ok(at) = self.index {
            change(&mut self.pairs[at].1);
        }
        self
    }
}

/// Declares an iterator that maps each key-value pair to an item.
macro_rules! iterator {
    ($name:ident over $inner:ident: $pair:pat => $item:expr, $type:ty) => {
        pub struct $name<'a, K, V>(slice::$inner<'a, (K, V)>);

        impl<'a, K, V> Iterator for $name<'a, K, V> {
            type Item = $type;

            fn next(&mut self) -> Option<$type> {
                let $pair = self.0.next()?;
                Some($item)
            }

            fn size_hint(&self) -> (usize, Option<usize>) {
                self.0.size_hint()
            }
        }

        impl<'a, K, V> DoubleEndedIterator for $name<'a, K, V> {
            fn next_back(&mut self) -> Option<$type> {
                let $pair = self.0.next_back()?;
                Some($item)
            }
        }

        impl<K, V> ExactSizeIterator for $name<'_, K, V> {}
    };
    (Clone for $($name:ident),+) => {$(
        impl<K, V> Clone for $name<'_, K, V> {
            fn clone(&self) -> Self {
                $name(self.0.clone())
            }
        }
    )+};
}

iterator!(Iter over Iter: (key, value) => (key, value), (&'a K, &'a V));
iterator!(IterMut over IterMut: (key, value) => (&*key, value), (&'a K, &'a mut V));
iterator!(Keys over Iter: (key, _) => key, &'a K);
iterator!(Values over Iter: (_, value) => value, &'a V);
iterator!(ValuesMut over IterMut: (_, value) => value, &'a mut V);
iterator!(Clone for Iter, Keys, Values);

impl<'a, K, V> Iter<'a, K, V> {
    pub(super) fn keys(self) -> Keys<'a, K, V> {
        Keys(self.0)
    }
}

impl<K, V> Default for VecMap<K, V> {
    fn default() -> Self {
        VecMap::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for VecMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<K: Ord + Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for VecMap<K, V> {
    type Output = V;

    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("no entry found for key")
    }
}

impl<K: Ord, V> Extend<(K, V)> for VecMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, pairs: I) {
        self.add(collect_vec(pairs.into_iter()));
    }
}

/// Collects into a vector with a plain loop. `collect` would compile several specialisations for each
/// iterator type.
fn collect_vec<T>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut all = Vec::new();
    for item in items {
        all.push(item);
    }
    all
}

impl<K: Ord, V> FromIterator<(K, V)> for VecMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> Self {
        let mut map = VecMap::new();
        map.extend(pairs);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for VecMap<K, V> {
    fn from(pairs: [(K, V); N]) -> Self {
        pairs.into_iter().collect()
    }
}

impl<K, V> IntoIterator for VecMap<K, V> {
    type Item = (K, V);
    type IntoIter = vec::IntoIter<(K, V)>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a, K, V> IntoIterator for &'a VecMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut VecMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}
