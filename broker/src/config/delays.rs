//! What takes a node time although no config says so.

use rand::Rng;

use crate::time::Duration;

/// A time that is drawn anew whenever it is needed: from the first to the second, in microseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Delay(pub u64, pub u64);

impl Delay {
    /// No time at all.
    pub const NONE: Delay = Delay(0, 0);

    /// One of its times, each equally likely.
    pub fn draw(self, rng: &mut impl Rng) -> Duration {
        Duration::from_micros(rng.gen_range(self.0..=self.1))
    }
}

/// How long a node takes for its own work; by default no time. Source: ours.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Delays {
    /// From the controller's permission to shut down until the logs are closed.
    pub shutdown: Delay,
    /// From hearing that metadata are committed until the broker acts upon them.
    pub metadata: Delay,
    /// So often in the length of one session a controller looks for those that have expired; `None`: it notices at once.
    pub session_checks: Option<u32>,
}
