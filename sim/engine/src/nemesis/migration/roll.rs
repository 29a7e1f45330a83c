//! A rolling restart that changes the mode of nodes, and the health checks between its restarts.

use broker::time::{Duration, Instant};
use plan::{HostId, NodeMode};
use scenarios::model::FaultType;

use super::{Context, Wait};
use crate::world::HostState;

/// How long a node is down before the operator starts it. Source: ours, as in a `rolling_restart`.
pub(super) const DOWN_TIME: Duration = Duration::from_secs(1);

/// A rolling restart of some nodes into one mode.
#[derive(Debug)]
pub(super) struct Roll {
    pub hosts: Vec<HostId>,
    pub mode: NodeMode,
    /// The node that is being restarted, and the time of its next start if it is down.
    current: Option<(HostId, Option<Instant>)>,
}

impl Context<'_> {
    /// Returns whether the operator leaves a node out: it is in standby, or stays down for good.
    fn is_left_out(&self, host: HostId) -> bool {
        self.active_faults.is_standby(host)
            || self.active_faults.is_stopped_permanently(host)
            || self.is_never_restarted(host)
    }

    /// Returns whether a fault without `for` has stopped a node, in a plan that starts no stopped node again.
    fn is_never_restarted(&self, host: HostId) -> bool {
        let faults = &self.plan.faults;
        let phases = &self.plan.phases;
        let mut endless = faults.iter().filter(|fault| !fault.is_chaos && fault.hold_us.is_none());
        endless.any(|fault| self.active_faults.stopped_by(&fault.id).any(|stopped| stopped == host))
            && phases.iter().all(|phase| phase.heal.is_none())
            && faults
                .iter()
                .all(|fault| !matches!(fault.action.fault_type(), FaultType::Heal | FaultType::Restart))
    }

    /// Checks that no broker is in a controlled shutdown, which needs the controller.
    pub(super) fn check_shutdowns(&self) -> Result<(), Wait> {
        let is_stopping = |host: &HostId| {
            self.active_faults.stopping.contains_key(host) && self.control.state(*host) == HostState::Up
        };
        self.plan.brokers().into_iter().find(is_stopping).map_or(Ok(()), |host| Err(Wait::Node(host)))
    }

    fn is_serving(&self, host: HostId) -> bool {
        !self.active_faults.is_impaired(host, self.control)
            && !self.active_faults.stopping.contains_key(&host)
            && self.view.has_started(host)
            && self.view.is_in_service(host)
    }

    /// Checks that a condition holds for every node that is not left out.
    fn check_nodes(&self, holds: impl Fn(HostId) -> bool) -> Result<(), Wait> {
        let mut nodes = self.plan.brokers().into_iter().chain(self.plan.controllers());
        nodes
            .find(|host| !self.is_left_out(*host) && !holds(*host))
            .map_or(Ok(()), |host| Err(Wait::Node(host)))
    }

    /// Returns whether there is no controller, although this broker and a ZooKeeper quorum work.
    pub(super) fn awaits_election(&self, broker: HostId) -> bool {
        let works = |host| !self.active_faults.is_impaired(host, self.control);
        self.view.active_controller().is_none() && works(broker) && self.view.ensemble().has_quorum(works)
    }

    /// Checks that every broker is in the ISR of all its partitions.
    pub(super) fn check_isrs(&self) -> Result<(), Wait> {
        self.check_nodes(|host| self.view.is_ready(host))
    }

    /// Checks that one more node can be stopped: all nodes serve, all ISRs are full, and there is a controller.
    ///
    /// Limit (ZooKeeper mode): the operator of a migration knows at once which nodes a fault has isolated,
    /// and does not restart another one meanwhile.
    pub(super) fn check_health(&self, needs_zookeeper: bool) -> Result<(), Wait> {
        self.check_nodes(|host| self.is_serving(host))?;
        let works = |host| !self.active_faults.is_impaired(host, self.control);
        if needs_zookeeper && !self.view.ensemble().has_quorum(works) {
            return Err(Wait::Ensemble);
        }
        self.view.active_controller().ok_or(Wait::Controller)?;
        self.check_isrs()
    }
}

impl Roll {
    pub fn new(hosts: Vec<HostId>, mode: NodeMode) -> Roll {
        Roll { hosts, mode, current: None }
    }

    /// Returns the node that is being restarted.
    pub fn current(&self) -> Option<HostId> {
        self.current.map(|(host, _)| host)
    }

    /// Returns the nodes whose last process is not in the new mode.
    pub fn remaining<'a>(&'a self, cx: &'a Context<'_>) -> impl Iterator<Item = HostId> + 'a {
        let is_pending =
            |host: &HostId| cx.view.migration().mode(*host).unwrap_or(NodeMode::ZooKeeper) != self.mode;
        self.hosts.iter().copied().filter(is_pending).filter(|host| !cx.is_left_out(*host))
    }

    /// Changes the config files of all nodes. Each takes the new mode at its next start.
    pub fn configure_all(&self, cx: &mut Context<'_>) {
        for host in &self.hosts {
            cx.control.configure(*host, self.mode);
        }
    }

    /// Changes a node's config files, and asks it to shut down.
    pub fn restart(&mut self, host: HostId, cx: &mut Context<'_>) {
        cx.control.configure(host, self.mode);
        cx.active_faults.shut_down(host, cx.control);
        self.current = Some((host, None));
    }

    /// Starts the current node whenever it is down, until it serves in the new mode. A node that another
    /// fault has stopped is left to that fault.
    pub fn finish_restart(&mut self, cx: &mut Context<'_>) -> Result<(), Wait> {
        let Some((host, start_at)) = &mut self.current else { return Ok(()) };
        let host = *host;
        let now = cx.control.now();
        if cx.is_left_out(host) || cx.view.migration().mode(host) == Some(self.mode) && cx.is_serving(host) {
            self.current = None;
            return Ok(());
        }
        if cx.control.state(host) != HostState::Down || cx.active_faults.keeps_down(host) {
            *start_at = None;
        } else if now >= *start_at.get_or_insert(now + DOWN_TIME) {
            *start_at = None;
            cx.control.start(host);
        }
        Err(start_at.map_or(Wait::Node(host), Wait::Until))
    }
}
