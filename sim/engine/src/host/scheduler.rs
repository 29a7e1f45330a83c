//! The loop of a simulated run: it processes the events that are due, lets the ready hosts take their steps in an order
//! that follows from the seed, and then advances the time.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use broker::time::Instant;
use madsim::time::TimeHandle;
use plan::trace::StopKind;
use rand::Rng;

use super::step::{Sim, flush_events, process_due_events, step_machine};
use crate::world::HostState;
use crate::world::core::EndReason;

/// The number of steps that take a microsecond of simulated time. So a machine that waits for the time to pass cannot
/// stop it.
const STEPS_PER_MICROSECOND: u32 = 16;

/// What a run shares with the thread that watches it.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// Set from that thread to end the run.
    pub stop: OnceLock<EndReason>,
    /// The simulated time in microseconds.
    pub now: AtomicU64,
}

/// Runs a world to its end, and then stops its machines. Must be called inside a madsim runtime, whose clock is what
/// an application's code reads as `Instant` and `SystemTime`.
pub(super) fn run_to_end(sim: &mut Sim, progress: &Progress) {
    let clock = TimeHandle::current();
    let mut order = sim.core.seed.stream("schedule");
    let mut steps = 0;
    loop {
        if let Some(reason) = progress.stop.get() {
            sim.core.end(reason.clone());
        }
        process_due_events(sim);
        if sim.core.end.is_some() {
            return tear_down(sim);
        }
        let next = match sim.core.event_queue.take_ready(|count| order.gen_range(0..count)) {
            Some(host) => {
                take_step(sim, host);
                steps += 1;
                Some(sim.core.now + u64::from(steps == STEPS_PER_MICROSECOND))
            }
            None => next_work(sim),
        };
        match next {
            Some(at) if at > sim.core.now && sim.core.end.is_none() => {
                steps = 0;
                clock.advance(Duration::from_micros(at - sim.core.now));
                progress.now.store(at, Ordering::Relaxed);
                advance_to(sim, at);
            }
            Some(_) => {}
            None => sim.core.end(EndReason::Quiet),
        }
    }
}

fn take_step(sim: &mut Sim, host: u32) {
    sim.core.hosts[host as usize].is_listed = false;
    step_machine(sim, host);
    let core = &mut sim.core;
    let slot = &mut core.hosts[host as usize];
    if slot.is_ready() {
        slot.wake(&mut core.event_queue);
    }
}

/// Leaves out what the observer allows while no host is ready, and returns the time of the next event.
fn next_work(sim: &mut Sim) -> Option<u64> {
    sim.core.lifecycle.clear();
    if let Some(observer) = &mut sim.observer {
        let window = observer.skip_window();
        sim.core.follow_calm(window, observer.as_mut());
        if let Some(window) =
            window.filter(|window| window.is_long && sim.core.now >= sim.core.skipper.next_attempt)
        {
            sim.core.skip_steady_state(window);
        }
    }
    flush_events(sim);
    sim.core.event_queue.next_at()
}

fn advance_to(sim: &mut Sim, at: u64) {
    sim.core.sample_metrics(Instant(at));
    sim.core.now = at;
    if let Some((duration_us, observer)) = sim.core.skipper.take_report(at).zip(sim.observer.as_mut()) {
        observer.skipped(Instant(at), duration_us);
    }
}

fn tear_down(sim: &mut Sim) {
    for host in 0..sim.core.hosts.len() {
        if sim.core.hosts[host].state != HostState::Down {
            sim.core.stop(host as u32, StopKind::End);
        }
    }
    flush_events(sim);
    sim.core.event_queue.clear();
}
