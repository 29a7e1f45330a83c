//! The model of a run with several clusters: what each has acknowledged, what MirrorMaker has copied, and what the
//! groups have read before and after a failover. Clusters are given by index, and hosts by the world's ids.
//!
//! | file | contents |
//! |---|---|
//! | `log.rs` | one partition of one cluster |
//! | `flow.rs` | the history of one MirrorMaker flow |
//! | `groups.rs` | the groups that a failover can move |
//! | `producers.rs` | the producers that a failover can move |
//! | `observe.rs` | updates the model with each event |
//! | `progress.rs` | whether the flows and the moved groups have caught up |
//! | `copies.rs` | joins records with their copies at the end |

mod copies;
mod flow;
mod groups;
mod log;
mod observe;
mod producers;
mod progress;

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::config::{BrokerConfig, TopicConfig};
use broker::ids::{Offset, ProducerId, TopicPartition};
use broker::time::Instant;
use broker::trace::TransactionState;
use plan::{GroupProtocol, HostId, OffsetReset, Plan, ShorterRetention, Sites};
use scenarios::model::{ConfigMap, Failover};

pub use copies::{CopiedPartition, Record};
pub use flow::{Flow, FlowPartition, OffsetPair, Read};
pub use groups::{Jump, MissingOffset, MovableGroup};
pub use log::{Ack, SiteLog};

use self::producers::MovableProducer;
use super::ContributingEvent;
use crate::FinalLogs;

/// The committed offsets of groups, by cluster, group and partition. Each has the time since which it is unchanged.
pub type GroupOffsets = VecMap<(usize, Arc<str>, TopicPartition), (Offset, Instant)>;

/// One failover.
#[derive(Debug, Clone)]
pub struct SiteFailover {
    pub action: Failover,
    pub from: usize,
    pub began: ContributingEvent,
    /// The earliest of its start, the loss of the old site, and the time since which a producer had been waiting.
    pub interrupted_at: Instant,
    /// When the producers were started on their new cluster.
    pub producers_started: Option<Instant>,
    /// When the groups were started on their new cluster, and the offsets at that time.
    pub groups_started: Option<(Instant, GroupOffsets)>,
}

/// The state of one cluster at the end of a run.
#[derive(Debug, Clone, Default)]
pub struct FinalCluster {
    /// The records in the leaders' logs.
    pub logs: FinalLogs,
    /// What keeps the cluster from serving every client, if anything does.
    pub impairment: Option<String>,
    /// Whether a broker stays out of service, so that topics with many replicas cannot be created.
    pub lacks_broker: bool,
}

/// The model of all clusters of a run. It receives their events, and the first cluster's checker receives it at the end.
#[derive(Debug, Clone)]
pub struct SiteModel {
    pub sites: Sites,
    pub logs: Vec<SiteLog>,
    /// By cluster, the index of the newest log of each partition.
    newest: Vec<VecMap<TopicPartition, usize>>,
    pub flows: Vec<Flow>,
    pub groups: VecMap<Arc<str>, MovableGroup>,
    /// The group of each of their members, standby members included.
    members: VecMap<HostId, Arc<str>>,
    /// The groups with `group.protocol=streams`, which MirrorMaker does not list.
    pub streams_groups: VecSet<String>,
    /// The producers, consumers and members of the first cluster.
    applications: VecSet<HostId>,
    transactional: VecSet<HostId>,
    /// The state of each transactional producer id, by cluster.
    transactions: VecMap<(usize, ProducerId), TransactionState>,
    pub producers: VecMap<HostId, MovableProducer>,
    /// The group ids and input topics of the first cluster's readers that no failover moves.
    pub unmovable_readers: Vec<(Arc<str>, String)>,
    pub offsets: GroupOffsets,
    /// By log and group, the offsets that were committed, oldest first.
    commits: VecMap<(usize, Arc<str>), Vec<Offset>>,
    /// By cluster and topic, the overrides that the topic was created with, and those that it has now.
    pub configs: VecMap<(usize, String), TopicConfigs>,
    /// By cluster, the configs that provide the defaults of its topics.
    defaults: Vec<BrokerConfig>,
    pub lost: VecMap<usize, ContributingEvent>,
    pub failovers: Vec<SiteFailover>,
    /// The cluster to which the groups have last moved.
    pub groups_at: Option<usize>,
    /// When a fault that may affect a flow last began or ended.
    pub disturbed_at: Instant,
    /// When a flow or a moved group last made progress.
    progress_at: Instant,
    /// The following are set at the end of the run.
    pub clusters: Vec<FinalCluster>,
    pub copied: Vec<CopiedPartition>,
    /// The time at which the run ended, if it had waited for the flows and the groups.
    pub completed_at: Option<Instant>,
}

/// The overrides of one topic, as its cluster has committed them.
#[derive(Debug, Clone, Default)]
pub struct TopicConfigs {
    pub created_at: Instant,
    /// The names of the overrides that the topic has had since its creation.
    pub initial: VecSet<String>,
    pub current: ConfigMap,
    /// The last value of each override that was deleted.
    pub deleted: ConfigMap,
}

impl SiteModel {
    /// Creates the model for the plan of the first cluster and its sites.
    pub fn new(plan: &Plan, sites: &Sites) -> SiteModel {
        let flows = sites.mirrors.iter().map(|mirror| Flow {
            name: sites.flow_name(mirror),
            planned: mirror.clone(),
            topics: VecMap::new(),
            partitions: VecMap::new(),
            requests: Vec::new(),
            running: VecSet::new(),
            inactive: VecMap::new(),
            transactions: VecMap::new(),
        });
        let mut groups: VecMap<Arc<str>, MovableGroup> = VecMap::new();
        for member in plan.movable_members().filter(|member| !plan.standby.contains(&member.host)) {
            let (group, config) =
                (groups.entry(member.group.as_str().into()).or_default(), &member.config.typed().consumer);
            group.topics.extend(member.topics.iter().cloned());
            group.reset_policy =
                group.reset_policy.take().or(config.skipping_reset_policy().map(|policy| policy.to_string()));
            group.needs_kraft |= config.is_assigned_by_broker();
            group.needs_offsets |= config.auto_offset_reset == OffsetReset::None;
        }
        let members = plan.movable_members().chain(sites.all.iter().flat_map(|site| &site.standby_members));
        let producers =
            plan.producers.iter().chain(sites.all.iter().flat_map(|site| &site.standby_producers));
        let streams =
            plan.members.iter().filter(|one| one.config.typed().consumer.protocol == GroupProtocol::Streams);
        SiteModel {
            sites: sites.clone(),
            logs: Vec::new(),
            newest: vec![VecMap::new(); sites.all.len()],
            flows: flows.collect(),
            groups,
            members: members.map(|member| (member.host, member.group.as_str().into())).collect(),
            streams_groups: streams.map(|member| member.group.clone()).collect(),
            applications: plan
                .clients()
                .into_iter()
                .filter(|host| sites.mirrors.iter().all(|one| !one.nodes.contains(host)))
                .collect(),
            transactional: VecSet::new(),
            transactions: VecMap::new(),
            producers: producers
                .filter(|one| one.records.is_none())
                .map(|one| (one.host, Default::default()))
                .collect(),
            unmovable_readers: plan
                .unmovable_readers()
                .iter()
                .map(|&(id, topic)| (id.into(), topic.into()))
                .collect(),
            offsets: VecMap::new(),
            commits: VecMap::new(),
            configs: VecMap::new(),
            defaults: plan.clusters().map(|cluster| cluster.first_broker_config().clone()).collect(),
            lost: VecMap::new(),
            failovers: Vec::new(),
            groups_at: None,
            disturbed_at: Instant::ZERO,
            progress_at: Instant::ZERO,
            clusters: Vec::new(),
            copied: Vec::new(),
            completed_at: None,
        }
    }

    /// Returns the clusters and flows of the plan.
    pub fn sites(&self) -> &Sites {
        &self.sites
    }

    /// Returns whether the site of a cluster is gone.
    pub fn is_lost(&self, cluster: usize) -> bool {
        self.lost.contains_key(&cluster)
    }

    /// Returns the cluster to which a failover has last moved the groups.
    pub fn moved_groups_cluster(&self) -> Option<usize> {
        self.groups_at
    }

    /// Notes the loss of a site by this fault.
    pub fn lose_site(&mut self, cluster: usize, fault: ContributingEvent) {
        self.lost.entry(cluster).or_insert(fault);
        for (&(own, producer), state) in &self.transactions {
            if (own, *state) == (cluster, TransactionState::PrepareCommit) {
                let logs = self.logs.iter_mut().filter(|log| log.cluster == cluster);
                logs.for_each(|log| log.commit_without_marker(producer));
            }
        }
    }

    /// Notes the start of a failover from a cluster.
    pub fn begin_failover(&mut self, action: Failover, from: usize, began: ContributingEvent) {
        let waits = self.producers.values().filter_map(|one| one.waiting_since);
        let loss = self.lost.get(&from).map(|loss| loss.at);
        self.failovers.push(SiteFailover {
            interrupted_at: waits.chain(loss).fold(began.at, Instant::min),
            action,
            from,
            began,
            producers_started: None,
            groups_started: None,
        });
    }

    /// Notes that the current failover starts the producers.
    pub fn start_producers(&mut self, now: Instant) {
        self.failovers.last_mut().into_iter().for_each(|last| last.producers_started = Some(now));
        self.producers.values_mut().for_each(MovableProducer::on_failover);
    }

    /// Notes that the current failover starts the groups on this cluster.
    pub fn start_groups(&mut self, cluster: usize, now: Instant) {
        self.failovers
            .last_mut()
            .into_iter()
            .for_each(|last| last.groups_started = Some((now, self.offsets.clone())));
        (self.groups_at, self.progress_at) = (Some(cluster), now);
        self.groups
            .values_mut()
            .for_each(|group| (group.caught_up, group.exit, group.is_resuming) = (VecMap::new(), None, true));
    }

    /// Completes the model with the final state of each cluster. `completed_at` is the time of the end, unless the run
    /// was stopped before it had settled.
    pub fn finish(&mut self, mut clusters: Vec<FinalCluster>, completed_at: Option<Instant>) {
        for log in self.logs.iter_mut().filter(|log| !log.is_deleted) {
            log.finish(clusters[log.cluster].logs.remove(&log.id.partition));
        }
        (self.clusters, self.completed_at) = (clusters, completed_at);
        let mut copied = Vec::new();
        for (cluster, partitions) in self.newest.iter().enumerate() {
            for partition in partitions.keys() {
                let flows = self.flows_of(cluster, partition).map(Some);
                let original = (!self.lost.is_empty() || !self.failovers.is_empty()).then_some(None);
                copied.extend(flows.chain(original).map(|flow| self.join(cluster, partition, flow)));
            }
        }
        copied.retain(|one| !one.records.is_empty());
        self.copied = copied;
        self.mark_survivors();
    }

    /// Returns the indexes of the flows that copy a partition of a cluster.
    pub fn flows_of(&self, cluster: usize, partition: &TopicPartition) -> impl Iterator<Item = usize> {
        let copies =
            move |flow: &Flow| flow.planned.from == cluster && flow.topics.contains_key(&partition.topic);
        self.flows.iter().enumerate().filter(move |(_, flow)| copies(flow)).map(|(index, _)| index)
    }

    /// Returns each source partition that a flow has started to copy, with its index, the flow and the flow's history.
    pub fn mirrored(&self) -> impl Iterator<Item = (usize, &CopiedPartition, &Flow, &FlowPartition)> {
        self.copied.iter().enumerate().filter_map(|(index, one)| {
            let flow = &self.flows[one.flow?];
            Some((index, one, flow, flow.partitions.get(&one.partition)?))
        })
    }

    /// Returns the effective configs of a topic of a cluster, if it exists.
    pub fn topic_config(&self, cluster: usize, topic: &str) -> Option<TopicConfig> {
        TopicConfig::resolve(
            &self.defaults[cluster],
            &self.configs.get(&(cluster, topic.to_owned()))?.current,
        )
        .ok()
    }

    /// Returns the config with which a flow's copy of a topic keeps less than the topic, if there is one.
    pub fn shorter_retention(&self, flow: &Flow, topic: &str) -> Option<ShorterRetention> {
        let copy = self.topic_config(flow.planned.to, flow.topics.get(topic)?)?;
        ShorterRetention::of(&self.topic_config(flow.planned.from, topic)?, &copy)
    }

    pub fn name(&self, cluster: usize) -> &str {
        &self.sites.all[cluster].name
    }

    fn log_of(&self, cluster: usize, partition: &TopicPartition) -> Option<usize> {
        self.newest[cluster].get(partition).copied()
    }

    pub fn target_log(&self, flow: &Flow, partition: &TopicPartition) -> Option<usize> {
        self.log_of(flow.planned.to, &flow.copy_of(partition)?)
    }
}
