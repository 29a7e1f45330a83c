//! Records that a group never processes because an automatic commit has covered them too early.

use std::ops::Range;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use plan::HostId;
use plan::history::{HistoryEvent, PositionReason};
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use scenarios::model::{CommitPoint, OnFailure};
use state::{ContributingEvent, EventView, GroupPartition, Model};

use crate::causes::client_setting::ClientSetting;
use crate::causes::client_setting::library::{LibraryCause, Omission};
use crate::causes::scopes::group_reads;
use crate::causes::{Cause, Context, Detector, Observed, Taint, Taints};

/// Follows the groups whose commits can run ahead of their processing.
#[derive(Debug, Default)]
pub struct EarlyCommits {
    /// The records that each member has polled but not yet processed: log, first offset and end.
    in_progress: VecMap<HostId, Vec<(usize, Offset, Offset)>>,
    /// The polled records that a member last sought back to.
    retried: VecMap<GroupPartition, Range<Offset>>,
}

impl Detector for EarlyCommits {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, taints: &mut Taints) {
        let Observed { event, model, .. } = observed;
        let (Some(host), EventData::Client(_) | EventData::World(_)) = (event.host, &event.data) else {
            return;
        };
        let mut groups = model.config().groups.iter();
        let Some((group, _)) =
            groups.find(|(_, group)| group.commits_early() && group.members.contains(&host))
        else {
            return;
        };
        match &event.data {
            EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End => {
                self.on_member_stopped(host, observed, taints)
            }
            EventData::Client(HistoryEvent::Polled { partition, records, .. }) => {
                if let Some(((first, _), (last, _))) = records.first().zip(records.last())
                    && matches!(model.event_view(event), EventView::Unchanged)
                    && let Some(log) = model.log_of(partition)
                {
                    self.in_progress.entry(host).or_default().push((log, *first, last + 1));
                }
            }
            EventData::Client(HistoryEvent::Processed { partition, offsets }) => {
                self.processed(host, partition, *offsets, model)
            }
            EventData::Client(HistoryEvent::Positioned { partition, offset, reason }) => {
                let Some(log) = model.log_of(partition) else { return };
                let key = (group.as_str().into(), partition.clone());
                if *reason == PositionReason::Committed {
                    self.skip_retried(&key, log, *offset, event, taints);
                    self.skip_in_progress(&key, log, *offset, observed, taints);
                } else if *reason == PositionReason::Sought {
                    self.retried.insert(key, *offset..model.highest_read(group, log));
                }
            }
            _ => {}
        }
    }
}

impl EarlyCommits {
    /// Ends the processing of a poll. If a poison record makes the member exit, the rest stays in progress.
    fn processed(
        &mut self,
        host: HostId,
        partition: &TopicPartition,
        (from, last): (Offset, Offset),
        model: &Model,
    ) {
        let Some(polls) = self.in_progress.get_mut(&host) else { return };
        let poison = || model.config().groups.values().flat_map(|group| &group.poison);
        polls.retain_mut(|(other, first, end)| {
            if (Some(*other), *first) != (model.log_of(partition), from) {
                return true;
            }
            *first = last + 1;
            first < end && poison().any(|poison| poison.host == host && poison.reaction == OnFailure::Crash)
        });
    }

    /// Taints the records that a stopped member was still processing, because automatic commits may have
    /// covered them.
    fn on_member_stopped(
        &mut self,
        host: HostId,
        Observed { event, model, .. }: Observed<'_>,
        taints: &mut Taints,
    ) {
        let Some((polls, group)) = self.in_progress.remove(&host).zip(model.config().group_of(host)) else {
            return;
        };
        let library = model.config().groups[group].library(host);
        let cause: Cause = match library.behaviour().commit_point {
            CommitPoint::BeforeProcessing => LibraryCause(library, Omission::CommitsBeforeProcessing).into(),
            _ => ClientSetting::EarlyCommit.into(),
        };
        for (log, from, to) in polls {
            let partition = &model.log(log).id.partition;
            let own = || {
                ContributingEvent::event(
                    event,
                    format!("{} stops while it processes {partition} from offset {from}", model.name(host)),
                )
            };
            let taint =
                Taint::new(cause.clone(), group_reads(&group.into(), log).over(from..to), event.event);
            taints.add(taint.with_responsible([model.fault_at(host, event.event).unwrap_or_else(own)]));
        }
    }

    /// Records an early offset commit as the reason why a group skips records: a member had sought back to retry
    /// them, but the group continues at the committed `offset`.
    fn skip_retried(
        &mut self,
        key: &GroupPartition,
        log: usize,
        offset: Offset,
        event: &TraceEvent,
        taints: &mut Taints,
    ) {
        let (Some(retried), (group, partition)) = (self.retried.remove(key), key) else { return };
        let what = format!(
            "group {group} continues {partition} at offset {offset} instead of retrying offset {}",
            retried.start
        );
        taints.add(Taint::at_event(
            ClientSetting::EarlyCommit,
            group_reads(group, log).over(retried.start..retried.end.min(offset)),
            event,
            what,
        ));
    }

    /// Taints the records below the committed `offset` that a former owner is still processing when the group
    /// continues there. If their processing fails, no member gets them again.
    fn skip_in_progress(
        &self,
        (group, partition): &GroupPartition,
        log: usize,
        offset: Offset,
        Observed { event, model, .. }: Observed<'_>,
        taints: &mut Taints,
    ) {
        let spec = &model.config().groups[&**group];
        if spec.poison.is_empty() {
            return;
        }
        for host in spec.members.iter().filter(|host| Some(**host) != event.host) {
            let polls = self.in_progress.get(host).into_iter().flatten();
            for (_, from, to) in polls.filter(|(polled, from, _)| *polled == log && *from < offset) {
                let what = format!(
                    "group {group} continues {partition} at offset {offset} while {} still processes offset {from}",
                    model.name(*host)
                );
                taints.add(Taint::at_event(
                    ClientSetting::EarlyCommit,
                    group_reads(group, log).over(*from..offset.min(*to)),
                    event,
                    what,
                ));
            }
        }
    }
}
