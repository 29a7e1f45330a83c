//! The settle timeout and the time limit of a run, which grow with the timeouts of its clients and brokers.

use broker::time::Duration;
use scenarios::model::{Bound, PhaseEnd, PhaseKind, Scenario};

use super::stream::commits_us;
use super::{Plan, PlannedMember};

/// The default time that a cluster gets to recover at the end of a run, in microseconds. Source: ours.
const SETTLE_WITHIN_US: u64 = 60_000_000;
/// The most that the time limit grows for one kind of long wait: two hours. Source: ours.
const MAX_LONG_WAITS_US: u64 = 7_200_000_000;

impl Plan {
    /// Extends the settle timeout by the longest timeout of the plan, and the time limit by that and other long waits.
    pub(super) fn allow_for_long_waits(&mut self) {
        let timeout_us =
            (self.longest_timeout().as_micros() as u64).saturating_add(commits_us(&self.members));
        self.settle_within_us = self.settle_within_us.saturating_add(timeout_us);
        // The run waits for two polls, again if they return new records, and then for the settle timeout.
        let longest_poll_us = self.slow_members().map(PlannedMember::max_processing_us).max().unwrap_or(0);
        let processing_us = longest_poll_us.saturating_mul(8).min(MAX_LONG_WAITS_US);
        for wait_us in [timeout_us, processing_us, self.longest_discovery_us()] {
            if wait_us <= MAX_LONG_WAITS_US {
                self.time_limit_us = self.time_limit_us.saturating_add(wait_us);
            }
        }
    }

    /// Returns whether a run waits for a timeout of this length. A longer one counts as unlimited.
    pub fn awaits(timeout: Duration) -> bool {
        timeout <= Duration::from_micros(MAX_LONG_WAITS_US)
    }
}

/// Returns the time that the cluster gets to recover at the end of a run, in microseconds. The `liveness`
/// check's `settle_within` takes precedence over the settle phase's own limit.
pub(super) fn settle_within(scenario: &Scenario) -> u64 {
    if let Some(Bound::Duration(bound)) = scenario.checks.bound("liveness", "settle_within") {
        return bound.0;
    }
    let settle = scenario.phases.iter().find(|phase| phase.kind == PhaseKind::Settle);
    match settle.map(|phase| &phase.end) {
        Some(PhaseEnd::Until { within: Some(within), .. }) => within.0,
        Some(PhaseEnd::For { length }) => length.0,
        _ => SETTLE_WITHIN_US,
    }
}
