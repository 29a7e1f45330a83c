//! A rate over a sliding window.

use crate::time::{Duration, Instant};

/// How a rate is sampled (`quota.window.num`, `quota.window.size.seconds`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    /// The number of samples, including the current one. At least 1.
    pub samples: u32,
    /// The length of each sample in milliseconds. At least 1.
    pub sample_ms: u64,
}

impl Window {
    fn total_ms(self) -> u64 {
        u64::from(self.samples) * self.sample_ms
    }

    /// Returns the largest amount that an idle client can record at once without exceeding `limit` per
    /// second.
    pub fn burst(self, limit: i64) -> i64 {
        let whole_ms = self.total_ms() - self.sample_ms;
        i64::try_from(i128::from(limit) * i128::from(whole_ms) / 1_000).unwrap_or(i64::MAX)
    }
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    start_ms: u64,
    last_ms: u64,
    sum: i64,
}

impl Sample {
    fn new(now_ms: u64) -> Self {
        Sample { start_ms: now_ms, last_ms: now_ms, sum: 0 }
    }
}

/// A per-second rate over the most recent samples. It uses integers, and matches Kafka's floating-point
/// results up to rounding. Sources: `SampledStat`, `Rate`, `QuotaUtils.throttleTime`.
#[derive(Debug, Clone, Default)]
pub struct Rate {
    /// A ring buffer with one more sample than the window, because the oldest may still overlap it.
    samples: Vec<Sample>,
    current: usize,
}

impl Rate {
    /// Records an amount. A negative amount reverts one recorded at the same time.
    pub fn record(&mut self, amount: i64, window: Window, now: Instant) {
        let now_ms = now.as_micros() / 1_000;
        let is_complete = |sample: &Sample| now_ms.saturating_sub(sample.start_ms) >= window.sample_ms;
        if self.samples.get(self.current).is_some_and(is_complete) {
            self.current = (self.current + 1) % (window.samples as usize + 1);
            if let Some(oldest) = self.samples.get_mut(self.current) {
                *oldest = Sample::new(now_ms);
            }
        }
        if self.current >= self.samples.len() {
            self.samples.push(Sample::new(now_ms));
        }
        let sample = &mut self.samples[self.current];
        sample.sum += amount;
        sample.last_ms = now_ms;
    }

    /// Returns how long the client must pause for the rate to fall to `limit` per second, or zero if it is
    /// within the limit.
    pub fn throttle_time(&mut self, limit: i64, window: Window, now: Instant) -> Duration {
        let now_ms = now.as_micros() / 1_000;
        self.purge(window, now_ms);
        let sum: i64 = self.samples.iter().map(|sample| sample.sum).sum();
        // Over a window W the rate is sum / W; after X more of silence it is sum / (W + X).
        let elapsed = i128::from(self.elapsed_ms(window, now_ms));
        let excess = i128::from(sum) * 1_000 - i128::from(limit) * elapsed;
        let limit = i128::from(limit);
        if excess <= 0 || limit <= 0 {
            return Duration::ZERO;
        }
        let rounded = (2 * excess + limit) / (2 * limit);
        Duration::from_millis(u64::try_from(rounded).unwrap_or(u64::MAX).min(i32::MAX as u64))
    }

    /// Returns whether nothing was recorded within the window.
    pub fn is_idle(&self, window: Window, now: Instant) -> bool {
        let now_ms = now.as_micros() / 1_000;
        self.samples.iter().all(|sample| now_ms.saturating_sub(sample.last_ms) >= window.total_ms())
    }

    /// Empties samples that lie before the window as a whole.
    fn purge(&mut self, window: Window, now_ms: u64) {
        for sample in &mut self.samples {
            if now_ms.saturating_sub(sample.last_ms) >= window.total_ms() {
                *sample = Sample::new(now_ms);
            }
        }
    }

    /// Returns the period over which the rate is computed: the time since the oldest sample, but at least the
    /// length of all samples but one, so that the first request after an idle period does not produce a huge
    /// rate.
    fn elapsed_ms(&self, window: Window, now_ms: u64) -> u64 {
        let oldest = self.samples.iter().map(|sample| sample.start_ms).min().unwrap_or(now_ms);
        let elapsed = now_ms.saturating_sub(oldest);
        let missing = u64::from(window.samples - 1).saturating_sub(elapsed / window.sample_ms);
        elapsed + missing * window.sample_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Window = Window { samples: 11, sample_ms: 1_000 };

    fn at(ms: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(ms)
    }

    fn throttled(rate: &mut Rate, limit: i64, ms: u64) -> u64 {
        rate.throttle_time(limit, WINDOW, at(ms)).as_millis() as u64
    }

    #[test]
    fn a_burst_is_spread_over_the_ten_whole_samples() {
        let mut rate = Rate::default();
        rate.record(10_000, WINDOW, at(5_000));
        assert_eq!((WINDOW.burst(1_000), throttled(&mut rate, 1_000, 5_000)), (10_000, 0));
        rate.record(500, WINDOW, at(5_000));
        assert_eq!(throttled(&mut rate, 1_000, 5_000), 500);
        assert_eq!(throttled(&mut rate, 1_000, 5_499), 1);
        assert_eq!(throttled(&mut rate, 1_000, 5_500), 0);
    }

    #[test]
    fn negative_amount_reverts_a_recording() {
        let mut rate = Rate::default();
        rate.record(9_000, WINDOW, at(0));
        rate.record(9_000, WINDOW, at(300));
        assert!(throttled(&mut rate, 1_000, 300) > 0);
        rate.record(-9_000, WINDOW, at(300));
        assert_eq!(throttled(&mut rate, 1_000, 300), 0);
    }

    #[test]
    fn a_steady_client_below_its_limit_is_never_throttled_and_one_above_it_is() {
        for (amount, is_over) in [(95, false), (120, true)] {
            let mut rate = Rate::default();
            let mut total = 0;
            for ms in (0..60_000).step_by(100) {
                rate.record(amount, WINDOW, at(ms));
                total += throttled(&mut rate, 1_000, ms);
            }
            assert_eq!(total > 0, is_over, "{amount} each 100 ms");
        }
    }

    #[test]
    fn old_samples_expire() {
        let mut rate = Rate::default();
        rate.record(1_000_000, WINDOW, at(0));
        assert!(throttled(&mut rate, 1_000, 10_999) > 0 && !rate.is_idle(WINDOW, at(10_999)));
        assert_eq!(throttled(&mut rate, 1_000, 11_000), 0);
        let single_sample = Window { samples: 1, sample_ms: 1_000 };
        rate.record(5, single_sample, at(20_000));
        assert_eq!(rate.throttle_time(1, single_sample, at(20_500)), Duration::from_millis(4_500));
    }
}
