//! Topic settings according to the plan and the operator's changes. What brokers and controllers claim is not
//! consulted.

use broker::collections::VecMap;
use broker::config::TopicConfig;
use broker::time::{Duration, Instant};
use broker::trace::{ConfigResource, MetadataEvent, Observation};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, HostState, TraceEvent, WorldEvent};
use scenarios::model::{AlterTarget, ConfigMap};

use super::Model;
use crate::PlannedSettings;

/// The time allowed, on top of `broker.session.timeout.ms`, for every node to apply a change and to finish
/// work that it began under the old value.
const PROPAGATION_TIME: Duration = Duration::from_secs(10);

/// The dynamic configuration of the cluster at one point in time.
#[derive(Debug, Clone, Default)]
struct DynamicConfigs {
    /// The default of all brokers.
    brokers: ConfigMap,
    /// The brokers with values of their own.
    by_broker: VecMap<u32, ConfigMap>,
    topics: VecMap<String, ConfigMap>,
}

#[derive(Debug, Clone)]
enum ConfigChange {
    /// An operator's request, identified by its fault. `is_done` is set once the operator has the response.
    Alter { fault: String, of: AlterTarget, values: ConfigMap, is_done: bool },
    /// An override of a topic of MirrorMaker was set or deleted.
    Committed { topic: String, name: String, value: Option<String> },
    /// A topic was re-created with these overrides.
    Create { topic: String, values: ConfigMap },
}

/// Configurations by topic.
#[derive(Debug, Clone, Default)]
struct PossibleConfigs {
    topics: VecMap<String, Vec<TopicConfig>>,
    /// The configurations of topics that the plan does not name.
    defaults: Vec<TopicConfig>,
}

/// The configurations that may be in force for each topic.
///
/// Nodes may have different files and learn of a change at different times. The old value therefore stays
/// possible until the cluster has been undisturbed for long enough after the change.
#[derive(Debug, Clone, Default)]
pub(super) struct Settings {
    /// The configuration that every node has applied.
    applied: DynamicConfigs,
    /// The config changes that some node may not have applied yet, oldest first.
    pending: Vec<ConfigChange>,
    changed_at: Instant,
    current: PossibleConfigs,
    past: PossibleConfigs,
}

impl DynamicConfigs {
    fn apply(&mut self, change: &ConfigChange) {
        match change {
            ConfigChange::Alter { of, values, .. } => match of {
                AlterTarget::Topic(topic) => self.topics.entry(topic.clone()).or_default(),
                AlterTarget::Broker(broker) => self.by_broker.entry(*broker).or_default(),
                AlterTarget::Brokers => &mut self.brokers,
            }
            .extend(values.clone()),
            ConfigChange::Committed { topic, name, value } => {
                let own = self.topics.entry(topic.clone()).or_default();
                own.remove(name);
                own.extend(value.clone().map(|value| (name.clone(), value)));
            }
            ConfigChange::Create { topic, values } => _ = self.topics.insert(topic.clone(), values.clone()),
        }
    }

    /// Returns the configuration of a topic with these overrides on each kind of node.
    fn on_each_node(&self, planned: &PlannedSettings, own: &ConfigMap) -> Vec<TopicConfig> {
        let none = ConfigMap::new();
        let mut configs = Vec::new();
        for single in std::iter::once(&none).chain(self.by_broker.values()) {
            let nodes = planned.nodes.iter().map(|node| node.with_overrides([&self.brokers, single]));
            configs.extend(nodes.filter_map(|node| TopicConfig::resolve(&node, own).ok()));
        }
        configs
    }
}

impl PossibleConfigs {
    fn add(&mut self, dynamic: &DynamicConfigs, planned: &PlannedSettings) {
        for (topic, own) in &dynamic.topics {
            let known = self.topics.entry(topic.clone()).or_insert_with(|| self.defaults.clone());
            let Some(choices) = planned.initial_min_isr.get(topic) else {
                add_new(known, dynamic.on_each_node(planned, own));
                continue;
            };
            for min_isr in choices {
                let mut own = own.clone();
                own.entry("min.insync.replicas".to_owned()).or_insert_with(|| min_isr.to_string());
                add_new(known, dynamic.on_each_node(planned, &own));
            }
        }
        add_new(&mut self.defaults, dynamic.on_each_node(planned, &ConfigMap::new()));
    }

    fn of(&self, topic: &str) -> &[TopicConfig] {
        self.topics.get(topic).unwrap_or(&self.defaults)
    }
}

fn add_new(known: &mut Vec<TopicConfig>, configs: Vec<TopicConfig>) {
    for config in configs {
        if !known.contains(&config) {
            known.push(config);
        }
    }
}

impl Settings {
    pub(super) fn new(planned: &PlannedSettings) -> Settings {
        let topics = planned.topics.iter().map(|(topic, own)| (topic.clone(), own.clone())).collect();
        let mut settings = Settings {
            applied: DynamicConfigs { topics, ..DynamicConfigs::default() },
            ..Settings::default()
        };
        settings.derive(planned);
        settings
    }

    /// Processes an event. Returns whether it changed the pending changes.
    fn record(&mut self, event: &TraceEvent, is_recreated: bool, planned: &PlannedSettings) -> bool {
        let in_progress =
            || self.pending.iter().position(|one| matches!(one, ConfigChange::Alter { is_done: false, .. }));
        match &event.data {
            EventData::World(WorldEvent::FaultFired { id, .. }) => {
                let Some((of, values)) = planned.changes.get(id).cloned() else { return false };
                self.pending.push(ConfigChange::Alter { fault: id.clone(), of, values, is_done: false });
            }
            EventData::Client(HistoryEvent::Operated { fault: done, refused, .. }) => {
                let is_targeted = |one: &ConfigChange| matches!(one, ConfigChange::Alter { fault, is_done: false, .. } if fault == done);
                let Some(index) = self.pending.iter().position(is_targeted) else { return false };
                match &mut self.pending[index] {
                    ConfigChange::Alter { is_done, .. } if refused.is_none() => *is_done = true,
                    _ => _ = self.pending.remove(index),
                }
            }
            EventData::Node(Observation::MetadataCommitted {
                record: MetadataEvent::ConfigChanged { resource, name, value },
                ..
            }) if let Some(topic) = resource.topic()
                && planned.has_mirrored_topics
                && (!planned.topics.contains_key(topic)
                    || planned.copies.iter().any(|copy| copy == topic)) =>
            {
                self.pending.push(ConfigChange::Committed {
                    topic: topic.to_owned(),
                    name: name.clone(),
                    value: value.clone(),
                })
            }
            // A client may have created it, without overrides. The operator's overrides follow in the same
            // batch.
            EventData::Node(Observation::MetadataCommitted {
                record: MetadataEvent::TopicCreated { topic, .. },
                ..
            }) if is_recreated => {
                let index = in_progress().unwrap_or(self.pending.len());
                self.pending.insert(
                    index,
                    ConfigChange::Create { topic: topic.to_string(), values: ConfigMap::new() },
                );
            }
            EventData::Node(Observation::MetadataCommitted {
                record: MetadataEvent::ConfigChanged { resource, name, value },
                ..
            }) => {
                let last = in_progress().unwrap_or(self.pending.len()).checked_sub(1);
                match last.map(|last| &mut self.pending[last]) {
                    Some(ConfigChange::Create { topic, values }) if event.at == self.changed_at => {
                        if resource.topic() == Some(topic) {
                            *values = planned.topics.get(topic).cloned().unwrap_or_default();
                        }
                    }
                    _ => match self.late_change(resource, name, value.as_deref()) {
                        Some(change) => self.pending.push(change),
                        None => return false,
                    },
                }
            }
            _ => return false,
        }
        self.changed_at = event.at;
        true
    }

    /// Returns the change that a committed value repeats, if the operator has requested it and it is committed
    /// out of turn. A broker may apply an attempt that has timed out after the requests that followed it.
    fn late_change(
        &self,
        resource: &ConfigResource,
        name: &str,
        value: Option<&str>,
    ) -> Option<ConfigChange> {
        let mut is_late = false;
        self.pending.iter().rev().find_map(|change| {
            let ConfigChange::Alter { fault, of, values, is_done } = change else { return None };
            is_late |= is_done;
            let own = values.get(name).filter(|own| {
                is_late && super::throttles::resource_of(of) == *resource && Some(own.as_str()) == value
            })?;
            let values = ConfigMap::from([(name.to_owned(), own.clone())]);
            Some(ConfigChange::Alter { fault: fault.clone(), of: of.clone(), values, is_done: true })
        })
    }

    /// Derives the possible configurations: a node has applied any prefix of the pending changes.
    fn derive(&mut self, planned: &PlannedSettings) {
        let mut dynamic = self.applied.clone();
        self.current = PossibleConfigs::default();
        for change in std::iter::once(None).chain(self.pending.iter().map(Some)) {
            change.into_iter().for_each(|change| dynamic.apply(change));
            self.current.add(&dynamic, planned);
            self.past.add(&dynamic, planned);
        }
    }
}

impl Model {
    /// Returns every configuration that a node may apply to a topic now, by the plan and the operator's
    /// changes.
    pub fn topic_configs(&self, topic: &str) -> &[TopicConfig] {
        self.settings.current.of(topic)
    }

    /// Returns whether every node must have applied all changes of settings, and the plan has them all.
    pub fn are_settings_applied(&self) -> bool {
        self.settings.pending.is_empty() && !self.config.has_external_clients
    }

    /// Returns the configuration of a topic on one broker, without the changes that it may not have
    /// [applied](Self::are_settings_applied). It is unknown for a topic that a client has created.
    pub fn topic_config_on(&self, host: HostId, topic: &str) -> Option<TopicConfig> {
        let applied = &self.settings.applied;
        let own = applied.by_broker.get(&self.node_of(host)?.0.unsigned_abs());
        let broker = self
            .config
            .settings
            .brokers
            .get(&host)?
            .with_overrides([&applied.brokers].into_iter().chain(own));
        TopicConfig::resolve(&broker, applied.topics.get(topic)?).ok()
    }

    /// Returns every configuration that a topic may have had so far, for effects that show long after their
    /// cause.
    pub fn past_topic_configs(&self, topic: &str) -> &[TopicConfig] {
        self.settings.past.of(topic)
    }

    /// Records the change of settings that this event begins, completes or withdraws.
    pub(super) fn change_settings(&mut self, event: &TraceEvent) {
        let is_recreated = matches!(&event.data,
            EventData::Node(Observation::MetadataCommitted { record: MetadataEvent::TopicCreated { topic, .. }, .. })
                if self.is_topic_deleted(topic));
        if self.settings.record(event, is_recreated, &self.config.settings) {
            self.settings.derive(&self.config.settings);
        }
    }

    /// Drops old values once no node can still use them.
    #[inline]
    pub(super) fn retire_settings(&mut self) {
        if !self.settings.pending.is_empty() && self.have_changes_propagated() {
            std::mem::take(&mut self.settings.pending)
                .iter()
                .for_each(|one| self.settings.applied.apply(one));
            self.settings.derive(&self.config.settings);
        }
    }

    fn have_changes_propagated(&self) -> bool {
        let Some(since) = self.undisturbed_since() else { return false };
        let bound = self.config.broker_session_timeout + self.nodes_clock_loss() + PROPAGATION_TIME;
        let is_following = |(node, host)| match self.cluster.state(host) {
            HostState::Up => self.cluster.is_fenced(node) != Some(true),
            state => state == HostState::Down,
        };
        self.now > since.max(self.settings.changed_at) + bound
            && self.config.has_steady_network
            && self
                .settings
                .pending
                .iter()
                .all(|one| !matches!(one, ConfigChange::Alter { is_done: false, .. }))
            && self.cluster.controller().is_some()
            && (!self.uses_zookeeper() || self.has_zookeeper_quorum())
            && self.write_behind_since().is_none()
            && self.cluster.nodes().all(is_following)
    }
}
