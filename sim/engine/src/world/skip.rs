//! Skips steady state: the time in which hosts only exchange heartbeats and empty fetches.
//!
//! When nothing is in flight, the hosts suspend their [idle timers](broker::idle). The earliest remaining deadline
//! or event is the next real work, and the idle timers are resumed so that they fire after it. No clock is
//! changed: the scheduler simply finds nothing to do until then.
//!
//! Differs from Kafka (affects results): the metadata log lacks the no-op records of skipped quiet periods.
//! Its offsets are lower, and it has fewer snapshots and segments.

use broker::collections::sort;
use broker::idle::IdleTimers;
use broker::time::Instant;
use plan::trace::HostState;

use super::core::Core;
use super::host_slot::HostSlot;

/// The shortest time that is worth skipping, in microseconds.
const MIN_SKIP_US: u64 = 40_000;
/// The shortest skipped time that is reported to the observer, in microseconds.
const MIN_REPORT_US: u64 = 1_000_000;
/// The first and the longest wait after an attempt that failed, in microseconds. The wait doubles, and then
/// starts again: a constant wait could meet the same phase of a periodic task every time.
const BACKOFF_US: (u64, u64) = (1_000, 256_000);

/// The period in which the observer of a run allows skipping.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SkipWindow {
    /// The time of the last event that was not routine.
    pub quiet_since: Instant,
    /// The time up to which steady state may be skipped.
    pub until: Instant,
}

/// The state of skipping in one run.
#[derive(Debug, Default)]
pub(crate) struct Skipper {
    /// The total skipped time, in microseconds.
    pub(crate) skipped_us: u64,
    /// The part of it that the observer has not been told of.
    unreported_us: u64,
    /// The earliest time of the next attempt, in microseconds.
    pub(crate) next_attempt: u64,
    backoff_us: u64,
    /// The [`SkipWindow::quiet_since`] of the last attempt.
    quiet_since: Option<Instant>,
    /// The idle timers of the first attempt in this quiet period that are still set. Nothing is skipped until each
    /// has fired or been renewed: a timeout that is not renewed, such as the session of a dead member, must expire.
    unchanged: Vec<HostTimer>,
}

/// A host, and the time of one of its timers by its own clock.
type HostTimer = (usize, Instant);

/// What the hosts report while their idle timers are suspended.
struct Survey {
    /// The earliest remaining deadline, in microseconds of simulated time.
    next_work: u64,
    /// The suspended timers, if they were asked for.
    timers: Vec<HostTimer>,
    is_busy: bool,
}

impl Skipper {
    /// Returns the skipped time to report, if a skip has ended at `now` and there is enough of it.
    pub(crate) fn take_report(&mut self, now: u64) -> Option<u64> {
        (self.unreported_us >= MIN_REPORT_US && now >= self.next_attempt)
            .then(|| std::mem::take(&mut self.unreported_us))
    }

    /// Returns whether every idle timer has fired or been renewed in this quiet period.
    fn is_confirmed(&self, quiet_since: Instant) -> bool {
        self.quiet_since == Some(quiet_since) && self.unchanged.is_empty()
    }

    /// Updates [`Skipper::unchanged`] from the idle timers that are set now.
    fn compare(&mut self, quiet_since: Instant, mut timers: Vec<HostTimer>) {
        if self.quiet_since.replace(quiet_since) != Some(quiet_since) {
            self.unchanged = timers;
        } else {
            sort(&mut timers);
            self.unchanged.retain(|timer| timers.binary_search(timer).is_ok());
        }
    }
}

impl Core {
    /// Skips steady state up to the next real work, if there is enough of it.
    pub(crate) fn skip_steady_state(&mut self, window: SkipWindow) {
        if self.hosts.iter().any(HostSlot::is_ready) {
            return;
        }
        let (now, limit) =
            (self.now, self.event_queue.next_except_deadlines().unwrap_or(u64::MAX).min(window.until.0));
        if limit < now + MIN_SKIP_US {
            return;
        }
        let Survey { next_work, timers, is_busy } =
            self.suspend_idle_timers(!self.skipper.is_confirmed(window.quiet_since));
        let end = next_work.min(limit);
        let is_steady = !is_busy && self.net.is_quiet() && self.hosts.iter().all(is_fault_free);
        let skipper = &mut self.skipper;
        if is_steady {
            skipper.compare(window.quiet_since, timers);
        }
        if is_steady && skipper.is_confirmed(window.quiet_since) && end >= now + MIN_SKIP_US {
            (skipper.next_attempt, skipper.backoff_us) = (end, 0);
            skipper.skipped_us += end - now;
            skipper.unreported_us += end - now;
            self.resume_idle_timers(end);
        } else {
            let is_growing = (BACKOFF_US.0..BACKOFF_US.1).contains(&skipper.backoff_us);
            skipper.backoff_us = if is_growing { skipper.backoff_us * 2 } else { BACKOFF_US.0 };
            skipper.next_attempt = now + skipper.backoff_us;
            self.resume_idle_timers(now);
        }
    }

    fn suspend_idle_timers(&mut self, lists_timers: bool) -> Survey {
        let mut survey = Survey { next_work: u64::MAX, timers: Vec::new(), is_busy: false };
        for (host, HostSlot { machine, clock, .. }) in self.hosts.iter_mut().enumerate() {
            let Some(machine) = machine else { continue };
            let mut idle = IdleTimers::suspend(clock.read(self.now));
            idle.suspended = lists_timers.then(Vec::new);
            machine.idle_timers(&mut idle);
            let work = machine.next_deadline().and_then(|at| clock.to_world_time(at));
            survey.next_work = survey.next_work.min(work.unwrap_or(u64::MAX));
            survey.timers.extend(idle.suspended.iter().flatten().map(|at| (host, *at)));
            survey.is_busy |= idle.is_busy;
        }
        survey
    }

    /// Resumes the idle timers as if no time passed until `end`.
    fn resume_idle_timers(&mut self, end: u64) {
        let is_skip = end > self.now;
        if is_skip {
            self.event_queue.remove_deadlines();
        }
        for (slot, host) in self.hosts.iter_mut().zip(0..) {
            let Some(machine) = &mut slot.machine else { continue };
            let mut idle = IdleTimers::resume(slot.clock.read(self.now), slot.clock.read(end));
            machine.idle_timers(&mut idle);
            if is_skip {
                slot.disk.start_packing();
                slot.timer = Default::default();
                slot.update_deadline(host, self.now, &mut self.event_queue);
                idle.connections.iter().for_each(|id| self.net.keep_in_use(host, *id, end - self.now));
            }
        }
    }
}

/// Returns whether no fault affects a host's heartbeats, apart from a crash.
fn is_fault_free(host: &HostSlot) -> bool {
    host.state != HostState::Paused && !host.clock.has_fault() && !host.disk.has_fault()
}
