//! When a node writes a snapshot (KIP-630).

use crate::config::BrokerConfig;
use crate::metadata::CommittedBatch;
use crate::time::{Duration, Instant};

/// When the next snapshot is due. Source: `SnapshotGenerator`.
#[derive(Debug, Clone)]
pub struct SnapshotPolicy {
    max_bytes: i64,
    interval: Duration,
    bytes_since: i64,
    last_at: Instant,
}

impl SnapshotPolicy {
    /// The settings of a node that boots.
    pub fn new(config: &BrokerConfig, now: Instant) -> Self {
        SnapshotPolicy {
            max_bytes: config.snapshot_max_bytes,
            interval: config.snapshot_interval,
            bytes_since: 0,
            last_at: now,
        }
    }

    /// A batch was handed up.
    pub fn committed(&mut self, batch: &CommittedBatch) {
        self.bytes_since += batch.records.iter().map(|(_, record)| record.len() as i64).sum::<i64>();
    }

    /// A snapshot was begun, or loaded.
    pub fn begun(&mut self, now: Instant) {
        (self.bytes_since, self.last_at) = (0, now);
    }

    /// `metadata.log.max.record.bytes.between.snapshots` or `metadata.log.max.snapshot.interval.ms` is exceeded (0: never
    /// by time), and there is something new.
    pub fn is_due(&self, now: Instant) -> bool {
        let is_late = !self.interval.is_zero() && now.saturating_since(self.last_at) >= self.interval;
        self.bytes_since > 0 && (self.bytes_since >= self.max_bytes || is_late)
    }
}
