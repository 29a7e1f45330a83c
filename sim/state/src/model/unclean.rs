//! Tracks where unclean leader elections are allowed: by the plan, by later config changes, or by an
//! operator's request.

use broker::collections::VecMap;
use broker::trace::ConfigResource;
use plan::trace::WorldEvent;

use crate::Model;

const ENABLE: &str = "unclean.leader.election.enable";

/// The runtime changes to the plan's rules on unclean elections.
#[derive(Debug, Clone, Default)]
pub(super) struct UncleanRules {
    /// The config of each topic that was changed.
    topics: VecMap<String, bool>,
    /// The default of all brokers, if it was changed.
    brokers: Option<bool>,
    /// The unclean elections that an operator has requested and that have had no response yet: the topic, by
    /// fault id and firing number.
    pending_requests: VecMap<(String, u32), String>,
}

impl Model {
    /// Returns whether an unclean leader election is allowed for this topic now.
    pub fn may_elect_unclean(&self, topic: &str) -> bool {
        self.enables_unclean(topic)
            || self.unclean.pending_requests.values().any(|requested| requested == topic)
    }

    /// Returns a topic's current `unclean.leader.election.enable`. A broker default that disables it again is
    /// ignored, because the topic may have its own value.
    pub fn enables_unclean(&self, topic: &str) -> bool {
        let by_default = self.config.unclean_by_default;
        let declared = self.config.topics.get(topic).filter(|_| !self.is_auto_created(topic));
        let planned = declared.map_or(by_default, |spec| spec.unclean_elections);
        let since = self.unclean.topics.get(topic).copied();
        // The metadata log tells when a change took effect, and the plan whether an operator asked for it.
        since.unwrap_or(planned || self.unclean.brokers == Some(true))
            && (planned
                || self.config.has_external_clients
                || self.past_topic_configs(topic).iter().any(|one| one.unclean_leader_election))
    }

    /// Records that a config was set or removed.
    pub(super) fn config_changed(&mut self, resource: &ConfigResource, name: &str, value: Option<&str>) {
        if name != ENABLE {
            return;
        }
        let value = value.map(|value| value == "true");
        match (resource.topic(), value) {
            (Some(topic), Some(value)) => drop(self.unclean.topics.insert(topic.to_owned(), value)),
            (Some(topic), None) => drop(self.unclean.topics.remove(topic)),
            (None, value) if *resource == ConfigResource::Brokers => self.unclean.brokers = value,
            (None, _) => {}
        }
    }

    /// Forgets the config of a deleted topic. A re-created one starts with the plan's settings.
    pub(super) fn configs_deleted(&mut self, topic: &str) {
        self.unclean.topics.remove(topic);
    }

    /// Records an operator's request for an unclean election, if this fault is one.
    pub(super) fn on_election_request(&mut self, data: &WorldEvent) {
        if let WorldEvent::FaultFired { id, n, .. } = data
            && let Some(topic) = self.config.unclean_requests.get(id).cloned()
        {
            self.unclean.pending_requests.insert((id.clone(), *n), topic);
        }
    }

    /// Records that the operator's election request got its response.
    pub(super) fn on_election_response(&mut self, fault: &str, n: u32) {
        self.unclean.pending_requests.remove(&(fault.to_owned(), n));
    }
}
