//! The main loop of a run on Kafka.

#![expect(clippy::disallowed_types, reason = "a real cluster runs in real time")]

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant as Wall;

use broker::config::ThrottleSide;
use broker::ids::TopicPartition;
use broker::time::{Duration, Instant};
use broker::trace::{ConfigResource, MetadataEvent, Observation};
use broker::wire::messages::TopicName;
use engine::nemesis::{ClusterView, Director, StateChanges};
use engine::world::Control;
use plan::trace::{EventData, HostState, WorldEvent};
use plan::{HostId, Plan};
use reports::json::Document;
use reports::model::RealRun;
use reports::time::rounded_seconds;
use state::FinalLogs;

use super::logs::LogReader;
use super::measure::{Measurement, running_leader};
use super::metadata::MetadataReader;
use super::restarts::Restarts;
use super::server_log::LogEvent;
use super::simulated::{run_name, schedule};
use super::topics::InitialTopics;
use super::world::RealWorld;
use super::{ConfirmError, Distribution, Network};
use crate::drive::client_time;
use crate::remote::{VersionConverter, text};

/// How long the nodes may take to start, and then to create the topics. Source: ours.
const START_TIMEOUT: Duration = Duration::from_secs(240);
const TOPICS_TIMEOUT: Duration = Duration::from_secs(90);
/// The time after the creation of the topics in which followers begin to fetch and coordinators load. Source: ours.
const WARM_UP: Duration = Duration::from_secs(3);
/// The interval at which the leaders' offsets are read and the progress is shown.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Where and how a plan runs.
pub struct RealOptions<'a> {
    pub kafka: &'a Distribution,
    /// The [digest](super::scenario_digest) that the result names.
    pub scenario_digest: String,
    /// The absolute path of the folder for the nodes' configs, logs and disks.
    pub work: &'a Path,
    pub interrupted: &'a AtomicBool,
    /// Shows what the run is doing.
    pub show_status: &'a dyn Fn(&str),
}

/// Starts the plan's cluster, runs its clients and faults, and stops the cluster. Planted bugs do not apply.
///
/// # Errors
///
/// Fails if the cluster does not start, or at Ctrl-C.
pub fn run_on_kafka(
    plan: &Plan,
    network: Network,
    options: &RealOptions<'_>,
) -> Result<RealRun, ConfirmError> {
    let plan = &Plan { defects: Vec::new(), ..plan.clone() };
    let topics = InitialTopics::of(plan);
    let (start, end) = schedule(plan);
    let mut run = Run {
        metadata: MetadataReader::start(plan, &network),
        logs: LogReader::new(plan, &network),
        world: RealWorld::new(plan, &topics, options.kafka, network, options.work)?,
        view: ClusterView::new(plan),
        director: Director::new(plan, false),
        measurement: Measurement::new(plan),
        restarts: Restarts::default(),
        clock: (client_time(), Wall::now()),
        last_fault: String::new(),
        max_load_percent: 0,
        plan,
        options,
    };
    run.start_cluster(&topics)?;
    let assignment = run.assignment();
    run.run_phases(start, end)?;
    let mut inconclusive = run.deviations();
    let logs = run.read_logs(&mut inconclusive);
    Ok(RealRun {
        schema: RealRun::SCHEMA.to_owned(),
        scenario: run_name(plan),
        scenario_digest: Some(options.scenario_digest.clone()),
        kafka: options.kafka.version.clone(),
        assignment,
        restarts_ms: run.restarts.times_ms,
        max_load_percent: Some(run.max_load_percent),
        inconclusive,
        observed: run.measurement.finish(&run.view, &logs, run.world.now),
    })
}

/// Returns the load average of the last minute, in percent of the cores.
fn load_percent() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/loadavg").ok()?;
    // It has two decimals.
    let hundredths: u64 = text.split(' ').next()?.replace('.', "").parse().ok()?;
    Some(hundredths / std::thread::available_parallelism().ok()?.get() as u64)
}

struct Run<'a> {
    plan: &'a Plan,
    options: &'a RealOptions<'a>,
    world: RealWorld,
    metadata: MetadataReader,
    logs: LogReader,
    view: ClusterView,
    director: Director,
    measurement: Measurement,
    restarts: Restarts,
    /// One reading of the clients' clock, and when it was taken.
    clock: (Instant, Wall),
    last_fault: String,
    max_load_percent: u64,
}

impl Run<'_> {
    /// Starts the nodes and creates the topics. The scenario's time does not advance meanwhile.
    fn start_cluster(&mut self, topics: &InitialTopics) -> Result<(), ConfirmError> {
        let plan = self.plan;
        let nodes: Vec<_> =
            self.world.nodes.keys().copied().filter(|host| !plan.standby.contains(host)).collect();
        // A broker exits if it finds no controller for a minute, which a busy machine can need to start them.
        let (controllers, brokers): (Vec<HostId>, Vec<HostId>) =
            nodes.iter().partition(|host| plan.controllers().contains(host));
        self.start_nodes(&controllers);
        self.prepare("elect a controller", START_TIMEOUT, |view| view.active_controller().is_some())?;
        self.start_nodes(&brokers);
        self.prepare(&format!("start {} nodes", nodes.len()), START_TIMEOUT, |view| {
            let is_ready = |host: &HostId| {
                let is_registered = view.node_of(*host).and_then(|node| view.cluster.broker(node)).is_some();
                view.is_in_service(*host) && (is_registered || plan.broker_id(*host).is_none())
            };
            nodes.iter().all(is_ready)
        })?;
        for host in plan.operator.into_iter().chain([plan.setup]) {
            self.world.start(host);
        }
        self.prepare("create the topics", TOPICS_TIMEOUT, |view| {
            topics
                .0
                .iter()
                .all(|topic| view.partition(&TopicPartition::new(topic.name.as_str(), 0)).is_some())
                && view.partitions.keys().all(|partition| view.leader_replica(partition).is_some())
                && view.all_isr_full()
                && view.awaited_offsets.is_empty()
        })?;
        let logs = self.view.partitions.values().map(|partition| &partition.log);
        let topics = logs.map(|log| (TopicName(text(&log.partition.topic)), log.topic_id)).collect();
        self.world.context.converter = Arc::new(VersionConverter { topics });
        let created = Wall::now();
        self.prepare("warm up", TOPICS_TIMEOUT, |_| created.elapsed() >= WARM_UP)
    }

    fn start_nodes(&mut self, hosts: &[HostId]) {
        for (_, node) in self.world.nodes.iter_mut().filter(|(host, _)| hosts.contains(host)) {
            node.state = HostState::Starting;
        }
    }

    /// Waits for one step of the start.
    fn prepare(
        &mut self,
        step: &str,
        timeout: Duration,
        is_done: impl Fn(&ClusterView) -> bool,
    ) -> Result<(), ConfirmError> {
        let began = Wall::now();
        let mut polled = Wall::now();
        while !is_done(&self.view) {
            self.world.wait(self.client_time());
            self.step_hosts()?;
            if polled.elapsed() >= POLL_INTERVAL {
                (self.options.show_status)(&format!("waiting for Kafka to {step}"));
                self.logs.read_offsets(&mut self.view.state);
                polled = Wall::now();
            }
            for node in self.world.nodes.values() {
                if node.has_exited {
                    return Err(node.failure("did not start"));
                }
            }
            if began.elapsed() > timeout {
                let seconds = timeout.as_secs();
                let work = self.options.work.display();
                return Err(ConfirmError::Environment(format!(
                    "Kafka did not {step} within {seconds}s; see the logs in {work}"
                )));
            }
        }
        Ok(())
    }

    /// Runs the scenario from the time `start`. A simulation has ended at `end`.
    fn run_phases(&mut self, start: Instant, end: Instant) -> Result<(), ConfirmError> {
        let began = Wall::now();
        let mut next_poll = start;
        while !self.world.is_ended {
            self.world.wait(self.client_time());
            self.world.now = start + began.elapsed();
            self.step_hosts()?;
            let mut change = self.view.state.take_change();
            // With stale offsets, a reader would seem to have caught up.
            self.view.state.replicas.clear();
            if self.world.now >= next_poll {
                next_poll = self.world.now + POLL_INTERVAL;
                let [now, end] = [self.world.now, end].map(|time| rounded_seconds(time.0));
                (self.options.show_status)(&format!("{now} of about {end} on Kafka{}", self.last_fault));
                self.max_load_percent = self.max_load_percent.max(load_percent().unwrap_or(0));
                if self.director.is_settling() {
                    self.logs.read_offsets(&mut self.view.state);
                }
                change = StateChanges::ALL;
            }
            self.step_director(change)?;
            for (host, node) in &mut self.world.nodes {
                if std::mem::take(&mut node.is_restart_requested) {
                    self.restarts.begin(*host, self.world.now);
                }
            }
        }
        Ok(())
    }

    fn client_time(&self) -> Instant {
        self.clock.0 + self.clock.1.elapsed()
    }

    fn step_hosts(&mut self) -> Result<(), ConfirmError> {
        if self.options.interrupted.load(Ordering::Relaxed) {
            return Err(ConfirmError::Interrupted);
        }
        self.read_server_logs();
        for (host, event) in self.metadata.take_events()? {
            self.note_throttle(&event);
            self.record(Some(host), &EventData::Node(event));
        }
        for (host, event) in self.world.step(self.client_time())? {
            self.record(Some(host), &event);
        }
        Ok(())
    }

    fn read_server_logs(&mut self) {
        let mut events = Vec::new();
        for (host, node) in &mut self.world.nodes {
            events.extend(node.log.take_events().into_iter().map(|event| (*host, event)));
        }
        for (host, event) in events {
            match event {
                LogEvent::AwaitsOldSession => self.restarts.complete(host, self.world.now),
                LogEvent::RegistrationLost => {
                    self.record(Some(host), &EventData::Node(Observation::BrokerReplaced))
                }
            }
        }
    }

    /// Lets the settle phase remove a replication throttle, as it does in a simulation. Whether a real broker has
    /// applied a throttle cannot be seen, so each one that is set counts.
    fn note_throttle(&mut self, event: &Observation) {
        let Observation::MetadataCommitted { record, .. } = event else { return };
        let MetadataEvent::ConfigChanged { resource, name, value: Some(rate) } = record else { return };
        let is_rate = ThrottleSide::ALL.iter().any(|side| side.rate_config() == name);
        if !is_rate || rate.parse() == Ok(i64::MAX) {
            return;
        }
        for host in self.plan.brokers() {
            let broker = self.plan.node_id(host).map(ConfigResource::Broker);
            if *resource == ConfigResource::Brokers || Some(resource) == broker.as_ref() {
                *self.view.state.throttled.entry(host).or_default() += 1;
            }
        }
    }

    fn step_director(&mut self, mut change: StateChanges) -> Result<(), ConfirmError> {
        loop {
            let events = self.director.step(&self.view, change, &mut self.world);
            if events.is_empty() {
                return Ok(());
            }
            for event in events {
                let now = rounded_seconds(self.world.now.0);
                match &event {
                    WorldEvent::FaultFired { what, .. } => self.last_fault = format!("; at {now}, {what}"),
                    WorldEvent::FaultHealed { id, .. } => self.last_fault = format!("; at {now}, {id} ended"),
                    _ => {}
                }
                self.record(event.host(), &EventData::World(event));
            }
            self.step_hosts()?;
            change = self.view.state.take_change();
        }
    }

    fn record(&mut self, host: Option<HostId>, data: &EventData) {
        let now = self.world.now;
        tracing::debug!("{now} {}: {data:?}", host.map_or("", |host| self.plan.host_name(host)));
        self.view.state.observe(host, data);
        self.director.observe(&self.view, now, host, data);
        self.measurement.observe(&self.view, now, host, data);
        if let Some(host) = host {
            self.restarts.observe(self.plan, now, host, data);
        }
    }

    fn assignment(&self) -> BTreeMap<String, Vec<Vec<u32>>> {
        let mut assignment = BTreeMap::<String, Vec<_>>::new();
        for (partition, state) in self.view.named_partitions() {
            let replicas = state.replicas.iter().map(|node| node.0 as u32).collect();
            assignment.entry(partition.topic.to_string()).or_default().push(replicas);
        }
        assignment
    }

    /// Describes how the run has departed from the scenario.
    fn deviations(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        for (host, node) in &self.world.nodes {
            if let Some(signal) = node.killed_by {
                let name = self.plan.host_name(*host);
                reasons.push(format!("{name} was killed by signal {signal}, and not by the scenario"));
            }
        }
        if !self.plan.expect.accepts_unfired {
            for fault in self.director.unfired(&self.view) {
                reasons.push(format!("fault {}: {}", fault.id, fault.detail));
            }
            reasons.extend(self.director.operations(&self.view).cut_short);
        }
        if !self.director.is_settling() {
            reasons.push("the run has reached its time_limit".to_owned());
        }
        reasons
    }

    /// Reads the scenario's partitions that have a leader, and adds a problem for each that cannot be read.
    fn read_logs(&mut self, problems: &mut Vec<String>) -> FinalLogs {
        self.logs.read_offsets(&mut self.view.state);
        let mut logs = FinalLogs::new();
        for (name, partition) in self.view.partitions.iter() {
            if self.plan.topic(&name.topic).is_some()
                && let Some(leader) = running_leader(&self.view, name)
            {
                match self.logs.read_log(leader, &partition.log) {
                    Some(log) => _ = logs.insert(name.clone(), log),
                    None => {
                        problems.push(format!("the leader of {name} did not return its records at the end"))
                    }
                }
            }
        }
        logs
    }
}
