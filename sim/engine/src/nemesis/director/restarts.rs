//! Records process exits, and carries out what restart policies and liveness probes decide.

use broker::io::Input;
use broker::time::{Duration, Instant};
use broker::wire::ClientError;
use plan::HostId;
use plan::history::{HistoryEvent, ShareMemberEvent, StreamEvent};
use plan::trace::{CrashMode, EventData, StopKind, WorldEvent};
use reports::model::ProcessExit;
use scenarios::model::FaultType;

use super::Director;
use crate::nemesis::ClusterView;
use crate::nemesis::supervisor::Action;
use crate::world::{Control, HostState};

/// The errors with which a broker in ZooKeeper mode exits at startup, where one with KRaft would keep trying:
/// its previous session has not expired yet, or it cannot reach ZooKeeper.
const TRANSIENT_START_ERRORS: [ClientError; 2] = [ClientError::NodeExists, ClientError::ZooKeeperTimeout];
/// The time after which such a broker is started again. Source: ours.
const START_RETRY_DELAY: Duration = Duration::from_secs(1);

impl Director {
    /// Notes the starts, exits and progress of the process that has this thread.
    pub(super) fn observe_process(&mut self, thread: HostId, data: &EventData, now: Instant) {
        let host = self.plan.process_of(thread);
        let was_stopping = matches!(data, EventData::World(WorldEvent::Stopped { .. }))
            && self.active_faults.stopping.remove(&host).is_some();
        match data {
            EventData::World(WorldEvent::Started { .. }) => self
                .exits
                .started(host, self.settle_start().is_some() && !self.supervisors.contains_key(&host)),
            EventData::World(WorldEvent::Stopped { kind: kind @ StopKind::Halt { reason } })
                if kind.is_error_exit() =>
            {
                let error = reason.error().unwrap_or_default();
                self.exits.record(host, self.plan.host_name(thread), &error, reason.detail(), now);
                if reason.client_error().is_some_and(|error| TRANSIENT_START_ERRORS.contains(&error))
                    && !was_stopping
                    && !self.supervisors.contains_key(&host)
                {
                    self.failed_starts.push(host);
                    self.alarm.is_hit = true;
                }
                self.on_failure(host, now);
            }
            EventData::World(WorldEvent::Stopped { .. }) => {
                if let Some(supervisor) = self.supervisors.get_mut(&host) {
                    supervisor.on_stop();
                }
            }
            EventData::Client(
                HistoryEvent::Polled { .. }
                | HistoryEvent::Processed { .. }
                | HistoryEvent::RecordProcessed { .. }
                | HistoryEvent::Stream(StreamEvent::RoundEnded { .. })
                | HistoryEvent::Share(ShareMemberEvent::Polled { .. } | ShareMemberEvent::Processed { .. })
                | HistoryEvent::Acked { .. },
            ) => {
                if let Some(supervisor) = self.supervisors.get_mut(&host) {
                    supervisor.on_progress();
                }
            }
            _ => {}
        }
    }

    /// Starts the brokers again whose start has failed because of ZooKeeper, as whatever started them would.
    pub(super) fn retry_failed_starts(&mut self, control: &mut dyn Control) {
        for host in std::mem::take(&mut self.failed_starts) {
            if !self.active_faults.must_stay_down(host) && control.start_after(host, START_RETRY_DELAY) {
                self.exits.started(host, false);
            }
        }
    }

    /// Hands a process that has failed over to its restart policy, if it has one.
    ///
    /// A real supervisor never gives up. The run must end, so a crash loop counts as permanent once a process
    /// fails that was started after [`plan::Plan::crash_loop_timeout`] had passed without progress.
    pub(super) fn on_failure(&mut self, host: HostId, now: Instant) {
        let timeout = self.plan.crash_loop_timeout();
        let last_chance = self.settle_start().map(|start| start.max(self.settle.progressed_at) + timeout);
        let is_removed =
            self.active_faults.is_standby(host) || self.active_faults.is_stopped_permanently(host);
        if is_removed {
            return;
        }
        let Some(supervisor) = self.supervisors.get_mut(&host) else { return };
        supervisor.on_failure(now, last_chance);
        self.active_faults.leave_to_supervisor(host);
        if let Some(exit) = self.exits.last_of(host) {
            exit.crash_loop |= supervisor.is_in_crash_loop();
        }
    }

    /// Returns the time at which each process that is shutting down will be killed.
    pub(super) fn grace_deadlines(&self) -> impl Iterator<Item = (HostId, Instant)> {
        let stopping = self.active_faults.stopping.iter();
        stopping
            .filter_map(|(host, since)| Some((*host, self.supervisors.get(host)?.grace_deadline(*since)?)))
    }

    /// Kills the processes whose grace period has ended. The fault that shut them down decides when they return.
    pub(super) fn enforce_grace_periods(&mut self, now: Instant, control: &mut dyn Control) {
        for (host, _) in self.grace_deadlines().filter(|(_, at)| now >= *at).collect::<Vec<_>>() {
            self.active_faults.stopping.remove(&host);
            if control.crash(host, CrashMode::Process) {
                self.exits.record(host, self.plan.host_name(host), ProcessExit::GRACE_PERIOD, None, now);
            }
        }
    }

    /// Runs the probes and restarts that are due.
    pub(super) fn supervise(&mut self, view: &ClusterView, now: Instant, control: &mut dyn Control) {
        if self.first_run.is_none() {
            return;
        }
        let hosts: Vec<HostId> = self.supervisors.keys().copied().collect();
        for host in hosts {
            self.note_start(host, now, control);
            let state = control.state(host);
            match self
                .supervisors
                .get_mut(&host)
                .and_then(|supervisor| supervisor.step(host, state, view, now))
            {
                Some(Action::Restart) if !self.active_faults.is_standby(host) => {
                    control.start(host);
                    self.note_start(host, now, control);
                }
                Some(Action::Kill(reason)) if control.crash(host, CrashMode::Process) => {
                    self.record_kill(host, &reason, now)
                }
                _ => {}
            }
        }
    }

    /// Tells a supervisor that its process runs, also if a fault started it.
    fn note_start(&mut self, host: HostId, now: Instant, control: &mut dyn Control) {
        let Some(supervisor) = self.supervisors.get_mut(&host) else { return };
        if control.state(host) == HostState::Down || !supervisor.on_running(now) {
            return;
        }
        let healed = |n| WorldEvent::FaultHealed { id: ProcessExit::PROBE.to_owned(), n };
        self.pending_events.extend(supervisor.kill.take().map(healed));
        self.exits.started(host, false);
        self.active_faults.started(host);
        self.record_healed(now);
        if self.settle_start().is_some() && self.plan.producers.iter().any(|producer| producer.host == host) {
            control.deliver(host, Input::ShutdownRequested);
        }
    }

    /// Records a kill by a probe as an exit, and as a fault so that checks and timelines see its reason.
    fn record_kill(&mut self, host: HostId, reason: &str, now: Instant) {
        self.probe_kills += 1;
        let name = self.plan.host_name(host);
        let n = self.probe_kills;
        self.exits.record(host, name, ProcessExit::PROBE, Some(reason), now);
        self.pending_events.push(WorldEvent::FaultFired {
            id: ProcessExit::PROBE.to_owned(),
            n,
            kind: FaultType::Crash,
            what: format!("the liveness probe kills {name}"),
            targets: vec![host],
        });
        if let Some(supervisor) = self.supervisors.get_mut(&host) {
            supervisor.kill = Some(n);
        }
        self.on_failure(host, now);
    }
}
