//! Runs a world whose external hosts are real processes. The world and the processes share one clock, which runs in
//! real time while either is busy, and skips the time in which both wait.

use std::sync::mpsc::RecvTimeoutError;

use broker::collections::VecSet;
use broker::io::{Disk, ExitReason, Input};
use broker::time::{Duration, Instant};
use plan::HostId;
use plan::history::{ExternalEvent, HistoryEvent};
use plan::trace::{EventData, StopKind};

use super::live::{ExternalInput, Live};
use super::run::RunEnd;
use super::step::{flush_events, observe};
use crate::world::core::{EndReason, Lifecycle};
use crate::world::{Control, HostState, Observer};

/// The shortest and the longest real time between two looks at processes that are busy.
const BUSY_WAIT: (Duration, Duration) = (Duration::from_micros(40), Duration::from_millis(2));

/// How late a timer of a process may be: this many times as long as the processes have had no request or response, and
/// at most this long. Some clients check a queue every millisecond, and the clock would hardly skip for them.
const TIMER_SLACK: (u32, Duration) = (3, Duration::from_millis(50));

/// A change that a fault or a restart makes to a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProcessChange {
    Start,
    /// Requests a shutdown.
    Terminate,
    Kill,
    Pause,
    Resume,
}

/// The processes that run on the external hosts of a world, and their clock.
pub trait Processes {
    /// Applies a change to the process of a host.
    ///
    /// # Errors
    ///
    /// Fails with a message if the process cannot be started.
    fn apply(&mut self, host: HostId, change: ProcessChange) -> Result<(), String>;

    /// Adds a line about an event at this time to the output of every process.
    fn mark(&mut self, at: Instant, text: &str);

    /// Returns whether the user has asked to end the run.
    fn is_interrupted(&self) -> bool;

    /// Returns the hosts whose process has exited, each with its error, until they are changed by `Kill`.
    fn exits(&mut self) -> Vec<(HostId, Option<String>)>;

    /// Returns the host whose process has the connection between these TCP ports, if it is found.
    fn owner_of(&mut self, from: u16, to: u16) -> Option<HostId>;

    /// Returns the time of the shared clock.
    fn now(&self) -> Instant;

    /// Returns the time to which the clock may skip because all processes wait; `None` if it may not. A timer that is
    /// due within `slack` counts as due at its end.
    fn idle_until(&mut self, slack: Duration) -> Option<Instant>;

    /// Sets the clock forward to this time, unless it has passed it.
    fn skip_to(&mut self, time: Instant);
}

/// A function that returns the time and the description of each new event that the output of the processes is to show.
type Marks<'a> = dyn FnMut(&dyn Observer) -> Vec<(Instant, String)> + 'a;

/// The state of a run with processes.
struct ProcessRun<'a, 'b> {
    live: Live<'a>,
    processes: &'b mut dyn Processes,
    marks: &'b mut Marks<'b>,
    /// The time until which the processes wait, if they have got no input since that was found. The cluster runs
    /// ahead of the shared clock up to it.
    idle_until: Option<Instant>,
    busy_wait: Duration,
    /// When a process last had an input or sent a request.
    active_at: Instant,
    /// The hosts whose process was asked to shut down.
    stopping: VecSet<HostId>,
}

impl Live<'_> {
    /// Runs the world to its end, with a process on each external host. `monitor` is called with the time whenever
    /// the processes are looked at, and the run ends if it returns a reason.
    pub fn run_processes<'a>(
        mut self,
        processes: &'a mut dyn Processes,
        marks: &'a mut Marks<'a>,
        monitor: &mut dyn FnMut(Instant) -> Option<EndReason>,
    ) -> RunEnd {
        self.common_host = None;
        self.deferred = None;
        let idle_until = None;
        let busy_wait = BUSY_WAIT.0;
        let stopping = VecSet::new();
        let mut run = ProcessRun {
            live: self,
            processes,
            marks,
            idle_until,
            busy_wait,
            active_at: Instant::ZERO,
            stopping,
        };
        while run.live.sim.core.end.is_none() {
            run.step();
            if run.idle_until.is_none()
                && let Some(reason) = monitor(run.now())
            {
                run.live.sim.core.end(reason);
            }
            if run.processes.is_interrupted() {
                run.live.sim.core.end(EndReason::Interrupted);
            }
            run.advance();
        }
        flush_events(&mut run.live.sim);
        // Otherwise their output would end with errors about the closed connections.
        for host in run.live.external.clone() {
            _ = run.processes.apply(host, ProcessChange::Kill);
        }
        let end = run.live.finish();
        let disks = run.live.sim.core.hosts.drain(..).map(|host| -> Box<dyn Disk> { Box::new(host.disk) });
        RunEnd { disks: disks.collect(), ..end }
    }
}

impl ProcessRun<'_, '_> {
    fn now(&self) -> Instant {
        Instant(self.live.sim.core.now)
    }

    /// Brings the shared clock up to the cluster's time, before the processes get an input.
    fn end_idle_period(&mut self) {
        self.processes.skip_to(self.now());
        self.active_at = self.now();
        self.idle_until = None;
        self.busy_wait = BUSY_WAIT.0;
    }

    /// Runs the cluster at the present time, and passes its output to the processes.
    fn step(&mut self) {
        self.live.step_cluster();
        for (at, text) in self.live.sim.observer.as_deref().map(&mut *self.marks).unwrap_or_default() {
            self.processes.mark(at, &text);
        }
        for change in std::mem::take(&mut self.live.sim.core.lifecycle) {
            match change {
                Lifecycle::Start(host) => self.apply(HostId(host), ProcessChange::Start),
                Lifecycle::Kill(host) => self.apply(HostId(host), ProcessChange::Kill),
                Lifecycle::Pause(host) => self.apply(HostId(host), ProcessChange::Pause),
                Lifecycle::Resume(host) => self.apply(HostId(host), ProcessChange::Resume),
            }
        }
        for index in 0..self.live.external.len() {
            let host = self.live.external[index];
            let slot = &mut self.live.sim.core.hosts[host.0 as usize];
            if slot.state != HostState::Up || slot.mailbox.is_empty() {
                continue;
            }
            let inputs = std::mem::take(&mut slot.mailbox);
            self.end_idle_period();
            for input in inputs {
                match input {
                    Input::ShutdownRequested => self.apply(host, ProcessChange::Terminate),
                    _ => self.live.forward(host, input),
                }
            }
            self.notify_observer();
        }
    }

    fn notify_observer(&mut self) {
        flush_events(&mut self.live.sim);
        observe(&mut self.live.sim, |observer, control| observer.after_step(control));
    }

    fn apply(&mut self, host: HostId, change: ProcessChange) {
        if !self.live.external.contains(&host) {
            return self.live.update_ports();
        }
        self.end_idle_period();
        if let Err(message) = self.processes.apply(host, change) {
            self.live.sim.core.end(EndReason::Failed { message });
        }
        match change {
            ProcessChange::Terminate => _ = self.stopping.insert(host),
            ProcessChange::Kill => {
                self.stopping.remove(&host);
                for connection in self.live.connections(host) {
                    self.live.forward(host, Input::ConnectionClosed { connection });
                    self.live.sim.core.net.remove_external(connection);
                }
            }
            _ => {}
        }
    }

    /// Moves to the next thing that happens: an event of the cluster, a timer of a process, or a request.
    fn advance(&mut self) {
        let next = Instant(self.live.next_step_at());
        let clock = self.processes.now();
        let is_behind = next <= clock.max(self.now()) || !self.live.sim.core.lifecycle.is_empty();
        if !is_behind && self.idle_until.is_none() {
            let slack = TIMER_SLACK.1.min((self.now() - self.active_at) * TIMER_SLACK.0);
            self.idle_until = self.processes.idle_until(slack);
        }
        // A process that is found idle may just have sent a request.
        let wait = if is_behind || self.idle_until.is_some() {
            Duration::ZERO
        } else {
            self.busy_wait.min(next - clock)
        };
        let arrival = self.live.arrivals.recv_timeout(wait);
        let until = match self.idle_until {
            Some(until) if arrival.is_err() && !is_behind => until,
            _ => self.processes.now(),
        };
        self.live.sim.core.now = self.now().max(next.min(until)).0;
        match arrival {
            Ok(arrival) => self.receive(arrival),
            Err(RecvTimeoutError::Disconnected) => self.receive(ExternalInput::Stop),
            Err(RecvTimeoutError::Timeout) if is_behind => {}
            Err(RecvTimeoutError::Timeout) if self.idle_until.is_some_and(|until| until > self.now()) => {}
            Err(RecvTimeoutError::Timeout) => {
                let longer = BUSY_WAIT.1.min(self.busy_wait + self.busy_wait / 2);
                self.busy_wait = if self.idle_until.take().is_some() { BUSY_WAIT.0 } else { longer };
                self.processes.skip_to(self.now());
                self.stop_exited_hosts();
            }
        }
    }

    fn receive(&mut self, arrival: ExternalInput) {
        self.end_idle_period();
        match arrival {
            ExternalInput::Connected { client, port, to, peer, respond } => {
                let mut running = self
                    .live
                    .external
                    .iter()
                    .copied()
                    .filter(|host| self.live.sim.core.state(*host) != HostState::Down);
                match self.processes.owner_of(port, to.port).or(running.next()) {
                    Some(host) => self.live.connect(host, client, &to, peer, respond),
                    None => respond(None),
                }
            }
            _ => self.live.handle_external_input(arrival),
        }
        self.notify_observer();
    }

    /// Stops the hosts whose process has exited, once its last requests have arrived.
    fn stop_exited_hosts(&mut self) {
        for (host, error) in self.processes.exits() {
            if !self.live.connections(host).is_empty() || self.live.sim.core.state(host) == HostState::Down {
                continue;
            }
            // Runtimes differ in the status with which they exit after a request to shut down.
            let is_requested = self.stopping.contains(&host);
            if !is_requested && error.is_none() {
                let finished = EventData::Client(HistoryEvent::External(ExternalEvent::Finished));
                self.live.sim.core.events.push((Some(host), finished));
            }
            let reason = match error {
                Some(error) if !is_requested => ExitReason::fatal(error),
                _ => ExitReason::ControlledShutdown,
            };
            self.live.sim.core.stop(host.0, StopKind::Halt { reason });
            self.notify_observer();
        }
    }
}
