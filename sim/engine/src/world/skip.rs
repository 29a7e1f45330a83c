//! Skips steady state: the time in which hosts only exchange heartbeats and empty fetches.
//!
//! When nothing is in flight, the hosts suspend their [idle timers](broker::IdleTimers). The earliest remaining deadline
//! or event is the next real work, and the idle timers are resumed so that they fire after it. No clock is
//! changed: the scheduler simply finds nothing to do until then.
//!
//! Under steady load, there is such a time only between two [batches](super::calm).
//!
//! Differs from Kafka: the metadata log lacks the no-op records of skipped quiet periods. Its offsets are
//! lower, and it has fewer snapshots and segments.

use broker::IdleTimers;
use broker::collections::sort;
use broker::time::{Duration, Instant};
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
    /// The time of the next fault or change of phase.
    pub end: Instant,
    /// Whether the period is long enough to skip time in. A short one only has its [calm](super::calm) work left out.
    pub is_long: bool,
    /// Whether any fault can still be injected. Otherwise only heals and changes of phase follow.
    pub has_faults_ahead: bool,
    /// The longest wait of a fetch that has nothing to return.
    pub longest_fetch_wait: Duration,
    /// How often a load has ceased to be calm in this period.
    pub disturbances: u64,
}

impl SkipWindow {
    /// How long before its end skipping stops, so that a fault can meet heartbeats and records in flight.
    pub(super) const LEAD_TIME: Duration = Duration::from_secs(2);

    /// Returns the time up to which steady state may be skipped.
    pub fn until(&self) -> Instant {
        self.end.saturating_sub(Self::LEAD_TIME)
    }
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
        if self.unreported_us < MIN_REPORT_US || now < self.next_attempt {
            return None;
        }
        Some(std::mem::take(&mut self.unreported_us))
    }

    fn count_skip(&mut self, now: u64, end: u64) {
        self.next_attempt = end;
        self.backoff_us = 0;
        self.skipped_us += end - now;
        self.unreported_us += end - now;
    }

    /// Postpones the next attempt after one that failed.
    fn back_off(&mut self, now: u64) {
        let is_growing = (BACKOFF_US.0..BACKOFF_US.1).contains(&self.backoff_us);
        self.backoff_us = if is_growing { self.backoff_us * 2 } else { BACKOFF_US.0 };
        self.next_attempt = now + self.backoff_us;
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
        let now = self.now;
        let limit = self.event_queue.next_except_deadlines().unwrap_or(u64::MAX).min(window.until().0);
        // This is called whenever no host is ready. A message is nearly always in flight, so test that before visiting them.
        if limit < now + MIN_SKIP_US {
            return;
        }
        if !self.is_fault_free() || !self.net.is_quiet(&self.hosts) {
            return self.skipper.back_off(now);
        }
        let Survey { next_work, timers, is_busy } = self.suspend_idle_timers(window);
        let end = next_work.min(limit);
        if !is_busy {
            self.skipper.compare(window.quiet_since, timers);
        }
        if !is_busy && self.skipper.is_confirmed(window.quiet_since) && end >= now + MIN_SKIP_US {
            self.skipper.count_skip(now, end);
            self.resume_idle_timers(end);
        } else {
            self.skipper.back_off(now);
            if end < now + MIN_SKIP_US {
                // Another attempt before this work would find it again, and each attempt visits every host.
                self.skipper.next_attempt = self.skipper.next_attempt.max(end);
            }
            self.resume_idle_timers(now);
        }
    }

    /// Returns whether no fault affects heartbeats or records, apart from a crash.
    pub(super) fn is_fault_free(&self) -> bool {
        let is_healthy = |host: &HostSlot| {
            host.state != HostState::Paused && !host.clock.has_fault() && !host.disk.has_fault()
        };
        !self.net.has_fault() && self.hosts.iter().all(is_healthy)
    }

    fn suspend_idle_timers(&mut self, window: SkipWindow) -> Survey {
        let lists_timers = !self.skipper.is_confirmed(window.quiet_since);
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
                slot.update_deadline(self.now, &mut self.event_queue);
                for id in &idle.connections {
                    self.net.keep_in_use(host, *id, end - self.now);
                }
            }
        }
    }
}
