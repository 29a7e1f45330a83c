//! The results of the sends of applications under test.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::time::Instant;
use plan::HostId;
use plan::history::{ExternalEvent, RecordContent};
use plan::trace::TraceEvent;

/// The last failure of a record of which no send has succeeded.
#[derive(Debug, Clone)]
pub struct FailedSend {
    /// The number of the event in the run.
    pub event: u64,
    /// The simulated time of the failure.
    pub at: Instant,
    /// The instance that sent the record.
    pub host: Option<HostId>,
    /// The name of the error.
    pub error: String,
}

/// The records that applications have sent outside of transactions. Any instance may retry a record, and a
/// paused one may see its send fail after that, so one successful send is enough.
#[derive(Debug, Clone, Default)]
pub struct ApplicationSends(BTreeMap<Arc<RecordContent>, Option<FailedSend>>);

impl ApplicationSends {
    pub(super) fn observe(&mut self, event: &TraceEvent, data: &ExternalEvent) {
        let ExternalEvent::SendCompleted { record, error } = data else { return };
        if self.0.get(record).is_none_or(Option::is_some) {
            let TraceEvent { event, at, host, .. } = *event;
            self.0.insert(record.clone(), error.clone().map(|error| FailedSend { event, at, host, error }));
        }
    }

    /// Returns the number of distinct records.
    pub fn count(&self) -> u64 {
        self.0.len() as u64
    }

    /// Returns the records of which no send has succeeded.
    pub fn failed(&self) -> impl Iterator<Item = (&RecordContent, &FailedSend)> {
        self.0.iter().filter_map(|(record, failure)| Some((&**record, failure.as_ref()?)))
    }
}
