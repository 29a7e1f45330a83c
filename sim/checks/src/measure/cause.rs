//! Attributes a leader change to the fault that caused it, and to the time at which that fault hit the
//! leader.

use broker::collections::VecMap;
use broker::time::Instant;
use plan::HostId;
use plan::trace::WorldEvent;
use scenarios::model::FaultType;

/// One firing of a fault, as it affected one host.
#[derive(Debug, Clone)]
struct Firing {
    /// The fault's id and firing number, as `id#n`.
    name: String,
    at: Instant,
    event: u64,
    /// Whether the fault hits its targets one after another, so that it takes effect on each when that host
    /// goes down.
    is_rolling: bool,
    /// The event that ended the fault.
    ended: Option<u64>,
}

/// The fault firings that targeted each host, and the time since which each host has been out of service.
#[derive(Debug, Clone, Default)]
pub(super) struct FailoverCauses {
    firings: VecMap<HostId, Vec<Firing>>,
    down_since: VecMap<HostId, (u64, Instant)>,
    healed_at: VecMap<HostId, Instant>,
}

impl FailoverCauses {
    /// The fault types that have no lasting effect, and so cannot cause a later leader change.
    const INSTANT_FAULTS: [FaultType; 3] = [FaultType::Restart, FaultType::Heal, FaultType::Reset];

    /// Records a fault that fired or healed.
    pub fn on_world_event(&mut self, event: u64, at: Instant, data: &WorldEvent) {
        match data {
            WorldEvent::FaultFired { id, n, kind, targets, .. } => {
                let ended = Self::INSTANT_FAULTS.contains(kind).then_some(event);
                let is_rolling = *kind == FaultType::RollingRestart;
                for host in targets {
                    let firing = Firing { name: format!("{id}#{n}"), at, event, is_rolling, ended };
                    self.firings.entry(*host).or_default().push(firing);
                }
            }
            WorldEvent::FaultHealed { id, n } => {
                self.mark_ended(event, id, *n);
                let targets =
                    self.firings.iter().filter(|(_, all)| all.iter().any(|one| one.ended == Some(event)));
                self.healed_at.extend(targets.map(|(host, _)| (*host, at)));
            }
            _ => {}
        }
    }

    /// Marks a fault firing as ended: it was healed, or the operator's request completed.
    pub fn mark_ended(&mut self, event: u64, id: &str, n: u32) {
        let name = format!("{id}#{n}");
        for firing in self.firings.values_mut().flatten().filter(|firing| firing.name == name) {
            firing.ended.get_or_insert(event);
        }
    }

    /// Returns when a fault of this host was last healed.
    pub fn healed_at(&self, host: HostId) -> Option<Instant> {
        self.healed_at.get(&host).copied()
    }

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
    pub fn of(&self, host: HostId) -> Option<(String, Instant)> {
        let mut firings = self.firings.get(&host)?.iter().rev();
        let (firing, down_at) = match self.down_since.get(&host) {
            Some((since, down_at)) => {
                let was_active = |firing: &&Firing| {
                    firing.event <= *since && firing.ended.is_none_or(|ended| ended >= *since)
                };
                (firings.find(was_active)?, *down_at)
            }
            None => (firings.find(|firing| firing.ended.is_none() && !firing.is_rolling)?, Instant::ZERO),
        };
        Some((firing.name.clone(), if firing.is_rolling { down_at } else { firing.at }))
    }

    /// Returns the last fault that targeted the host, even if it has ended, for when the controller notices
    /// it late.
    pub fn last(&self, host: HostId) -> Option<(String, Instant)> {
        self.firings.get(&host)?.last().map(|firing| (firing.name.clone(), firing.at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOST: HostId = HostId(0);

    fn fired(id: &str, kind: FaultType) -> WorldEvent {
        let description = kind.to_string();
        WorldEvent::FaultFired { id: id.to_owned(), n: 1, kind, what: description, targets: vec![HOST] }
    }

    /// Returns the state after these events. Each number is both an event number and a time in microseconds.
    fn causes(events: &[(u64, WorldEvent)]) -> FailoverCauses {
        let mut causes = FailoverCauses::default();
        events.iter().for_each(|(at, data)| causes.on_world_event(*at, Instant(*at), data));
        causes
    }

    fn cause(id: &str, at: u64) -> Option<(String, Instant)> {
        Some((format!("{id}#1"), Instant(at)))
    }

    #[test]
    fn only_the_fault_that_took_the_leader_down_is_the_cause() {
        let (crash, isolation) = (fired("kill", FaultType::Crash), fired("cut", FaultType::Partition));
        let mut later = causes(&[(10, crash.clone()), (30, isolation.clone())]);
        later.mark_down(HOST, 11, Instant(10));
        assert_eq!(later.of(HOST), cause("kill", 10));
        let mut earlier = causes(&[(10, isolation), (30, crash)]);
        assert_eq!(earlier.of(HOST), cause("kill", 30));
        earlier.mark_down(HOST, 31, Instant(30));
        assert_eq!(earlier.of(HOST), cause("kill", 30));
    }

    #[test]
    fn a_healed_fault_causes_no_leader_change() {
        let healed = (20, WorldEvent::FaultHealed { id: "cut".to_owned(), n: 1 });
        let mut healed = causes(&[(10, fired("cut", FaultType::Partition)), healed]);
        assert_eq!((healed.of(HOST), healed.last(HOST)), (None, cause("cut", 10)));
        healed.mark_down(HOST, 30, Instant(30));
        assert_eq!(healed.of(HOST), None);
        assert_eq!(causes(&[(10, fired("grow", FaultType::Restart))]).of(HOST), None);
    }

    #[test]
    fn a_rolling_restart_affects_each_host_in_its_turn() {
        let mut causes = causes(&[(10, fired("upgrade", FaultType::RollingRestart))]);
        assert_eq!(causes.of(HOST), None, "its turn has not come");
        causes.mark_down(HOST, 500, Instant(500));
        assert_eq!(causes.of(HOST), cause("upgrade", 500));
        causes.mark_up(HOST);
        assert_eq!(causes.of(HOST), None, "its turn is over");
    }
}
