//! Servers and clients with disks, TCP-like connections and faults.

use std::collections::{BTreeMap, VecDeque};

use broker::io::{Address, ConnectionId, Effect, Effects, Input, Listener, SyncToken};
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use broker::zookeeper_client::{Client, Request, ServerRole, Xid, ZooKeeperEvent};
use broker::{MemoryDisk, UnsyncedData};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::{Server, ServerConfig};

pub const SESSION_TIMEOUT: Duration = Duration::from_secs(18);

/// One end of a connection: a host, its incarnation and its id for the connection.
type End = (usize, u32, ConnectionId);

/// An input in flight from one end to the other.
type Segment = (End, End, Input);

enum Event {
    /// The oldest input in flight from the first host to the second arrives.
    Arrival(usize, usize),
    Sync(usize, u32, SyncToken),
}

#[derive(Default)]
pub struct Host {
    pub server: Option<Server>,
    pub client: Option<Client>,
    pub disk: MemoryDisk,
    pub role: Option<ServerRole>,
    pub is_paused: bool,
    incarnation: u32,
    syncs: Vec<SyncToken>,
    mailbox: VecDeque<Input>,
}

/// The first hosts are servers, and the others are clients.
pub struct World {
    pub now: Instant,
    pub rng: ChaCha8Rng,
    pub hosts: Vec<Host>,
    pub servers: usize,
    pub snap_count: u32,
    /// The longest time that a frame or a sync usually takes, in microseconds.
    pub latency_us: u64,
    /// The directed links that deliver nothing until they are healed.
    pub blocked: Vec<(usize, usize)>,
    pub trace: Vec<(Instant, usize, ZooKeeperEvent)>,
    events: BTreeMap<(Instant, u64), Event>,
    in_flight: BTreeMap<(usize, usize), VecDeque<Segment>>,
    /// The other end of every open end.
    ends: BTreeMap<End, End>,
    counter: u64,
}

fn address(server: usize, listener: Listener) -> Address {
    Address::new(server.to_string(), listener.port())
}

impl World {
    /// Creates a world in which nothing has been started.
    pub fn new(seed: u64, servers: usize, clients: usize) -> World {
        World {
            now: Instant::ZERO,
            rng: ChaCha8Rng::seed_from_u64(seed),
            hosts: (0..servers + clients).map(|_| Host::default()).collect(),
            servers,
            snap_count: 100_000,
            latency_us: 1_000,
            blocked: Vec::new(),
            trace: Vec::new(),
            events: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            ends: BTreeMap::new(),
            counter: 0,
        }
    }

    pub fn leader(&self) -> Option<usize> {
        self.hosts.iter().position(|host| host.role == Some(ServerRole::Leading) && !host.is_paused)
    }

    /// Starts a host's server or a new client, unless one is running.
    pub fn start(&mut self, id: usize) {
        let host = &mut self.hosts[id];
        let mut out = Effects::default();
        if id >= self.servers && host.client.is_none() {
            let servers = (0..self.servers).map(|server| address(server, Listener::ZooKeeper)).collect();
            host.client = Some(Client::new(servers, SESSION_TIMEOUT, self.rng.r#gen(), self.now));
        } else if id < self.servers && host.server.is_none() {
            let peers = (0..self.servers).map(|peer| (peer as u32, address(peer, Listener::ZooKeeperPeer)));
            let config = ServerConfig::new(id as u32, peers.collect());
            let config = ServerConfig { snap_count: self.snap_count, ..config };
            let listener = Box::new(|_, _: &_, _: &_, _: &mut _| {});
            let seed = self.rng.r#gen();
            host.server =
                Some(Server::boot(config, listener, &mut host.disk, self.now, seed, &mut out).unwrap());
        }
        self.execute(id, out);
    }

    /// Ends a host's process. After a power loss its peers are not notified.
    pub fn crash(&mut self, id: usize, loses_power: bool) {
        let host = &mut self.hosts[id];
        *host = Host {
            disk: std::mem::take(&mut host.disk),
            incarnation: host.incarnation + 1,
            ..Host::default()
        };
        if loses_power {
            host.disk.power_loss(UnsyncedData::Random(&mut self.rng));
        } else {
            host.disk.process_crash();
        }
        for end in self.ends.keys().filter(|end| end.0 == id).copied().collect::<Vec<_>>() {
            if loses_power {
                self.ends.remove(&end);
            } else {
                self.close(end);
            }
        }
    }

    /// Closes all connections of a host at both ends, and drops their frames in flight.
    pub fn reset_connections(&mut self, id: usize) {
        for (end @ (host, _, connection), other) in self.ends.clone() {
            if host == id || other.0 == id {
                self.ends.remove(&end);
                self.hosts[host].mailbox.push_back(Input::ConnectionClosed { connection });
            }
        }
    }

    pub fn isolate(&mut self, id: usize) {
        self.blocked.extend((0..self.hosts.len()).flat_map(|other| [(id, other), (other, id)]));
    }

    pub fn heal(&mut self) {
        for (from, to) in std::mem::take(&mut self.blocked) {
            for _ in 0..self.in_flight.get(&(from, to)).map_or(0, VecDeque::len) {
                self.schedule(Event::Arrival(from, to));
            }
        }
    }

    /// Calls a host's client.
    pub fn with_client<T>(
        &mut self,
        id: usize,
        call: impl FnOnce(&mut Client, Instant, &mut Effects) -> T,
    ) -> T {
        let mut out = Effects::default();
        let result = call(self.hosts[id].client.as_mut().unwrap(), self.now, &mut out);
        self.execute(id, out);
        result
    }

    pub fn submit(&mut self, id: usize, request: Request) -> Xid {
        self.with_client(id, |client, now, out| client.submit(request, now, out))
    }

    pub fn run_for(&mut self, duration: Duration) {
        let end = self.now + duration;
        while self.step(end) {}
    }

    /// Handles the next input before `end`, and returns whether there was one.
    pub fn step(&mut self, end: Instant) -> bool {
        let deadline = |host: &Host| {
            if host.is_paused {
                None
            } else if !host.mailbox.is_empty() {
                Some(Instant::ZERO)
            } else {
                match (&host.server, &host.client) {
                    (Some(server), _) => server.next_deadline(),
                    (_, client) => client.as_ref()?.next_deadline(),
                }
            }
        };
        let due = self.hosts.iter().enumerate().filter_map(|(id, host)| Some((deadline(host)?, id))).min();
        let (due_at, id) = due.unwrap_or((Instant::NEVER, 0));
        let event_at = self.events.first_key_value().map_or(Instant::NEVER, |((at, _), _)| *at);
        self.now = self.now.max(due_at.min(event_at).min(end));
        if self.now >= end {
            return false;
        }
        if due_at <= event_at {
            let input = self.hosts[id].mailbox.pop_front().unwrap_or(Input::TimerDue);
            self.deliver(id, input);
            return true;
        }
        match self.events.pop_first().unwrap().1 {
            Event::Arrival(from, to) if self.blocked.contains(&(from, to)) => {}
            Event::Arrival(from, to) => self.arrive(from, to),
            Event::Sync(id, incarnation, token) => {
                let host = &mut self.hosts[id];
                if host.incarnation == incarnation
                    && let Some(result) = host.disk.complete(token)
                {
                    host.mailbox.push_back(Input::DiskSynced { token, result });
                }
            }
        }
        true
    }

    fn deliver(&mut self, id: usize, input: Input) {
        let host = &mut self.hosts[id];
        let mut out = Effects::default();
        match (&mut host.server, &mut host.client) {
            (Some(server), _) => server.step(self.now, input, &mut host.disk, &mut out),
            (_, Some(client)) => client.step(self.now, input, &mut out),
            _ => {}
        }
        self.execute(id, out);
    }

    fn arrive(&mut self, from: usize, to: usize) {
        let Some((sender, receiver, input)) = self.in_flight.entry((from, to)).or_default().pop_front()
        else {
            return;
        };
        let host = &self.hosts[to];
        if let Input::ConnectionAccepted { .. } = input
            && host.server.is_some()
            && host.incarnation == receiver.1
        {
            self.ends.insert(receiver, sender);
            self.transmit(receiver, sender, Input::ConnectionOpened { connection: sender.2 });
        }
        let is_open = self.ends.contains_key(&receiver);
        let is_close = matches!(input, Input::ConnectionClosed { .. });
        if is_open {
            self.hosts[to].mailbox.push_back(input);
        }
        if is_close {
            self.ends.remove(&receiver);
        } else if !is_open {
            self.transmit(receiver, sender, Input::ConnectionClosed { connection: sender.2 });
        }
    }

    fn execute(&mut self, id: usize, out: Effects) {
        let incarnation = self.hosts[id].incarnation;
        let pending = self.hosts[id].disk.pending_syncs();
        let previous = std::mem::replace(&mut self.hosts[id].syncs, pending.clone());
        for token in pending.into_iter().filter(|token| !previous.contains(token)) {
            self.schedule(Event::Sync(id, incarnation, token));
        }
        for effect in out.list {
            match effect {
                Effect::AwaitFetch { .. } => unreachable!("a server sends no Fetch request"),
                Effect::Connect { connection, to } => self.connect((id, incarnation, connection), &to),
                Effect::Close { connection } => self.close((id, incarnation, connection)),
                Effect::Send { connection, frame } => {
                    let end = (id, incarnation, connection);
                    if let Some(&other) = self.ends.get(&end) {
                        self.transmit(end, other, Input::FrameReceived { connection: other.2, frame });
                    }
                }
                Effect::Observe(Observation::ZooKeeper(event)) => {
                    if let ZooKeeperEvent::RoleChanged { role, .. } = event {
                        self.hosts[id].role = Some(role);
                    }
                    self.trace.push((self.now, id, event));
                }
                Effect::Observe(_) => {}
                Effect::Halt { .. } => self.crash(id, false),
            }
        }
    }

    fn connect(&mut self, end: End, to: &Address) {
        let server: usize = to.host.parse().unwrap();
        let listener = Listener::from_port(to.port).unwrap();
        self.counter += 1;
        let other = (server, self.hosts[server].incarnation, ConnectionId::incoming(self.counter));
        self.ends.insert(end, other);
        self.transmit(end, other, Input::ConnectionAccepted { connection: other.2, listener });
    }

    fn close(&mut self, end: End) {
        if let Some(other) = self.ends.remove(&end) {
            self.transmit(end, other, Input::ConnectionClosed { connection: other.2 });
        }
    }

    fn transmit(&mut self, from: End, to: End, input: Input) {
        self.in_flight.entry((from.0, to.0)).or_default().push_back((from, to, input));
        self.schedule(Event::Arrival(from.0, to.0));
    }

    fn schedule(&mut self, event: Event) {
        let limit = if self.rng.gen_ratio(1, 50) { self.latency_us * 10 } else { self.latency_us };
        self.counter += 1;
        let at = self.now + Duration::from_micros(self.rng.gen_range(1..=limit));
        self.events.insert((at, self.counter), event);
    }
}
