//! Summarises old records, so that the checker's memory does not grow with every record of a long run.
//!
//! Records are summarised once every replica has them, every reader has received them, and
//! [`CheckerConfig::recent_records`] further records are committed or [`ROUND_INTERVAL`] has passed. The checks then keep ranges, and the
//! model keeps one hash for each leader epoch. That hash still covers every batch: a replica that reloads or
//! fetches them again is compared at the end of the range.
//!
//! [`CheckerConfig::recent_records`]: crate::CheckerConfig::recent_records

use broker::config::TopicConfig;
use broker::ids::Offset;
use broker::time::{Duration, Instant};
use scenarios::model::Operation;

use super::{AppendedBatch, LogModel, Model, ModelStep};

/// The reason that a check gives when it skips a comparison because the record was summarised.
pub const SUMMARISED: &str = "the checker keeps only a summary of old records, to limit its memory use";

/// The simulated time after which the records of a quiet log are old. Source: ours.
const ROUND_INTERVAL: Duration = Duration::from_secs(6 * 3600);

/// The progress of compressing one log's old records into ranges, which bounds the checker's memory.
#[derive(Debug, Clone, Copy, Default)]
pub struct Summary {
    /// The offset below which the checks need not track individual records. It never decreases.
    pub end: Offset,
    /// The model merges the batches below this offset in the next round, after the checks have summarised
    /// them.
    mergeable: Offset,
    /// The high watermark at which old records are next merged into offset ranges.
    next_round: Offset,
    /// The time of the last round, and the high watermark then.
    last_round: (Instant, Offset),
}

/// Which batches of a log can be merged.
enum Mergeable {
    /// No batch: the cleaner's copies and the outcomes of transactions are compared batch by batch.
    None,
    /// Merge only the batches that every replica has deleted. The sizes and timestamps of the others decide
    /// what retention may delete.
    Deleted,
    /// All summarised batches.
    All,
}

impl Model {
    /// Merges a log's old records into offset ranges to save memory, if enough new ones were committed.
    #[inline]
    pub(super) fn summarise(&mut self, index: usize, step: &mut ModelStep) {
        let log = &self.logs[index];
        let is_due = log.committed.end() >= log.summary.next_round
            || self.now >= log.summary.last_round.0 + ROUND_INTERVAL;
        if is_due && let Some(recent) = self.config.recent_records {
            step.is_summarised = self.next_round(index, recent);
        }
    }

    /// Compresses a log's old records into ranges, keeping the newest `recent`. Returns whether any were
    /// added.
    #[cold]
    fn next_round(&mut self, index: usize, recent: Offset) -> bool {
        let committed = self.logs[index].committed.end();
        let summary = &mut self.logs[index].summary;
        summary.next_round = committed + recent;
        let (last_at, last_end) = std::mem::replace(&mut summary.last_round, (self.now, committed));
        let aged = if self.now >= last_at + ROUND_INTERVAL { last_end } else { 0 };
        let Some(end) = self.summarisable_end(index, aged.max(committed - recent)) else { return false };
        let mergeable = self.mergeable(&self.logs[index]);
        let log = &mut self.logs[index];
        log.merge(end.min(log.summary.mergeable));
        log.summary.mergeable = match mergeable {
            Mergeable::None => 0,
            Mergeable::Deleted => log.replicas.values().map(|replica| replica.start).fold(end, Offset::min),
            Mergeable::All => end,
        };
        let before = log.summary.end;
        log.summary.end = end.max(before);
        end > before
    }

    /// Returns the last batch boundary up to `limit` below which every replica and every reader has the
    /// committed records.
    fn summarisable_end(&self, index: usize, limit: Offset) -> Option<Offset> {
        let log = &self.logs[index];
        let config = &self.config;
        let partition = &log.id.partition;
        // A client may send a record of a deleted topic again.
        if limit <= 0 || !log.committed.is_anchored() || config.plan.deletes_topic(&partition.topic) {
            return None;
        }
        let replicated = log
            .replicas
            .values()
            .map(|replica| replica.chain.divergence_offset(&log.committed).min(replica.high_watermark));
        let consumers = config.consumers.iter().filter(|consumer| consumer.reads(partition));
        let consumed = consumers
            .map(|consumer| self.client(consumer.host).reads.get(&index).map_or(0, |read| read.highest));
        let groups = config.groups.iter().filter(|(_, group)| group.subscribes_to(&partition.topic));
        let read = consumed
            .chain(groups.map(|(name, _)| self.highest_read(name, index)))
            .map(|read| read.max(log.start));
        Some(log.committed.batch_boundary(replicated.chain(read).fold(limit, Offset::min)))
    }

    fn mergeable(&self, log: &LogModel) -> Mergeable {
        let config = &self.config;
        let topic = &*log.id.partition.topic;
        if log.id.is_metadata() {
            return Mergeable::Deleted;
        }
        let writers = || config.producers.iter().filter(|producer| producer.topic == topic);
        let is_changed = |name: &str| config.altered_configs().any(|key| key.contains(name));
        let is_set =
            |predicate: &dyn Fn(&TopicConfig) -> bool| self.past_topic_configs(topic).iter().any(predicate);
        let is_compacted =
            is_set(&|settings| settings.cleanup_policy.compacts) || is_changed("cleanup.policy");
        if is_compacted || config.has_streams() || config.is_transactional(topic) {
            return Mergeable::None;
        }
        let backdated = writers().map(|producer| producer.limits.timestamps_behind).max().unwrap_or_default();
        let oldest = config
            .time_limit()
            .saturating_add(plan::clock_errors(&config.plan).gain)
            .saturating_add(backdated)
            .as_millis();
        let expires = |settings: &TopicConfig| {
            settings.retention_bytes >= 0
                || u128::try_from(settings.retention_ms).is_ok_and(|ms| ms <= oldest)
        };
        let is_requested = config.plan.operations().any(|operation| matches!(operation, Operation::DeleteRecords { partition, .. } if partition.topic == topic));
        // A replica of a tiered topic recovers a log that begins at a local segment, so that boundary must be known.
        let is_tiered = is_set(&|settings| settings.is_tiered) || is_changed("remote.storage");
        let is_ever_deleted = is_set(&expires) || is_changed("retention") || is_requested || is_tiered;
        if !is_ever_deleted {
            Mergeable::All
        } else if writers().any(|producer| !producer.is_idempotent() || producer.resends) {
            // Without sequence numbers, duplicates are looked for at the end of the run, also among deleted
            // records.
            Mergeable::None
        } else {
            Mergeable::Deleted
        }
    }
}

impl LogModel {
    /// Merges the committed batches that end at or below an offset.
    fn merge(&mut self, to: Offset) {
        let to = self.committed.batch_boundary(to);
        if to <= self.committed.merged_end() {
            return;
        }
        let committed = &self.committed;
        for appends in self.appends_by_epoch.values_mut() {
            let is_committed =
                |batch: &AppendedBatch| batch.end() <= to && committed.has_hash_at(batch.end(), batch.hash);
            appends.batches.dedup_by(|next, last| is_committed(next) && last.absorb(next));
        }
        self.acked.prune_below(to);
        self.delivered.retain(|(offset, _)| *offset >= to);
        self.committed.merge(to);
        for replica in self.replicas.values_mut() {
            replica.chain.merge(to);
        }
    }
}

impl AppendedBatch {
    /// Extends this batch by the next one, unless either is a control batch. Returns whether it did.
    fn absorb(&mut self, next: &AppendedBatch) -> bool {
        let is_adjacent = self.end() == next.base && !self.is_control && !next.is_control;
        if !is_adjacent {
            return false;
        }
        let Some(records) = self.records.checked_add(next.records) else {
            return false;
        };
        *self = AppendedBatch {
            base: self.base,
            records,
            producer_id: -1,
            producer_epoch: -1,
            bytes: self.bytes.saturating_add(next.bytes),
            max_timestamp: self.max_timestamp.max(next.max_timestamp),
            ..*next
        };
        true
    }
}
