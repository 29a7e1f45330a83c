//! Chooses the times of scrapes and evaluations, and writes a series as Prometheus would have stored it.
//!
//! Differs from Kafka: alert rules are evaluated as by a Prometheus that scrapes all targets at the same
//! instant, and that has no samples from before the run. A real one spreads its scrapes over the interval.

use std::fmt::Write;

use simulator::metrics::Series;

/// The number of scrape phases that are tried.
pub const PHASES: u64 = 5;
/// One second, in microseconds.
pub const SECOND: u64 = 1_000_000;

/// The times of one scrape phase, in whole seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Schedule {
    /// The simulated time of the first evaluation. It is promtool's time 0, from which `length_s` and `offset_s` count.
    pub origin_s: u64,
    /// The end of the run.
    pub length_s: u64,
    /// The time of the first regular scrape. Another at time 0 keeps `absent()` from firing at the first evaluation.
    pub offset_s: u64,
    /// The time between two scrapes.
    pub scrape_s: u64,
    /// The time between two evaluations.
    pub evaluation_s: u64,
}

impl Schedule {
    /// Returns the schedule of a phase, for a run that is observed in these seconds. The phases spread the scrapes, the
    /// evaluations and the time between the two over their intervals.
    pub fn new(phase: u64, [start_s, end_s]: [u64; 2], scrape_s: u64, evaluation_s: u64) -> Schedule {
        let delay_s = phase * evaluation_s / PHASES;
        let first_scrape_s = phase * 3 % PHASES * scrape_s / PHASES;
        Schedule {
            origin_s: start_s + delay_s,
            length_s: end_s.saturating_sub(start_s + delay_s),
            offset_s: (first_scrape_s + scrape_s - delay_s % scrape_s) % scrape_s,
            scrape_s,
            evaluation_s,
        }
    }

    /// Returns promtool's times of the evaluations.
    pub fn evaluations(&self) -> impl Iterator<Item = u64> {
        (0..=self.length_s).step_by(self.evaluation_s as usize)
    }

    /// Converts one of promtool's times to simulated microseconds.
    pub fn simulated_us(&self, time_s: u64) -> u64 {
        (self.origin_s + time_s) * SECOND
    }

    /// Returns the longest step of which the time of every scrape is a multiple.
    pub fn step_s(&self) -> u64 {
        let mut step = self.scrape_s;
        let mut rest = self.offset_s;
        while rest > 0 {
            let remainder = step % rest;
            step = rest;
            rest = remainder;
        }
        step
    }

    /// Returns a series in promtool's notation, with one entry for each step. A series that disappears gets a staleness
    /// marker, without which its last value would live for five minutes.
    pub fn values(&self, series: &Series) -> String {
        let mut text = String::new();
        let mut was_present = false;
        for time_s in (0..=self.length_s).step_by(self.step_s() as usize) {
            if time_s > 0 && time_s % self.scrape_s != self.offset_s {
                text += "_ ";
                continue;
            }
            let value = series.value_at(self.simulated_us(time_s));
            match value {
                Some(value) => _ = write!(text, "{value} "),
                None if was_present => text += "stale ",
                None => text += "_ ",
            }
            was_present = value.is_some();
        }
        text.trim_end().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    #[test]
    fn a_series_that_disappears_is_marked_stale_once() {
        let changes =
            [(12, Some(1.5)), (15, None), (24, Some(f64::NAN))].map(|(t, value)| (t * SECOND, value));
        let series = Series::new("a".to_owned(), BTreeMap::new(), changes.to_vec());
        let schedule = Schedule { origin_s: 10, length_s: 15, offset_s: 2, scrape_s: 4, evaluation_s: 4 };
        assert_eq!(schedule.values(&series), "_ 1.5 _ stale _ _ _ NaN");
    }

    #[test]
    fn the_phases_differ_in_their_scrapes_their_evaluations_and_the_time_between() {
        let all: Vec<_> = (0..PHASES).map(|phase| Schedule::new(phase, [0, 100], 15, 15)).collect();
        let spread = |time: fn(&Schedule) -> u64| all.iter().map(time).collect::<BTreeSet<_>>();
        let expected = BTreeSet::from([0, 3, 6, 9, 12]);
        assert_eq!(spread(|schedule| schedule.origin_s), expected);
        assert_eq!(spread(|schedule| schedule.offset_s), expected);
        assert_eq!(spread(|schedule| (schedule.origin_s + schedule.offset_s) % 15), expected);
    }
}
