//! Real nodes, and clients on real sockets, as the director controls them.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::mpsc::{Receiver, channel};

use broker::ids::TopicPartition;
use broker::io::{Address, Input, Listener};
use broker::log::LogDir;
use broker::time::{Duration, Instant};
use engine::client::SlowRecordsSeen;
use engine::world::{
    Control, DiskImpairment, EffectId, InFlightMessage, Intercept, LinkEffect, NetworkPartition,
};
use plan::seed::Seed;
use plan::trace::{CrashMode, EventData, HostState, StopKind, WorldEvent};
use plan::{HostId, NodeMode, Plan};
use run::ProgramFactory;
use scenarios::model::{DiskMode, Milli};

use super::node::{Node, write};
use super::{ConfirmError, Distribution, Network};
use crate::drive::{Client, ConnectionContext, LoopMessage};

/// The longest wait for an input, and the interval at which the nodes' processes are polled.
const TICK: Duration = Duration::from_millis(25);

/// The hosts of a real run.
pub(super) struct RealWorld {
    /// The time in the scenario.
    pub now: Instant,
    pub is_ended: bool,
    pub nodes: BTreeMap<HostId, Node>,
    pub network: Network,
    pub context: ConnectionContext,
    clients: BTreeMap<HostId, Client>,
    inbox: Receiver<LoopMessage>,
    /// The hosts that start at a later time.
    delayed_starts: BTreeMap<HostId, Instant>,
    /// The partitions that silence each host whose machine is off.
    powered_off: BTreeMap<HostId, [EffectId; 2]>,
    /// When the nodes were last polled, by the clients' clock.
    nodes_polled: Instant,
    events: Vec<(HostId, EventData)>,
    /// The first error of a call of the director. It ends the run.
    error: Option<ConfirmError>,
}

impl RealWorld {
    /// Creates the hosts. None is running.
    pub fn new(
        plan: &Plan,
        programs: &dyn ProgramFactory,
        kafka: &Distribution,
        network: Network,
        work: &Path,
    ) -> Result<RealWorld, ConfirmError> {
        let servers: Vec<_> = plan.hosts().filter(|(host, _)| plan.is_server(*host)).collect();
        let names = servers.iter().map(|(host, planned)| format!("{} {}\n", network.ip(*host), planned.name));
        let own_name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        write(
            &work.join("hosts"),
            &format!("{}127.0.0.1 localhost {own_name}", names.into_iter().collect::<String>()),
        )?;
        let (arrivals, inbox) = channel();
        let (aliases, sources, security, converter) = Default::default();
        let mut context = ConnectionContext { aliases, sources, security, converter, arrivals };
        let mut nodes = BTreeMap::new();
        let mut clients = BTreeMap::new();
        let seen = SlowRecordsSeen::default();
        for (host, planned) in plan.hosts() {
            if plan.is_server(host) {
                let advertised = Address::new(planned.name.as_str(), Listener::Client.port());
                context.aliases.insert(advertised, network.address(host, Listener::Client));
                nodes.insert(host, Node::create(plan, host, kafka, &network, work)?);
            } else {
                let program = programs.program(plan, host, &seen).map_err(environment)?;
                context.sources.insert(host, network.ip(host).into());
                clients.insert(host, Client::new(plan, host, program));
            }
        }
        Ok(RealWorld {
            now: Instant::ZERO,
            is_ended: false,
            nodes,
            network,
            context,
            clients,
            inbox,
            delayed_starts: BTreeMap::new(),
            powered_off: BTreeMap::new(),
            nodes_polled: Instant::ZERO,
            events: Vec::new(),
            error: None,
        })
    }

    /// Waits until a client has something to do, for at most a tick. `clock` is the clients' time.
    pub fn wait(&mut self, clock: Instant) {
        let deadlines = self.clients.values().filter_map(Client::next_deadline);
        let pause = deadlines.map(|at| at.saturating_since(clock)).fold(TICK, Duration::min);
        for message in self.inbox.recv_timeout(pause).into_iter().chain(self.inbox.try_iter()) {
            match message {
                LoopMessage::Input { client, incarnation, input } => {
                    if let Some(client) = self.clients.get_mut(&HostId(client as u32)) {
                        client.receive(incarnation, input);
                    }
                }
                LoopMessage::Fatal(why) => self.error = Some(environment(why)),
                LoopMessage::ClusterSnapshot(_) | LoopMessage::HookExited(..) => {}
            }
        }
    }

    /// Lets every host act, and returns the events since the last call.
    pub fn step(&mut self, clock: Instant) -> Result<Vec<(HostId, EventData)>, ConfirmError> {
        for (host, at) in std::mem::take(&mut self.delayed_starts) {
            self.start_after(host, at.saturating_since(self.now));
        }
        if clock >= self.nodes_polled + TICK {
            self.nodes_polled = clock;
            for (host, node) in &mut self.nodes {
                self.events.extend(node.poll()?.map(|event| (*host, EventData::World(event))));
            }
        }
        for (host, client) in &mut self.clients {
            let events = client.poll(host.0 as usize, clock, &self.context).map_err(environment)?;
            self.events.extend(events.into_iter().map(|event| (*host, event)));
        }
        self.error.take().map_or_else(|| Ok(std::mem::take(&mut self.events)), Err)
    }

    fn keep_error<T>(&mut self, result: Result<T, ConfirmError>) -> Option<T> {
        result.map_err(|error| self.error.get_or_insert(error)).ok()
    }

    /// Silences a host until its next start, so that its connections are not reset.
    fn power_off(&mut self, host: HostId) {
        if !self.powered_off.contains_key(&host) {
            let all: Vec<_> = self.nodes.keys().chain(self.clients.keys()).copied().collect();
            let directions = [(vec![host], all.clone()), (all, vec![host])];
            let ids = directions
                .map(|(from, to)| self.partition(NetworkPartition { from, to, classes: Vec::new() }));
            self.powered_off.insert(host, ids);
            self.keep_error(self.network.set_forgets_connections(host, true));
        }
    }

    fn power_on(&mut self, host: HostId) {
        if let Some(ids) = self.powered_off.remove(&host) {
            self.keep_error(self.network.set_forgets_connections(host, false));
            for id in ids {
                self.heal(id);
            }
        }
    }

    fn set_paused(&mut self, host: HostId, is_paused: bool) {
        if let Some(node) = self.nodes.get_mut(&host) {
            node.set_paused(is_paused);
        } else if let Some(client) = self.clients.get_mut(&host) {
            client.is_paused = is_paused;
        }
        let event = if is_paused { WorldEvent::Paused } else { WorldEvent::Resumed };
        self.events.push((host, EventData::World(event)));
    }

    /// Ends the run at a fault that [`unsupported`](super::unsupported) should have refused.
    fn refuse<T>(&mut self, placeholder: T) -> T {
        self.error.get_or_insert(environment("a fault of the scenario can only be simulated"));
        placeholder
    }
}

fn environment(error: impl ToString) -> ConfirmError {
    ConfirmError::Environment(error.to_string())
}

/// The id of an effect that could not be applied.
const NO_EFFECT: EffectId = EffectId(u64::MAX);

impl Control for RealWorld {
    fn now(&self) -> Instant {
        self.now
    }

    fn state(&self, host: HostId) -> HostState {
        if self.delayed_starts.contains_key(&host) {
            return HostState::Starting;
        }
        let of_node = self.nodes.get(&host).map(|node| node.state);
        of_node.or(self.clients.get(&host).map(Client::state)).unwrap_or(HostState::Down)
    }

    fn crash(&mut self, host: HostId, mode: CrashMode) -> bool {
        if self.state(host) == HostState::Down && mode != CrashMode::Wipe {
            return false;
        }
        self.delayed_starts.remove(&host);
        if mode != CrashMode::Process {
            self.power_off(host);
        }
        if let Some(client) = self.clients.get_mut(&host) {
            client.kill();
        } else if let Some(node) = self.nodes.get_mut(&host) {
            self.events.push((host, EventData::World(node.stop(StopKind::Crash(mode)))));
            if mode == CrashMode::Wipe {
                let result = node.replace_disk();
                self.keep_error(result);
            }
        }
        true
    }

    fn start_after(&mut self, host: HostId, delay: Duration) -> bool {
        if self.state(host) != HostState::Down {
            return false;
        }
        self.power_on(host);
        if !delay.is_zero() {
            self.delayed_starts.insert(host, self.now + delay);
        } else if let Some(client) = self.clients.get_mut(&host) {
            client.start();
        } else if let Some(node) = self.nodes.get_mut(&host) {
            node.state = HostState::Starting;
            node.is_restart_requested = true;
        }
        true
    }

    fn pause(&mut self, host: HostId) -> bool {
        let is_running = self.state(host).is_running();
        if is_running {
            if self.delayed_starts.remove(&host).is_some() {
                self.start(host);
            }
            self.set_paused(host, true);
        }
        is_running
    }

    fn resume(&mut self, host: HostId) -> bool {
        let is_paused = self.state(host) == HostState::Paused;
        if is_paused {
            self.set_paused(host, false);
        }
        is_paused
    }

    fn partition(&mut self, partition: NetworkPartition) -> EffectId {
        let result = self.network.partition(&partition);
        self.keep_error(result).unwrap_or(NO_EFFECT)
    }

    fn heal(&mut self, id: EffectId) -> bool {
        let result = self.network.heal(id);
        self.keep_error(result).unwrap_or(false)
    }

    fn deliver(&mut self, host: HostId, input: Input) {
        if self.delayed_starts.remove(&host).is_some() {
            self.start(host);
        }
        match (self.clients.get_mut(&host), self.nodes.get_mut(&host), input) {
            (Some(client), _, input) => client.deliver(input),
            (_, Some(node), Input::ShutdownRequested) => node.shut_down(),
            _ => self.refuse(()),
        }
    }

    fn end_run(&mut self) {
        self.is_ended = true;
    }

    /// The director is stepped at every tick.
    fn wake_at(&mut self, _: Instant) {}

    /// This network drops no idle connections.
    fn keep_idle_connections(&mut self) {}

    // Only a simulation can do the rest.

    fn in_flight_messages(&self) -> Vec<InFlightMessage> {
        Vec::new()
    }
    fn install(&mut self, _: HostId, _: broker::release::Release) {
        unreachable!("`upgrade` is refused before the run")
    }

    fn configure(&mut self, _: HostId, _: NodeMode) {
        self.refuse(())
    }
    fn back_up_disk(&mut self, _: HostId) {
        self.refuse(())
    }
    fn restore_disk(&mut self, _: HostId) -> bool {
        self.refuse(false)
    }
    fn delete_log(&mut self, _: HostId, _: &TopicPartition) {
        self.refuse(())
    }
    fn degrade(&mut self, _: LinkEffect) -> EffectId {
        self.refuse(NO_EFFECT)
    }
    fn intercept(&mut self, _: Intercept) -> EffectId {
        self.refuse(NO_EFFECT)
    }
    fn impair_disk(&mut self, _: HostId, _: Option<LogDir>, _: DiskImpairment) -> EffectId {
        self.refuse(NO_EFFECT)
    }
    fn damage_disk(&mut self, _: HostId, _: Option<LogDir>, _: DiskMode) -> bool {
        self.refuse(false)
    }
    fn skew_clock(&mut self, _: HostId, _: u64, _: Option<Milli>) -> EffectId {
        self.refuse(NO_EFFECT)
    }
    fn set_wall_clock_back(&mut self, _: HostId, _: u64) {
        self.refuse(())
    }
    fn reset(&mut self, _: &[HostId], _: &[HostId], _: bool) -> usize {
        self.refuse(0)
    }
    fn route_client(&mut self, _: &str, _: HostId) {
        self.refuse(())
    }
    fn reseed(&mut self, _: Seed) {
        self.refuse(())
    }
}
