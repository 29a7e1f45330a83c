//! How many records clients have sent, have in flight and have had acknowledged.

use broker::collections::VecMap;
use plan::{HostId, Plan};

/// The numbers of records at each stage from `send` to the acknowledgement.
#[derive(Debug, Clone, Default)]
pub(super) struct RecordCounts {
    /// The number of records that each producer with a `records` limit has passed to `send`, unless a fault has
    /// shut it down.
    pub(super) sent: VecMap<HostId, u64>,
    /// The number of records and transactions of each client whose outcome is not known yet.
    pub(super) in_flight: VecMap<HostId, u64>,
    /// The number of acknowledged records of each topic.
    pub(super) acked: VecMap<String, u64>,
    /// The sum of `acked` when each fault first fired.
    acked_at_fault: VecMap<String, u64>,
}

impl RecordCounts {
    pub(super) fn new(plan: &Plan) -> RecordCounts {
        let limited = plan.producers.iter().filter(|producer| producer.records.is_some());
        RecordCounts { sent: limited.map(|producer| (producer.host, 0)).collect(), ..RecordCounts::default() }
    }

    /// Counts records that a producer has passed to `send`.
    pub(super) fn count_sent(&mut self, host: HostId, records: u64) {
        if let Some(sent) = self.sent.get_mut(&host) {
            *sent += records;
        }
    }

    /// Counts acknowledged records.
    pub(super) fn count_acked(&mut self, topic: &str, records: u64) {
        match self.acked.get_mut(topic) {
            Some(count) => *count += records,
            None => _ = self.acked.insert(topic.to_owned(), records),
        }
    }

    /// Notes that the outcome of records in flight is known.
    pub(super) fn resolve(&mut self, host: HostId, records: u64) {
        let waiting = self.in_flight.entry(host).or_default();
        *waiting = waiting.saturating_sub(records);
    }

    /// Notes that a fault has fired for the first time.
    pub(super) fn mark_fault(&mut self, fault: &str) {
        self.acked_at_fault.insert(fault.to_owned(), self.acked.values().sum());
    }

    /// Returns the number of records acknowledged since this fault first fired; 0 until then.
    pub(super) fn acked_since(&self, fault: &str) -> u64 {
        self.acked_at_fault.get(fault).map_or(0, |mark| self.acked.values().sum::<u64>() - mark)
    }
}
