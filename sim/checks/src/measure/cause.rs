//! Attributes a leader change to the fault that caused it, and to the time at which that fault hit the
//! leader.

use broker::collections::VecMap;
use broker::time::Instant;
use engine::plan::HostId;
use engine::trace::WorldFact;

/// One firing of a fault, as it affected one host.
#[derive(Debug, Clone)]
struct Firing {
    /// The fault's id and firing number, as `id#n`.
    name: String,
    at: Instant,
    event: u64,
    /// Whether the fault hits its targets one after another, so that it takes effect on each when that host
    /// goes down.
    in_turns: bool,
    /// The event that ended the fault.
    over: Option<u64>,
}

/// The fault firings that targeted each host, and the time since which each host has been out of service.
#[derive(Debug, Clone, Default)]
pub(super) struct Causes {
    firings: VecMap<HostId, Vec<Firing>>,
    out: VecMap<HostId, (u64, Instant)>,
}

impl Causes {
    /// The fault types that have no lasting effect, and so cannot cause a later leader change.
    const MOMENTARY: [&str; 3] = ["restart", "heal", "reset"];

    /// Records a fault that fired or healed.
    pub fn world(&mut self, event: u64, at: Instant, fact: &WorldFact) {
        match fact {
            WorldFact::FaultFired { id, n, kind, targets, .. } => {
                let over = Self::MOMENTARY.contains(&kind.as_str()).then_some(event);
                let in_turns = kind == "rolling_restart";
                for host in targets {
                    let firing = Firing { name: format!("{id}#{n}"), at, event, in_turns, over };
                    self.firings.entry(*host).or_default().push(firing);
                }
            }
            WorldFact::FaultHealed { id, n } => self.over(event, id, *n),
            _ => {}
        }
    }

    /// Marks a fault firing as ended: it was healed, or the operator's request completed.
    pub fn over(&mut self, event: u64, id: &str, n: u32) {
        let name = format!("{id}#{n}");
        for firing in self.firings.values_mut().flatten().filter(|firing| firing.name == name) {
            firing.over.get_or_insert(event);
        }
    }

    /// Records that a host stopped, paused or began to shut down.
    pub fn went(&mut self, host: HostId, event: u64, at: Instant) {
        self.out.entry(host).or_insert((event, at));
    }

    /// Records that a host is in service again.
    pub fn is_back(&mut self, host: HostId) {
        self.out.remove(&host);
    }

    /// Returns the fault that cost this host its leadership, and when: the one that took the host out of
    /// service, or else the last active one. Returns `None` if no fault did and the cluster moved the leader
    /// by itself.
    pub fn of(&self, host: HostId) -> Option<(String, Instant)> {
        let mut firings = self.firings.get(&host)?.iter().rev();
        let (firing, went) = match self.out.get(&host) {
            Some((since, went)) => {
                let did = |firing: &&Firing| {
                    firing.event <= *since && firing.over.is_none_or(|over| over >= *since)
                };
                (firings.find(did)?, *went)
            }
            None => (firings.find(|firing| firing.over.is_none() && !firing.in_turns)?, Instant::ZERO),
        };
        Some((firing.name.clone(), if firing.in_turns { went } else { firing.at }))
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

    fn fired(id: &str, kind: &str) -> WorldFact {
        let what = kind.to_owned();
        WorldFact::FaultFired { id: id.to_owned(), n: 1, kind: kind.to_owned(), what, targets: vec![HOST] }
    }

    /// Returns the state after these events. Each number is both an event number and a time in microseconds.
    fn causes(facts: &[(u64, WorldFact)]) -> Causes {
        let mut causes = Causes::default();
        facts.iter().for_each(|(at, fact)| causes.world(*at, Instant(*at), fact));
        causes
    }

    fn cause(id: &str, at: u64) -> Option<(String, Instant)> {
        Some((format!("{id}#1"), Instant(at)))
    }

    #[test]
    fn only_the_fault_that_took_the_leader_down_is_the_cause() {
        let (crash, cut) = (fired("kill", "crash"), fired("cut", "partition"));
        let mut later = causes(&[(10, crash.clone()), (30, cut.clone())]);
        later.went(HOST, 11, Instant(10));
        assert_eq!(later.of(HOST), cause("kill", 10));
        let mut earlier = causes(&[(10, cut), (30, crash)]);
        assert_eq!(earlier.of(HOST), cause("kill", 30));
        earlier.went(HOST, 31, Instant(30));
        assert_eq!(earlier.of(HOST), cause("kill", 30));
    }

    #[test]
    fn a_healed_fault_causes_no_leader_change() {
        let healed = (20, WorldFact::FaultHealed { id: "cut".to_owned(), n: 1 });
        let mut healed = causes(&[(10, fired("cut", "partition")), healed]);
        assert_eq!((healed.of(HOST), healed.last(HOST)), (None, cause("cut", 10)));
        healed.went(HOST, 30, Instant(30));
        assert_eq!(healed.of(HOST), None);
        assert_eq!(causes(&[(10, fired("grow", "restart"))]).of(HOST), None);
    }

    #[test]
    fn a_rolling_restart_affects_each_host_in_its_turn() {
        let mut causes = causes(&[(10, fired("upgrade", "rolling_restart"))]);
        assert_eq!(causes.of(HOST), None, "its turn has not come");
        causes.went(HOST, 500, Instant(500));
        assert_eq!(causes.of(HOST), cause("upgrade", 500));
        causes.is_back(HOST);
        assert_eq!(causes.of(HOST), None, "its turn is over");
    }
}
