//! Skips steady state: the time in which hosts only exchange heartbeats and empty fetches.
//!
//! When nothing is in flight, the hosts suspend their [idle timers](broker::IdleTimers). The earliest remaining deadline
//! or event is the next real work, and the idle timers are resumed so that they fire after it. No clock is
//! changed: the scheduler simply finds nothing to do until then.
//!
//! Under steady load, there is no such time. The producers are then made to hold their records, and to send those of
//! an interval together. That leaves a quiet cluster between two batches.
//!
//! Differs from Kafka: the metadata log lacks the no-op records of skipped quiet periods. Its offsets are
//! lower, and it has fewer snapshots and segments.

use broker::IdleTimers;
use broker::collections::{VecMap, sort};
use broker::ids::{NodeId, TopicPartition};
use broker::time::{Duration, Instant};
use plan::Batching;
use plan::trace::{EventData, HostState, WorldEvent};

use super::Observer;
use super::core::Core;
use super::host_slot::HostSlot;

/// The shortest time that is worth skipping, in microseconds.
const MIN_SKIP_US: u64 = 40_000;
/// The shortest skipped time that is reported to the observer, in microseconds.
const MIN_REPORT_US: u64 = 1_000_000;
/// The first and the longest wait after an attempt that failed, in microseconds. The wait doubles, and then
/// starts again: a constant wait could meet the same phase of a periodic task every time.
const BACKOFF_US: (u64, u64) = (1_000, 256_000);
/// The time between two attempts to batch records, and the shortest period that is worth it.
const BATCHING_INTERVAL: Duration = Duration::from_secs(1);

/// The leader of each partition of the scenario's topics.
pub type Leaders = VecMap<TopicPartition, NodeId>;

/// The period in which the observer of a run allows skipping.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SkipWindow {
    /// The time of the last event that was not routine.
    pub quiet_since: Instant,
    /// The time of the next fault or change of phase.
    pub end: Instant,
    /// How records may be batched in this period, if at all.
    pub batching: Option<Batching>,
}

impl SkipWindow {
    /// How long before its end skipping stops, so that a fault can meet heartbeats and records in flight.
    const LEAD_TIME: Duration = Duration::from_secs(2);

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
    /// The window in which the producers were last made to hold their records, and the time at which they send them.
    held: Option<(SkipWindow, Instant)>,
    /// The earliest time of the next attempt to batch records.
    pub(crate) next_batching: Instant,
    /// The time from which the batched records are committed.
    pub(super) detailed_at: Instant,
}

/// A host, and the time of one of its timers by its own clock.
type HostTimer = (usize, Instant);

/// What the hosts report while their idle timers are suspended.
struct Survey {
    /// The earliest remaining deadline, in microseconds of simulated time.
    next_work: u64,
    /// The suspended timers, if they were asked for.
    timers: Vec<HostTimer>,
    /// The time of the next timer that ends steady state, if it was asked for.
    next_change: Instant,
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
        // This is called after every step. A message is nearly always in flight, so test that before visiting the hosts.
        if limit < now + MIN_SKIP_US || self.hosts.iter().any(HostSlot::is_ready) {
            return;
        }
        if !self.is_fault_free() || !self.net.is_quiet(&self.hosts) {
            return self.skipper.back_off(now);
        }
        let Survey { next_work, timers, is_busy, .. } = self.suspend_idle_timers(window, false);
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

    /// Makes the producers hold their records for the next interval, if the load is steady. While they do, it must be called
    /// after every step, to let them send at once if anything happens.
    pub(crate) fn batch_records(&mut self, observer: &mut dyn Observer) {
        let now = Instant(self.now);
        let window = observer.skip_window();
        if let Some((held_in, until)) = self.skipper.held.take() {
            if now < until && window == Some(held_in) {
                self.skipper.held = Some((held_in, until));
                return;
            } else if now < until {
                self.hold_records(now, held_in, &Leaders::new());
            }
        }
        self.skipper.next_batching = now + BATCHING_INTERVAL;
        let Some(window @ SkipWindow { batching: Some(batching), .. }) = window else { return };
        let Some(leaders) = observer.steady_leaders() else { return };
        let Survey { timers, next_change, is_busy, .. } = self.suspend_idle_timers(window, true);
        self.resume_idle_timers(self.now);
        if is_busy || !self.is_fault_free() {
            return;
        }
        self.skipper.compare(window.quiet_since, timers);
        let last = SkipWindow { end: window.end.min(next_change), ..window }
            .until()
            .saturating_sub(batching.recovery_time);
        let until = last.min(now + batching.interval);
        if self.skipper.is_confirmed(window.quiet_since)
            && now >= window.quiet_since + batching.commit_time
            && until >= now + BATCHING_INTERVAL
            && self.hold_records(until, window, &leaders)
        {
            self.skipper.held = Some((window, until));
            self.skipper.next_batching = now;
        }
    }

    /// Makes the producers hold their records until this time. Returns whether any does.
    fn hold_records(&mut self, until: Instant, window: SkipWindow, leaders: &Leaders) -> bool {
        let mut is_held = false;
        for (slot, host) in self.hosts.iter_mut().zip(0..) {
            let period = slot.clock.read(self.now)..slot.clock.read(until.0);
            if slot.machine.as_mut().is_some_and(|machine| machine.hold_records(period, leaders)) {
                slot.update_deadline(host, self.now, &mut self.event_queue);
                is_held = true;
            }
        }
        if is_held && let Some(batching) = window.batching {
            self.skipper.detailed_at = until + batching.commit_time;
            let event = WorldEvent::RecordsBatched { until, detailed_at: self.skipper.detailed_at };
            self.events.push((None, EventData::World(event)));
        }
        is_held
    }

    /// Returns whether no fault affects heartbeats or records, apart from a crash.
    fn is_fault_free(&self) -> bool {
        let is_healthy = |host: &HostSlot| {
            host.state != HostState::Paused && !host.clock.has_fault() && !host.disk.has_fault()
        };
        !self.net.has_fault() && self.hosts.iter().all(is_healthy)
    }

    fn suspend_idle_timers(&mut self, window: SkipWindow, lists_changes: bool) -> Survey {
        let lists_timers = !self.skipper.is_confirmed(window.quiet_since);
        let mut survey =
            Survey { next_work: u64::MAX, timers: Vec::new(), next_change: Instant::NEVER, is_busy: false };
        for (host, HostSlot { machine, clock, .. }) in self.hosts.iter_mut().enumerate() {
            let Some(machine) = machine else { continue };
            let mut idle = IdleTimers::suspend(clock.read(self.now));
            idle.suspended = lists_timers.then(Vec::new);
            idle.next_change = lists_changes.then_some(Instant::NEVER);
            machine.idle_timers(&mut idle);
            let change =
                idle.next_change.filter(|at| *at < Instant::NEVER).and_then(|at| clock.to_world_time(at));
            survey.next_change = survey.next_change.min(change.map_or(Instant::NEVER, Instant));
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
                for id in &idle.connections {
                    self.net.keep_in_use(host, *id, end - self.now);
                }
            }
        }
    }
}
