//! The plan of a run with several clusters.
//!
//! Each cluster has a plan of its own. It lists the cluster's hosts first, and then all other hosts of the world as
//! [foreign hosts](Plan::foreign_hosts), so a cluster's host ids are a rotation of the world's ([`HostIds`]). The
//! first cluster's ids are the world's. Its plan has the [`Sites`], and MirrorMaker's nodes are among its clients.

use std::collections::BTreeSet;

use broker::group::OFFSETS_TOPIC;
use broker::time::Duration;
use broker::transaction::TRANSACTION_STATE_TOPIC;
use scenarios::model::{FaultAction, Micros, Mirror, PhaseEnd, Ppm, Processing, Scenario, SiteAction, Span};
use serde::{Deserialize, Serialize};

use super::build::{parse_configs, push_client};
use super::sample::sample_value;
use super::{
    HostId, Plan, PlanError, PlannedLink, PlannedMember, PlannedProducer, PlannedTopic, ProducerExit,
};
use crate::config::{Configs, FromConfigMap, MirrorConfig};
use crate::seed::Seed;

/// The default of `metadata.max.age.ms` and `max.poll.interval.ms`, the longest waits of a client.
const LONGEST_CLIENT_WAIT: Duration = Duration::from_secs(300);
/// The time allowed for the requests and rebalances that follow a long wait. Source: ours.
const RECOVERY_TIME: Duration = Duration::from_secs(180);

/// The clusters of a run, and what connects them. Clusters are given by index, and hosts by the world's ids.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Sites {
    /// The site of each cluster, in file order.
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
    /// The relation of the cluster's host ids to the world's.
    pub ids: HostIds,
    /// The machines that are lost with the site: the cluster, its clients, and the nodes of the flows into it.
    pub hosts: Vec<HostId>,
    /// The producers that a failover to this cluster starts.
    pub standby_producers: Vec<PlannedProducer>,
    /// The group members that a failover to this cluster starts. They read their topics and the copies of them.
    pub standby_members: Vec<PlannedMember>,
}

/// Converts between the host ids of one cluster's plan and those of the world.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostIds {
    /// The world's id of the cluster's first host.
    first: u32,
    /// The number of hosts in the world.
    count: u32,
}

impl HostIds {
    /// Returns the world's id of a host of the cluster's plan.
    pub fn to_world(self, host: HostId) -> HostId {
        HostId((host.0 + self.first) % self.count)
    }

    /// Returns the id that a host of the world has in the cluster's plan.
    pub fn to_cluster(self, host: HostId) -> HostId {
        HostId((host.0 + self.count - self.first) % self.count)
    }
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
        let (config, source, target) =
            (mirror.config.typed(), &self.all[mirror.from].name, &self.all[mirror.to].name);
        config.mirrors_topic(topic, target).then(|| config.remote_topic(source, topic))
    }

    /// Returns whether a flow writes to this topic of a cluster: it is one of MirrorMaker's own, or has the name of a copy.
    pub fn is_written_by_mirror(&self, cluster: usize, topic: &str) -> bool {
        self.mirrors.iter().any(|mirror| {
            let (config, source) = (mirror.config.typed(), &self.all[mirror.from].name);
            let own = config.created_topics(source, &self.all[mirror.to].name);
            let original = topic.strip_prefix(&config.remote_topic(source, "")).unwrap_or(topic);
            own.iter().any(|one| {
                one.name == topic && cluster == if one.is_on_source { mirror.from } else { mirror.to }
            }) || cluster == mirror.to && self.copy_of(mirror, original).as_deref() == Some(topic)
        })
    }

    /// Returns the longest time for which MirrorMaker or a moved group may make no progress after the last fault.
    pub fn settle_timeout(&self) -> Duration {
        let configs = self.mirrors.iter().map(|mirror| mirror.config.typed());
        let waits = configs.map(|config| config.rebalance_delay + config.refresh_topics_interval);
        waits.fold(LONGEST_CLIENT_WAIT, Duration::max) + RECOVERY_TIME
    }

    /// Returns whether clients can fail over to this cluster: it is the first, or a flow leads there from the first.
    pub fn accepts_clients(&self, cluster: usize) -> bool {
        cluster == 0 || self.mirrors.iter().any(|mirror| (mirror.from, mirror.to) == (0, cluster))
    }

    /// Returns the topics that a group reads on a cluster to get all records of these.
    fn subscription(&self, cluster: usize, topics: &[String]) -> Vec<String> {
        let flows =
            self.mirrors.iter().filter(|mirror| mirror.to == cluster && self.accepts_clients(mirror.from));
        let copies = flows.flat_map(|mirror| topics.iter().filter_map(|topic| self.copy_of(mirror, topic)));
        topics.iter().cloned().chain(copies.filter(|copy| !topics.contains(copy))).collect()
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
            checks: self.checks.clone(),
            expect: self.expect.clone(),
            defects: self.defects.clone(),
            time_limit_us: self.time_limit_us,
            ..cluster.clone()
        }
    }

    /// Returns this cluster's plan with the producers that a failover to its site starts.
    pub fn with_standby_producers(mut self, site: &Site) -> Plan {
        let own =
            |one: &PlannedProducer| PlannedProducer { host: site.ids.to_cluster(one.host), ..one.clone() };
        self.producers.extend(site.standby_producers.iter().map(own));
        self
    }

    /// Returns the site of this first cluster, if a failover returns to it.
    pub fn failback_site(&self) -> Option<&Site> {
        let site = self.sites.as_ref()?.all.first()?;
        let returns = |action: &FaultAction| matches!(action, FaultAction::Site(SiteAction::Failover(one)) if one.to == site.name);
        self.faults.iter().any(|fault| returns(&fault.action)).then_some(site)
    }

    /// Returns whether a failback starts a producer with the `transactional.id` of this one.
    pub fn has_transactional_successor(&self, producer: &PlannedProducer) -> bool {
        producer.transactions.is_some() && producer.records.is_none() && self.failback_site().is_some()
    }

    /// Returns whether a host belongs to another cluster, or is a client that a failover starts.
    pub fn is_foreign(&self, host: HostId) -> bool {
        self.foreign_hosts > 0 && (host.0 + self.foreign_hosts) as usize >= self.hosts.len()
    }

    /// Returns whether the run has other clusters than this one.
    pub fn has_other_clusters(&self) -> bool {
        self.foreign_hosts > 0
    }

    /// Returns the members of the groups that a failover moves: those of `[[group]]` tables.
    pub fn movable_members(&self) -> impl Iterator<Item = &PlannedMember> {
        self.members.iter().filter(|member| member.transform.is_none() && member.stream.is_none())
    }

    /// Returns the input topics of each transform, stream, share group and application, by group id. No failover moves these.
    pub fn unmovable_readers(&self) -> BTreeSet<(&str, &str)> {
        let members = self.members.iter().filter(|one| one.transform.is_some() || one.stream.is_some());
        let shared = self
            .share_groups
            .iter()
            .flat_map(|(id, group)| group.members.iter().map(move |one| (id, &one.topics)));
        let applications = self.applications.iter().map(|one| (&one.group, &one.reads));
        let all = members.map(|one| (&one.group, &one.topics)).chain(shared).chain(applications);
        all.flat_map(|(id, topics)| topics.iter().map(move |topic| (id.as_str(), topic.as_str()))).collect()
    }

    /// Adds the scenario's further clusters, flows and standby clients to the plan of its first cluster.
    pub(super) fn add_sites(&mut self, scenario: &Scenario) -> Result<(), PlanError> {
        let scenarios = std::iter::once(scenario).chain(&scenario.sites.others);
        let all = scenarios
            .map(|one| Site { name: one.cluster.name.clone().unwrap_or_default(), ..Site::default() });
        let mut sites = Sites { all: all.collect(), others: Vec::new(), mirrors: Vec::new() };
        sites.all[0].hosts.extend(self.hosts().map(|(host, _)| host));
        for mirror in &scenario.sites.mirrors {
            self.add_mirror(mirror, &mut sites)?;
        }
        // A planned failover waits for their exit.
        self.producers
            .iter_mut()
            .for_each(|producer| _ = producer.exit.get_or_insert(ProducerExit::AfterFlush));
        let own = self.hosts.len();
        let mut writers = self.writers().map(|(number, _)| number).max().unwrap_or(0);
        for (other, site) in scenario.sites.others.iter().zip(&mut sites.all[1..]) {
            let seed = Seed(self.seed.derive(&format!("cluster/{}", site.name)));
            let plan = Plan::of_one_cluster(other, "", seed, writers + 1)?.named(&site.name);
            writers += plan.producers.len() as u32;
            site.ids.first = self.hosts.len() as u32;
            site.hosts.extend(plan.hosts.iter().map(|host| push_client(&mut self.hosts, host.name.clone())));
            sites.others.push(Plan { variant: None, ..plan }); // The first plan names the source.
        }
        for cluster in Vec::from_iter((0..sites.all.len()).filter(|cluster| sites.accepts_clients(*cluster)))
        {
            self.add_standby_clients(&mut sites, cluster, &mut writers)?;
            self.add_standby_topics(&mut sites, cluster);
        }
        self.foreign_hosts = (self.hosts.len() - own) as u32;
        self.wait_for_foreign_transactions(&mut sites);
        self.connect(&mut sites, scenario);
        for (mirror, table) in sites.mirrors.iter().zip(&scenario.sites.mirrors) {
            self.check_mirror(mirror, table.span, &sites)?;
        }
        self.sites = Some(Box::new(sites));
        Ok(())
    }

    fn add_mirror(&mut self, mirror: &Mirror, sites: &mut Sites) -> Result<(), PlanError> {
        let Mirror { name, from, to, .. } = mirror;
        let count = sample_value(&mirror.nodes, &mut self.seed.stream(&format!("plan/client/{name}/count")));
        let nodes = Vec::from_iter((0..count).map(|n| push_client(&mut self.hosts, format!("{name}-{n}"))));
        let (from, to) = (sites.index_of(from), sites.index_of(to));
        sites.all[to].hosts.extend(&nodes);
        sites.mirrors.push(PlannedMirror {
            from,
            to,
            nodes,
            config: parse_configs(name, mirror.config.clone())?,
        });
        Ok(())
    }

    /// Appends the cluster's name to the names that every cluster has, as in `broker-0.backup`.
    fn named(mut self, cluster: &str) -> Plan {
        for index in 0..self.hosts.len() {
            if self.hosts[index].kind.is_server() || self.is_internal(HostId(index as u32)) {
                self.hosts[index].name += &format!(".{cluster}");
            }
        }
        self.faults
            .iter_mut()
            .filter(|fault| fault.is_chaos)
            .for_each(|fault| fault.id += &format!(".{cluster}"));
        self
    }

    /// Adds the clients that take over at a cluster. `writers` is the highest producer number so far.
    fn add_standby_clients(
        &mut self,
        sites: &mut Sites,
        cluster: usize,
        writers: &mut u32,
    ) -> Result<(), PlanError> {
        let mut producers =
            Vec::from_iter(self.producers.iter().filter(|one| one.records.is_none()).cloned());
        let mut members =
            Vec::from_iter(self.movable_members().filter(|one| !self.standby.contains(&one.host)).cloned());
        let version = cluster
            .checked_sub(1)
            .map_or(&*self, |other| &sites.others[other])
            .initial_level("transaction.version");
        for producer in &mut producers {
            *writers += 1;
            (producer.number, producer.config) = (*writers, without_bootstrap_list(&producer.config)?);
            producer.transactions.iter_mut().for_each(|own| own.version = own.version.min(version));
        }
        for member in &mut members {
            let limit = member.config.typed().consumer.max_poll_interval;
            let work = member
                .processing
                .clone()
                .filter(|_| Duration::from_micros(member.max_processing_us()) < limit);
            member.processing =
                work.map(|work| Processing { failures: Ppm(0), poison: None, slow_record: None, ..work });
            (member.topics, member.pattern) = (sites.subscription(cluster, &member.topics), None);
            member.config = without_bootstrap_list(&member.config)?;
        }
        let site = &mut sites.all[cluster];
        for host in
            producers.iter_mut().map(|one| &mut one.host).chain(members.iter_mut().map(|one| &mut one.host))
        {
            let name = format!("{}.{}", self.host_name(*host), site.name);
            *host = push_client(&mut self.hosts, name);
            site.hosts.push(*host);
        }
        (site.standby_producers, site.standby_members) = (producers, members);
        Ok(())
    }

    /// Adds the topics that the standby clients of a further cluster use, unless it declares them or they are copies.
    fn add_standby_topics(&self, sites: &mut Sites, cluster: usize) {
        let Site { standby_producers: producers, standby_members: members, .. } = &sites.all[cluster];
        let Some(flow) = sites.mirrors.iter().find(|mirror| (mirror.from, mirror.to) == (0, cluster)) else {
            return;
        };
        let is_needed = |name: &String| {
            (producers.iter().any(|one| one.topic == *name)
                || members.iter().any(|one| one.topics.contains(name)))
                && sites.copy_of(flow, name).as_ref() != Some(name)
                && sites.others[cluster - 1].topics.iter().all(|topic| topic.name != *name)
        };
        let needed = Vec::from_iter(self.topics.iter().filter(|topic| is_needed(&topic.name)).cloned());
        let plan = &mut sites.others[cluster - 1];
        for mut topic in needed {
            let replication_factor = topic.replication_factor.min(plan.initial_broker_count() as u32);
            let is_smaller = replication_factor < topic.replication_factor;
            // The cluster may have no tiered storage.
            topic.config.retain(|name, _| {
                !(name.starts_with("remote.") || is_smaller && name == "min.insync.replicas")
            });
            plan.topics.push(PlannedTopic { replication_factor, assignment: None, ..topic });
        }
    }

    /// Gives each cluster the time to abort a transaction that MirrorMaker or a standby producer has left open.
    fn wait_for_foreign_transactions(&mut self, sites: &mut Sites) {
        for (cluster, plan) in std::iter::once(self).chain(&mut sites.others).enumerate() {
            let flows = sites
                .mirrors
                .iter()
                .filter(|mirror| mirror.to == cluster)
                .map(|mirror| mirror.config.typed());
            let of_flows = flows
                .filter(|config| config.is_exactly_once)
                .map(|config| config.producer.transaction_timeout);
            let standby =
                sites.all[cluster].standby_producers.iter().filter(|one| one.transactions.is_some());
            let longest = standby.map(|one| one.config.typed().transaction_timeout).chain(of_flows).max();
            let wait_us = longest.unwrap_or_default().as_micros() as u64;
            plan.settle_within_us = plan.settle_within_us.saturating_add(wait_us);
        }
    }

    /// Gives every cluster the hosts of the others and the limits of the whole run, and adds the links between sites.
    fn connect(&mut self, sites: &mut Sites, scenario: &Scenario) {
        let longest = sites.others.iter().map(|plan| plan.time_limit_us).fold(self.time_limit_us, u64::max);
        self.time_limit_us =
            longest.saturating_add((sites.settle_timeout().as_micros() as u64).saturating_mul(2));
        let count = self.hosts.len() as u32;
        sites.all.iter_mut().for_each(|site| site.ids.count = count);
        for (plan, site) in sites.others.iter_mut().zip(&sites.all[1..]) {
            let own = plan.hosts.len() as u32;
            for host in (own..count).map(HostId) {
                push_client(&mut plan.hosts, self.host_name(site.ids.to_world(host)).to_owned());
            }
            plan.foreign_hosts = count - own;
            // The first cluster keeps the time.
            for phase in plan.phases.iter_mut().filter(|phase| matches!(phase.end, PhaseEnd::For { .. })) {
                phase.end = PhaseEnd::For { length: Micros(0) };
            }
        }
        for link in &scenario.sites.links {
            let [one, other] =
                link.between.each_ref().map(|name| sites.all[sites.index_of(name)].hosts.clone());
            self.network.links.push(PlannedLink {
                one,
                other,
                latency: link.latency.clone(),
                loss_ppm: link.loss.map(|loss| loss.0),
            });
        }
    }

    /// Returns the remedy if this cluster cannot create the topic of a coordinator that a flow into it needs.
    fn missing_coordinator(&self, config: &MirrorConfig) -> Option<String> {
        let broker = self.first_broker_config();
        let offsets = self.excess_replicas(OFFSETS_TOPIC, broker.offsets_topic_replication_factor);
        let transactions =
            self.excess_replicas(TRANSACTION_STATE_TOPIC, broker.transaction_topic_replication_factor);
        offsets.or(transactions.filter(|_| config.is_exactly_once))
    }

    /// Checks that a flow can create its topics, and that no copy is a topic of the target's own.
    fn check_mirror(&self, mirror: &PlannedMirror, span: Span, sites: &Sites) -> Result<(), PlanError> {
        let plan = |cluster: usize| cluster.checked_sub(1).map_or(self, |other| &sites.others[other]);
        let name = |cluster: usize| &sites.all[cluster].name;
        let refuse = |reason| Err(PlanError::Mirror { flow: sites.flow_name(mirror), reason, span });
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
        // Each round follows the copies through one more flow.
        let own = |cluster| plan(cluster).topics.iter().map(move |topic| (cluster, topic.name.clone()));
        let mut topics = BTreeSet::from_iter((0..sites.all.len()).flat_map(own));
        for flow in (1..sites.all.len()).flat_map(|_| &sites.mirrors) {
            let sources = topics.iter().filter(|(cluster, _)| *cluster == flow.from);
            let copies = Vec::from_iter(sources.filter_map(|(_, topic)| sites.copy_of(flow, topic)));
            topics.extend(copies.into_iter().map(|copy| (flow.to, copy)));
        }
        let sources =
            topics.into_iter().filter(|(cluster, _)| *cluster == mirror.from).map(|(_, topic)| topic);
        match sources
            .filter_map(|topic| sites.copy_of(mirror, &topic))
            .find(|copy| plan(mirror.to).topics.iter().any(|own| own.name == *copy))
        {
            Some(copy) => refuse(format!(
                "it would write to {copy}, which is a [[topic]] of {}: exclude it with `topics.exclude`. With \
                 IdentityReplicationPolicy in a cycle of flows, MirrorMaker copies each record without end",
                name(mirror.to)
            )),
            None => Ok(()),
        }
    }
}

fn without_bootstrap_list<T: FromConfigMap>(config: &Configs<T>) -> Result<Configs<T>, PlanError> {
    let mut values = (**config).clone();
    values.remove("bootstrap.servers");
    parse_configs("a standby client", values)
}
