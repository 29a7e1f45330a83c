//! Checks that a cluster in ZooKeeper mode converges while it is fault-free. Nothing in this mode is repeated
//! periodically, so a broker that has missed a change stays behind.

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, LogId, PartitionEpoch};
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use broker::zookeeper_controller::ZkModeEvent;
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::{LogModel, Model, ModelStep};
use thiserror::Error;

use crate::problem::display_or;
use crate::{Check, Findings, Interest, Problem};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum ConvergenceViolation {
    #[error("expected one active controller, found none")]
    NoController,
    #[error("expected one active controller, found {}", describe_controllers(active))]
    SeveralControllers { active: Vec<(String, i32)> },
    #[error(
        "{log} on {host}: the partition epoch in the metadata cache is {}, expected {expected} as in \
         ZooKeeper",
        display_or(seen, "missing")
    )]
    StaleMetadataCache { log: LogId, host: String, seen: Option<PartitionEpoch>, expected: PartitionEpoch },
    #[error(
        "{log} on {host}: the leader epoch of the replica is {}, expected {expected} as in ZooKeeper",
        display_or(seen, "missing")
    )]
    StaleRole { log: LogId, host: String, seen: Option<LeaderEpoch>, expected: LeaderEpoch },
}

/// Lists controllers, given by their names and controller epochs.
fn describe_controllers(active: &[(String, i32)]) -> String {
    let all: Vec<String> =
        active.iter().map(|(name, epoch)| format!("{name} in controller epoch {epoch}")).collect();
    all.join(" and ")
}

/// Why a goal is not reached, and the log that this concerns.
pub(super) type UnmetGoal = (Option<usize>, Problem);

/// A condition that a fault-free cluster must reach.
pub trait Goal: Default + Send {
    /// The events that [`Goal::observe`] needs.
    const INTEREST: Interest;
    /// Processes one event.
    fn observe(&mut self, event: &TraceEvent, step: &ModelStep);
    /// Returns the first reason why the goal is not reached.
    fn problem(&self, model: &Model) -> Option<UnmetGoal>;
}

/// Checks that the same problem does not last for `PERSISTENT` in a cluster that has been fault-free for a
/// session timeout and a request timeout. By then dead sessions have expired and lost requests were repeated.
#[derive(Debug, Default)]
pub struct Converges<G> {
    goal: G,
    /// The problem at the last tick, and when it was first seen.
    last: Option<(UnmetGoal, Instant)>,
    is_reported: bool,
}

const PERSISTENT: Duration = Duration::from_secs(10);

impl<G: Goal> Check for Converges<G> {
    fn interest(&self) -> Interest {
        G::INTEREST.and(Interest::TICK)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, _model: &Model, _findings: &mut Findings) {
        self.goal.observe(event, step);
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        let Some(faults_ended) = model.fault_free_since() else { return };
        let Some(unmet) = self.goal.problem(model) else {
            self.last = None;
            return findings.count_comparison(1);
        };
        let since = self.last.take().filter(|(last, _)| *last == unmet).map_or(event.at, |(_, since)| since);
        let config = model.config();
        let fault_free = event.at - faults_ended;
        let request_timeout = config.nodes().map(|node| node.request_timeout).max();
        let bound = config.broker_session_timeout + request_timeout.unwrap_or_default();
        if fault_free > bound + PERSISTENT && event.at - since > PERSISTENT && !self.is_reported {
            self.is_reported = true;
            findings.count_comparison(1);
            let subject = format!("{} s after the last fault", fault_free.as_secs());
            let problem = Problem::about(subject, unmet.1.clone());
            findings.report(event, model, unmet.0, problem);
        }
        self.last = Some((unmet, since));
    }
}

/// The goal that exactly one broker believes that it is the controller, if any is registered.
#[derive(Debug, Default)]
pub struct OneController {
    /// The controller epoch of each active controller.
    active: VecMap<HostId, i32>,
}

impl Goal for OneController {
    const INTEREST: Interest = Interest::CONTROLLER.and(Interest::STOPPED);

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep) {
        let Some(host) = event.host else { return };
        match event.data {
            EventData::Node(Observation::ControllerActive { epoch, active: true }) => {
                self.active.insert(host, epoch)
            }
            _ => self.active.remove(&host),
        };
    }

    fn problem(&self, model: &Model) -> Option<UnmetGoal> {
        let cluster = model.cluster();
        let is_registered = |(node, host)| model.is_running(host) && cluster.is_fenced(node) == Some(false);
        let problem = match self.active.len() {
            0 if cluster.nodes().any(is_registered) => ConvergenceViolation::NoController,
            0 | 1 => return None,
            _ => {
                let active = self.active.iter().map(|(host, epoch)| (model.name(*host), *epoch)).collect();
                ConvergenceViolation::SeveralControllers { active }
            }
        };
        Some((None, problem.into()))
    }
}

/// The goal that every registered broker's metadata cache, and the role of each of its replicas, is that of the
/// partition's state in ZooKeeper. The controller's cache must then be current too.
#[derive(Debug, Default)]
pub struct BrokerViews(VecMap<HostId, View>);

#[derive(Debug, Default)]
struct View {
    cached: VecMap<LogId, PartitionEpoch>,
    /// The leader epoch of each replica's role, by log.
    roles: VecMap<usize, LeaderEpoch>,
}

impl BrokerViews {
    fn difference(&self, host: HostId, index: usize, log: &LogModel, model: &Model) -> Option<Problem> {
        let node = model.node_of(host)?;
        let state = log.partition.as_ref()?;
        let view = self.0.get(&host);
        let cached = view.and_then(|view| view.cached.get(&log.id));
        let role = view.and_then(|view| view.roles.get(&index));
        let has_role = state.leader.is_some()
            && state.replicas.contains(&node)
            && !model.is_offline(log, node)
            && !log.is_unannounced();
        // `liveness` reports a write that the controller has not recognised.
        let is_unknown = log.resent_write.as_ref().is_some_and(|write| write.is_cache_stale);
        let is_current = cached == Some(&state.partition_epoch)
            || is_unknown && cached.copied().unwrap_or(-1) == state.partition_epoch - 1;
        let problem = if !is_current {
            ConvergenceViolation::StaleMetadataCache {
                log: log.id.clone(),
                host: model.name(host),
                seen: cached.copied(),
                expected: state.partition_epoch,
            }
        } else if has_role && role != Some(&state.leader_epoch) {
            ConvergenceViolation::StaleRole {
                log: log.id.clone(),
                host: model.name(host),
                seen: role.copied(),
                expected: state.leader_epoch,
            }
        } else {
            return None;
        };
        Some(problem.into())
    }
}

impl Goal for BrokerViews {
    const INTEREST: Interest = Interest::OTHER_NODE.and(Interest::REPLICA_ROLE).and(Interest::STOPPED);

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep) {
        let Some(host) = event.host else { return };
        let EventData::Node(observation) = &event.data else {
            self.0.remove(&host);
            return;
        };
        match (observation, step.log) {
            (Observation::ZkMode(ZkModeEvent::MetadataCached { partitions }), _) => {
                self.0.entry(host).or_default().cached.extend(partitions.iter().cloned());
            }
            (
                Observation::BecameLeader { leader_epoch, .. }
                | Observation::BecameFollower { leader_epoch, .. },
                Some(index),
            ) => _ = self.0.entry(host).or_default().roles.insert(index, *leader_epoch),
            _ => {}
        }
    }

    fn problem(&self, model: &Model) -> Option<UnmetGoal> {
        // Brokers cannot know what the migration driver has yet to send them.
        if model.write_behind_since().is_some() {
            return None;
        }
        let cluster = model.cluster();
        let is_registered = |(node, host): &(_, _)| {
            cluster.is_zookeeper_broker(*host)
                && model.is_running(*host)
                && cluster.is_fenced(*node) == Some(false)
        };
        cluster.nodes().filter(is_registered).find_map(|(_, host)| {
            model
                .logs()
                .find_map(|(index, log)| Some((Some(index), self.difference(host, index, log, model)?)))
        })
    }
}
