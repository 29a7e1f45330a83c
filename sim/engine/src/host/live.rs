//! Runs a world in real time. Machines, network, disks and faults are simulated, but time follows the wall
//! clock, and external clients connect through one proxy host.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use broker::collections::{VecMap, VecSet};
use broker::io::{Address, ConnectionId, DiskError, Input, SyncToken};
use broker::time::Instant;
use bytes::Bytes;

use super::run::RunEnd;
use super::step::{flush_events, observe, step_machine};
use crate::plan::HostId;
use crate::world::core::{Core, EndReason};
use crate::world::panics::install_hook;
use crate::world::plugin::Sim;
use crate::world::{Control, DiskBackend, HostState, Observer, Outputs, StoredFiles, WorldSpec};

/// The maximum number of inputs that simulated hosts handle between two checks for external input.
const MAX_STEPS_PER_POLL: usize = 256;
/// The longest idle wait before the clock is read again, in microseconds.
const LONGEST_WAIT_US: u64 = 100_000;
/// The timeout for controlled shutdown, in microseconds; a network partition or a missing controller may
/// prevent it.
const SHUTDOWN_TIMEOUT_US: u64 = 15_000_000;

/// An input from outside the simulation.
pub enum ExternalInput {
    /// A client connected and wants to reach this address. `client` is a new, unique id.
    Connected { client: u64, to: Address, respond: ResponseCallback },
    /// A complete frame, including its length prefix. `taken` is dropped once the world has received it.
    Frame { client: u64, frame: Bytes, taken: Option<Box<dyn Send>> },
    /// The client has closed its connection.
    Closed { client: u64 },
    /// A [`DiskBackend`] completed a sync, successfully or not.
    Synced { host: HostId, token: SyncToken, result: Result<(), DiskError> },
    /// A request to stop. A second one skips the controlled shutdown.
    Stop,
}

/// The persistent backend of one machine's disk, and its existing contents.
pub type PersistentDisk = (HostId, Box<dyn DiskBackend>, StoredFiles);

/// A callback for the frames that a node sends to a client; `None` means that the connection is closed.
pub type ResponseCallback = Box<dyn Fn(Option<Bytes>) + Send>;

/// A simulation that follows the wall clock, with the connections of its external clients.
struct Live<'a> {
    sim: Sim,
    outside: HostId,
    clients: VecMap<ConnectionId, ResponseCallback>,
    /// Connections that clients have opened but the simulated network has not yet. Closing one now would lose
    /// what was sent on it.
    opening: VecSet<ConnectionId>,
    arrivals: &'a Receiver<ExternalInput>,
}

/// Runs a world in real time until it is stopped, accepting external clients. `outside` is the host that
/// represents them: it runs no program, and faults on it affect them. `advertised` holds the addresses that
/// nodes advertise to clients, and `disks` the persistent disks.
///
/// The same observer checks the run as in a simulation, but timing follows the wall clock, so the run is not
/// reproducible. After a stop, brokers with persistent disks do a controlled shutdown, which the observer no
/// longer sees.
pub fn live(
    spec: WorldSpec,
    observer: Box<dyn Observer>,
    outside: HostId,
    advertised: &BTreeMap<HostId, Address>,
    disks: Vec<PersistentDisk>,
    arrivals: &Receiver<ExternalInput>,
) -> RunEnd {
    install_hook();
    let mut core = Core::new(spec);
    for (host, address) in advertised {
        core.net.advertise(address.clone(), host.0);
    }
    let persistent: Vec<HostId> =
        disks.iter().map(|(host, ..)| *host).filter(|host| advertised.contains_key(host)).collect();
    for (host, backend, files) in disks {
        core.hosts[host.0 as usize].disk.attach_backend(backend, files);
    }
    let sim = Sim { core, observer: Some(observer), outputs: Outputs::default() };
    let mut live = Live { sim, outside, clients: VecMap::new(), opening: VecSet::new(), arrivals };
    live.run(|_| false);
    let core = &mut live.sim.core;
    let (at, inputs, frames) = (Instant(core.now), core.inputs, core.frames);
    let reason = core.end.take().unwrap_or(EndReason::Ended);
    let observer = live.sim.observer.take().expect("it is absent only while it acts");
    live.shut_down(&persistent);
    RunEnd { observer, reason, at, inputs, frames, traffic: live.sim.core.net.traffic(), disks: Vec::new() }
}

impl Live<'_> {
    /// Runs the world until it ends or `is_reached` returns true.
    #[expect(clippy::disallowed_types, reason = "real-time mode follows the wall clock")]
    fn run(&mut self, is_reached: impl Fn(&Core) -> bool) {
        let (began, started) = (self.sim.core.now, std::time::Instant::now());
        while self.sim.core.end.is_none() && !is_reached(&self.sim.core) {
            let passed = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
            self.sim.core.now = began.saturating_add(passed);
            self.process_due_events();
            let has_more = self.step_machines();
            self.forward_to_clients();
            // Real-time mode has no madsim tasks, so drop pending start and stop requests.
            self.sim.core.lifecycle.clear();
            self.wait_for_input(if has_more { Some(0) } else { self.sim.core.event_queue.next_at() });
        }
        flush_events(&mut self.sim);
    }

    /// Shuts the brokers down cleanly, so that their next start needs no recovery. Controllers need no
    /// shutdown.
    fn shut_down(&mut self, brokers: &[HostId]) {
        let core = &mut self.sim.core;
        let until = core.now.saturating_add(SHUTDOWN_TIMEOUT_US);
        for broker in brokers {
            core.resume(*broker);
            core.deliver(*broker, Input::ShutdownRequested);
        }
        let runs = |core: &Core, broker: &HostId| core.state(*broker) != HostState::Down;
        self.run(|core| core.now >= until || !brokers.iter().any(|broker| runs(core, broker)));
        for broker in brokers.iter().filter(|broker| runs(&self.sim.core, broker)) {
            let name = &self.sim.core.hosts[broker.0 as usize].name;
            tracing::warn!(
                "{name} did not complete its controlled shutdown: its next start will recover as after a crash"
            );
        }
    }

    fn process_due_events(&mut self) {
        let sim = &mut self.sim;
        flush_events(sim);
        while sim.core.end.is_none()
            && let Some(event) = sim.core.event_queue.pop_due(sim.core.now)
        {
            if sim.core.process_event(event) {
                observe(sim, |observer, control| observer.alarm(control));
            } else if !sim.core.events.is_empty() {
                flush_events(sim);
                observe(sim, |observer, control| observer.after_step(control));
            }
        }
    }

    /// Lets the simulated hosts handle their pending inputs, up to a limit. Returns whether more may be
    /// pending.
    fn step_machines(&mut self) -> bool {
        let mut left = MAX_STEPS_PER_POLL;
        let mut worked = true;
        while worked && left > 0 {
            worked = false;
            for host in (0..self.sim.core.hosts.len() as u32).filter(|host| *host != self.outside.0) {
                worked |= self.sim.core.hosts[host as usize].is_ready() && step_machine(&mut self.sim, host);
                left = left.saturating_sub(1);
            }
            self.process_due_events();
        }
        worked
    }

    /// Forwards frames and connection events to the external clients.
    fn forward_to_clients(&mut self) {
        let slot = &mut self.sim.core.hosts[self.outside.0 as usize];
        let was_up = slot.state != HostState::Down;
        for input in std::mem::take(&mut slot.mailbox) {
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
                    if let Some(respond) = self.clients.remove(&connection) {
                        respond(None);
                    }
                }
                _ => {}
            }
        }
        if !was_up {
            std::mem::take(&mut self.clients).into_values().for_each(|respond| respond(None));
            self.opening.clear();
            self.sim.core.start(self.outside);
        }
    }

    /// Closes a connection whose client is gone, as soon as it is open.
    fn close_if_disconnected(&mut self, id: ConnectionId) {
        if !self.clients.contains_key(&id) && !self.opening.contains(&id) {
            let (net, mut ctx) = self.sim.core.net();
            net.close(&mut ctx, self.outside.0, id);
        }
    }

    /// Waits for external input until this time at the latest, then handles what has arrived.
    fn wait_for_input(&mut self, until: Option<u64>) {
        let core = &self.sim.core;
        let wait = until.unwrap_or(u64::MAX).saturating_sub(core.now).min(LONGEST_WAIT_US);
        let first = match wait {
            0 => None,
            _ => match self.arrivals.recv_timeout(Duration::from_micros(wait)) {
                Ok(arrival) => Some(arrival),
                Err(RecvTimeoutError::Timeout) => return,
                Err(RecvTimeoutError::Disconnected) => Some(ExternalInput::Stop),
            },
        };
        let arrivals = self.arrivals;
        first
            .into_iter()
            .chain(arrivals.try_iter().take(MAX_STEPS_PER_POLL))
            .for_each(|arrival| self.handle_external_input(arrival));
    }

    fn handle_external_input(&mut self, arrival: ExternalInput) {
        let outside = self.outside.0;
        let (net, mut ctx) = self.sim.core.net();
        match arrival {
            ExternalInput::Connected { client, to, respond } => {
                let id = ConnectionId::outgoing(client);
                match net.connect(&mut ctx, outside, id, &to) {
                    Ok(()) => {
                        self.clients.insert(id, respond);
                        self.opening.insert(id);
                    }
                    Err(_) => respond(None),
                }
            }
            ExternalInput::Frame { client, frame, taken } => {
                net.send(&mut ctx, outside, ConnectionId::outgoing(client), frame);
                drop(taken);
            }
            ExternalInput::Closed { client } => {
                let id = ConnectionId::outgoing(client);
                self.clients.remove(&id);
                self.close_if_disconnected(id);
            }
            ExternalInput::Synced { host, token, result } => {
                let slot = &mut self.sim.core.hosts[host.0 as usize];
                if let Some(result) = slot.disk.on_backend_synced(token, result) {
                    slot.enqueue(Input::DiskSynced { token, result });
                }
            }
            ExternalInput::Stop => self.sim.core.end(EndReason::Ended),
        }
    }
}
