//! The madsim tasks of a run: one processes the event queue, and one per machine runs that machine's steps.
//! madsim picks the next ready task from its seed.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use broker::time::Instant;
use madsim::runtime::Handle;
use madsim::time::{Sleep, TimeHandle, sleep};
use plan::trace::StopKind;

use super::step::{flush_events, observe, step_machine};
use crate::world::HostState;
use crate::world::core::{EndReason, Lifecycle};
use crate::world::plugin::{Shared, Sim, WorldPlugin};

/// The state shared by all tasks.
pub(super) struct Scheduler {
    shared: Arc<Shared>,
    plugin: Arc<WorldPlugin>,
    handle: Handle,
    time: TimeHandle,
}

/// The timer state of the event queue task, including the timers registered with madsim, which cannot be
/// cancelled.
struct Pump {
    /// The start of the run on madsim's clock.
    #[expect(clippy::disallowed_types, reason = "madsim's simulated clock uses this type")]
    started: madsim::time::Instant,
    sleep: Pin<Box<Sleep>>,
    timers: BinaryHeap<Reverse<u64>>,
}

impl Scheduler {
    /// Creates the scheduler. Must be called inside a madsim runtime.
    pub(super) fn new(shared: Arc<Shared>, plugin: Arc<WorldPlugin>) -> Scheduler {
        plugin.install(shared.clone());
        Scheduler { shared, plugin, handle: Handle::current(), time: TimeHandle::current() }
    }

    /// Runs the world to its end, then takes it down so that nothing of it stays in memory.
    pub(super) async fn run(self) {
        let this = Arc::new(self);
        let started = this.time.now_instant() - this.time.elapsed();
        let mut pump = Pump { started, sleep: Box::pin(sleep(Duration::ZERO)), timers: BinaryHeap::new() };
        poll_fn(|context| this.poll_pump(&mut pump, context)).await;
        this.tear_down();
        sleep(Duration::from_millis(1)).await;
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Sim> {
        let mut sim = self.shared.lock();
        let now = u64::try_from(self.time.elapsed().as_micros()).unwrap_or(u64::MAX);
        sim.core.sample_metrics(Instant(now));
        sim.core.now = now;
        self.shared.now.store(sim.core.now, Ordering::Relaxed);
        sim
    }

    fn poll_pump(self: &Arc<Self>, pump: &mut Pump, context: &mut Context<'_>) -> Poll<()> {
        loop {
            let mut sim = self.lock();
            flush_events(&mut sim);
            let is_over = self.process_due_events(&mut sim);
            if !sim.core.lifecycle.is_empty() {
                let changes = std::mem::take(&mut sim.core.lifecycle);
                drop(sim);
                self.apply_lifecycle(&changes);
                continue;
            }
            if is_over {
                return Poll::Ready(());
            }
            let core = &mut sim.core;
            core.pump.wait(context.waker());
            core.pump_until = u64::MAX;
            let Some(at) = core.event_queue.next_at() else { return Poll::Pending };
            core.pump_until = at;
            while pump.timers.peek().is_some_and(|&Reverse(timer)| timer <= core.now) {
                pump.timers.pop();
            }
            if pump.timers.peek().is_some_and(|&Reverse(timer)| timer <= at) {
                return Poll::Pending; // an earlier timer fires first and polls again
            }
            pump.sleep.as_mut().reset(pump.started + Duration::from_micros(at));
            if pump.sleep.as_mut().poll(context).is_pending() {
                pump.timers.push(Reverse(at));
                return Poll::Pending;
            }
        }
    }

    /// Processes all due events, stopping early when a machine must be started or stopped. Returns whether
    /// the run is over.
    fn process_due_events(&self, sim: &mut Sim) -> bool {
        if let Some((duration_us, observer)) =
            sim.core.skipper.take_report(sim.core.now).zip(sim.observer.as_mut())
        {
            observer.skipped(Instant(sim.core.now), duration_us);
        }
        loop {
            if let Some(reason) = self.shared.stop.get() {
                sim.core.end(reason.clone());
            }
            if sim.core.end.is_some() {
                return true;
            }
            if !sim.core.lifecycle.is_empty() {
                return false;
            }
            match sim.core.event_queue.pop_due(sim.core.now) {
                Some(event) => {
                    if sim.core.process_event(event) {
                        observe(sim, |observer, control| observer.alarm(control));
                    } else if !sim.core.events.is_empty() {
                        flush_events(sim);
                        observe(sim, |observer, control| observer.after_step(control));
                    }
                }
                None => {
                    skip_steady_state(sim);
                    let is_quiet = sim.core.event_queue.next_at().is_none()
                        && !sim.core.hosts.iter().any(|host| host.is_ready());
                    if is_quiet {
                        sim.core.end(EndReason::Quiet);
                    }
                    return is_quiet;
                }
            }
        }
    }

    fn poll_host(self: &Arc<Self>, host: u32, context: &mut Context<'_>) -> Poll<()> {
        let mut sim = self.lock();
        if let Some(reason) = self.shared.stop.get() {
            sim.core.end(reason.clone());
        }
        let worked = step_machine(&mut sim, host);
        skip_steady_state(&mut sim);
        let core = &mut sim.core;
        if core.event_queue.next_at().is_none_or(|at| at < core.pump_until) {
            core.pump.wake();
        }
        let slot = &mut core.hosts[host as usize];
        if worked && slot.is_ready() {
            context.waker().wake_by_ref();
        } else {
            slot.waker.wait(context.waker());
        }
        if !core.lifecycle.is_empty() {
            let changes = std::mem::take(&mut core.lifecycle);
            drop(sim);
            self.apply_lifecycle(&changes);
        }
        Poll::Pending
    }

    /// Applies machine lifecycle changes to madsim. Must not be called with the world locked, because madsim
    /// calls the plugin's hooks.
    fn apply_lifecycle(self: &Arc<Self>, changes: &[Lifecycle]) {
        for change in changes {
            match *change {
                Lifecycle::Start(host) => self.start(host),
                Lifecycle::Kill(host) => self.with_node(host, |handle, node| handle.kill(node)),
                Lifecycle::Pause(host) => self.with_node(host, |handle, node| handle.pause(node)),
                Lifecycle::Resume(host) => self.with_node(host, |handle, node| handle.resume(node)),
            }
        }
    }

    /// Starts a machine's task. A restart is always preceded by a kill, because otherwise plugins keep state
    /// of the old incarnation.
    fn start(self: &Arc<Self>, host: u32) {
        if let Some(node) = self.plugin.node(host) {
            self.handle.kill(node);
            self.handle.restart(node);
            return;
        }
        self.plugin.expect(host);
        let name = self.shared.lock().core.hosts[host as usize].name.clone();
        let scheduler = Arc::downgrade(self);
        let task = move || {
            let scheduler = scheduler.upgrade();
            poll_fn(move |context| match &scheduler {
                Some(scheduler) => scheduler.poll_host(host, context),
                None => Poll::Ready(()),
            })
        };
        self.handle.create_node().name(name).init(task).build();
    }

    fn with_node(&self, host: u32, change: impl FnOnce(&Handle, madsim::task::NodeId)) {
        if let Some(node) = self.plugin.node(host) {
            change(&self.handle, node);
        }
    }

    fn tear_down(self: &Arc<Self>) {
        let mut sim = self.lock();
        for host in 0..sim.core.hosts.len() {
            if sim.core.hosts[host].state != HostState::Down {
                sim.core.stop(host as u32, StopKind::End);
            }
        }
        flush_events(&mut sim);
        sim.core.event_queue.clear();
        sim.core.pump = Default::default();
        let changes = std::mem::take(&mut sim.core.lifecycle);
        drop(sim);
        self.apply_lifecycle(&changes);
    }
}

/// Batches records and skips steady state, if the observer allows it and an attempt is due.
fn skip_steady_state(sim: &mut Sim) {
    if sim.core.now >= sim.core.skipper.next_batching.0
        && let Some(observer) = &mut sim.observer
    {
        sim.core.batch_records(observer.as_mut());
        flush_events(sim);
    }
    if sim.core.now >= sim.core.skipper.next_attempt
        && let Some(window) = sim.observer.as_ref().and_then(|observer| observer.skip_window())
    {
        sim.core.skip_steady_state(window);
    }
}
