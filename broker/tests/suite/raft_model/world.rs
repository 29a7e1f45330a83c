//! Nodes, their disks and a network that delivers in any order.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use kafkasim_broker::config::NodeConfig;
use kafkasim_broker::defects::{Defect, DefectSet, Hang};
use kafkasim_broker::ids::Uuid;
use kafkasim_broker::ids::{NodeId, Offset};
use kafkasim_broker::io::Disk;
use kafkasim_broker::io::Listener;
use kafkasim_broker::testing::{
    CallError, CallResult, Caller, Outgoing, Raft, node_config, quorum_config, text,
};
use kafkasim_broker::time::{Duration, Instant};
use kafkasim_broker::wire::messages::{AddRaftVoterRequest, RemoveRaftVoterRequest, add_raft_voter_request};
use kafkasim_broker::wire::{self, ApiKey, Request, Response, StrBytes};
use kafkasim_broker::{MemoryDisk, Outbox, UnsyncedData};

use super::checks::Checks;
use crate::harness::{CallOrigin, Calls, InFlight, Machine};

const HOP: Duration = Duration::from_millis(1);

pub struct World {
    pub hosts: BTreeMap<NodeId, Machine<Raft>>,
    pub checks: Checks,
    pub now: Instant,
    calls: Calls,
    /// The blocked links, as (from, to).
    blocked: BTreeSet<(NodeId, NodeId)>,
    values: u64,
    /// The responses that the operator received. `None` is a failed call.
    pub operator_responses: Vec<Option<Response>>,
}

/// The pseudo node id of the operator that requests voter changes.
const OPERATOR: NodeId = NodeId(-1);

impl World {
    /// Boots `voters` voters and `observers` observers.
    pub fn new(voters: i32, observers: i32) -> World {
        World::with_defects(voters, observers, &[])
    }

    /// Boots the voters and observers with the given defects.
    pub fn with_defects(voters: i32, observers: i32, defects: &[Defect]) -> World {
        World::with_spares(voters, observers, 0, defects)
    }

    /// Boots the voters and observers, and `spares` controllers that are not voters until they are added.
    pub fn with_spares(voters: i32, observers: i32, spares: i32, defects: &[Defect]) -> World {
        let ids: Vec<NodeId> = (1..=voters).map(NodeId).collect();
        // The model requires a leader in the end, which Kafka's own rule for a removed voter does not ensure.
        let defects = DefectSet::of(defects.iter().copied()).correcting([Hang::RemovedVoter.into()]);
        let hosts = (1..=voters + observers + spares).map(NodeId).map(|node| {
            let is_spare = node.0 > voters + observers;
            let config = quorum_config(node, &ids);
            let is_broker = config.is_broker && !is_spare;
            let is_controller = config.is_controller || is_spare;
            let config = NodeConfig { is_broker, is_controller, defects: defects.clone(), ..config };
            (node, Machine::new(config))
        });
        let may_vote = |n: &i32| *n <= voters || *n > voters + observers;
        let controllers = (1..=voters + observers + spares).filter(may_vote).map(NodeId).collect();
        let mut world = World {
            hosts: hosts.collect(),
            checks: Checks::new(controllers, &ids),
            now: Instant::ZERO,
            calls: Calls::default(),
            blocked: BTreeSet::new(),
            values: 0,
            operator_responses: Vec::new(),
        };
        for node in world.nodes() {
            world.boot(node);
        }
        world
    }

    pub fn nodes(&self) -> Vec<NodeId> {
        self.hosts.keys().copied().collect()
    }

    fn with(&mut self, node: NodeId, act: impl FnOnce(&mut Raft, Instant, &mut MemoryDisk, &mut Outbox)) {
        let mut out = Outbox::default();
        let host = self.hosts.get_mut(&node).unwrap();
        host.act(|raft, disk| act(raft, self.now, disk, &mut out));
        self.apply_effects(node, out);
    }

    pub fn boot(&mut self, node: NodeId) {
        let host = self.hosts.get_mut(&node).unwrap();
        if host.process.is_some() {
            return;
        }
        let mut out = Outbox::default();
        host.boot(|config, seed, disk| Raft::boot(config, seed, self.now, disk, &mut out));
        self.checks.rebooted(node);
        self.apply_effects(node, out);
    }

    fn apply_effects(&mut self, node: NodeId, out: Outbox) {
        let host = self.hosts.get_mut(&node).unwrap();
        let boot = host.boots;
        for outgoing in out.list {
            match outgoing {
                Outgoing::Event(observation) => self.checks.observation(node, &observation),
                Outgoing::Call(call) => {
                    let origin = CallOrigin::of(node, boot, &call);
                    self.calls.send_request(origin, over_the_wire(call.request));
                }
                Outgoing::Reply { to, response } => {
                    let frame = wire::encode_response(&response, to.api_version, 1).unwrap();
                    let (_, response) = wire::decode_response(to.api_key, to.api_version, frame).unwrap();
                    assert!(self.calls.reply(to, response), "one response per request");
                }
                Outgoing::Halt { reason } => panic!("node {node} halts: {reason}"),
                other => panic!("node {node} does {other:?}"),
            }
        }
        for event in host.process.as_mut().map(Raft::take_events).unwrap_or_default() {
            self.checks.event(node, &event);
        }
    }

    /// Returns the number of in-flight messages.
    pub fn in_flight(&self) -> usize {
        self.calls.messages.len()
    }

    /// Delivers the `k`-th in-flight message.
    pub fn deliver(&mut self, k: usize) {
        let (from, to, is_over) = match &self.calls.messages[k] {
            InFlight::Request(origin, _) => (origin.node, origin.target, false),
            InFlight::Response(origin, result) => (origin.target, origin.node, result.is_err()),
        };
        // A failed call is reported to the caller even if the link is blocked.
        if !is_over && self.blocked.contains(&(from, to)) {
            return self.lose(k);
        }
        match self.calls.messages.remove(k) {
            InFlight::Response(origin, result) => self.deliver_result(origin, result),
            InFlight::Request(origin, request) => {
                let host = &self.hosts[&origin.target];
                if host.process.is_none() {
                    self.calls.send_result(origin, Err(CallError::Disconnected));
                    return;
                }
                let api_key = request.api_key();
                let to = self.calls.accept(origin, api_key, version(api_key), Listener::Controller);
                self.with(origin.target, |raft, now, disk, out| {
                    raft.handle_request(to, request, now, disk, out)
                });
            }
        }
    }

    fn deliver_result(&mut self, origin: CallOrigin, result: CallResult) {
        if origin.node == OPERATOR {
            self.operator_responses.push(result.ok());
            return;
        }
        if self.hosts[&origin.node].boots == origin.boot {
            self.with(origin.node, |raft, now, disk, out| {
                raft.handle_result(origin.id, origin.target, result, now, disk, out);
            });
        }
    }

    /// Drops the `k`-th message. The caller eventually gets a timeout.
    pub fn lose(&mut self, k: usize) {
        self.calls.lose(k);
    }

    /// Delivers the `k`-th message and also times out its call, before or after the delivery.
    pub fn deliver_and_time_out(&mut self, k: usize) {
        self.calls.send_result(self.calls.messages[k].origin(), Err(CallError::TimedOut));
        self.deliver(k);
    }

    /// Finishes the `k`-th sync of a node, or all of them.
    pub fn sync(&mut self, node: NodeId, k: Option<usize>) {
        let host = self.hosts.get_mut(&node).unwrap();
        let pending = host.disk.pending_syncs();
        let tokens = match k {
            Some(k) if !pending.is_empty() => vec![pending[k % pending.len()]],
            _ => pending,
        };
        for token in tokens {
            self.hosts.get_mut(&node).unwrap().disk.complete(token);
            self.with(node, |raft, now, disk, out| {
                raft.handle_synced(token, &Ok(()), now, disk, out);
            });
        }
    }

    /// Advances the clock to a node's next deadline.
    pub fn tick(&mut self, node: NodeId) {
        let deadline = self.hosts[&node].process.as_ref().and_then(Raft::next_deadline);
        if let Some(deadline) = deadline {
            self.now = self.now.max(deadline);
            self.with(node, |raft, now, disk, out| raft.handle_timer(now, disk, out));
        }
    }

    /// Kills a node's process. With `power`, its page cache is lost too.
    pub fn crash(&mut self, node: NodeId, power: Option<UnsyncedData<'_>>) {
        self.hosts.get_mut(&node).unwrap().crash(power);
        self.calls.disconnect(node);
    }

    /// Blocks all messages from `from` to `to`.
    pub fn block(&mut self, from: NodeId, to: NodeId) {
        self.blocked.insert((from, to));
    }

    /// Partitions `node` from all other nodes, in both directions.
    pub fn isolate(&mut self, node: NodeId) {
        for other in self.nodes() {
            self.blocked.extend([(node, other), (other, node)]);
        }
    }

    /// Heals all blocked links.
    pub fn heal_links(&mut self) {
        self.blocked.clear();
    }

    /// Returns the nodes that consider themselves leader.
    pub fn leaders(&self) -> Vec<NodeId> {
        let leads = |host: &Machine<Raft>| host.process.as_ref().is_some_and(Raft::is_leader);
        self.hosts.iter().filter(|(_, host)| leads(host)).map(|(node, _)| *node).collect()
    }

    /// Returns the highest epoch known to any node.
    pub fn epoch(&self) -> i32 {
        self.hosts.values().filter_map(|h| h.process.as_ref()).map(Raft::epoch).max().unwrap_or(0)
    }

    /// Makes a node resign gracefully.
    pub fn resign(&mut self, node: NodeId) {
        self.with(node, |raft, now, disk, out| raft.resign(now, disk, out));
    }

    /// Makes a node write a snapshot of the records delivered to it.
    pub fn snapshot(&mut self, node: NodeId) {
        if let Some(snapshot) = self.checks.snapshot(node) {
            self.with(node, |raft, now, disk, out| raft.write_snapshot(snapshot, now, disk, out));
        }
    }

    /// Returns all controller nodes, whether or not they are voters.
    pub fn controllers(&self) -> Vec<NodeId> {
        self.hosts.iter().filter(|(_, host)| host.config.is_controller).map(|(node, _)| *node).collect()
    }

    /// Sends node `target` an AddRaftVoter request for `voter`.
    pub fn add_voter(&mut self, target: NodeId, voter: NodeId) {
        let listener = add_raft_voter_request::Listener::default()
            .with_host(text(&node_config(voter).host))
            .with_port(9093);
        let request = AddRaftVoterRequest::default()
            .with_cluster_id(None)
            .with_voter_id(voter.0)
            .with_voter_directory_id(self.directory_id(voter))
            .with_listeners(vec![listener])
            .with_timeout_ms(60_000);
        self.operate(target, request);
    }

    /// Sends node `target` a RemoveRaftVoter request for `voter`.
    pub fn remove_voter(&mut self, target: NodeId, voter: NodeId) {
        let request = RemoveRaftVoterRequest::default().with_cluster_id(None).with_voter_id(voter.0);
        self.operate(target, request.with_voter_directory_id(self.directory_id(voter)));
    }

    /// Returns the directory id on a node's disk, or another if it has none.
    fn directory_id(&self, node: NodeId) -> Uuid {
        let file = self.hosts[&node].disk.read_file("meta.properties").unwrap().unwrap_or_default();
        let id = std::str::from_utf8(&file).ok().and_then(|text| text.split_once("directory.id="));
        id.and_then(|(_, id)| id.trim().parse().ok()).unwrap_or(Uuid::from_u128(1))
    }

    fn operate(&mut self, target: NodeId, request: impl Into<Request>) {
        let origin = CallOrigin { node: OPERATOR, boot: 0, caller: Caller::Raft, id: 0, target };
        self.calls.send_request(origin, over_the_wire(request.into()));
    }

    /// Appends one batch of two records at `node`, if it considers itself leader. Returns the last record's
    /// offset.
    pub fn append(&mut self, node: NodeId) -> Option<Offset> {
        self.values += 1;
        let value = format!("value {}", self.values).into_bytes();
        let now = self.now;
        let raft = self.hosts.get_mut(&node)?.process.as_mut()?;
        let epoch = raft.epoch();
        let records = vec![Bytes::from_static(b"first"), Bytes::from(value.clone())];
        let offset = raft.append(epoch, records, now).ok()?;
        self.checks.note_append(epoch, offset, value);
        Some(offset)
    }

    /// Runs without faults for `duration`: syncs are quick, messages take one hop and arrive in order, and
    /// timers fire on time.
    pub fn run_for(&mut self, duration: Duration) {
        self.run_until(self.now + duration, None);
    }

    /// Runs without faults for `duration`, except that `node`'s disk completes no sync.
    pub fn run_unsynced_for(&mut self, node: NodeId, duration: Duration) {
        self.run_until(self.now + duration, Some(node));
    }

    fn run_until(&mut self, end: Instant, unsynced: Option<NodeId>) {
        let mut rounds = 0;
        while self.now < end {
            rounds += 1;
            assert!(rounds < 200_000, "the simulation loops without advancing");
            for node in self.nodes().into_iter().filter(|node| Some(*node) != unsynced) {
                self.sync(node, None);
            }
            for _ in 0..self.calls.messages.len() {
                self.deliver(0);
            }
            for node in self.nodes() {
                if self.hosts[&node]
                    .process
                    .as_ref()
                    .and_then(Raft::next_deadline)
                    .is_some_and(|at| at <= self.now)
                {
                    self.with(node, |raft, now, disk, out| raft.handle_timer(now, disk, out));
                }
            }
            let is_busy = !self.calls.messages.is_empty()
                || self.hosts.values().any(|h| h.process.is_some() && !h.disk.pending_syncs().is_empty());
            let deadlines = self.hosts.values().filter_map(|h| h.process.as_ref()?.next_deadline());
            let next = if is_busy { self.now + HOP } else { deadlines.min().unwrap_or(end) };
            self.now = self.now.max(next.min(end)).max(self.now + Duration::from_micros(1));
        }
    }

    /// Returns the leader with the highest epoch.
    pub fn leader(&self) -> Option<NodeId> {
        let leaders = self.hosts.iter().filter_map(|(node, host)| {
            let raft = host.process.as_ref().filter(|raft| raft.is_leader())?;
            Some((raft.epoch(), *node))
        });
        leaders.max().map(|(_, node)| node)
    }
}

fn version(api_key: ApiKey) -> i16 {
    wire::sent_version(api_key)
}

fn over_the_wire(request: Request) -> Request {
    let frame =
        wire::encode_request(&request, version(request.api_key()), 1, &StrBytes::from_static_str("model"))
            .unwrap();
    wire::decode_request(frame).unwrap().1
}
