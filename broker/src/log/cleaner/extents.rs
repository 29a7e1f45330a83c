//! How far cleaned segments reach, and what recovery makes of a pass that was cut short (CMP-4).
//!
//! Recovery takes missing offsets for damage (`loader.rs`). The file `cleaned-segments` tells it where they are none: that it exists
//! allows gaps within segments, and each line says up to where a segment with a certain content stands for the log. So a line
//! says nothing before its segment is swapped in, nor after that was cut.
//!
//! Differs from Kafka: it has no such file, and takes any gap for the cleaner's work.

use crate::ids::Offset;
use crate::io::{Disk, DiskError, SyncToken};
use crate::log::PartitionLog;
use crate::log::segment::{Segment, SegmentName};

/// A copy that may not be whole.
pub(super) const CLEANED: &str = ".cleaned";
/// A copy that is whole and durable.
pub(super) const SWAP: &str = ".swap";
/// A segment whose place a copy has taken.
pub(super) const DELETED: &str = ".deleted";

/// What a cleaned segment stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::log) struct Extent {
    /// Where the next segment begins.
    pub end: Offset,
    /// The generation that the next segment names as the one before it.
    pub generation: u64,
    /// [`Segment::digest`].
    pub digest: u32,
}

/// What the file says: generation and base offset of a segment, and its extent. The newest line is the last.
pub(in crate::log) struct Extents(Vec<((u64, Offset), Extent)>);

/// The path of a log's file.
pub(in crate::log) fn extents_path(dir: &str) -> String {
    format!("{dir}/cleaned-segments")
}

impl Extents {
    /// `None`: the log has no gaps. Lines that cannot be understood say nothing. Errors: the disk's.
    pub fn read(dir: &str, disk: &dyn Disk) -> Result<Option<Extents>, DiskError> {
        let content = disk.read_file(&extents_path(dir))?;
        Ok(content
            .map(|bytes| Extents(String::from_utf8_lossy(&bytes).lines().filter_map(parse_line).collect())))
    }

    /// The extent of a segment as it was found.
    pub fn of(&self, segment: &Segment) -> Option<Extent> {
        let own =
            self.0.iter().rev().filter(|(name, _)| *name == (segment.name.generation, segment.base_offset));
        own.map(|(_, extent)| *extent)
            .find(|extent| extent.digest == segment.digest() && extent.end >= segment.next_offset())
    }

    /// Is `old` one of the segments that `copy` was made of, and has nothing that is not in what is left of that? A damaged copy has no
    /// extent, and would be cut where `old` begins.
    pub fn is_within(&self, old: &Segment, copy: &Segment) -> bool {
        let mut lines = self.0.iter().filter(|(name, _)| *name == (copy.name.generation, copy.base_offset));
        (copy.base_offset + 1..copy.next_offset()).contains(&old.base_offset)
            && old.next_offset() <= copy.next_offset()
            && lines
                .any(|(_, extent)| old.base_offset < extent.end && old.name.generation <= extent.generation)
    }
}

fn parse_line(line: &str) -> Option<((u64, Offset), Extent)> {
    let [own, base, end, generation, digest] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
    let extent =
        Extent { end: end.parse().ok()?, generation: generation.parse().ok()?, digest: digest.parse().ok()? };
    Some(((own.parse().ok()?, base.parse().ok()?), extent))
}

/// Replaces the file: version 0, then a line for each of these that has an extent. Errors: the disk's.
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
    /// Writes the file, for the segments of the log and one that is `coming`. Errors: the disk's.
    pub(in crate::log) fn write_extents(
        &mut self,
        coming: Option<&Segment>,
        disk: &mut dyn Disk,
    ) -> Result<SyncToken, DiskError> {
        let token = write_extents_of(self.segments.iter().chain(coming), &self.dir, disk)?;
        self.sync.note_side_file(token);
        self.sync.note_directory_change();
        self.has_gaps = true;
        Ok(token)
    }

    /// Recovery has completed a swap, of which nothing may be durable yet: the old segments stay until it is.
    pub(in crate::log) fn remove_when_durable(&mut self, paths: Vec<String>, disk: &mut dyn Disk) {
        if !paths.is_empty() {
            let token = disk.sync_dir(&self.dir);
            self.sync.note_side_file(token);
            self.replaced = Some((token, paths));
        }
    }

    /// Removes those, durable or not. Errors: the disk's.
    pub(in crate::log) fn remove_replaced(&mut self, disk: &mut dyn Disk) -> Result<(), DiskError> {
        let Some((_, paths)) = self.replaced.take() else { return Ok(()) };
        self.sync.note_directory_change();
        paths.iter().try_for_each(|path| disk.remove(path))
    }
}

/// Puts whole copies in their place, and removes the other files of a pass. Errors: the disk's.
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
