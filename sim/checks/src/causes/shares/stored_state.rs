//! What follows when the stored state of a share-partition is missing, lost or stale, or refers to other records.

use std::ops::Range;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::share::ShareChange;
use plan::HostId;
use plan::trace::describe_share;
use state::{ContributingEvent, Model, ShareKey, SharePartition, batch_offsets};

use super::reads;
use crate::anomaly::Subject;
use crate::causes::shares::ShareCause;
use crate::causes::taint::Consequence;
use crate::causes::{Cause, Observed, Taint, Taints};

/// The writes of one share-partition.
#[derive(Debug, Default)]
struct Writes {
    /// The event at which each write began, and an offset of the state topic that is at least that of its record.
    all: Vec<(u64, Offset)>,
    /// The state epoch and the event of the last initialization.
    initialized: Option<(i32, u64)>,
    /// The event at which the first successful write with a start offset began.
    first_with_start: Option<u64>,
    /// The highest offset that `share.auto.offset.reset` has chosen before any start offset was stored.
    reset_to: Option<Offset>,
    /// The brokers whose loads began before a fork of the partition, with its offset and its cause.
    stale_loads: VecMap<HostId, (Offset, Taint)>,
}

#[derive(Debug, Default)]
pub(super) struct StoredState {
    partitions: VecMap<ShareKey, Writes>,
    /// The event at which the first member of each group started.
    started: VecMap<Arc<str>, u64>,
    /// The high watermark of a group's partition of `__consumer_offsets` when a member first joined (`None`), and when one
    /// was first assigned each log. The records that create the group, and that mark the log as initialized, are below it.
    recorded_below: VecMap<(Arc<str>, Option<usize>), Offset>,
}

fn subject((group, log): &ShareKey) -> Subject {
    Subject::ShareState(*log, group.clone())
}

fn events(range: Range<u64>) -> Range<i64> {
    range.start as i64..range.end as i64
}

fn step(observed: Observed<'_>) -> ContributingEvent {
    let description = match &observed.event.data {
        plan::trace::EventData::Node(broker::trace::Observation::Share(event)) => describe_share(event),
        _ => String::new(),
    };
    ContributingEvent::event(observed.event, description)
}

impl StoredState {
    /// Derives what a discarded branch means for the share-partitions that read its log, or are stored in it.
    pub fn on_fork(
        &mut self,
        branch: Taint,
        Observed { event, step, model }: Observed<'_>,
        taints: &mut Taints,
    ) {
        let Some((log, from)) = step.log.zip(step.fork.as_ref().map(|fork| fork.offsets.start)) else {
            return;
        };
        for (key, partition) in model.shares().partitions.iter() {
            let writes = self.partitions.entry(key.clone()).or_default();
            if key.1 == log {
                let reused =
                    branch.derive_as(Consequence::ReusedOffsets, reads(key).over(from..partition.max_start));
                let completed = partition.completed.overlaps(from, Offset::MAX);
                for (from, to) in completed {
                    taints.add(reused.derive(reads(key).over(from..to)));
                }
                for host in partition.loads.keys() {
                    let earlier = writes.stale_loads.get(host).map_or(from, |(earlier, _)| *earlier);
                    writes.stale_loads.insert(*host, (from.min(earlier), reused.clone()));
                }
                taints.add(reused);
            } else if model.share_state_log(key) == Some(log) {
                let lost = writes.all.iter().filter(|(_, offset)| *offset >= from).map(|(began, _)| *began);
                if let Some(first) = lost.chain(partition.pending.values().map(|pending| pending.event)).min()
                {
                    let scope = subject(key).over(events(first..event.event));
                    taints.add(branch.derive_as(Consequence::ShareState, scope));
                }
            }
        }
    }

    /// Processes an event of a share-partition.
    pub fn observe(
        &mut self,
        (key, partition): (&ShareKey, &SharePartition),
        (broker, change): (HostId, &ShareChange),
        observed @ Observed { event, model, .. }: Observed<'_>,
        taints: &mut Taints,
    ) {
        let lost_record = match change {
            ShareChange::Initialized { .. } => self.lost_record(&key.0, Some(key.1), model, taints).cloned(),
            _ => None,
        };
        let writes = self.partitions.get_or_insert_with(key, Writes::default);
        let committed = || model.share_state_log(key).map_or(0, |log| model.log(log).committed.end());
        match change {
            ShareChange::Initialized { state_epoch, .. } => {
                // Its record is not appended yet.
                writes.all.push((event.event, committed()));
                writes.on_initialized(key, *state_epoch, lost_record, observed, taints);
            }
            ShareChange::Loaded { start_offset, is_reset, .. } => {
                writes.all.push((event.event, committed() - 1));
                writes.stale_loads.remove(&broker);
                if *is_reset {
                    writes.on_reset(key, *start_offset, observed, taints);
                }
            }
            ShareChange::NoStartOffset { end } => writes.on_reset(key, *end, observed, taints),
            ShareChange::Written { .. } => {
                let Some(began) = model.shares().step.stored.as_ref().map(|stored| stored.event) else {
                    return;
                };
                writes.all.push((began, committed() - 1));
                // The write that follows a loss of the start offset stores it again.
                writes.first_with_start.take_if(|first| {
                    taints.at(&subject(key), *first as i64).is_some_and(|lost| lost.opened < began)
                });
                writes.first_with_start.get_or_insert(began);
            }
            ShareChange::Acquired { records, .. } => {
                let epoch = partition.loads.get(&broker).map(|load| load.leader_epoch);
                let known = records.iter().flat_map(|batch| {
                    partition.acknowledgements_of(batch.first_offset..batch.last_offset + 1)
                });
                for (later, _) in known.filter(|(other, _)| Some(other.leader_epoch) > epoch) {
                    let (cause, scope) =
                        (Cause::ShareGroup(ShareCause::StaleLeader), subject(key).at(later.event as i64));
                    taints.add_for_current_event(Taint::caused_by(cause, scope, step(observed)));
                }
            }
            ShareChange::Changed { records, .. } => {
                let Some((from, reused)) = writes.stale_loads.get(&broker) else { return };
                let completed = records
                    .iter()
                    .filter(|(_, batch)| batch.state > broker::wire::share::RecordState::Acquired);
                for offsets in completed.map(|(_, batch)| batch_offsets(batch)) {
                    taints.add(reused.derive(reads(key).over(offsets.start.max(*from)..offsets.end)));
                }
            }
            _ => {}
        }
    }

    /// Notes the start of a process that may be a member.
    pub fn on_started(&mut self, host: HostId, Observed { event, model, .. }: Observed<'_>) {
        if let Some((group, _)) = model.config().share_group_of(host) {
            self.started.entry(group.clone()).or_insert(event.event);
        }
    }

    /// Notes a member's assignment, which its coordinator sends once the records behind it are committed.
    pub fn on_assigned(&mut self, member: HostId, partitions: &[TopicPartition], model: &Model) {
        let Some((group, _)) = model.config().share_group_of(member) else { return };
        let Some(end) = model.offsets_log(group).map(|log| model.log(log).max_high_watermark) else { return };
        for log in partitions.iter().map(|partition| model.log_of(partition)).chain([None]) {
            self.recorded_below.entry((group.clone(), log)).or_insert(end);
        }
    }

    /// Returns the cause if `__consumer_offsets` has lost the record that creates a group, or that marks `log` as initialized.
    pub fn lost_record<'a>(
        &self,
        group: &Arc<str>,
        log: Option<usize>,
        model: &Model,
        taints: &'a Taints,
    ) -> Option<&'a Taint> {
        let started = self.started.get(group).copied().unwrap_or(0);
        let end = self.recorded_below.get(&(group.clone(), log)).copied().unwrap_or(Offset::MAX);
        let mut losses = taints.of(&Subject::Branch(model.offsets_log(group)?));
        losses.rfind(|loss| loss.opened > started && loss.scope.range.start < end)
    }

    /// Returns the cause if the initialization of a share-partition was lost. Kafka does not repeat it, so every load fails.
    pub fn lost_initialization<'a>(&self, key: &ShareKey, taints: &'a Taints) -> Option<&'a Taint> {
        taints.at(&subject(key), self.partitions.get(key)?.initialized?.1 as i64)
    }
}

impl Writes {
    /// Records why the state is replaced, if it is: the request was sent twice, or the group coordinator has lost its record.
    fn on_initialized(
        &mut self,
        key: &ShareKey,
        state_epoch: i32,
        lost_record: Option<Taint>,
        observed: Observed<'_>,
        taints: &mut Taints,
    ) {
        let now = observed.event.event;
        let Some((earlier_epoch, _)) = self.initialized.replace((state_epoch, now)) else { return };
        let scope = subject(key).over(events(0..now));
        let lost_group = lost_record.map(|lost| lost.derive_as(Consequence::ShareState, scope.clone()));
        let repeated = if earlier_epoch == state_epoch {
            Some(Taint::caused_by(ShareCause::Reinitialized, scope, step(observed)))
        } else {
            None
        };
        if let Some(taint) = lost_group.or(repeated) {
            taints.add(taint);
        }
    }

    /// Records what `share.auto.offset.reset` skips, if no start offset was stored or all that were are lost.
    fn on_reset(&mut self, key: &ShareKey, start: Offset, observed: Observed<'_>, taints: &mut Taints) {
        let model = observed.model;
        let Some(policy) = model.config().share_groups.get(&key.0).map(|group| group.reset_policy()) else {
            return;
        };
        // An added partition has the start offset 0 from its initialization on (KAFKA-20742).
        if policy == "earliest" || model.is_added_share_partition(key) {
            return;
        }
        let start = start.min(model.log(key.1).max_high_watermark);
        let reset =
            |is_first| Cause::ShareGroup(ShareCause::StartReset { policy: policy.to_owned(), is_first });
        let taint = match self.first_with_start {
            None => {
                let (is_first, from) = (self.reset_to.is_none(), self.reset_to.unwrap_or(0));
                self.reset_to = Some(from.max(start));
                if from < start {
                    Some(Taint::caused_by(reset(is_first), reads(key).over(from..start), step(observed)))
                } else {
                    None
                }
            }
            Some(began) => taints.at(&subject(key), began as i64).map(|lost| {
                let cause = match lost.cause {
                    Cause::CommittedSuffixLost(_) => lost.cause.clone(),
                    _ => reset(false),
                };
                Taint { cause, ..lost.derive(reads(key).over(0..start)) }
            }),
        };
        if let Some(taint) = taint {
            taints.add(taint);
        }
    }
}
