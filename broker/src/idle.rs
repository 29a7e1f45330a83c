//! Idle timers: the timers that run while nothing happens, which a simulation suspends to skip steady state.
//!
//! A quiet cluster only exchanges heartbeats and empty fetches, renews the timeouts that these guard, and runs
//! periodic tasks that find nothing to do. Each component lists those timers in a method `idle_timers`. The
//! host calls it twice:
//!
//! 1. With [`IdleTimers::suspend`]. The component's next deadline is then that of its next real work.
//! 2. With [`IdleTimers::resume`], once the host has chosen how much time to skip.
//!
//! A timer that is not listed stays on time. So retention, expiry and retries need no code here. One that will change
//! a leader or a client is listed with [`IdleTimers::change`], so that records are not batched at that time.
//! Source: this project's design.

use crate::io::ConnectionId;
use crate::time::{Duration, Instant};

/// What is added to a suspended timer, in microseconds. No run is nearly as long.
const SUSPENDED: u64 = 1 << 62;
/// The latest timer that can be suspended, in microseconds. A later one never fires anyway.
const LATEST: u64 = 1 << 53;

/// One pass over the idle timers of a machine. All times are by that machine's clock.
#[derive(Debug)]
pub struct IdleTimers {
    now: Instant,
    /// The end of the skipped time; `None` while timers are being suspended.
    resume_at: Option<Instant>,
    /// If set, receives the times of the pending heartbeats and timeouts that are suspended.
    pub suspended: Option<Vec<Instant>>,
    /// Whether a component is in a state that cannot be skipped.
    pub is_busy: bool,
    /// The connections on which heartbeats or fetches would have been sent during the skipped time.
    pub connections: Vec<ConnectionId>,
    /// If set, is lowered to the time of the next [change](IdleTimers::change).
    next_change: Option<Instant>,
}

impl IdleTimers {
    /// Creates the pass that suspends the idle timers.
    pub fn suspend(now: Instant) -> IdleTimers {
        IdleTimers {
            now,
            resume_at: None,
            suspended: None,
            is_busy: false,
            connections: Vec::new(),
            next_change: None,
        }
    }

    /// Creates the pass that resumes them as if no time had passed from `now` until `at`.
    pub fn resume(now: Instant, at: Instant) -> IdleTimers {
        IdleTimers { resume_at: Some(at), ..IdleTimers::suspend(now) }
    }

    /// Makes a pass that moves no timer, and returns the first [change](IdleTimers::change) before a time.
    pub fn next_change(now: Instant, before: Instant, list: impl FnOnce(&mut IdleTimers)) -> Option<Instant> {
        let mut idle = IdleTimers { next_change: Some(before), ..IdleTimers::resume(now, now) };
        list(&mut idle);
        idle.next_change.filter(|at| *at < before)
    }

    /// Lists a heartbeat or a timeout, or the time from which one counts. It moves by the skipped time.
    pub fn timer(&mut self, at: &mut Instant) {
        self.timer_if(at, || true);
    }

    /// Like [`IdleTimers::timer`], for a timeout that a periodic check enforces. Once it has passed, that check is
    /// real work and stays on time.
    pub fn checked_timeout(&mut self, at: &mut Instant) {
        let is_pending = *at >= self.now;
        self.timer_if(at, || is_pending);
    }

    /// Like [`IdleTimers::timer`], for a timer that is idle only in some states.
    pub fn timer_if(&mut self, at: &mut Instant, is_idle: impl FnOnce() -> bool) {
        match self.resume_at {
            None if at.0 < LATEST && is_idle() => {
                if let Some(suspended) = &mut self.suspended
                    && *at >= self.now
                {
                    suspended.push(*at);
                }
                at.0 += SUSPENDED;
            }
            Some(end) if is_suspended(*at) => *at = Instant(at.0 - SUSPENDED) + (end - self.now),
            _ => {}
        }
    }

    /// Lists a periodic task. If it has nothing to do, its runs in the skipped time are left out, and the
    /// later ones stay on time.
    pub fn task(&mut self, at: &mut Instant, period: Duration, is_idle: impl FnOnce() -> bool) {
        match self.resume_at {
            None if (self.now.0..LATEST).contains(&at.0) && !period.is_zero() && is_idle() => {
                at.0 += SUSPENDED
            }
            Some(end) if is_suspended(*at) => {
                let due = Instant(at.0 - SUSPENDED);
                let missed = (end - due).as_micros().next_multiple_of(period.as_micros());
                *at = Instant(u64::try_from(u128::from(due.0) + missed).unwrap_or(u64::MAX));
            }
            _ => {}
        }
    }

    /// Lists the time from which a metric counts an age that heartbeats reset. It moves by the skipped time.
    pub fn start_of_age(&mut self, at: &mut Instant) {
        *at += self.resume_at.map_or(Duration::ZERO, |end| end - self.now);
    }

    /// Lists a connection that idle timers keep in use, so that `connections.max.idle.ms` does not close it.
    pub fn connection(&mut self, connection: ConnectionId) {
        self.connections.extend(self.resume_at.map(|_| connection));
    }

    /// Lists a timer that ends steady state if `has_effect`, such as a preferred leader election. It stays on time.
    pub fn change(&mut self, at: Option<Instant>, has_effect: impl FnOnce() -> bool) {
        if at.is_some() && at < self.next_change && has_effect() {
            self.next_change = at;
        }
    }

    /// Prevents skipping if the component waits for something that only heartbeats or fetches bring about.
    pub fn prevent_if(&mut self, is_busy: bool) {
        self.is_busy |= is_busy;
    }
}

fn is_suspended(at: Instant) -> bool {
    (SUSPENDED..SUSPENDED + LATEST).contains(&at.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a timer after both passes of a skip from 100 to `end`.
    fn skipped(mut at: Instant, end: u64, list: impl Fn(&mut IdleTimers, &mut Instant)) -> Instant {
        list(&mut IdleTimers::suspend(Instant(100)), &mut at);
        list(&mut IdleTimers::resume(Instant(100), Instant(end)), &mut at);
        at
    }

    #[test]
    fn an_idle_timer_moves_by_the_skipped_time() {
        for (at, is_idle, expected) in [(130, true, 1_030), (40, true, 940), (130, false, 130)] {
            assert_eq!(
                skipped(Instant(at), 1_000, |idle, at| idle.timer_if(at, || is_idle)),
                Instant(expected)
            );
        }
        assert_eq!(skipped(Instant::NEVER, 1_000, IdleTimers::timer), Instant::NEVER);
    }

    #[test]
    fn an_idle_task_keeps_its_schedule() {
        let task =
            |idle: &mut IdleTimers, at: &mut Instant| idle.task(at, Duration::from_micros(50), || true);
        for (end, expected) in [(100, 130), (130, 130), (131, 180), (1_000, 1_030)] {
            assert_eq!(skipped(Instant(130), end, task), Instant(expected), "until {end}");
        }
    }
}
