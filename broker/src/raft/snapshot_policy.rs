//! Decides when a node writes a snapshot (KIP-630).

use crate::config::NodeConfig;
use crate::metadata::CommittedBatch;
use crate::time::{Duration, Instant};
use crate::timing::Periodic;

/// The policy that decides when the next snapshot is due. Source: `SnapshotGenerator`.
#[derive(Debug, Clone)]
pub struct SnapshotPolicy {
    max_bytes: i64,
    interval: Duration,
    bytes_since: i64,
    due_at: Instant,
}

impl SnapshotPolicy {
    /// Creates the policy from the config of a node that boots at `now`.
    pub fn new(config: &NodeConfig, now: Instant) -> Self {
        let interval = config.broker.snapshot_interval;
        SnapshotPolicy {
            max_bytes: config.broker.snapshot_max_bytes,
            interval,
            bytes_since: 0,
            due_at: config.timing.next(Periodic::MetadataSnapshot, interval, now),
        }
    }

    /// Counts a committed batch towards the next snapshot.
    pub fn on_committed(&mut self, batch: &CommittedBatch) {
        self.bytes_since += batch.records.iter().map(|(_, record)| record.len() as i64).sum::<i64>();
    }

    /// Resets the byte count and the timer when a snapshot is started.
    pub fn reset(&mut self, now: Instant) {
        self.bytes_since = 0;
        self.due_at = now + self.interval;
    }

    /// Returns whether a snapshot is due: there are new records, and
    /// `metadata.log.max.record.bytes.between.snapshots` or `metadata.log.max.snapshot.interval.ms` (0
    /// disables it) has been reached.
    pub fn is_due(&self, now: Instant) -> bool {
        let is_late = !self.interval.is_zero() && now >= self.due_at;
        self.bytes_since > 0 && (self.bytes_since >= self.max_bytes || is_late)
    }
}
