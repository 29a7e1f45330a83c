//! The clock of each host at each time, computed from the clock faults of the plan and their firings.
//!
//! Timers and coordinators read the monotonic clock. Logs read the wall clock, which a fault can also set back.

use std::ops::RangeInclusive;

use broker::TRANSACTION_STATE_TOPIC;
use broker::time::{Duration, Instant};
use plan::HostId;
use scenarios::model::{ClockFault, FaultAction, Milli};

use super::{LogModel, Model};
use crate::Firing;

/// What faults have done to one clock until an instant.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ClockError {
    at: Instant,
    gain: Duration,
    loss: Duration,
    /// How far the wall clock is behind the monotonic one.
    back: Duration,
    /// The speed from then on, if a fault has changed it.
    speed: Option<Milli>,
}

impl ClockError {
    fn advanced_to(self, at: Instant) -> ClockError {
        let speed = self.speed.unwrap_or(Milli::ONE).0;
        let usual = Milli::ONE.0;
        let drift =
            |rate: u64| Duration::from_micros((at.0 - self.at.0).saturating_mul(rate).div_ceil(usual));
        let gain = drift(speed.saturating_sub(usual));
        let loss = drift(usual.saturating_sub(speed));
        ClockError { at, gain: self.gain + gain, loss: self.loss + loss, ..self }
    }

    fn wall_clock_ms(self) -> i64 {
        (self.at + self.gain).as_unix_ms() - (self.loss + self.back).as_millis() as i64
    }
}

impl Model {
    pub(super) fn change_clocks(&mut self, firing: &Firing, fault: &ClockFault) {
        for &host in &firing.targets {
            let before = self.clock_at(host, self.now);
            let speed = self.firings.of(host).rev().find_map(|firing| match firing.action() {
                Some(FaultAction::Clock(clock)) if firing.healed_at.is_none() => clock.speed(),
                _ => None,
            });
            let mut after = ClockError { speed, ..before };
            if firing.healed_at.is_none() {
                after.gain += Duration::from_micros(fault.jump.unwrap_or_default().0);
                after.back += Duration::from_micros(fault.back.unwrap_or_default().0);
            }
            self.clocks.entry(host).or_default().extend([before, after]);
        }
    }

    fn clock_at(&self, host: HostId, at: Instant) -> ClockError {
        let last = self.clocks.get(&host).and_then(|changes| changes.iter().rfind(|change| change.at <= at));
        last.copied().unwrap_or_default().advanced_to(at)
    }

    /// Returns a clock at an instant, before and after each change from then on, and now.
    fn clock_since(&self, host: HostId, since: Instant) -> impl Iterator<Item = ClockError> {
        let changes = self.clocks.get(&host).into_iter().flatten().filter(move |change| change.at >= since);
        changes.copied().chain([since, self.now].map(|at| self.clock_at(host, at)))
    }

    /// Returns the time that the clock of a host has gained since an instant, and the time that it has lost.
    pub fn clock_drift(&self, host: HostId, since: Instant) -> (Duration, Duration) {
        let now = self.clock_at(host, self.now);
        self.clock_since(host, since).fold(Default::default(), |(gain, loss), then| {
            (gain.max(now.gain.saturating_sub(then.gain)), loss.max(now.loss.saturating_sub(then.loss)))
        })
    }

    /// Returns the most time that can have passed since an instant by the clock of this host.
    pub fn elapsed_on(&self, host: HostId, since: Instant) -> Duration {
        self.now - since + self.clock_drift(host, since).0
    }

    /// Returns how far faults have put the clock of this host ahead.
    pub fn clock_gain_of(&self, host: HostId) -> Duration {
        self.clock_at(host, self.now).gain
    }

    /// Returns the most time that the clock of a node or ZooKeeper server has lost so far.
    pub fn nodes_clock_loss(&self) -> Duration {
        let servers = self.clocks.keys().filter(|host| self.is_server(**host));
        servers.map(|host| self.clock_at(*host, self.now).loss).max().unwrap_or_default()
    }

    /// Returns the time on the wall clock of a host, in milliseconds since 1970. Rounding can add 1.
    pub fn wall_clock_ms(&self, host: HostId) -> i64 {
        self.clock_at(host, self.now).wall_clock_ms()
    }

    /// Returns the times that the wall clock of a host has shown since an instant, like [`Model::wall_clock_ms`].
    pub fn wall_clock_since(&self, host: HostId, since: Instant) -> RangeInclusive<i64> {
        let readings = || self.clock_since(host, since).map(ClockError::wall_clock_ms);
        readings().fold(i64::MAX, i64::min)..=readings().fold(0, i64::max)
    }

    /// Returns the highest time that the wall clock of a host has shown. What had expired then stays expired.
    pub fn max_wall_clock_ms(&self, host: HostId) -> i64 {
        if self.clocks.is_empty() {
            self.now.as_unix_ms()
        } else {
            *self.wall_clock_since(host, Instant::ZERO).end()
        }
    }

    /// Returns the brokers that have acted as the leader of a log since an instant.
    pub fn leaders_since(&self, log: &LogModel, since: Instant) -> impl Iterator<Item = HostId> {
        let leaders = log.leaders.values().filter_map(|node| self.host_of(*node));
        leaders.filter(move |host| {
            log.replica(*host).is_none_or(|replica| replica.resigned_at.is_none_or(|at| at >= since))
        })
    }

    /// Returns by how much the coordinators of a group or transactional id can be wrong about a period that began
    /// after an instant. One of them may have read its start, and another its end. `topic` is their internal topic.
    pub fn coordinator_clock_error(&self, topic: &str, id: &str, since: Instant) -> Duration {
        if self.clocks.is_empty() {
            return Duration::ZERO;
        }
        let hosts = self
            .coordinator_log(topic, id)
            .into_iter()
            .flat_map(|log| self.leaders_since(self.log(log), since));
        let clocks = hosts.flat_map(|host| self.clock_since(host, since));
        let ahead_us: Vec<_> =
            clocks.map(|clock| clock.gain.as_micros() as i64 - clock.loss.as_micros() as i64).collect();
        let extremes = ahead_us.iter().min().zip(ahead_us.iter().max());
        Duration::from_micros(extremes.map_or(0, |(least, most)| most.abs_diff(*least)))
    }

    /// Returns the most time that can have passed since an instant for the transaction coordinator of a client.
    pub fn elapsed_for_transactions(&self, client: HostId, since: Instant) -> Duration {
        let producer = self.config.producers.iter().find(|producer| producer.host == client);
        let id = producer.and_then(|producer| producer.transactional_id.as_deref()).unwrap_or_default();
        self.now - since + self.coordinator_clock_error(TRANSACTION_STATE_TOPIC, id, since)
    }
}
