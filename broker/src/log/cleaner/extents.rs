//! The offset ranges of cleaned segments, and recovery from an interrupted cleaning pass (CMP-4).
//!
//! Recovery treats missing offsets as corruption (`loader.rs`). The file `cleaned-segments` lists the
//! exceptions. Its existence allows gaps within segments, and each line gives the end offset covered by a
//! segment with a certain digest. A line therefore has no effect before its segment is swapped in or after
//! that segment is truncated.
//!
//! Differs from Kafka (affects results): the file `cleaned-segments` lists the offset gaps that compaction
//! has left, and recovery truncates a log at any other gap. Kafka attributes every gap to the cleaner.

use crate::ids::Offset;
use crate::io::{Disk, DiskError, SyncToken};
use crate::log::PartitionLog;
use crate::log::segment::{Segment, SegmentName};

/// Suffix of a cleaned segment that may be incomplete.
pub(super) const CLEANED: &str = ".cleaned";
/// Suffix of a cleaned segment that is complete and durable.
pub(super) const SWAP: &str = ".swap";
/// Suffix of a segment that a cleaned segment has replaced.
pub(in crate::log) const DELETED: &str = ".deleted";

/// The part of the log that a cleaned segment covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::log) struct Extent {
    /// The base offset of the next segment.
    pub end: Offset,
    /// The truncation generation that the next segment's file name gives for its predecessor.
    pub generation: u64,
    /// The checksum of the cleaned segment's batches ([`Segment::digest`]).
    pub digest: u32,
}

/// The content of `cleaned-segments`: the generation, base offset and extent of each segment, newest line
/// last.
pub(in crate::log) struct Extents(Vec<((u64, Offset), Extent)>);

/// Returns the path of a log's `cleaned-segments` file.
pub(in crate::log) fn extents_path(dir: &str) -> String {
    format!("{dir}/cleaned-segments")
}

impl Extents {
    /// Reads the log's `cleaned-segments` file, skipping malformed lines. Returns `None` if it is missing,
    /// which means that the log has no gaps. Fails on a disk error.
    pub fn read(dir: &str, disk: &dyn Disk) -> Result<Option<Extents>, DiskError> {
        let content = disk.read_file(&extents_path(dir))?;
        Ok(content
            .map(|bytes| Extents(String::from_utf8_lossy(&bytes).lines().filter_map(parse_line).collect())))
    }

    /// Returns the offset range recorded for a compacted segment, if one matches its name and current
    /// content.
    pub fn of(&self, segment: &Segment) -> Option<Extent> {
        let lines =
            self.0.iter().rev().filter(|(name, _)| *name == (segment.name.generation, segment.base_offset));
        lines
            .map(|(_, extent)| *extent)
            .find(|extent| extent.digest == segment.digest() && extent.end >= segment.next_offset())
    }

    /// Returns whether `old` is one of the segments that `copy` was cleaned from, and lies within the intact
    /// part of `copy`. A corrupt copy has no extent and would otherwise be truncated at the start of `old`.
    pub fn is_within(&self, old: &Segment, copy: &Segment) -> bool {
        let mut lines = self.0.iter().filter(|(name, _)| *name == (copy.name.generation, copy.base_offset));
        (copy.base_offset + 1..copy.next_offset()).contains(&old.base_offset)
            && old.next_offset() <= copy.next_offset()
            && lines
                .any(|(_, extent)| old.base_offset < extent.end && old.name.generation <= extent.generation)
    }
}

fn parse_line(line: &str) -> Option<((u64, Offset), Extent)> {
    let [segment_generation, base, end, generation, digest] = line.split(' ').collect::<Vec<_>>()[..] else {
        return None;
    };
    let extent =
        Extent { end: end.parse().ok()?, generation: generation.parse().ok()?, digest: digest.parse().ok()? };
    Some(((segment_generation.parse().ok()?, base.parse().ok()?), extent))
}

/// Atomically replaces the `cleaned-segments` file: version 0, then one line per compacted segment with the
/// offset range that it covers. Fails on a disk error.
pub(in crate::log) fn write_extents_of<'a>(
    segments: impl Iterator<Item = &'a Segment>,
    dir: &str,
    disk: &mut dyn Disk,
) -> Result<SyncToken, DiskError> {
    let lines = segments.filter_map(|segment| {
        let Extent { end, generation, digest } = segment.extent?;
        Some(format!("{} {} {end} {generation} {digest}\n", segment.name.generation, segment.base_offset))
    });
    disk.replace(&extents_path(dir), format!("0\n{}", lines.collect::<String>()).into())
}

impl PartitionLog {
    /// Writes `cleaned-segments` for the log's segments and for `incoming`, which is about to be swapped in.
    /// Fails on a disk error.
    pub(in crate::log) fn write_extents(
        &mut self,
        incoming: Option<&Segment>,
        disk: &mut dyn Disk,
    ) -> Result<SyncToken, DiskError> {
        let token = write_extents_of(self.segments.iter().chain(incoming), &self.dir, disk)?;
        self.sync.note_side_file(token);
        self.sync.note_directory_change();
        self.has_gaps = true;
        Ok(token)
    }

    /// Schedules replaced segments for deletion once the swap that recovery has completed is durable.
    pub(in crate::log) fn remove_when_durable(&mut self, paths: Vec<String>, disk: &mut dyn Disk) {
        if !paths.is_empty() {
            let token = disk.sync_dir(&self.dir);
            self.sync.note_side_file(token);
            self.replaced = Some((token, paths));
        }
    }

    /// Deletes the segments that a compacted segment has replaced, whether or not the swap is durable. Fails
    /// on a disk error.
    pub(in crate::log) fn remove_replaced(&mut self, disk: &mut dyn Disk) -> Result<(), DiskError> {
        let Some((_, paths)) = self.replaced.take() else { return Ok(()) };
        self.sync.note_directory_change();
        paths.iter().try_for_each(|path| disk.remove(path))
    }
}

/// Renames `.swap` files into place and deletes the cleaner's other temporary files. Fails on a disk error.
/// Source: `LogLoader.removeTempFilesAndCollectSwapFiles`.
pub(in crate::log) fn finish_swaps(dir: &str, disk: &mut dyn Disk) -> Result<(), DiskError> {
    for name in disk.list(dir) {
        if let Some(segment) = name.strip_suffix(SWAP).and_then(SegmentName::parse) {
            disk.rename(&format!("{dir}/{name}"), &segment.path(dir))?;
        } else if name.ends_with(CLEANED) || name.ends_with(DELETED) {
            disk.remove(&format!("{dir}/{name}"))?;
        }
    }
    Ok(())
}
