//! The Kafka releases and the feature levels of a plan.

use broker::release::Release;
use scenarios::model::{Coordination, Scenario};

use super::Plan;

/// Returns the release with which a scenario's cluster starts.
pub fn initial_release(scenario: &Scenario) -> Release {
    let default = match scenario.cluster.coordination {
        Coordination::Kraft => Release::LATEST,
        Coordination::Zookeeper => Release::of_zookeeper_mode(),
    };
    scenario.cluster.release.as_ref().and_then(|name| name.parse().ok()).unwrap_or(default)
}

/// Returns the level of a feature when a scenario's cluster starts.
pub(super) fn initial_level(scenario: &Scenario, feature: &str) -> i16 {
    initial_release(scenario).initial_level(feature, |name| scenario.cluster.features.get(name).copied())
}

impl Plan {
    /// Returns the level of a feature at cluster start.
    pub fn initial_level(&self, feature: &str) -> i16 {
        self.release.initial_level(feature, |name| self.features.get(name).copied())
    }

    /// Returns the release with which the cluster starts, and then those of its upgrades, each once.
    pub fn releases(&self) -> Vec<Release> {
        let mut all = vec![self.release];
        for name in self.faults.iter().filter_map(|fault| fault.action.new_release()) {
            all.extend(name.parse().ok().filter(|release| !all.contains(release)));
        }
        all
    }

    /// Gives all nodes a release, and with it that release's defaults.
    pub fn set_release(&mut self, release: Release) {
        self.release = release;
        for host in self.hosts.iter_mut().filter(|host| host.kind.node_id().is_some()) {
            host.config = host.config.in_release(release);
        }
    }
}

impl serde::Serialize for Plan {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Plan::serialize(self, serializer)
    }
}

/// The configs of nodes are stored as the scenario has them, without the defaults of the release.
impl<'de> serde::Deserialize<'de> for Plan {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut plan = Plan::deserialize(deserializer)?;
        plan.set_release(plan.release);
        Ok(plan)
    }
}
