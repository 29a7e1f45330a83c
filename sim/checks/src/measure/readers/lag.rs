//! The lag of a reader: the records above its committed offsets. Without such offsets, those that it has not finished.

use broker::ids::Offset;
use broker::time::Instant;
use reports::model::Lag;
use state::{LogModel, Model};

/// The initial sampling interval. It doubles whenever there are more than [`MAX_SAMPLES`] samples.
const INITIAL_INTERVAL_US: u64 = 10_000_000;
const MAX_SAMPLES: usize = 60;

/// The lag in one partition. It is updated incrementally, so the cost does not depend on its size.
#[derive(Debug, Clone, Default)]
pub struct PartitionLag {
    /// The group's committed offset, or else the offset at which it starts.
    pub committed: Offset,
    /// The number of records above that offset which a share group has finished (KIP-1226).
    pub(super) finished_ahead: u64,
    /// The part of the lag that is in the sum of the reader.
    summed: u64,
    /// The offsets that `records` covers.
    counted: (Offset, Offset),
    records: u64,
}

impl PartitionLag {
    /// Counts the lag from the beginning at the next update, because the log has lost records.
    pub fn invalidate(&mut self) {
        self.counted = (0, 0);
    }

    fn update(&mut self, log: &LogModel) {
        let chain = &log.committed;
        let end = log.committed.end();
        let start = if log.is_deleted { end } else { self.committed.max(log.start).min(end) };
        let (old_start, old_end) = std::mem::replace(&mut self.counted, (start, end));
        let has_advanced =
            chain.start() <= old_start && (old_start..old_end).contains(&start) && old_end <= end;
        self.records = if has_advanced {
            (self.records + chain.count_data_records(old_end, end))
                .saturating_sub(chain.count_data_records(old_start, start))
        } else {
            chain.count_data_records(start, end)
        };
    }
}

/// The lag of a group, summed over its partitions: its exact maximum, and periodic samples.
#[derive(Debug, Clone, Default)]
pub struct GroupLag {
    records: u64,
    /// The last value of `records` while no records were batched.
    measured: u64,
    pub max: Lag,
    pub samples: Vec<Lag>,
    /// The number of times that the sampling interval has doubled.
    doublings: u32,
}

impl GroupLag {
    /// Updates the lag after a partition's log or committed offset has changed.
    pub fn update(&mut self, partition: &mut PartitionLag, log: &LogModel, model: &Model) {
        self.sample_until(model.now());
        self.records -= partition.summed;
        partition.update(log);
        partition.summed = partition.records.saturating_sub(partition.finished_ahead);
        self.records += partition.summed;
        if !model.is_batched(&log.id.partition.topic) {
            self.measured = self.records;
        }
        if self.measured > self.max.records {
            self.max = Lag { t_us: model.now().0, records: self.measured };
        }
    }

    /// Records that the reader has no partitions from now on.
    pub fn clear(&mut self, now: Instant) {
        self.sample_until(now);
        self.records = 0;
        self.measured = 0;
    }

    /// Takes the samples that are due up to `now`.
    pub fn sample_until(&mut self, now: Instant) {
        loop {
            let interval = INITIAL_INTERVAL_US << self.doublings;
            let t_us = (self.samples.len() as u64 + 1) * interval;
            if t_us > now.0 {
                return;
            }
            self.samples.push(Lag { t_us, records: self.measured });
            if self.samples.len() > MAX_SAMPLES {
                self.doublings += 1;
                self.samples.retain(|sample| sample.t_us.is_multiple_of(2 * interval));
            }
        }
    }
}
