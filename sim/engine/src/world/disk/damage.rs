//! Corrupts one batch of a partition on the disk of a powered-off machine.

use std::ops::Range;

use broker::collections::VecMap;
use broker::ids::LogId;
use broker::log::{Batch, HEADER_BYTES, LogDir, batches, directory, find_logs};
use broker::{CLEAN_SHUTDOWN, MemoryDisk};
use bytes::BytesMut;
use plan::seed::ChaCha8Rng;
use plan::trace::WorldEvent;
use rand::Rng;
use rand::seq::SliceRandom;
use scenarios::model::DiskMode;

/// The first byte of a batch that its checksum covers. Corruption of its offset or epoch would be
/// undetectable.
const CHECKED_FROM: usize = 21;

/// The bytes at the start of a value by which the checks recognise a record.
const ID_BYTES: usize = size_of::<u64>();

/// The location of a batch on disk.
struct BatchLocation {
    log: LogId,
    path: String,
    position: usize,
    batch: Batch,
    is_in_active_segment: bool,
    /// Whether the batch is in the active segment of a broker that has not shut down cleanly, which recovery
    /// always verifies.
    is_in_open_segment: bool,
}

impl BatchLocation {
    /// Returns the bytes of the batch that may be corrupted; `None` if there are none.
    ///
    /// Limit (simulation): outside the active segment, a disk fault corrupts only the records of an
    /// application. A corrupt header, transaction marker or internal topic that Kafka does not detect is not
    /// simulated.
    fn corruptible(&self) -> Option<Range<usize>> {
        let is_internal = self.batch.header.is_control() || self.log.partition.topic.starts_with("__");
        let from = if self.is_in_open_segment {
            CHECKED_FROM
        } else if is_internal {
            return None;
        } else {
            HEADER_BYTES
        };
        if from >= self.batch.bytes.len() {
            return None;
        }
        Some(self.position + from..self.position + self.batch.bytes.len())
    }

    /// Returns the position in the batch of a random byte that only an application reads: one of a value after the
    /// record's id, or else the unused attributes of the first record.
    ///
    /// Limit (simulation): outside the active segment, bit rot leaves the length, offset and id of a record intact, and
    /// the other disk faults make all records of a batch unreadable.
    fn byte_of_data(&self, rng: &mut ChaCha8Rng) -> usize {
        let bytes = &self.batch.bytes[..];
        let data =
            self.batch.records().runs().flatten().filter_map(|(record, _)| record.value?.get(ID_BYTES..));
        let data: Vec<&[u8]> = data.filter(|data| !data.is_empty()).collect();
        let chosen = data.choose(rng).and_then(|data| bytes.element_offset(data.choose(rng)?));
        // The attributes follow the record's length, whose last byte has no continuation bit.
        chosen.unwrap_or_else(|| {
            HEADER_BYTES + bytes[HEADER_BYTES..].iter().take_while(|byte| **byte >= 0x80).count() + 1
        })
    }
}

/// Corrupts a random batch of a random partition; returns `None` if there is none.
pub(super) fn damage(
    disk: &mut MemoryDisk,
    only: Option<LogDir>,
    mode: DiskMode,
    rng: &mut ChaCha8Rng,
) -> Option<WorldEvent> {
    let logs = find_logs(disk)
        .into_iter()
        .filter(|(log, location)| !log.is_metadata() && only.is_none_or(|only| only == location.log_dir));
    let batch_locations: Vec<BatchLocation> =
        logs.flat_map(|(log, location)| batch_locations(disk, &log, location.log_dir)).collect();
    let place = batch_locations.choose(rng)?;
    let other = batch_locations.choose(rng)?;
    let mut file = BytesMut::from(disk.files().find(|(path, _)| *path == place.path)?.1);
    let bytes = &mut file[place.corruptible()?];
    let last_written = bytes.iter().rposition(|byte| *byte != 0)?;
    let at = match mode {
        _ if place.is_in_open_segment => rng.gen_range(0..=last_written),
        DiskMode::Torn | DiskMode::Misdirected => 0,
        _ => place.byte_of_data(rng) - HEADER_BYTES,
    };
    match mode {
        DiskMode::Torn => bytes[at..].fill(0),
        DiskMode::Misdirected => {
            for (byte, alien) in bytes.iter_mut().zip(&other.batch.bytes) {
                *byte = *alien;
            }
        }
        _ => bytes[at] ^= 1 << rng.gen_range(0..8),
    }
    disk.preload(place.path.clone(), file.freeze());
    let log = place.log.clone();
    let batch = place.batch.header.summary();
    Some(WorldEvent::BatchDamaged { log, batch, is_in_active_segment: place.is_in_active_segment })
}

/// Returns the batches that occur only once in a log's directory; with two copies, recovery might use the
/// intact one.
fn batch_locations(disk: &MemoryDisk, log: &LogId, log_dir: LogDir) -> Vec<BatchLocation> {
    let dir = directory(log_dir, &log.partition) + "/";
    let files: Vec<_> = disk
        .files()
        .filter(|(path, _)| path.strip_prefix(&dir).is_some_and(|name| name.contains(".log")))
        .collect();
    let is_unclean = !disk.exists(&log_dir.path(CLEAN_SHUTDOWN));
    let mut by_offset = VecMap::new();
    for (number, (path, bytes)) in files.iter().enumerate() {
        let mut position = 0;
        let is_in_active_segment = number + 1 == files.len();
        let is_in_open_segment = is_unclean && is_in_active_segment;
        for batch in batches(bytes.clone()).flatten() {
            let place = BatchLocation {
                log: log.clone(),
                path: path.clone(),
                position,
                batch,
                is_in_active_segment,
                is_in_open_segment,
            };
            position += place.batch.bytes.len();
            by_offset
                .entry(place.batch.header.base_offset)
                .and_modify(|unique| *unique = None)
                .or_insert(Some(place));
        }
    }
    by_offset.into_values().flatten().filter(|place| place.corruptible().is_some()).collect()
}
