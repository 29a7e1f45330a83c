//! Runs a world in real time. Machines, network, disks and faults are simulated, but time follows the wall
//! clock, and external clients connect through hosts that run no program.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use broker::collections::{VecMap, VecSet};
use broker::io::{Address, ConnectionId, DiskError, Effect, Input, Peer, SyncToken};
use broker::time::Instant;
use bytes::Bytes;
use plan::HostId;

use super::run::RunEnd;
use super::step::{Sim, flush_events, observe, process_due_events, step_machine};
use crate::world::core::{Core, EndReason};
use crate::world::{Control, DiskBackend, HostState, Observer, StoredFiles, WorldSpec};

/// The maximum number of inputs that simulated hosts handle between two checks for external input.
const MAX_STEPS_PER_POLL: usize = 256;
/// The longest idle wait before the clock is read again, in microseconds.
const LONGEST_WAIT_US: u64 = 100_000;
/// The timeout for controlled shutdown, in microseconds; a network partition or a missing controller may
/// prevent it.
const SHUTDOWN_TIMEOUT_US: u64 = 15_000_000;
/// The time that every broker gets to learn the metadata with which the cluster became ready, in microseconds.
const METADATA_DELAY_US: u64 = 20_000;

/// An input from outside the simulation.
pub enum ExternalInput {
    /// A client connected from this TCP port, and wants to reach this address. `client` is a new, unique id.
    Connected { client: u64, port: u16, to: Address, peer: Arc<Peer>, respond: ResponseCallback },
    /// A complete frame, including its length prefix. `taken` is dropped once the world has received it.
    Frame { client: u64, frame: Bytes, taken: Option<Box<dyn Send>> },
    /// The client has closed its connection.
    Closed { client: u64 },
    /// A [`DiskBackend`] completed a sync, successfully or not.
    Synced { host: HostId, token: SyncToken, result: Result<(), DiskError> },
    /// A function to call between two steps.
    Call(ObserverCall),
    /// A request to stop. A second one skips the controlled shutdown.
    Stop,
}

/// A function that reads the observer of a running world, or lets it act.
pub type ObserverCall = Box<dyn FnOnce(&mut dyn Observer, &mut dyn Control) + Send>;

/// The persistent backend of one machine's disk, and its existing contents.
pub type PersistentDisk = (HostId, Box<dyn DiskBackend>, StoredFiles);

/// A callback for the frames that a node sends to a client; `None` means that the connection is closed.
pub type ResponseCallback = Box<dyn Fn(Option<Bytes>) + Send>;

/// A simulation that follows the wall clock, with the connections of its external clients.
///
/// The same observer checks the run as in a simulation, but the run is not reproducible.
pub struct Live<'a> {
    pub(super) sim: Sim,
    /// The hosts that stand for external clients. They run no program, and faults on them affect the clients.
    pub(super) external: Vec<HostId>,
    /// The other hosts.
    simulated: Vec<u32>,
    /// The host as whose inputs and effects the observer sees the frames of all external clients; `None` if each
    /// external host is a process of its own.
    pub(super) common_host: Option<HostId>,
    /// The brokers whose disks persist.
    persistent: Vec<HostId>,
    /// The advertised address of each broker.
    advertised: BTreeMap<HostId, Address>,
    /// Opens (`true`) or closes the port of the broker with this address.
    set_port_open: &'a dyn Fn(&Address, bool),
    clients: VecMap<ConnectionId, ResponseCallback>,
    /// Connections that clients have opened but the simulated network has not yet. Closing one now would lose
    /// what was sent on it.
    opening: VecSet<ConnectionId>,
    pub(super) arrivals: &'a Receiver<ExternalInput>,
    /// The inputs that wait until the cluster is ready; `None` once it is.
    pub(super) deferred: Option<Vec<ExternalInput>>,
}

impl<'a> Live<'a> {
    /// Creates a world that has not started. Connections begin at the first of the `external` hosts.
    /// `advertised` holds the addresses that nodes advertise to clients, and `disks` the persistent disks.
    pub fn new(
        spec: WorldSpec,
        observer: Box<dyn Observer>,
        external: Vec<HostId>,
        advertised: &BTreeMap<HostId, Address>,
        disks: Vec<PersistentDisk>,
        arrivals: &'a Receiver<ExternalInput>,
        set_port_open: &'a dyn Fn(&Address, bool),
    ) -> Live<'a> {
        let mut sim = Sim::new(spec, observer);
        let core = &mut sim.core;
        for (host, address) in advertised {
            core.net.advertise(address.clone(), host.0);
        }
        let persistent =
            disks.iter().map(|(host, ..)| *host).filter(|host| advertised.contains_key(host)).collect();
        for (host, backend, files) in disks {
            core.hosts[host.0 as usize].disk.attach_backend(backend, files);
        }
        let simulated =
            (0..core.hosts.len() as u32).filter(|host| !external.contains(&HostId(*host))).collect();
        let clients = VecMap::new();
        let opening = VecSet::new();
        let advertised = advertised.clone();
        Live {
            sim,
            common_host: external.first().copied(),
            external,
            simulated,
            persistent,
            advertised,
            set_port_open,
            clients,
            opening,
            arrivals,
            deferred: Some(Vec::new()),
        }
    }

    /// Runs the world without external clients until `readiness` returns a value, and returns that; `None` if
    /// the world was stopped first.
    ///
    /// Unless disks are persistent, this takes no longer than the computation. The wall clocks of the machines
    /// are then set back by the time that was saved.
    #[expect(clippy::disallowed_types, reason = "real-time mode follows the wall clock")]
    pub fn start<T>(&mut self, readiness: impl Fn(&dyn Observer) -> Option<T>) -> Option<T> {
        let started = std::time::Instant::now();
        let is_real_time = !self.persistent.is_empty();
        self.run_until(is_real_time, |sim| sim.observer.as_deref().and_then(&readiness).is_some());
        let until = self.sim.core.now + METADATA_DELAY_US;
        self.run_until(is_real_time, |sim| sim.core.now >= until);
        let core = &mut self.sim.core;
        let saved_us = core.now.saturating_sub(started.elapsed().as_micros() as u64);
        for host in 0..core.hosts.len() as u32 {
            core.set_wall_clock_back(HostId(host), saved_us);
        }
        if core.end.is_some() {
            return None;
        }
        self.sim.observer.as_deref().and_then(readiness)
    }

    /// Serves external clients until the world is stopped, and then closes their connections. Brokers with
    /// persistent disks do a controlled shutdown, which the observer no longer sees.
    pub fn serve(mut self) -> RunEnd {
        for arrival in self.deferred.take().into_iter().flatten() {
            self.handle_external_input(arrival);
        }
        self.run_until(true, |_| false);
        self.finish()
    }

    /// Closes the connections of a world that has ended, and returns its result without its disks.
    pub(super) fn finish(&mut self) -> RunEnd {
        let core = &mut self.sim.core;
        let at = Instant(core.now);
        let inputs = core.inputs;
        let reason = core.end.take().unwrap_or(EndReason::Ended);
        let observer = self.sim.observer.take().expect("it is absent only while it acts");
        self.shut_down();
        for respond in self.clients.values() {
            respond(None);
        }
        RunEnd {
            skipped_us: 0,
            observer,
            reason,
            at,
            inputs,
            traffic: self.sim.core.net.traffic(),
            disks: Vec::new(),
            metrics: Default::default(),
            partitions: self.sim.core.partitions.values().cloned().collect(),
        }
    }

    /// Runs the world until it ends or `is_reached` returns true. Unless `is_real_time`, time jumps to the next
    /// event whenever the machines are idle.
    #[expect(clippy::disallowed_types, reason = "real-time mode follows the wall clock")]
    fn run_until(&mut self, is_real_time: bool, is_reached: impl Fn(&Sim) -> bool) {
        let began = self.sim.core.now;
        let started = std::time::Instant::now();
        while self.sim.core.end.is_none() && !is_reached(&self.sim) {
            if is_real_time {
                let passed = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
                self.sim.core.now = began.saturating_add(passed);
            }
            self.step_cluster();
            self.forward_to_clients();
            // The observer may wait for the clock, or for the effect of a call.
            observe(&mut self.sim, |observer, control| observer.after_step(control));
            self.update_ports();
            let next = self.next_step_at();
            let core = &mut self.sim.core;
            core.lifecycle.clear();
            if is_real_time {
                self.wait_for_input(next)
            } else {
                core.now = next.clamp(core.now, core.now + METADATA_DELAY_US);
            }
        }
        flush_events(&mut self.sim);
    }

    /// Returns when a simulated host or the network next has something to do, in microseconds.
    pub(super) fn next_step_at(&mut self) -> u64 {
        let core = &mut self.sim.core;
        if self.simulated.iter().any(|host| core.hosts[*host as usize].is_ready()) {
            core.now
        } else {
            core.event_queue.next_at().unwrap_or(u64::MAX)
        }
    }

    /// Closes the ports of the brokers whose process is down, so that they refuse connections, and opens the others.
    /// A machine without power refuses nothing. While the cluster starts, all ports are open.
    pub(super) fn update_ports(&self) {
        for (host, address) in &self.advertised {
            let slot = &self.sim.core.hosts[host.0 as usize];
            let refuses = slot.state == HostState::Down && slot.is_powered && self.deferred.is_none();
            (self.set_port_open)(address, !refuses);
        }
    }

    /// Shuts the brokers down cleanly, so that their next start needs no recovery. Controllers need no
    /// shutdown.
    fn shut_down(&mut self) {
        let core = &mut self.sim.core;
        let brokers = self.persistent.clone();
        let until = core.now.saturating_add(SHUTDOWN_TIMEOUT_US);
        for broker in &brokers {
            core.resume(*broker);
            core.deliver(*broker, Input::ShutdownRequested);
        }
        let runs = |core: &Core, broker: &HostId| core.state(*broker) != HostState::Down;
        self.run_until(true, |sim| {
            sim.core.now >= until || !brokers.iter().any(|broker| runs(&sim.core, broker))
        });
        for broker in brokers.iter().filter(|broker| runs(&self.sim.core, broker)) {
            let name = &self.sim.core.hosts[broker.0 as usize].name;
            tracing::warn!(
                "{name} did not complete its controlled shutdown: its next start will recover as after a crash"
            );
        }
    }

    /// Processes the events that are due, and lets the simulated hosts handle their pending inputs, up to a limit.
    pub(super) fn step_cluster(&mut self) {
        process_due_events(&mut self.sim);
        let mut left = MAX_STEPS_PER_POLL;
        let mut worked = true;
        while worked && left > 0 {
            worked = false;
            for &host in &self.simulated {
                worked |= self.sim.core.hosts[host as usize].is_ready() && step_machine(&mut self.sim, host);
                left = left.saturating_sub(1);
            }
            process_due_events(&mut self.sim);
        }
    }

    /// Forwards frames and connection events to the external clients. A paused client receives nothing. A
    /// crash closes the client's connections, and it can connect again at once.
    fn forward_to_clients(&mut self) {
        for index in 0..self.external.len() {
            let host = self.external[index];
            let slot = &mut self.sim.core.hosts[host.0 as usize];
            match slot.state {
                HostState::Paused => {}
                HostState::Down => {
                    self.close_connections(host);
                    self.sim.core.start(host);
                }
                _ => {
                    for input in std::mem::take(&mut slot.mailbox) {
                        self.forward(host, input);
                    }
                }
            }
        }
    }

    /// Returns the open connections of an external host.
    pub(super) fn connections(&self, host: HostId) -> Vec<ConnectionId> {
        let open = self.clients.keys().chain(&self.opening).copied();
        open.filter(|id| self.sim.core.net.external_host(*id) == Some(host.0)).collect()
    }

    /// Closes the sockets of an external host that has stopped.
    pub(super) fn close_connections(&mut self, host: HostId) {
        for connection in self.connections(host) {
            self.forward(host, Input::ConnectionClosed { connection });
        }
    }

    pub(super) fn forward(&mut self, host: HostId, input: Input) {
        if let Some(observer) = &mut self.sim.observer {
            observer.input(Instant(self.sim.core.now), self.common_host.unwrap_or(host), &input);
        }
        match input {
            Input::FrameReceived { connection, frame } => {
                if let Some(respond) = self.clients.get(&connection) {
                    respond(Some(frame));
                }
            }
            Input::ConnectionOpened { connection } => {
                self.opening.remove(&connection);
                self.close_if_disconnected(connection);
            }
            Input::ConnectionClosed { connection } => {
                self.opening.remove(&connection);
                match self.clients.remove(&connection) {
                    Some(respond) => respond(None),
                    None => _ = self.sim.core.net.remove_external(connection),
                }
            }
            _ => {}
        }
    }

    /// Closes a connection whose client is gone, as soon as it is open.
    fn close_if_disconnected(&mut self, id: ConnectionId) {
        let (net, mut ctx) = self.sim.core.net();
        if !self.clients.contains_key(&id)
            && !self.opening.contains(&id)
            && let Some(host) = net.remove_external(id)
        {
            net.close(&mut ctx, host, id);
        }
    }

    /// Waits for external input until this time at the latest, then handles what has arrived.
    fn wait_for_input(&mut self, until: u64) {
        let first = match until.saturating_sub(self.sim.core.now).min(LONGEST_WAIT_US) {
            0 => None,
            wait => match self.arrivals.recv_timeout(Duration::from_micros(wait)) {
                Ok(arrival) => Some(arrival),
                Err(RecvTimeoutError::Timeout) => return,
                Err(RecvTimeoutError::Disconnected) => Some(ExternalInput::Stop),
            },
        };
        // What arrives after the end is for the next world.
        let arrivals = self.arrivals;
        for arrival in first.into_iter().chain(arrivals.try_iter().take(MAX_STEPS_PER_POLL)) {
            self.handle_external_input(arrival);
            if self.sim.core.end.is_some() {
                return;
            }
        }
    }

    pub(super) fn handle_external_input(&mut self, arrival: ExternalInput) {
        match arrival {
            ExternalInput::Synced { host, token, result } => {
                let core = &mut self.sim.core;
                let slot = &mut core.hosts[host.0 as usize];
                if let Some(result) = slot.disk.on_backend_synced(token, result) {
                    slot.enqueue(Input::DiskSynced { token, result }, &mut core.event_queue);
                }
            }
            ExternalInput::Stop => self.sim.core.end(EndReason::Ended),
            early if let Some(deferred) = &mut self.deferred => deferred.push(early),
            ExternalInput::Call(call) => observe(&mut self.sim, call),
            ExternalInput::Connected { client, to, peer, respond, .. } => {
                self.connect(self.external[0], client, &to, peer, respond)
            }
            ExternalInput::Frame { client, frame, taken } => {
                self.send(ConnectionId::outgoing(client), frame);
                drop(taken);
            }
            ExternalInput::Closed { client } => {
                let connection = ConnectionId::outgoing(client);
                self.report(connection, &Effect::Close { connection });
                self.clients.remove(&connection);
                self.close_if_disconnected(connection);
            }
        }
    }

    pub(super) fn connect(
        &mut self,
        from: HostId,
        client: u64,
        to: &Address,
        peer: Arc<Peer>,
        respond: ResponseCallback,
    ) {
        let id = ConnectionId::outgoing(client);
        let (net, mut ctx) = self.sim.core.net();
        match net.connect_for(&mut ctx, from.0, id, to, Some(peer)) {
            Ok(()) => {
                net.add_external(id, from.0);
                self.clients.insert(id, respond);
                self.opening.insert(id);
            }
            Err(_) => respond(None),
        }
    }

    /// Sends a client's request, unless its connection belongs to an earlier world.
    fn send(&mut self, connection: ConnectionId, frame: Bytes) {
        if self.sim.core.net.external_host(connection).is_none() {
            return;
        }
        self.sim.core.net.identify_external(connection, &frame);
        self.report(connection, &Effect::Send { connection, frame: frame.clone() });
        let (net, mut ctx) = self.sim.core.net();
        if let Some(host) = net.external_host(connection) {
            net.send(&mut ctx, host, connection, frame);
        }
    }

    fn report(&mut self, connection: ConnectionId, effect: &Effect) {
        let host = self.common_host.or_else(|| self.sim.core.net.external_host(connection).map(HostId));
        if let Some((observer, host)) = self.sim.observer.as_mut().zip(host) {
            observer.effect(Instant(self.sim.core.now), host, effect);
        }
    }
}
