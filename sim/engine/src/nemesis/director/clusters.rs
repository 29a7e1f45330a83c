//! The director of one of several clusters. It leaves the end of each phase to the observer of all clusters.

use broker::time::Instant;
use plan::HostId;
use scenarios::model::PhaseKind;

use super::Director;
use crate::nemesis::ClusterView;
use crate::nemesis::supervisor::Supervisor;
use crate::world::Control;

impl Director {
    /// Returns whether this cluster is ready for the next phase.
    pub fn is_phase_over(&self) -> bool {
        self.phase_result.is_some() || self.is_site_lost && self.is_settling()
    }

    /// Returns whether the settle phase has begun.
    pub fn is_settling(&self) -> bool {
        self.current().is_some_and(|phase| phase.kind == PhaseKind::Settle)
    }

    /// Ends a phase that [is over](Director::is_phase_over). The next [step](Director::step) returns the events.
    pub fn advance_phase(&mut self, view: &ClusterView, control: &mut dyn Control) {
        let is_met = self.is_site_lost && self.is_settling() || self.phase_result == Some(true);
        self.end_phase(is_met, view, control.now(), control);
        self.alarm.wake = None;
    }

    /// Keeps faults, heals and restart policies from starting a host again.
    pub fn retire(&mut self, host: HostId) {
        self.active_faults.deprovision(host);
        self.supervisors.remove(&host);
    }

    /// Lets faults, heals and its restart policy start a client that a failover has moved here.
    pub fn adopt(&mut self, host: HostId) {
        self.active_faults.provision(host);
        if let Some(supervisor) = Supervisor::all(&self.plan).remove(&host) {
            self.supervisors.insert(host, supervisor);
        }
    }

    /// Notes that the cluster is gone for good, so that it need not settle.
    pub fn lose_site(&mut self) {
        self.is_site_lost = true;
    }

    /// Moves the settle deadline of a cluster that was settled until now, because MirrorMaker can give it new work.
    pub(super) fn wait_for_other_clusters(&mut self, now: Instant) {
        if self.phase_result == Some(true) {
            self.settle.settled_at = now;
        }
    }
}
