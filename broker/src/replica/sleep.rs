//! Fetches that sleep in a simulation.
//!
//! A fetch that finds nothing returns after `max_wait_ms`, and its sender repeats it unchanged. A simulation may let one
//! request stand for several such periods. It wakes when one of its partitions changes, when another request is queued
//! behind it, or when its sender has something else to ask ([`Effect::AwaitFetch`](crate::io::Effect::AwaitFetch)). It then
//! returns at the end of the current period, as the last of the repeated requests would.
//!
//! Source: this project's design.

use crate::collections::VecSet;
use crate::io::ConnectionId;
use crate::time::{Duration, Instant};

/// Decides which fetches sleep.
#[derive(Debug, Default)]
pub(super) struct SleepRules {
    /// The longest wait of a sleeping fetch; zero if none sleeps.
    pub longest: Duration,
    /// The connections whose next fetch must return on time.
    pub awaited: VecSet<ConnectionId>,
}

impl SleepRules {
    /// Returns for how long a fetch with this `max_wait` may sleep, if that is for more than one period.
    pub fn length(&self, max_wait: Duration) -> Option<Duration> {
        let periods = self.longest.as_micros().checked_div(max_wait.as_micros())?;
        (periods > 1).then(|| max_wait * periods as u32)
    }
}

/// Returns the end of the period that contains `now`, for a fetch whose last period ends at `deadline`.
pub(super) fn end_of_period(deadline: Instant, period: Duration, now: Instant) -> Instant {
    let left = deadline.saturating_since(now).as_micros().saturating_sub(1);
    deadline.saturating_sub(period * (left / period.as_micros()) as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fetch_sleeps_for_whole_periods() {
        let rules = SleepRules { longest: Duration::from_millis(4_500), ..SleepRules::default() };
        for (max_wait, expected) in [(500, Some(4_500)), (1_000, Some(4_000)), (3_000, None), (0, None)] {
            assert_eq!(rules.length(Duration::from_millis(max_wait)), expected.map(Duration::from_millis));
        }
    }

    #[test]
    fn a_woken_fetch_keeps_its_phase() {
        for (now, expected) in [(100, 600), (599, 600), (600, 1_100), (4_599, 4_600), (4_600, 4_600)] {
            let end = end_of_period(Instant(4_600), Duration::from_micros(500), Instant(now));
            assert_eq!(end, Instant(expected), "at {now}");
        }
    }
}
