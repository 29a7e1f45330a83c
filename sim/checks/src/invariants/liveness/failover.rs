//! `leader-elected` (CTL-3, CTL-5): a partition whose leader is down gets another one. Healing cures many bugs, so the
//! end of a run would not show them.

use broker::collections::{VecMap, VecSet};
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use broker::zookeeper_client::ZooKeeperEvent;
use plan::trace::{EventData, HostState, TraceEvent, WorldEvent};
use state::{LogModel, Model, ModelStep};
use thiserror::Error;

use super::partitions;
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum FailoverViolation {
    #[error(
        "{partition} has had no running leader for {} ms although broker {node} is eligible, expected one \
         within {} ms",
        waited.as_millis(),
        bound.as_millis()
    )]
    NoLeaderElected { partition: TopicPartition, waited: Duration, node: NodeId, bound: Duration },
}

/// A partition whose leader is down or missing, and that has a running eligible replica, gets a leader within
/// `broker.session.timeout.ms`. With `unclean.leader.election.enable`, every replica is eligible. Source:
/// CTL-3, CTL-5.
///
/// The time counts from the last event that can restart a session: a change of the controller or of a replica's
/// broker, or the end of a network, disk or clock fault. The quorum is healthy if it commits a record that the controller
/// wrote after the deadline. ZooKeeper has no such records: it is healthy while it has a quorum.
///
/// Limit (checks): `leader-elected` does not apply to a leader that is paused or isolated.
#[derive(Debug, Default)]
pub struct LeaderElected {
    /// The partitions that need a leader, by log.
    waiting: VecMap<usize, PendingElection>,
    reported: VecSet<usize>,
}

#[derive(Debug, Clone, Copy, Default)]
struct PendingElection {
    /// The start of the bound, or `None` if it starts at the next evaluation.
    counted_from: Option<Instant>,
    /// The controller's log end offset at the deadline.
    written: Option<Offset>,
    /// The interval of the task that must elect, if no event does.
    interval: Duration,
}

impl PendingElection {
    fn restart(&mut self) {
        self.counted_from = None;
        self.written = None;
    }
}

/// Returns whether a process starts, stops or resumes.
fn changes_process(event: &TraceEvent) -> bool {
    use WorldEvent::{Resumed, Started, Stopped};
    matches!(event.data, EventData::World(Started { .. } | Stopped { .. } | Resumed))
}

fn needs_leader(log: &LogModel, model: &Model) -> bool {
    // The controller elects no leader for a partition whose state it believes not to exist.
    model.leader_of(log).is_none_or(|leader| model.cluster().state(leader) == HostState::Down)
        && !log.is_unannounced()
}

/// Returns a replica that the controller must elect if the partition needs a leader, and how long it may wait. In KRaft,
/// unclean elections that an operator has enabled wait for `unclean.leader.election.interval.ms`.
fn candidate(log: &LogModel, model: &Model) -> Option<(NodeId, Duration)> {
    if let Some(node) = eligible_replica(log, model.elects_uncleanly_at_once(log), model) {
        return Some((node, Duration::ZERO));
    }
    let configs = model.topic_configs(&log.id.partition.topic);
    if !model.are_settings_applied() || !configs.iter().all(|config| config.unclean_leader_election) {
        return None;
    }
    let controller = model.config().node(model.cluster().controller()?)?;
    let interval = if model.cluster().is_zookeeper_mode() {
        Duration::ZERO
    } else {
        controller.unclean_leader_election_interval
    };
    Some((eligible_replica(log, true, model)?, interval))
}

fn eligible_replica(log: &LogModel, is_unclean: bool, model: &Model) -> Option<NodeId> {
    let state = log.partition.as_ref()?;
    let clean = if state.isr.is_empty() { &state.elr } else { &state.isr };
    let eligible = if is_unclean { &state.replicas } else { clean };
    eligible.iter().copied().find(|node| {
        let is_staying = model.cluster().broker(*node).is_some_and(|broker| !broker.is_shutting_down);
        model.is_node_running(*node) && model.is_serving(*node) && is_staying && !model.is_offline(log, *node)
    })
}

impl LeaderElected {
    /// The extra time allowed for a heartbeat that is still in flight.
    const SLACK: Duration = Duration::from_secs(5);

    /// Returns whether this event can delay the elections of all partitions.
    fn delays_all_elections(event: &TraceEvent, model: &Model) -> bool {
        match &event.data {
            EventData::World(_) if changes_process(event) => {
                let is_server =
                    event.host.is_some_and(|host| model.cluster().ensemble().servers().contains(&host));
                is_server || event.host == model.cluster().controller()
            }
            // A new leader of the ensemble starts every session's timeout again.
            EventData::Node(Observation::ZooKeeper(data)) => {
                matches!(data, ZooKeeperEvent::RoleChanged { .. })
            }
            EventData::Node(Observation::ControllerActive { .. }) => true,
            _ => false,
        }
    }

    fn check_deadlines(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        let (quorum, Some(controller)) = (model.metadata_log().map(|(_, log)| log), event.host) else {
            return;
        };
        let is_zookeeper_mode = model.cluster().is_zookeeper_mode();
        let bound = model.broker_session_timeout() + Self::SLACK;
        let before = std::mem::take(&mut self.waiting);
        for (index, log) in partitions(model).filter(|(_, log)| needs_leader(log, model)) {
            let election =
                self.waiting.entry(index).or_insert(before.get(&index).copied().unwrap_or_default());
            let Some((node, interval)) = candidate(log, model) else {
                election.restart();
                continue;
            };
            if model.election_block(log).is_some() || model.has_active_fault() {
                election.restart();
                continue;
            }
            if election.interval != interval {
                *election = PendingElection { interval, ..PendingElection::default() };
            }
            let bound = bound.saturating_add(interval);
            let since = *election.counted_from.get_or_insert(event.at);
            findings.count_comparison(1);
            let is_overdue = if is_zookeeper_mode {
                event.at - since > bound
                    && model
                        .config()
                        .zookeepers()
                        .all(|host| model.cluster().state(host) != HostState::Paused)
                    && model.config().has_reliable_network()
            } else {
                election.written.zip(quorum).is_some_and(|(end, quorum)| quorum.committed.end() > end)
            };
            if is_overdue && self.reported.insert(index) {
                let problem = FailoverViolation::NoLeaderElected {
                    partition: log.id.partition.clone(),
                    waited: event.at - since,
                    node,
                    bound,
                };
                findings.report(event, model, Some(index), problem);
            } else if event.at - since > bound
                && let Some(quorum) = quorum
            {
                election.written =
                    election.written.or(quorum.replica(controller).map(|replica| replica.chain.end()));
            }
        }
    }
}

impl Check for LeaderElected {
    fn interest(&self) -> Interest {
        let changes = Interest::HOST_STATE.and(Interest::FAULT);
        Interest::TICK.and(Interest::CONTROLLER).and(Interest::OTHER_NODE).and(changes)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, _findings: &mut Findings) {
        let delays_all = step.fault.is_some() || Self::delays_all_elections(event, model);
        let host = if changes_process(event) { event.host } else { None };
        for (log, election) in self.waiting.iter_mut() {
            if delays_all || host.is_some_and(|host| model.log(*log).replica(host).is_some()) {
                election.restart();
            }
        }
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        let controller = model.cluster().controller();
        let is_active = if model.cluster().is_zookeeper_mode() {
            controller.is_some_and(|host| model.is_running(host)) && !model.cluster().migration().is_claimed()
        } else {
            controller == event.host
        };
        if is_active {
            self.check_deadlines(event, model, findings);
        }
    }
}

#[cfg(test)]
mod tests {
    use plan::trace::CrashMode;

    use crate::fixture::Outcome::{Held, NotChecked, Violated};
    use crate::fixture::*;

    #[test]
    fn a_partition_gets_a_leader_within_the_session_timeout() {
        for (seconds, expected) in [(14, Held), (17, Violated)] {
            let mut trace = TraceBuilder::started(config());
            run_quorum(trace.crash(0, CrashMode::Process), 0..seconds);
            run_quorum(trace.elect(Some(1), 1, &[1, 2]), seconds..60);
            assert_eq!(trace.outcome("leader-elected"), expected, "{seconds} s");
        }
    }

    #[test]
    fn any_replica_is_expected_to_lead_if_unclean_elections_are_enabled() {
        let config = config().with_setting("unclean.leader.election.enable", "true");
        let mut trace = TraceBuilder::started(config);
        run_quorum(trace.elect(Some(0), 0, &[0]).crash(0, CrashMode::Process), 0..60);
        assert_eq!(trace.outcome("leader-elected"), Violated);
    }

    #[test]
    fn no_leader_is_expected_without_an_eligible_replica_or_a_working_quorum() {
        let mut trace = TraceBuilder::started(config());
        run_quorum(trace.elect(Some(0), 0, &[0]).crash(0, CrashMode::Process), 0..60);
        assert_eq!(trace.outcome("leader-elected"), NotChecked);
        let mut trace = TraceBuilder::started(config());
        run_quorum(trace.crash(0, CrashMode::Process), 0..1);
        run_quorum(trace.wait(60_000), 1..2);
        assert_eq!(trace.outcome("leader-elected"), Held);
    }
}
