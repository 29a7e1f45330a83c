//! How far `auto.offset.reset` can move a group.

use broker::ids::Offset;
use broker::time::Duration;
use plan::HostId;
use state::{AppendedBatch, GroupSpec, LogModel, Model};

/// The longest that a response or a retried batch is delayed by a fault that has ended.
pub(super) const RECOVERY_TIME: Duration = Duration::from_secs(120);

/// The longest that the two ListOffsets requests of a reset by duration take in a fault-free cluster.
const MAX_LOOKUP_TIME: Duration = Duration::from_secs(2);

/// Returns an offset that ListOffsets cannot have exceeded for this group, if one is known.
pub(super) fn max_reset_offset(group: &GroupSpec, log: &LogModel, model: &Model) -> Option<Offset> {
    // Another branch or a deleted topic of this name may have been the source.
    if !log.forks.is_empty() || model.deleted_logs(&log.id.partition).next().is_some() {
        return None;
    }
    let stable = open_transaction(log, model).filter(|_| group.is_read_committed);
    let young = group.reset_duration.and_then(|age| first_recent_batch_end(age, group, log, model));
    stable.into_iter().chain(young).min()
}

fn batches(log: &LogModel) -> impl Iterator<Item = &AppendedBatch> {
    log.appends_by_epoch.values().flat_map(|line| &line.batches)
}

/// Returns the last stable offset, if no leader has ever written a marker for the transaction that begins
/// there (KIP-98).
fn open_transaction(log: &LogModel, model: &Model) -> Option<Offset> {
    let first = model.first_unstable_offset(log).filter(|first| *first >= log.start)?;
    let batch = batches(log)
        .find(|batch| batch.base == first && log.committed.has_hash_at(batch.end(), batch.hash))?;
    let has_marker = batches(log)
        .any(|later| later.is_control && later.producer_id == batch.producer_id && later.base > first);
    (!has_marker).then_some(first)
}

/// Returns the end of the first batch that is younger than `age` and was committed before the lookup began
/// (KIP-1106).
fn first_recent_batch_end(age: Duration, group: &GroupSpec, log: &LogModel, model: &Model) -> Option<Offset> {
    let (config, now) = (model.config(), model.now());
    let clients: Vec<HostId> =
        config.producers.iter().map(|one| one.host).chain(group.members.iter().copied()).collect();
    let is_fault_free = model.is_fault_free_for(RECOVERY_TIME, &clients);
    let mut writers = config.producers.iter().filter(|producer| *producer.topic == *log.id.partition.topic);
    let is_prompt =
        writers.all(|writer| writer.transactional_id.is_none() && writer.limits.timestamps_behind.is_zero());
    if !is_fault_free
        || !is_prompt
        || log.compacted.end > 0
        || config.has_quotas()
        || !group.max_processing_time.is_zero()
    {
        return None;
    }
    let date = |ago: Duration| now.as_unix_ms() - ago.as_millis() as i64;
    let is_young = |batch: &&AppendedBatch| (date(age)..date(MAX_LOOKUP_TIME)).contains(&batch.max_timestamp);
    let committed = batches(log)
        .filter(|batch| batch.base >= log.start && log.committed.has_hash_at(batch.end(), batch.hash));
    committed.filter(is_young).map(AppendedBatch::end).min()
}
