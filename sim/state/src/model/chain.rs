//! The content of a log without its payload: the offsets of each batch, and a hash of the log up to it.

use broker::collections::partition_point_from_end;
use broker::ids::{LeaderEpoch, Offset};
use broker::trace::BatchSummary;

const CONTROL: u32 = 1 << 31;
/// The number of links from which a chain limits its unused capacity.
const LONG_CHAIN: usize = 1024;

/// One batch. It is kept to 24 bytes, because there is one for every batch on every replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Link {
    base: Offset,
    /// Number of offsets; the top bit marks control batches.
    span: u32,
    epoch: LeaderEpoch,
    /// The hash of this batch and everything below it.
    hash: u64,
}

impl Link {
    fn end(&self) -> Offset {
        self.base + i64::from(self.span & !CONTROL)
    }

    fn is_control(&self) -> bool {
        self.span & CONTROL != 0
    }
}

/// The batches of one log, as a hash chain. Equal hashes at an offset mean equal content below it, so
/// comparing two logs takes one comparison, and finding where they diverge is a binary search. Source: P-5,
/// P-6, Q-5.
#[derive(Debug, Clone)]
pub struct HashChain {
    links: Vec<Link>,
    start: Offset,
    /// The hash of everything below `start`.
    prefix_hash: u64,
    is_anchored: bool,
    /// The offset below which adjacent batches were merged into single entries to save memory.
    merged_end: Offset,
}

impl Default for HashChain {
    fn default() -> Self {
        HashChain { links: Vec::new(), start: 0, prefix_hash: 0, is_anchored: true, merged_end: 0 }
    }
}

impl HashChain {
    /// Returns the number of leading links that satisfy a monotonic condition.
    #[inline]
    fn count_while(&self, is_below: impl Fn(&Link) -> bool) -> usize {
        partition_point_from_end(&self.links, is_below)
    }

    /// Returns the chain of a log that starts at `start`, with the prefix of the first chain in `known` that
    /// has a batch boundary there. `LogModel::start` tracks how much of that the log still holds.
    pub fn starting_at<'a>(start: Offset, chains: impl IntoIterator<Item = &'a HashChain>) -> HashChain {
        let mut anchored = chains.into_iter().filter(|chain| chain.is_anchored);
        let below = anchored.find(|chain| chain.hash_at(start).is_some());
        let up_to = |chain: &HashChain| HashChain {
            links: chain.links[..chain.links.partition_point(|link| link.end() <= start)].to_vec(),
            merged_end: chain.merged_end.min(start),
            ..*chain
        };
        below.map_or(
            HashChain { links: Vec::new(), start, prefix_hash: 0, is_anchored: start == 0, merged_end: 0 },
            up_to,
        )
    }

    /// Returns whether the hash covers everything from offset 0.
    pub fn is_anchored(&self) -> bool {
        self.is_anchored
    }

    /// Marks the chain as not comparable with others.
    pub fn unanchor(&mut self) {
        self.is_anchored = false;
    }

    /// Returns the first offset of which anything is known. It is 0 for an anchored chain, unless a prefix
    /// was [forgotten](Self::prune_below).
    pub fn start(&self) -> Offset {
        self.start
    }

    /// Returns the log end offset.
    pub fn end(&self) -> Offset {
        self.links.last().map_or(self.start, Link::end)
    }

    /// Returns the hash of the whole log.
    pub fn hash(&self) -> u64 {
        self.links.last().map_or(self.prefix_hash, |link| link.hash)
    }

    /// Returns the number of batches.
    pub fn batch_count(&self) -> usize {
        self.links.len()
    }

    /// Returns the leader epoch of the last batch.
    pub fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.links.last().map(|link| link.epoch)
    }

    /// Lets a long chain grow by a quarter instead of doubling.
    fn reserve(&mut self) {
        if self.links.len() == self.links.capacity() && self.links.len() >= LONG_CHAIN {
            self.links.reserve_exact(self.links.len() / 4);
        }
    }

    /// Allocates the memory for this many further batches at once.
    pub fn reserve_for(&mut self, batches: usize) {
        self.links.reserve_exact(batches);
    }

    /// Appends a batch and returns the hash up to its end.
    pub fn push(&mut self, batch: &BatchSummary) -> u64 {
        let mut hash = self.hash();
        for word in [
            batch.base_offset as u64,
            batch.last_offset as u64,
            (u64::from(batch.leader_epoch as u32) << 32) | u64::from(batch.crc),
        ] {
            hash = mix(hash, word);
        }
        let span = u32::try_from(batch.last_offset + 1 - batch.base_offset).unwrap_or(0) & !CONTROL;
        let span = if batch.is_control { span | CONTROL } else { span };
        self.reserve();
        self.links.push(Link { base: batch.base_offset, span, epoch: batch.leader_epoch, hash });
        hash
    }

    /// Removes every batch that extends above `to`. Truncating below the start resets the chain.
    pub fn truncate(&mut self, to: Offset) {
        if to < self.start {
            *self = HashChain::starting_at(to, []);
            return;
        }
        self.links.truncate(self.count_while(|link| link.end() <= to));
        self.merged_end = self.merged_end.min(self.end());
    }

    /// Merges the batches of each leader epoch that end at or below `to`. Control batches stay as they are.
    pub fn merge(&mut self, to: Offset) {
        self.links.dedup_by(|next, last| {
            let is_adjacent = next.end() <= to && last.end() == next.base && last.epoch == next.epoch;
            // The sum also has this bit if either is a control batch.
            let span = last.span.saturating_add(next.span);
            let is_merged = is_adjacent && span < CONTROL;
            if is_merged {
                last.span = span;
                last.hash = next.hash;
            }
            is_merged
        });
        self.links.shrink_to(LONG_CHAIN.max(2 * self.links.len()));
        self.merged_end = self.merged_end.max(self.batch_boundary(to));
    }

    /// Returns the offset below which batches were merged, so that their boundaries and hashes are unknown.
    pub fn merged_end(&self) -> Offset {
        self.merged_end
    }

    /// Discards the batches below `offset` and keeps only their hash.
    pub fn prune_below(&mut self, offset: Offset) {
        let removed = self.count_while(|link| link.end() <= offset);
        if let Some(last) = self.links.drain(..removed).next_back() {
            self.start = last.end();
            self.prefix_hash = last.hash;
        }
    }

    /// Returns the hash of everything below `offset`, if a batch ends or the log starts there.
    pub fn hash_at(&self, offset: Offset) -> Option<u64> {
        if offset == self.start {
            return Some(self.prefix_hash);
        }
        if let Some(last) = self.links.last().filter(|last| last.end() == offset) {
            return Some(last.hash);
        }
        let index = self.count_while(|link| link.end() < offset);
        self.links.get(index).filter(|link| link.end() == offset).map(|link| link.hash)
    }

    /// Returns the highest batch boundary at or below `offset`.
    pub fn batch_boundary(&self, offset: Offset) -> Offset {
        let index = self.count_while(|link| link.end() <= offset);
        index.checked_sub(1).map_or(self.start, |index| self.links[index].end())
    }

    /// Returns the first batch boundary above `offset`, and the hash of everything below it.
    pub fn batch_end(&self, offset: Offset) -> Option<(Offset, u64)> {
        let link = self.links.get(self.count_while(|link| link.end() <= offset))?;
        Some((link.end(), link.hash))
    }

    /// Returns the leader epoch of the batch that contains `offset`.
    pub fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        let index = self.count_while(|link| link.end() <= offset);
        self.links.get(index).filter(|link| link.base <= offset).map(|link| link.epoch)
    }

    /// Returns the end offset of this leader epoch, as a leader with this log would for
    /// `OffsetForLeaderEpoch`.
    pub fn epoch_end(&self, epoch: LeaderEpoch) -> Offset {
        let newer = self.count_while(|link| link.epoch <= epoch);
        self.links.get(newer).map_or(self.end(), |link| link.base)
    }

    /// Returns whether this log contains all of `other`. If the hashes are not comparable, only the end
    /// offsets are compared.
    pub fn contains(&self, other: &HashChain) -> bool {
        if self.has_hash_at(other.end(), other.hash()) {
            return true;
        }
        let is_comparable = self.is_anchored && other.is_anchored && other.end() >= self.start;
        if !is_comparable && self.end() >= other.end() {
            return true;
        }
        let ends_in_merged_batches = other.end() < self.merged_end;
        ends_in_merged_batches && self.divergence_offset(other) == other.end()
    }

    /// Returns whether this log's content below `offset` has this hash.
    pub fn has_hash_at(&self, offset: Offset, hash: u64) -> bool {
        self.hash_at(offset) == Some(hash)
    }

    /// Returns whether this log continues one that ends at `end` with this hash and leader epoch. Within merged
    /// batches, only the epoch is compared.
    pub fn has_prefix(&self, end: Offset, hash: u64, epoch: LeaderEpoch) -> bool {
        match self.hash_at(end) {
            Some(found) => found == hash,
            None => end < self.merged_end && self.epoch_at(end - 1) == Some(epoch),
        }
    }

    /// Returns the offset at which this log and `other` diverge. Within merged batches, only epochs are
    /// compared.
    pub fn divergence_offset(&self, other: &HashChain) -> Offset {
        if self.merged_end > other.merged_end {
            return other.divergence_offset(self);
        }
        let shared = self.count_while(|link| other.has_prefix(link.end(), link.hash, link.epoch));
        shared.checked_sub(1).map_or(self.start.max(other.start), |index| self.links[index].end())
    }

    /// Returns the first offset in `[from, to)` that is not in a control batch.
    pub fn first_data_offset(&self, from: Offset, to: Offset) -> Option<Offset> {
        let index = self.count_while(|link| link.end() <= from);
        let data =
            self.links[index..].iter().take_while(|link| link.base < to).find(|link| !link.is_control())?;
        Some(data.base.max(from))
    }

    /// Returns the number of records in `[from, to)`, excluding control batches.
    pub fn count_data_records(&self, from: Offset, to: Offset) -> u64 {
        let index = self.count_while(|link| link.end() <= from);
        let links =
            self.links[index..].iter().take_while(|link| link.base < to).filter(|link| !link.is_control());
        links.map(|link| (link.end().min(to) - link.base.max(from)).max(0) as u64).sum()
    }

    /// Appends the batches of `other` that lie in `[self.end(), to)`. Both must agree below.
    pub fn extend_from(&mut self, other: &HashChain, to: Offset) {
        let end = self.end();
        let from = other.links.partition_point(|link| link.end() <= end);
        let rest = other.links[from..].iter().take_while(|link| link.end() <= to);
        let first = self.links.len();
        self.reserve();
        self.links.extend(rest.copied());
        if let Some(link) = self.links.get_mut(first).filter(|link| link.base < other.merged_end) {
            let overlap = (end - link.base).max(0);
            link.base += overlap;
            link.span -= overlap as u32;
            self.merged_end = other.merged_end.min(self.end());
        }
    }
}

/// One round of a 64-bit mixer (MurmurHash3's finalizer over a running state).
fn mix(state: u64, word: u64) -> u64 {
    let mut x = state.rotate_left(23) ^ word.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    x = (x ^ (x >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    x = (x ^ (x >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    x ^ (x >> 33)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(base_offset: Offset, records: i64, leader_epoch: i32, crc: u32) -> BatchSummary {
        BatchSummary {
            base_offset,
            last_offset: base_offset + records - 1,
            leader_epoch,
            producer_id: -1,
            producer_epoch: -1,
            base_sequence: -1,
            crc,
            is_control: false,
            bytes: 100,
            max_timestamp: 0,
        }
    }

    fn chain(batches: &[(i64, i32, u32)]) -> HashChain {
        let mut chain = HashChain::default();
        for (base, epoch, crc) in batches {
            chain.push(&batch(*base, 2, *epoch, *crc));
        }
        chain
    }

    #[test]
    fn logs_diverge_where_their_content_differs() {
        let a = chain(&[(0, 0, 1), (2, 0, 2), (4, 1, 3), (6, 1, 4)]);
        let b = chain(&[(0, 0, 1), (2, 0, 2), (4, 1, 9), (6, 1, 4)]);
        assert_eq!(a.divergence_offset(&b), 4);
        assert_eq!(b.divergence_offset(&a), 4);
        assert!(!a.contains(&b) && a.contains(&chain(&[(0, 0, 1), (2, 0, 2)])));
        assert_ne!(a.hash_at(8), b.hash_at(8), "a difference below shows above");
        assert_eq!(a.hash_at(3), None, "not a batch boundary");
    }

    #[test]
    fn truncating_and_appending_the_same_batches_gives_the_same_log() {
        let mut a = chain(&[(0, 0, 1), (2, 0, 2), (4, 1, 3)]);
        let before = a.hash();
        a.truncate(2);
        assert_eq!(a.end(), 2);
        a.push(&batch(2, 2, 0, 2));
        a.push(&batch(4, 2, 1, 3));
        assert_eq!((a.hash(), a.end()), (before, 6));
    }

    #[test]
    fn a_forgotten_prefix_still_counts_in_the_hash() {
        let batches = [(0, 0, 1), (2, 0, 2), (4, 1, 3), (6, 1, 4)];
        let whole = chain(&batches);
        let mut a = chain(&batches);
        let mut b = chain(&batches[..3]);
        a.prune_below(5);
        b.prune_below(5);
        assert_eq!((a.start(), a.end(), a.hash(), a.batch_count()), (4, 8, whole.hash(), 2));
        assert_eq!((a.hash_at(4), a.hash_at(2)), (whole.hash_at(4), None));
        assert!(a.contains(&b) && !b.contains(&a));
        assert_eq!((a.divergence_offset(&b), b.divergence_offset(&a)), (6, 6));
        let again = HashChain::starting_at(6, [&a]);
        assert_eq!((again.start(), again.hash(), again.is_anchored()), (4, b.hash(), true));
    }

    #[test]
    fn a_log_that_begins_within_a_batch_lacks_what_lies_beyond_its_end() {
        let whole = chain(&[(0, 0, 1), (2, 0, 2)]);
        let empty = HashChain::starting_at(1, [&whole]);
        assert!(!empty.is_anchored() && !empty.contains(&whole));
        let mut other = empty.clone();
        other.push(&batch(1, 3, 1, 7));
        assert!(other.contains(&whole), "the logs cannot be compared");
    }

    #[test]
    fn control_batches_are_not_counted_as_data() {
        let mut a = chain(&[(0, 0, 1)]);
        a.push(&BatchSummary { is_control: true, ..batch(2, 1, 0, 5) });
        a.push(&batch(3, 2, 0, 6));
        assert_eq!(a.first_data_offset(2, 3), None);
        assert_eq!(a.first_data_offset(2, 9), Some(3));
        assert_eq!(a.epoch_at(2), Some(0));
    }
}
