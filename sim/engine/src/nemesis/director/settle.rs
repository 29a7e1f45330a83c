//! The settle phase: which faults it undoes, which hosts it does not wait for, and how long it waits.

use broker::CONTROLLED_SHUTDOWN_TIMEOUT;
use broker::io::Input;
use broker::time::{Duration, Instant};
use plan::trace::{HostFailure, WorldEvent};
use plan::{HostId, Plan, PlannedApplication};
use scenarios::model::{FaultAction, Heal, PhaseKind};

use super::Director;
use crate::nemesis::{ClusterView, heal};
use crate::world::Control;

/// How long nothing must have advanced at the end of a settle phase of fixed length, for what is left to count as stuck.
/// Source: ours.
pub(super) const PROGRESS_WINDOW: Duration = Duration::from_secs(20);
/// The minimum length of the final recovery (settle) phase, so that the cluster notices what was healed at
/// its start. Source: ours.
const MIN_SETTLE_TIME: Duration = Duration::from_secs(3);
/// How long the phase waits for the output of a command after the last progress, and at most. A command may commit its
/// input before the output has arrived, or retry a record from another topic. Source: ours.
const OUTPUT_WAIT: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(60));

impl Director {
    /// Returns when the settle phase began, if it has.
    pub(super) fn settle_start(&self) -> Option<Instant> {
        self.phases.last().filter(|phase| phase.kind == PhaseKind::Settle).map(|phase| phase.start)
    }

    /// Undoes the faults in `heal` and stops the producers. Without `heal`, undoes all faults except those that
    /// stopped a node without `for`.
    pub(super) fn begin_settle(
        &mut self,
        heal: Option<&Heal>,
        view: &ClusterView,
        control: &mut dyn Control,
    ) {
        if heal.is_none() {
            self.note_cut_durations(control.now());
            self.keep_stopped_nodes(control);
        }
        self.settle.metadata_end = view.committed_metadata_end();
        let active = self.active_scripted_faults(control);
        let what = heal.unwrap_or(&Heal::All);
        self.cancel(what, control.now(), control);
        heal::undo(what, &self.plan, view, &mut self.active_faults, control);
        self.expiries.clear();
        for producer in &self.plan.producers {
            control.deliver(producer.host, Input::ShutdownRequested);
            self.active_faults.cancel_pending_restart(producer.host);
        }
        let (kept, undone) = active.into_iter().partition(|id| self.active_faults.is_active(id));
        self.operations.permanent_faults = kept;
        self.operations.healed_by_settle = if heal.is_none() { undone } else { Vec::new() };
    }

    /// Returns the ids of the scripted faults that are in effect and that no restart policy is about to undo.
    fn active_scripted_faults(&self, control: &dyn Control) -> Vec<String> {
        let is_producer = |host| self.plan.producers.iter().any(|producer| producer.host == host);
        let active = self.plan.faults.iter().filter(|fault| match &fault.action {
            // The settle phase stops the producers anyway.
            FaultAction::Crash { .. } | FaultAction::Shutdown { .. } => self
                .active_faults
                .stopped_by(&fault.id)
                .any(|host| !is_producer(host) && !self.runs_again(host, control)),
            // A fault on a single message is over once it has caught it.
            FaultAction::Drop { what, .. } if what.nth.is_some() => false,
            _ => self.active_faults.is_active(&fault.id),
        });
        active.filter(|fault| !fault.is_chaos).map(|fault| fault.id.clone()).collect()
    }

    fn keep_stopped_nodes(&mut self, control: &dyn Control) {
        for fault in self.plan.faults.iter().filter(|fault| !fault.is_chaos && fault.hold_us.is_none()) {
            if matches!(fault.action, FaultAction::Crash { .. } | FaultAction::Shutdown { .. })
                && self
                    .active_faults
                    .stopped_by(&fault.id)
                    .any(|host| self.plan.is_server(host) && !self.runs_again(host, control))
            {
                self.active_faults.make_permanent(&fault.id);
            }
        }
    }

    /// Reports each host that will not return to service, once.
    pub(super) fn report_out_of_service(&mut self, view: &ClusterView, control: &dyn Control) {
        let given_up = self.supervisors.iter().filter(|(_, supervisor)| supervisor.has_given_up());
        let mut hosts: Vec<_> = given_up.map(|(host, _)| *host).collect();
        let has_probe = |host| self.supervisors.get(&host).is_some_and(|supervisor| supervisor.has_probe());
        hosts.extend(self.active_faults.permanently_impaired(has_probe, control));
        broker::collections::sort(&mut hosts);
        hosts.dedup();
        for host in hosts.into_iter().filter(|host| !view.is_out_of_service(*host)) {
            let failure = self.exits.last_of(host).map(|exit| {
                if exit.crash_loop {
                    HostFailure::CrashLoop { error: exit.error.clone() }
                } else {
                    HostFailure::Exit { error: exit.error.clone() }
                }
            });
            let is_given_up = self.supervisors.get(&host).is_some_and(|supervisor| supervisor.has_given_up());
            let failure = if failure.is_none() && is_given_up { Some(HostFailure::Crash) } else { failure };
            self.pending_events.push(WorldEvent::OutOfService { host, failure });
        }
    }

    /// Tracks log recovery and coordinator loading, which the final recovery (settle) phase waits for. During that
    /// phase, also removes replication throttles.
    pub(super) fn follow_data_work(&mut self, view: &ClusterView, now: Instant, control: &mut dyn Control) {
        self.settle.note_loading(view.cluster.loads().next().is_some(), now);
        if self.settle_start().is_some() {
            self.settle.note_awaited_election(view.awaits_election(), now);
            self.throttle_removal.run(&self.plan, view, control);
        }
    }

    /// Returns the earliest time at which the settle phase that began at `start` may end.
    pub(super) fn earliest_settle_end(&self, start: Instant) -> Instant {
        let restarts = self.supervisors.values().filter_map(|supervisor| supervisor.restart_time());
        let end = restarts
            .chain([self.settle.last_shutdown_at, self.migration.last_progress()])
            .fold(start, Instant::max)
            + MIN_SETTLE_TIME;
        let mut end = end.max(self.processing_end());
        let has_output = |table: &PlannedApplication| !table.reads.is_empty() && !table.writes.is_empty();
        if self.plan.runs_command && self.plan.applications.iter().any(has_output) {
            let quiet_from = self.settle.progressed_at.max(start);
            end = end.max((quiet_from + OUTPUT_WAIT.0).min(start + OUTPUT_WAIT.1));
        }
        self.settle.load_wait_end().map_or(end, |loaded| end.max(loaded))
    }

    /// Returns until when the phase waits for slow members to commit, and for throttled requests with `acks=0`.
    fn processing_end(&self) -> Instant {
        let due = self.timers.slow_polls().map(|poll| poll.due).fold(self.timers.unmuted_at, Instant::max);
        due.min(self.latest_wait_end())
    }

    /// Returns the latest end of a wait that leaves time to settle before the time limit.
    pub(super) fn latest_wait_end(&self) -> Instant {
        let limit = self.plan.time_limit_us;
        let reserve = (self.settle_timeout() + MIN_SETTLE_TIME).as_micros() as u64;
        Instant(limit - reserve.min(limit / 2))
    }

    /// Returns when the settle phase that began at `start` gives up: once nothing has advanced for the settle timeout.
    pub(super) fn settle_deadline(&self, start: Instant) -> Instant {
        let controller = self.plan.first_controller_config();
        let interval = controller.leader_imbalance_check_interval;
        let is_election_due =
            self.settle.awaits_election && controller.auto_leader_rebalance && Plan::awaits(interval);
        let election_time = if is_election_due { interval } else { Duration::ZERO };
        self.last_activity(start) + self.settle_timeout() + election_time
    }

    /// Returns the last time at which a record has advanced, or a process was starting, stopping or working.
    pub(super) fn last_activity(&self, start: Instant) -> Instant {
        let progress = &self.settle;
        // A broker whose controlled shutdown is not approved exits on its own.
        let shutdown = progress.last_shutdown_at.min(start + CONTROLLED_SHUTDOWN_TIMEOUT);
        let mut times = vec![progress.progressed_at, progress.settled_at, shutdown];
        times.push(self.migration.last_progress());
        times.push(self.processing_end());
        times.extend(progress.load_wait_end());
        for supervisor in self.supervisors.values() {
            times.push(supervisor.restart_time().unwrap_or(start) + supervisor.startup_limit());
        }
        times.into_iter().fold(start, Instant::max)
    }

    /// Returns how long the cluster may take to recover at the end of a run while nothing makes progress.
    pub(super) fn settle_timeout(&self) -> Duration {
        self.settle.client_time() + Duration::from_micros(self.plan.settle_within_us)
    }

    /// Returns whether the cluster state can be trusted after healing. A just-healed cluster may only look
    /// healthy: until a restarted broker registers, the metadata describes its previous log. A controller
    /// that was removed from the voters resigns when that is committed, so another must have taken over.
    pub(super) fn is_stable(&self, view: &ClusterView, start: Instant, now: Instant) -> bool {
        if now < self.earliest_settle_end(start) {
            return false;
        }
        if view.is_metadata_lost() {
            return true;
        }
        let is_node = |host| self.plan.is_server(host) && !self.active_faults.is_standby(host);
        let mut nodes = self.plan.hosts().filter(|(host, _)| is_node(*host));
        let have_nodes_settled =
            nodes.all(|(host, _)| view.is_in_service(host) || view.is_out_of_service(host));
        let is_metadata_propagated = || {
            self.plan.is_zookeeper_mode() || view.nodes_without_metadata(self.settle.metadata_end).is_empty()
        };
        have_nodes_settled
            && view.has_lasting_controller()
            && is_metadata_propagated()
            && !self.is_operator_busy()
    }

    /// Returns whether a process that one fault stopped has been started by the end of another.
    fn runs_again(&self, host: HostId, control: &dyn Control) -> bool {
        control.state(host).is_running() && !self.active_faults.stopping.contains_key(&host)
    }
}
