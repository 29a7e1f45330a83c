//! The producers that a failover can move.

use broker::time::Instant;
use plan::history::HistoryEvent;

/// One producer of the first cluster, or its successor on any cluster.
#[derive(Debug, Clone, Default)]
pub struct MovableProducer {
    /// The number of its records that have neither been acknowledged nor failed.
    in_flight: u64,
    /// Since when it has had something to write without an acknowledgement.
    pub(super) waiting_since: Option<Instant>,
    /// The time of its first acknowledgement after each failover that started it.
    pub resumptions: Vec<Instant>,
    is_resuming: bool,
}

impl MovableProducer {
    /// Notes that a failover replaces all producers.
    pub(super) fn on_failover(&mut self) {
        self.in_flight = 0;
        self.waiting_since = None;
        self.is_resuming = true;
    }

    /// Processes one of its events. A transactional producer waits until its commit.
    pub(super) fn observe(&mut self, event: &HistoryEvent, is_transactional: bool, now: Instant) {
        if let HistoryEvent::Acked { values, .. } | HistoryEvent::Failed { values, .. } = event {
            self.in_flight = self.in_flight.saturating_sub(values.len() as u64);
        }
        match event {
            HistoryEvent::Sent { values, .. } => {
                self.in_flight += values.count();
                self.waiting_since.get_or_insert(now);
            }
            HistoryEvent::Refused { bytes: None, .. } => _ = self.waiting_since.get_or_insert(now),
            HistoryEvent::Acked { .. } => {
                self.waiting_since = (self.in_flight > 0 || is_transactional).then_some(now);
                if std::mem::take(&mut self.is_resuming) {
                    self.resumptions.push(now);
                }
            }
            // Unlike a timeout, a rejection shows that the cluster responds.
            HistoryEvent::Failed { setting: None, .. }
            | HistoryEvent::TransactionEnded { is_committed: Some(true) } => {
                self.waiting_since = (self.in_flight > 0).then_some(now)
            }
            _ => {}
        }
    }
}
