//! `deleted-by-request`: an operator deleted records (KIP-107) or a topic.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::history::{HistoryEvent, StreamEvent};
use plan::trace::EventData;
use reports::model::CauseKind;
use scenarios::model::{Operation, PartitionIndex};
use state::{ContributingEvent, Firing, LogModel, LogStartAdvance, Model, TopicDeletion};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{Explains, LOST};
use crate::causes::retention::{DELETED_FROM_START, record_retention};
use crate::causes::shares::ShareCause;
use crate::causes::{Behaviour, Cause, CauseRow, Context, Detector, Label, Labels, Observed};

#[derive(Debug, Default)]
pub struct Deletions {
    /// By event of the response to a `DeleteRecords`, the high watermark of each log at that time.
    high_watermarks: VecMap<u64, VecMap<usize, Offset>>,
    /// The highest offset below which a stream application has asked to purge each repartition topic.
    purges: VecMap<TopicPartition, Offset>,
}

impl Detector for Deletions {
    fn observe(&mut self, observed: Observed<'_>, context: &Context, labels: &mut Labels) {
        let Observed { event, step, model } = observed;
        match &event.data {
            EventData::Client(HistoryEvent::Operated { fault, .. }) => {
                if let Some(Operation::DeleteRecords { .. }) = model.config().plan.operation(fault) {
                    let ends = model.logs().map(|(index, log)| (index, log.max_high_watermark));
                    self.high_watermarks.insert(event.event, ends.collect());
                }
            }
            EventData::Client(HistoryEvent::Stream(StreamEvent::Purging { partition, before })) => {
                let highest = self.purges.entry(partition.clone()).or_default();
                *highest = (*before).max(*highest);
            }
            EventData::Node(Observation::OffsetForgotten { group, partition })
                if model.config().has_groups() =>
            {
                let Some(deletion) = context.deleted_topics.get(&*partition.topic) else { return };
                if !deletion.is_applied(model) {
                    let scope =
                        Subject::Commits(group.clone(), Some(partition.clone())).over(0..event.event as i64);
                    let cause = Cause::DeletedByRequest(DeletionTarget::Topic(partition.topic.clone()));
                    labels.add(Label::caused_by(cause, scope, deletion.request.clone()));
                }
            }
            EventData::Node(_) => {
                if let (Some(log), Some(deletion)) = (step.log, &step.deletion) {
                    self.advance_start(log, deletion, observed, labels);
                }
            }
            _ => {}
        }
        if let Some(topic_deletion) = &step.topic_deletion {
            delete_topic(topic_deletion, observed, labels);
        }
    }
}

impl Deletions {
    /// Returns the offset up to which a request lets a log be deleted.
    fn limit(&self, request: &Firing, index: usize, log: &LogModel) -> Option<Offset> {
        let Operation::DeleteRecords { partition, before } = request.operation()? else { return None };
        let is_targeted = *partition.topic == *log.id.partition.topic
            && [PartitionIndex::All, PartitionIndex::One(log.id.partition.partition as u32)]
                .contains(&partition.partition);
        // A broker may execute an abandoned attempt after the response to a later one.
        let committed = match request.end.filter(|_| !request.has_abandoned_attempt) {
            Some(response) => *self.high_watermarks.get(&response)?.get(&index)?,
            None => log.max_high_watermark,
        };
        if !is_targeted {
            return None;
        }
        Some(if *before < 0 { committed } else { committed.min(*before) })
    }

    /// Records the part of a deletion that a request covers, and the part of the rest that retention covers.
    fn advance_start(
        &self,
        index: usize,
        &LogStartAdvance { from, to, .. }: &LogStartAdvance,
        observed: Observed<'_>,
        labels: &mut Labels,
    ) {
        let Observed { event, model, .. } = observed;
        let log = model.log(index);
        let label = |cause, from, to| Label::new(cause, Subject::Log(index).over(from..to), event.event);
        if *log.id.partition.topic == *broker::share::SHARE_STATE_TOPIC {
            // The checks of share groups notice if a needed record is among them.
            labels.add(label(Cause::ShareGroup(ShareCause::StatePruned), from, to));
            return;
        }
        if model.config().has_external_clients {
            labels.add(label(Cause::DeletedByRequest(DeletionTarget::External), from, to));
            return;
        }
        let mut next = from;
        let limits =
            model.firings.0.iter().filter_map(|request| Some((request, self.limit(request, index, log)?)));
        if let Some((request, limit)) = limits.max_by_key(|(_, limit)| *limit) {
            next = limit.clamp(from, to);
            labels.add(
                label(Cause::DeletedByRequest(DeletionTarget::Records), from, next)
                    .with_responsible([request.start.clone()]),
            );
        }
        if let Some(limit) = self.purges.get(&log.id.partition).filter(|limit| **limit > next) {
            let end = to.min(*limit);
            labels.add(label(Cause::DeletedByRequest(DeletionTarget::Purged), next, end));
            next = end;
        }
        record_retention(index, from, to, next, observed, labels);
    }
}

fn delete_topic(
    topic_deletion: &TopicDeletion,
    Observed { event, model, .. }: Observed<'_>,
    labels: &mut Labels,
) {
    let Some(request) = &topic_deletion.request else { return };
    let cause = Cause::DeletedByRequest(DeletionTarget::Topic(topic_deletion.topic.as_str().into()));
    for log in model.logs_of(&topic_deletion.topic).filter_map(|log| model.index_of(&log.id)) {
        labels.add(
            Label::new(cause.clone(), Subject::Log(log).whole(), event.event)
                .with_responsible([request.clone()]),
        );
    }
}

/// The time without faults within which a coordinator learns of a deletion, also if a request must time out. Source: ours.
const PROPAGATION_TIME: Duration = Duration::from_secs(150);

/// The last deletion of a topic that an operator has requested.
#[derive(Debug)]
pub struct DeletedTopic {
    pub request: ContributingEvent,
    /// The trace event at which the deletion was committed.
    pub event: u64,
    pub at: Instant,
}

impl DeletedTopic {
    /// Returns whether every coordinator must already have applied the deletion.
    fn is_applied(&self, model: &Model) -> bool {
        model.now() - self.at > PROPAGATION_TIME && model.is_fault_free_for(PROPAGATION_TIME)
    }
}

/// What was deleted on request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeletionTarget {
    /// The remote segments of a topic, by turning tiered storage off (KIP-950).
    RemoteSegments,
    /// `DeleteRecords` (KIP-107).
    Records,
    /// The committed records of a repartition topic (KIP-811).
    Purged,
    /// Records that an external client of `serve` deleted.
    External,
    /// The topic with this name.
    Topic(Arc<str>),
}

impl Behaviour for DeletionTarget {
    const SITUATIONS: &[CauseRow] = &[
        CauseRow {
            kind: CauseKind::DeletedByRequest,
            recorded_when: "The log start offset advances after `DeleteRecords`, or an operator deletes a topic.",
            source: "KIP-107",
        },
        CauseRow {
            kind: CauseKind::DeletedByRequest,
            recorded_when: "An operator turns tiered storage off.",
            source: "KIP-950",
        },
    ];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        if *self == DeletionTarget::Purged {
            return DELETED_FROM_START;
        }
        &[
            &[
                (Removed, None),
                (Lost, LOST),
                (LostAfterRead, LOST),
                (OffsetMissing, None),
                (OlderOffsetMissing, None),
                (Exited, None),
            ],
            &[(Skipped, None), (OutputNotDelivered, None), (Unread, None), (OutputNotProduced, None)],
            &[(NotUploaded, None), (InNoTier, None)],
        ]
    }

    fn text(&self) -> String {
        match self {
            DeletionTarget::Records => "deletion of records by a DeleteRecords request".to_owned(),
            DeletionTarget::Purged => "a stream application purged its repartition topic".to_owned(),
            DeletionTarget::External => "deletion of records by an external client".to_owned(),
            DeletionTarget::Topic(topic) => format!("deletion of {topic} by request"),
            DeletionTarget::RemoteSegments => {
                "an operator turned tiered storage off with remote.log.delete.on.disable=true".to_owned()
            }
        }
    }
}
