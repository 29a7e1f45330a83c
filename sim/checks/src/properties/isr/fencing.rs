//! `fencing-legal` (CTL-3): the controller fences a broker only when its session can have expired.

use broker::collections::VecSet;
use broker::ids::NodeId;
use broker::time::Duration;
use broker::trace::{MetadataEvent, Observation, QuorumRole};
use broker::zk::znodes;
use broker::zookeeper::{SessionId, ZooKeeperEvent};
use plan::trace::{EventData, HostState, TraceEvent, WorldEvent};
use plan::{HostId, MetadataQuorum};
use scenarios::model::FaultType;
use state::{Model, ModelStep};

use crate::{Check, Findings, Interest};

/// A broker that is not shutting down is fenced no earlier than `broker.session.timeout.ms` after its last
/// heartbeat. Source: CTL-3; KIP-631.
///
/// Heartbeats are not in the trace. The last one arrived at most two intervals before a recent
/// [disturbance](Model::disturbed_for) began, and without a disturbance no session expires. A record that an
/// earlier controller wrote is not compared. In ZooKeeper mode the same holds for `zookeeper.session.timeout.ms`,
/// unless the fault `expire_session` ends the session.
#[derive(Debug, Default)]
pub struct FencingLegal {
    /// The brokers that are unfenced and have not begun to shut down.
    active: VecSet<NodeId>,
    /// In ZooKeeper mode, the processes that are shutting down. One whose session expires meanwhile registers
    /// again.
    stopping: VecSet<HostId>,
    /// The sessions that a fault is ending. A registration that is in flight is still committed in them.
    expired: VecSet<SessionId>,
}

/// After a disturbance, the time for a broker to find the controller again.
const RECONNECT: Duration = Duration::from_secs(10);

/// Returns why fencing a broker now would be too early, if it would.
fn check_session_expired(broker: NodeId, model: &Model) -> Option<String> {
    let config = model.config();
    let session = model.broker_session_timeout();
    let nodes = config.nodes();
    let silence = match model.cluster().quorum() {
        MetadataQuorum::KRaft => nodes.map(|node| node.heartbeat_interval * 2).max(),
        // A client pings after a third of its timeout, which may be shorter than that of other brokers.
        MetadataQuorum::ZooKeeper => {
            nodes.map(|node| session.saturating_sub(node.zookeeper_session_timeout * 2 / 3)).max()
        }
    };
    let recovery = session * 2 + model.nodes_clock_loss() + RECONNECT;
    let (since, own) = (model.ago(recovery), model.host_of(broker)?);
    // Only a controller that has been active measures the session. A ZooKeeper client does so too.
    let has_led = |host: &HostId| {
        model.quorum_state(*host).is_none_or(|state| state.role == QuorumRole::Leader || state.since >= since)
    };
    let timers = model.quorum_hosts().filter(has_led).chain(model.uses_zookeeper().then_some(own));
    // ZooKeeper's leader learns of a ping from a follower only when its own clock ticks.
    let senders = Vec::from_iter(config.zookeepers().chain([own]));
    let error = timers.map(|host| model.session_clock_error(host, &senders, since)).max();
    let earliest = session.saturating_sub(silence.unwrap_or_default() + error.unwrap_or_default());
    let (elapsed, when) = match model.disturbed_for(recovery, &[]) {
        Some(elapsed) => (elapsed, format!("{} ms after the first fault", elapsed.as_millis())),
        None => (Duration::ZERO, "without a fault".to_owned()),
    };
    if elapsed >= earliest || !config.has_reliable_network() || model.may_replay_earlier_run() {
        return None;
    }

    Some(format!(
        "is fenced {when}, expected its session to last {}={}",
        model.cluster().quorum().session_config(),
        session.as_millis()
    ))
}

impl FencingLegal {
    fn on_session_event(&mut self, event: &ZooKeeperEvent) {
        match event {
            ZooKeeperEvent::SessionExpired { session, is_forced: true, .. } => {
                _ = self.expired.insert(*session)
            }
            ZooKeeperEvent::SessionClosed { session, deleted } if self.expired.remove(session) => {
                self.active.retain(|node| !deleted.contains(&znodes::broker(*node)));
            }
            _ => {}
        }
    }

    /// Returns whether a broker's session can only come from the data directory of an earlier `serve` process, because the
    /// broker has not completed its startup in this one.
    fn is_session_of_earlier_run(&self, broker: NodeId, model: &Model) -> bool {
        model.config().has_external_clients
            && model.host_of(broker).is_some_and(|host| is_starting(host, model))
    }
}

impl Check for FencingLegal {
    fn interest(&self) -> Interest {
        Interest::METADATA.and(Interest::OTHER_NODE).and(Interest::FAULT).and(Interest::STARTED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        match &event.data {
            EventData::Node(Observation::BrokerState { state: broker::SHUTTING_DOWN }) => {
                self.active.retain(|node| model.host_of(*node) != event.host);
                if model.cluster().is_zookeeper_mode() {
                    self.stopping.extend(event.host);
                }
            }
            EventData::World(WorldEvent::Started { .. }) => {
                self.stopping.retain(|host| Some(*host) != event.host);
            }
            EventData::World(WorldEvent::FaultFired { kind, targets, .. })
                if matches!(kind, FaultType::Shutdown | FaultType::RollingRestart)
                    && model.cluster().is_zookeeper_mode() =>
            {
                let closing =
                    Vec::from_iter(targets.iter().copied().filter(|host| is_starting(*host, model)));
                self.active.retain(|node| model.host_of(*node).is_none_or(|host| !closing.contains(&host)));
                self.stopping.extend(closing);
            }
            EventData::World(WorldEvent::FaultFired { kind, targets, .. })
                if *kind == FaultType::ExpireSession =>
            {
                self.active.retain(|node| model.host_of(*node).is_none_or(|host| !targets.contains(&host)));
            }
            EventData::Node(Observation::ZooKeeper(data)) => self.on_session_event(data),
            EventData::Node(Observation::MetadataCommitted { record, .. }) if step.is_new_metadata => {
                match record {
                    MetadataEvent::BrokerUnfenced { broker }
                        if model.host_of(*broker).is_none_or(|host| !self.stopping.contains(&host)) =>
                    {
                        self.active.insert(*broker);
                    }
                    MetadataEvent::BrokerRegistered { broker, .. }
                    | MetadataEvent::BrokerShuttingDown { broker } => _ = self.active.remove(broker),
                    MetadataEvent::BrokerFenced { broker }
                        if self.active.remove(broker)
                            && !self.is_session_of_earlier_run(*broker, model)
                            && (model.has_settled_controller() || model.cluster().is_zookeeper_mode()) =>
                    {
                        findings.count_comparison(1);
                        if let Some(problem) = check_session_expired(*broker, model) {
                            findings.report(event, model, None, format!("broker {broker} {problem}"));
                        }
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }
}

/// Returns whether a broker's process runs and has not completed its startup.
fn is_starting(host: HostId, model: &Model) -> bool {
    model.cluster().state(host) != HostState::Down && !model.cluster().has_started(host)
}

#[cfg(test)]
mod tests {
    use plan::trace::CrashMode;

    use super::*;
    use crate::fixture::Outcome::{Held, Vacuous, Violated};
    use crate::fixture::*;

    const FENCED: MetadataEvent = MetadataEvent::BrokerFenced { broker: NodeId(1) };

    #[test]
    fn a_session_expires_no_earlier_than_two_heartbeat_intervals_before_its_timeout() {
        for (ms, expected) in [(5_100, Held), (4_900, Violated)] {
            let mut trace = TraceBuilder::started(config());
            trace.wait(10_000).crash(1, CrashMode::Process).wait(ms).commit_metadata(FENCED);
            assert_eq!(trace.outcome("fencing-legal"), expected, "{ms} ms");
        }
    }

    #[test]
    fn an_earlier_fault_explains_no_fencing_once_the_cluster_has_recovered() {
        for (ms, expected) in [(27_000, Held), (29_000, Violated)] {
            let mut trace = TraceBuilder::started(config());
            trace.crash(2, CrashMode::Process).wait(ms).commit_metadata(FENCED);
            assert_eq!(trace.outcome("fencing-legal"), expected, "{ms} ms");
        }
    }

    #[test]
    fn under_serve_only_the_session_of_a_broker_that_has_started_is_compared() {
        for (state, expected) in [("starting", Vacuous), ("running", Violated)] {
            let mut trace =
                TraceBuilder::started(state::CheckerConfig { has_external_clients: true, ..config() });
            trace.node(1, Observation::BrokerState { state }).wait(9_000).commit_metadata(FENCED);
            assert_eq!(trace.outcome("fencing-legal"), expected, "{state}");
        }
    }

    #[test]
    fn only_the_session_that_a_fault_has_expired_may_end_early() {
        for (session, expected) in [(7, Vacuous), (8, Violated)] {
            let expired =
                ZooKeeperEvent::SessionExpired { session: 7, clock: Default::default(), is_forced: true };
            let closed =
                ZooKeeperEvent::SessionClosed { session, deleted: [znodes::broker(NodeId(1))].into() };
            let mut trace = TraceBuilder::started(config());
            trace.node(0, Observation::ZooKeeper(expired)).node(0, Observation::ZooKeeper(closed));
            trace.wait(10).commit_metadata(FENCED);
            assert_eq!(trace.outcome("fencing-legal"), expected, "session {session}");
        }
    }

    #[test]
    fn a_broker_that_shuts_down_is_fenced_at_once() {
        let mut trace = TraceBuilder::started(config());
        trace.node(1, Observation::BrokerState { state: broker::SHUTTING_DOWN }).commit_metadata(FENCED);
        assert_eq!(trace.outcome("fencing-legal"), Vacuous);
    }
}
