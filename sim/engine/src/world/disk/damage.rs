//! One batch of a partition is spoilt on a disk whose machine is off.

use broker::collections::VecMap;
use broker::disk::MemoryDisk;
use broker::ids::LogId;
use broker::log::{Batch, LogDir, batches, directory, find_logs};
use broker::replica::CLEAN_SHUTDOWN;
use bytes::BytesMut;
use rand::Rng;
use rand::seq::SliceRandom;
use scenarios::model::DiskMode;

use crate::seed::ChaCha8Rng;
use crate::trace::WorldFact;

/// From here on a batch is covered by its checksum. Damage to its offset or epoch nobody can notice.
const CHECKED_FROM: usize = 21;

/// Where a batch lies.
struct Place {
    log: LogId,
    path: String,
    position: usize,
    batch: Batch,
    is_in_last_segment: bool,
}

/// Spoils any batch of any partition; `None` if there is none.
pub(super) fn damage(
    disk: &mut MemoryDisk,
    only: Option<LogDir>,
    mode: DiskMode,
    dice: &mut ChaCha8Rng,
) -> Option<WorldFact> {
    let logs = find_logs(disk)
        .into_iter()
        .filter(|(log, home)| !log.is_metadata() && only.is_none_or(|only| only == home.log_dir));
    let places: Vec<Place> = logs.flat_map(|(log, home)| places(disk, &log, home.log_dir)).collect();
    let (place, other) = (places.choose(dice)?, places.choose(dice)?);
    let mut file = BytesMut::from(disk.files().find(|(path, _)| *path == place.path)?.1);
    let bytes = &mut file[place.position..][CHECKED_FROM..place.batch.bytes.len()];
    let at = dice.gen_range(0..=bytes.iter().rposition(|byte| *byte != 0)?);
    match mode {
        DiskMode::Torn => bytes[at..].fill(0),
        DiskMode::Misdirected => {
            bytes.iter_mut().zip(&other.batch.bytes).for_each(|(own, alien)| *own = *alien)
        }
        _ => bytes[at] ^= 1 << dice.gen_range(0..8),
    }
    disk.hold(place.path.clone(), file.freeze());
    let (log, batch) = (place.log.clone(), place.batch.header.fact());
    // After a clean shutdown Kafka checks nothing. The marker goes, so that here too the damage is cut off.
    let marker = LogDir::of(&place.path).path(CLEAN_SHUTDOWN);
    let is_in_open_segment = place.is_in_last_segment && !disk.has(&marker);
    disk.wipe(|path| path == marker);
    Some(WorldFact::BatchDamaged { log, batch, is_in_open_segment })
}

/// The batches that the directory of a log has once: of two, recovery might take the other.
fn places(disk: &MemoryDisk, log: &LogId, log_dir: LogDir) -> Vec<Place> {
    let dir = directory(log_dir, &log.partition) + "/";
    let files: Vec<_> = disk
        .files()
        .filter(|(path, _)| path.strip_prefix(&dir).is_some_and(|name| name.contains(".log")))
        .collect();
    let mut by_offset = VecMap::new();
    for (number, (path, bytes)) in files.iter().enumerate() {
        let (mut position, is_in_last_segment) = (0, number + 1 == files.len());
        for batch in batches(bytes.clone()).flatten() {
            let place = Place { log: log.clone(), path: path.clone(), position, batch, is_in_last_segment };
            position += place.batch.bytes.len();
            by_offset
                .entry(place.batch.header.base_offset)
                .and_modify(|known| *known = None)
                .or_insert(Some(place));
        }
    }
    by_offset.into_values().flatten().collect()
}
