//! `topic-replaced`: a topic was re-created under the same name (KIP-516, KAFKA-12257).

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::trace::{MetadataEvent, Observation};
use plan::HostId;
use plan::history::{HistoryEvent, PositionReason};
use plan::trace::{EventData, WorldEvent};
use reports::model::CauseKind;
use state::{ContributingEvent, EndOfRun, EventView, GroupPartition, LogModel, Model};

use crate::anomaly::{AnomalyKind, ReaderClass, Subject};
use crate::causes::behaviour::{DUPLICATED, Explains, LOST, NO_PROGRESS, REORDERED};
use crate::causes::deleted_by_request::DeletedTopic;
use crate::causes::repartitioned::repartition;
use crate::causes::scopes::{group_reads, input_from};
use crate::causes::{Behaviour, Blocking, Cause, CauseRow, Context, Detector, Observed, Taint, Taints};

/// A re-created topic, and what a client has kept of the deleted one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplacedTopic(pub Arc<str>, pub Carryover);

/// What a client carried over from a deleted topic to its successor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Carryover {
    Offset,
    LeaderEpoch,
    /// The client's assignment, under `group.protocol=consumer`.
    Assignment,
    /// The partition count by which a producer had placed keys, if the new topic has another.
    PartitionCount,
}

impl Behaviour for ReplacedTopic {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::TopicReplaced,
        recorded_when: "A topic is re-created, and a client carries over an offset, a leader epoch, an \
                assignment or a partition count.",
        scope: "Offsets below the position that a reader had in the deleted partition when it was deleted, \
            or got there later; the input that a group receives again; the partition that a member cannot read; \
                the keys of later records, if a client re-created the topic with another partition count.",
        closes: "Never, unless the client kept a leader epoch of the deleted topic: then when the new \
                partition reaches that epoch, or the group reads again.",
        explains: "Duplicates, skipped or unread records, stalled readers, keys in several partitions",
        source: "KIP-516, KAFKA-12257",
    }];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        match self.1 {
            Carryover::PartitionCount => &[&[(Reordered, REORDERED), (Conflict, None)]],
            _ => &[
                &[
                    (Duplicate, DUPLICATED),
                    (ChangedResult, LOST),
                    (Skipped, None),
                    (OutputNotDelivered, None),
                ],
                NO_PROGRESS,
            ],
        }
    }

    fn text(&self) -> String {
        let ReplacedTopic(topic, carryover) = self;
        match carryover {
            Carryover::Offset => format!("{topic} was deleted and re-created"),
            Carryover::LeaderEpoch => {
                format!("a stale leader epoch of {topic}, which was deleted and re-created")
            }
            Carryover::PartitionCount => {
                format!("a client re-created {topic} with another partition count")
            }
            Carryover::Assignment => format!("{topic} was deleted and re-created"),
        }
    }

    fn is_similar_to(&self, other: &Self) -> bool {
        self.1 == other.1
    }
}

/// Records what clients carry over from deleted topics.
#[derive(Debug, Default)]
pub struct ReplacedTopics {
    /// The highest position of each client in a partition of a deleted topic, since that deletion.
    old_positions: VecMap<(HostId, TopicPartition), Offset>,
    /// The generation of each member, and the topics that were deleted since it joined that generation.
    generations: VecMap<HostId, (i32, Vec<String>)>,
    /// The partitions in which a group has started with a leader epoch of the deleted topic, until it reads again.
    stuck: VecMap<GroupPartition, Taint>,
}

impl Detector for ReplacedTopics {
    fn observe(&mut self, observed: Observed<'_>, context: &Context, taints: &mut Taints) {
        let Observed { event, step, model } = observed;
        if let Some(deletion) = &step.topic_deletion {
            self.stuck.retain(|(_, partition), _| !deletion.includes(partition));
            for (_, deleted) in self.generations.values_mut() {
                deleted.push(deletion.topic.clone());
            }
        }
        if !context.deleted_topics.is_empty() {
            self.track_old_positions(observed, context);
        }
        let Some(host) = event.host else { return };
        match &event.data {
            EventData::Node(Observation::MetadataCommitted {
                record: MetadataEvent::TopicCreated { topic, .. },
                ..
            }) if step.is_new_metadata && model.is_auto_created(topic) => {
                let most = model.logs_of(topic).count();
                let fewest = model.config().plan.topic(topic).map_or(most, |own| own.partitions as usize);
                if model.config().nodes().any(|node| node.num_partitions as usize != most || fewest != most) {
                    let cause =
                        Cause::TopicReplaced(ReplacedTopic(topic.as_str().into(), Carryover::PartitionCount));
                    let created = ContributingEvent::event(event, format!("a client re-creates {topic}"));
                    repartition(topic, &cause, &created, model, taints);
                }
            }

            EventData::World(WorldEvent::Stopped { .. }) => _ = self.generations.remove(&host),
            EventData::Client(HistoryEvent::GroupAssigned { generation, .. }) => {
                let known = self.generations.entry(host).or_default();
                if known.0 != *generation {
                    *known = (*generation, Vec::new());
                }
            }
            EventData::Client(
                HistoryEvent::Polled { partition, .. } | HistoryEvent::Positioned { partition, .. },
            ) => {
                if (context.deleted_topics.contains_key(&*partition.topic) || model.was_deleted(partition))
                    && let Some(group) = model.config().group_of(host)
                {
                    self.on_read(host, (group.into(), partition.clone()), context, observed, taints);
                }
            }
            _ => {}
        }
    }

    fn blocks(&self, _: &Taints, model: &Model) -> Vec<Blocking> {
        let stuck =
            self.stuck.iter().filter(|((_, partition), _)| model.is_below_deleted_topic_epoch(partition));
        stuck.map(|(_, taint)| Blocking::permanent(taint.clone())).collect()
    }

    fn finish(&self, _: &EndOfRun, context: &Context, model: &Model, taints: &mut Taints) {
        for ((host, partition), position) in &self.old_positions {
            let log = model.log_of(partition).filter(|log| !model.log(*log).is_deleted);
            let Some((log, DeletedTopic { request, .. })) =
                log.zip(context.deleted_topics.get(&*partition.topic))
            else {
                continue;
            };
            let reader = model
                .config()
                .group_of(*host)
                .map_or(ReaderClass::Standalone, |group| ReaderClass::Group(group.into()));
            // A position also passes the markers and aborted records after the last delivered one.
            let unread = |old: &LogModel| {
                old.first_readable(*position, old.committed.end(), true).unwrap_or(Offset::MAX)
            };
            let end = model.deleted_logs(partition).map(unread).fold(*position, Offset::max);
            let scope = Subject::Reads(log, reader).over(0..model.deleted_topic_end(partition).min(end));
            let cause = Cause::TopicReplaced(ReplacedTopic(partition.topic.clone(), Carryover::Offset));
            taints.add(Taint::caused_by(cause, scope, request.clone()));
        }
    }
}

impl ReplacedTopics {
    fn add_old_position(&mut self, host: HostId, partition: &TopicPartition, offset: Offset) {
        let highest = self.old_positions.entry((host, partition.clone())).or_default();
        *highest = offset.max(*highest);
    }

    /// Notes the positions that clients have or get in a topic that is deleted.
    fn track_old_positions(&mut self, Observed { event, step, model }: Observed<'_>, context: &Context) {
        if let Some(deletion) = &step.topic_deletion {
            for (host, client) in model.clients() {
                for (log, read) in &client.reads {
                    let partition = &model.log(*log).id.partition;
                    if let Some(position) = read.position
                        && deletion.includes(partition)
                    {
                        self.add_old_position(host, partition, position);
                    }
                }
            }
        }
        let (EventData::Client(data), Some(host)) = (&event.data, event.host) else { return };
        let (partition, offset, is_committed) = match data {
            HistoryEvent::Positioned { partition, offset, reason } => {
                (partition, *offset, *reason == PositionReason::Committed)
            }
            HistoryEvent::Polled { partition, records, .. } => {
                (partition, records.last().map_or(0, |(last, _)| last + 1), false)
            }
            _ => return,
        };
        let Some((log, deletion)) =
            model.log_of(partition).zip(context.deleted_topics.get(&*partition.topic))
        else {
            return;
        };
        // A coordinator can return an offset that was committed for the deleted topic.
        let is_old_commit = is_committed
            && model.config().group_of(host).is_some_and(|group| {
                let commits = model.commits(&(group.into(), partition.clone()));
                commits.iter().any(|commit| commit.offset == offset && commit.event < deletion.event)
            });
        // ListOffsets names a topic and not its id, so a stale broker can return an offset of the deleted one.
        let log = model.log(log);
        if is_old_commit
            || log.is_deleted
            || offset > log.max_high_watermark
            || !matches!(model.event_view(event), EventView::Unchanged)
        {
            self.add_old_position(host, partition, offset);
        }
    }

    /// Processes a poll or a new position of a member in a topic that was deleted.
    fn on_read(
        &mut self,
        host: HostId,
        key: GroupPartition,
        context: &Context,
        Observed { event, model, .. }: Observed<'_>,
        taints: &mut Taints,
    ) {
        let (group, partition) = &key;
        let Some(log) = model.log_of(partition) else { return };
        let request = context.deleted_topics.get(&*partition.topic).map(|deletion| &deletion.request);
        let replaced = |carryover| Cause::TopicReplaced(ReplacedTopic(partition.topic.clone(), carryover));
        match &event.data {
            EventData::Client(HistoryEvent::Polled { records, .. }) => {
                let Some(((first, _), (last, _))) = records.first().zip(records.last()) else { return };
                self.stuck.remove(&key);
                // Under KIP-848 the coordinator assigns the new topic, which has another id, while this member still
                // reads it by name.
                let mut deleted = self.generations.get(&host).into_iter().flat_map(|(_, deleted)| deleted);
                if let Some(request) = request
                    && model.config().groups[&**group].feature.is_some()
                    && deleted.any(|topic| **topic == *partition.topic)
                    && matches!(model.event_view(event), EventView::Unchanged)
                {
                    let scope = Subject::Input(log, group.clone()).over(*first..last + 1);
                    taints.add(Taint::caused_by(replaced(Carryover::Assignment), scope, request.clone()));
                }
            }
            EventData::Client(HistoryEvent::Positioned { offset, reason, .. }) => {
                let name = model.name(host);
                if let Some(request) = request
                    && matches!(model.event_view(event), EventView::DeletedTopic)
                    && let Some(scope) = input_from(group, partition, *offset, model)
                {
                    let what = format!(
                        "{name} treats the re-created {partition} as the deleted one and rewinds to offset {offset}"
                    );
                    let taint = Taint::new(replaced(Carryover::Offset), scope, event.event);
                    taints.add(
                        taint.with_responsible([request.clone(), ContributingEvent::event(event, what)]),
                    );
                }
                // The member treats every leader as stale until the new topic reaches that epoch
                // (`Metadata.updateLastSeenEpochIfNewer`).
                if *reason == PositionReason::Committed && model.is_below_deleted_topic_epoch(partition) {
                    let what = format!(
                        "{name} starts at offset {offset}, which was committed with a leader epoch of the deleted topic"
                    );
                    let start = ContributingEvent::event(event, what);
                    let taint = Taint::caused_by(
                        replaced(Carryover::LeaderEpoch),
                        group_reads(group, log).whole(),
                        start,
                    );
                    self.stuck.insert(key, taint);
                }
            }
            _ => {}
        }
    }
}
