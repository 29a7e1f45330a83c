//! An index of the times at which the records of each log were committed.

use broker::collections::VecMap;
use broker::ids::Offset;
use broker::time::{Duration, Instant};

/// Records that were committed within this time of each other share an entry.
const RESOLUTION: Duration = Duration::from_secs(1);
/// Older entries are merged until each covers at most this fraction of its age.
const PRECISION: u32 = 32;
/// The number of new entries between two merges.
const MERGE_INTERVAL: usize = 128;

/// The offsets from `start` up to the next entry, and when the first and the last of them were committed.
#[derive(Debug, Clone, Copy)]
struct Span {
    start: Offset,
    first: Instant,
    last: Instant,
}

/// The commit times of one log. Its size is logarithmic in the length of the run.
#[derive(Debug, Clone, Default)]
pub struct LogTimes {
    spans: Vec<Span>,
    end: Offset,
}

/// The commit times of each log, by its index in the model.
pub type CommitTimes = VecMap<usize, LogTimes>;

impl LogTimes {
    /// Records that the committed log now ends at `end`, which is lower than before after a loss.
    pub fn set_end(&mut self, end: Offset, now: Instant) {
        let start = std::mem::replace(&mut self.end, end);
        if end <= start {
            return self.spans.truncate(self.spans.partition_point(|span| span.start < end));
        }
        if let Some(span) = self.spans.last_mut().filter(|span| now - span.first < RESOLUTION) {
            span.last = now;
            return;
        }
        self.spans.push(Span { start, first: now, last: now });
        if self.spans.len().is_multiple_of(MERGE_INTERVAL) {
            self.spans.dedup_by(|next, kept| {
                let is_merged = (next.last - kept.first) * PRECISION <= now - next.last;
                kept.last = if is_merged { next.last } else { kept.last };
                is_merged
            });
        }
    }

    /// Returns the latest time at which this offset can have been committed.
    pub fn committed_by(&self, offset: Offset) -> Option<Instant> {
        self.spans[..self.spans.partition_point(|span| span.start <= offset)].last().map(|span| span.last)
    }

    /// Returns the first offset that was certainly committed less than `age` ago, and its time.
    pub fn first_younger_than(&self, age: Duration, now: Instant) -> Option<(Offset, Instant)> {
        self.spans.iter().find(|span| now - span.first < age).map(|span| (span.start, span.first))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_of_records_takes_little_space_and_ages_stay_accurate() {
        const DAY: u64 = 86_400;
        let mut times = LogTimes::default();
        let at = |second| Instant(second * 1_000_000);
        for second in 0..DAY {
            times.set_end(second as Offset + 1, at(second));
        }
        assert!(times.spans.len() <= 512, "{}", times.spans.len());
        for age in [10, 1_000, 80_000] {
            let seen = (at(DAY) - times.committed_by((DAY - age) as Offset).unwrap()).as_secs();
            assert!((age - age / 32..=age).contains(&seen), "{age}: {seen}");
        }
    }
}
