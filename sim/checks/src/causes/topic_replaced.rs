//! `topic-replaced`: a topic was re-created under the same name (KIP-516, KAFKA-12257).

use std::sync::Arc;

use broker::trace::{MetadataEvent, Observation};
use plan::history::HistoryEvent;
use plan::trace::EventData;
use reports::model::CauseKind;
use state::{ContributingEvent, EndOfRun, Model};

use crate::anomaly::{AnomalyKind, ReaderClass, Subject};
use crate::causes::behaviour::{DUPLICATED, Explains, LOST, NO_PROGRESS, REORDERED, UNREAD};
use crate::causes::repartitioned::repartition;
use crate::causes::scopes::group_reads;
use crate::causes::{Behaviour, CauseRow, Context, Detector, Label, Labels, Observed};

/// A re-created topic, and what a client has kept of the deleted one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplacedTopic(pub Arc<str>, pub Carryover);

/// What a client carried over from a deleted topic to its successor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Carryover {
    Offset,
    LeaderEpoch,
    /// The partition count by which a producer had placed keys, if the new topic has another.
    PartitionCount,
}

impl Behaviour for ReplacedTopic {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::TopicReplaced,
        recorded_when: "A topic is re-created, and a client carries over an offset, a leader epoch or a partition count.",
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
                    (Skipped, UNREAD),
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
        }
    }
}

/// Labels what the readers and writers of a re-created topic skip, repeat or reorder.
#[derive(Debug, Default)]
pub struct ReplacedTopics;

impl Detector for ReplacedTopics {
    fn observe(&mut self, observed: Observed<'_>, context: &Context, labels: &mut Labels) {
        label_repeated_input(observed, context, labels);
        label_skipped_start(observed, context, labels);
        let Observed { event, step, model } = observed;
        let EventData::Node(Observation::MetadataCommitted {
            record: MetadataEvent::TopicCreated { topic, .. },
            ..
        }) = &event.data
        else {
            return;
        };
        if !step.is_new_metadata || !model.is_auto_created(topic) {
            return;
        }
        let most = model.logs_of(topic).count();
        let fewest = model.config().plan.topic(topic).map_or(most, |planned| planned.partitions as usize);
        if fewest != most || model.config().nodes().any(|node| node.num_partitions as usize != most) {
            let cause = ReplacedTopic(topic.as_str().into(), Carryover::PartitionCount).into();
            let created = ContributingEvent::event(event, format!("a client re-creates {topic}"));
            repartition(topic, &cause, &created, model, labels);
        }
    }

    fn finish(&self, end: &EndOfRun, context: &Context, model: &Model, labels: &mut Labels) {
        for (index, log) in model.logs().filter(|(_, log)| !log.is_deleted) {
            let partition = &log.id.partition;
            let Some(deletion) = context.deleted_topics.get(&*partition.topic) else { continue };
            let labeled = |carryover, scope| {
                Label::caused_by(
                    ReplacedTopic(partition.topic.clone(), carryover),
                    scope,
                    deletion.request.clone(),
                )
            };
            let old_offsets = 0..model.deleted_topic_end(partition);
            labels.add(labeled(
                Carryover::Offset,
                Subject::Reads(index, ReaderClass::Standalone).over(old_offsets.clone()),
            ));
            for group in model.config().groups.keys() {
                let reads = group_reads(&group.as_str().into(), index);
                labels.add(labeled(Carryover::Offset, reads.clone().over(old_offsets.clone())));
                // A member treats every leader as stale until the new topic reaches the epoch of its committed offset
                // (`Metadata.updateLastSeenEpochIfNewer`).
                if model.is_below_deleted_topic_epoch(partition) {
                    labels.add(
                        Label { opened: end.event, ..labeled(Carryover::LeaderEpoch, reads.whole()) }
                            .stalling(),
                    );
                }
            }
        }
    }
}

/// Labels the offsets of a new topic that a consumer without a group may skip, because it keeps its position in the old one.
fn label_skipped_start(Observed { event, model, .. }: Observed<'_>, context: &Context, labels: &mut Labels) {
    let EventData::Client(HistoryEvent::TopicReplaced { topic, .. }) = &event.data else { return };
    let Some(deletion) = context.deleted_topics.get(&**topic) else { return };
    if !event.host.is_some_and(|host| model.config().is_application_consumer(host)) {
        return;
    }
    for (index, log) in model.logs().filter(|(_, log)| *log.id.partition.topic == **topic) {
        let old_offsets = 0..model.deleted_topic_end(&log.id.partition);
        let scope = Subject::Reads(index, ReaderClass::Standalone).over(old_offsets);
        labels.add(Label::caused_by(
            ReplacedTopic(log.id.partition.topic.clone(), Carryover::Offset),
            scope,
            deletion.request.clone(),
        ));
    }
}

/// Labels the input that a group may process twice, because its members mistake one topic for the other.
fn label_repeated_input(Observed { event, model, .. }: Observed<'_>, context: &Context, labels: &mut Labels) {
    let EventData::Client(HistoryEvent::Positioned { partition, .. }) = &event.data else { return };
    let Some(deletion) = context.deleted_topics.get(&*partition.topic) else { return };
    let Some(group) = event.host.and_then(|host| model.config().group_of(host)) else { return };
    let Some(log) = model.log_of(partition) else { return };
    let cause = ReplacedTopic(partition.topic.clone(), Carryover::Offset);
    labels.add(Label::caused_by(cause, Subject::Input(log, group.into()).whole(), deletion.request.clone()));
}
