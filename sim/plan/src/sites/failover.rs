//! The clients that a failover starts. They are ordinary clients in the plan of their new cluster.

use scenarios::model::{FaultAction, MovedClients, RestartPolicy, Scenario, SiteAction, Target};

use super::{Sites, next_writer};
use crate::build::{parse_configs, push_client};
use crate::config::{Configs, FromConfigMap};
use crate::{HostId, Plan, PlanError, PlannedMember, PlannedProducer, PlannedTopic};

/// Adds successors of the first cluster's clients to each cluster that they can move to. A search can add a failover
/// during the run, but no failback.
pub(super) fn add_moved_clients(
    plans: &mut [Plan],
    sites: &Sites,
    scenario: &Scenario,
) -> Result<(), PlanError> {
    let (home, mut has_failback) = (plans[0].clone(), false);
    for fault in &scenario.faults {
        let FaultAction::Site(SiteAction::Failover(failover)) = &fault.action else { continue };
        let to = sites.index_of(&failover.to);
        if to == 0 {
            has_failback = true;
        } else if let Some(reason) = home.why_no_failover(&plans[to], failover.clients) {
            return Err(PlanError::Failover { to: failover.to.clone(), reason, span: fault.action_span });
        }
    }
    for cluster in usize::from(!has_failback)..plans.len() {
        if sites.accepts_clients(cluster) {
            let first_number = next_writer(plans);
            let mut target = NewCluster { plan: &mut plans[cluster], cluster, home: &home, sites };
            target.add_producers(first_number)?;
            if cluster == 0 || home.why_groups_cannot_move(target.plan).is_none() {
                target.add_members()?;
            }
            target.plan.settle_within_us = target.plan.settle_within_us.max(home.settle_within_us);
        }
    }
    Ok(())
}

impl Plan {
    /// Returns the members that a failover moves away from this cluster.
    pub fn movable_members(&self) -> impl Iterator<Item = &PlannedMember> {
        let plain = self.members.iter().filter(|member| member.number().is_none());
        plain.filter(|member| !self.moved_clients.contains(&member.host))
    }

    /// Returns the successor of the client with this name on this cluster.
    pub(crate) fn moved_client(&self, name: &str) -> Option<HostId> {
        self.moved_clients
            .iter()
            .copied()
            .find(|host| self.host_name(*host).rsplit_once('.').is_some_and(|(original, _)| original == name))
    }

    /// Returns why a failover of these clients from this cluster to another cannot be simulated, and what to do.
    pub fn why_no_failover(&self, target: &Plan, clients: MovedClients) -> Option<String> {
        let writers =
            self.members.iter().filter(|member| member.number().is_some()).map(|member| &member.group);
        let applications = self.applications.iter().map(|application| &application.name);
        if let Some(id) = writers.chain(self.share_groups.keys()).chain(applications).next() {
            return Some(format!(
                "the simulator moves only [[producer]] and [[group]] tables, so `{id}` would be left behind: run it on \
                 the target with `cluster`, or use a [[group]] in its place"
            ));
        }
        if clients == MovedClients::Producers { None } else { self.why_groups_cannot_move(target) }
    }

    fn why_groups_cannot_move(&self, target: &Plan) -> Option<String> {
        for PlannedMember { group, config, .. } in self.movable_members() {
            let others = target.static_members(&Target::Members(group.clone()));
            if others.iter().any(|host| !target.moved_clients.contains(host)) {
                return Some(format!("the target has its own group {group}: give that group another id"));
            }
            if config.typed().consumer.is_assigned_by_broker() && target.is_zookeeper_mode() {
                return Some(format!(
                    "the target is in ZooKeeper mode: give group {group} group.protocol=classic"
                ));
            }
        }
        None
    }
}

/// A cluster that takes over the clients of `home`.
struct NewCluster<'a> {
    plan: &'a mut Plan,
    cluster: usize,
    home: &'a Plan,
    sites: &'a Sites,
}

impl NewCluster<'_> {
    fn add_producers(&mut self, first_number: u32) -> Result<(), PlanError> {
        let unlimited = self.home.producers.iter().filter(|producer| producer.records.is_none());
        for (original, number) in unlimited.zip(first_number..) {
            let (host, config) = (self.add_host(original.host), without_bootstrap_list(&original.config)?);
            let mut producer = PlannedProducer { host, number, config, ..original.clone() };
            if let Some(transactions) = &mut producer.transactions {
                transactions.version =
                    transactions.version.min(self.plan.initial_level("transaction.version"));
            }
            self.add_topic(&producer.topic);
            self.plan.producers.push(producer);
        }
        Ok(())
    }

    /// Adds members that read the topics of their originals, and the copies of these.
    fn add_members(&mut self) -> Result<(), PlanError> {
        let (home, sites, cluster) = (self.home, self.sites, self.cluster);
        let flows =
            sites.mirrors.iter().filter(|flow| flow.to == cluster && sites.accepts_clients(flow.from));
        for original in home.movable_members().filter(|member| !home.standby.contains(&member.host)) {
            let mut topics = original.topics.clone();
            for topic in &original.topics {
                self.add_topic(topic);
                let copies = flows.clone().filter_map(|flow| sites.copy_of(flow, topic));
                topics.extend(copies.filter(|copy| !original.topics.contains(copy)));
            }
            let (host, config) = (self.add_host(original.host), without_bootstrap_list(&original.config)?);
            self.plan.members.push(PlannedMember { host, topics, config, pattern: None, ..original.clone() });
        }
        Ok(())
    }

    /// Adds the host of a client's successor, with the same restart policy.
    fn add_host(&mut self, original: HostId) -> HostId {
        let name = format!("{}.{}", self.home.host_name(original), self.sites.all[self.cluster].name);
        if let Some(policy) = self.home.restart_policy(original) {
            let target = Target::Client(name.clone());
            self.plan.restart_policies.insert(0, RestartPolicy { target, ..policy.clone() });
        }
        let host = push_client(&mut self.plan.hosts, name);
        self.plan.moved_clients.push(host);
        host
    }

    /// Adds a topic of the first cluster, unless this one declares it or gets a copy of the same name.
    fn add_topic(&mut self, name: &str) {
        let mut flows = self.sites.mirrors.iter().filter(|flow| (flow.from, flow.to) == (0, self.cluster));
        if flows.any(|flow| self.sites.copy_of(flow, name).as_deref() == Some(name))
            || self.plan.topics.iter().any(|topic| topic.name == name)
        {
            return;
        }
        let Some(mut topic) = self.home.topics.iter().find(|topic| topic.name == name).cloned() else {
            return;
        };
        let replication_factor = topic.replication_factor.min(self.plan.initial_broker_count() as u32);
        let is_smaller = replication_factor < topic.replication_factor;
        // The cluster may have no tiered storage.
        topic
            .config
            .retain(|name, _| !(name.starts_with("remote.") || is_smaller && name == "min.insync.replicas"));
        self.plan.topics.push(PlannedTopic { replication_factor, assignment: None, ..topic });
    }
}

fn without_bootstrap_list<T: FromConfigMap>(config: &Configs<T>) -> Result<Configs<T>, PlanError> {
    let mut values = (**config).clone();
    values.remove("bootstrap.servers");
    parse_configs("a moved client", values)
}
