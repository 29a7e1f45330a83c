//! The restart policy and the liveness probe of one process.
//!
//! Differs from Kubernetes: a failed probe kills the process at once, without SIGTERM and a grace period.

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use broker::timing::{Periodic, ProcessTiming};
use plan::{HostId, Plan};
use scenarios::model::{Micros, RestartPolicy};

use super::ClusterView;
use crate::world::{HostState, HostTiming};

/// The number of consecutive failures that make a crash loop. Source: ours.
const CRASH_LOOP_FAILURES: u32 = 3;

/// The supervisor of one process.
#[derive(Debug)]
pub(super) struct Supervisor {
    policy: RestartPolicy,
    state: State,
    /// The phase of the probes of the first process.
    timing: ProcessTiming,
    /// The number of failures since the process last ran for `reset_after`.
    failures: u32,
    /// The time of the last start.
    started_at: Instant,
    /// The number of the probe kill that the process has not restarted from yet.
    pub kill: Option<u32>,
}

#[derive(Debug)]
enum State {
    /// Not started yet, or stopped by the scenario.
    Stopped,
    Running(ProbeState),
    /// Failed, and to be restarted at this time, if at all.
    Failed(Option<Instant>),
}

#[derive(Debug, Default)]
struct ProbeState {
    next: Option<Instant>,
    failures: u32,
    /// For a node, whether it has served since its start; for a client, whether it has made progress since the
    /// last probe.
    is_alive: bool,
    /// Whether a probe has found the process alive, which ends its startup probe.
    has_started: bool,
}

/// What a supervisor asks to be done to its process.
pub(super) enum Action {
    Restart,
    /// Kill it, for this reason.
    Kill(String),
}

fn later(from: Instant, by: Micros) -> Instant {
    Instant(from.0.saturating_add(by.0))
}

impl Supervisor {
    /// Returns a supervisor for each host that has a restart policy.
    pub fn all(plan: &Plan) -> VecMap<HostId, Supervisor> {
        let is_verifier = |host: &HostId| {
            plan.consumers.iter().any(|consumer| consumer.host == *host && consumer.is_verifier)
        };
        let mut all = VecMap::new();
        for policy in &plan.restart_policies {
            for host in plan.static_members(&policy.target).into_iter().filter(|host| !is_verifier(host)) {
                let seed = plan.seed.derive(&format!("probe/{}", host.0));
                let timing = HostTiming::of(plan, host).of_process(0, seed, Instant::ZERO);
                all.insert(
                    host,
                    Supervisor {
                        policy: policy.clone(),
                        state: State::Stopped,
                        timing,
                        failures: 0,
                        started_at: Instant::ZERO,
                        kill: None,
                    },
                );
            }
        }
        all
    }

    /// Returns whether the process has a liveness probe.
    pub fn has_probe(&self) -> bool {
        self.policy.probe.is_some()
    }

    /// Notes that a client has received, processed or written records.
    pub fn on_progress(&mut self) {
        if let State::Running(probe) = &mut self.state {
            probe.is_alive = true;
        }
    }

    /// Notes that the process has stopped, for any reason.
    pub fn on_stop(&mut self) {
        if !self.has_failed() {
            self.state = State::Stopped;
        }
    }

    /// Schedules the restart after a failure. A crash loop is given up if the process that failed was started
    /// at or after `last_chance`.
    pub fn on_failure(&mut self, now: Instant, last_chance: Option<Instant>) {
        let was_stable = now >= later(self.started_at, self.policy.reset_after);
        self.failures = if was_stable { 1 } else { self.failures + 1 };
        let gives_up = self.is_in_crash_loop() && last_chance.is_some_and(|at| self.started_at >= at);
        let restarts = self.policy.restart && !gives_up;
        let restart_at = if restarts { Some(later(now, self.policy.delay(self.failures))) } else { None };
        self.state = State::Failed(restart_at);
    }

    /// Notes the start of the process, if it is not known yet. Returns whether it follows a failure.
    pub fn on_running(&mut self, now: Instant) -> bool {
        let had_failed = self.has_failed();
        if !matches!(self.state, State::Running(_)) {
            // The view learns of a start only after this instant.
            let timing = std::mem::take(&mut self.timing);
            let next = self.policy.probe.as_ref().map(|probe| {
                let phase =
                    timing.in_startup(Periodic::LivenessProbe, Duration::from_micros(probe.period.0), now);
                later(phase.unwrap_or(now), probe.initial_delay.max(Micros(1)))
            });
            self.state = State::Running(ProbeState { next, ..ProbeState::default() });
            self.started_at = now;
        }
        had_failed
    }

    /// Runs the probe if it is due, and returns what must be done now.
    pub fn step(
        &mut self,
        host: HostId,
        state: HostState,
        view: &ClusterView,
        now: Instant,
    ) -> Option<Action> {
        let probe = match &mut self.state {
            State::Failed(Some(at)) if now >= *at => return Some(Action::Restart),
            State::Running(probe) => probe,
            _ => return None,
        };
        let settings = self.policy.probe.as_ref()?;
        let is_node = view.cluster.is_server(host);
        probe.is_alive |= is_node && now > self.started_at && view.is_in_service(host);
        probe.next.filter(|next| now >= *next)?;
        let problem = match state {
            HostState::Paused => Some("paused"),
            _ => {
                if probe.is_alive {
                    None
                } else if is_node {
                    Some("not serving yet")
                } else if view.has_waiting_records(host) {
                    Some("no progress with records waiting")
                } else {
                    None
                }
            }
        };
        probe.next = Some(later(now, settings.period));
        probe.has_started |= probe.is_alive;
        probe.is_alive &= is_node;
        probe.failures = if problem.is_some() { probe.failures + 1 } else { 0 };
        let is_starting =
            !probe.has_started && settings.startup.is_some_and(|time| now < later(self.started_at, time));
        if probe.failures < settings.failure_threshold || is_starting {
            return None;
        }
        let problem = problem?;
        let age = reports::time::seconds(now.0 - self.started_at.0);
        Some(Action::Kill(format!("{problem}, {age} after its start")))
    }

    /// Returns whether the process is down after a failure.
    pub fn has_failed(&self) -> bool {
        matches!(self.state, State::Failed(_))
    }

    /// Returns whether the process has failed and will not be restarted.
    pub fn has_given_up(&self) -> bool {
        matches!(self.state, State::Failed(None))
    }

    pub fn is_in_crash_loop(&self) -> bool {
        self.failures >= CRASH_LOOP_FAILURES
    }

    /// Returns the time of the pending restart, or else of the last one after a failure.
    pub fn restart_time(&self) -> Option<Instant> {
        match self.state {
            State::Failed(Some(at)) => Some(at),
            _ => {
                if self.failures > 0 {
                    Some(self.started_at)
                } else {
                    None
                }
            }
        }
    }

    /// Returns when a process that was told to shut down at this time is killed.
    pub fn grace_deadline(&self, since: Instant) -> Option<Instant> {
        Some(later(since, self.policy.grace_period?))
    }

    /// Returns how long the probe lets a process start.
    pub fn startup_limit(&self) -> Duration {
        Duration::from_micros(self.policy.startup_limit().0)
    }

    /// Returns the time of the next probe or restart.
    pub fn wake(&self) -> Option<Instant> {
        match self.state {
            State::Stopped => None,
            State::Running(ProbeState { next: at, .. }) | State::Failed(at) => at,
        }
    }
}
