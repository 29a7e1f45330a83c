//! The in-memory index of a segment.

use super::batch::BatchHeader;
use crate::collections::partition_point_from_end;

/// The number of entries that are packed together.
const CHUNK_LEN: usize = 64;
/// The number of unpacked entries at which the older half is packed.
const RECENT_LEN: usize = 4 * CHUNK_LEN;

/// The index entry of one batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct IndexEntry {
    /// Byte position of the batch in the segment file.
    pub position: u64,
    /// The batch header as stored on disk.
    pub header: BatchHeader,
}

impl IndexEntry {
    pub fn end_position(&self) -> u64 {
        self.position + self.header.size_bytes() as u64
    }
}

/// [`CHUNK_LEN`] consecutive entries in packed form.
#[derive(Debug)]
struct Chunk {
    first: IndexEntry,
    later_headers: Box<[u8]>,
    max_timestamp: Option<i64>,
}

fn max_timestamp(entries: &[IndexEntry]) -> Option<i64> {
    entries.iter().map(|entry| entry.header.max_timestamp).max()
}

impl Chunk {
    fn new(entries: &[IndexEntry]) -> Chunk {
        let mut code = Vec::new();
        for pair in entries.windows(2) {
            pair[0].header.pack_next(&pair[1].header, &mut code);
        }
        Chunk { first: entries[0], later_headers: code[..].into(), max_timestamp: max_timestamp(entries) }
    }

    fn entries(&self) -> impl Iterator<Item = IndexEntry> {
        let mut code = &self.later_headers[..];
        std::iter::successors(Some(self.first), move |last| {
            if code.is_empty() {
                return None;
            }
            let header = last.header.unpack_next(&mut code);
            Some(IndexEntry { position: last.end_position(), header })
        })
    }
}

/// The position and header of each batch of a segment, in offset order. Only compaction leaves gaps between offsets.
///
/// Older entries are packed, to about a quarter of their size.
#[derive(Debug, Default)]
pub(super) struct BatchIndex {
    older: Vec<Chunk>,
    /// The newest entries. There is at least one unless the index is empty.
    recent: Vec<IndexEntry>,
}

impl BatchIndex {
    fn packed_len(&self) -> usize {
        self.older.len() * CHUNK_LEN
    }

    pub fn len(&self) -> usize {
        self.packed_len() + self.recent.len()
    }

    pub fn first(&self) -> Option<&IndexEntry> {
        self.older.first().map(|chunk| &chunk.first).or(self.recent.first())
    }

    pub fn last(&self) -> Option<&IndexEntry> {
        self.recent.last()
    }

    pub fn get(&self, index: usize) -> Option<IndexEntry> {
        match index.checked_sub(self.packed_len()) {
            Some(index) => self.recent.get(index).copied(),
            None => self.older[index / CHUNK_LEN].entries().nth(index % CHUNK_LEN),
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = IndexEntry> {
        self.iter_from(0)
    }

    /// Returns the entries from `index` on, which must not exceed the length.
    pub fn iter_from(&self, index: usize) -> impl Iterator<Item = IndexEntry> {
        let packed = index.min(self.packed_len());
        let older = self.older[packed / CHUNK_LEN..].iter().flat_map(Chunk::entries).skip(packed % CHUNK_LEN);
        older.chain(self.recent[index - packed..].iter().copied())
    }

    /// Returns the number of leading entries that satisfy a monotonic condition.
    pub fn partition_point(&self, is_before: impl Fn(&IndexEntry) -> bool) -> usize {
        let recent = partition_point_from_end(&self.recent, &is_before);
        if recent > 0 {
            return self.packed_len() + recent;
        }
        let Some(chunk) = self.older.partition_point(|chunk| is_before(&chunk.first)).checked_sub(1) else {
            return 0;
        };
        chunk * CHUNK_LEN + self.older[chunk].entries().take_while(is_before).count()
    }

    /// Returns the largest timestamp of any batch, in milliseconds since the Unix epoch.
    pub fn max_timestamp(&self) -> Option<i64> {
        self.older.iter().map(|chunk| chunk.max_timestamp).fold(max_timestamp(&self.recent), Option::max)
    }

    /// Adds the batch that follows the last one in the file.
    pub fn push(&mut self, header: BatchHeader) {
        if self.recent.len() == RECENT_LEN {
            self.older
                .extend(self.recent.drain(..RECENT_LEN / 2).as_slice().chunks(CHUNK_LEN).map(Chunk::new));
        }
        self.recent.push(IndexEntry { position: self.last().map_or(0, IndexEntry::end_position), header });
    }

    /// Keeps the first `len` entries.
    pub fn truncate(&mut self, len: usize) {
        if len <= self.packed_len() && !self.older.is_empty() {
            let last = len.saturating_sub(1) / CHUNK_LEN;
            self.recent = self.older[last].entries().collect();
            self.older.truncate(last);
        }
        self.recent.truncate(len - self.packed_len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_same(index: &BatchIndex, plain: &[IndexEntry]) {
        assert_eq!((index.len(), index.first(), index.last()), (plain.len(), plain.first(), plain.last()));
        assert_eq!(index.max_timestamp(), max_timestamp(plain));
        for at in 0..=plain.len() {
            assert_eq!(index.get(at), plain.get(at).copied());
            assert_eq!(index.iter_from(at).collect::<Vec<_>>(), plain[at..]);
            assert_eq!(index.partition_point(|entry| entry.header.base_offset < 5 * at as i64), at);
        }
    }

    #[test]
    fn packing_changes_no_entry_and_no_search() {
        let header = |n: i64| BatchHeader {
            base_offset: 5 * n,
            batch_length: 60 + n as i32,
            last_offset_delta: n as i32 % 5,
            max_timestamp: 1_000 - (n - 70).abs(),
            ..BatchHeader::default()
        };
        let mut index = BatchIndex::default();
        let mut plain = Vec::<IndexEntry>::new();
        for n in 0..600 {
            index.push(header(n));
            plain.push(IndexEntry {
                position: plain.last().map_or(0, IndexEntry::end_position),
                header: header(n),
            });
        }
        for len in [600, 6 * CHUNK_LEN + 1, 6 * CHUNK_LEN, CHUNK_LEN + 3, 0] {
            index.truncate(len);
            assert_same(&index, &plain[..len]);
        }
    }
}
