//! Runs the state machines of a plan's clients over real sockets.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::mpsc::Sender;

use broker::MemoryDisk;
use broker::collections::VecMap;
use broker::io::{Address, ConnectionId, Effect, Input, Listener};
use broker::time::Instant;
use bytes::Bytes;
use engine::client::SlowRecordsSeen;
use engine::host::{Boot, Machine, Outputs, Program};
use engine::world::StartError;
use plan::config::Configs;
use plan::seed::Seed;
use plan::trace::{CrashMode, EventData, HostState, StopKind, WorldEvent};
use plan::{HostId, HostKind, Plan, PlannedConsumer, PlannedHost};
use run::{KafkaPrograms, ProgramFactory};

use super::connection::Connection;
use super::run::LoopMessage;
use super::{DriveError, TargetCluster};
use crate::remote::{ClientSecurity, VersionConverter};

/// Prefix of the placeholder host names in `bootstrap.servers`, followed by the broker's number. No real host
/// name can start with it.
const BOOTSTRAP: &str = "bootstrap/";

/// The role of a client in the run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Role {
    Producer,
    Consumer,
    Member {
        group: String,
    },
    /// A verifying consumer that reads a topic from the beginning at the end of the run.
    Verifier,
}

impl Role {
    fn of(plan: &Plan, host: HostId) -> Role {
        match plan.member(host) {
            Some(member) => Role::Member { group: member.group.clone() },
            None if plan.producers.iter().any(|producer| producer.host == host) => Role::Producer,
            None => Role::Consumer,
        }
    }
}

/// One client, across all its incarnations.
pub struct Client {
    pub host: HostId,
    pub name: String,
    pub role: Role,
    pub is_paused: bool,
    /// Whether the client should boot as soon as it is not running.
    should_boot: bool,
    is_stopping: bool,
    program: Box<dyn Program>,
    machine: Option<Box<dyn Machine>>,
    seed: Seed,
    boots: u32,
    /// The events that [`Client::poll`] has not returned yet.
    events: Vec<EventData>,
    inputs: VecDeque<Input>,
    connections: VecMap<ConnectionId, Sender<Bytes>>,
}

/// The shared state that every connection needs.
pub struct ConnectionContext {
    /// The real address of each address in the plan. Others are used as they are.
    pub aliases: BTreeMap<Address, Address>,
    /// The local address of each client that has its own.
    pub sources: BTreeMap<HostId, IpAddr>,
    pub security: ClientSecurity,
    pub converter: Arc<VersionConverter>,
    pub arrivals: Sender<LoopMessage>,
}

/// Creates the plan's clients and the final verifying consumers. None is running yet.
pub fn create_clients(cluster: &TargetCluster) -> Result<Vec<Client>, DriveError> {
    let plan = adapt_plan(cluster);
    let seen = SlowRecordsSeen::default();
    let mut clients = Vec::new();
    for host in plan.clients() {
        let program = KafkaPrograms
            .program(&plan, host, &seen)
            .map_err(|error| DriveError::Incompatible(error.to_string()))?;
        let mut client = Client::new(&plan, host, program);
        if host.0 as usize >= cluster.plan.hosts.len() {
            client.role = Role::Verifier;
        } else {
            client.role = Role::of(&cluster.plan, host);
            client.start();
        }
        clients.push(client);
    }
    Ok(clients)
}

/// Returns the real address of each placeholder in `bootstrap.servers`.
pub fn bootstrap_aliases(cluster: &TargetCluster) -> BTreeMap<Address, Address> {
    let placeholders =
        (0..).map(|number| Address::new(format!("{BOOTSTRAP}{number}"), Listener::Client.port()));
    placeholders.zip(cluster.addresses.values().cloned()).collect()
}

/// Returns the plan adapted to the real cluster: with its resource names and feature levels, and without
/// injected defects.
fn adapt_plan(cluster: &TargetCluster) -> Plan {
    let mut plan = cluster.plan.clone();
    plan.defects.clear();
    plan.features.insert("transaction.version".into(), 0);
    plan.features.extend(cluster.features.clone());
    for (number, host) in plan.brokers().into_iter().enumerate() {
        plan.hosts[host.0 as usize].name = format!("{BOOTSTRAP}{}", number % cluster.brokers.len());
    }
    for topic in &cluster.plan.topics {
        let host = HostId(plan.hosts.len() as u32);
        let name = format!("last-reader:{}", topic.name);
        plan.hosts.push(PlannedHost {
            name: name.clone(),
            kind: HostKind::Client { name },
            rack: None,
            config: Configs::defaults().clone(),
        });
        let config = [("auto.offset.reset", "earliest"), ("isolation.level", "read_committed")];
        let config = config.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let config = Configs::parse(config.into()).expect("these configs are valid");
        plan.consumers.push(PlannedConsumer {
            host,
            topic: topic.name.clone(),
            partitions: None,
            config,
            is_verifier: true,
        });
    }
    let mut names: Vec<&mut String> = plan.producers.iter_mut().map(|producer| &mut producer.topic).collect();
    names.extend(plan.consumers.iter_mut().map(|consumer| &mut consumer.topic));
    for member in &mut plan.members {
        member.pattern =
            member.pattern.take().map(|pattern| format!("(?:{})", pattern.trim_start_matches('^')));
        names.extend(member.topics.iter_mut().chain([&mut member.group]).chain(&mut member.pattern));
        names.extend(
            member
                .transform
                .iter_mut()
                .flat_map(|transform| [&mut transform.to, &mut transform.transactional_id]),
        );
    }
    for name in names {
        *name = cluster.prefixed(name);
    }
    plan
}

impl Client {
    /// Creates a client that is not running.
    pub fn new(plan: &Plan, host: HostId, program: Box<dyn Program>) -> Client {
        Client {
            host,
            name: plan.host_name(host).to_owned(),
            role: Role::of(plan, host),
            is_paused: false,
            should_boot: false,
            is_stopping: false,
            program,
            machine: None,
            seed: plan.seed,
            boots: 0,
            events: Vec::new(),
            inputs: VecDeque::new(),
            connections: VecMap::new(),
        }
    }

    pub fn state(&self) -> HostState {
        match (self.is_running() || self.should_boot, self.is_paused) {
            (false, _) => HostState::Down,
            (true, false) => HostState::Up,
            (true, true) => HostState::Paused,
        }
    }

    /// Returns the process name, in the history, of the client's current or last incarnation.
    pub fn process(&self) -> String {
        if self.boots > 1 { format!("{}#{}", self.name, self.boots) } else { self.name.clone() }
    }

    pub fn is_running(&self) -> bool {
        self.machine.is_some()
    }

    /// Resumes the client, or boots it if it has exited.
    pub fn start(&mut self) {
        self.is_paused = false;
        self.should_boot = !self.is_running() || self.is_stopping;
    }

    /// Requests a clean shutdown of the client.
    pub fn stop(&mut self) {
        self.should_boot = false;
        self.is_stopping = true;
        self.deliver(Input::ShutdownRequested);
    }

    pub fn kill(&mut self) {
        self.should_boot = false;
        self.end_process(StopKind::Crash(CrashMode::Process));
    }

    fn end_process(&mut self, kind: StopKind) {
        self.connections.clear();
        self.inputs.clear();
        if let Some(machine) = self.machine.take() {
            let lost = WorldEvent::BufferLost { values: machine.buffered_records() };
            self.events.extend([WorldEvent::Stopped { kind }, lost].map(EventData::World));
        }
    }

    /// Queues an input for the process that is running or about to boot.
    pub fn deliver(&mut self, input: Input) {
        if self.state() != HostState::Down {
            self.inputs.push_back(input);
        }
    }

    /// Queues an input, unless it is meant for an earlier incarnation.
    pub fn receive(&mut self, incarnation: u32, input: Input) {
        if incarnation == self.boots && self.is_running() {
            self.inputs.push_back(input);
        }
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        if self.is_paused {
            return None;
        }
        self.machine.as_ref()?.next_deadline()
    }

    /// Processes due timers and queued inputs, and returns the resulting events. `number` is the
    /// client's index.
    ///
    /// # Errors
    ///
    /// Fails if the client cannot boot.
    pub fn poll(
        &mut self,
        number: usize,
        now: Instant,
        context: &ConnectionContext,
    ) -> Result<Vec<EventData>, StartError> {
        let mut out = Outputs::default();
        let mut disk = MemoryDisk::new();
        if !self.is_running() && std::mem::take(&mut self.should_boot) {
            let incarnation = self.boots;
            let seed = self.seed.derive(&format!("node/{}/{}", self.host.0, self.boots));
            self.machine = Some(self.program.boot(Boot {
                timing: Default::default(),
                wall_clock_lag: Default::default(),
                now,
                disk: &mut disk,
                seed,
                incarnation,
                out: &mut out,
            })?);
            self.boots = incarnation + 1;
            self.is_stopping = false;
            self.events.push(EventData::World(WorldEvent::Started { incarnation }));
            self.apply_effects(number, &mut out, context);
        }
        if self.next_deadline().is_some_and(|at| at <= now) {
            self.inputs.push_back(Input::TimerDue);
        }
        while let Some(input) = self.inputs.pop_front_if(|_| !self.is_paused) {
            let is_awaited = match &input {
                Input::ConnectionClosed { connection } => self.connections.remove(connection).is_some(),
                Input::ConnectionOpened { connection } | Input::FrameReceived { connection, .. } => {
                    // A task of the operator arrives as a frame from outside.
                    !connection.is_outgoing() || self.connections.contains_key(connection)
                }
                _ => true,
            };
            if let Some(machine) = self.machine.as_mut()
                && is_awaited
            {
                machine.step(now, input, &mut disk, &mut out);
                self.apply_effects(number, &mut out, context);
            }
        }
        Ok(std::mem::take(&mut self.events))
    }

    fn apply_effects(&mut self, number: usize, out: &mut Outputs, context: &ConnectionContext) {
        self.events.extend(out.history.drain(..).map(EventData::Client));
        for effect in out.effects.list.drain(..) {
            match effect {
                Effect::Connect { connection: id, to } => {
                    let to = context.aliases.get(&to).cloned().unwrap_or(to);
                    let source = context.sources.get(&self.host).copied();
                    let converter = context.converter.clone();
                    let arrivals = context.arrivals.clone();
                    let connection =
                        Connection { client: number, incarnation: self.boots, id, converter, arrivals };
                    self.connections.insert(id, connection.open(source, to, context.security.clone()));
                }
                // If the send fails, the connection is about to report that it has closed.
                Effect::Send { connection, frame } => {
                    _ = self.connections.get(&connection).map(|frames| frames.send(frame))
                }
                Effect::Close { connection } => _ = self.connections.remove(&connection),
                Effect::Halt { reason } => self.end_process(StopKind::Halt { reason }),
                Effect::Observe(_) | Effect::AwaitFetch { .. } => {}
            }
        }
    }
}
