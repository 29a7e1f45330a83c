//! A segment file and its index.
//!
//! Limit (simulation): a segment's index exists only in memory, and is rebuilt when the log is opened. There
//! are no `.index` or `.timeindex` files that could be corrupt or use disk space.

use bytes::Bytes;

use super::batch::{Batch, BatchHeader, HEADER_BYTES};
use super::cleaner::Extent;
use super::index::{BatchIndex, IndexEntry};
use super::roll::IndexSize;
use crate::ids::Offset;
use crate::io::{Disk, DiskError, FileId};
use crate::time::Instant;

/// The file name of a segment: `<20 digits>.log`, or `<20 digits>.<generation>.<previous>.log` after the
/// first truncation.
///
/// Every truncation starts a new generation. The name includes the generation of the previous segment (`root`
/// if there is none), which lets recovery distinguish segments from before and after a truncation that end at
/// the same offset (see `loader.rs`).
///
/// Differs from Kafka: after a truncation or a crash, the name of a segment file includes a generation.
/// Kafka's names contain only the base offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SegmentName {
    pub generation: u64,
    pub base_offset: Offset,
    /// The generation of the previous segment, if there is one. Each log truncation starts a new generation.
    pub previous: Option<u64>,
}

impl SegmentName {
    /// The first segment of a log.
    pub const FIRST: SegmentName = SegmentName { generation: 0, base_offset: 0, previous: None };

    /// Returns the name of the first segment of a log that is reset to `base_offset`.
    pub fn root(generation: u64, base_offset: Offset) -> SegmentName {
        SegmentName { generation, base_offset, previous: None }
    }

    pub fn parse(file_name: &str) -> Option<SegmentName> {
        let mut parts = file_name.strip_suffix(".log")?.split('.');
        let digits = parts.next()?;
        if digits.len() != 20 || !digits.bytes().all(|b| b.is_ascii_digit()) {
            return None;
        }
        let base_offset = digits.parse().ok()?;
        let Some(generation) = parts.next() else {
            return Some(SegmentName {
                generation: 0,
                base_offset,
                previous: (base_offset > 0).then_some(0),
            });
        };
        let generation = generation.parse().ok()?;
        let previous = match parts.next()? {
            "root" => None,
            previous => Some(previous.parse().ok()?),
        };
        if parts.next().is_none() { Some(SegmentName { generation, base_offset, previous }) } else { None }
    }

    pub fn path(&self, dir: &str) -> String {
        let SegmentName { generation, base_offset, previous } = self;
        if *generation == 0 {
            return format!("{dir}/{base_offset:020}.log");
        }
        match previous {
            None => format!("{dir}/{base_offset:020}.{generation}.root.log"),
            Some(previous) => format!("{dir}/{base_offset:020}.{generation}.{previous}.log"),
        }
    }
}

/// A log segment: its file and in-memory index.
#[derive(Debug)]
pub(super) struct Segment {
    pub name: SegmentName,
    pub base_offset: Offset,
    pub path: String,
    pub file: FileId,
    /// Size of the file in bytes.
    pub size: u64,
    /// The bytes of the earlier files that Kafka would have in the same segment, because only a truncation or a
    /// crash has started this file.
    pub continued_bytes: u64,
    /// The first timestamp in those files.
    pub continued_timestamp: Option<i64>,
    pub index: BatchIndex,
    /// Sequence number of the last write to the file, or `None` if the whole file is durable.
    pub dirty: Option<u64>,
    /// The offset range that the segment covers, if the cleaner produced it.
    pub extent: Option<Extent>,
    pub index_size: IndexSize,
    /// The time of the first write, or of opening the segment. Used for rolling if records have no timestamp.
    pub first_write_at: Instant,
    /// The time of the last write, or of opening the segment.
    pub modified_at: Instant,
}

impl Segment {
    fn blank(name: SegmentName, path: String, file: FileId) -> Segment {
        Segment {
            name,
            base_offset: name.base_offset,
            path,
            file,
            size: 0,
            continued_bytes: 0,
            continued_timestamp: None,
            index: BatchIndex::default(),
            dirty: None,
            extent: None,
            index_size: IndexSize::default(),
            first_write_at: Instant::ZERO,
            modified_at: Instant::ZERO,
        }
    }

    /// Returns the size in bytes and the first timestamp of Kafka's segment, up to the end of this file.
    pub fn with_earlier_files(&self) -> (u64, Option<i64>) {
        (self.continued_bytes + self.size, self.continued_timestamp.or_else(|| self.first_timestamp()))
    }

    /// Sets what the earlier files of the same segment hold, as returned by [`Segment::with_earlier_files`].
    pub fn continue_after(&mut self, (bytes, first_timestamp): (u64, Option<i64>)) {
        self.continued_bytes = bytes;
        self.continued_timestamp = first_timestamp;
    }

    /// Creates an empty segment.
    pub fn create(
        dir: &str,
        name: SegmentName,
        write: u64,
        disk: &mut dyn Disk,
    ) -> Result<Segment, DiskError> {
        Segment::create_at(name.path(dir), name, write, disk)
    }

    /// Creates an empty segment at `path` instead of the path that its name implies.
    pub fn create_at(
        path: String,
        name: SegmentName,
        write: u64,
        disk: &mut dyn Disk,
    ) -> Result<Segment, DiskError> {
        let file = disk.open(&path, true)?;
        if disk.len(file) > 0 {
            disk.truncate(file, 0)?;
        }
        Ok(Segment { dirty: Some(write), ..Segment::blank(name, path, file) })
    }

    /// Opens an existing segment and reads its batch headers, also verifying CRCs if `check_crc` is set.
    /// Offsets must increase from the base offset, contiguously unless `has_gaps` is set. The returned flag
    /// is true if invalid bytes follow the last valid batch.
    pub fn open(
        dir: &str,
        name: SegmentName,
        check_crc: bool,
        has_gaps: bool,
        disk: &mut dyn Disk,
    ) -> Result<(Segment, bool), DiskError> {
        let path = name.path(dir);
        let file = disk.open(&path, false)?;
        let length = disk.len(file);
        let mut segment = Segment::blank(name, path, file);
        while segment.size < length {
            let Some(entry) = segment.scan(segment.size, length, check_crc, has_gaps, disk)? else {
                return Ok((segment, true));
            };
            segment.size = entry.end_position();
            segment.index.push(entry.header);
        }
        Ok((segment, false))
    }

    fn scan(
        &self,
        position: u64,
        length: u64,
        check_crc: bool,
        has_gaps: bool,
        disk: &dyn Disk,
    ) -> Result<Option<IndexEntry>, DiskError> {
        let Ok(header) = BatchHeader::parse(&disk.read(self.file, position, HEADER_BYTES)?) else {
            return Ok(None);
        };
        let entry = IndexEntry { position, header };
        let gap = header.base_offset - self.next_offset();
        if gap < 0 || gap > 0 && !has_gaps || entry.end_position() > length {
            return Ok(None);
        }
        if check_crc && header.check_crc(&disk.read(self.file, position, header.size_bytes())?).is_err() {
            return Ok(None);
        }
        Ok(Some(entry))
    }

    /// Returns the end offset in the header that follows the last valid batch, if that header parses and
    /// continues the segment.
    pub fn claimed_end(&self, disk: &dyn Disk) -> Result<Option<Offset>, DiskError> {
        let header = BatchHeader::parse(&disk.read(self.file, self.size, HEADER_BYTES)?).ok();
        Ok(header
            .filter(|header| header.base_offset == self.next_offset())
            .map(|header| header.next_offset()))
    }

    /// Returns the offset after the segment's last record, even if the cleaner removed that record.
    pub fn next_offset(&self) -> Offset {
        let written = self.index.last().map_or(self.base_offset, |entry| entry.header.next_offset());
        self.extent.map_or(written, |extent| extent.end)
    }

    /// Returns whether this cleaned segment has replaced `other`.
    pub fn replaces(&self, other: &SegmentName) -> bool {
        self.extent.is_some_and(|extent| {
            self.base_offset < other.base_offset
                && other.base_offset < extent.end
                && other.generation <= extent.generation
        })
    }

    /// Returns a checksum of the batches' CRCs and base offsets.
    pub fn digest(&self) -> u32 {
        self.index.iter().fold(0, |digest, IndexEntry { header, .. }| {
            crc32c::crc32c_append(digest ^ header.crc, &header.base_offset.to_be_bytes())
        })
    }

    /// Returns the max timestamp of the segment's first batch, if it has one, in milliseconds since the Unix
    /// epoch.
    pub fn first_timestamp(&self) -> Option<i64> {
        self.index.first().map(|entry| entry.header.max_timestamp).filter(|timestamp| *timestamp >= 0)
    }

    /// Returns the largest timestamp in milliseconds since the Unix epoch, or the modification time if no
    /// record has one (`LogSegment.largestTimestamp`).
    pub fn largest_timestamp(&self) -> i64 {
        self.index
            .max_timestamp()
            .filter(|timestamp| *timestamp >= 0)
            .unwrap_or(self.modified_at.as_unix_ms())
    }

    /// Reads a batch without verifying its CRC.
    pub fn batch(&self, entry: &IndexEntry, disk: &dyn Disk) -> Result<Batch, DiskError> {
        Ok(Batch {
            header: entry.header,
            bytes: disk.read(self.file, entry.position, entry.header.size_bytes())?,
        })
    }

    /// Renames the file to the segment's name followed by `suffix`.
    pub fn rename(&mut self, dir: &str, suffix: &str, disk: &mut dyn Disk) -> Result<(), DiskError> {
        let path = self.name.path(dir) + suffix;
        disk.rename(&self.path, &path)?;
        self.path = path;
        Ok(())
    }

    /// Appends whole batches whose headers are `headers`.
    pub fn append(
        &mut self,
        bytes: Bytes,
        headers: &[BatchHeader],
        write: u64,
        disk: &mut dyn Disk,
    ) -> Result<(), DiskError> {
        let length = bytes.len() as u64;
        let position = disk.append(self.file, bytes)?;
        crate::invariant!(position == self.size, "{}: {position} bytes, expected {}", self.path, self.size);
        for header in headers {
            self.index.push(*header);
        }
        self.size += length;
        self.extent = None;
        self.dirty = Some(write);
        Ok(())
    }

    /// Returns whether `offset` is a batch boundary or the end of the segment.
    pub fn has_boundary_at(&self, offset: Offset) -> bool {
        let next = self.find(offset);
        self.index.get(next).map_or(self.next_offset(), |entry| entry.header.base_offset) == offset
            || next
                .checked_sub(1)
                .and_then(|last| self.index.get(last))
                .is_some_and(|entry| entry.header.next_offset() == offset)
    }

    /// Index of the batch that holds `offset`, or of the first one after it.
    pub fn find(&self, offset: Offset) -> usize {
        self.index.partition_point(|entry| entry.header.last_offset() < offset)
    }

    /// Removes the batch that contains `to` and all later batches.
    pub fn truncate(&mut self, to: Offset, write: u64, disk: &mut dyn Disk) -> Result<(), DiskError> {
        self.extent.take_if(|extent| to < extent.end);
        let keep = self.find(to);
        let Some(first_removed) = self.index.get(keep) else { return Ok(()) };
        disk.truncate(self.file, first_removed.position)?;
        self.size = first_removed.position;
        self.index.truncate(keep);
        self.index_size = IndexSize::default();
        self.dirty = Some(write);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip() {
        let name = |generation, base_offset, previous| SegmentName { generation, base_offset, previous };
        for (expected, name) in [
            ("d/00000000000000000000.log", SegmentName::FIRST),
            ("d/00000000000000000070.log", name(0, 70, Some(0))),
            ("d/00000000000000000070.3.1.log", name(3, 70, Some(1))),
            ("d/09223372036854775807.3.root.log", name(3, Offset::MAX, None)),
        ] {
            let path = name.path("d");
            assert_eq!(path, expected);
            assert_eq!(SegmentName::parse(&path[2..]), Some(name));
        }
        for other in ["7.log", "00000000000000000000.index", "0000000000000000000x.log", "partition.metadata"]
        {
            assert_eq!(SegmentName::parse(other), None);
        }
    }
}
