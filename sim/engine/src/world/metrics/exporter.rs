//! What kafka_exporter reports of a cluster. It is a Kafka client with cached metadata, and sends no requests here.

use std::sync::Arc;

use broker::Node;
use broker::collections::{VecMap, VecSet};
use broker::group::GroupOffsets;
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::metadata::{MetadataImage, PartitionRegistration, TopicImage};
use broker::metrics::{Metric, Scrape, Subject};
use broker::time::{Duration, Instant};
use plan::HostId;

use crate::world::HostState;
use crate::world::core::Core;

/// The default of `--refresh.metadata`, and the time for which a request waits for a broker that does not respond.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// The number of offline partitions in a topic whose retries take longer than Prometheus's `scrape_timeout` of 10 s.
/// Source: measured between one and seven; estimated from three requests with three retries of 250 ms for each.
const SLOW_OFFLINE_PARTITIONS: usize = 5;

/// The kafka_exporter of one cluster.
#[derive(Debug)]
pub(super) struct Exporter {
    hosts: Vec<HostId>,
    /// The host of each broker that has been seen.
    brokers: VecMap<NodeId, HostId>,
    metadata: MetadataImage,
    refresh_at: Instant,
    /// Whether a request waits for a broker until `refresh_at`.
    is_waiting: bool,
}

impl Exporter {
    pub(super) fn new(hosts: Vec<HostId>) -> Exporter {
        let (brokers, metadata) = Default::default();
        Exporter { hosts, brokers, metadata, refresh_at: Instant::ZERO, is_waiting: false }
    }

    /// Returns the result of a scrape; `None` if it times out, or the exporter has never reached a broker.
    pub(super) fn scrape(&mut self, core: &Core, now: Instant) -> Option<Scrape> {
        // An error from a leader also makes the exporter refresh its metadata.
        let is_outdated = |(topic, number, state)| self.leader_log(core, topic, number, state).is_none();
        if now >= self.refresh_at
            || !self.is_waiting
                && !self.has_silent_broker(core)
                && self.metadata.partitions().any(is_outdated)
        {
            self.refresh(core, now);
        }
        if self.has_silent_broker(core) && !std::mem::replace(&mut self.is_waiting, true) {
            self.refresh_at = now + REFRESH_INTERVAL;
        }
        self.is_waiting &= self.has_silent_broker(core);
        let offline =
            |topic: &TopicImage| topic.partitions.values().filter(|state| state.leader.is_none()).count();
        let is_slow = self.metadata.topics.values().any(|topic| offline(topic) >= SLOW_OFFLINE_PARTITIONS);
        if self.is_waiting || is_slow || self.brokers.is_empty() {
            return None;
        }
        let mut scrape = Scrape::default();
        scrape.add(Metric::Brokers, self.listed_brokers().count());
        let ends = self.scrape_topics(core, &mut scrape);
        let mut seen = VecSet::new();
        for node in self.listed_brokers().filter_map(|host| core.responding_node(host)) {
            for (group, members, offsets) in
                node.groups().into_iter().filter(|(id, ..)| seen.insert(id.clone()))
            {
                scrape.add_for(Metric::GroupMembers, Subject::Group(group.clone()), members);
                if let Some(offsets) = offsets {
                    scrape_group(&group, offsets, &ends, &mut scrape);
                }
            }
        }
        Some(scrape)
    }

    /// Takes the newest metadata of any broker that responds.
    fn refresh(&mut self, core: &Core, now: Instant) {
        let mut newest: Option<&MetadataImage> = None;
        for host in &self.hosts {
            let Some(node) = core.responding_node(*host) else { continue };
            let Some(image) = node.served_metadata() else { continue };
            self.brokers.insert(node.id(), *host);
            newest = newest.filter(|other| other.applied_offset >= image.applied_offset).or(Some(image));
        }
        if let Some(image) = newest {
            self.metadata.clone_from(image);
        }
        // The exporter starts when the cluster has its topics.
        self.refresh_at = if self.metadata.topics.is_empty() { now } else { now + REFRESH_INTERVAL };
        self.is_waiting = false;
    }

    /// Returns the hosts of the brokers in the metadata.
    fn listed_brokers(&self) -> impl Iterator<Item = HostId> {
        let unfenced = self.metadata.brokers.values().filter(|broker| !broker.fenced);
        unfenced.filter_map(|broker| self.brokers.get(&broker.id).copied())
    }

    /// Returns whether a broker in the metadata neither responds nor refuses connections.
    fn has_silent_broker(&self, core: &Core) -> bool {
        self.listed_brokers().any(|host| {
            let slot = &core.hosts[host.0 as usize];
            slot.state == HostState::Paused || !slot.is_powered || core.is_isolated(host)
        })
    }

    /// Returns the log start offset and the high watermark of a partition, if its leader in the metadata reports them.
    fn leader_log(
        &self,
        core: &Core,
        topic: &TopicImage,
        number: i32,
        state: &PartitionRegistration,
    ) -> Option<(Offset, Offset)> {
        let leader: &Node = core.responding_node(*self.brokers.get(&state.leader?)?)?;
        leader.leader_log(&topic.id, number).map(|log| (log.log_start_offset(), log.high_watermark()))
    }

    /// Adds the metrics of topics and partitions, and returns the high watermarks, topic by topic.
    fn scrape_topics(&self, core: &Core, scrape: &mut Scrape) -> Vec<(TopicPartition, Offset)> {
        for topic in self.metadata.topics.values() {
            scrape.add_for(
                Metric::TopicPartitions,
                Subject::Topic(topic.name.clone()),
                topic.partitions.len(),
            );
        }
        let mut ends = Vec::new();
        for (topic, number, state) in self.metadata.partitions() {
            let partition = TopicPartition::new(topic.name.clone(), number);
            let mut add =
                |metric, value: i64| scrape.add_for(metric, Subject::Partition(partition.clone()), value);
            add(Metric::Replicas, state.replicas.len() as i64);
            add(Metric::InSyncReplicas, state.isr.len() as i64);
            add(Metric::UnderReplicatedPartition, (state.isr.len() < state.replicas.len()).into());
            add(Metric::LeaderIsPreferred, (state.leader == state.replicas.first().copied()).into());
            if let Some(leader) = state.leader {
                add(Metric::PartitionLeader, leader.0.into());
            }
            if let Some((start, end)) = self.leader_log(core, topic, number, state) {
                add(Metric::OldestOffset, start);
                add(Metric::CurrentOffset, end);
                ends.push((partition, end));
            }
        }
        ends
    }
}

/// Adds the offsets and lags of a group. The exporter requests only those of the partitions whose high watermark it got,
/// and leaves out a topic without any commit.
fn scrape_group(
    group: &Arc<str>,
    offsets: &GroupOffsets,
    ends: &[(TopicPartition, Offset)],
    scrape: &mut Scrape,
) {
    let committed =
        |id: &TopicPartition| offsets.get(&(id.topic.clone(), id.partition)).map(|commit| commit.offset);
    for topic in ends.chunk_by(|(left, _), (right, _)| left.topic == right.topic) {
        if topic.iter().all(|(partition, _)| committed(partition).is_none()) {
            continue;
        }
        let mut offset_sum = 0_i64;
        let mut lag_sum = 0_i64;
        for (partition, end) in topic {
            let offset = committed(partition);
            let lag = offset.map(|offset| end.saturating_sub(offset));
            offset_sum = offset_sum.saturating_add(offset.unwrap_or(-1));
            lag_sum = lag_sum.saturating_add(lag.unwrap_or(0));
            let subject = Subject::GroupPartition(group.clone(), partition.clone());
            scrape.add_for(Metric::GroupOffset, subject.clone(), offset.unwrap_or(-1));
            scrape.add_for(Metric::GroupLag, subject, lag.unwrap_or(-1));
        }
        let subject = Subject::GroupTopic(group.clone(), topic[0].0.topic.clone());
        scrape.add_for(Metric::GroupOffsetSum, subject.clone(), offset_sum);
        scrape.add_for(Metric::GroupLagSum, subject, lag_sum);
    }
}
