//! A machine's clock as a function of simulated time.

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use scenarios::model::Milli;

use super::control::EffectId;
use super::spec::ClockSpec;

const MILLION: i128 = 1_000_000;

/// A clock that reads `offset + world * (1 + drift)`, never below 0.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NodeClock {
    offset_us: i64,
    drift_ppm: i32,
}

impl NodeClock {
    pub(crate) fn new(spec: ClockSpec) -> NodeClock {
        NodeClock { offset_us: spec.offset_us, drift_ppm: spec.drift_ppm.max(1 - MILLION as i32) }
    }

    /// Returns the clock's reading at a simulated time.
    pub(crate) fn read(&self, world: u64) -> Instant {
        if self.drift_ppm == 0 {
            return Instant(world.saturating_add_signed(self.offset_us));
        }
        let gained = (i128::from(world) * i128::from(self.drift_ppm)).div_euclid(MILLION);
        let reading = i128::from(world) + gained + i128::from(self.offset_us);
        Instant(u64::try_from(reading.max(0)).unwrap_or(u64::MAX))
    }

    /// Returns the first simulated time at which this clock reads at least `deadline`.
    pub(crate) fn to_world_time(self, deadline: Instant) -> u64 {
        if deadline == Instant::ZERO {
            return 0;
        }
        if self.drift_ppm == 0 {
            return match deadline.0.checked_add_signed(self.offset_us.saturating_neg()) {
                Some(world) => world,
                None if self.offset_us > 0 => 0,
                None => u64::MAX,
            };
        }
        let target = (i128::from(deadline.0) - i128::from(self.offset_us)).max(0) * MILLION;
        let rate = MILLION + i128::from(self.drift_ppm);
        u64::try_from((target + rate - 1).div_euclid(rate)).unwrap_or(u64::MAX)
    }
}

/// A [`NodeClock`] that faults set forward, speed up, slow down and stop.
#[derive(Debug, Clone)]
pub(crate) struct SkewedClock {
    undisturbed: NodeClock,
    /// The periods of constant speed, oldest first.
    periods: Vec<Period>,
    /// The speeds set by active faults; the newest applies.
    speeds: VecMap<EffectId, Milli>,
    /// How far faults have set the wall clock back. The monotonic reading and timers are not affected.
    pub(crate) wall_clock_lag: Duration,
}

#[derive(Debug, Clone, Copy)]
struct Period {
    /// The undisturbed clock's reading at the start of the period; `reading` is the skewed clock's.
    undisturbed: u64,
    reading: u64,
    speed: Milli,
}

impl SkewedClock {
    pub(crate) fn new(spec: ClockSpec) -> SkewedClock {
        SkewedClock {
            undisturbed: NodeClock::new(spec),
            periods: Vec::new(),
            speeds: VecMap::new(),
            wall_clock_lag: Duration::ZERO,
        }
    }

    /// Returns the current reading.
    pub(crate) fn read(&self, now: u64) -> Instant {
        let undisturbed = self.undisturbed.read(now);
        self.periods.last().map_or(undisturbed, |last| {
            Instant(last.reading.saturating_add(
                (undisturbed.0 - last.undisturbed).saturating_mul(last.speed.0) / Milli::ONE.0,
            ))
        })
    }

    /// Returns the first simulated time at which the clock reads at least this; `None` if it is frozen before
    /// that.
    pub(crate) fn to_world_time(&self, reading: Instant) -> Option<u64> {
        let (before, after) =
            self.periods.split_at(self.periods.partition_point(|period| period.reading < reading.0));
        let reached = match before.last() {
            None => Some(reading.0),
            Some(Period { speed: Milli(0), .. }) => None,
            Some(last) => Some(last.undisturbed.saturating_add(
                (reading.0 - last.reading).saturating_mul(Milli::ONE.0).div_ceil(last.speed.0),
            )),
        };
        let undisturbed = reached.into_iter().chain(after.first().map(|next| next.undisturbed)).min()?;
        Some(self.undisturbed.to_world_time(Instant(undisturbed)))
    }

    /// Applies a clock fault: a forward jump and, optionally, a new speed.
    pub(crate) fn skew(&mut self, id: EffectId, now: u64, jump_us: u64, speed: Option<Milli>) {
        self.speeds.extend(speed.map(|speed| (id, speed)));
        let speed = self.speeds.last_key_value().map_or(Milli::ONE, |(_, speed)| *speed);
        self.periods.push(Period {
            undisturbed: self.undisturbed.read(now).0,
            reading: self.read(now).0.saturating_add(jump_us),
            speed,
        });
    }

    /// Returns whether a fault changes the clock's speed.
    pub(crate) fn has_fault(&self) -> bool {
        !self.speeds.is_empty()
    }

    /// Removes the speed set by this fault. Returns `false` if the fault does not apply to this clock.
    pub(crate) fn heal_fault(&mut self, id: EffectId, now: u64) -> bool {
        let is_own = self.speeds.remove(&id).is_some();
        if is_own {
            self.skew(id, now, 0, None);
        }
        is_own
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deadline_maps_to_the_first_world_time_that_reaches_it() {
        for offset_us in [-700_000, 0, 3, 5_000_000] {
            for drift_ppm in [-999_999, -500_000, -37, 0, 1, 250, 2_000_000] {
                let clock = NodeClock::new(ClockSpec { offset_us, drift_ppm });
                for deadline in [0, 1, 2, 999, 700_001, 12_345_678] {
                    let world = clock.to_world_time(Instant(deadline));
                    assert!(clock.read(world).0 >= deadline, "early: {clock:?} {deadline}");
                    assert!(world == 0 || clock.read(world - 1).0 < deadline, "late: {clock:?} {deadline}");
                }
            }
        }
    }

    #[test]
    fn a_clock_keeps_what_it_has_gained_and_lost() {
        let mut clock = SkewedClock::new(ClockSpec::default());
        clock.skew(EffectId(1), 10, 100, Some(Milli(2_000)));
        clock.skew(EffectId(2), 20, 0, Some(Milli(0)));
        assert_eq!((clock.read(25), clock.to_world_time(Instant(131))), (Instant(130), None));
        assert!(
            clock.heal_fault(EffectId(2), 30)
                && clock.heal_fault(EffectId(1), 40)
                && !clock.heal_fault(EffectId(1), 40)
        );
        assert_eq!(clock.read(50), Instant(160));
        assert_eq!(
            [5, 60, 130, 131, 160].map(|reading| clock.to_world_time(Instant(reading))),
            [5, 10, 20, 31, 50].map(Some)
        );
    }

    #[test]
    fn offset_and_drift_change_the_reading() {
        let clock = NodeClock::new(ClockSpec { offset_us: 10, drift_ppm: 100 });
        assert_eq!(clock.read(2_000_000), Instant(2_000_210));
        assert_eq!(NodeClock::new(ClockSpec { offset_us: -10, drift_ppm: 0 }).read(3), Instant(0));
    }
}
