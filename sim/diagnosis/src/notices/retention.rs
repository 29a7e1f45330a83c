//! Detects retention and compaction that do less than their settings suggest.

use broker::time::Duration;
use checks::measure::micros;
use reports::model::{Notice, NoticeKind};
use reports::time::seconds;
use state::Model;
use state::commit_times::CommitTimes;

use super::notice;

/// The age from which records in the active segment of a compacted topic are reported. Source: ours.
const LONG_UNCOMPACTED: Duration = Duration::from_secs(120);

/// Returns the notices about one topic. `is_disk_full` is set if a disk has run out of space.
pub(super) fn of_topic(
    topic: &str,
    is_disk_full: bool,
    times: &CommitTimes,
    model: &Model,
) -> impl Iterator<Item = Notice> {
    let size_limit = if is_disk_full { per_partition_limit(topic, model) } else { None };
    [overdue_retention(topic, times, model), overdue_compaction(topic, times, model), size_limit]
        .into_iter()
        .flatten()
}

/// Returns the time since the oldest remaining record of a topic was committed.
fn oldest_age(topic: &str, times: &CommitTimes, model: &Model) -> Option<Duration> {
    let logs = model.logs_of(topic).filter(|log| !log.is_deleted && log.start < log.committed.end());
    let oldest =
        logs.filter_map(|log| times.get(&model.index_of(&log.id)?)?.committed_by(log.start)).min()?;
    Some(model.now() - oldest)
}

/// Returns the notice for a topic whose oldest record has outlived twice its retention and a retention check.
fn overdue_retention(topic: &str, times: &CommitTimes, model: &Model) -> Option<Notice> {
    let config = model.past_topic_configs(topic).last().filter(|config| config.cleanup_policy.deletes)?;
    let retention = Duration::from_millis(config.retention_ms.try_into().ok()?);
    let check = model.config().nodes().next()?.retention_check_interval;
    let age = oldest_age(topic, times, model)?;
    if age <= retention.saturating_mul(2).saturating_add(check) {
        return None;
    }
    let mut detail = "a segment is deleted only when its highest timestamp has expired".to_owned();
    let mut producers = model.config().producers.iter().filter(|producer| producer.topic == topic);
    if config.tiering().is_some() {
        detail += ", and in a tiered topic only after its upload";
    } else if !config.log_append_time
        && producers.any(|producer| producer.limits.timestamps_ahead > retention)
    {
        detail += ", and the producer's timestamps are in the future";
    }
    let time = seconds(micros(age));
    let description =
        format!("{topic} still has records after {time} with retention.ms={}", config.retention_ms);
    Some(Notice { kind: NoticeKind::RetentionOverdue, duration_us: Some(micros(age)), description, detail })
}

/// Returns the notice for a compacted topic that a group reads, and whose first segment has not been rolled by time.
fn overdue_compaction(topic: &str, times: &CommitTimes, model: &Model) -> Option<Notice> {
    let config = model.past_topic_configs(topic).last().filter(|config| config.cleanup_policy.compacts)?;
    let age = oldest_age(topic, times, model).filter(|age| *age >= LONG_UNCOMPACTED)?;
    let rolls_after = config.segment_ms.min(config.max_compaction_lag_ms);
    let is_overdue = model.config().is_read_by_groups(topic)
        && model.config().groups.keys().all(|group| !model.config().streams.contains_key(group))
        && u128::try_from(rolls_after).is_ok_and(|ms| ms > age.as_millis())
        && model.logs_of(topic).all(|log| log.compacted.end == 0);
    if !is_overdue {
        return None;
    }
    let description = format!("nothing in {topic} was compacted in {}", seconds(micros(age)));
    let detail = format!(
        "the cleaner skips the active segment, which is rolled at segment.ms={} or segment.bytes={}",
        config.segment_ms, config.segment_bytes
    );
    Some(notice(NoticeKind::CompactionOverdue, description, detail))
}

/// Returns the notice for a topic whose `retention.bytes` fits on the smallest disk once, but not for each replica.
fn per_partition_limit(topic: &str, model: &Model) -> Option<Notice> {
    let config = model.past_topic_configs(topic).last().filter(|config| config.cleanup_policy.deletes)?;
    let limit = u64::try_from(config.retention_bytes).ok()?;
    let disk = model.config().plan.smallest_disk()?;
    let states =
        || model.logs_of(topic).filter(|log| !log.is_deleted).filter_map(|log| log.partition.as_ref());
    let replicas_on = |node| states().filter(|state| state.replicas.contains(&node)).count() as u64;
    let replicas = model.cluster().nodes().map(|(node, _)| replicas_on(node)).max()?;
    let kept = limit.saturating_mul(replicas);
    if limit >= disk || kept < disk {
        return None;
    }
    let description = format!("retention.bytes={limit} applies to each partition of {topic}");
    let detail =
        format!("the {replicas} replicas on one broker keep at least {kept} bytes, and its disk has {disk}");
    Some(notice(NoticeKind::RetentionPerPartition, description, detail))
}
