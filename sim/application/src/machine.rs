//! One process of an application, from its start to its exit.

use std::task::Poll;

use broker::io::{Disk, Effect, ExitReason, Input};
use broker::time::{Duration, Instant, earliest};
use engine::world::{Machine, Outputs};
use plan::history::{ExternalEvent, HistoryEvent};

use crate::divergence::Journal;
use crate::executor::Executor;
use crate::process::Process;

/// The shortest and the longest time between two checks of tokio's timers. tokio does not tell when its next
/// timer is due, so the checks follow each other at a quarter of the time since the application last ran.
const TIMER_CHECKS: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(25));

/// The machine of an application's host.
pub(crate) struct ApplicationMachine {
    process: Process,
    /// The runtime, until the application's function has returned.
    executor: Option<Executor>,
    /// The error that the function has returned.
    error: Option<String>,
    /// When the application's code was last seen to run.
    active_at: Instant,
    timer_check: Option<Instant>,
    journal: Option<Journal>,
}

impl ApplicationMachine {
    /// Starts a process, and runs it until it waits.
    pub fn start(process: Process, executor: Executor, journal: Option<Journal>, out: &mut Outputs) -> Self {
        let executor = Some(executor);
        let active_at = process.state().now;
        let mut machine =
            ApplicationMachine { process, executor, error: None, active_at, timer_check: None, journal };
        machine.run(active_at, out);
        machine
    }

    fn run(&mut self, now: Instant, out: &mut Outputs) {
        let _current = self.process.enter();
        if let Some(Poll::Ready(error)) = self.executor.as_mut().map(|executor| executor.run(&self.process)) {
            self.executor = None;
            self.error = error;
        }
        let has_timers =
            self.executor.as_ref().is_some_and(|executor| executor.may_have_timers(&self.process));
        let mut state = self.process.state();
        if state.calls > 0 {
            self.active_at = now;
        }
        let interval = ((now - self.active_at) / 4).clamp(TIMER_CHECKS.0, TIMER_CHECKS.1);
        self.timer_check = has_timers.then(|| now + interval);
        if self.executor.is_none() && !state.has_closing_clients() {
            if self.error.is_none() && !state.is_shutdown_requested {
                state.outputs.history.push(HistoryEvent::External(ExternalEvent::Finished));
            }
            let reason = self.error.take().map_or(ExitReason::ControlledShutdown, ExitReason::fatal);
            state.outputs.effects.push(Effect::Halt { reason });
        }
        if let Some(journal) = &self.journal {
            journal.record(&state.name, now, &state.outputs);
        }
        out.effects.list.append(&mut state.outputs.effects.list);
        out.history.append(&mut state.outputs.history);
    }
}

impl Machine for ApplicationMachine {
    fn step(&mut self, now: Instant, input: Input, _disk: &mut dyn Disk, out: &mut Outputs) {
        // As with SIGTERM, a process without a handler ends at once.
        if matches!(input, Input::ShutdownRequested) && !self.process.state().handles_shutdown {
            return out.effects.push(Effect::Halt { reason: ExitReason::ControlledShutdown });
        }
        self.process.state().receive(now, input);
        self.run(now, out);
    }

    fn next_deadline(&self) -> Option<Instant> {
        earliest(self.process.state().next_deadline(), self.timer_check)
    }
}

impl Drop for ApplicationMachine {
    fn drop(&mut self) {
        self.process.state().is_killed = true;
        let _current = self.process.enter();
        self.executor = None;
    }
}
