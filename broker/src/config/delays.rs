//! Simulated processing delays of a node that no Kafka config controls.

use rand::Rng;

use crate::time::Duration;

/// A random delay between a minimum and a maximum in microseconds, sampled on each use.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Delay(pub u64, pub u64);

impl Delay {
    /// A delay of zero.
    pub const NONE: Delay = Delay(0, 0);

    /// Samples the delay uniformly from its range.
    pub fn sample(self, rng: &mut impl Rng) -> Duration {
        Duration::from_micros(rng.gen_range(self.0..=self.1))
    }
}

/// A measured distribution of delays: its minimum, its nine deciles and its maximum, in milliseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MeasuredDelay(pub [u16; 11]);

impl MeasuredDelay {
    /// A delay of zero.
    pub const NONE: MeasuredDelay = MeasuredDelay([0; 11]);

    /// Returns the delay for a uniformly distributed number. It interpolates between two deciles.
    pub fn sample(self, random: u64) -> Duration {
        let decile = (random % 10) as usize;
        let thousandths = random / 10 % 1_000;
        let low = u64::from(self.0[decile]);
        let high = u64::from(self.0[decile + 1]);
        Duration::from_micros(low * 1_000 + (high - low) * thousandths)
    }
}

/// The simulated processing delays of a node, all zero by default. Kafka has no such configs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Delays {
    /// The time from the controller's approval of a controlled shutdown until the logs are closed.
    pub shutdown: Delay,
    /// The time from learning that metadata records are committed until the broker applies them.
    pub metadata: Delay,
    /// The time for which Produce requests wait when the broker becomes a leader or a follower. With regular timing they
    /// do not wait.
    pub role_change: MeasuredDelay,
    /// How many times per session timeout the controller checks for expired broker sessions. With `None` it
    /// detects expiry immediately.
    pub session_checks: Option<u32>,
}
