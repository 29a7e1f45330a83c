//! Measures how long real nodes need to restart. That is CPU time, so it depends on the machine and not on the scenario.

use std::collections::BTreeMap;

use broker::time::Instant;
use broker::trace::{MetadataEvent, Observation};
use plan::trace::{EventData, WorldEvent};
use plan::{HostId, Plan};

/// The restarts of a run. A broker has restarted when the controller first answers its registration, and any
/// other node when it listens.
#[derive(Default)]
pub(super) struct Restarts {
    /// The duration of each restart that has completed, in milliseconds.
    pub times_ms: Vec<u64>,
    pending: BTreeMap<HostId, Restart>,
    /// When a controller last became active. Until then, a broker that was ready may have waited for it.
    elected: Instant,
}

struct Restart {
    began: Instant,
    /// When its controller listened, or else when its process started.
    started: Instant,
}

impl Restarts {
    pub fn begin(&mut self, host: HostId, now: Instant) {
        self.pending.insert(host, Restart { began: now, started: now });
    }

    pub fn observe(&mut self, plan: &Plan, now: Instant, host: HostId, data: &EventData) {
        match data {
            EventData::World(WorldEvent::Started { .. }) => {
                self.pending.entry(host).and_modify(|restart| restart.started = now);
                if plan.broker_id(host).is_none() {
                    self.complete(host, now);
                }
            }
            EventData::World(WorldEvent::Stopped { .. } | WorldEvent::Paused) => {
                _ = self.pending.remove(&host)
            }
            EventData::Node(Observation::ControllerActive { active: true, .. }) => self.elected = now,
            EventData::Node(Observation::MetadataCommitted {
                record: MetadataEvent::BrokerRegistered { broker, .. },
                ..
            }) => {
                if let Some(host) =
                    plan.brokers().into_iter().find(|host| plan.node_id(*host) == Some(*broker))
                {
                    self.complete(host, now);
                }
            }
            _ => {}
        }
    }

    /// Ends the restart of a host, if it has one.
    pub fn complete(&mut self, host: HostId, now: Instant) {
        if let Some(restart) = self.pending.remove(&host) {
            self.times_ms.push(restart.duration_ms(self.elected, now));
        }
    }
}

impl Restart {
    /// Returns the duration without the time for which the node may have waited for an election.
    fn duration_ms(&self, elected: Instant, now: Instant) -> u64 {
        let waited = elected.saturating_since(self.started);
        now.saturating_since(self.began).saturating_sub(waited).as_millis() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_for_an_election_is_not_part_of_a_restart() {
        let at = |seconds: u64| Instant(seconds * 1_000_000);
        let restart = Restart { began: at(10), started: at(16) };
        assert_eq!(restart.duration_ms(at(1), at(19)), 9_000);
        assert_eq!(restart.duration_ms(at(40), at(41)), 7_000);
    }
}
