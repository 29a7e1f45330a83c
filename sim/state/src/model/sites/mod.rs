//! What connects the clusters of a run: what MirrorMaker has copied, and what the groups have read before and after a
//! failover. Hosts, faults and logs are those of each cluster's [`Model`]. Clusters are given by index.
//!
//! | file | contents |
//! |---|---|
//! | `log.rs` | when the records of a log were committed, lost and deleted |
//! | `flow.rs` | the history of one MirrorMaker flow |
//! | `interruptions.rs` | when the time bounds of a flow apply |
//! | `groups.rs` | the groups that a failover can move |
//! | `producers.rs` | the producers that a failover can move |
//! | `observe.rs` | updates the model with each event |
//! | `progress.rs` | whether the flows and the moved groups have caught up |
//! | `copies.rs` | joins records with their copies at the end |

mod copies;
mod flow;
mod groups;
mod interruptions;
mod log;
mod observe;
mod producers;
mod progress;

use std::ops::RangeInclusive;
use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::config::TopicConfig;
use broker::ids::{Offset, ProducerId, TopicPartition};
use broker::time::Instant;
use broker::trace::TransactionState;
use plan::trace::HostState;
use plan::{HostId, Plan, ShorterRetention, Sites};
use scenarios::model::{AlterTarget, ConfigMap, Failover, Operation};

use crate::{CheckerConfig, Model};

pub use copies::{CopiedPartition, Record};
pub use flow::{AckedCopy, Flow, FlowPartition, OffsetPair, Pass, Read, StateAtLoss};
pub use groups::{GroupCommit, Jump, MissingOffset, MovableGroup};
pub use log::{Ack, LogHistory, LogKey, RecordDigest, SiteLog};

use self::interruptions::Interruptions;
use self::producers::MovableProducer;
use super::ContributingEvent;
use crate::FinalLogs;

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
    /// When the groups were started on their new cluster.
    pub groups_started: Option<Instant>,
}

/// The state of one cluster at the end of a run.
#[derive(Debug, Clone, Default)]
pub struct FinalCluster {
    /// The records in the leaders' logs.
    pub logs: FinalLogs,
    /// The content of those records.
    pub digests: VecMap<TopicPartition, Vec<RecordDigest>>,
    /// What keeps the cluster from serving every client, if anything does.
    pub impairment: Option<String>,
    /// Whether a broker stays out of service, so that topics with many replicas cannot be created.
    pub lacks_broker: bool,
}

/// The model of all clusters of a run. It receives their events, and the first cluster's checker receives it at the end.
#[derive(Debug, Clone, Default)]
pub struct SiteModel {
    pub sites: Sites,
    /// The hosts, faults and logs of each cluster. Unlike a checker's instance, these continue after any loss.
    models: Vec<Model>,
    histories: VecMap<LogKey, LogHistory>,
    pub flows: Vec<Flow>,
    pub groups: VecMap<Arc<str>, MovableGroup>,
    /// The group of each of their members, standby members included.
    members: VecMap<HostId, Arc<str>>,

    transactional: VecSet<HostId>,
    /// The state of each transactional producer id, by cluster.
    transactions: VecMap<(usize, ProducerId), TransactionState>,
    pub producers: VecMap<HostId, MovableProducer>,

    /// By cluster, group and partition, the changes of the committed offset, oldest first.
    pub commits: VecMap<(usize, Arc<str>, TopicPartition), Vec<GroupCommit>>,
    /// The offsets to which an operator has reset a group.
    requested_offsets: VecSet<(Arc<str>, TopicPartition, Offset)>,
    /// When each client first started.
    client_starts: VecMap<HostId, Instant>,
    /// By cluster and topic, the overrides that the topic was created with, and those that it has now.
    pub configs: VecMap<(usize, String), TopicConfigs>,
    /// The plan of each cluster.
    pub plans: Vec<Plan>,
    pub lost: VecMap<usize, ContributingEvent>,
    pub failovers: Vec<SiteFailover>,
    /// The cluster to which the groups have last moved.
    pub groups_at: Option<usize>,

    /// The time and the number of each event at which an anomaly or a cause can begin.
    events: Vec<(Instant, u64)>,
    /// When a flow last made progress.
    pub progress_at: Instant,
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
    /// The overrides after each change, with its time.
    pub history: Vec<(Instant, ConfigMap)>,
    pub current: ConfigMap,
    /// The last value of each override that was deleted.
    pub deleted: ConfigMap,
}

impl TopicConfigs {
    /// Returns the value of an override at the start of a period, and after each change of the topic within it.
    pub fn values(&self, name: &str, period: RangeInclusive<Instant>) -> Vec<Option<&String>> {
        let first =
            self.history.iter().rfind(|(at, _)| at <= period.start()).and_then(|(_, all)| all.get(name));
        let later = self.history.iter().filter(|(at, _)| at > period.start() && at <= period.end());
        let mut values: Vec<_> = [first].into_iter().chain(later.map(|(_, all)| all.get(name))).collect();
        values.dedup();
        values
    }
}

impl SiteModel {
    /// Creates the model for the plan of the first cluster, its sites, and the configuration of each cluster.
    pub fn new(plan: &Plan, sites: &Sites, configs: Vec<CheckerConfig>) -> SiteModel {
        let plans: Vec<_> = plan.clusters().cloned().collect();
        let flows = sites.mirrors.iter().map(|mirror| Flow {
            name: sites.flow_name(mirror),
            planned: mirror.clone(),
            topics: VecMap::new(),
            partitions: VecMap::new(),
            requests: Vec::new(),
            interruptions: Interruptions::new(mirror, &plans, &configs[0]),
            at_loss: VecMap::new(),
        });
        let mut model = SiteModel {
            sites: sites.clone(),
            flows: flows.collect(),
            groups: MovableGroup::all(plan, &configs[0]),
            ..SiteModel::default()
        };
        for (cluster_plan, config) in plans.iter().zip(configs) {
            model.models.push(Model::new(CheckerConfig { recent_records: None, ..config }));
            let can_move =
                |host| !plan.is_foreign(host) || cluster_plan.multi_cluster.moved_clients.contains(&host);
            for (group, host, _) in cluster_plan.all_members().filter(|(_, host, _)| can_move(*host)) {
                model.members.insert(host, group.as_str().into());
            }
            for producer in cluster_plan
                .producers
                .iter()
                .filter(|producer| producer.records.is_none() && can_move(producer.host))
            {
                model.producers.insert(producer.host, MovableProducer::default());
            }
        }
        SiteModel { plans, ..model }
    }

    /// Returns whether the site of a cluster is gone.
    pub fn is_lost(&self, cluster: usize) -> bool {
        self.lost.contains_key(&cluster)
    }

    /// Returns the number of groups and consumers that were on a site when it was lost, and have not moved since.
    pub fn lost_readers(&self) -> usize {
        let movable = if self.is_lost(self.groups_at.unwrap_or(0)) { self.groups.len() } else { 0 };
        let mut fixed = VecSet::new();
        for cluster in self.lost.keys() {
            let plan = &self.plans[*cluster];
            let staying = plan.all_members().filter(|(_, host, _)| !self.members.contains_key(host));
            fixed.extend(staying.map(|(group, ..)| (cluster, group)));
            fixed.extend(plan.applications.iter().map(|application| (cluster, &application.group)));
            let consumers = plan.consumers.iter().filter(|consumer| !consumer.is_verifier);
            fixed.extend(consumers.map(|consumer| (cluster, &plan.hosts[consumer.host.0 as usize].name)));
        }
        fixed.len() + movable
    }

    /// Notes the loss of a site by this fault.
    pub fn lose_site(&mut self, cluster: usize, fault: ContributingEvent) {
        for index in 0..self.flows.len() {
            let flow = &self.flows[index];
            if flow.planned.from == cluster && !self.is_lost(cluster) {
                let partitions = self.newest_logs(cluster).map(|log| &log.model.id.partition);
                let states =
                    partitions.map(|partition| (partition.clone(), self.state_of(flow, partition))).collect();
                self.flows[index].at_loss = states;
            }
        }
        let at = self.lost.entry(cluster).or_insert(fault).at;
        self.interrupt_flows(at);
        for (&(coordinator_cluster, producer), state) in &self.transactions {
            if (coordinator_cluster, *state) == (cluster, TransactionState::PrepareCommit) {
                for (_, log) in self.histories.iter_mut().filter(|(key, _)| key.cluster == cluster) {
                    log.committing.push(producer);
                }
            }
        }
    }

    fn state_of(&self, flow: &Flow, partition: &TopicPartition) -> StateAtLoss {
        let is_active = |node: &HostId| self.models[0].is_running(*node);
        let copy = self.target_log(flow, partition).map(|log| self.log(log).model);
        let target = &self.models[flow.planned.to];
        let state = copy.and_then(|log| log.partition.as_ref());
        StateAtLoss {
            has_task: match flow.partitions.get(partition) {
                Some(mirrored) => {
                    mirrored.passes.iter().any(|pass| pass.is_running() && pass.host.iter().any(is_active))
                }
                None => flow.planned.nodes.iter().any(is_active),
            },
            has_leader: copy
                .and_then(|log| target.leader_of(log))
                .is_some_and(|host| target.is_running(host)),
            is_below_min_isr: state
                .is_some_and(|state| state.leader.is_some() && (state.isr.len() as i32) < state.min_isr),
        }
    }

    /// Returns whether every node of a flow is down.
    pub fn has_no_node(&self, flow: &Flow) -> bool {
        flow.planned.nodes.iter().all(|node| self.models[0].cluster().state(*node) == HostState::Down)
    }

    /// Notes the start of a failover from a cluster.
    pub fn begin_failover(&mut self, action: Failover, from: usize, began: ContributingEvent) {
        let waits = self.producers.values().filter_map(|producer| producer.waiting_since);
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
        if let Some(last) = self.failovers.last_mut() {
            last.producers_started = Some(now);
        }
        for producer in self.producers.values_mut() {
            producer.on_failover();
        }
    }

    /// Notes that the current failover starts the groups on this cluster.
    pub fn start_groups(&mut self, cluster: usize, now: Instant) {
        if let Some(last) = self.failovers.last_mut() {
            last.groups_started = Some(now);
        }
        self.discard_open_transactions();
        self.groups_at = Some(cluster);
        for group in self.groups.values_mut() {
            group.caught_up.clear();
            group.first_positions.clear();
            group.has_exited = false;
            group.is_resuming = true;
        }
    }

    /// Completes the model with the final state of each cluster. `completed_at` is the time of the end, unless the run
    /// was stopped before it had settled.
    pub fn finish(&mut self, mut clusters: Vec<FinalCluster>, completed_at: Option<Instant>) {
        for (key, log) in self.histories.iter_mut().filter(|(_, log)| log.deleted_at.is_none()) {
            let partition = &self.models[key.cluster].log(key.index).id.partition;
            log.digests = clusters[key.cluster].digests.remove(partition).unwrap_or_default();
            log.finish(clusters[key.cluster].logs.remove(partition));
        }
        self.clusters = clusters;
        self.completed_at = completed_at;
        let mut copied = Vec::new();
        for cluster in 0..self.models.len() {
            for partition in self.models[cluster].log_index.newest.keys() {
                let flows = self.flows_of(cluster, partition).map(Some);
                let original = (!self.lost.is_empty() || !self.failovers.is_empty()).then_some(None);
                copied.extend(flows.chain(original).map(|flow| self.join(cluster, partition, flow)));
            }
        }
        copied.retain(|log| !log.records.is_empty());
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
        self.copied.iter().enumerate().filter_map(|(index, copied)| {
            let flow = &self.flows[copied.flow?];
            Some((index, copied, flow, flow.partitions.get(&copied.partition)?))
        })
    }

    /// Returns the effective configs of a topic of a cluster, if it exists.
    pub fn topic_config(&self, cluster: usize, topic: &str) -> Option<TopicConfig> {
        TopicConfig::resolve(
            self.plans[cluster].first_broker_config(),
            &self.configs.get(&(cluster, topic.to_owned()))?.current,
        )
        .ok()
    }

    /// Returns every effective config that a topic can have had.
    pub fn past_topic_configs(&self, cluster: usize, topic: &str) -> Vec<TopicConfig> {
        let plan = &self.plans[cluster];
        let none = ConfigMap::new();
        let mut brokers: Vec<_> =
            plan.brokers().iter().map(|host| plan.hosts[host.0 as usize].config.typed().clone()).collect();
        for operation in plan.operations() {
            if let Operation::Alter { whose: AlterTarget::Brokers | AlterTarget::Broker(_), config } =
                operation
            {
                brokers.push(plan.first_broker_config().with_overrides([config]));
            }
        }
        let history = self
            .configs
            .get(&(cluster, topic.to_owned()))
            .into_iter()
            .flat_map(|topic_configs| &topic_configs.history);
        let overrides = history.map(|(_, values)| values).chain([&none]);
        overrides
            .flat_map(|overrides| {
                brokers.iter().filter_map(|broker| TopicConfig::resolve(broker, overrides).ok())
            })
            .collect()
    }

    /// Returns the config with which a flow's copy of a topic keeps less than the topic, if there is one.
    pub fn shorter_retention(&self, flow: &Flow, topic: &str) -> Option<ShorterRetention> {
        let copy = self.topic_config(flow.planned.to, flow.topics.get(topic)?)?;
        ShorterRetention::of(&self.topic_config(flow.planned.from, topic)?, &copy)
    }

    pub fn name(&self, cluster: usize) -> &str {
        &self.sites.all[cluster].name
    }

    /// Returns the number of the last event up to this time at which an anomaly or a cause can have begun.
    pub fn event_at(&self, time: Instant) -> u64 {
        self.events[..self.events.partition_point(|(at, _)| *at <= time)]
            .last()
            .map_or(0, |(_, event)| *event)
    }

    /// Returns the logs that a partition has had, oldest first.
    pub fn logs_of<'a>(
        &'a self,
        cluster: usize,
        partition: &'a TopicPartition,
    ) -> impl Iterator<Item = SiteLog<'a>> {
        self.logs(cluster).filter(move |log| log.id.partition == *partition)
    }

    /// Returns a log with its history.
    pub fn log(&self, key: LogKey) -> SiteLog<'_> {
        SiteLog { key, model: self.models[key.cluster].log(key.index), history: &self.histories[&key] }
    }

    /// Returns the logs of a cluster's topics, deleted ones included.
    pub fn logs(&self, cluster: usize) -> impl Iterator<Item = SiteLog<'_>> {
        self.histories.keys().filter(move |key| key.cluster == cluster).map(|key| self.log(*key))
    }

    fn newest_logs(&self, cluster: usize) -> impl Iterator<Item = SiteLog<'_>> {
        self.logs(cluster).filter(move |log| self.log_of(cluster, &log.id.partition) == Some(log.key))
    }

    fn log_of(&self, cluster: usize, partition: &TopicPartition) -> Option<LogKey> {
        Some(LogKey { cluster, index: self.models[cluster].log_of(partition)? })
            .filter(|key| self.histories.contains_key(key))
    }

    pub fn target_log(&self, flow: &Flow, partition: &TopicPartition) -> Option<LogKey> {
        self.log_of(flow.planned.to, &flow.copy_of(partition)?)
    }
}
