//! Why a consumer group skips records or processes them again.

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::time::Instant;
use broker::trace::Observation;
use engine::history::{HistoryEvent, PositionReason, Standing};
use engine::plan::HostId;
use engine::trace::{Fact, StopKind, WorldFact};

use super::cause::{Authority, Block, Carryover, Cause, ClientSetting, Expiry, Request};
use super::{Observed, Taint, Taints, resets};
use crate::anomaly::{Reader, Scope, Subject};
use crate::model::{Absence, EventView, GroupPartition, LogModel, Model, Responsible, TopicDeletion};

/// The tracked state of one group member.
#[derive(Debug, Default)]
struct Member {
    /// The records that the member has polled but not yet processed: partition, first offset and end. Tracked
    /// only where commits can run ahead of processing.
    at_work: Vec<(TopicPartition, Offset, Offset)>,
    /// The member's generation, and the topics that were deleted since it joined that generation.
    generation: (i32, Vec<String>),
}

#[derive(Debug, Default)]
pub(super) struct Groups {
    absence: Absence,
    members: VecMap<HostId, Member>,
    /// The operator's request for the last deletion of each topic, and the event of the deletion.
    deleted: VecMap<String, (Responsible, u64)>,
    /// The clients that had a position in a partition of a deleted topic.
    of_deleted: VecSet<(HostId, TopicPartition)>,
    /// The partitions that are assigned to a member that cannot read them. An entry is removed when a poll
    /// returns records.
    pub stuck: VecMap<GroupPartition, Taint>,
    pub standing: Standing,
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
    pub(super) fn observe(&mut self, seen: Observed<'_>, taints: &mut Taints) {
        let Observed { event, step, model } = seen;
        step.topic_gone.iter().for_each(|gone| self.topic_gone(gone, event.event));
        self.note_deleted(seen);
        if !model.config().has_groups() {
            return;
        }
        if let Some(group) = self.absence.observe(event, model) {
            self.expire(&group, seen, taints);
        }
        let Some(host) = event.host else { return };
        match &event.fact {
            Fact::Node(
                fact @ (Observation::GroupAssigned { group, .. }
                | Observation::AssignmentStands { group, .. }),
            ) if model.config().groups.get(&**group).is_some_and(|group| group.is_static) => {
                self.standing.observe(fact);
            }
            Fact::Node(Observation::OffsetForgotten { group, partition }) => {
                let Some((request, _)) = self.deleted.get(&*partition.topic) else { return };
                let scope =
                    Subject::Commits(group.clone(), Some(partition.clone())).over(0..event.event as i64);
                taints.add(Taint::caused_by(
                    Cause::DeletedByRequest(Request::Topic(partition.topic.clone())),
                    scope,
                    request.clone(),
                ));
            }
            Fact::World(WorldFact::Stopped { kind }) if *kind != StopKind::End => {
                self.stopped(host, seen, taints)
            }
            Fact::Client(fact) => self.client(host, fact, seen, taints),
            _ => {}
        }
    }

    /// Records that the readers which had a position in a deleted topic may have continued at it in its successor (KAFKA-12257).
    pub(super) fn finish(&self, model: &Model, taints: &mut Taints) {
        for (host, partition) in &self.of_deleted {
            let log = model.log_of(partition).filter(|log| !model.log(*log).is_deleted);
            let Some((log, (request, _))) = log.zip(self.deleted.get(&*partition.topic)) else { continue };
            let reader = model
                .config()
                .group_of(*host)
                .map_or(Reader::Standalone, |group| Reader::Group(group.into()));
            let scope = Subject::Reads(log, reader).over(0..model.end_of_old(partition));
            let cause = Cause::TopicReplaced(partition.topic.clone(), Carryover::Offset);
            taints.add(Taint::caused_by(cause, scope, request.clone()));
        }
    }

    /// Notes the clients that have or get a position in a topic that is deleted.
    fn note_deleted(&mut self, Observed { event, step, model }: Observed<'_>) {
        if let Some(gone) = &step.topic_gone {
            for (host, client) in model.clients() {
                let read =
                    client.reads.keys().map(|log| &model.log(*log).id.partition).filter(|one| gone.had(one));
                self.of_deleted.extend(read.map(|partition| (host, partition.clone())));
            }
        }
        let (Fact::Client(fact), Some(host), false) = (&event.fact, event.host, self.deleted.is_empty())
        else {
            return;
        };
        let (partition, offset) = match fact {
            HistoryEvent::Positioned { partition, offset, .. } => (partition, *offset),
            HistoryEvent::Polled { partition, .. } => (partition, 0),
            _ => return,
        };
        // ListOffsets names a topic and not its id, so a stale broker can return an offset of the deleted one.
        let is_of_old = |log: &LogModel| log.is_deleted || offset > log.stated;
        if model.log_of(partition).is_some_and(|log| is_of_old(model.log(log)))
            || !matches!(model.told(event), EventView::AsIs)
        {
            self.of_deleted.insert((host, partition.clone()));
        }
    }

    fn topic_gone(&mut self, gone: &TopicDeletion, event: u64) {
        self.deleted.extend(gone.request.clone().map(|request| (gone.topic.clone(), (request, event))));
        self.standing.topic_gone(&gone.topic);
        self.stuck.retain(|(_, partition), _| !gone.had(partition));
        for member in self.members.values_mut() {
            member.generation.1.push(gone.topic.clone());
            member.at_work.retain(|(partition, ..)| !gone.had(partition));
        }
    }

    fn client(&mut self, host: HostId, fact: &HistoryEvent, seen: Observed<'_>, taints: &mut Taints) {
        let Observed { event, model, .. } = seen;
        let group = || model.config().group_of(host).map(Arc::<str>::from);
        match fact {
            HistoryEvent::Polled { partition, records } => {
                let Some(((first, _), (last, _))) = records.first().zip(records.last()) else { return };
                self.polled(host, (partition.clone(), *first, last + 1), seen, taints);
            }
            HistoryEvent::Processed { partition, offsets: (from, _) } => {
                let at_work = self.members.get_mut(&host).map(|member| &mut member.at_work);
                at_work
                    .into_iter()
                    .for_each(|all| all.retain(|(other, first, _)| (other, first) != (partition, from)));
            }
            HistoryEvent::Positioned { partition, offset, reason } => {
                group().into_iter().for_each(|group| {
                    self.positioned((group, partition.clone()), *offset, *reason, seen, taints)
                });
            }
            HistoryEvent::LeftPaused { partition } => {
                let Some((group, log)) = group().zip(model.log_of(partition)) else { return };
                let seen = Responsible::event(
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
                    Taint::caused_by(Cause::Blocked(Block::LeftPaused), scope, seen),
                );
            }
            HistoryEvent::GroupAssigned { generation, .. } => {
                let member = self.members.entry(host).or_default();
                if member.generation.0 != *generation {
                    member.generation = (*generation, Vec::new());
                }
            }
            HistoryEvent::OffsetsFetched { group, by, asked_at, offsets } => {
                fetched(group, (*by, *asked_at), offsets, seen, taints)
            }
            _ => {}
        }
    }

    fn polled(
        &mut self,
        host: HostId,
        polled: (TopicPartition, Offset, Offset),
        seen: Observed<'_>,
        taints: &mut Taints,
    ) {
        let model = seen.model;
        let Some((name, facts)) =
            model.config().groups.iter().find(|(_, group)| group.members.contains(&host))
        else {
            return;
        };
        let (partition, first, end) = &polled;
        if !self.stuck.is_empty() {
            self.stuck.remove(&(name.as_str().into(), partition.clone()));
        }
        let commits_early = facts.takes_time && facts.works_in_background && facts.auto_commits;
        if self.deleted.is_empty() && !commits_early || !matches!(model.told(seen.event), EventView::AsIs) {
            return;
        }
        let member = self.members.entry(host).or_default();
        // Under KIP-848 the coordinator assigns the new topic, which has another id, while this member still reads it by name.
        let is_shared =
            facts.feature.is_some() && member.generation.1.iter().any(|topic| **topic == *partition.topic);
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
            member.at_work.push(polled);
        }
    }

    /// Handles a member that has stopped. Automatic commits may have covered the records that it was still
    /// processing.
    fn stopped(&mut self, host: HostId, Observed { event, model, .. }: Observed<'_>, taints: &mut Taints) {
        let Some((member, group)) = self.members.remove(&host).zip(model.config().group_of(host)) else {
            return;
        };
        for (partition, from, to) in member.at_work {
            let Some(log) = model.log_of(&partition) else { continue };
            let own = || {
                Responsible::event(
                    event,
                    format!("{} stops while it processes {partition} from {from}", model.name(host)),
                )
            };
            let taint = Taint::new(
                Cause::ClientSetting(ClientSetting::EarlyCommit),
                reads(&group.into(), log).over(from..to),
                event.event,
            );
            taints.add(taint.because([model.fault_at(host, event.event).unwrap_or_else(own)]));
        }
    }

    /// Returns a group's last acknowledged commit for a partition of the topic that has this name now.
    fn committed(&self, key: &GroupPartition, model: &Model) -> Offset {
        let created = self.deleted.get(&*key.1.topic).map_or(0, |(_, event)| *event);
        let last = model.commits(key).iter().rev().find(|commit| commit.acked_at.is_some());
        last.filter(|commit| commit.event > created).map_or(0, |commit| commit.offset)
    }

    fn positioned(
        &mut self,
        key: GroupPartition,
        offset: Offset,
        reason: PositionReason,
        seen: Observed<'_>,
        taints: &mut Taints,
    ) {
        let (Observed { event, model, .. }, (group, partition)) = (seen, &key);
        let Some((log, host)) = model.log_of(partition).zip(event.host) else { return };
        let replaced = |carryover| Cause::TopicReplaced(partition.topic.clone(), carryover);
        if let Some((request, _)) = self
            .deleted
            .get(&*partition.topic)
            .filter(|_| matches!(model.told(event), EventView::DeletedTopic))
        {
            let what = format!(
                "{} treats the re-created {partition} as the deleted one and rewinds to offset {offset}",
                model.name(host)
            );
            let again = input_from(group, partition, offset, model)
                .map(|scope| Taint::new(replaced(Carryover::Offset), scope, event.event));
            again.into_iter().for_each(|taint| {
                _ = taints.add(taint.because([request.clone(), Responsible::event(event, what.clone())]))
            });
        }
        match reason {
            PositionReason::Start | PositionReason::Reset => {
                self.reset(&key, log, offset, reason, seen, taints)
            }
            // The member treats every leader as stale until the new topic reaches that epoch
            // (`Metadata.updateLastSeenEpochIfNewer`).
            PositionReason::Committed if model.is_below_old_epoch(partition) => {
                let what = format!(
                    "{} starts at offset {offset}, which was committed with a leader epoch of the deleted topic",
                    model.name(host)
                );
                let taint = Taint::caused_by(
                    replaced(Carryover::LeaderEpoch),
                    reads(group, log).whole(),
                    Responsible::event(event, what),
                );
                self.stuck.insert(key, taint);
            }
            _ => {}
        }
    }

    /// Handles a member that continues at `offset` by `auto.offset.reset`, which may skip records that the
    /// group has not committed.
    fn reset(
        &self,
        key: &GroupPartition,
        log: usize,
        offset: Offset,
        reason: PositionReason,
        seen: Observed<'_>,
        taints: &mut Taints,
    ) {
        let (Observed { event, model, .. }, (group, partition)) = (seen, key);
        let Some(setting) = model.config().groups[&**group].skips.clone() else { return };
        let (from, last) = (self.committed(key, model), model.commits(key).last());
        let expiry = last.and_then(|last| {
            taints.at(&Subject::Commits(group.clone(), Some(partition.clone())), last.event as i64)
        });
        let expired_after = match expiry.map(|taint| &taint.cause) {
            Some(Cause::StateExpired(Expiry::Offsets { minutes })) => Some(*minutes),
            _ => None,
        };
        let what = match reason {
            PositionReason::Reset => format!(
                "{partition}: offset {from} of group {group} is out of range, so it resets to offset {offset}"
            ),
            _ => format!(
                "group {group} has no committed offset for {partition}, so it starts at offset {offset}"
            ),
        };
        let furthest = resets::furthest(&model.config().groups[&**group], model.log(log), model)
            .map_or(offset, |end| end.min(offset));
        let cause = Cause::ClientSetting(ClientSetting::OffsetReset { setting, expired_after });
        taints.add(Taint::caused_by(
            cause,
            reads(group, log).over(from..furthest),
            Responsible::event(event, what),
        ));
    }

    /// Handles a group that becomes active again after `offsets.retention.minutes` without members (KIP-211).
    fn expire(&self, group: &Arc<str>, Observed { event, model, .. }: Observed<'_>, taints: &mut Taints) {
        let cause =
            Cause::StateExpired(Expiry::Offsets { minutes: model.config().offsets_retention.as_secs() / 60 });
        let back = Responsible::event(
            event,
            format!("group {group} has members again, and its offsets may have expired"),
        );
        let earlier = 0..event.event as i64;
        let expired = Taint::caused_by(cause, Subject::Membership(group.clone()).over(earlier.clone()), back);
        for (key, _) in
            model.commits_of(group).filter(|(key, _)| !self.absence.is_fresh(key, event.at, model))
        {
            let commits = Subject::Commits(group.clone(), Some(key.1.clone())).over(earlier.clone());
            let scopes = input_from(group, &key.1, 0, model).into_iter().chain([commits]);
            scopes.for_each(|scope| _ = taints.add(expired.derive(scope)));
        }
        taints.add(expired);
    }
}

/// Handles an OffsetFetch response. The offsets may be stale if the broker has been replaced as the
/// coordinator, or had not yet committed what its predecessor wrote (`CoordinatorLoaderImpl`;
/// `findings/deposed-coordinator-doubles.sh`).
fn fetched(
    group: &Arc<str>,
    (by, asked_at): (NodeId, Instant),
    offsets: &[(TopicPartition, Option<Offset>)],
    seen: Observed<'_>,
    taints: &mut Taints,
) {
    let Observed { event, model, .. } = seen;
    let (Some(client), Some(broker)) = (event.host, model.host_of(by)) else { return };
    let caught_up_at = model.offsets_log(group).and_then(|log| model.log(log).caught_up_at);
    if caught_up_at.is_some_and(|at| at <= asked_at) && model.is_coordinator(broker, group) {
        return;
    }
    let response =
        Responsible::event(event, format!("{} returns stale offsets of {group}", model.name(broker)));
    let stale = Taint::new(
        Cause::StaleAuthority(Authority::Coordinator),
        Subject::Response(client).whole(),
        event.event,
    )
    .because(model.fault_at(broker, event.event).into_iter().chain([response]));
    for (partition, offset) in offsets {
        let offset = offset.unwrap_or(0);
        let is_old =
            model.commits(&(group.clone(), partition.clone())).iter().any(|commit| commit.offset > offset);
        let again = input_from(group, partition, offset, model).filter(|_| is_old);
        again.into_iter().for_each(|scope| _ = taints.add(stale.derive(scope)));
    }
    taints.add_momentary(stale);
}
