//! The operating system's writeback of the page cache, to which Kafka leaves its logs.
//!
//! With its defaults, Linux looks for files that have been dirty for 30 s (`vm.dirty_expire_centisecs`) every 5 s
//! (`vm.dirty_writeback_centisecs`), and writes each of them back as a whole.

use super::PartitionKey;
use super::partitions::Partitions;
use crate::collections::VecMap;
use crate::io::Disk;
use crate::time::{Duration, Instant};

/// The time between two passes over the dirty files.
pub(super) const WRITEBACK_INTERVAL: Duration = Duration::from_secs(5);
/// The longest time for which a write stays only in the page cache.
pub const MAX_DIRTY_TIME: Duration = Duration::from_secs(35);

/// The logs that have unsynced writes.
#[derive(Debug, Default)]
pub(super) struct Writeback {
    /// The longest time for which each may have been dirty.
    dirty_for: VecMap<PartitionKey, Duration>,
    /// The time until which those logs count as written to, even if they are clean.
    loaded_until: Instant,
}

impl Writeback {
    /// Flushes the logs that have been dirty for long enough. Call it at every [`WRITEBACK_INTERVAL`].
    pub fn run(&mut self, now: Instant, partitions: &mut Partitions, disk: &mut dyn Disk) {
        let before = std::mem::take(&mut self.dirty_for);
        let is_loaded = now < self.loaded_until;
        for (key, log) in partitions.logs_mut() {
            let is_written = log.is_dirty() || (is_loaded && before.contains_key(key));
            if !is_written {
                continue;
            }
            let time = before.get(key).copied().unwrap_or_default() + WRITEBACK_INTERVAL;
            if time < MAX_DIRTY_TIME {
                self.dirty_for.insert(*key, time);
                continue;
            }
            if log.is_dirty() {
                log.flush(disk);
            }
            if is_loaded {
                self.dirty_for.insert(*key, Duration::ZERO);
            }
        }
    }

    /// Keeps the logs that are being written to in their cycles of writeback, while a simulation holds their records
    /// back until this time. Otherwise each batch would start a new cycle, and a later power loss would lose other data.
    pub fn assume_load_until(&mut self, until: Instant) {
        // The records arrive a moment later, and the commits of their offsets an interval after that.
        self.loaded_until = until + WRITEBACK_INTERVAL * 2;
    }

    /// Returns whether a pass would do nothing.
    pub fn is_idle(&self, partitions: &Partitions) -> bool {
        self.dirty_for.is_empty() && !partitions.logs().any(|(_, log)| log.is_dirty())
    }
}
