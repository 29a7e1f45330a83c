//! Attributes a leader change to the fault that caused it, and to the time at which that fault hit the
//! leader.

use broker::collections::VecMap;
use broker::time::Instant;
use plan::HostId;
use scenarios::model::FaultType;
use state::Firings;

/// The event and the time since which each host has been out of service.
#[derive(Debug, Clone, Default)]
pub(super) struct FailoverCauses {
    down_since: VecMap<HostId, (u64, Instant)>,
}

impl FailoverCauses {
    /// The fault types that have no lasting effect, and so cannot cause a later leader change.
    const INSTANT_FAULTS: [FaultType; 3] = [FaultType::Restart, FaultType::Heal, FaultType::Reset];

    /// Records that a host stopped, paused or began to shut down.
    pub fn mark_down(&mut self, host: HostId, event: u64, at: Instant) {
        self.down_since.entry(host).or_insert((event, at));
    }

    /// Records that a host is in service again.
    pub fn mark_up(&mut self, host: HostId) {
        self.down_since.remove(&host);
    }

    /// Returns the fault that cost this host its leadership, and when: the one that took the host out of
    /// service, or else the last active one. Returns `None` if no fault did and the cluster moved the leader
    /// by itself.
    pub fn of(&self, host: HostId, firings: &Firings) -> Option<(String, Instant)> {
        let down = self.down_since.get(&host);
        let firing = firings.of(host).rfind(|firing| {
            if Self::INSTANT_FAULTS.contains(&firing.kind) {
                false
            } else {
                match down {
                    Some((since, _)) => {
                        firing.start.event <= *since && firing.end.is_none_or(|end| end >= *since)
                    }
                    None => firing.end.is_none() && firing.kind != FaultType::RollingRestart,
                }
            }
        })?;
        // A rolling restart takes effect on each host when that host goes down.
        let at = if firing.kind == FaultType::RollingRestart { down?.1 } else { firing.start.at };
        Some((firing.start.fault.clone()?, at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::TraceBuilder;

    /// Returns the cause for host 0 and its time in milliseconds, if the host is down since this event and millisecond.
    fn cause(trace: &TraceBuilder, down: Option<u64>) -> Option<String> {
        let down_since = down.into_iter().map(|event| (HostId(0), (event, Instant(event * 1_000)))).collect();
        let (name, at) = FailoverCauses { down_since }.of(HostId(0), &trace.model().firings)?;
        Some(format!("{name} at {}", at.0 / 1_000))
    }

    #[test]
    fn only_the_fault_that_took_the_leader_down_is_the_cause() {
        let mut trace = TraceBuilder::new();
        trace.fire("kill", FaultType::Crash, &[0]).fire("cut", FaultType::Partition, &[0]);
        assert_eq!(cause(&trace, Some(1)).unwrap(), "kill#1 at 1");
        assert_eq!(cause(&trace, Some(3)).unwrap(), "cut#1 at 2");
        assert_eq!(cause(&trace, None).unwrap(), "cut#1 at 2");
    }

    #[test]
    fn a_healed_fault_causes_no_leader_change() {
        let mut trace = TraceBuilder::new();
        trace.fire("cut", FaultType::Partition, &[0]).heal("cut").fire("grow", FaultType::Restart, &[0]);
        assert_eq!([cause(&trace, None), cause(&trace, Some(30))], [None, None]);
    }

    #[test]
    fn a_rolling_restart_affects_each_host_in_its_turn() {
        let mut trace = TraceBuilder::new();
        trace.fire("upgrade", FaultType::RollingRestart, &[0]);
        assert_eq!(cause(&trace, None), None, "it is not its turn");
        assert_eq!(cause(&trace, Some(500)).unwrap(), "upgrade#1 at 500");
    }
}
