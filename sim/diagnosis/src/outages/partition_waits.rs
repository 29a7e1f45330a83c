//! The periods in which a partition name accepted no writes although no replica had failed: its topic was deleted,
//! its new leader waited for a follower, or its leader rejected a producer's sequence numbers.
//! They explain outages, and never an anomaly.

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use checks::causes::Observed;
use plan::history::HistoryEvent;
use plan::trace::EventData;

/// The longest pause between two rejections of one retry loop: twice the default of `retry.backoff.max.ms`.
const RETRY_GAP: Duration = Duration::from_secs(2);

/// The start and the end of each period, by partition and oldest first.
type Periods = VecMap<TopicPartition, Vec<(Instant, Instant)>>;

/// The end of a period that has not ended.
const OPEN: Instant = Instant(u64::MAX);

#[derive(Debug, Default)]
pub struct PartitionWaits {
    deletions: Periods,
    sequence_gaps: Periods,
    /// By log: when its leader took over, and the end of the records that it had then and has not committed yet.
    takeovers: VecMap<usize, (Instant, Offset)>,
    first_commits: Periods,
}

impl PartitionWaits {
    #[inline]
    pub fn observe(&mut self, Observed { event, step, model }: Observed<'_>) {
        for log in step.topic_deletion.iter().flat_map(|deletion| model.logs_of(&deletion.topic)) {
            let periods = self.deletions.entry(log.id.partition.clone()).or_default();
            if periods.last().is_none_or(|(_, end)| *end != OPEN) {
                periods.push((event.at, OPEN));
            }
        }
        if let Some(created) = step.partition.as_ref().filter(|change| change.before.is_none())
            && let Some(periods) = self.deletions.get_mut(&model.log(created.log).id.partition)
        {
            for (_, end) in periods.iter_mut() {
                *end = event.at.min(*end);
            }
        }
        match (&event.data, step.log) {
            (EventData::Node(Observation::BecameLeader { epoch_start: end @ 1.., .. }), Some(log)) => {
                self.takeovers.insert(log, (event.at, *end));
            }
            (
                EventData::Node(Observation::HighWatermark { log: id, from, to, leader: Some(_), .. }),
                Some(log),
            ) => {
                if let Some(&(since, end)) = self.takeovers.get(&log).filter(|(_, end)| to >= end) {
                    self.takeovers.remove(&log);
                    let periods = self.first_commits.entry(id.partition.clone()).or_default();
                    if *from < end {
                        periods.push((since, event.at));
                    }
                }
            }
            _ => {}
        }
        if let EventData::Client(HistoryEvent::OutOfSequence { partition, .. }) = &event.data {
            let periods = self.sequence_gaps.entry(partition.clone()).or_default();
            match periods.last_mut() {
                Some((_, end)) if event.at <= *end + RETRY_GAP => *end = event.at,
                _ => periods.push((event.at, event.at)),
            }
        }
    }

    /// Returns how often a partition had been deleted and created again before a time.
    pub fn recreations_before(&self, partition: &TopicPartition, time: Instant) -> usize {
        self.deletions.get(partition).map_or(0, |periods| periods.partition_point(|(_, end)| *end <= time))
    }

    /// Returns how long a partition did not exist during a period, after a deletion of its topic.
    pub fn time_deleted(&self, partition: &TopicPartition, period: (Instant, Instant)) -> Duration {
        overlap(&self.deletions, partition, period)
    }

    /// Returns how long new leaders waited during a period to commit the records that they had taken over.
    pub fn time_until_first_commit(
        &self,
        partition: &TopicPartition,
        period: (Instant, Instant),
    ) -> Duration {
        overlap(&self.first_commits, partition, period)
    }

    /// Returns how long producers retried after `OUT_OF_ORDER_SEQUENCE_NUMBER` during a period.
    pub fn time_out_of_sequence(&self, partition: &TopicPartition, period: (Instant, Instant)) -> Duration {
        overlap(&self.sequence_gaps, partition, period)
    }
}

fn overlap(periods: &Periods, partition: &TopicPartition, (from, to): (Instant, Instant)) -> Duration {
    let own = periods.get(partition).into_iter().flatten();
    own.map(|(start, end)| to.min(*end).saturating_since(from.max(*start))).sum()
}
