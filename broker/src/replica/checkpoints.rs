//! Log state that survives a restart: two offset checkpoints and the clean shutdown marker (LOG-4, LOG-5).

use crate::collections::VecMap;
use crate::ids::{BrokerEpoch, Offset, TopicPartition};
use crate::io::{Disk, DiskError, SyncToken};
pub use crate::log::{HIGH_WATERMARKS, RECOVERY_POINTS};
use crate::log::{LogDir, RecoveryHints, read_offset_checkpoint, write_offset_checkpoint};

/// Name of the marker file that shows that all logs were flushed before the process exited. Source: Kafka's
/// `CleanShutdownFileHandler`.
pub const CLEAN_SHUTDOWN: &str = ".kafka_cleanshutdown";

/// The checkpoints and clean shutdown marker that the previous process left in one log directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PreviousRun {
    /// The previous broker epoch after a clean shutdown, or `None` after a crash.
    pub clean_shutdown: Option<BrokerEpoch>,
    high_watermarks: VecMap<TopicPartition, Offset>,
    recovery_points: VecMap<TopicPartition, Offset>,
}

impl PreviousRun {
    /// Reads the checkpoints and the marker, then deletes the marker so that a later crash counts as an
    /// unclean shutdown.
    ///
    /// # Errors
    ///
    /// Any disk error.
    pub fn take(log_dir: LogDir, disk: &mut dyn Disk) -> Result<PreviousRun, DiskError> {
        let marker = disk.read_file(&log_dir.path(CLEAN_SHUTDOWN))?;
        if marker.is_some() {
            disk.remove(&log_dir.path(CLEAN_SHUTDOWN))?;
            disk.sync_dir(&log_dir.root());
        }
        Ok(PreviousRun {
            clean_shutdown: marker.map(|bytes| broker_epoch_in(&bytes)),
            high_watermarks: read_offset_checkpoint(&log_dir.path(HIGH_WATERMARKS), disk),
            recovery_points: read_offset_checkpoint(&log_dir.path(RECOVERY_POINTS), disk),
        })
    }

    /// Returns the recovery hints for one partition's log.
    pub fn hints(&self, partition: &TopicPartition) -> RecoveryHints {
        RecoveryHints {
            clean_shutdown: self.clean_shutdown.is_some(),
            recovery_point: self.recovery_points.get(partition).copied().unwrap_or(0),
            high_watermark: self.high_watermarks.get(partition).copied().unwrap_or(0),
        }
    }
}

/// Writes the clean shutdown marker.
///
/// # Errors
///
/// Any disk error.
pub fn write_marker(
    log_dir: LogDir,
    broker_epoch: BrokerEpoch,
    disk: &mut dyn Disk,
) -> Result<SyncToken, DiskError> {
    disk.replace(
        &log_dir.path(CLEAN_SHUTDOWN),
        format!(r#"{{"version":0,"brokerEpoch":{broker_epoch}}}"#).into(),
    )
}

/// Parses the broker epoch from a clean shutdown marker. Returns -1 if it has none.
fn broker_epoch_in(marker: &[u8]) -> BrokerEpoch {
    let text = std::str::from_utf8(marker).unwrap_or_default();
    let behind = text.split_once(r#""brokerEpoch":"#).map_or("", |(_, behind)| behind);
    behind.split('}').next().and_then(|number| number.trim().parse().ok()).unwrap_or(-1)
}

/// A checkpoint file that exists in each log directory and is rewritten only when its content changes.
#[derive(Debug)]
pub struct Checkpoint {
    path: &'static str,
    written: VecMap<LogDir, Vec<(TopicPartition, Offset)>>,
}

impl Checkpoint {
    /// Creates a checkpoint with the given file name that this process has not written yet.
    pub fn new(path: &'static str) -> Self {
        Checkpoint { path, written: VecMap::new() }
    }

    /// Replaces the file in `log_dir` if the offsets have changed since the last write. Kafka rewrites it regardless
    /// (`ReplicaManager.checkpointHighWatermarks`), so an idle directory with logs notices a failed disk too.
    ///
    /// # Errors
    ///
    /// Any disk error.
    pub fn write(
        &mut self,
        log_dir: LogDir,
        offsets: Vec<(TopicPartition, Offset)>,
        disk: &mut dyn Disk,
    ) -> Result<Option<SyncToken>, DiskError> {
        if self.written.get(&log_dir) == Some(&offsets) {
            return if offsets.is_empty() { Ok(None) } else { disk.check_writable(log_dir).map(|()| None) };
        }
        let token = write_offset_checkpoint(&log_dir.path(self.path), &offsets, disk)?;
        self.written.insert(log_dir, offsets);
        Ok(Some(token))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::MemoryDisk;

    #[test]
    fn clean_shutdown_marker_is_consumed_at_boot() {
        let mut disk = MemoryDisk::new();
        write_marker(LogDir::FIRST, 42, &mut disk).unwrap();
        assert_eq!(PreviousRun::take(LogDir::FIRST, &mut disk).unwrap().clean_shutdown, Some(42));
        assert_eq!(PreviousRun::take(LogDir::FIRST, &mut disk).unwrap().clean_shutdown, None);
    }

    #[test]
    fn a_marker_without_an_epoch_is_still_a_marker() {
        assert_eq!(broker_epoch_in(b"version: 0"), -1);
    }

    #[test]
    fn checkpoint_is_written_only_if_changed() {
        let mut disk = MemoryDisk::new();
        let mut checkpoint = Checkpoint::new(HIGH_WATERMARKS);
        let offsets = vec![(TopicPartition::new("t", 0), 5)];
        assert!(checkpoint.write(LogDir::FIRST, offsets.clone(), &mut disk).unwrap().is_some());
        assert!(checkpoint.write(LogDir::FIRST, offsets, &mut disk).unwrap().is_none());
        let left = PreviousRun::take(LogDir::FIRST, &mut disk).unwrap();
        assert_eq!(left.hints(&TopicPartition::new("t", 0)).high_watermark, 5);
        assert_eq!(left.hints(&TopicPartition::new("t", 1)).high_watermark, 0);
    }
}
