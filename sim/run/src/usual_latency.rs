//! The latency of records that were batched under steady load.

use std::collections::VecDeque;

/// The number of latencies that are kept.
const KEPT: usize = 256;
/// The latency from which a record has waited for an outage or a start, in microseconds.
const WAIT_US: u64 = 1_000_000;
/// How many times the median a latency can be without a short wait, as for a new leader.
const MAX_SPREAD: u64 = 5;

/// The last latencies without a wait that were measured in detail.
///
/// They stand for those of batched records. If these were left out, the quantiles would describe only the periods around
/// faults.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct UsualLatency {
    recent: VecDeque<u64>,
    /// Whether the last record was batched.
    is_batched: bool,
}

impl UsualLatency {
    /// Returns the latency to count for a record that took `us`; `None` if it was batched and none is known.
    pub fn correct(&mut self, us: u64, is_batched: bool) -> Option<u64> {
        if !std::mem::replace(&mut self.is_batched, is_batched) && is_batched {
            self.remove_short_waits();
        }
        if is_batched {
            let usual = self.recent.pop_front()?;
            self.recent.push_back(usual);
            return Some(usual);
        }
        if us < WAIT_US {
            if self.recent.len() == KEPT {
                self.recent.pop_front();
            }
            self.recent.push_back(us);
        }
        Some(us)
    }

    fn remove_short_waits(&mut self) {
        let mut sorted: Vec<_> = self.recent.iter().copied().collect();
        broker::collections::sort(&mut sorted);
        if let Some(median) = sorted.get(sorted.len() / 2) {
            self.recent.retain(|us| *us <= median * MAX_SPREAD);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batched_records_get_the_detailed_latencies_without_waits_in_turn() {
        let mut usual = UsualLatency::default();
        assert_eq!(usual.correct(9, true), None);
        assert_eq!([1, WAIT_US, 2, 11].map(|us| usual.correct(us, false)), [1, WAIT_US, 2, 11].map(Some));
        assert_eq!([9, 9, 9].map(|us| usual.correct(us, true)), [1, 2, 1].map(Some));
    }
}
