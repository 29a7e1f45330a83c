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

/// The simulated processing delays of a node, all zero by default. Kafka has no such configs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Delays {
    /// The time from the controller's approval of a controlled shutdown until the logs are closed.
    pub shutdown: Delay,
    /// The time from learning that metadata records are committed until the broker applies them.
    pub metadata: Delay,
    /// How many times per session timeout the controller checks for expired broker sessions. With `None` it
    /// detects expiry immediately.
    pub session_checks: Option<u32>,
}
