//! `controller-acts`: what the ZooKeeper controller owes a partition after a change of the brokers or of the assignment.

use broker::SHUTTING_DOWN;
use broker::collections::{VecMap, VecSet};
use broker::ids::NodeId;
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use broker::zk::ZkModeEvent;
use broker::zookeeper::ZooKeeperEvent;
use plan::HostId;
use plan::trace::{EventData, HostState, TraceEvent, WorldEvent};
use scenarios::model::FaultType;
use state::{LogModel, Model, ModelStep, PartitionStep};

use crate::{Check, Findings, Interest};

/// The time allowed for handling an event, or for the first check of a term for leader imbalance. Source: ours.
const SLACK: Duration = Duration::from_secs(6);

/// Returns how long an event may wait for the controller's requests to ZooKeeper, which are pipelined. Source: ours.
fn queue_time(model: &Model) -> Duration {
    model.round_trips(40 + model.logs().count() as u32 / 2)
}

/// While the controller can work, it does each `Duty` in time. A first ISR has every working replica, a reassignment ends
/// only after its targets were in sync, and a working leader is replaced only on request. Source: `KafkaController`.
#[derive(Debug, Default)]
pub struct ControllerActs {
    /// Since when each duty has been due, by log and broker.
    due: VecMap<(usize, NodeId, Duty), Instant>,
    /// The time from which the controller has been able to work, and to reach every running broker.
    works_from: Instant,
    /// When each broker began its controlled shutdown.
    shutdowns: VecMap<HostId, Instant>,
    /// When each replica was removed from the assignment, until its deletion or the stop of its broker.
    unassigned: VecMap<(usize, NodeId), Instant>,
    /// The replicas that have been deleted, and the added ones that have been in sync, since their reassignment began.
    moved: VecSet<(usize, NodeId)>,
    /// Whether an operator has asked for an election.
    has_election_request: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Duty {
    RemoveFailed,
    RemoveStopping,
    DeleteUnassigned,
    ElectPreferred,
}

impl Duty {
    fn description(self) -> &'static str {
        match self {
            Duty::RemoveFailed => "has lost its session or its log directory, expected it to leave the ISR",
            Duty::RemoveStopping => "is shutting down, expected it to leave the ISR",
            Duty::DeleteUnassigned => "is no longer assigned, expected its replica to be deleted",
            Duty::ElectPreferred => {
                "is preferred and in sync, expected auto.leader.rebalance.enable to elect it"
            }
        }
    }
}

/// Returns whether others lead more than this percentage of the partitions that prefer a broker.
fn is_imbalanced(node: NodeId, percentage: i32, model: &Model) -> bool {
    let (mut preferring, mut elsewhere) = (0, 0);
    for state in model.logs().filter_map(|(_, log)| log.partition.as_ref()) {
        if state.replicas.first() == Some(&node) {
            preferring += 1;
            elsewhere += i64::from(state.leader != Some(node));
        }
    }
    elsewhere * 100 > preferring * i64::from(percentage)
}

impl ControllerActs {
    fn works(&self, node: NodeId, log: &LogModel, model: &Model) -> bool {
        model.is_serving(node)
            && !model.is_offline(log, node)
            && model.host_of(node).is_some_and(|host| !self.shutdowns.contains_key(&host))
    }

    /// Returns what is due for a broker's replica, and the interval of the task that does it.
    fn duty(&self, index: usize, node: NodeId, model: &Model) -> Option<(Duty, Duration)> {
        let (log, host, config) = (model.log(index), model.host_of(node)?, model.config());
        let state = log.partition.as_ref()?;
        if log.resent_write.is_some() || model.election_block(log).is_some() {
            return None;
        }
        // StopReplica is not sent again by a later controller, nor ControlledShutdown after a few attempts.
        let was_heard = |at: &Instant| *at > self.works_from + queue_time(model);
        if !state.replicas.contains(&node) {
            let is_due =
                self.unassigned.get(&(index, node)).is_some_and(was_heard) && self.works(node, log, model);
            return is_due.then_some((Duty::DeleteUnassigned, Duration::ZERO));
        }
        let can_take_over = |other: &NodeId| {
            *other != node && state.replicas.contains(other) && self.works(*other, log, model)
        };
        if !state.isr.contains(&node) || !state.isr.iter().any(can_take_over) {
            return None;
        }
        if model.cluster().is_fenced(node)? || model.is_serving(node) && log.replica(host)?.is_offline {
            return Some((Duty::RemoveFailed, Duration::ZERO));
        }
        if let Some(at) = self.shutdowns.get(&host) {
            let has_asked = was_heard(at)
                && model.is_serving(node)
                && config.node(host)?.controlled_shutdown_max_retries > 0;
            return if has_asked && log.changed_at < *at {
                Some((Duty::RemoveStopping, Duration::ZERO))
            } else {
                None
            };
        }
        let controller = config.node(model.cluster().controller()?)?;
        let is_due = controller.auto_leader_rebalance
            && state.replicas[0] == node
            && state.leader != Some(node)
            && self.works(node, log, model)
            && is_imbalanced(node, controller.leader_imbalance_percentage, model);
        if !is_due {
            return None;
        }
        Some((Duty::ElectPreferred, controller.leader_imbalance_check_interval))
    }

    /// Describes what is wrong with a partition's new state.
    fn wrong_change(&self, change: &PartitionStep, model: &Model) -> Option<String> {
        let (log, config) = (model.log(change.log), model.config());
        let state = log.partition.as_ref()?;
        if config.has_external_clients {
            return None;
        }
        let mut outside = state.replicas.iter().filter(|node| !state.isr.contains(node));
        let Some(before) = &change.before else {
            let node =
                outside.find(|node| self.works_from < model.now() && self.works(**node, log, model))?;
            return Some(format!("the first ISR lacks broker {node}, expected every working replica"));
        };
        if let Some(node) = outside.find(|node| before.adding.contains(node) && !state.adding.contains(node))
            && !self.moved.contains(&(change.log, *node))
        {
            return Some(format!(
                "the reassignment has ended, expected it to wait until broker {node} is in sync"
            ));
        }
        let replaced = before
            .leader
            .filter(|old| state.leader.is_some_and(|new| new != *old) && state.isr.contains(old))?;
        let is_requested =
            self.has_election_request || config.nodes().any(|broker| broker.auto_leader_rebalance);
        if is_requested {
            return None;
        }

        Some(format!(
            "leader {replaced} is replaced, expected no election with auto.leader.rebalance.enable=false"
        ))
    }

    fn track_reassignment(&mut self, change: &PartitionStep, model: &Model) {
        let log = model.log(change.log);
        let (Some(before), Some(state)) = (&change.before, &log.partition) else { return };
        for node in state.adding.iter().filter(|node| state.isr.contains(node)) {
            self.moved.insert((change.log, *node));
        }
        for &node in before.adding.iter().chain(&before.removing) {
            let key = (change.log, node);
            if state.adding.contains(&node) || state.removing.contains(&node) {
                continue;
            }
            if !self.moved.remove(&key) && !state.replicas.contains(&node) && self.works(node, log, model) {
                self.unassigned.insert(key, model.now());
            }
        }
    }

    /// Waits for the sessions and the requests that may have been lost.
    fn interrupt(&mut self, model: &Model) {
        let request_timeout = model.config().nodes().map(|broker| broker.request_timeout).max();
        self.works_from = model.now() + model.broker_session_timeout() + request_timeout.unwrap_or_default();
    }

    /// Notes what keeps the controller from working.
    fn track_interruptions(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model) {
        match (&event.data, event.host) {
            _ if step.fault.as_ref().is_some_and(|fault| fault.disturbs(|host| model.is_server(host))) => {
                self.interrupt(model)
            }
            (
                EventData::World(WorldEvent::FaultFired {
                    kind: FaultType::Reset | FaultType::HalfOpen | FaultType::Znode,
                    ..
                }),
                _,
            ) => self.interrupt(model),
            (EventData::World(WorldEvent::Resumed), Some(host)) if model.is_server(host) => {
                self.interrupt(model)
            }
            (EventData::World(WorldEvent::Stopped { .. }), Some(host))
                if model.cluster().ensemble().servers().contains(&host) =>
            {
                self.interrupt(model)
            }
            (EventData::Node(Observation::ZooKeeper(ZooKeeperEvent::Disconnected { .. })), _)
                if model.has_had_controller() =>
            {
                self.interrupt(model)
            }
            (EventData::Node(Observation::ControllerActive { .. }), _) => {
                self.works_from = self.works_from.max(event.at)
            }
            _ => {}
        }
    }
}

impl Check for ControllerActs {
    fn interest(&self) -> Interest {
        let changes = Interest::HOST_STATE.and(Interest::FAULT);
        changes
            .and(Interest::METADATA)
            .and(Interest::CONTROLLER)
            .and(Interest::OTHER_NODE)
            .and(Interest::TICK)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        self.track_interruptions(event, step, model);
        if let Some(change) = &step.partition {
            findings.count_comparison(1);
            if let Some(problem) = self.wrong_change(change, model) {
                let summary = format!("{}: {problem}", model.log(change.log).id);
                findings.report(event, model, step.log, summary);
            }
            self.track_reassignment(change, model);
            self.due.retain(|(log, ..), _| *log != change.log);
        }
        if let EventData::World(WorldEvent::FaultFired { kind, .. }) = &event.data {
            self.has_election_request |=
                matches!(kind, FaultType::Elect | FaultType::MoveLeader | FaultType::Reassign);
        }
        let Some((host, node)) = event.host.and_then(|host| Some((host, model.node_of(host)?))) else {
            return;
        };
        match &event.data {
            EventData::Node(Observation::BrokerState { state: SHUTTING_DOWN }) => {
                _ = self.shutdowns.insert(host, event.at)
            }
            EventData::World(WorldEvent::Started { .. }) => {
                self.shutdowns.remove(&host);
                self.unassigned.retain(|(_, other), _| *other != node);
            }
            EventData::Node(Observation::ZkMode(ZkModeEvent::ReplicasDeleted { partitions })) => {
                for log in partitions.iter().filter_map(|partition| model.log_of(partition)) {
                    if self.unassigned.remove(&(log, node)).is_none() {
                        self.moved.insert((log, node));
                    }
                }
            }
            _ => {}
        }
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        let (cluster, earlier) = (model.cluster(), std::mem::take(&mut self.due));
        let mut servers =
            cluster.nodes().map(|(_, host)| host).chain(cluster.ensemble().servers().iter().copied());
        if event.at < self.works_from
            || model.is_disturbed(|host| model.is_server(host))
            || servers.any(|host| cluster.state(host) == HostState::Paused)
            || !cluster.controller().is_some_and(|host| model.is_running(host))
            || !model.has_zookeeper_quorum()
            || !model.config().has_reliable_network()
        {
            return;
        }
        let slack = SLACK + queue_time(model) + model.nodes_clock_loss();
        for (index, log) in model.logs() {
            for (node, _) in cluster.nodes() {
                let Some((duty, interval)) = self.duty(index, node, model) else { continue };
                let since =
                    earlier.get(&(index, node, duty)).copied().unwrap_or(event.at).max(self.works_from);
                if event.at - since <= interval + slack {
                    self.due.insert((index, node, duty), since);
                    continue;
                }
                let bound = (interval + slack).as_millis();
                let summary = format!("{}: broker {node} {} within {bound} ms", log.id, duty.description());
                findings.report(event, model, Some(index), summary);
            }
        }
    }
}
