//! `repartitioned`: added partitions move keys (KIP-195).

use std::sync::Arc;

use plan::history::{HistoryEvent, MirrorEvent};
use plan::trace::{EventData, WorldEvent};
use reports::model::CauseKind;
use scenarios::model::Operation;
use state::{ContributingEvent, Model};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{Explains, NO_PROGRESS, REORDERED};
use crate::causes::scopes::records_of;
use crate::causes::{Behaviour, Cause, CauseRow, Context, Detector, Label, Labels, Observed};

/// Partitions were added to this topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrownTopic(pub Arc<str>);

impl Behaviour for GrownTopic {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::Repartitioned,
        recorded_when: "An operator or MirrorMaker adds partitions.",
        source: "KIP-195",
    }];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;

        &[&[(Reordered, REORDERED), (Exited, None)], NO_PROGRESS]
    }

    fn text(&self) -> String {
        format!("partitions were added to {}", self.0)
    }
}

/// Records the requests for more partitions.
#[derive(Debug, Default)]
pub struct AddedPartitions;

impl Detector for AddedPartitions {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, labels: &mut Labels) {
        let Observed { event, model, .. } = observed;
        match &event.data {
            EventData::World(WorldEvent::FaultFired { id, n, what, .. }) => {
                let Some(topic) = model.config().plan.operation(id).and_then(Operation::expanded_topic)
                else {
                    return;
                };
                let cause = Cause::Repartitioned(GrownTopic(topic.into()));
                repartition(topic, &cause, &ContributingEvent::fault(event, id, *n, what), model, labels);
            }
            EventData::Client(HistoryEvent::Mirror(data @ MirrorEvent::PartitionsRequested { copy, .. })) => {
                let request = ContributingEvent::event(event, format!("MirrorMaker {data}"));
                repartition(copy, &Cause::Repartitioned(GrownTopic(copy.clone())), &request, model, labels);
            }
            _ => {}
        }
    }
}

/// Records that the keys of records which are sent from now on may move to other partitions.
pub fn repartition(
    topic: &str,
    cause: &Cause,
    request: &ContributingEvent,
    model: &Model,
    labels: &mut Labels,
) {
    for producer in model.config().producers.iter().filter(|producer| producer.topic == topic) {
        let all = records_of(producer);
        let next = model.client(producer.host).newest.map_or(all.start, |newest| newest.0 as i64 + 1);
        let scope = Subject::Keys(topic.into()).over(next..all.end);
        labels.add(Label::caused_by(cause.clone(), scope, request.clone()));
    }
}
