//! `partial-metadata`: a broker of Kafka 3.9 in ZooKeeper mode lists only some partitions of a topic.

use std::sync::Arc;

use broker::collections::VecSet;
use broker::trace::Observation;
use broker::zookeeper_controller::ZkModeEvent;
use plan::trace::EventData;
use reports::model::CauseKind;
use state::{EndOfRun, Model};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{Explains, REORDERED};
use crate::causes::repartitioned::repartition;
use crate::causes::scopes::records_of;
use crate::causes::{Behaviour, Cause, CauseRow, Context, Detector, Label, Labels, Observed};

/// Records that keys can move once a broker lists only some partitions of their topic.
#[derive(Debug, Default)]
pub struct PartialTopics(VecSet<Arc<str>>);

impl Detector for PartialTopics {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, labels: &mut Labels) {
        let Observed { event, model, .. } = observed;
        use ZkModeEvent::{MetadataCached, WriteAbandoned};
        let EventData::Node(Observation::ZkMode(MetadataCached { .. } | WriteAbandoned { .. })) = event.data
        else {
            return;
        };
        for (topic, partial) in model.partial_topics() {
            if let Some(since) = partial.listed_since.as_ref()
                && self.0.insert(topic.clone())
            {
                let cause = Cause::PartialMetadata(PartialTopic(topic.clone()));
                repartition(topic, &cause, since, model, labels);
                // The records that were sent before that partition had a state may have moved too.
                let producers = model.config().producers.iter().filter(|producer| *producer.topic == **topic);
                if model.has_late_partition(topic) {
                    for producer in producers {
                        let scope = Subject::Keys(topic.clone()).over(records_of(producer));
                        labels.add(Label::caused_by(cause.clone(), scope, since.clone()));
                    }
                }
            }
        }
    }

    fn finish(&self, _: &EndOfRun, _: &Context, model: &Model, labels: &mut Labels) {
        for (topic, partial) in model.partial_topics() {
            for (id, _) in model.config().groups.iter().filter(|(_, group)| group.subscribes_to(topic)) {
                let scope = Subject::Group(id.as_str().into()).whole();
                labels.add(
                    Label::caused_by(PartialTopic(topic.clone()), scope, partial.since.clone()).stalling(),
                );
            }
        }
    }
}

/// A broker has listed too few partitions of this topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartialTopic(pub Arc<str>);

impl Behaviour for PartialTopic {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::PartialMetadata,
        recorded_when: "A broker in ZooKeeper mode lacks partitions of a topic after one of the first \
                requests of a new controller or a KRaft controller's request for its previous process, because \
                of a `resent-write`, or because none of their brokers was live when the topic was created.",
        source: "`KafkaController.onControllerFailover`, `ZkMetadataCache`",
    }];

    const LIMITS: &[&str] =
        &["**Partial metadata.** The checker does not see which client has fetched it. It labels any \
        later stall of a group that reads the topic."];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;

        &[&[(Reordered, REORDERED), (Conflict, None)]]
    }

    fn text(&self) -> String {
        let PartialTopic(topic) = self;
        format!(
            "a broker listed too few partitions of {topic}, which the controller had not sent it yet \
                 (a defect of Kafka 3.9)"
        )
    }
}
