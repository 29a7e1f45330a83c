//! The known defects of Kafka 3.9 in ZooKeeper mode: resent writes, and metadata that lacks partitions.

use std::sync::Arc;

use broker::collections::VecSet;
use broker::trace::Observation;
use broker::zk::ZkModeEvent;
use plan::trace::EventData;
use state::{LogModel, Model};

use super::blocked::Blocking;
use super::deletions::repartition;
use super::planned::records_of;
use super::{Cause, Observed, Taint, Taints};
use crate::anomaly::{Reader, Scope, Subject};

/// Records that keys can move once a broker lists only some partitions of their topic.
#[derive(Debug, Default)]
pub(super) struct PartialTopics(VecSet<Arc<str>>);

impl PartialTopics {
    pub(super) fn observe(&mut self, Observed { event, model, .. }: Observed<'_>, taints: &mut Taints) {
        use ZkModeEvent::{MetadataCached, WriteAbandoned};
        let EventData::Node(Observation::ZkMode(MetadataCached { .. } | WriteAbandoned { .. })) = event.data
        else {
            return;
        };
        for (topic, partial) in model.partial_topics() {
            if let Some(since) = partial.listed_since.as_ref().filter(|_| self.0.insert(topic.clone())) {
                let cause = Cause::PartialMetadata(topic.clone());
                repartition(topic, &cause, since, model, taints);
                // The records that were sent before that partition had a state may have moved too.
                let producers = model.config().producers.iter().filter(|one| *one.topic == **topic);
                for producer in producers.filter(|_| model.has_late_partition(topic)) {
                    let scope = Subject::Keys(topic.clone()).over(records_of(producer));
                    taints.add(Taint::caused_by(cause.clone(), scope, since.clone()));
                }
            }
        }
    }
}

/// Returns the cause to record in this scope if the controller has not recognised its write of the log's
/// state.
pub(super) fn resent_write(log: &LogModel, scope: Scope) -> Option<Taint> {
    let since = log.resent_write.as_ref()?.since.clone();
    Some(Taint::caused_by(Cause::ResentWrite { is_first_state: log.is_unannounced() }, scope, since))
}

/// Returns the cause of a stream application's exit for missing topics or wrong partition counts, if a broker
/// has listed too few partitions of one of its topics.
pub(super) fn partial_topology(application: &str, model: &Model) -> Option<Cause> {
    let mut topics = model.config().streams.get(application)?.topology.topics.iter();
    let partial = topics.find(|topic| model.partial_topics().contains_key(&*topic.name))?;
    Some(Cause::PartialMetadata((*partial.name).into()))
}

/// Returns the ISRs that cannot change, and the partitions that a group may not have assigned because its
/// leader has not refreshed partial metadata yet.
pub(super) fn blocks(model: &Model) -> Vec<Blocking> {
    let mut all = Vec::new();
    for (index, log) in model.logs() {
        all.extend(resent_write(log, Subject::Isr(index).whole()).map(Blocking::permanent));
        let topic = &log.id.partition.topic;
        let Some(partial) = model.partial_topics().get(topic) else { continue };
        for (name, group) in model.config().groups.iter().filter(|(_, group)| group.subscribes_to(topic)) {
            if partial.ended_at.is_none_or(|ended| model.now() <= ended + group.partition_discovery_time) {
                let scope = Subject::Reads(index, Reader::Group(name.as_str().into())).whole();
                let cause = Cause::PartialMetadata(topic.clone());
                let taint = Taint::caused_by(cause, scope, partial.since.clone());
                all.push(Blocking { taint, is_permanent: log.is_unannounced() });
            }
        }
    }
    all
}
