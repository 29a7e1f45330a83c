//! How far `auto.offset.reset` can move a group.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::Duration;
use plan::HostId;
use plan::history::{HistoryEvent, PositionReason};
use plan::trace::EventData;
use state::{AppendedBatch, ContributingEvent, GroupPartition, GroupSpec, LogModel, Model};

use crate::anomaly::Subject;
use crate::causes::client_setting::{ClientSetting, ResetOccasion};
use crate::causes::offsets_reset::{OffsetChange, ResetGroup};
use crate::causes::scopes::{group_reads, input_from};
use crate::causes::state_expired::Expiry;
use crate::causes::{Cause, Context, Detector, Observed, Taint, Taints};

/// The longest that a response or a retried batch is delayed by a fault that has ended.
pub const RECOVERY_TIME: Duration = Duration::from_secs(120);

/// The longest that the two ListOffsets requests of a reset by duration take in a fault-free cluster.
const MAX_LOOKUP_TIME: Duration = Duration::from_secs(2);

/// Returns an offset that ListOffsets cannot have exceeded for this group, if one is known.
pub fn max_reset_offset(group: &GroupSpec, log: &LogModel, model: &Model) -> Option<Offset> {
    // Another branch or a deleted topic of this name may have been the source.
    if !log.forks.is_empty() || model.was_deleted(&log.id.partition) {
        return None;
    }
    let stable = if group.is_read_committed { open_transaction(log, model) } else { None };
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
    if has_marker { None } else { Some(first) }
}

/// Returns the end of the first batch that is younger than `age` and was committed before the lookup began
/// (KIP-1106).
fn first_recent_batch_end(age: Duration, group: &GroupSpec, log: &LogModel, model: &Model) -> Option<Offset> {
    let (config, now) = (model.config(), model.now());
    let clients: Vec<HostId> =
        config.producers.iter().map(|producer| producer.host).chain(group.members.iter().copied()).collect();
    let is_fault_free = model.is_fault_free_for(RECOVERY_TIME, &clients);
    let mut writers = config.producers.iter().filter(|producer| *producer.topic == *log.id.partition.topic);
    let is_prompt =
        writers.all(|writer| writer.transactional_id.is_none() && writer.limits.timestamps_behind.is_zero());
    if !is_fault_free
        || !is_prompt
        || log.compacted.end > 0
        || config.has_quotas()
        || !group.processing.max_time.is_zero()
    {
        return None;
    }
    let date = |ago: Duration| now.as_unix_ms() - ago.as_millis() as i64;
    let is_young = |batch: &&AppendedBatch| (date(age)..date(MAX_LOOKUP_TIME)).contains(&batch.max_timestamp);
    let committed = batches(log)
        .filter(|batch| batch.base >= log.start && log.committed.has_hash_at(batch.end(), batch.hash));
    committed.filter(is_young).map(AppendedBatch::end).min()
}

/// Records what `auto.offset.reset` skips or repeats.
#[derive(Debug, Default)]
pub struct AutoResets {
    /// The trace event at which each member last got a new position in a partition.
    positioned: VecMap<(HostId, TopicPartition), u64>,
}

impl Detector for AutoResets {
    fn observe(&mut self, observed: Observed<'_>, context: &Context, taints: &mut Taints) {
        let Observed { event, model, .. } = observed;
        let (EventData::Client(HistoryEvent::Positioned { partition, offset, reason }), Some(host)) =
            (&event.data, event.host)
        else {
            return;
        };
        let Some((group, log)) = model.config().group_of(host).zip(model.log_of(partition)) else { return };
        let key = (group.into(), partition.clone());
        self.track_rewind(&key.0, partition, (*offset, *reason), observed, taints);
        if matches!(reason, PositionReason::Start | PositionReason::Reset) {
            on_offset_reset(context, &key, log, *offset, *reason, observed, taints);
        }
    }
}

impl AutoResets {
    /// Records that a group may read input again because an injected `OFFSET_OUT_OF_RANGE` has reset its
    /// position.
    fn track_rewind(
        &mut self,
        group: &Arc<str>,
        partition: &TopicPartition,
        (offset, reason): (Offset, PositionReason),
        Observed { event, model, .. }: Observed<'_>,
        taints: &mut Taints,
    ) {
        let Some(host) = event.host else { return };
        let before = self.positioned.insert((host, partition.clone()), event.event);
        let injected = model
            .log_of(partition)
            .and_then(|log| model.client(host).injected_out_of_range(&model.log(log).id));
        if reason == PositionReason::Reset
            && injected > before
            && let Some(scope) = input_from(group, partition, offset, model)
        {
            let what = format!("{} resets {partition} to offset {offset}", model.name(host));
            let cause = Cause::ClientSetting(ClientSetting::Rewound);
            taints.add(Taint::at_event(cause, scope, event, what).once_at(event.event));
        }
    }
}

/// Taints the uncommitted records that a member skips when `auto.offset.reset` moves it to `offset`.
fn on_offset_reset(
    context: &Context,
    key: &GroupPartition,
    log: usize,
    offset: Offset,
    reason: PositionReason,
    observed: Observed<'_>,
    taints: &mut Taints,
) {
    let (Observed { event, model, .. }, (group, partition)) = (observed, key);
    let Some(setting) = model.config().groups[&**group].skipping_reset_policy.clone() else { return };
    let (from, last) = (context.committed(key, model), model.commits(key).last());
    let expiry = last.and_then(|last| {
        taints.at(&Subject::Commits(group.clone(), Some(partition.clone())), last.event as i64)
    });
    let declared = model.config().plan.topic(&partition.topic).map(|topic| topic.partitions as i32);
    let occasion = match expiry.map(|taint| &taint.cause) {
        Some(Cause::StateExpired(Expiry::Offsets { minutes })) => ResetOccasion::Expiry { minutes: *minutes },
        _ if reason == PositionReason::Reset => ResetOccasion::OutOfRange,
        _ if declared.is_some_and(|count| partition.partition >= count) => ResetOccasion::AddedPartition,
        _ => ResetOccasion::NoCommit,
    };
    let is_group_deleted = expiry.is_some_and(|taint| matches!(taint.cause, Cause::OffsetsReset(_)));
    let description = match reason {
        PositionReason::Reset => {
            format!("offset {from} of group {group} is out of range, so it resets to offset {offset}")
        }
        _ => {
            format!("group {group} has no committed offset for {partition}, so it starts at offset {offset}")
        }
    };
    let furthest = max_reset_offset(&model.config().groups[&**group], model.log(log), model)
        .map_or(offset, |end| end.min(offset));
    let deletion =
        if is_group_deleted && reason == PositionReason::Start { model.group_deletion(group) } else { None };
    let cause = match deletion {
        Some(_) => Cause::OffsetsReset(ResetGroup(
            group.clone(),
            OffsetChange::GroupDeleted { reset_policy: Some(setting) },
        )),
        None => Cause::ClientSetting(ClientSetting::OffsetReset { setting, occasion }),
    };
    let own = ContributingEvent {
        partition: matches!(reason, PositionReason::Reset).then(|| partition.clone()),
        ..ContributingEvent::event(event, description)
    };
    let responsible = deletion.map(|request| request.responsible.clone()).into_iter().chain([own]);
    taints.add(
        Taint::new(cause, group_reads(group, log).over(from..furthest), event.event)
            .with_responsible(responsible),
    );
}
