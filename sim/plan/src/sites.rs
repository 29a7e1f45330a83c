//! The plan of a run with several clusters.
//!
//! Each cluster has a plan of its own. A host has the same id in all of them, and is [foreign](Plan::is_foreign) in all but
//! one. The first cluster's plan has the [`Sites`], and MirrorMaker's nodes are among its clients.
//!
//! Limit (several clusters): a flow may not write to a topic that clients of its target write. That excludes
//! `IdentityReplicationPolicy` in a cycle of flows, with which the real MirrorMaker copies each record
//! without end.

mod failover;

use broker::TRANSACTION_STATE_TOPIC;
use broker::group::OFFSETS_TOPIC;
use broker::time::Duration;
use scenarios::model::{ClusterLink, Micros, Mirror, PhaseEnd, Scenario, Span};
use serde::{Deserialize, Serialize};

use super::build::{parse_configs, push_client};
use super::sample::sample_value;
use super::{HostId, Plan, PlanError, PlannedChecks, PlannedLink, ProducerExit};
use crate::config::{Configs, MirrorConfig};
use crate::seed::Seed;

/// The default of `metadata.max.age.ms` and `max.poll.interval.ms`, the longest waits of a client.
const LONGEST_CLIENT_WAIT: Duration = Duration::from_secs(300);
/// The time allowed for the requests and rebalances that follow a long wait. Source: ours.
const RECOVERY_TIME: Duration = Duration::from_secs(180);

/// What the other clusters of a run add to the plan of one. It is empty if the run has only one cluster.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct MultiCluster {
    /// The number of hosts, at the start of the plan's `hosts`, that belong to other clusters.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub hosts_before: u32,
    /// The number of such hosts at the end.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub hosts_after: u32,
    /// The clients that stay down until a failover moves their originals to this cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moved_clients: Vec<HostId>,
    /// The topics to which MirrorMaker copies the records of applications.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copies: Vec<String>,
    /// Those of `copies` that MirrorMaker writes in transactions (KIP-618).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub transactional_copies: Vec<String>,
}

fn is_zero(count: &u32) -> bool {
    *count == 0
}

/// The clusters of a run, and what connects them. Clusters are given by index.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Sites {
    /// The site of each cluster, the first cluster first.
    pub all: Vec<Site>,
    /// The plans of all clusters but the first.
    pub others: Vec<Plan>,
    /// The MirrorMaker flows.
    pub mirrors: Vec<PlannedMirror>,
}

/// The site of one cluster.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Site {
    /// The cluster's name, which is its alias in MirrorMaker.
    pub name: String,

    /// The machines that are lost with the site: the cluster, its clients, and the nodes of the flows into it.
    pub hosts: Vec<HostId>,
}

/// One MirrorMaker flow.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PlannedMirror {
    /// The index of the source cluster.
    pub from: usize,
    /// The index of the target cluster.
    pub to: usize,
    /// The hosts that run MirrorMaker.
    pub nodes: Vec<HostId>,
    /// MirrorMaker's configs.
    pub config: Configs<MirrorConfig>,
}

impl Sites {
    /// Returns the index of the cluster with this name. Panics if there is none, which the scenario's validation rules out.
    pub fn index_of(&self, name: &str) -> usize {
        self.all.iter().position(|site| site.name == name).expect("the scenario declares the cluster")
    }

    /// Returns the name of a flow, as in `primary->backup`.
    pub fn flow_name(&self, mirror: &PlannedMirror) -> String {
        format!("{}->{}", self.all[mirror.from].name, self.all[mirror.to].name)
    }

    /// Returns the name of the copy that a flow makes of a topic of its source; `None` if it excludes the topic.
    pub fn copy_of(&self, mirror: &PlannedMirror, topic: &str) -> Option<String> {
        let config = mirror.config.typed();
        let source = &self.all[mirror.from].name;
        let target = &self.all[mirror.to].name;
        if !config.mirrors_topic(topic, target) {
            return None;
        }
        Some(config.remote_topic(source, topic))
    }

    /// Returns the longest time for which MirrorMaker or a moved group may make no progress after the last fault.
    pub fn settle_timeout(&self) -> Duration {
        let configs = self.mirrors.iter().map(|mirror| mirror.config.typed());
        let waits = configs.map(|config| config.rebalance_delay + config.refresh_topics_interval);
        waits.fold(LONGEST_CLIENT_WAIT, Duration::max) + RECOVERY_TIME
    }

    /// Returns whether clients can fail over to this cluster: it is the first, or a flow leads there from the first.
    ///
    /// Limit (several clusters): clients can move only to a cluster that has a flow from the first.
    pub fn accepts_clients(&self, cluster: usize) -> bool {
        cluster == 0 || self.mirrors.iter().any(|mirror| (mirror.from, mirror.to) == (0, cluster))
    }
}

impl Plan {
    /// Returns the plan of each cluster, beginning with this one.
    pub fn clusters(&self) -> impl Iterator<Item = &Plan> {
        std::iter::once(self).chain(self.sites.iter().flat_map(|sites| &sites.others))
    }

    /// Returns the plan of a cluster of this run, with the check levels, expectations, defects and time limit of this one.
    pub fn with_run_settings(&self, cluster: &Plan) -> Plan {
        Plan {
            checks: PlannedChecks { levels: self.checks.levels.clone(), ..cluster.checks.clone() },
            expect: self.expect.clone(),
            defects: self.defects.clone(),
            time_limit_us: self.time_limit_us,
            ..cluster.clone()
        }
    }

    /// Returns whether a host belongs to another cluster.
    pub fn is_foreign(&self, host: HostId) -> bool {
        host.0 < self.multi_cluster.hosts_before
            || self.multi_cluster.hosts_after > 0
                && (host.0 + self.multi_cluster.hosts_after) as usize >= self.hosts.len()
    }

    /// Returns whether the run has other clusters than this one.
    pub fn has_other_clusters(&self) -> bool {
        self.multi_cluster.hosts_before + self.multi_cluster.hosts_after > 0
    }

    /// Returns whether MirrorMaker writes to this topic: it is a copy, or one of MirrorMaker's own.
    pub fn is_written_by_mirror(&self, topic: &str) -> bool {
        let is_own = topic.starts_with("__") || self.topics.iter().any(|planned| planned.name == topic);
        self.has_other_clusters() && (!is_own || self.multi_cluster.copies.iter().any(|copy| copy == topic))
    }

    /// Adds the scenario's further clusters, flows and moved clients to the plan of its first cluster.
    pub(super) fn add_sites(&mut self, scenario: &Scenario) -> Result<(), PlanError> {
        let scenarios = std::iter::once(scenario).chain(&scenario.sites.others);
        let all = scenarios.map(|of_cluster| Site {
            name: of_cluster.cluster.name.clone().unwrap_or_default(),
            ..Site::default()
        });
        let mut sites = Sites { all: all.collect(), others: Vec::new(), mirrors: Vec::new() };
        for mirror in &scenario.sites.mirrors {
            self.add_mirror(mirror, &mut sites)?;
        }
        // A planned failover waits for their exit.
        for producer in &mut self.producers {
            producer.exit.get_or_insert(ProducerExit::AfterFlush);
        }
        let mut plans = vec![self.clone()];
        failover::add_moved_clients(self, &mut plans, &sites, scenario)?;
        for (other, site) in scenario.sites.others.iter().zip(&sites.all[1..]) {
            let seed = Seed(self.seed.derive(&format!("cluster/{}", site.name)));
            let mut plan = Plan::of_one_cluster(other, "", seed, &plans)?.named(&site.name);
            plan.source.variant = None; // The first plan names the source.
            plans.push(plan);
            failover::add_moved_clients(self, &mut plans, &sites, scenario)?;
        }
        sites.add_copies(&mut plans);
        for (mirror, table) in sites.mirrors.iter().zip(&scenario.sites.mirrors) {
            sites.check_mirror(mirror, table.span, &plans)?;
        }
        sites.extend_time_limits(&mut plans);
        sites.connect(&mut plans, scenario);
        *self = plans.remove(0);
        self.sites = Some(Box::new(Sites { others: plans, ..sites }));
        Ok(())
    }

    /// Checks that clients read topics of their cluster or copies, and write only to its topics.
    pub(super) fn check_topics(&self) -> Result<(), PlanError> {
        let reads = self.subscriptions().filter(|(_, topic)| !self.multi_cluster.copies.contains(topic));
        for (host, topic) in reads.chain(self.written_topics()) {
            if self.topics.iter().all(|planned| planned.name != *topic)
                && !self.multi_cluster.moved_clients.contains(&host)
            {
                return Err(PlanError::UnknownTopic {
                    client: self.host_name(host).into(),
                    topic: topic.clone(),
                });
            }
        }
        Ok(())
    }

    /// Returns each client with each topic that it reads.
    fn subscriptions(&self) -> impl Iterator<Item = (HostId, &String)> {
        let members =
            self.all_members().flat_map(|(_, host, topics)| topics.iter().map(move |topic| (host, topic)));
        members.chain(self.consumers.iter().map(|consumer| (consumer.host, &consumer.topic)))
    }

    /// Returns each client with each topic that it writes.
    fn written_topics(&self) -> impl Iterator<Item = (HostId, &String)> {
        let members =
            self.members.iter().flat_map(|member| member.writes().map(|topic| (member.host, topic)));
        members.chain(self.producers.iter().map(|producer| (producer.host, &producer.topic)))
    }

    fn add_mirror(&mut self, mirror: &Mirror, sites: &mut Sites) -> Result<(), PlanError> {
        let Mirror { name, from, to, nodes, config, span: _ } = mirror;
        let count = sample_value(nodes, &mut self.seed.stream(&format!("plan/client/{name}/count")));
        let nodes: Vec<_> = (0..count).map(|n| push_client(&mut self.hosts, format!("{name}-{n}"))).collect();
        let from = sites.index_of(from);
        let to = sites.index_of(to);
        sites.all[to].hosts.extend(&nodes);
        sites.mirrors.push(PlannedMirror { from, to, nodes, config: parse_configs(name, config.clone())? });
        Ok(())
    }

    /// Appends the cluster's name to the names that every cluster has, as in `broker-0.backup`.
    fn named(mut self, cluster: &str) -> Plan {
        for index in self.multi_cluster.hosts_before as usize..self.hosts.len() {
            if self.hosts[index].kind.is_server() || self.is_internal(HostId(index as u32)) {
                self.hosts[index].name += &format!(".{cluster}");
            }
        }
        for fault in self.faults.iter_mut().filter(|fault| fault.is_chaos) {
            fault.id += &format!(".{cluster}");
        }
        self
    }

    /// Returns the remedy if this cluster cannot create the topic of a coordinator that a flow into it needs.
    fn missing_coordinator(&self, config: &MirrorConfig) -> Option<String> {
        let broker = self.first_broker_config();
        let offsets = self.excess_replicas(OFFSETS_TOPIC, broker.offsets_topic_replication_factor);
        let transactions =
            self.excess_replicas(TRANSACTION_STATE_TOPIC, broker.transaction_topic_replication_factor);
        if config.is_exactly_once { offsets.or(transactions) } else { offsets }
    }
}

// The steps that join the plans of the clusters, which are given by index.
impl Sites {
    fn copies_by(&self, mirror: &PlannedMirror, source: &Plan) -> Vec<String> {
        let topics = source.topics.iter().map(|topic| &topic.name).chain(&source.multi_cluster.copies);
        topics.filter_map(|topic| self.copy_of(mirror, topic)).collect()
    }

    /// Sets [`MultiCluster::copies`]. Each round follows the copies through one more flow.
    fn add_copies(&self, plans: &mut [Plan]) {
        for mirror in self.all.iter().flat_map(|_| &self.mirrors) {
            for copy in self.copies_by(mirror, &plans[mirror.from]) {
                let MultiCluster { copies, transactional_copies, .. } = &mut plans[mirror.to].multi_cluster;
                if mirror.config.typed().is_exactly_once && !transactional_copies.contains(&copy) {
                    transactional_copies.push(copy.clone());
                }
                if !copies.contains(&copy) {
                    copies.push(copy);
                }
            }
        }
    }

    /// Gives each cluster the time to abort MirrorMaker's transactions, and its readers the time to find new copies.
    fn extend_time_limits(&self, plans: &mut [Plan]) {
        for (cluster, plan) in plans.iter_mut().enumerate() {
            let flows =
                self.mirrors.iter().filter(|mirror| mirror.to == cluster).map(|mirror| mirror.config.typed());
            let aborts =
                flows.filter(|flow| flow.is_exactly_once).map(|flow| flow.producer.transaction_timeout);
            let reads_copy = |host| {
                plan.subscriptions()
                    .any(|(reader, topic)| reader == host && plan.multi_cluster.copies.contains(topic))
            };
            let readers = plan.consumer_configs().filter(|(host, _)| reads_copy(*host));
            let wait =
                readers.map(|(_, config)| config.metadata_max_age).chain(aborts).max().unwrap_or_default();
            plan.settle_within_us = plan.settle_within_us.saturating_add(wait.as_micros() as u64);
        }
        let longest = plans.iter().map(|plan| plan.time_limit_us).max().unwrap_or(0);
        plans[0].time_limit_us =
            longest.saturating_add((self.settle_timeout().as_micros() as u64).saturating_mul(2));
    }

    /// Gives every cluster the hosts of the others, and adds the links between sites.
    fn connect(&mut self, plans: &mut [Plan], scenario: &Scenario) {
        let all = plans[plans.len() - 1].hosts.clone();
        for (plan, site) in plans.iter_mut().zip(&mut self.all) {
            let cluster_hosts = (plan.multi_cluster.hosts_before..plan.hosts.len() as u32).map(HostId);
            site.hosts.extend(
                cluster_hosts.filter(|host| self.mirrors.iter().all(|mirror| !mirror.nodes.contains(host))),
            );
            for host in &all[plan.hosts.len()..] {
                push_client(&mut plan.hosts, host.name.clone());
                plan.multi_cluster.hosts_after += 1;
            }
        }
        // The first cluster keeps the time.
        for phase in plans[1..].iter_mut().flat_map(|plan| &mut plan.phases) {
            if matches!(phase.end, PhaseEnd::For { .. }) {
                phase.end = PhaseEnd::For { length: Micros(0) };
            }
        }
        for ClusterLink { between, latency, loss } in &scenario.sites.links {
            let [left, right] = between.each_ref().map(|name| self.all[self.index_of(name)].hosts.clone());
            plans[0].infrastructure.network.links.push(PlannedLink {
                one: left,
                other: right,
                latency: latency.clone(),
                loss_ppm: loss.map(|loss| loss.0),
            });
        }
    }

    /// Checks that a flow can create its topics, and that the target's own clients write to no copy.
    fn check_mirror(&self, mirror: &PlannedMirror, span: Span, plans: &[Plan]) -> Result<(), PlanError> {
        let plan = |cluster: usize| &plans[cluster];
        let name = |cluster: usize| &self.all[cluster].name;
        let refuse = |reason| Err(PlanError::Mirror { flow: self.flow_name(mirror), reason, span });
        let config = mirror.config.typed();
        let internal = config.created_topics(name(mirror.from), name(mirror.to)).into_iter().map(|topic| {
            (
                if topic.is_on_source { mirror.from } else { mirror.to },
                topic.factor_config,
                topic.replication_factor,
            )
        });
        let mut too_high = Vec::new();
        for (cluster, key, factor) in
            internal.chain([(mirror.to, "replication.factor", config.replication_factor)])
        {
            let brokers = plan(cluster).initial_broker_count();
            let remedy = format!("{key} = {brokers}");
            if i64::from(factor) > brokers as i64 && !too_high.contains(&remedy) {
                too_high.push(remedy);
            }
        }
        if !too_high.is_empty() {
            return refuse(format!(
                "its topics need more brokers than the clusters have: set {}",
                too_high.join(", ")
            ));
        }
        if let Some(remedy) = plan(mirror.to).missing_coordinator(config) {
            return refuse(format!("it finds no coordinator on {}: {remedy}", name(mirror.to)));
        }
        let source = plan(mirror.from);
        let target = plan(mirror.to);
        let copies = self.copies_by(mirror, source);
        let written =
            target.written_topics().filter(|(host, _)| !target.multi_cluster.moved_clients.contains(host));
        let dead_letters = target.share_groups.values().filter_map(|group| group.dead_letter_topic());
        let mut written = written.map(|(_, topic)| topic.as_str()).chain(dead_letters);
        match written.find(|topic| copies.iter().any(|copy| copy == topic)) {
            Some(copy) => refuse(format!(
                "it would write to {copy}, which clients of {} write: exclude it with `topics.exclude`. With \
                 IdentityReplicationPolicy in a cycle of flows, MirrorMaker copies each record without end",
                name(mirror.to)
            )),
            None => Ok(()),
        }
    }
}

/// Returns the lowest number that no writer of any cluster has.
pub(super) fn next_writer(plans: &[Plan]) -> u32 {
    plans.iter().flat_map(Plan::writers).map(|(number, _)| number).max().unwrap_or(0) + 1
}
