//! The operating system's writeback of the page cache, to which Kafka leaves its logs.
//!
//! With its defaults, Linux looks for files that have been dirty for 30 s (`vm.dirty_expire_centisecs`) every 5 s
//! (`vm.dirty_writeback_centisecs`), and writes each of them back as a whole.

use super::PartitionKey;
use super::partitions::Partitions;
use crate::collections::VecMap;
use crate::io::Disk;
use crate::time::Duration;

/// The time between two passes over the dirty files.
pub(super) const WRITEBACK_INTERVAL: Duration = Duration::from_secs(5);
/// The longest time for which a write stays only in the page cache.
pub const MAX_DIRTY_TIME: Duration = Duration::from_secs(35);

/// The logs that have unsynced writes.
#[derive(Debug, Default)]
pub(super) struct Writeback {
    /// The longest time for which each may have been dirty.
    dirty_for: VecMap<PartitionKey, Duration>,
}

impl Writeback {
    /// Flushes the logs that have been dirty for long enough. Call it at every [`WRITEBACK_INTERVAL`].
    pub fn run(&mut self, partitions: &mut Partitions, disk: &mut dyn Disk) {
        let before = std::mem::take(&mut self.dirty_for);
        for (key, log) in partitions.logs_mut().filter(|(_, log)| log.is_dirty()) {
            let time = before.get(key).copied().unwrap_or_default() + WRITEBACK_INTERVAL;
            if time >= MAX_DIRTY_TIME {
                log.flush(disk);
            } else {
                self.dirty_for.insert(*key, time);
            }
        }
    }

    /// Returns whether a pass would do nothing.
    pub fn is_idle(&self, partitions: &Partitions) -> bool {
        self.dirty_for.is_empty() && !partitions.logs().any(|(_, log)| log.is_dirty())
    }
}
