//! Samples of consumer group lag over time.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::{Duration, Instant};

use crate::Model;

/// The initial sampling interval. It grows in runs that would have more than [`MAX_SAMPLES`] samples.
const INITIAL_INTERVAL: Duration = Duration::from_secs(10);
const MAX_SAMPLES: usize = 60;

/// A periodic sampler of each group's lag: the committed records above its committed offsets, summed over its
/// partitions.
#[derive(Debug, Clone)]
pub(super) struct LagSampler {
    interval: Duration,
    next: Instant,
    /// Each group's committed offsets, as accepted by its coordinator.
    committed: VecMap<Arc<str>, VecMap<TopicPartition, Offset>>,
    samples: VecMap<String, Vec<(Instant, u64)>>,
}

impl Default for LagSampler {
    fn default() -> Self {
        let (committed, samples) = (VecMap::new(), VecMap::new());
        LagSampler { interval: INITIAL_INTERVAL, next: Instant::ZERO + INITIAL_INTERVAL, committed, samples }
    }
}

impl LagSampler {
    /// Records an offset commit that a coordinator accepted.
    pub fn committed(&mut self, group: &Arc<str>, partition: &TopicPartition, offset: Offset) {
        self.committed.entry(group.clone()).or_default().insert(partition.clone(), offset);
    }

    /// Takes the samples that are due up to `now`. Call it before any event at `now` is processed.
    pub fn sample_until(&mut self, now: Instant, model: &Model) {
        while self.next <= now {
            for (group, spec) in &model.config().groups {
                let lag = lag(&spec.topics, self.committed.get(group.as_str()), model);
                self.samples.entry(group.clone()).or_default().push((self.next, lag));
            }
            if self.samples.values().any(|samples| samples.len() > MAX_SAMPLES) {
                self.downsample();
            }
            let interval = self.interval.as_micros() as u64;
            self.next = Instant((self.next.0 / interval + 1) * interval);
        }
    }

    /// Drops every second sample and doubles the sampling interval.
    fn downsample(&mut self) {
        self.interval *= 2;
        let interval = self.interval.as_micros() as u64;
        self.samples.values_mut().for_each(|samples| samples.retain(|(at, _)| at.0.is_multiple_of(interval)));
    }

    /// Returns the samples of each group, oldest first.
    pub fn into_samples(self) -> VecMap<String, Vec<(Instant, u64)>> {
        self.samples
    }
}

fn lag(topics: &[String], committed: Option<&VecMap<TopicPartition, Offset>>, model: &Model) -> u64 {
    let is_read = |partition: &TopicPartition| topics.iter().any(|topic| **topic == *partition.topic);
    let logs = model.logs().map(|(_, log)| log).filter(|log| is_read(&log.id.partition));
    let from = |partition| committed.and_then(|offsets| offsets.get(partition)).copied().unwrap_or(0);
    logs.map(|log| log.committed.count_data_records(from(&log.id.partition), Offset::MAX)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{TraceBuilder, batch};
    use crate::group::fixture::{GROUP, group_config};

    fn samples(mut trace: TraceBuilder, ms: u64) -> Vec<(Instant, u64)> {
        trace.wait(ms).accepted("a", 1, 10);
        let lag = trace.finish().measurements.groups.remove(GROUP).expect("one group").lag;
        lag.iter().map(|lag| (Instant(lag.t_us), lag.records)).collect()
    }

    #[test]
    fn lag_counts_committed_records_above_the_groups_offset() {
        let mut trace = TraceBuilder::started(group_config());
        trace.write(0, &[1, 2], batch(0, 10, 0, 1)).commit(0, 0, 0, 10).wait(10_000).accepted("a", 1, 7);
        let at = |n| Instant::ZERO + INITIAL_INTERVAL * n;
        assert_eq!(samples(trace, 10_000), [(at(1), 10), (at(2), 3)]);
    }

    #[test]
    fn a_long_run_has_fewer_samples_further_apart() {
        let samples = samples(TraceBuilder::started(group_config()), 1_000_000);
        assert!(samples.len() <= MAX_SAMPLES, "{}", samples.len());
        assert!(samples.iter().all(|(at, _)| at.0 % (2 * INITIAL_INTERVAL.as_micros() as u64) == 0));
        assert_eq!(samples.last().map(|(at, _)| *at), Some(Instant::ZERO + INITIAL_INTERVAL * 100));
    }
}
