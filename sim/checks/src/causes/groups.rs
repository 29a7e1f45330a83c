//! Why a consumer group skips records or processes them again.

use std::ops::Range;
use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::HostId;
use plan::history::{HistoryEvent, PositionReason, StaleAssignments};
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use scenarios::model::OnFailure;
use state::{
    ContributingEvent, EventView, GroupPartition, LogModel, Model, OffsetExpiryTracker, TopicDeletion,
};

use super::cause::{
    BlockReason, Carryover, Cause, ClientSetting, DeletionTarget, Expiry, OffsetChange, ResetOccasion,
    StaleRole,
};
use super::{Observed, Taint, Taints, resets};
use crate::anomaly::{Reader, Scope, Subject};

/// The longest that a coordinator takes to learn of a topic's deletion in a fault-free cluster. Source: ours.
const PROPAGATION_TIME: Duration = Duration::from_secs(30);

/// The tracked state of one group member.
#[derive(Debug, Default)]
struct Member {
    /// The records that the member has polled but not yet processed: partition, first offset and end. Tracked
    /// only where commits can run ahead of processing.
    in_progress: Vec<(TopicPartition, Offset, Offset)>,
    /// The member's generation, and the topics that were deleted since it joined that generation.
    generation: (i32, Vec<String>),
    /// The trace event at which the member last got a new position in each partition.
    positioned: VecMap<TopicPartition, u64>,
}

#[derive(Debug, Default)]
pub(super) struct Groups {
    offset_expiry: OffsetExpiryTracker,
    members: VecMap<HostId, Member>,
    /// The operator's request for the last deletion of each topic, and the event of the deletion.
    deleted: VecMap<String, (ContributingEvent, u64)>,
    /// The time of the last deletion of each topic.
    deleted_at: VecMap<String, Instant>,
    /// The clients that had a position in a partition of a deleted topic.
    deleted_topic_readers: VecSet<(HostId, TopicPartition)>,
    /// The partitions that are assigned to a member that cannot read them. An entry is removed when a poll
    /// returns records.
    pub stuck: VecMap<GroupPartition, Taint>,
    /// The polled records that a member last sought back to, if automatic commits may have covered them.
    retried: VecMap<GroupPartition, Range<Offset>>,
    pub static_assignments: StaleAssignments,
}

fn reads(group: &Arc<str>, log: usize) -> Subject {
    Subject::Reads(log, Reader::Group(group.clone()))
}

/// Returns the scope of the input from `offset` on that a group has received so far.
fn input_from(group: &Arc<str>, partition: &TopicPartition, offset: Offset, model: &Model) -> Option<Scope> {
    let log = model.log_of(partition)?;
    Some(Subject::Input(log, group.clone()).over(offset..model.highest_read(group, log)))
}

impl Groups {
    pub(super) fn observe(&mut self, observed: Observed<'_>, taints: &mut Taints) {
        let Observed { event, step, model } = observed;
        step.topic_deletion.iter().for_each(|deletion| self.on_topic_deleted(deletion, event));
        self.track_deleted_topic_readers(observed);
        if !model.config().has_groups() {
            return;
        }
        if let Some(group) = self.offset_expiry.observe(event, model) {
            self.expire(&group, observed, taints);
        }
        let Some(host) = event.host else { return };
        match &event.data {
            EventData::Node(
                data @ (Observation::GroupAssigned { group, .. }
                | Observation::AssignmentStands { group, .. }),
            ) if model.config().groups.get(&**group).is_some_and(|group| group.is_static) => {
                self.static_assignments.observe(data);
            }
            EventData::Node(Observation::OffsetForgotten { group, partition })
                if !self.is_deletion_applied(&partition.topic, model) =>
            {
                let Some((request, _)) = self.deleted.get(&*partition.topic) else { return };
                let scope =
                    Subject::Commits(group.clone(), Some(partition.clone())).over(0..event.event as i64);
                taints.add(Taint::caused_by(
                    Cause::DeletedByRequest(DeletionTarget::Topic(partition.topic.clone())),
                    scope,
                    request.clone(),
                ));
            }
            EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End => {
                self.on_member_stopped(host, observed, taints)
            }
            EventData::Client(data) => self.on_client_event(host, data, observed, taints),
            _ => {}
        }
    }

    /// Records that the readers which had a position in a deleted topic may have continued at it in its
    /// successor (KAFKA-12257).
    pub(super) fn finish(&self, model: &Model, taints: &mut Taints) {
        for (host, partition) in &self.deleted_topic_readers {
            let log = model.log_of(partition).filter(|log| !model.log(*log).is_deleted);
            let Some((log, (request, _))) = log.zip(self.deleted.get(&*partition.topic)) else { continue };
            let reader = model
                .config()
                .group_of(*host)
                .map_or(Reader::Standalone, |group| Reader::Group(group.into()));
            let scope = Subject::Reads(log, reader).over(0..model.deleted_topic_end(partition));
            let cause = Cause::TopicReplaced(partition.topic.clone(), Carryover::Offset);
            taints.add(Taint::caused_by(cause, scope, request.clone()));
        }
    }

    /// Notes the clients that have or get a position in a topic that is deleted.
    fn track_deleted_topic_readers(&mut self, Observed { event, step, model }: Observed<'_>) {
        if let Some(deletion) = &step.topic_deletion {
            for (host, client) in model.clients() {
                let read = client
                    .reads
                    .keys()
                    .map(|log| &model.log(*log).id.partition)
                    .filter(|one| deletion.includes(one));
                self.deleted_topic_readers.extend(read.map(|partition| (host, partition.clone())));
            }
        }
        let (EventData::Client(data), Some(host), false) = (&event.data, event.host, self.deleted.is_empty())
        else {
            return;
        };
        let (partition, offset) = match data {
            HistoryEvent::Positioned { partition, offset, .. } => (partition, *offset),
            HistoryEvent::Polled { partition, .. } => (partition, 0),
            _ => return,
        };
        // ListOffsets names a topic and not its id, so a stale broker can return an offset of the deleted
        // one.
        let is_of_old = |log: &LogModel| log.is_deleted || offset > log.max_high_watermark;
        if model.log_of(partition).is_some_and(|log| is_of_old(model.log(log)))
            || !matches!(model.event_view(event), EventView::Unchanged)
        {
            self.deleted_topic_readers.insert((host, partition.clone()));
        }
    }

    /// Returns whether every coordinator must already have applied the last deletion of a topic.
    fn is_deletion_applied(&self, topic: &str, model: &Model) -> bool {
        let age = self.deleted_at.get(topic).map(|at| model.now() - *at);
        age.is_some_and(|age| {
            age > PROPAGATION_TIME && model.is_fault_free_for(age + resets::RECOVERY_TIME, &[])
        })
    }

    fn on_topic_deleted(&mut self, deletion: &TopicDeletion, event: &TraceEvent) {
        self.deleted
            .extend(deletion.request.clone().map(|request| (deletion.topic.clone(), (request, event.event))));
        self.deleted_at.insert(deletion.topic.clone(), event.at);
        self.static_assignments.on_topic_deleted(&deletion.topic);
        self.stuck.retain(|(_, partition), _| !deletion.includes(partition));
        for member in self.members.values_mut() {
            member.generation.1.push(deletion.topic.clone());
            member.in_progress.retain(|(partition, ..)| !deletion.includes(partition));
        }
    }

    fn on_client_event(
        &mut self,
        host: HostId,
        data: &HistoryEvent,
        observed: Observed<'_>,
        taints: &mut Taints,
    ) {
        let Observed { event, model, .. } = observed;
        let group = || model.config().group_of(host).map(Arc::<str>::from);
        match data {
            HistoryEvent::Polled { partition, records } => {
                let Some(((first, _), (last, _))) = records.first().zip(records.last()) else { return };
                self.polled(host, (partition.clone(), *first, last + 1), observed, taints);
            }
            HistoryEvent::Processed { partition, offsets } => {
                self.processed(host, partition, *offsets, model)
            }
            HistoryEvent::Positioned { partition, offset, reason } => {
                group().into_iter().for_each(|group| {
                    self.track_rewind(&group, partition, (*offset, *reason), observed, taints);
                    self.on_position_change((group, partition.clone()), *offset, *reason, observed, taints)
                });
            }
            HistoryEvent::LeftPaused { partition } => {
                let Some((group, log)) = group().zip(model.log_of(partition)) else { return };
                let observed = ContributingEvent::event(
                    event,
                    format!(
                        "{} is assigned {partition} again, but the partition is still paused",
                        model.name(host)
                    ),
                );
                let scope = reads(&group, log)
                    .over(self.committed(&(group.clone(), partition.clone()), model)..Offset::MAX);
                self.stuck.insert(
                    (group, partition.clone()),
                    Taint::caused_by(Cause::Blocked(BlockReason::LeftPaused), scope, observed),
                );
            }
            HistoryEvent::GroupAssigned { generation, .. } => {
                let member = self.members.entry(host).or_default();
                if member.generation.0 != *generation {
                    member.generation = (*generation, Vec::new());
                }
            }
            HistoryEvent::OffsetsFetched { group, by, sent_at: requested_at, offsets } => {
                on_offset_fetch(group, (*by, *requested_at), offsets, observed, taints)
            }
            _ => {}
        }
    }

    fn polled(
        &mut self,
        host: HostId,
        polled: (TopicPartition, Offset, Offset),
        observed: Observed<'_>,
        taints: &mut Taints,
    ) {
        let model = observed.model;
        let Some((name, spec)) =
            model.config().groups.iter().find(|(_, group)| group.members.contains(&host))
        else {
            return;
        };
        let (partition, first, end) = &polled;
        if !self.stuck.is_empty() {
            self.stuck.remove(&(name.as_str().into(), partition.clone()));
        }
        let commits_early = spec.commits_early();
        if self.deleted.is_empty() && !commits_early
            || !matches!(model.event_view(observed.event), EventView::Unchanged)
        {
            return;
        }
        let member = self.members.entry(host).or_default();
        // Under KIP-848 the coordinator assigns the new topic, which has another id, while this member still
        // reads it by name.
        let is_shared =
            spec.feature.is_some() && member.generation.1.iter().any(|topic| **topic == *partition.topic);
        if let Some(((request, _), log)) =
            self.deleted.get(&*partition.topic).filter(|_| is_shared).zip(model.log_of(partition))
        {
            let scope = Subject::Input(log, name.as_str().into()).over(*first..*end);
            taints.add(Taint::caused_by(
                Cause::TopicReplaced(partition.topic.clone(), Carryover::Assignment),
                scope,
                request.clone(),
            ));
        }
        if commits_early {
            member.in_progress.push(polled);
        }
    }

    /// Ends the processing of a poll. If a poison record makes the member exit, the rest stays in progress.
    fn processed(
        &mut self,
        host: HostId,
        partition: &TopicPartition,
        (from, last): (Offset, Offset),
        model: &Model,
    ) {
        let Some(member) = self.members.get_mut(&host) else { return };
        let poison = || model.config().groups.values().flat_map(|group| &group.poison);
        member.in_progress.retain_mut(|(other, first, end)| {
            if (&*other, *first) != (partition, from) {
                return true;
            }
            *first = last + 1;
            first < end && poison().any(|one| one.host == host && one.reaction == OnFailure::Crash)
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
        let Some((member, group)) = self.members.remove(&host).zip(model.config().group_of(host)) else {
            return;
        };
        for (partition, from, to) in member.in_progress {
            let Some(log) = model.log_of(&partition) else { continue };
            let own = || {
                ContributingEvent::event(
                    event,
                    format!("{} stops while it processes {partition} from offset {from}", model.name(host)),
                )
            };
            let taint = Taint::new(
                Cause::ClientSetting(ClientSetting::EarlyCommit),
                reads(&group.into(), log).over(from..to),
                event.event,
            );
            taints.add(taint.with_responsible([model.fault_at(host, event.event).unwrap_or_else(own)]));
        }
    }

    /// Returns a group's last acknowledged commit for a partition of the topic that has this name now.
    fn committed(&self, key: &GroupPartition, model: &Model) -> Offset {
        let created = self.deleted.get(&*key.1.topic).map_or(0, |(_, event)| *event);
        let last = model.commits(key).iter().rev().find(|commit| commit.acked_at.is_some());
        last.filter(|commit| commit.event > created).map_or(0, |commit| commit.offset)
    }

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
        let before = self.members.entry(host).or_default().positioned.insert(partition.clone(), event.event);
        let injected = model.client(host).injected.get("OFFSET_OUT_OF_RANGE").map(|(event, _)| *event);
        if reason == PositionReason::Reset
            && injected > before
            && let Some(scope) = input_from(group, partition, offset, model)
        {
            let what = format!("{} resets {partition} to offset {offset}", model.name(host));
            let cause = Cause::ClientSetting(ClientSetting::Rewound);
            taints.add(Taint::caused_by(cause, scope, ContributingEvent::event(event, what)));
        }
    }

    fn on_position_change(
        &mut self,
        key: GroupPartition,
        offset: Offset,
        reason: PositionReason,
        observed: Observed<'_>,
        taints: &mut Taints,
    ) {
        let (Observed { event, model, .. }, (group, partition)) = (observed, &key);
        let Some((log, host)) = model.log_of(partition).zip(event.host) else { return };
        let replaced = |carryover| Cause::TopicReplaced(partition.topic.clone(), carryover);
        if let Some((request, _)) = self
            .deleted
            .get(&*partition.topic)
            .filter(|_| matches!(model.event_view(event), EventView::DeletedTopic))
        {
            let description = format!(
                "{} treats the re-created {partition} as the deleted one and rewinds to offset {offset}",
                model.name(host)
            );
            let reprocessed = input_from(group, partition, offset, model)
                .map(|scope| Taint::new(replaced(Carryover::Offset), scope, event.event));
            reprocessed.into_iter().for_each(|taint| {
                _ = taints.add(taint.with_responsible([
                    request.clone(),
                    ContributingEvent::event(event, description.clone()),
                ]))
            });
        }
        match reason {
            PositionReason::Start | PositionReason::Reset => {
                self.on_offset_reset(&key, log, offset, reason, observed, taints)
            }
            // The member treats every leader as stale until the new topic reaches that epoch
            // (`Metadata.updateLastSeenEpochIfNewer`).
            PositionReason::Committed if model.is_below_deleted_topic_epoch(partition) => {
                let description = format!(
                    "{} starts at offset {offset}, which was committed with a leader epoch of the deleted topic",
                    model.name(host)
                );
                let taint = Taint::caused_by(
                    replaced(Carryover::LeaderEpoch),
                    reads(group, log).whole(),
                    ContributingEvent::event(event, description),
                );
                self.stuck.insert(key, taint);
            }
            PositionReason::Committed => {
                self.skip_retried(&key, log, offset, event, taints);
                self.skip_in_progress(&key, log, offset, observed, taints);
            }
            PositionReason::Sought if model.config().groups[&**group].commits_early() => {
                self.retried.insert(key.clone(), offset..model.highest_read(group, log));
            }
            _ => {}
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
        taints.add(Taint::caused_by(
            Cause::ClientSetting(ClientSetting::EarlyCommit),
            reads(group, log).over(retried.start..retried.end.min(offset)),
            ContributingEvent::event(event, what),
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
            let polls = self.members.get(host).into_iter().flat_map(|member| &member.in_progress);
            for (_, from, to) in polls.filter(|(polled, from, _)| polled == partition && *from < offset) {
                let what = format!(
                    "group {group} continues {partition} at offset {offset} while {} still processes offset {from}",
                    model.name(*host)
                );
                taints.add(Taint::caused_by(
                    Cause::ClientSetting(ClientSetting::EarlyCommit),
                    reads(group, log).over(*from..offset.min(*to)),
                    ContributingEvent::event(event, what),
                ));
            }
        }
    }

    /// Taints the uncommitted records that a member skips when `auto.offset.reset` moves it to `offset`.
    fn on_offset_reset(
        &self,
        key: &GroupPartition,
        log: usize,
        offset: Offset,
        reason: PositionReason,
        observed: Observed<'_>,
        taints: &mut Taints,
    ) {
        let (Observed { event, model, .. }, (group, partition)) = (observed, key);
        let Some(setting) = model.config().groups[&**group].skipping_reset_policy.clone() else { return };
        let (from, last) = (self.committed(key, model), model.commits(key).last());
        let expiry = last.and_then(|last| {
            taints.at(&Subject::Commits(group.clone(), Some(partition.clone())), last.event as i64)
        });
        let declared = model.config().topics.get(&*partition.topic).map(|topic| topic.partitions as i32);
        let occasion = match expiry.map(|taint| &taint.cause) {
            Some(Cause::StateExpired(Expiry::Offsets { minutes })) => {
                ResetOccasion::Expiry { minutes: *minutes }
            }
            _ if reason == PositionReason::Reset => ResetOccasion::OutOfRange,
            _ if declared.is_some_and(|count| partition.partition >= count) => ResetOccasion::AddedPartition,
            _ => ResetOccasion::NoCommit,
        };
        let is_group_deleted = expiry.is_some_and(|taint| matches!(taint.cause, Cause::OffsetsReset(..)));
        let description = match reason {
            PositionReason::Reset => {
                format!("offset {from} of group {group} is out of range, so it resets to offset {offset}")
            }
            _ => format!(
                "group {group} has no committed offset for {partition}, so it starts at offset {offset}"
            ),
        };
        let furthest = resets::max_reset_offset(&model.config().groups[&**group], model.log(log), model)
            .map_or(offset, |end| end.min(offset));
        let deletion =
            model.group_deletion(group).filter(|_| is_group_deleted && reason == PositionReason::Start);
        let cause = match deletion {
            Some(_) => {
                Cause::OffsetsReset(group.clone(), OffsetChange::GroupDeleted { reset_policy: Some(setting) })
            }
            None => Cause::ClientSetting(ClientSetting::OffsetReset { setting, occasion }),
        };
        let own = ContributingEvent {
            partition: matches!(reason, PositionReason::Reset).then(|| partition.clone()),
            ..ContributingEvent::event(event, description)
        };
        let responsible = deletion.map(|request| request.responsible.clone()).into_iter().chain([own]);
        taints.add(
            Taint::new(cause, reads(group, log).over(from..furthest), event.event)
                .with_responsible(responsible),
        );
    }

    /// Records that a group's offsets may have expired, when it becomes active again after
    /// `offsets.retention.minutes` without members (KIP-211).
    fn expire(&self, group: &Arc<str>, Observed { event, model, .. }: Observed<'_>, taints: &mut Taints) {
        let cause =
            Cause::StateExpired(Expiry::Offsets { minutes: model.config().offsets_retention.as_secs() / 60 });
        let rejoin = ContributingEvent::event(
            event,
            format!("group {group} is active again, and its offsets may have expired"),
        );
        let earlier = 0..event.event as i64;
        let expired =
            Taint::caused_by(cause, Subject::Membership(group.clone()).over(earlier.clone()), rejoin);
        for (key, _) in
            model.commits_of(group).filter(|(key, _)| !self.offset_expiry.is_within_retention(key, model))
        {
            let commits = Subject::Commits(group.clone(), Some(key.1.clone())).over(earlier.clone());
            let scopes = input_from(group, &key.1, 0, model).into_iter().chain([commits]);
            scopes.for_each(|scope| _ = taints.add(expired.derive(scope)));
        }
        taints.add(expired);
    }
}

/// Taints an OffsetFetch response that may have stale offsets: the broker has been replaced as the group
/// coordinator, or had not yet committed what its predecessor wrote (`CoordinatorLoaderImpl`;
/// `findings/deposed-coordinator-doubles.sh`).
fn on_offset_fetch(
    group: &Arc<str>,
    (by, requested_at): (NodeId, Instant),
    offsets: &[(TopicPartition, Option<Offset>)],
    observed: Observed<'_>,
    taints: &mut Taints,
) {
    let Observed { event, model, .. } = observed;
    let (Some(client), Some(broker)) = (event.host, model.host_of(by)) else { return };
    let caught_up_at = model.offsets_log(group).and_then(|log| model.log(log).caught_up_at);
    if caught_up_at.is_some_and(|at| at <= requested_at) && model.is_coordinator(broker, group) {
        return;
    }
    let response =
        ContributingEvent::event(event, format!("{} returns stale offsets of {group}", model.name(broker)));
    let stale = Taint::new(
        Cause::StaleAuthority(StaleRole::Coordinator),
        Subject::Response(client).whole(),
        event.event,
    )
    .with_responsible(model.fault_at(broker, event.event).into_iter().chain([response]));
    for (partition, offset) in offsets {
        let offset = offset.unwrap_or(0);
        let is_old =
            model.commits(&(group.clone(), partition.clone())).iter().any(|commit| commit.offset > offset);
        let reprocessed = input_from(group, partition, offset, model).filter(|_| is_old);
        reprocessed.into_iter().for_each(|scope| _ = taints.add(stale.derive(scope)));
    }
    taints.add_for_current_event(stale);
}
