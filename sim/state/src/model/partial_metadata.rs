//! Brokers in ZooKeeper mode that list only some partitions of a topic, a defect of Kafka 3.9.
//!
//! A broker answers Metadata with the partitions that UpdateMetadata requests have named since it started. A
//! new controller names them in several requests, and a first state that it has [not
//! recognised](super::ResentWrite) in none. Nor is a new partition named while none of its brokers is
//! live. In a migration, a restarted broker can also get a change that was meant for its previous process.
//! Source: `KafkaController.onControllerFailover`, `PartitionStateMachine.initializeLeaderAndIsrForPartitions`,
//! `ZkMetadataCache.getPartitionMetadata`.

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{LogId, NodeId, TopicId};
use broker::trace::Observation;
use broker::zookeeper_controller::ZkModeEvent;
use plan::HostId;
use plan::trace::TraceEvent;

use super::{ContributingEvent, Model, PartitionStep};

/// The UpdateMetadata requests of a failover: the brokers alone, then the partitions with online replicas,
/// those with offline replicas, and the new ones.
const FAILOVER_REQUESTS: u32 = 4;

/// A topic of which a broker has listed too few partitions.
#[derive(Debug, Clone)]
pub struct PartialTopic {
    /// The event at which that began.
    pub since: ContributingEvent,
    /// The event from which a broker listed some partitions, and not just none.
    pub listed_since: Option<ContributingEvent>,
    /// The numbers of partitions that brokers have listed.
    pub counts: VecSet<usize>,
}

/// The metadata of one broker process.
#[derive(Debug, Clone, Default)]
struct Cache {
    incarnation: u32,
    logs: VecSet<LogId>,
    controller_epoch: i32,
    /// The UpdateMetadata requests of that controller.
    requests: u32,
    /// Whether the first of them had no partitions. A controller that sees a broker register sends it all.
    is_failover: bool,
    /// Whether the last of them came from a KRaft controller, and was meant for the broker's previous process.
    is_for_predecessor: bool,
    partial: VecSet<Arc<str>>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct PartialMetadata {
    caches: VecMap<HostId, Cache>,
    topics: VecMap<Arc<str>, PartialTopic>,
    /// The brokers that could lead when each topic got its first partition state.
    live_at_creation: VecMap<TopicId, Vec<NodeId>>,
    /// The partitions that have no replica on those brokers, and so got their first state late.
    late: VecSet<LogId>,
}

impl Model {
    /// Notes a partition's first state, which the ZooKeeper controller has written.
    pub(super) fn on_first_state(&mut self, event: &TraceEvent, change: &PartitionStep) {
        let id = self.logs[change.log].id.clone();
        let cluster = &self.cluster;
        let is_live = |node: &NodeId| {
            cluster.broker(*node).is_some_and(|broker| !broker.is_fenced && !broker.is_shutting_down)
        };
        let live = || cluster.nodes().map(|(node, _)| node).filter(is_live).collect();
        let live = self.zookeeper.partial_metadata.live_at_creation.entry(id.topic_id).or_insert_with(live);
        let mut replicas = self.logs[change.log].partition.iter().flat_map(|state| &state.replicas);
        if !replicas.any(|node| live.contains(node)) {
            self.zookeeper.partial_metadata.late.insert(id);
            self.update_all_partial_topics(event);
        }
    }

    pub(super) fn track_partial_metadata(&mut self, event: &TraceEvent, data: &Observation) {
        let (Some(host), Observation::ZkMode(data)) = (event.host, data) else { return };
        match data {
            ZkModeEvent::ControlRequest {
                api: "UpdateMetadata",
                controller_epoch,
                is_kraft,
                error: None,
                ..
            } => {
                let is_stale =
                    self.node_of(host).is_some_and(|node| self.cluster.has_stale_registration(node));
                let incarnation = self.cluster.incarnation(host);
                let caches = &mut self.zookeeper.partial_metadata.caches;
                let cache = caches.entry(host).or_default();
                if cache.incarnation != incarnation {
                    *cache = Cache { incarnation, ..Cache::default() };
                }
                let is_same =
                    std::mem::replace(&mut cache.controller_epoch, *controller_epoch) == *controller_epoch;
                cache.requests = if is_same { cache.requests + 1 } else { 1 };
                cache.is_for_predecessor = *is_kraft && is_stale;
            }
            ZkModeEvent::MetadataCached { partitions } => {
                let cache = self.zookeeper.partial_metadata.caches.entry(host).or_default();
                cache.logs.extend(partitions.iter().map(|(log, _)| log.clone()));
                if cache.requests == 1 {
                    cache.is_failover = partitions.is_empty() && cache.controller_epoch > 1;
                }
                self.update_partial_topics(event, host);
            }
            // The other partitions of that topic may have been announced already.
            ZkModeEvent::WriteAbandoned { partition_epoch: 0, .. } => self.update_all_partial_topics(event),
            _ => {}
        }
    }

    fn update_all_partial_topics(&mut self, event: &TraceEvent) {
        let hosts: Vec<_> = self.zookeeper.partial_metadata.caches.keys().copied().collect();
        for host in hosts {
            self.update_partial_topics(event, host);
        }
    }

    /// Returns the topics of which a broker lacks partitions for a known reason, each with the number that it
    /// has.
    fn partial_topics_of(&self, cache: &Cache) -> VecMap<Arc<str>, usize> {
        let is_failover = cache.is_failover && cache.requests <= FAILOVER_REQUESTS;
        let missing = self.logs().map(|(_, log)| log).filter(|log| {
            let is_withheld = log.is_unannounced() || self.zookeeper.partial_metadata.late.contains(&log.id);
            let may_be_missing = is_failover
                || cache.is_for_predecessor
                || is_withheld
                || cache.partial.contains(&log.id.partition.topic);
            may_be_missing && log.partition.is_some() && !cache.logs.contains(&log.id)
        });
        let count = |topic: &str| self.logs_of(topic).filter(|log| cache.logs.contains(&log.id)).count();
        missing.map(|log| &log.id.partition.topic).map(|topic| (topic.clone(), count(topic))).collect()
    }

    fn update_partial_topics(&mut self, event: &TraceEvent, host: HostId) {
        let Some(cache) = self.zookeeper.partial_metadata.caches.get(&host) else { return };
        let partial = self.partial_topics_of(cache);
        let name = self.name(host);
        let PartialMetadata { caches, topics, .. } = &mut self.zookeeper.partial_metadata;
        caches.entry(host).or_default().partial = partial.keys().cloned().collect();
        for (topic, count) in partial {
            let now = ContributingEvent::event(
                event,
                format!("{name} lacks partitions of {topic} in its metadata"),
            );
            let new = || PartialTopic { since: now.clone(), listed_since: None, counts: VecSet::new() };
            let entry = topics.entry(topic).or_insert_with(new);
            if count > 0 {
                entry.listed_since.get_or_insert(now);
                entry.counts.insert(count);
            }
        }
    }

    /// Returns whether a partition of this topic got its first state later than others, because none of its
    /// brokers was live. Only then does it show that brokers have listed too few partitions.
    pub fn has_late_partition(&self, topic: &str) -> bool {
        self.zookeeper.partial_metadata.late.iter().any(|log| *log.partition.topic == *topic)
    }

    /// Returns the topics of which a broker has listed too few partitions at some time.
    pub fn partial_topics(&self) -> &VecMap<Arc<str>, PartialTopic> {
        &self.zookeeper.partial_metadata.topics
    }
}
