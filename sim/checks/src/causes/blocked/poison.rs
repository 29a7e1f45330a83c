//! Records whose processing always fails, and what each keeps its group from reading.

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{Offset, TopicPartition};
use plan::HostId;
use plan::history::{HistoryEvent, PositionReason};
use plan::trace::{EventData, WorldEvent};
use scenarios::model::OnFailure;
use state::{Model, PoisonSpec};

use crate::anomaly::{ReaderClass, Subject};
use crate::causes::blocked::BlockReason;
use crate::causes::taint::TaintId;
use crate::causes::{Blocking, Cause, Context, Detector, Observed, Taint, Taints};

#[derive(Debug, Default)]
pub struct PoisonRecords {
    /// By group and log, the offset that the group cannot get past and what that blocks.
    blocks: VecMap<(Arc<str>, usize), (Offset, Taint)>,
    /// Where each member has received its poison record. A retry of the producer can write it more than once.
    received: VecSet<(HostId, TopicPartition, Offset)>,
    /// By group and log, the causes of the record at which members have crashed, until the group gets past it.
    crashes: VecMap<(Arc<str>, usize), Vec<TaintId>>,
    /// The members that are about to exit, each with the cause.
    exits: VecMap<HostId, Taint>,
}

impl Detector for PoisonRecords {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, taints: &mut Taints) {
        let Observed { event, model, .. } = observed;
        if matches!(observed.event.data, EventData::Node(_)) {
            return;
        }
        let Some(host) = event.host else { return };
        let Some(group) = model
            .config()
            .groups
            .values()
            .find(|group| !group.poison.is_empty() && group.members.contains(&host))
        else {
            return;
        };
        let planned = group.poison.iter().find(|poison| poison.host == host);
        let key =
            |partition| model.config().group_of(host).map(Arc::<str>::from).zip(model.log_of(partition));
        match &event.data {
            EventData::Client(HistoryEvent::Polled { partition, records, .. }) => {
                let record = planned.and_then(|poison| poison.record);
                let copies = records.iter().filter(|(_, value)| Some(*value) == record);
                self.received.extend(copies.map(|(offset, _)| (host, partition.clone(), *offset)));
            }
            EventData::Client(HistoryEvent::ProcessingFailed { partition, offset, reaction })
                if planned.is_some_and(|poison| {
                    poison.reaction == *reaction && self.is_at(poison, partition, *offset)
                }) =>
            {
                let Some((group, log)) = key(partition) else { return };
                let reads = Subject::Reads(log, ReaderClass::Group(group.clone()));
                let what = format!("{} fails to process offset {offset} of {partition}", model.name(host));
                let cause = Cause::Blocked(BlockReason::PoisonRecord {
                    group: group.clone(),
                    offset: *offset,
                    partition: partition.clone(),
                    reaction: *reaction,
                });
                let taint = Taint::at_event(cause, reads.clone().at(*offset), event, what);
                let blocked = match reaction {
                    OnFailure::Skip => None,
                    OnFailure::Retry => Some(reads.over(*offset..Offset::MAX)),
                    // The partition moves from member to member, and ends each of them.
                    OnFailure::Crash => {
                        self.exits.insert(host, taint.derive(Subject::Client(host).whole()));
                        Some(Subject::Group(group.clone()).whole())
                    }
                };
                if let Some(scope) = blocked {
                    self.blocks.entry((group.clone(), log)).or_insert_with(|| (*offset, taint.derive(scope)));
                } else {
                    self.blocks.remove(&(group.clone(), log));
                }
                let id = taints.add(taint);
                let crashes = self.crashes.entry((group, log)).or_default();
                if *reaction == OnFailure::Crash {
                    crashes.extend(id);
                }
            }
            // Retention, an automatic commit or a member of another version can take the group past the record.
            EventData::Client(
                data @ (HistoryEvent::Positioned { partition, offset: next, .. }
                | HistoryEvent::Processed { partition, offsets: (_, next) }),
            ) => {
                if let HistoryEvent::Positioned { reason: PositionReason::Start, .. } = data {
                    self.on_start_without_offset(key(partition), *next, taints);
                }
                self.blocks
                    .retain(|own, (offset, _)| *next <= *offset || Some(own) != key(partition).as_ref());
            }
            EventData::World(WorldEvent::Stopped { .. }) => {
                if let Some(taint) = self.exits.remove(&host) {
                    taints.add_for_current_event(taint);
                }
            }
            _ => {}
        }
    }

    fn blocks(&self, _: &Taints, _: &Model) -> Vec<Blocking> {
        self.blocks.values().map(|(_, taint)| Blocking::permanent(taint.clone())).collect()
    }
}

impl PoisonRecords {
    /// Withdraws the causes of a record that a member skips because its group has no committed offset:
    /// `auto.offset.reset` has lost it, not the crash.
    fn on_start_without_offset(&mut self, key: Option<(Arc<str>, usize)>, next: Offset, taints: &mut Taints) {
        for id in key.and_then(|key| self.crashes.remove(&key)).unwrap_or_default() {
            let range = &mut taints.get_mut(id).scope.range;
            range.start = range.start.max(next).min(range.end);
        }
    }

    /// Returns whether the plan makes the member fail at this offset.
    fn is_at(&self, poison: &PoisonSpec, partition: &TopicPartition, offset: Offset) -> bool {
        poison.record.is_none() || self.received.contains(&(poison.host, partition.clone(), offset))
    }
}
