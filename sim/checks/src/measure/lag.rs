//! How far a group is behind, over time.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::{Duration, Instant};

use crate::Model;

/// Between two samples at first. A run that is longer than [`KEPT`] samples has them further apart.
const EVERY: Duration = Duration::from_secs(10);
const KEPT: usize = 60;

/// Committed records that a group has not yet committed as read: all its partitions together, every so often.
#[derive(Debug, Clone)]
pub(super) struct LagSampler {
    every: Duration,
    next: Instant,
    /// Where each group goes on reading, as its coordinator wrote it down.
    committed: VecMap<Arc<str>, VecMap<TopicPartition, Offset>>,
    samples: VecMap<String, Vec<(Instant, u64)>>,
}

impl Default for LagSampler {
    fn default() -> Self {
        let (committed, samples) = (VecMap::new(), VecMap::new());
        LagSampler { every: EVERY, next: Instant::ZERO + EVERY, committed, samples }
    }
}

impl LagSampler {
    /// A coordinator wrote an offset down.
    pub fn committed(&mut self, group: &Arc<str>, partition: &TopicPartition, offset: Offset) {
        self.committed.entry(group.clone()).or_default().insert(partition.clone(), offset);
    }

    /// It is this time now, and nothing of this moment has happened yet.
    pub fn reached(&mut self, now: Instant, model: &Model) {
        while self.next <= now {
            for (group, facts) in &model.config().groups {
                let lag = lag(&facts.topics, self.committed.get(group.as_str()), model);
                self.samples.entry(group.clone()).or_default().push((self.next, lag));
            }
            if self.samples.values().any(|samples| samples.len() > KEPT) {
                self.thin_out();
            }
            let every = self.every.as_micros() as u64;
            self.next = Instant((self.next.0 / every + 1) * every);
        }
    }

    /// Every second sample goes, and the next ones come half as often.
    fn thin_out(&mut self) {
        self.every *= 2;
        let every = self.every.as_micros() as u64;
        self.samples.values_mut().for_each(|samples| samples.retain(|(at, _)| at.0.is_multiple_of(every)));
    }

    /// The samples of each group, in order of time.
    pub fn into_samples(self) -> VecMap<String, Vec<(Instant, u64)>> {
        self.samples
    }
}

fn lag(topics: &[String], committed: Option<&VecMap<TopicPartition, Offset>>, model: &Model) -> u64 {
    let is_read = |partition: &TopicPartition| topics.iter().any(|topic| **topic == *partition.topic);
    let logs = model.logs().map(|(_, log)| log).filter(|log| is_read(&log.id.partition));
    let from = |partition| committed.and_then(|offsets| offsets.get(partition)).copied().unwrap_or(0);
    logs.map(|log| log.committed.data_between(from(&log.id.partition), Offset::MAX)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{TraceBuilder, batch};
    use crate::group::fixture::{GROUP, group_config};

    fn samples(mut trace: TraceBuilder, ms: u64) -> Vec<(Instant, u64)> {
        trace.wait(ms).accepted("a", 1, 10);
        let lag = trace.finish().measurements.groups.remove(GROUP).expect("one group").lag;
        lag.iter().map(|lag| (Instant(lag.at_us), lag.records)).collect()
    }

    #[test]
    fn lag_is_what_is_committed_above_the_groups_offset() {
        let mut trace = TraceBuilder::started(group_config());
        trace.write(0, &[1, 2], batch(0, 10, 0, 1)).commit(0, 0, 0, 10).wait(10_000).accepted("a", 1, 7);
        let at = |n| Instant::ZERO + EVERY * n;
        assert_eq!(samples(trace, 10_000), [(at(1), 10), (at(2), 3)]);
    }

    #[test]
    fn a_long_run_has_fewer_samples_further_apart() {
        let samples = samples(TraceBuilder::started(group_config()), 1_000_000);
        assert!(samples.len() <= KEPT, "{}", samples.len());
        assert!(samples.iter().all(|(at, _)| at.0 % (2 * EVERY.as_micros() as u64) == 0));
        assert_eq!(samples.last().map(|(at, _)| *at), Some(Instant::ZERO + EVERY * 100));
    }
}
