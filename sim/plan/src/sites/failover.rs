//! The clients that a failover starts. They are ordinary clients in the plan of their new cluster.

use scenarios::model::{FaultAction, MovedClients, RestartPolicy, Scenario, SiteAction, Target};

use super::{Sites, next_writer};
use crate::build::{parse_configs, push_client};
use crate::config::{Configs, FromConfigMap};
use crate::stream::owned;
use crate::{
    HostId, Plan, PlanError, PlannedConsumer, PlannedMember, PlannedProducer, PlannedPullClient,
    PlannedShareMember, PlannedStream, PlannedTopic,
};

/// Adds successors of the clients of `home` to the last of `plans`, if they can move there.
///
/// A search can add a failover of producers and consumer groups during the run, so these always have successors on a
/// further cluster. Other clients have them only where a fault of the scenario moves them.
///
/// Limit (several clusters): an `[[application]]` runs only on the first cluster, and a failover is then
/// refused. A `[[consumer]]` has no offsets to translate, and does not move.
///
/// Limit (several clusters): `certify` and `explore` move stream applications, transforms and share groups
/// only to a cluster to which the scenario moves them.
pub(super) fn add_moved_clients(
    home: &Plan,
    plans: &mut [Plan],
    sites: &Sites,
    scenario: &Scenario,
) -> Result<(), PlanError> {
    let cluster = plans.len() - 1;
    let next_number = next_writer(plans);
    let refusal = if cluster == 0 { None } else { home.why_groups_cannot_move(&plans[cluster]) };
    let mut moves_producers = cluster > 0 && sites.accepts_clients(cluster);
    let mut moves_groups = moves_producers
        && refusal.is_none()
        && home.share_groups.is_empty()
        && home.members.iter().all(|member| member.number().is_none());
    for fault in &scenario.faults {
        let FaultAction::Site(SiteAction::Failover(failover)) = &fault.action else { continue };
        if sites.index_of(&failover.to) != cluster {
            continue;
        }
        let refuse =
            |reason| Err(PlanError::Failover { to: failover.to.clone(), reason, span: fault.action_span });
        if let Some(application) = home.applications.first() {
            return refuse(format!(
                "the [[application]] `{}` cannot move: use a [[group]] in its place",
                application.name
            ));
        }
        moves_producers = true;
        moves_groups |= failover.clients != MovedClients::Producers;
        if moves_groups && let Some(reason) = &refusal {
            return refuse(reason.clone());
        }
    }
    let mut target = NewCluster { plan: &mut plans[cluster], cluster, home, sites, next_number };
    if moves_producers {
        target.add_producers()?;
        target.plan.settle_within_us = target.plan.settle_within_us.max(home.settle_within_us);
    }
    if moves_groups {
        target.add_members()?;
        target.add_share_groups()?;
    }
    Ok(())
}

impl Plan {
    /// Returns the group, the host and the subscription of each member of a consumer, streams or share group.
    pub fn all_members(&self) -> impl Iterator<Item = (&String, HostId, &Vec<String>)> {
        let members = self.members.iter().map(|member| (&member.group, member.host, &member.topics));
        members.chain(self.share_members().map(|(id, member)| (id, member.host, &member.topics)))
    }

    /// Returns whether a failover can move all producers and groups of this cluster to another.
    pub fn can_fail_over_to(&self, target: &Plan) -> bool {
        let mut members = self.all_members().filter(|(_, host, _)| {
            !self.standby.contains(host) && !self.multi_cluster.moved_clients.contains(host)
        });
        self.applications.is_empty()
            && members.all(|(_, host, _)| target.moved_client(self.host_name(host)).is_some())
    }

    /// Returns the successor of the client with this name on this cluster.
    pub(crate) fn moved_client(&self, name: &str) -> Option<HostId> {
        self.multi_cluster
            .moved_clients
            .iter()
            .copied()
            .find(|host| self.host_name(*host).rsplit_once('.').is_some_and(|(original, _)| original == name))
    }

    /// Returns why the groups of this cluster cannot run on another, and what to do.
    ///
    /// Limit (several clusters): a failover of a group is refused if the target has its own group with that
    /// id, or lacks its protocol.
    fn why_groups_cannot_move(&self, target: &Plan) -> Option<String> {
        for (group, ..) in self.all_members() {
            if target.all_members().any(|(other, ..)| other == group) {
                return Some(format!("the target has its own group {group}: give that group another id"));
            }
        }
        if !target.is_zookeeper_mode() {
            return None;
        }
        if let Some(group) = self.share_groups.keys().next() {
            return Some(format!(
                "the target is in ZooKeeper mode, and cannot have the share group {group}: use KRaft"
            ));
        }
        let member =
            self.members.iter().find(|member| member.config.typed().consumer.is_assigned_by_broker())?;
        Some(format!("the target is in ZooKeeper mode: give group {} group.protocol=classic", member.group))
    }
}

/// A cluster that takes over the clients of `home`.
struct NewCluster<'a> {
    plan: &'a mut Plan,
    cluster: usize,
    home: &'a Plan,
    sites: &'a Sites,
    /// The producer number of the next client that writes.
    next_number: u32,
}

impl NewCluster<'_> {
    fn take_number(&mut self) -> u32 {
        self.next_number += 1;
        self.next_number - 1
    }

    fn add_producers(&mut self) -> Result<(), PlanError> {
        for original in self.home.producers.iter().filter(|producer| producer.records.is_none()) {
            let host = self.successor(original.host);
            let config = without_bootstrap_list(&original.config)?;
            let mut producer =
                PlannedProducer { host, number: self.take_number(), config, ..original.clone() };
            if let Some(transactions) = &mut producer.transactions {
                transactions.version =
                    transactions.version.min(self.plan.initial_level("transaction.version"));
            }
            self.add_topic(&producer.topic);
            self.plan.producers.push(producer);
        }
        Ok(())
    }

    fn add_members(&mut self) -> Result<(), PlanError> {
        let home = self.home;
        for original in home.members.iter().filter(|member| !home.standby.contains(&member.host)) {
            let host = self.successor(original.host);
            let config = without_bootstrap_list(&original.config)?;
            let mut member = PlannedMember { host, config, pattern: None, ..original.clone() };
            match &mut member.stream {
                Some(stream) => self.deploy(original, stream, host)?,
                None => member.topics = self.with_copies(&original.topics),
            }
            if let Some(transform) = &mut member.transform {
                transform.number = self.take_number();
                self.add_verifier(&transform.to)?;
            }
            self.plan.members.push(member);
        }
        for (thread, process) in &home.threads {
            let thread = self.successor(*thread);
            let process = self.successor(*process);
            self.plan.threads.insert(thread, process);
        }
        for original in &home.pull_clients {
            let host = self.successor(original.host);
            self.plan.pull_clients.push(PlannedPullClient { host, ..original.clone() });
        }
        Ok(())
    }

    /// Prepares the successor of a stream thread. Its queries name the same topics as before.
    fn deploy(
        &mut self,
        original: &PlannedMember,
        stream: &mut PlannedStream,
        host: HostId,
    ) -> Result<(), PlanError> {
        for topic in &stream.deploy(&original.group, &self.home.topics)?.0.topics {
            self.create_topic(&topic.name);
        }
        stream.deploy(&original.group, &self.plan.topics)?;
        stream.number = self.take_number();
        if let Some(id) = &mut stream.transactional_id {
            self.plan.host_name(host).clone_into(id);
        }
        if let Some(global) = &mut stream.global {
            global.thread = self.successor(global.thread);
        }
        Ok(())
    }

    /// Adds the output topic of a transform, with the consumer that `exactly-once` needs.
    fn add_verifier(&mut self, topic: &str) -> Result<(), PlanError> {
        let name = format!("output-verifier-{topic}.{}", self.sites.all[self.cluster].name);
        if self.cluster > 0 && self.plan.client(&name).is_none() {
            self.create_topic(topic);
            let config = [
                ("auto.offset.reset", "earliest"),
                ("isolation.level", "read_committed"),
                ("metadata.max.age.ms", "10000"),
            ];
            let config = parse_configs(&name, owned(&config))?;
            let host = push_client(&mut self.plan.hosts, name);
            let topic = topic.to_owned();
            self.plan.consumers.push(PlannedConsumer {
                host,
                topic,
                partitions: None,
                config,
                is_verifier: true,
            });
        }
        Ok(())
    }

    fn add_share_groups(&mut self) -> Result<(), PlanError> {
        let home = self.home;
        for (id, group) in &home.share_groups {
            self.plan
                .check_share_group(group)
                .map_err(|reason| PlanError::Client { name: id.clone(), reason })?;
            if let Some(topic) = group.dead_letter_topic() {
                self.create_topic(topic);
            }
            for original in group.members.iter().filter(|member| !home.standby.contains(&member.host)) {
                let host = self.successor(original.host);
                let config = without_bootstrap_list(&original.config)?;
                let topics = self.with_copies(&original.topics);
                let standby_group = self.plan.share_groups.entry(id.clone()).or_default();
                standby_group.config.clone_from(&group.config);
                standby_group.members.push(PlannedShareMember {
                    host,
                    topics,
                    config,
                    work: original.work.clone(),
                });
            }
        }
        Ok(())
    }

    /// Adds the topics of a subscription, and returns them with their copies.
    fn with_copies(&mut self, topics: &[String]) -> Vec<String> {
        let sites = self.sites;
        let cluster = self.cluster;
        let mut all = topics.to_vec();
        for topic in topics {
            self.add_topic(topic);
            let flows =
                sites.mirrors.iter().filter(|flow| flow.to == cluster && sites.accepts_clients(flow.from));
            all.extend(
                flows.filter_map(|flow| sites.copy_of(flow, topic)).filter(|copy| !topics.contains(copy)),
            );
        }
        all
    }

    /// Returns the host of a client's successor. A new one gets the same restart policy.
    fn successor(&mut self, original: HostId) -> HostId {
        if let Some(host) = self.plan.moved_client(self.home.host_name(original)) {
            return host;
        }
        let name = format!("{}.{}", self.home.host_name(original), self.sites.all[self.cluster].name);
        if let Some(policy) = self.home.restart_policy(original) {
            let target = Target::Client(name.clone());
            self.plan.restart_policies.insert(0, RestartPolicy { target, ..policy.clone() });
        }
        let host = push_client(&mut self.plan.hosts, name);
        self.plan.multi_cluster.moved_clients.push(host);
        host
    }

    /// Adds a topic of the first cluster, unless this one gets a copy of the same name.
    fn add_topic(&mut self, name: &str) {
        let mut flows = self.sites.mirrors.iter().filter(|flow| (flow.from, flow.to) == (0, self.cluster));
        if flows.all(|flow| self.sites.copy_of(flow, name).as_deref() != Some(name)) {
            self.create_topic(name);
        }
    }

    /// Adds a topic of the first cluster, unless this one has it.
    fn create_topic(&mut self, name: &str) {
        if self.plan.topics.iter().any(|topic| topic.name == name) {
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
