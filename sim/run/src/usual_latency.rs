//! The latency of records that were batched under steady load.

use std::collections::VecDeque;

use broker::time::Instant;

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
    /// When the first record was completed. Those sent before have waited for the start of a client.
    first_at: Option<Instant>,
    /// Whether the last record was batched.
    is_batched: bool,
}

impl UsualLatency {
    /// Returns the latency to count for a record that was sent at `sent` and completed `at`, in microseconds; `None` if it
    /// was batched and none is known. A wait counts as it is.
    pub fn correct(&mut self, sent: Instant, at: Instant, is_batched: bool) -> Option<u64> {
        let us = (at - sent).as_micros() as u64;
        let is_first = sent <= *self.first_at.get_or_insert(at);
        if us >= WAIT_US || is_first && !is_batched {
            return Some(us);
        }
        if !std::mem::replace(&mut self.is_batched, is_batched) && is_batched {
            self.remove_short_waits();
        }
        if is_batched {
            let usual = self.recent.pop_front()?;
            self.recent.push_back(usual);
            return Some(usual);
        }
        if self.recent.len() == KEPT {
            self.recent.pop_front();
        }
        self.recent.push_back(us);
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
        let mut correct = |sent, us, is_batched| usual.correct(Instant(sent), Instant(sent + us), is_batched);
        assert_eq!(correct(0, 4, false), Some(4), "the first record is not a usual one");
        assert_eq!(correct(10, 9, true), None);
        assert_eq!([1, WAIT_US, 2, 11].map(|us| correct(20, us, false)), [1, WAIT_US, 2, 11].map(Some));
        assert_eq!([9, 9, WAIT_US, 9].map(|us| correct(30, us, true)), [1, 2, WAIT_US, 1].map(Some));
    }
}
