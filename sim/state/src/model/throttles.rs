//! The configs of replication throttles (KIP-73), according to the plan and the operator's requests.
//!
//! A metadata record only tells when a requested value took effect. A value that was not requested is ignored,
//! and a request that succeeded counts even without a record.

use broker::collections::{VecMap, VecSet};
use broker::config::{ThrottleSide, TopicConfig};
use broker::ids::NodeId;
use broker::time::Instant;
use broker::trace::{ConfigResource, MetadataEvent, Observation};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, TraceEvent, WorldEvent};
use scenarios::model::{AlterTarget, ConfigMap};

use super::Model;
use crate::PlannedSettings;

/// The values of one config, oldest first, each with the time at which it was replaced.
type Values = Vec<(String, Option<Instant>)>;

#[derive(Debug, Clone, Default)]
pub(super) struct ThrottleConfigs {
    /// The values by resource and name, as in [`MetadataEvent::ConfigChanged`].
    values: VecMap<(ConfigResource, String), Values>,
    /// The ids of the faults that have fired.
    fired: VecSet<String>,
    /// Whether the settle phase, which removes rates, has begun.
    is_settling: bool,
}

/// Returns whether a config is the rate or the list of replicas of a replication throttle.
pub fn is_throttle_config(name: &str) -> bool {
    ThrottleSide::ALL.iter().any(|side| name == side.rate_config() || name == side.replicas_config())
}

pub(super) fn resource_of(target: &AlterTarget) -> ConfigResource {
    match target {
        AlterTarget::Topic(topic) => ConfigResource::Topic(String::from(topic)),
        AlterTarget::Broker(broker) => ConfigResource::Broker(NodeId(*broker as i32)),
        AlterTarget::Brokers => ConfigResource::Brokers,
    }
}

impl ThrottleConfigs {
    pub(super) fn new(planned: &PlannedSettings) -> ThrottleConfigs {
        let mut configs = ThrottleConfigs::default();
        for (topic, own) in &planned.topics {
            configs.set_all(&ConfigResource::Topic(String::from(topic)), own, Instant::ZERO);
        }
        configs
    }

    fn set(&mut self, resource: &ConfigResource, name: &str, value: &str, now: Instant) {
        let values = self.values.entry((resource.to_owned(), name.to_owned())).or_default();
        if let Some((_, replaced_at)) = values.last_mut() {
            *replaced_at = Some(now);
        }
        values.push((value.to_owned(), None));
    }

    fn set_all(&mut self, resource: &ConfigResource, configs: &ConfigMap, now: Instant) {
        for (name, value) in configs.iter().filter(|(name, _)| is_throttle_config(name)) {
            self.set(resource, name, value, now);
        }
    }

    fn clear_replicas(&mut self, topic: &str, now: Instant) {
        if !self.values.is_empty() {
            for side in ThrottleSide::ALL {
                self.set(&ConfigResource::Topic(String::from(topic)), side.replicas_config(), "", now);
            }
        }
    }

    /// Returns the values that a config has had after an instant, oldest first.
    fn since(&self, resource: ConfigResource, name: &str, since: Instant) -> Vec<&str> {
        let all = self.values.get(&(resource, name.to_owned())).into_iter().flatten();
        all.filter(|(_, replaced_at)| replaced_at.is_none_or(|at| at > since))
            .map(|(value, _)| value.as_str())
            .collect()
    }
}

impl Model {
    pub(super) fn change_throttles(&mut self, event: &TraceEvent) {
        match &event.data {
            EventData::World(WorldEvent::FaultFired { id, .. }) => {
                _ = self.throttles.fired.insert(id.clone())
            }
            EventData::Client(HistoryEvent::Operated { fault, refused: None, .. }) => {
                if let Some((target, configs)) = self.config.settings.changes.get(fault) {
                    self.throttles.set_all(&resource_of(target), configs, event.at);
                } else if let Some((topic, _)) = self.config.settings.throttled_reassignments.get(fault) {
                    self.throttles.clear_replicas(topic, event.at);
                }
            }
            EventData::Node(Observation::MetadataCommitted { record, .. }) => match record {
                MetadataEvent::ConfigChanged { resource, name, value } if is_throttle_config(name) => {
                    let value = value.as_deref().unwrap_or_default();
                    if self.is_throttle_requested(resource, name, value) {
                        self.throttles.set(resource, name, value, event.at);
                    }
                }
                MetadataEvent::TopicDeleted { topic, .. } => self.throttles.clear_replicas(topic, event.at),
                _ => {}
            },
            _ => self.throttles.is_settling |= event.starts_settle_phase(),
        }
    }

    /// Returns whether the plan, or the operator so far, has asked for this value of a throttle config.
    pub fn is_throttle_requested(&self, resource: &ConfigResource, name: &str, value: &str) -> bool {
        let (planned, topic) = (&self.config.settings, resource.topic());
        let has_value = |configs: &ConfigMap| configs.get(name).is_some_and(|own| own == value);
        let is_removal = value == i64::MAX.to_string();
        let is_set_by = |fault: &String| {
            planned
                .changes
                .get(fault)
                .is_some_and(|(of, configs)| resource_of(of) == *resource && has_value(configs))
                || planned.throttled_reassignments.get(fault).is_some_and(|(moved, rate)| match topic {
                    Some(topic) => topic == moved.as_str(),
                    None => is_removal || value == rate.to_string(),
                })
        };
        self.config.has_external_clients
            || is_removal && self.throttles.is_settling
            || topic.and_then(|topic| planned.topics.get(topic)).is_some_and(has_value)
            || self.throttles.fired.iter().any(is_set_by)
    }

    /// Returns whether a topic or the operator has set a throttle config.
    pub fn has_throttle_configs(&self) -> bool {
        !self.throttles.values.is_empty()
    }

    /// Returns the dynamic rates that a broker has had after an instant, in bytes per second: the cluster-wide
    /// defaults, then its own. The last one is in force.
    pub fn dynamic_throttle_rates(&self, host: HostId, side: ThrottleSide, since: Instant) -> Vec<i64> {
        let own = self.node_of(host).map(ConfigResource::Broker);
        let resources = std::iter::once(ConfigResource::Brokers).chain(own);
        let values = resources.flat_map(|resource| self.throttles.since(resource, side.rate_config(), since));
        values.filter_map(|value| value.trim().parse().ok()).collect()
    }

    /// Returns whether the topic of a log has listed this broker's replica as throttled after an instant.
    pub fn is_throttled_replica(&self, log: usize, host: HostId, side: ThrottleSide, since: Instant) -> bool {
        let Some(broker) = self.node_of(host) else { return false };
        let (name, partition) = (side.replicas_config(), &self.log(log).id.partition);
        self.throttles.since(ConfigResource::Topic(partition.topic.to_string()), name, since).into_iter().any(
            |list| {
                let config = TopicConfig::from_map(&ConfigMap::from([(name.to_owned(), list.to_owned())]));
                config.is_ok_and(|config| side.applies_to(&config, partition.partition, broker))
            },
        )
    }
}
