//! Bounds on the clock and timestamp errors of a plan.

use broker::time::Duration;
use scenarios::model::FaultAction;

use super::{Plan, PlannedProducer, PlannedTrigger};

/// Upper bounds on how much clock faults make one clock gain or lose, and two wall clocks differ.
pub struct ClockErrors {
    pub gain: Duration,
    pub loss: Duration,
    pub max_skew: Duration,
}

/// Returns how much a clock can gain and lose through all faults together, and how far two wall clocks can
/// drift apart.
pub fn clock_errors(plan: &Plan) -> ClockErrors {
    let mut gain_us = 0_u64;
    let mut loss_us = 0_u64;
    let mut back_us = 0_u64;
    for fault in &plan.faults {
        let FaultAction::Clock(clock) = &fault.action else { continue };
        let firings = match fault.trigger {
            PlannedTrigger::Every { every_us, count, .. } => {
                count.map_or(plan.time_limit_us / every_us, u64::from)
            }
            PlannedTrigger::When { once: false, .. } => u64::MAX,
            _ => 1,
        };
        let lasts_ms =
            fault.hold_us.unwrap_or(u64::MAX).saturating_mul(firings).min(plan.time_limit_us) / 1_000;
        let us_per_ms = clock.speed().map_or(1_000, |speed| speed.0);
        let jumps_us = clock.jump.unwrap_or_default().0.saturating_mul(firings);
        gain_us = gain_us
            .saturating_add(jumps_us)
            .saturating_add(lasts_ms.saturating_mul(us_per_ms.saturating_sub(1_000)));
        back_us = back_us.saturating_add(clock.back.unwrap_or_default().0.saturating_mul(firings));
        loss_us += lasts_ms * 1_000_u64.saturating_sub(us_per_ms);
    }
    let [gain, loss, back] = [gain_us, loss_us, back_us].map(Duration::from_micros);
    ClockErrors { gain, loss, max_skew: gain + loss + back }
}

/// Returns how far in the past a producer's record timestamps can be at the time of writing.
pub fn max_timestamp_age(producer: &PlannedProducer) -> Duration {
    Duration::from_micros(
        producer.timestamps.as_ref().map_or(0, |shift| shift.behind.0.saturating_add(shift.jitter.0)),
    )
}
