//! The leader epoch cache: the start offset of each leader epoch (KIP-101, LOG-2).

use std::fmt::Write as _;

use bytes::Bytes;

use super::batch::BatchHeader;
use crate::ids::*;

/// An epoch and the offset of the first record that its leader appended (or would append).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EpochEntry {
    /// The leader epoch.
    pub epoch: LeaderEpoch,
    /// The first offset of the epoch.
    pub start_offset: Offset,
}

/// The result of looking up the end offset of a leader epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochEnd {
    /// The requested epoch, or the largest known epoch below it.
    pub epoch: LeaderEpoch,
    /// The offset after the last record of the epoch.
    pub end_offset: Offset,
}

/// The leader epochs of one log. Epochs and start offsets both increase strictly (P-8).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LeaderEpochCache {
    entries: Vec<EpochEntry>,
}

impl LeaderEpochCache {
    /// Returns the entries, oldest first.
    pub fn entries(&self) -> &[EpochEntry] {
        &self.entries
    }

    /// Returns the latest epoch.
    pub fn latest(&self) -> Option<LeaderEpoch> {
        self.entries.last().map(|entry| entry.epoch)
    }

    /// Returns whether [`assign`](Self::assign) would change the cache. Source:
    /// `LeaderEpochFileCache.isUpdateNeeded`.
    pub fn needs_assign(&self, epoch: LeaderEpoch, start_offset: Offset) -> bool {
        epoch >= 0
            && self.entries.last().is_none_or(|last| last.epoch != epoch || start_offset < last.start_offset)
    }

    /// Records that `epoch` starts at `start_offset` and removes conflicting entries. Ignores epoch -1.
    pub fn assign(&mut self, epoch: LeaderEpoch, start_offset: Offset) {
        if !self.needs_assign(epoch, start_offset) {
            return;
        }
        while self.entries.last().is_some_and(|e| e.epoch >= epoch || e.start_offset >= start_offset) {
            self.entries.pop();
        }
        self.entries.push(EpochEntry { epoch, start_offset });
    }

    /// Records the leader epoch of an appended batch.
    pub fn note(&mut self, header: &BatchHeader) {
        self.assign(header.leader_epoch, header.base_offset);
    }

    /// Returns the end offset of `epoch` (KIP-101). The latest epoch ends at the log end offset. An epoch
    /// above all known ones gives `None`. An epoch between two known ones gives the end of the lower one
    /// (KIP-279).
    pub fn end_offset_for(&self, epoch: LeaderEpoch, log_end_offset: Offset) -> Option<EpochEnd> {
        if epoch < 0 {
            return None;
        }
        if self.latest() == Some(epoch) {
            return Some(EpochEnd { epoch, end_offset: log_end_offset });
        }
        let higher = self.entries.partition_point(|entry| entry.epoch <= epoch);
        let end_offset = self.entries.get(higher)?.start_offset;
        let floor = higher.checked_sub(1).map_or(epoch, |i| self.entries[i].epoch);
        Some(EpochEnd { epoch: floor, end_offset })
    }

    /// Returns the epoch in which the record at `offset` was appended, or the latest epoch for an offset
    /// beyond the log end.
    pub fn epoch_of(&self, offset: Offset) -> Option<LeaderEpoch> {
        let after = self.entries.partition_point(|entry| entry.start_offset <= offset);
        after.checked_sub(1).map(|i| self.entries[i].epoch)
    }

    /// Removes entries that begin at or after `end_offset`; true if there were any.
    /// Source: `LeaderEpochFileCache.truncateFromEnd`.
    pub fn truncate_from_end(&mut self, end_offset: Offset) -> bool {
        let keep = self.entries.partition_point(|entry| entry.start_offset < end_offset);
        let removed = keep < self.entries.len();
        self.entries.truncate(keep);
        removed
    }

    /// Removes epochs that ended below `start_offset` and moves the start of the earliest remaining epoch
    /// there. Returns whether anything changed. Source: `LeaderEpochFileCache.truncateFromStart`.
    pub fn truncate_from_start(&mut self, start_offset: Offset) -> bool {
        let below = self.entries.partition_point(|entry| entry.start_offset < start_offset);
        if below == 0 {
            return false;
        }
        let begins_there = self.entries.get(below).is_some_and(|entry| entry.start_offset == start_offset);
        let keep = if begins_there { below } else { below - 1 };
        self.entries.drain(..keep);
        if let (false, Some(first)) = (begins_there, self.entries.first_mut()) {
            first.start_offset = start_offset;
        }
        true
    }

    /// Parses a `leader-epoch-checkpoint` file, skipping malformed lines.
    pub(super) fn parse_checkpoint(bytes: &[u8]) -> Vec<EpochEntry> {
        let entry = |line: &str| {
            let (epoch, start) = line.split_once(' ')?;
            Some(EpochEntry { epoch: epoch.parse().ok()?, start_offset: start.parse().ok()? })
        };
        String::from_utf8_lossy(bytes).lines().filter_map(entry).collect()
    }

    /// Serializes the cache as a `leader-epoch-checkpoint` file: version 0, the entry count, then one `epoch
    /// start-offset` line per entry.
    pub fn to_checkpoint(&self) -> Bytes {
        let mut text = format!("0\n{}\n", self.entries.len());
        for entry in &self.entries {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "{} {}", entry.epoch, entry.start_offset);
        }
        text.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cache(entries: &[(LeaderEpoch, Offset)]) -> LeaderEpochCache {
        let mut cache = LeaderEpochCache::default();
        for (epoch, start) in entries {
            cache.assign(*epoch, *start);
        }
        cache
    }

    fn pairs(cache: &LeaderEpochCache) -> Vec<(LeaderEpoch, Offset)> {
        cache.entries().iter().map(|entry| (entry.epoch, entry.start_offset)).collect()
    }

    #[test]
    fn log_2_assign_removes_conflicting_entries() {
        assert_eq!(pairs(&cache(&[(1, 0), (3, 10), (3, 15)])), [(1, 0), (3, 10)]);
        assert_eq!(pairs(&cache(&[(1, 0), (3, 10), (4, 10)])), [(1, 0), (4, 10)]);
        assert_eq!(pairs(&cache(&[(1, 0), (3, 10), (5, 20), (4, 8)])), [(1, 0), (4, 8)]);
        assert_eq!(pairs(&cache(&[(1, 0), (-1, 10)])), [(1, 0)]);
    }

    #[test]
    fn log_2_end_offsets() {
        let cache = cache(&[(2, 10), (4, 20), (7, 35)]);
        let end = |epoch| cache.end_offset_for(epoch, 50).map(|end| (end.epoch, end.end_offset));
        assert_eq!(end(7), Some((7, 50)), "the newest ends at the log end");
        assert_eq!(end(8), None, "an epoch above all known ones");
        assert_eq!(end(4), Some((4, 35)));
        assert_eq!(end(5), Some((4, 35)), "between two: the lower one");
        assert_eq!(end(2), Some((2, 20)));
        assert_eq!(end(1), Some((1, 10)), "below all: the start of the first");
        assert_eq!(end(-1), None);
        assert_eq!(LeaderEpochCache::default().end_offset_for(0, 0), None);
    }

    #[test]
    fn the_epoch_of_an_offset_is_the_last_one_begun() {
        let cache = cache(&[(2, 10), (4, 20)]);
        let epochs: Vec<_> = [9, 10, 19, 20, 99].into_iter().map(|at| cache.epoch_of(at)).collect();
        assert_eq!(epochs, [None, Some(2), Some(2), Some(4), Some(4)]);
    }

    #[test]
    fn truncation_removes_epochs_that_start_at_the_new_end() {
        let mut cache = cache(&[(2, 10), (4, 20)]);
        assert!(!cache.truncate_from_end(21));
        assert!(cache.truncate_from_end(20));
        assert_eq!(pairs(&cache), [(2, 10)]);
        assert_eq!(cache.to_checkpoint(), "0\n1\n2 10\n");
    }
}
