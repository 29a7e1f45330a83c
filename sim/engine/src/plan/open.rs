//! A plan whose cluster is used from outside.

use scenarios::model::{ConfigMap, Micros, PhaseEnd, PhaseKind};

use super::{HostId, HostKind, Plan, PlannedHost};

/// Later than anybody waits, in microseconds: 140 years.
const NEVER_US: u64 = 1 << 52;

impl Plan {
    /// Gives clients from outside a machine through which they come, and takes the end away: the last phase that is not for
    /// settling goes on until the operator has seen enough.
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
