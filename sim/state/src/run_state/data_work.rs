//! The work of brokers that takes time in proportion to data.

use broker::collections::{VecMap, VecSet};
use broker::trace::{Load, Observation};
use plan::HostId;
use plan::trace::{EventData, WorldEvent};

use super::StateChanges;

/// The loads in progress, and the use of replication throttles.
#[derive(Debug, Clone, Default)]
pub struct DataWork {
    loads: VecSet<(HostId, Load)>,
    /// How often each broker has reported that it throttles a replica.
    pub throttled: VecMap<HostId, u64>,
}

impl DataWork {
    pub(super) fn observe(&mut self, host: HostId, data: &EventData) -> StateChanges {
        match data {
            EventData::Node(Observation::LoadStarted { load, .. }) => {
                _ = self.loads.insert((host, load.clone()))
            }
            EventData::Node(Observation::LoadEnded { load, .. }) => {
                _ = self.loads.remove(&(host, load.clone()))
            }
            EventData::Node(Observation::ReplicaThrottled { .. }) => {
                *self.throttled.entry(host).or_default() += 1
            }
            EventData::World(WorldEvent::Stopped { .. }) => self.loads.retain(|(other, _)| *other != host),
            _ => return StateChanges::NONE,
        }
        StateChanges::HOSTS
    }

    /// Returns whether a broker is recovering its logs or loading a coordinator's partition.
    pub fn is_loading(&self) -> bool {
        !self.loads.is_empty()
    }
}
