//! `partial-metadata`: a broker of Kafka 3.9 in ZooKeeper mode lists only some partitions of a topic.

use std::sync::Arc;

use broker::collections::VecSet;
use broker::trace::Observation;
use broker::zk::ZkModeEvent;
use plan::trace::EventData;
use reports::model::CauseKind;
use state::Model;

use crate::anomaly::{AnomalyKind, ReaderClass, Subject};
use crate::causes::behaviour::{Explains, NO_PROGRESS, REORDERED};
use crate::causes::repartitioned::repartition;
use crate::causes::scopes::records_of;
use crate::causes::{Behaviour, Blocking, Cause, CauseRow, Context, Detector, Observed, Taint, Taints};

/// Records that keys can move once a broker lists only some partitions of their topic.
#[derive(Debug, Default)]
pub struct PartialTopics(VecSet<Arc<str>>);

impl Detector for PartialTopics {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, taints: &mut Taints) {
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
                repartition(topic, &cause, since, model, taints);
                // The records that were sent before that partition had a state may have moved too.
                let producers = model.config().producers.iter().filter(|producer| *producer.topic == **topic);
                if model.has_late_partition(topic) {
                    for producer in producers {
                        let scope = Subject::Keys(topic.clone()).over(records_of(producer));
                        taints.add(Taint::caused_by(cause.clone(), scope, since.clone()));
                    }
                }
            }
        }
    }

    fn blocks(&self, _: &Taints, model: &Model) -> Vec<Blocking> {
        // The leader of a group may not have refreshed its partial metadata yet.
        let mut all = Vec::new();
        for (index, log) in model.logs() {
            let topic = &log.id.partition.topic;
            let Some(partial) = model.partial_topics().get(topic) else { continue };
            for (name, group) in model.config().groups.iter().filter(|(_, group)| group.subscribes_to(topic))
            {
                if partial.ended_at.is_none_or(|ended| model.now() <= ended + group.partition_discovery_time)
                {
                    let scope = Subject::Reads(index, ReaderClass::Group(name.as_str().into())).whole();
                    let cause = Cause::PartialMetadata(PartialTopic(topic.clone()));
                    let taint = Taint::caused_by(cause, scope, partial.since.clone());
                    all.push(Blocking { taint, is_permanent: log.is_unannounced() });
                }
            }
        }
        all
    }
}

/// Returns the cause of a stream application's exit for missing topics or wrong partition counts, if a broker
/// has listed too few partitions of one of its topics.
pub fn partial_topology(application: &str, model: &Model) -> Option<Cause> {
    let mut topics = model.config().streams.get(application)?.topology.topics.iter();
    let partial = topics.find(|topic| model.partial_topics().contains_key(&*topic.name))?;
    Some(Cause::PartialMetadata(PartialTopic((*partial.name).into())))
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
        scope: "The keys of records that are sent to that topic once the broker lists some of its \
                partitions, or at any time if one had no live broker; the groups and stream applications that \
                use the topic.",
        closes: "For groups, one `metadata.max.age.ms` after every broker has all partitions. Otherwise \
                never.",
        explains: "Records of one key in several partitions, unassigned partitions, the exit of a stream \
                application for missing topics or wrong partition counts",
        source: "`KafkaController.onControllerFailover`, `ZkMetadataCache`",
    }];

    const LIMITS: &[&str] = &[
        "**Partial metadata.** The checker does not see which client has fetched it. It covers any later exit of \
        a stream application for missing topics or wrong partition counts.",
    ];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;

        &[&[(Reordered, REORDERED), (Conflict, None), (Exited, None)], NO_PROGRESS]
    }

    fn text(&self) -> String {
        let PartialTopic(topic) = self;
        format!(
            "a broker listed too few partitions of {topic}, which the controller had not sent it yet \
                 (a defect of Kafka 3.9)"
        )
    }

    fn is_similar_to(&self, _: &Self) -> bool {
        true
    }
}
