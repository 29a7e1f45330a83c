//! The content of a file as a list of shared extents. Older extents are packed to save memory.

use std::sync::Arc;

use bytes::Bytes;

use crate::collections::partition_point_from_end;
use crate::log::PackedAppends;

/// The most appends that are packed together.
const PACKED_APPENDS: usize = 32;

#[derive(Debug, Clone)]
enum Data {
    /// One append.
    Plain(Bytes),
    Packed(Arc<PackedAppends>),
}

/// A non-empty part of a file.
#[derive(Debug, Clone)]
struct Extent {
    start: u64,
    data: Data,
}

impl Extent {
    fn end(&self) -> u64 {
        let len = match &self.data {
            Data::Plain(bytes) => bytes.len(),
            Data::Packed(packed) => packed.len(),
        };
        self.start + len as u64
    }

    fn packable(&self) -> Option<&Bytes> {
        match &self.data {
            Data::Plain(bytes) if PackedAppends::is_worthwhile(bytes) => Some(bytes),
            _ => None,
        }
    }
}

/// A file's content as extents in order. Gaps occur only for bytes that are stored externally.
#[derive(Debug, Clone, Default)]
pub(super) struct Content {
    extents: Vec<Extent>,
    /// The number of leading extents that are packed, or not worth packing.
    older: usize,
    len: u64,
}

impl Content {
    pub(super) fn from_bytes(bytes: Bytes) -> Content {
        let len = bytes.len() as u64;
        let extents = if len == 0 { Vec::new() } else { vec![Extent { start: 0, data: Data::Plain(bytes) }] };
        Content { extents, older: 0, len }
    }

    pub(super) fn len(&self) -> u64 {
        self.len
    }

    pub(super) fn append(&mut self, bytes: Bytes) {
        if bytes.is_empty() {
            return;
        }
        let start = self.len;
        self.len += bytes.len() as u64;
        self.extents.push(Extent { start, data: Data::Plain(bytes) });
    }

    /// Packs all but the newest appends, which are likely to be read soon, in groups of about this many bytes.
    pub(super) fn pack_older(&mut self, bytes: u64) {
        loop {
            let recent = &self.extents[self.older..];
            let Some(Extent { start, .. }) = recent.first() else { return };
            if recent.len() < 2 * PACKED_APPENDS && self.len - start < 2 * bytes {
                return;
            }
            self.pack(recent.partition_point(|extent| extent.start < start + bytes).min(PACKED_APPENDS));
        }
    }

    /// Packs the oldest `count` of the recent extents.
    fn pack(&mut self, count: usize) {
        let range = self.older..self.older + count;
        let is_joined = |extent: &Extent, next: &Extent| {
            extent.end() == next.start && extent.packable().is_some() && next.packable().is_some()
        };
        let pack = |group: &[Extent]| match group[0].packable() {
            None => group[0].clone(),
            Some(_) => {
                let packed = PackedAppends::new(group.iter().filter_map(Extent::packable));
                Extent { start: group[0].start, data: Data::Packed(Arc::new(packed)) }
            }
        };
        let packed: Vec<_> = self.extents[range.clone()].chunk_by(is_joined).map(pack).collect();
        self.older += packed.len();
        self.extents.splice(range, packed);
    }

    /// Extends the file's length by `bytes` bytes whose content is stored outside this in-memory disk.
    pub(super) fn extend_external(&mut self, bytes: u64) {
        self.len += bytes;
    }

    pub(super) fn has_gaps(&self) -> bool {
        self.extents.iter().map(|extent| extent.end() - extent.start).sum::<u64>() < self.len
    }

    pub(super) fn truncate(&mut self, len: u64) {
        if len >= self.len {
            return;
        }
        let whole = self.extents.partition_point(|extent| extent.end() <= len);
        // The extent that is cut becomes plain appends again.
        let mut ends = self.extents.get(whole).map_or(Vec::new(), |cut| self.boundaries(cut.start, len));
        ends.push(len);
        let rest = ends.windows(2).map(|ends| Extent {
            start: ends[0],
            data: Data::Plain(self.read(ends[0], (ends[1] - ends[0]) as usize)),
        });
        let rest: Vec<_> = rest.into_iter().collect();
        self.extents.splice(whole.., rest);
        self.older = self.older.min(whole);
        self.len = len;
    }

    /// Returns the first `len` bytes.
    pub(super) fn prefix(&self, len: u64) -> Content {
        let mut prefix = self.clone();
        prefix.truncate(len);
        prefix
    }

    /// Returns the extents that overlap `from..to`.
    fn overlapping(&self, from: u64, to: u64) -> &[Extent] {
        let first = partition_point_from_end(&self.extents, |extent| extent.end() <= from);
        let later = &self.extents[first..];
        &later[..later.iter().take_while(|extent| extent.start < to).count()]
    }

    /// Reads up to `len` bytes from byte position `at`. Copies only if they span several appends, or are packed.
    pub(super) fn read(&self, at: u64, len: usize) -> Bytes {
        let end = at.saturating_add(len as u64).min(self.len);
        if at >= end {
            return Bytes::new();
        }
        let range = |extent: &Extent| {
            at.saturating_sub(extent.start) as usize..(end.min(extent.end()) - extent.start) as usize
        };
        let extents = self.overlapping(at, end);
        if let [only @ Extent { data: Data::Plain(bytes), .. }] = extents {
            return bytes.slice(range(only));
        }
        let mut whole = Vec::with_capacity((end - at) as usize);
        for extent in extents {
            match &extent.data {
                Data::Plain(bytes) => whole.extend_from_slice(&bytes[range(extent)]),
                Data::Packed(packed) => packed.unpack(range(extent), &mut whole),
            }
        }
        whole.into()
    }

    /// Returns the byte positions in `from..to` at which an append started.
    pub(super) fn boundaries(&self, from: u64, to: u64) -> Vec<u64> {
        let mut starts = Vec::new();
        for extent in self.overlapping(from, to) {
            match &extent.data {
                Data::Plain(_) => starts.push(extent.start),
                Data::Packed(packed) => {
                    starts.extend(packed.starts().map(|start| extent.start + start as u64))
                }
            }
        }
        starts.retain(|start| (from..to).contains(start));
        starts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn abc() -> Content {
        let mut content = Content::from_bytes(Bytes::from_static(b"aaaa"));
        content.append(Bytes::from_static(b"bbb"));
        content.append(Bytes::from_static(b"cc"));
        content
    }

    #[test]
    fn reads_cross_extents_and_stop_at_the_end() {
        assert_eq!(&abc().read(3, 5)[..], b"abbbc");
        assert_eq!(&abc().read(8, 100)[..], b"c");
        assert!(abc().read(9, 1).is_empty());
    }

    #[test]
    fn a_read_within_one_extent_copies_nothing() {
        let bytes = Bytes::from(vec![1, 2, 3, 4]);
        let slice = Content::from_bytes(bytes.clone()).read(1, 2);
        assert_eq!(slice.as_ptr(), bytes[1..].as_ptr());
    }

    #[test]
    fn truncation_can_split_an_extent() {
        let mut content = abc();
        content.truncate(5);
        content.append(Bytes::from_static(b"x"));
        assert_eq!(&content.read(0, 100)[..], b"aaaabx");
        assert_eq!(content.boundaries(1, 6), [4, 5]);
    }

    #[test]
    fn packing_changes_neither_the_bytes_nor_the_boundaries() {
        let mut content = Content::default();
        let mut plain = Vec::new();
        let mut starts = Vec::new();
        for n in 1..=200 {
            // Every 50th append is not worth packing.
            let bytes = vec![n; if n % 50 == 0 { 5_000 } else { n.into() }];
            starts.push(plain.len() as u64);
            plain.extend(&bytes);
            content.append(bytes.into());
        }
        content.pack_older(128 * 1024);
        assert!(content.extents.len() < 2 * PACKED_APPENDS, "{}", content.extents.len());
        for len in [plain.len(), starts[120] as usize + 7, starts[40] as usize, 4, 0] {
            content.truncate(len as u64);
            starts.retain(|start| *start < len as u64);
            assert_eq!(content.read(0, usize::MAX), plain[..len]);
            assert_eq!(content.read(len as u64 / 2, len / 4), plain[len / 2..][..len / 4]);
            assert_eq!(content.boundaries(0, len as u64), starts);
        }
    }
}
