//! A state store: rows by key and window, and a record cache of changes that are not yet forwarded.
//!
//! Differs from Kafka: windows beyond their retention are hidden, as in Kafka, but never deleted from the
//! store.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

use crate::value::{Key, Millis, Record, Value, Window};

/// A row with the timestamp of its last change (KIP-258).
pub type ValueAndTimestamp = (Value, Millis);

/// One state store of one task.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Store {
    rows: BTreeMap<Key, ValueAndTimestamp>,
    /// The largest start and largest end of any window written, from which retention is measured.
    pub(crate) latest: Window,
    /// The cached changes not yet sent to the changelog or the next processor, each with the sequence number
    /// of its last update (`NamedCache`).
    dirty: BTreeMap<Key, (u64, Record)>,
    last_sequence: u64,
}

impl Store {
    /// Returns a key's row and timestamp, or null and -1 if there is none.
    pub fn get(&self, key: &Key) -> ValueAndTimestamp {
        self.rows.get(key).cloned().unwrap_or((Value::Null, -1))
    }

    /// Writes a record's row, or deletes the key if the value is null. Returns the previous row.
    pub fn put(&mut self, record: &Record) -> Value {
        if let Some((start, end)) = record.key.window {
            self.latest = (self.latest.0.max(start), self.latest.1.max(end));
        }
        let old = match &record.value {
            Value::Null => self.rows.remove(&record.key),
            row => self.rows.insert(record.key.clone(), (row.clone(), record.timestamp)),
        };
        old.unwrap_or_default().0
    }

    /// Returns all rows from `key` onwards, in key order.
    pub fn rows_from(&self, key: Key) -> impl Iterator<Item = Record> {
        self.rows
            .range(key..)
            .map(|(key, (row, timestamp))| Record::new(key.clone(), row.clone(), *timestamp))
    }

    /// Returns a hash that is equal for stores with the same rows.
    pub fn digest(&self) -> u64 {
        digest(&self.rows)
    }

    /// Returns the keys whose changes are in the cache.
    pub fn cached_keys(&self) -> impl Iterator<Item = &Key> {
        self.dirty.keys()
    }

    /// Returns a key's windows whose start is between `from` and `to` inclusive, in order.
    pub(crate) fn windows(&self, key: &Key, from: Millis, to: Millis) -> Vec<(Window, ValueAndTimestamp)> {
        let last = key.with_window((to, Millis::MAX));
        let rows =
            self.rows.range(key.with_window((from, Millis::MIN))..).take_while(|(key, _)| **key <= last);
        rows.filter_map(|(key, row)| Some((key.window?, row.clone()))).collect()
    }

    /// Returns the earliest window start that is still within retention.
    pub(crate) fn retention_start(&self, retention: Millis) -> Millis {
        self.latest.0 - retention + 1
    }

    /// Caches a change, merging it with any cached change of the same key. Returns the number of cached keys.
    pub(crate) fn cache(&mut self, change: Record) -> usize {
        self.last_sequence += 1;
        match self.dirty.get_mut(&change.key) {
            Some((sequence, held)) => {
                *sequence = self.last_sequence;
                held.value = change.value;
                held.timestamp = change.timestamp;
            }
            None => _ = self.dirty.insert(change.key.clone(), (self.last_sequence, change)),
        }
        self.dirty.len()
    }

    /// Flushes the cache and returns its changes, least recently updated first. Omits rows that were inserted
    /// and deleted again.
    pub(crate) fn flush_cache(&mut self) -> Vec<Record> {
        let mut changes: Vec<_> = std::mem::take(&mut self.dirty).into_values().collect();
        changes.sort_by_key(|(sequence, _)| *sequence);
        let changes = changes.into_iter().map(|(_, change)| change);
        changes.filter(|change| !change.value.is_null() || !change.old.is_null()).collect()
    }
}

/// Hashes a value with FNV-1a, because the standard library's hash is not guaranteed to be stable.
pub(crate) fn digest(value: &impl Hash) -> u64 {
    struct Fnv(u64);
    impl Hasher for Fnv {
        fn write(&mut self, bytes: &[u8]) {
            self.0 =
                bytes.iter().fold(self.0, |sum, byte| (sum ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3));
        }

        fn finish(&self) -> u64 {
            self.0
        }
    }
    let mut hasher = Fnv(0xcbf2_9ce4_8422_2325);
    value.hash(&mut hasher);
    hasher.finish()
}
