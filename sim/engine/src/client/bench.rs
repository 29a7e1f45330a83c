//! Runs clients and real nodes in tests, over a network that only delays.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use broker::config::{BrokerConfig, NodeConfig};
use broker::defects::DefectSet;
use broker::ids::NodeId;
use broker::io::{Address, ConnectionId, Disk, Effect, ExitReason, Input, Listener};
use broker::time::{Duration, Instant};
use broker::{MemoryDisk, Node};
use plan::history::HistoryEvent;

use crate::host::{Boot, Machine, Outputs, Program};
use crate::world::StartError;

const LATENCY: Duration = Duration::from_millis(1);

/// A combined broker and controller. Node `n` must be machine `n - 1`.
pub(crate) struct NodeProgram {
    pub id: i32,
    pub voters: RangeInclusive<i32>,
    pub config: BrokerConfig,
}

struct NodeMachine(Node);

impl Program for NodeProgram {
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        let config = NodeConfig {
            timing: Default::default(),
            wall_clock_lag: boot.wall_clock_lag,
            is_restart: false,
            delays: Default::default(),
            data: None,
            security: None,
            node_id: NodeId(self.id),
            cluster_id: "test".to_string(),
            is_broker: true,
            is_controller: true,
            host: host(self.id),
            advertised: None,
            voters: self
                .voters
                .clone()
                .map(|id| (NodeId(id), Address::new(host(id), Listener::Controller.port())))
                .collect(),
            zookeeper: Vec::new(),
            rack: None,
            features: Default::default(),
            broker: self.config.clone(),
            defects: DefectSet::none(),
        };
        let node = Node::boot(config, boot.disk, boot.now, boot.seed, &mut boot.out.effects);
        Ok(Box::new(NodeMachine(node?)))
    }
}

impl Machine for NodeMachine {
    fn step(&mut self, now: Instant, input: Input, disk: &mut dyn Disk, out: &mut Outputs) {
        self.0.step(now, input, disk, &mut out.effects);
    }
    fn next_deadline(&self) -> Option<Instant> {
        self.0.next_deadline()
    }
}

fn host(id: i32) -> Arc<str> {
    Arc::from(format!("b{id}"))
}

/// Returns the address at which clients reach a node.
pub(crate) fn address(id: i32) -> Address {
    Address::new(host(id), Listener::Client.port())
}

struct Slot {
    program: Box<dyn Program>,
    machine: Option<Box<dyn Machine>>,
    disk: MemoryDisk,
    boots: u32,
}

/// Machines on one clock; every input arrives [`LATENCY`] after its cause.
pub(crate) struct Bench {
    now: Instant,
    slots: Vec<Slot>,
    queue: BTreeMap<(Instant, u64), (usize, u32, Input)>,
    peers: BTreeMap<(usize, ConnectionId), (usize, ConnectionId)>,
    sequence: u64,
    pub history: Vec<HistoryEvent>,
}

impl Bench {
    pub fn new(programs: Vec<Box<dyn Program>>) -> Self {
        let slot = |program| Slot { program, machine: None, disk: MemoryDisk::new(), boots: 0 };
        let slots: Vec<Slot> = programs.into_iter().map(slot).collect();
        let count = slots.len();
        let mut bench = Bench {
            now: Instant(1_000_000),
            slots,
            queue: BTreeMap::new(),
            peers: BTreeMap::new(),
            sequence: 0,
            history: Vec::new(),
        };
        for i in 0..count {
            bench.boot(i);
        }
        bench
    }

    pub fn boot(&mut self, i: usize) {
        let slot = &mut self.slots[i];
        let mut out = Outputs::default();
        let boot = Boot {
            wall_clock_lag: Default::default(),
            timing: Default::default(),
            now: self.now,
            disk: &mut slot.disk,
            seed: i as u64 * 100 + u64::from(slot.boots),
            incarnation: slot.boots,
            out: &mut out,
        };
        slot.machine = Some(slot.program.boot(boot).unwrap());
        self.take(i, out);
    }

    pub fn crash(&mut self, i: usize) {
        self.slots[i].machine = None;
        self.slots[i].boots += 1;
        self.slots[i].disk.process_crash();
        let ends: Vec<_> = self.peers.keys().filter(|(owner, _)| *owner == i).copied().collect();
        for end in ends {
            self.close(end);
        }
    }

    fn push(&mut self, i: usize, input: Input) {
        self.sequence += 1;
        self.queue.insert((self.now + LATENCY, self.sequence), (i, self.slots[i].boots, input));
    }

    fn close(&mut self, end: (usize, ConnectionId)) {
        if let Some(peer) = self.peers.remove(&end) {
            self.peers.remove(&peer);
            self.push(peer.0, Input::ConnectionClosed { connection: peer.1 });
        }
    }

    fn connect(&mut self, i: usize, connection: ConnectionId, to: &Address) {
        let target = (1..=self.slots.len() as i32)
            .position(|id| host(id) == to.host)
            .filter(|t| self.slots[*t].machine.is_some());
        let (Some(target), Some(listener)) = (target, Listener::from_port(to.port)) else {
            return self.push(i, Input::ConnectionClosed { connection });
        };
        self.sequence += 1;
        let accepted = ConnectionId::incoming(self.sequence);
        self.peers.insert((i, connection), (target, accepted));
        self.peers.insert((target, accepted), (i, connection));
        self.push(target, Input::ConnectionAccepted { connection: accepted, listener });
        self.push(i, Input::ConnectionOpened { connection });
    }

    fn take(&mut self, i: usize, out: Outputs) {
        self.history.extend(out.history);
        for effect in out.effects.list {
            match effect {
                Effect::AwaitFetch { .. } => {}
                Effect::Connect { connection, to } => self.connect(i, connection, &to),
                Effect::Close { connection } => self.close((i, connection)),
                Effect::Send { connection, frame } => {
                    if let Some((peer, connection)) = self.peers.get(&(i, connection)).copied() {
                        self.push(peer, Input::FrameReceived { connection, frame });
                    }
                }
                Effect::Observe(_) => {}
                Effect::Halt { reason: ExitReason::ControlledShutdown } => self.crash(i),
                Effect::Halt { reason } => panic!("machine {i} halted: {reason}"),
            }
        }
        for token in self.slots[i].disk.complete_all() {
            self.push(i, Input::DiskSynced { token, result: Ok(()) });
        }
    }

    pub fn step(&mut self, i: usize, input: Input) {
        let slot = &mut self.slots[i];
        let mut out = Outputs::default();
        if let Some(machine) = &mut slot.machine {
            machine.step(self.now, input, &mut slot.disk, &mut out);
            self.take(i, out);
        }
    }

    fn deadline(&self, i: usize) -> Option<Instant> {
        self.slots[i].machine.as_ref().and_then(|machine| machine.next_deadline())
    }

    /// Runs `machine` in place of machine `i` until it halts, which must take less than a minute.
    pub fn run_to_end(&mut self, i: usize, machine: Box<dyn Machine>) {
        self.slots[i].machine = Some(machine);
        self.step(i, Input::TimerDue);
        let end = self.now + Duration::from_secs(60);
        while self.is_running(i) {
            assert!(self.now < end, "machine {i} does not halt");
            self.run_until(self.now + LATENCY);
        }
    }

    /// Freezes machine `i` and closes its connections. Returns the function that lets it continue.
    pub fn freeze(&mut self, i: usize) -> impl FnOnce(&mut Bench) + use<> {
        let machine = self.slots[i].machine.take();
        let ends: Vec<_> =
            self.peers.iter().filter(|((owner, _), _)| *owner == i).map(|(end, _)| *end).collect();
        self.crash(i);
        move |bench| {
            bench.slots[i].machine = machine;
            for (_, connection) in ends {
                bench.push(i, Input::ConnectionClosed { connection });
            }
        }
    }

    pub fn is_running(&self, i: usize) -> bool {
        self.slots[i].machine.is_some()
    }

    pub fn pass(&mut self, seconds: u64) {
        self.run_until(self.now + Duration::from_secs(seconds));
    }

    fn run_until(&mut self, end: Instant) {
        for _ in 0..2_000_000 {
            let timer =
                (0..self.slots.len()).filter_map(|i| Some((self.deadline(i)?.max(self.now), i))).min();
            let event = self.queue.first_key_value().map(|((at, _), _)| *at);
            match (timer, event) {
                (_, Some(at)) if at <= end && timer.is_none_or(|(due, _)| at <= due) => {
                    let Some((_, (i, boots, input))) = self.queue.pop_first() else { return };
                    self.now = self.now.max(at);
                    if boots == self.slots[i].boots {
                        self.step(i, input);
                    }
                }
                (Some((due, i)), _) if due <= end => {
                    self.now = due;
                    self.step(i, Input::TimerDue);
                }
                _ => {
                    self.now = end;
                    return;
                }
            }
        }
        panic!("no progress at {}", self.now);
    }
}
