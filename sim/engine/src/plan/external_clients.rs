//! Adapts a plan for use by external clients.

use scenarios::model::{Micros, PhaseEnd, PhaseKind};

use super::build::push_client;
use super::{HostId, Plan};

/// An effectively infinite duration, in microseconds: 140 years.
const NEVER_US: u64 = 1 << 52;

impl Plan {
    /// Adds a proxy host for external clients and removes the end of the run: the settle phase is dropped,
    /// and the last phase lasts until the run is stopped.
    pub fn with_external_clients(mut self) -> (Plan, HostId) {
        let outside = push_client(&mut self.hosts, "outside".to_owned());
        self.phases.retain(|phase| phase.kind != PhaseKind::Settle);
        if let Some(last) = self.phases.last_mut() {
            last.end = PhaseEnd::For { length: Micros(NEVER_US) };
        }
        (self.time_limit_us, self.event_budget) = (u64::MAX, u64::MAX);
        (self, outside)
    }
}
