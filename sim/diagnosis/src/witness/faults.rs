//! Determines which faults were in effect at a point in the trace, and which machines they affected.

use broker::collections::VecSet;
use plan::HostId;
use plan::trace::{EventData, TraceEvent, WorldEvent};
use scenarios::model::FaultType;

/// The fault types whose effect lasts until they are healed. The others act once.
const LASTING_FAULTS: [FaultType; 7] = [
    FaultType::Partition,
    FaultType::Link,
    FaultType::Pause,
    FaultType::Crash,
    FaultType::Disk,
    FaultType::Clock,
    FaultType::ObjectStore,
];

/// The fault types that only undo an earlier fault.
const RECOVERY_FAULTS: [FaultType; 2] = [FaultType::Heal, FaultType::Restart];

/// One firing of a fault.
#[derive(Debug, Clone)]
pub(super) struct Firing<'a> {
    pub id: &'a str,
    pub n: u32,
    pub kind: FaultType,
    pub targets: &'a [HostId],
    pub at: usize,
    /// The trace index at which the fault ended.
    pub end: Option<usize>,
}

impl Firing<'_> {
    /// Returns whether the fault was still in effect at trace index `index`.
    pub fn is_in_effect(&self, index: usize) -> bool {
        LASTING_FAULTS.contains(&self.kind) && self.at < index && self.end.is_none_or(|end| end > index)
    }

    /// Returns whether the fault targets any of these machines, or the whole cluster.
    pub fn targets_any(&self, hosts: &VecSet<HostId>) -> bool {
        self.targets.is_empty() || self.targets.iter().any(|target| hosts.contains(target))
    }

    /// Returns whether the fault only undoes an earlier one (a heal or restart).
    pub fn is_recovery(&self) -> bool {
        RECOVERY_FAULTS.contains(&self.kind)
    }

    /// Returns whether the end of the fault deserves its own step. A crash does not, because the restart is
    /// already a step.
    pub fn has_reportable_end(&self) -> bool {
        LASTING_FAULTS.contains(&self.kind) && self.kind != FaultType::Crash
    }
}

/// Every firing in the trace, in order.
pub(super) fn firings(trace: &[TraceEvent]) -> Vec<Firing<'_>> {
    let mut firings: Vec<Firing<'_>> = Vec::new();
    for (at, event) in trace.iter().enumerate() {
        match &event.data {
            EventData::World(WorldEvent::FaultFired { id, n, kind, targets, .. }) => {
                firings.push(Firing { id, n: *n, kind: *kind, targets, at, end: None });
            }
            EventData::World(WorldEvent::FaultHealed { id, n }) => {
                let ended = firings.iter_mut().rev().find(|firing| firing.id == id && firing.n == *n);
                if let Some(firing) = ended {
                    firing.end.get_or_insert(at);
                }
            }
            EventData::World(WorldEvent::Started { .. }) => {
                let Some(host) = event.host else { continue };
                let crashes = firings.iter_mut().filter(|firing| firing.kind == FaultType::Crash);
                for firing in crashes.filter(|firing| firing.targets.contains(&host)) {
                    firing.end.get_or_insert(at);
                }
            }
            _ => {}
        }
    }
    firings
}

#[cfg(test)]
mod tests {
    use broker::time::Instant;

    use super::*;

    fn trace(events: Vec<(Option<u32>, WorldEvent)>) -> Vec<TraceEvent> {
        let event = |(number, (host, data)): (usize, (Option<u32>, WorldEvent))| TraceEvent {
            event: number as u64 + 1,
            at: Instant(number as u64 * 1_000),
            host: host.map(HostId),
            data: EventData::World(data),
        };
        events.into_iter().enumerate().map(event).collect()
    }

    fn fired(id: &str, kind: FaultType, target: u32) -> WorldEvent {
        let (id, kind, description) = (id.to_owned(), kind, String::new());
        WorldEvent::FaultFired { id, n: 1, kind, what: description, targets: vec![HostId(target)] }
    }

    fn phase() -> WorldEvent {
        WorldEvent::PhaseStarted { name: "run".to_owned() }
    }

    #[test]
    fn fault_is_in_effect_until_it_is_healed() {
        let healed = WorldEvent::FaultHealed { id: "cut".to_owned(), n: 1 };
        let trace =
            trace(vec![(None, fired("cut", FaultType::Partition, 0)), (None, phase()), (None, healed)]);
        let firings = firings(&trace);
        assert!(firings[0].is_in_effect(1) && !firings[0].is_in_effect(2));
    }

    #[test]
    fn a_crash_is_in_effect_until_the_machine_is_back() {
        let back = WorldEvent::Started { incarnation: 1 };
        let trace = trace(vec![
            (Some(0), fired("kill", FaultType::Crash, 0)),
            (Some(1), back.clone()),
            (Some(0), back),
            (None, fired("again", FaultType::Restart, 0)),
        ]);
        let firings = firings(&trace);
        assert!(firings[0].is_in_effect(1) && !firings[0].is_in_effect(2), "only its own machine ends it");
        assert!(!firings[1].is_in_effect(4), "it acts once");
    }

    #[test]
    fn fault_affects_its_targets_or_all_machines() {
        let firing = |targets| Firing { id: "a", n: 1, kind: FaultType::Pause, targets, at: 0, end: None };
        let replicas = VecSet::from_iter([HostId(1)]);
        assert!(firing(&[HostId(1)]).targets_any(&replicas) && firing(&[]).targets_any(&replicas));
        assert!(!firing(&[HostId(2)]).targets_any(&replicas));
    }
}
