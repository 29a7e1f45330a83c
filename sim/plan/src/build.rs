//! Builds a plan from a scenario and a seed.

use std::collections::BTreeMap;

use broker::collections::{btree_map, sort};
use broker::config::ThrottleSide;
use broker::config::TopicConfig;
use broker::defects::Defect;
use broker::ids::NodeId;
use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use reports::model::WITHIN_LIMITS;
use scenarios::Parsed;
use scenarios::model::{
    Bound, CommitPoint, ConfigMap, ExpectedAlert, FaultAction, Level, Micros, Mode, Operation, Phase,
    PhaseEnd, PhaseKind, Producer, Scenario, Topic, Trigger, default_controller_count,
};

use super::application::{PlannedTransactions, ProducerExit, processing};
use super::sample::{below, sample_value};
use super::stream::StreamPlanner;
use super::time_limits::settle_within;
use super::transform::transforms;
use super::{
    FaultScope, HostId, HostKind, Infrastructure, MultiCluster, Plan, PlanError, PlanSource, PlannedChecks,
    PlannedConsumer, PlannedDisk, PlannedFault, PlannedHost, PlannedLink, PlannedMember, PlannedNetwork,
    PlannedPhase, PlannedProducer, PlannedTopic, PlannedTrigger, chaos,
};
use crate::config::{Configs, FromConfigMap, ProducerConfig};
use crate::seed::{ChaCha8Rng, Seed};

/// The node id of the first dedicated controller. Source: ours.
const FIRST_CONTROLLER_ID: i32 = 3_000;
/// The metadata age of the verifying consumers that the plan adds, if partitions are added. Source: ours.
const VERIFIER_MAX_AGE_MS: u64 = 1_000;

/// Samples an index below `n`; `None` if `n` is 0.
pub(super) fn random_index(n: usize, rng: &mut ChaCha8Rng) -> Option<usize> {
    if n == 0 {
        return None;
    }
    Some(below(n as u64, rng) as usize)
}

impl Plan {
    /// Builds the plan of this scenario for this seed. The same inputs give the same plan.
    ///
    /// # Errors
    ///
    /// Fails if the sampled values are inconsistent or a config is invalid.
    pub fn build(parsed: &Parsed, seed: Seed) -> Result<Plan, PlanError> {
        let mut plan = Plan::from_scenario(&parsed.scenario, &parsed.source_digest, seed)?;
        if plan.uses_librdkafka() {
            plan.source.java_names = crate::client_names::java_names(parsed);
        }
        let every = parsed.language.checks.iter();
        plan.checks.levels =
            btree_map(every.map(|check| (check.id.to_owned(), parsed.scenario.checks.level(check.id))));
        Ok(plan)
    }

    /// Like [`Plan::build`], without the parsed source: only the checks that the scenario lists get a level.
    ///
    /// # Errors
    ///
    /// See `build`.
    pub fn from_scenario(scenario: &Scenario, source_digest: &str, seed: Seed) -> Result<Plan, PlanError> {
        let mut plan = Plan::of_one_cluster(scenario, source_digest, seed, &[])?;
        if !scenario.sites.is_empty() {
            plan.add_sites(scenario)?;
        }
        if scenario.cluster.name.is_some() {
            plan.clusters().try_for_each(Plan::check_topics)?;
        }
        Ok(plan)
    }

    /// Builds the plan of one cluster, whose hosts and producers are numbered after those of the `earlier` ones.
    pub(super) fn of_one_cluster(
        scenario: &Scenario,
        source_digest: &str,
        seed: Seed,
        earlier: &[Plan],
    ) -> Result<Plan, PlanError> {
        let nodes = nodes(scenario, seed)?;
        let first_producer = super::sites::next_writer(earlier);
        let mut hosts = Vec::new();
        for host in earlier.last().iter().flat_map(|plan| &plan.hosts) {
            push_client(&mut hosts, host.name.clone());
        }
        let hosts_before = hosts.len() as u32;
        hosts.extend(nodes.hosts);
        let [standby, observers] = [nodes.standby, nodes.observers]
            .map(|ids| ids.iter().map(|host| HostId(hosts_before + host.0)).collect::<Vec<_>>());
        let brokers =
            hosts.iter().filter(|h| matches!(h.kind, HostKind::Node { is_broker: true, .. })).count();
        let brokers = (brokers - standby.len()) as u32;
        let mut topics = topics(scenario, brokers, seed)?;
        let setup = push_client(&mut hosts, "setup".into());
        let producers = producers(scenario, seed, first_producer, &mut hosts)?;
        let consumers = consumers(scenario, seed, &mut hosts)?;
        let mut members = members(scenario, seed, &producers, &mut hosts)?;
        members.extend(transforms(scenario, seed, &producers, &mut hosts)?);
        let mut threads = BTreeMap::new();
        let pull_clients = StreamPlanner {
            hosts: &mut hosts,
            topics: &mut topics,
            members: &mut members,
            threads: &mut threads,
            producers: &producers,
            brokers,
        }
        .add(scenario, seed)?;
        for member in &mut members {
            if let Some(transform) = &mut member.transform {
                transform.number += first_producer - 1;
            } else if let Some(stream) = &mut member.stream {
                stream.number += first_producer - 1;
            }
        }
        let applications = super::own_code::applications(scenario, seed, &mut hosts);
        let limits = chaos::limits(scenario, &topics, seed);
        let budget_of_hosts = Plan::EVENT_BUDGET_PER_HOST * hosts.len() as u64;
        let mut plan = Plan {
            seed,
            source: PlanSource {
                scenario: scenario.name.clone(),
                variant: scenario.variant.clone(),
                java_names: Vec::new(),
                digest: source_digest.to_owned(),
            },
            defects: defects(scenario)?,
            hosts,
            multi_cluster: MultiCluster { hosts_before, ..MultiCluster::default() },
            sites: None,
            racks: BTreeMap::new(),
            topics,
            infrastructure: infrastructure(scenario),
            data: scenario.data.clone(),
            setup,
            operator: None,
            standby,
            observers,
            external_hosts: applications.iter().map(|application| application.host).collect(),
            served: None,
            release: super::initial_release(scenario),
            features: scenario.cluster.features.clone(),
            producers,
            consumers,
            members,
            share_groups: BTreeMap::new(),
            threads,
            pull_clients,
            groups_with_offsets: scenario
                .groups
                .iter()
                .filter(|group| group.has_offsets)
                .map(|group| group.id.clone())
                .collect(),
            applications,
            runs_command: false,
            phases: scenario.phases.iter().map(phase).collect(),
            faults: scenario.faults.iter().map(|fault| scripted(fault, seed)).collect(),
            restart_policies: scenario.restart_policies.clone(),
            limits,
            checks: PlannedChecks {
                levels: levels(scenario),
                named: named_checks(scenario),
                bounds: bounds(scenario),
            },
            expect: scenario.expect.clone(),
            time_limit_us: scenario.time_limit.0,
            simulates_steady_state: !scenario.skip_steady_state,
            event_budget: scenario.event_budget.unwrap_or(Plan::EVENT_BUDGET.max(budget_of_hosts)),
            settle_within_us: settle_within(scenario),
        };
        plan.set_release(plan.release);
        plan.allow_for_long_waits();
        plan.add_share_groups(scenario)?;
        plan.check_cordons()?;
        plan.check_tiered_storage(scenario)?;
        plan.check_bootstrap_servers()?;
        plan.check_transactional_producers()?;
        plan.plan_producer_exits();
        plan.add_standby_clients(scenario);
        plan.apply_default_client_ids();
        if needs_operator(scenario) || plan.starts_throttled() {
            plan.add_operator();
        }
        for (name, brokers) in &scenario.cluster.racks {
            let members = brokers.iter().filter_map(|id| plan.node(NodeId(*id as i32))).collect();
            plan.racks.insert(name.clone(), members);
        }
        let quorums = [plan.zookeepers(), plan.controllers()];
        let brokers = plan.brokers();
        for (name, numbers) in &scenario.cluster.controller_racks {
            let members =
                quorums.iter().flat_map(|hosts| numbers.iter().filter_map(|k| hosts.get(*k as usize)));
            plan.racks
                .entry(name.clone())
                .or_default()
                .extend(members.filter(|host| !brokers.contains(host)));
        }
        if plan.is_zookeeper_mode() {
            plan.complete_zookeeper_mode(scenario);
        }
        plan.infrastructure.network.links = links(scenario, &plan);
        let random_faults = chaos::random_faults(scenario, &plan, horizon_us(scenario));
        plan.faults.extend(random_faults);
        Ok(plan)
    }
}

impl Plan {
    /// Checks that the topics can be created: a broker whose directories are all cordoned gets no replica
    /// (KIP-1066).
    fn check_cordons(&self) -> Result<(), PlanError> {
        let is_closed = |host: &&PlannedHost| {
            let Some(cordoned) = host.config.get("cordoned.log.dirs") else { return false };
            let config = host.config.typed();
            cordoned == "*"
                || config.effective_log_dirs().iter().all(|dir| config.cordoned_log_dirs.contains(dir))
        };
        let brokers = self.brokers();
        let open =
            brokers.len() - brokers.iter().map(|id| &self.hosts[id.0 as usize]).filter(is_closed).count();
        match self.topics.iter().find(|topic| topic.replication_factor as usize > open) {
            Some(topic) => {
                Err(PlanError::Cordoned { topic: topic.name.clone(), wanted: topic.replication_factor, open })
            }
            None => Ok(()),
        }
    }

    /// Returns whether a broker starts with a replication throttle, which the settle phase must remove.
    fn starts_throttled(&self) -> bool {
        let is_set =
            |side: ThrottleSide| self.hosts.iter().any(|host| side.rate(host.config.typed()).is_some());
        ThrottleSide::ALL.into_iter().any(is_set)
    }

    /// Adds an operator host for administrative actions. It comes last, so that other host ids do not change.
    pub(super) fn add_operator(&mut self) {
        if self.operator.is_none() {
            self.operator = Some(push_client(&mut self.hosts, "operator".into()));
        }
    }
}

/// Returns whether the scenario has an administrative action.
fn needs_operator(scenario: &Scenario) -> bool {
    scenario.faults.iter().any(|fault| {
        matches!(fault.action, FaultAction::Operate { .. } | FaultAction::Migrate(_) | FaultAction::Znode(_))
    })
}

/// All nodes, the standby brokers among them, and the controllers that start as observers.
pub(super) struct Nodes {
    pub hosts: Vec<PlannedHost>,
    pub standby: Vec<HostId>,
    pub observers: Vec<HostId>,
}

fn nodes(scenario: &Scenario, seed: Seed) -> Result<Nodes, PlanError> {
    let cluster = &scenario.cluster;
    let brokers = sample_value(&cluster.brokers, &mut seed.stream("plan/cluster/brokers"));
    if let Some(servers) = cluster.zookeeper_count() {
        let servers = sample_value(servers, &mut seed.stream("plan/cluster/controllers"));
        return super::zookeeper::nodes(scenario, brokers, servers, seed);
    }
    let controllers = match &cluster.controllers {
        Some(value) => sample_value(value, &mut seed.stream("plan/cluster/controllers")),
        None => default_controller_count(brokers),
    };
    let mode = sample_value(&cluster.mode, &mut seed.stream("plan/cluster/mode"));
    if brokers == 0 || controllers == 0 {
        return Err(PlanError::EmptyCluster { brokers, controllers });
    }
    if mode == Mode::Combined && controllers > brokers {
        return Err(PlanError::TooManyControllers { brokers, controllers });
    }
    let standby = sample_value(&cluster.standby, &mut seed.stream("plan/cluster/standby"));
    let mut hosts = Vec::new();
    for index in 0..brokers + standby {
        let is_controller = mode == Mode::Combined && index < controllers;
        let mut config = scenario.broker_config.clone();
        if is_controller {
            config.extend(scenario.controller_config.clone());
        }
        hosts.push(broker_host(scenario, index, is_controller, config)?);
    }
    let observers = sample_value(&cluster.observers, &mut seed.stream("plan/cluster/observers"));
    let dedicated = if mode == Mode::Isolated { 0 } else { controllers }..controllers + observers;
    for k in dedicated {
        hosts.push(controller_host(k, super::tiered::controller_config(scenario))?);
    }
    if super::release::initial_level(scenario, ELIGIBLE_LEADER_REPLICAS) > 0 {
        apply_cluster_min_isr(&mut hosts)?;
    }
    let count = hosts.len() as u32;
    Ok(Nodes {
        hosts,
        standby: (brokers..brokers + standby).map(HostId).collect(),
        observers: (count - observers..count).map(HostId).collect(),
    })
}

/// Returns the host of the dedicated controller `controller(k)`.
pub(super) fn controller_host(k: u32, config: ConfigMap) -> Result<PlannedHost, PlanError> {
    let node_id = NodeId(FIRST_CONTROLLER_ID + k as i32);
    let kind = HostKind::Node { node_id, is_broker: false, is_controller: true };
    let name = format!("controller-{k}");
    Ok(PlannedHost { config: parse_configs(&name, config)?, name, kind, rack: None })
}

/// Returns the host of the broker at this index, whose own overrides apply on top of `config`.
pub(super) fn broker_host(
    scenario: &Scenario,
    index: u32,
    is_controller: bool,
    mut config: ConfigMap,
) -> Result<PlannedHost, PlanError> {
    let id = scenario.cluster.first_broker_id + index;
    for overrides in scenario.broker_overrides.iter().filter(|overrides| overrides.brokers.contains(&id)) {
        config.extend(overrides.config.clone());
    }
    let rack = scenario.cluster.racks.iter().find(|(_, members)| members.contains(&id));
    let kind = HostKind::Node { node_id: NodeId(id as i32), is_broker: true, is_controller };
    let name = format!("broker-{id}");
    Ok(PlannedHost {
        config: parse_configs(&name, config)?,
        name,
        kind,
        rack: rack.map(|(name, _)| name.clone()),
    })
}

/// With eligible leader replicas, the cluster is formatted with a cluster-wide `min.insync.replicas` taken
/// from its controller's config, which overrides the configs of other nodes (KIP-966).
fn apply_cluster_min_isr(hosts: &mut [PlannedHost]) -> Result<(), PlanError> {
    let name = "min.insync.replicas";
    let is_controller = |host: &&PlannedHost| matches!(host.kind, HostKind::Node { is_controller: true, .. });
    let shared = hosts.iter().find(is_controller).and_then(|host| host.config.get(name)).cloned();
    for host in hosts.iter_mut().filter(|host| host.config.get(name) != shared.as_ref()) {
        let mut values = ConfigMap::clone(&host.config);
        match &shared {
            Some(value) => values.insert(name.to_owned(), value.clone()),
            None => values.remove(name),
        };
        host.config = parse_configs(&host.name, values)?;
    }
    Ok(())
}

/// Parses the configs of the node or client with this name.
pub(super) fn parse_configs<T: FromConfigMap>(
    name: &str,
    values: ConfigMap,
) -> Result<Configs<T>, PlanError> {
    Configs::parse(values).map_err(|source| PlanError::Config { place: name.to_owned(), source })
}

fn topics(scenario: &Scenario, brokers: u32, seed: Seed) -> Result<Vec<PlannedTopic>, PlanError> {
    let first = scenario.cluster.first_broker_id;
    scenario.topics.iter().map(|topic| planned_topic(topic, first..first + brokers, seed)).collect()
}

fn planned_topic(topic: &Topic, ids: std::ops::Range<u32>, seed: Seed) -> Result<PlannedTopic, PlanError> {
    let name = &topic.name;
    let brokers = ids.len() as u32;
    let stream = |what: &str| seed.stream(&format!("plan/topic/{name}/{what}"));
    let planned = PlannedTopic {
        name: name.clone(),
        partitions: sample_value(&topic.partitions, &mut stream("partitions")),
        replication_factor: sample_value(&topic.replication_factor, &mut stream("replication_factor")),
        assignment: topic.assignment.clone(),
        config: topic.config.clone(),
    };
    let wanted = planned.replication_factor;
    if wanted == 0 || wanted > brokers {
        return Err(PlanError::ReplicationFactor { topic: name.clone(), wanted, brokers });
    }
    if let Some(&broker) = topic.assignment.iter().flatten().flatten().find(|id| !ids.contains(*id)) {
        return Err(PlanError::Assignment { topic: name.clone(), broker });
    }
    TopicConfig::from_map(&topic.config)
        .map_err(|source| PlanError::Config { place: format!("topic {name}"), source })?;
    Ok(planned)
}

pub(super) fn push_client(hosts: &mut Vec<PlannedHost>, name: String) -> HostId {
    let kind = HostKind::Client { name: name.clone() };
    hosts.push(PlannedHost { name, kind, rack: None, config: Configs::defaults().clone() });
    HostId(hosts.len() as u32 - 1)
}

pub(super) fn known_topic(scenario: &Scenario, client: &str, topic: &str) -> Result<(), PlanError> {
    match scenario.topic(topic) {
        Some(_) => Ok(()),
        None if scenario.stream_topics.contains_key(topic) => Ok(()),
        // It may be a copy, which `check_topics` decides when all clusters are planned.
        None if scenario.cluster.name.is_some() => Ok(()),
        None => Err(PlanError::UnknownTopic { client: client.into(), topic: topic.into() }),
    }
}

fn producers(
    scenario: &Scenario,
    seed: Seed,
    first: u32,
    hosts: &mut Vec<PlannedHost>,
) -> Result<Vec<PlannedProducer>, PlanError> {
    let mut all = Vec::new();
    for table in &scenario.producers {
        known_topic(scenario, &table.name, &table.topic)?;
        let count =
            sample_value(&table.count, &mut seed.stream(&format!("plan/client/{}/count", table.name)));
        for n in 0..count {
            let name = format!("{}-{n}", table.name);
            let host = push_client(hosts, name.clone());
            all.push(producer(scenario, table, &name, host, first + all.len() as u32, seed)?);
        }
    }
    Ok(all)
}

fn producer(
    scenario: &Scenario,
    table: &Producer,
    name: &str,
    host: HostId,
    number: u32,
    seed: Seed,
) -> Result<PlannedProducer, PlanError> {
    let rate = sample_value(&table.rate, &mut seed.stream(&format!("plan/client/{name}/rate")));
    let mut given = table.config.clone();
    given.extend(table.transactional_id(name).map(|id| ("transactional.id".to_owned(), id)));
    let config: Configs<ProducerConfig> = parse_configs(name, table.client.producer_config(&given))?;
    Ok(PlannedProducer {
        client: table.client,
        host,
        number,
        topic: table.topic.clone(),
        interval_us: rate.interval_us(),
        keys: table.keys,
        key_format: table.key_format.clone(),
        value_bytes: table.value_bytes,
        values: table.values.clone(),
        templates: table.templates.clone(),
        records: table.records,
        resends: table.resends,
        tombstones: table.tombstones,
        timestamps: table.timestamps.clone(),
        exit: (!table.flush_on_exit).then_some(ProducerExit::WithoutFlush),
        transactions: config
            .typed()
            .transactional_id
            .as_ref()
            .map(|_| PlannedTransactions::of(table, scenario)),
        config,
    })
}

fn consumers(
    scenario: &Scenario,
    seed: Seed,
    hosts: &mut Vec<PlannedHost>,
) -> Result<Vec<PlannedConsumer>, PlanError> {
    let mut all = Vec::new();
    for table in &scenario.consumers {
        known_topic(scenario, &table.name, &table.topic)?;
        let count =
            sample_value(&table.count, &mut seed.stream(&format!("plan/client/{}/count", table.name)));
        for n in 0..count {
            all.push(PlannedConsumer {
                host: push_client(hosts, format!("{}-{n}", table.name)),
                topic: table.topic.clone(),
                partitions: table.partitions.clone(),
                config: parse_configs(&table.name, table.config.clone())?,
                is_verifier: false,
            });
        }
    }
    let has_dead_letters =
        |topic: &str| scenario.share_groups.iter().any(|group| group.dead_letter_topic() == Some(topic));
    for topic in scenario.topics.iter().filter(|topic| !has_dead_letters(&topic.name)) {
        let is_transactional = scenario.transforms.iter().any(|transform| transform.to == topic.name)
            || scenario.producers.iter().any(|producer| {
                producer.topic == topic.name && producer.config.contains_key("transactional.id")
            });
        // `exactly-once` needs a consumer that receives all committed output.
        let sees_all = |consumer: &PlannedConsumer| {
            let has = |name: &str, value: &str| consumer.config.get(name).is_some_and(|set| set == value);
            consumer.partitions.is_none()
                && has("isolation.level", "read_committed")
                && has("auto.offset.reset", "earliest")
        };
        let is_read = all
            .iter()
            .any(|consumer| consumer.topic == topic.name && (!is_transactional || sees_all(consumer)));
        if !is_read {
            let mut config = ConfigMap::from([("auto.offset.reset".to_string(), "earliest".to_string())]);
            if adds_partitions(scenario) {
                config.insert("metadata.max.age.ms".to_owned(), VERIFIER_MAX_AGE_MS.to_string());
            }
            if is_transactional || scenario.stream_topics.contains_key(&topic.name) {
                config.insert("isolation.level".to_string(), "read_committed".to_string());
            }
            all.push(PlannedConsumer {
                host: push_client(hosts, format!("verifier-{}", topic.name)),
                topic: topic.name.clone(),
                partitions: None,
                config: parse_configs("verifier", config)?,
                is_verifier: true,
            });
        }
    }
    Ok(all)
}

fn members(
    scenario: &Scenario,
    seed: Seed,
    producers: &[PlannedProducer],
    hosts: &mut Vec<PlannedHost>,
) -> Result<Vec<PlannedMember>, PlanError> {
    let mut all = Vec::new();
    for group in &scenario.groups {
        for topic in &group.topics {
            known_topic(scenario, &group.id, topic)?;
        }
        let count =
            sample_value(&group.members, &mut seed.stream(&format!("plan/client/{}/count", group.name())));
        for n in 0..count {
            let is_classic = n < group.classic_members;
            let mut config = group.client.member_config(&group.config);
            // A library that commits on a timer delivers one record at a time.
            if group.processing_per_record.is_some()
                && group.client.behaviour().commit_point == CommitPoint::Timer
            {
                config.entry("max.poll.records".to_owned()).or_insert_with(|| "1".to_owned());
            }
            if is_classic {
                config.insert("group.protocol".to_owned(), "classic".to_owned());
            }
            all.push(PlannedMember {
                host: push_client(hosts, format!("{}-{n}", group.name())),
                group: group.id.clone(),
                topics: group.subscriptions.get(n as usize).unwrap_or(&group.topics).clone(),
                pattern: if is_classic { None } else { group.pattern.clone() },
                client: group.client,
                is_static: group.is_static,
                instance_id: group.instances_of.as_ref().map(|name| format!("{name}-{n}")),
                processing: processing(group, scenario, producers)?,
                transform: None,
                stream: None,
                config: parse_configs(&group.id, config)?,
            });
        }
    }
    Ok(all)
}

fn defects(scenario: &Scenario) -> Result<Vec<String>, PlanError> {
    let find = |name: &String| Defect::find(name).ok_or_else(|| PlanError::UnknownDefect(name.clone()));
    let mut found = scenario.defects.iter().map(find).collect::<Result<Vec<Defect>, PlanError>>()?;
    sort(&mut found);
    found.dedup();
    Ok(found.into_iter().map(|defect| defect.name().to_owned()).collect())
}

/// Returns the infrastructure without the overrides for links, whose ends are known only when all hosts are.
fn infrastructure(scenario: &Scenario) -> Infrastructure {
    Infrastructure {
        machine: scenario.cluster.machine,
        corrected: scenario.cluster.corrected.clone(),
        timing: scenario.timing,
        network: PlannedNetwork {
            latency: scenario.network.latency.clone(),
            loss_ppm: scenario.network.loss.0,
            links: Vec::new(),
            idle: scenario.network.idle_timeout.map(|timeout| super::model::PlannedIdleTimeout {
                timeout_us: timeout.0,
                keepalive_us: scenario.network.tcp_keepalive_time.0,
            }),
        },
        disk: PlannedDisk { write: scenario.disk.write.clone(), fsync: scenario.disk.fsync.clone() },
        tiered_storage: scenario.tiered_storage.clone(),
    }
}

fn links(scenario: &Scenario, plan: &Plan) -> Vec<PlannedLink> {
    let link = |link: &scenarios::model::NetworkLink| PlannedLink {
        one: plan.static_members(&link.between.0),
        other: plan.static_members(&link.between.1),
        latency: link.latency.clone(),
        loss_ppm: link.loss.map(|loss| loss.0),
    };
    scenario.network.links.iter().map(link).collect()
}

fn phase(phase: &Phase) -> PlannedPhase {
    PlannedPhase {
        name: phase.name.clone(),
        kind: phase.kind,
        end: phase.end.clone(),
        heal: phase.heal.clone(),
    }
}

pub(super) fn scripted(fault: &scenarios::model::Fault, seed: Seed) -> PlannedFault {
    let stream = format!("fault/{}", fault.id);
    let micros = |what: &str, value: &scenarios::model::Value<Micros>| {
        sample_value(value, &mut seed.stream(&format!("{stream}/{what}"))).0
    };
    let trigger = match &fault.trigger {
        Trigger::At { at } => PlannedTrigger::At { at_us: micros("at", at) },
        Trigger::Every { every, jitter, count } => PlannedTrigger::Every {
            every_us: micros("every", every).max(1),
            jitter_us: jitter.0,
            count: *count,
        },
        Trigger::When { condition, once, within } => PlannedTrigger::When {
            condition: condition.clone(),
            once: *once,
            within_us: within.map(|within| within.0),
        },
        Trigger::On { point, after, within } => PlannedTrigger::On {
            point: point.clone(),
            after: after.clone(),
            from_us: None,
            within_us: within.map(|within| within.0),
        },
        Trigger::After { fault, condition, once, within } => PlannedTrigger::After {
            once: *once,
            fault: fault.clone(),
            condition: condition.clone(),
            within_us: within.map(|within| within.0),
        },
    };
    PlannedFault {
        id: fault.id.clone(),
        is_chaos: false,
        scope: match &fault.phase {
            Some(phase) => FaultScope::Phase(phase.clone()),
            None => FaultScope::Run,
        },
        trigger,
        action: fault.action.clone(),
        is_permanent: fault.is_permanent,
        hold_us: fault.duration.as_ref().map(|duration| micros("for", duration)),
        stream,
    }
}

fn levels(scenario: &Scenario) -> BTreeMap<String, Level> {
    btree_map(scenario.checks.checks.iter().map(|(name, check)| (name.clone(), check.level)))
}

fn named_checks(scenario: &Scenario) -> Vec<String> {
    let listed = scenario.checks.checks.iter().filter(|(_, check)| check.level != Level::Off);
    let mut named: Vec<String> = listed.map(|(name, _)| name.clone()).collect();
    named.extend(scenario.expect.check.clone());
    if !scenario.expect.alerts.is_empty() {
        named.push(ExpectedAlert::CHECK.to_owned());
    }
    sort(&mut named);
    named.dedup();
    named
}

fn bounds(scenario: &Scenario) -> BTreeMap<String, BTreeMap<String, Bound>> {
    let listed = scenario.checks.checks.iter().filter(|(_, check)| !check.bounds.is_empty());
    let mut bounds = btree_map(listed.map(|(name, check)| (name.clone(), check.bounds.clone())));
    // An application under test must neither exit with an error nor leave work undone, unless the scenario allows it.
    if !scenario.applications.is_empty() {
        let limits = bounds.entry(WITHIN_LIMITS.to_owned()).or_default();
        for name in ["max_exits", "max_stuck"] {
            limits.entry(name.to_owned()).or_insert(Bound::Count(0));
        }
    }
    bounds
}

/// Returns the scenario's administrative operations.
pub(super) fn operations(scenario: &Scenario) -> impl Iterator<Item = &Operation> {
    scenario.faults.iter().filter_map(|fault| match &fault.action {
        FaultAction::Operate { operation, .. } => Some(operation),
        _ => None,
    })
}

/// Returns whether a topic can get more partitions: by request, or by auto-creation after its deletion.
pub(super) fn adds_partitions(scenario: &Scenario) -> bool {
    operations(scenario).any(|operation| match operation {
        Operation::DeleteTopic { .. } => scenario.broker_config.contains_key("num.partitions"),
        _ => matches!(operation, Operation::AddPartitions { .. }),
    })
}

/// Returns the maximum total length of the phases between `start` and `settle`, in microseconds.
fn horizon_us(scenario: &Scenario) -> u64 {
    let limit = scenario.time_limit.0;
    let run = scenario.phases.iter().filter(|phase| phase.kind == PhaseKind::Run);
    let length = run.fold(0_u64, |sum, phase| {
        sum.saturating_add(match &phase.end {
            PhaseEnd::For { length } => length.0,
            PhaseEnd::Until { within, .. } => within.map_or(limit, |within| within.0),
            PhaseEnd::AfterFaults { quiet, at_most } => at_most.0.max(quiet.0),
        })
    });
    length.min(limit)
}
