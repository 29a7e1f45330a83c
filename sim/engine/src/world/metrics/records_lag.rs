//! A Java consumer's `records-lag-max`.

use broker::metrics::{Metric, NAN, Scrape};
use broker::time::{Duration, Instant};

/// `metrics.sample.window.ms`. Two such windows are kept (`metrics.num.samples`).
const WINDOW: Duration = Duration::from_secs(30);

/// The highest lag that a poll has left in any partition, in records; `None` if no poll has returned records.
pub type FetchLag = Option<i64>;

/// The start and the highest lag of the last two windows, the older first.
#[derive(Debug, Default)]
pub(super) struct RecordsLag([(Instant, FetchLag); 2]);

impl RecordsLag {
    /// Adds the lag since the last scrape, and returns the metric. The lag of batched records does not count.
    pub(super) fn scrape(&mut self, lag: FetchLag, now: Instant, is_batched: bool) -> Scrape {
        let [older, newer] = &mut self.0;
        if let Some(lag) = lag {
            if newer.1.is_none() || now - newer.0 >= WINDOW {
                *older = std::mem::replace(newer, (now, None));
            }
            newer.1 = newer.1.max(Some(if is_batched { 0 } else { lag }));
        }
        let recent = self.0.iter().filter(|(start, _)| now - *start < WINDOW * 2);
        let mut scrape = Scrape::default();
        scrape.add(Metric::RecordsLagMax, recent.filter_map(|(_, lag)| *lag).max().unwrap_or(NAN));
        scrape
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lag_is_kept_for_two_windows() {
        let mut window = RecordsLag::default();
        let lags = [(1, None), (2, Some(7)), (40, Some(3)), (61, None), (62, None), (100, None)];
        let values = lags.map(|(second, lag)| window.scrape(lag, Instant(second * 1_000_000), false).0[0].2);
        assert_eq!(values, [NAN, 7, 7, 7, 3, NAN]);
    }
}
