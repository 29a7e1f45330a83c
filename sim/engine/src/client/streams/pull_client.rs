//! A client that sends the pull queries of an application to its instances at a fixed rate.
//!
//! A query first goes to the instances that last had the active stores of its partitions, and then to all others. A
//! partition without an active store gets the result of the standby or restoring store with the highest offset.
//!
//! Differs from ksqlDB: there the server that receives a query forwards it, according to the group's assignment and to
//! heartbeats between the servers.

use broker::collections::{VecMap, VecSet};
use broker::ids::Offset;
use broker::io::{Address, ConnectionId, Disk, Effect, ExitReason, Input};
use broker::time::{Duration, Instant};
use plan::HostId;
use plan::config::KeyHash;
use plan::history::{PullFailure, StoreRole, StreamEvent};
use streams::Topology;
use streams::format::key_bytes;

use super::queries::{Request, Response, decode, encode};
use super::tasks::record_event;
use crate::host::{Machine, Outputs};

/// The settings of a [`PullClient`].
#[derive(Debug, Clone)]
pub struct PullClientConfig {
    /// The address of each instance.
    pub instances: VecMap<HostId, Address>,
    /// The partitions that each pull query of the script reads.
    pub partitions: Vec<Vec<u32>>,
    /// The time after which each query is sent again.
    pub interval: Duration,
    /// How long the client waits for an instance.
    pub timeout: Duration,
}

impl PullClientConfig {
    /// Returns the partitions that each pull query reads, given the partition count of each topic: that of its key
    /// according to the default partitioner, or else all.
    pub fn partitions_of(topology: &Topology, counts: &[u32]) -> Vec<Vec<u32>> {
        let partitions = topology.script.pulls.iter().map(|pull| {
            let count = topology.queried_store(pull).map_or(1, |store| counts[store]);
            match pull.key(&topology.script).as_ref().and_then(key_bytes) {
                Some(key) => vec![KeyHash::Murmur2.of(&key) % count],
                None => (0..count).collect(),
            }
        });
        partitions.collect()
    }
}

/// A query without a result yet.
struct PendingQuery {
    query: usize,
    sent_at: Instant,
    /// When the client stops waiting for the instances in `awaited`.
    deadline: Instant,
    asked: VecSet<HostId>,
    awaited: VecSet<HostId>,
    /// For each partition, the best store so far: whether it is active, its offset, and its instance.
    stores: VecMap<u32, (bool, Offset, HostId)>,
    not_running: Vec<u32>,
}

/// The client that queries a streams application.
pub struct PullClient {
    config: PullClientConfig,
    connections: VecMap<HostId, ConnectionId>,
    /// The instance that last had the active store, by query and partition.
    owners: VecMap<(usize, u32), HostId>,
    pending: VecMap<u64, PendingQuery>,
    /// The next id of a request or a connection. It is unique across restarts.
    next_id: u64,
    send_at: Instant,
}

impl PullClient {
    /// Creates a client that sends its first queries at `now`.
    pub fn new(config: PullClientConfig, incarnation: u32, send_at: Instant) -> PullClient {
        let (connections, owners, pending) = Default::default();
        PullClient { config, connections, owners, pending, next_id: u64::from(incarnation) << 32, send_at }
    }

    fn take_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    fn begin(&mut self, query: usize, now: Instant, out: &mut Outputs) {
        let owners = self.config.partitions[query]
            .iter()
            .filter_map(|partition| self.owners.get(&(query, *partition)));
        let owners = owners.copied().collect();
        let id = self.take_id();
        let (asked, awaited, stores, not_running) = Default::default();
        let mut pending =
            PendingQuery { query, sent_at: now, deadline: now, asked, awaited, stores, not_running };
        self.send(id, &mut pending, owners, now, out);
        self.pending.insert(id, pending);
    }

    fn send(
        &mut self,
        id: u64,
        pending: &mut PendingQuery,
        to: VecSet<HostId>,
        now: Instant,
        out: &mut Outputs,
    ) {
        let frame = encode(&Request {
            id,
            query: pending.query,
            partitions: self.config.partitions[pending.query].clone(),
        });
        for instance in &to {
            if !self.connections.contains_key(instance) {
                let connection = ConnectionId::outgoing(self.take_id());
                self.connections.insert(*instance, connection);
                out.effects.push(Effect::Connect { connection, to: self.config.instances[instance].clone() });
            }
            out.effects.push(Effect::Send { connection: self.connections[instance], frame: frame.clone() });
        }
        pending.asked.extend(to.iter().copied());
        pending.awaited = to;
        pending.deadline = now + self.config.timeout;
    }

    fn instance_of(&self, connection: ConnectionId) -> Option<HostId> {
        self.connections.iter().find(|(_, open)| **open == connection).map(|(instance, _)| *instance)
    }

    fn on_response(&mut self, instance: HostId, response: Response) {
        let Some(pending) = self.pending.get_mut(&response.id) else { return };
        pending.awaited.remove(&instance);
        pending.not_running.extend(response.not_running);
        for (partition, role, offset) in response.stores {
            let store = (role == StoreRole::Active, offset, instance);
            let best = pending.stores.entry(partition).or_insert(store);
            *best = store.max(*best);
        }
    }

    /// Forgets the connection to an instance, and stops waiting for its responses.
    fn disconnect(&mut self, instance: HostId) -> Option<ConnectionId> {
        for pending in self.pending.values_mut() {
            pending.awaited.remove(&instance);
        }
        self.connections.remove(&instance)
    }

    /// Sends a query to the remaining instances, or ends it, if it waits for nothing else. Returns it unless it has ended.
    fn advance(
        &mut self,
        id: u64,
        mut pending: PendingQuery,
        now: Instant,
        out: &mut Outputs,
    ) -> Option<PendingQuery> {
        let is_active = |partition| pending.stores.get(partition).is_some_and(|(is_active, ..)| *is_active);
        let is_complete = self.config.partitions[pending.query].iter().all(is_active);
        if !is_complete && pending.awaited.is_empty() {
            let others = self
                .config
                .instances
                .keys()
                .filter(|instance| !pending.asked.contains(instance))
                .copied()
                .collect();
            self.send(id, &mut pending, others, now, out);
        }
        if !is_complete && !pending.awaited.is_empty() {
            return Some(pending);
        }
        self.end(id, pending, now, out);
        None
    }

    fn end(
        &mut self,
        id: u64,
        PendingQuery { query, sent_at, stores, not_running, .. }: PendingQuery,
        now: Instant,
        out: &mut Outputs,
    ) {
        for partition in &self.config.partitions[query] {
            match stores.get(partition) {
                Some((true, _, instance)) => self.owners.insert((query, *partition), *instance),
                _ => self.owners.remove(&(query, *partition)),
            };
        }
        let waited = now - sent_at;
        let event =
            match self.config.partitions[query].iter().find(|partition| !stores.contains_key(partition)) {
                Some(&partition) => {
                    let failure = if not_running.contains(&partition) {
                        PullFailure::ThreadNotRunning
                    } else {
                        PullFailure::NoOwner
                    };
                    StreamEvent::PullFailed { query, waited, partition, failure }
                }
                None => {
                    let from =
                        stores.iter().map(|(partition, (.., instance))| (*partition, *instance)).collect();
                    StreamEvent::PullAnswered { id, query, waited, from }
                }
            };
        record_event(event, out);
    }
}

impl Machine for PullClient {
    fn step(&mut self, now: Instant, input: Input, _disk: &mut dyn Disk, out: &mut Outputs) {
        match input {
            Input::ShutdownRequested => {
                return out.effects.push(Effect::Halt { reason: ExitReason::ControlledShutdown });
            }
            Input::ConnectionClosed { connection } => {
                _ = self.instance_of(connection).map(|instance| self.disconnect(instance))
            }
            Input::FrameReceived { connection, frame } => {
                if let Some((instance, response)) = self.instance_of(connection).zip(decode(&frame)) {
                    self.on_response(instance, response);
                }
            }
            _ => {}
        }
        let overdue = self.pending.values().filter(|pending| pending.deadline <= now);
        for instance in overdue.flat_map(|pending| pending.awaited.iter().copied()).collect::<VecSet<_>>() {
            out.effects.list.extend(self.disconnect(instance).map(|connection| Effect::Close { connection }));
        }
        if self.send_at <= now {
            self.send_at = now + self.config.interval;
            for query in 0..self.config.partitions.len() {
                self.begin(query, now, out);
            }
        }
        for (id, pending) in std::mem::take(&mut self.pending) {
            if let Some(pending) = self.advance(id, pending, now, out) {
                self.pending.insert(id, pending);
            }
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        self.pending.values().map(|pending| pending.deadline).chain([self.send_at]).min()
    }
}
