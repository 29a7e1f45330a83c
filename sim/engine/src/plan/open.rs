//! Adapts a plan for use by external clients.

use scenarios::model::{ConfigMap, Micros, PhaseEnd, PhaseKind};

use super::{HostId, HostKind, Plan, PlannedHost};

/// An effectively infinite duration, in microseconds: 140 years.
const NEVER_US: u64 = 1 << 52;

impl Plan {
    /// Adds a proxy host for external clients and removes the end of the run: the settle phase is dropped,
    /// and the last phase lasts until the run is stopped.
    pub fn opened(mut self) -> (Plan, HostId) {
        let outside = HostId(self.hosts.len() as u32);
        let (name, kind) = ("outside".to_owned(), HostKind::Client { name: "outside".to_owned() });
        self.hosts.push(PlannedHost { name, kind, rack: None, config: ConfigMap::new() });
        self.phases.retain(|phase| phase.kind != PhaseKind::Settle);
        if let Some(last) = self.phases.last_mut() {
            last.end = PhaseEnd::For { length: Micros(NEVER_US) };
        }
        (self.time_limit_us, self.event_budget) = (u64::MAX, u64::MAX);
        (self, outside)
    }
}
