//! The input that a stream application skips because of `auto.offset.reset` or an operator's reset.
//!
//! `group-reads-all` reports those records. The results are compared with the rest of the input.

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use state::Model;
use state::ranges::RangeSet;

/// The offsets of each partition that are not input of the application.
pub(super) type SkippedInput = VecMap<TopicPartition, RangeSet>;

/// What one application has received, and what `auto.offset.reset` has moved it over.
#[derive(Debug, Default)]
pub(super) struct Skips {
    received: VecMap<TopicPartition, RangeSet>,
    by_policy: SkippedInput,
    /// The highest committed offsets that an operator has deleted. What is below them has been processed.
    deleted: VecMap<TopicPartition, Offset>,
}

impl Skips {
    /// Records the delivery of the offsets `from..to`.
    pub fn on_poll(&mut self, partition: &TopicPartition, from: Offset, to: Offset) {
        self.received.entry(partition.clone()).or_default().insert_range(from, to);
    }

    /// Records that an operator has deleted this committed offset with its group.
    pub fn on_offset_deleted(&mut self, partition: &TopicPartition, committed: Offset) {
        let known = self.deleted.entry(partition.clone()).or_default();
        *known = committed.max(*known);
    }

    /// Records that `auto.offset.reset` has moved the application from its committed offset to `to`.
    pub fn on_reset(&mut self, partition: &TopicPartition, committed: Offset, to: Offset) {
        let committed = committed.max(self.deleted.get(partition).copied().unwrap_or(0));
        if committed < to {
            self.by_policy.entry(partition.clone()).or_default().insert_range(committed, to);
        }
    }

    /// Returns the input that the application `name` has skipped.
    ///
    /// # Errors
    ///
    /// Returns a partition whose skipped records may have affected the results, because the application has
    /// received or written some of them, or restores a store from them.
    pub fn input(&self, name: &str, model: &Model) -> Result<SkippedInput, TopicPartition> {
        let (spec, mut all) = (&model.config().streams[name], self.by_policy.clone());
        for moved in
            model.offset_moves().iter().filter(|one| *one.request.group == *name && !one.skipped.is_empty())
        {
            let partition = model.log(moved.log).id.partition.clone();
            all.entry(partition).or_default().insert_range(moved.skipped.start, moved.skipped.end);
        }
        for (partition, skipped) in &all {
            let is_own =
                spec.topology.find(&partition.topic).is_some_and(|id| spec.topology.topics[id].is_written);
            let mut received = self.received.get(partition).into_iter().flat_map(RangeSet::ranges);
            if is_own
                || spec.is_changelog(&partition.topic)
                || received.any(|one| skipped.gaps(one.start, one.end) != [(one.start, one.end)])
            {
                return Err(partition.clone());
            }
        }
        Ok(all)
    }
}
