//! Measures the periods in which one producer cannot write to a partition that serves other producers.

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use plan::HostId;
use reports::model::Window;
use state::Model;

use super::micros;

/// How much longer than a partition's other producers a producer may wait for an acknowledgement before the wait
/// is reported: twice the default of `retry.backoff.max.ms`. Source: ours.
const TOLERANCE: Duration = Duration::from_secs(2);

/// The waits of each producer of one partition.
#[derive(Debug, Clone, Default)]
pub(super) struct ProducerWaits {
    /// When each producer last got an acknowledgement or was resumed; `None` while it is paused.
    counted_from: VecMap<HostId, Option<Instant>>,
    /// The start and the end of each long wait, oldest first.
    waits: VecMap<HostId, Vec<(Instant, Instant)>>,
}

impl ProducerWaits {
    /// Counts the producer's next wait from this time at the earliest, or not at all.
    pub fn count_from(&mut self, producer: HostId, at: Option<Instant>) {
        self.counted_from.insert(producer, at);
    }

    /// Counts the waits of a producer that has started from its sends.
    pub fn on_started(&mut self, producer: HostId) {
        self.counted_from.remove(&producer);
    }

    /// Records that records have waited from `sent` until `to`. `served_at` is the time of the partition's last
    /// successful write.
    pub fn waited(&mut self, producer: HostId, sent: Instant, to: Instant, served_at: Option<Instant>) {
        let Some(earliest) = self.counted_from.get(&producer).copied().unwrap_or(Some(sent)) else { return };
        let from = sent.max(earliest);
        match self.waits.get_mut(&producer).and_then(|waits| waits.last_mut()) {
            Some((_, end)) if from < *end => *end = to,
            _ => {
                if to >= from + TOLERANCE && served_at > Some(from) {
                    self.waits.entry(producer).or_default().push((from, to))
                }
            }
        }
    }

    /// Returns the waits that neither `linger` nor an outage of the whole partition explains.
    pub fn windows(&self, outages: &[Window], linger: Duration, model: &Model) -> Vec<Window> {
        let mut windows = Vec::new();
        for (producer, waits) in &self.waits {
            for &(Instant(from_us), Instant(to_us)) in waits {
                let overlap =
                    |window: &Window| window.to_us.min(to_us).saturating_sub(window.from_us.max(from_us));
                let explained = outages.iter().map(overlap).max().unwrap_or(0);
                if to_us - from_us - explained >= micros(TOLERANCE + linger) {
                    let producer = Some(model.name(*producer));
                    let reason = "no answer".to_owned();
                    windows.push(Window { from_us, to_us, producer, reason, ..Window::default() });
                }
            }
        }
        windows
    }
}
