//! The effective configs of each node over time: those of topics, replication throttles and client quotas.
//!
//! The values come from the plan and the operator's requests (`config_changes.rs`). Nodes learn of a change at
//! different times, so an old value stays possible on a node until it must have applied the change.

use std::collections::BTreeMap;

use broker::collections::VecMap;
use broker::config::{BrokerConfig, TopicConfig};
use broker::ids::Offset;
use broker::time::{Duration, Instant};
use broker::trace::ConfigResource;
use plan::trace::HostState;
use plan::{HostId, HostKind, Plan};
use scenarios::model::ConfigMap;

use super::Model;
use super::config_changes::{initial_overrides, quota_resource};

/// The time within which a node applies metadata that it knows to be committed. Source: ours.
pub const LOAD_TIME: Duration = Duration::from_secs(1);
/// The time without faults, on top of a broker's session timeout, within which a broker in ZooKeeper mode learns of a
/// change, and a task of tiered storage finishes the work that it began before. Source: ours.
///
/// Limit (checks): in a cluster that starts in ZooKeeper mode or has tiered storage, a broker may use the old
/// value of a changed config until the cluster has been undisturbed for a broker's session timeout + 10 s.
const PROPAGATION_TIME: Duration = Duration::from_secs(10);
/// The name under which the configs of all topics without overrides are kept.
const ANY_TOPIC: &str = "";

/// The values of a setting, oldest first, each with the index of the change that has replaced it.
#[derive(Debug, Clone)]
struct History<T>(Vec<(T, Option<usize>)>);

impl<T> Default for History<T> {
    fn default() -> Self {
        History(Vec::new())
    }
}

impl<T: PartialEq> History<T> {
    fn set(&mut self, value: T, change: usize) {
        match self.0.last_mut() {
            Some((last, _)) if *last == value => return,
            Some((_, replaced_by)) => *replaced_by = Some(change),
            None => {}
        }
        self.0.push((value, None));
    }

    /// Returns the values that are left after this many changes.
    fn after(&self, applied: usize) -> impl Iterator<Item = &T> {
        let replaced = self.0.partition_point(|(_, by)| by.is_some_and(|by| by < applied));
        self.0[replaced..].iter().map(|(value, _)| value)
    }
}

/// A part of a node that has configs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Broker,
    Controller,
}

#[derive(Debug, Clone, Default)]
struct TopicSettings {
    /// The distinct configs so far.
    past: Vec<TopicConfig>,
    /// Those of them that some node may use now.
    possible: Vec<TopicConfig>,
    /// The indexes in `past` of the configs on each node.
    nodes: VecMap<(HostId, Role), History<usize>>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Settings {
    /// The newest dynamic configs and quotas.
    pub values: BTreeMap<ConfigResource, ConfigMap>,
    /// The event at which the operator began the last request that has taken effect.
    pub last_request: u64,
    /// The static configs of the nodes that have been upgraded, with the defaults of their present release.
    upgraded: VecMap<HostId, BrokerConfig>,
    /// The end of the metadata log after each change, and its time.
    changes: Vec<(Offset, Instant)>,
    /// For each node, the times by which it had applied the changes.
    applied: VecMap<HostId, Vec<Instant>>,
    /// When to look again for nodes that have applied changes; `None` if all have.
    next_check: Option<Instant>,
    nodes: VecMap<(HostId, Role), History<BrokerConfig>>,
    topics: VecMap<String, TopicSettings>,
    quotas: History<BTreeMap<ConfigResource, ConfigMap>>,
}

impl Settings {
    pub(super) fn new(plan: &Plan) -> Settings {
        let mut settings = Settings::default();
        for (topic, overrides) in
            initial_overrides(plan).into_iter().chain([(ANY_TOPIC.to_owned(), ConfigMap::new())])
        {
            // Unlike a topic that appears later, these never have the configs of `ANY_TOPIC`.
            settings.topics.insert(topic.clone(), TopicSettings::default());
            settings.values.insert(ConfigResource::Topic(topic), overrides);
        }
        settings.resolve_nodes(plan);
        settings
    }

    fn resolve_nodes(&mut self, plan: &Plan) {
        for (host, planned) in plan.hosts() {
            let HostKind::Node { node_id, is_broker, is_controller } = planned.kind else { continue };
            self.applied.entry(host).or_default();
            let file = self.upgraded.get(&host).unwrap_or(planned.config.typed());
            let shared = file.with_overrides(self.values.get(&ConfigResource::Brokers));
            let node_config = shared.with_overrides(self.values.get(&ConfigResource::Broker(node_id)));
            if is_broker {
                self.nodes
                    .entry((host, Role::Broker))
                    .or_default()
                    .set(node_config.clone(), self.changes.len());
            }
            if is_controller || plan.is_zookeeper_mode() {
                self.nodes.entry((host, Role::Controller)).or_default().set(node_config, self.changes.len());
            }
        }
        for topic in
            self.values.keys().filter_map(ConfigResource::topic).map(str::to_owned).collect::<Vec<_>>()
        {
            self.resolve_topic(&topic);
        }
    }

    fn resolve_topic(&mut self, name: &str) {
        let mut topic = self.topic(name).cloned().unwrap_or_default();
        let overrides = &self.values[&ConfigResource::Topic(name.to_owned())];
        for (node, history) in &self.nodes {
            let Some(Ok(config)) = history.0.last().map(|(node, _)| TopicConfig::resolve(node, overrides))
            else {
                continue;
            };
            index_in(&mut topic.possible, &config);
            topic.nodes.entry(*node).or_default().set(index_in(&mut topic.past, &config), self.changes.len());
        }
        self.topics.insert(name.to_owned(), topic);
    }

    fn topic(&self, name: &str) -> Option<&TopicSettings> {
        self.topics.get(name).or_else(|| self.topics.get(ANY_TOPIC))
    }

    /// Returns how many changes a node must have applied by an instant.
    fn applied_by(&self, host: HostId, at: Instant) -> usize {
        self.applied.get(&host).map_or(0, |times| times.partition_point(|time| *time <= at))
    }
}

/// Returns the index of a config in a list, to which it is added if necessary.
fn index_in(configs: &mut Vec<TopicConfig>, config: &TopicConfig) -> usize {
    configs.iter().position(|other| other == config).unwrap_or_else(|| {
        configs.push(config.clone());
        configs.len() - 1
    })
}

impl Model {
    /// Returns every configuration that some node may apply to a topic now.
    pub fn topic_configs(&self, topic: &str) -> &[TopicConfig] {
        self.settings.topic(topic).map_or(&[], |topic| &topic.possible)
    }

    /// Returns a topic's `min.insync.replicas` on each controller, without the dynamic configs of single nodes.
    pub fn shared_min_isrs<'a>(&'a self, topic: &str) -> impl Iterator<Item = i32> + use<'a> {
        let Settings { values, nodes, upgraded, .. } = &self.settings;
        let overrides = values.get(&ConfigResource::Topic(topic.to_owned())).cloned().unwrap_or_default();
        nodes.keys().filter(|(_, role)| *role == Role::Controller).filter_map(move |(host, _)| {
            let file = upgraded.get(host).unwrap_or(self.config.plan.hosts[host.0 as usize].config.typed());
            let shared = file.with_overrides(values.get(&ConfigResource::Brokers));
            Some(TopicConfig::resolve(&shared, &overrides).ok()?.min_insync_replicas)
        })
    }

    /// Returns whether a log has ever needed only this many in-sync replicas, on any node.
    pub(super) fn was_min_isr_valid(&self, log: usize, min_isr: i32) -> bool {
        let log = self.log(log);
        let mut configs = self.past_topic_configs(&log.id.partition.topic).iter();
        log.copies.fewest_replicas <= min_isr as usize
            || configs.any(|config| config.min_insync_replicas <= min_isr)
    }

    /// Returns whether a topic's `min.insync.replicas` has changed on any node.
    pub fn has_changed_min_isr(&self, topic: &str) -> bool {
        let Some(topic) = self.settings.topic(topic) else { return false };
        let differ = |pair: &[(usize, Option<usize>)]| {
            topic.past[pair[0].0].min_insync_replicas != topic.past[pair[1].0].min_insync_replicas
        };
        topic.nodes.values().any(|history| history.0.windows(2).any(differ))
    }

    /// Returns every configuration that a topic has had on any node.
    pub fn past_topic_configs(&self, topic: &str) -> &[TopicConfig] {
        self.settings.topic(topic).map_or(&[], |topic| &topic.past)
    }

    /// Returns the configurations that one broker may have applied to a topic since an instant, oldest first.
    pub fn topic_configs_on<'a>(
        &'a self,
        host: HostId,
        topic: &str,
        since: Instant,
    ) -> impl Iterator<Item = &'a TopicConfig> + use<'a> {
        let applied = self.settings.applied_by(host, since);
        let on_broker = self
            .settings
            .topic(topic)
            .and_then(|topic| Some((topic, topic.nodes.get(&(host, Role::Broker))?)));
        on_broker
            .into_iter()
            .flat_map(move |(topic, history)| history.after(applied).map(|index| &topic.past[*index]))
    }

    /// Returns the lowest rate of a client's quota that a broker may have applied since an instant, in bytes per second.
    pub fn lowest_quota(&self, host: HostId, client_id: &str, name: &str, since: Instant) -> Option<u64> {
        let by_precedence = [Some(client_id), None].map(quota_resource);
        let versions = self.settings.quotas.after(self.settings.applied_by(host, since));
        versions
            .filter_map(|quotas| {
                by_precedence.iter().find_map(|owner| quotas.get(owner)?.get(name)?.parse().ok())
            })
            .min()
    }

    /// Returns whether an unclean leader election is allowed for this topic now: it is enabled, or an operator's request
    /// for one may still be executed.
    pub fn may_elect_unclean(&self, topic: &str) -> bool {
        let mut pending = self
            .firings
            .requests()
            .filter(|(firing, _)| firing.end.is_none() || firing.has_abandoned_attempt);
        self.enables_unclean(topic)
            || self.external.is_electing_unclean(topic)
            || pending.any(|(_, operation)| operation.unclean_election_topic() == Some(topic))
    }

    /// Returns a topic's `unclean.leader.election.enable` on the controller, which uses a change at once. In ZooKeeper
    /// mode it has the default of the broker that it runs on.
    pub fn enables_unclean(&self, name: &str) -> bool {
        let Some(topic) = self.settings.topic(name) else { return false };
        let overrides = self.settings.values.get(&ConfigResource::Topic(name.to_owned()));
        if self.cluster.is_zookeeper_mode()
            && overrides.is_none_or(|overrides| !overrides.contains_key("unclean.leader.election.enable"))
        {
            return topic.possible.iter().any(|config| config.unclean_leader_election);
        }
        let controllers = topic.nodes.iter().filter(|((_, role), _)| *role == Role::Controller);
        controllers
            .filter_map(|(_, history)| history.0.last())
            .any(|(index, _)| topic.past[*index].unclean_leader_election)
    }

    /// Returns whether every node must have applied all changes of settings, and the plan has them all.
    pub fn are_settings_applied(&self) -> bool {
        self.settings.next_check.is_none() && !self.config.has_external_clients
    }

    /// Changes the dynamic configs of a resource.
    pub(super) fn change_configs(&mut self, resource: &ConfigResource, edit: impl FnOnce(&mut ConfigMap)) {
        let before = self.settings.values.get(resource).cloned().unwrap_or_default();
        let mut values = before.clone();
        edit(&mut values);
        if values == before {
            return;
        }
        let settings = &mut self.settings;
        settings.values.insert(resource.clone(), values);
        match resource {
            ConfigResource::Topic(topic) => settings.resolve_topic(topic),
            ConfigResource::Broker(_) | ConfigResource::Brokers => settings.resolve_nodes(&self.config.plan),
            ConfigResource::Quota(_) => {
                let quotas = settings.values.clone().split_off(&ConfigResource::Quota(String::new()));
                settings.quotas.set(quotas, settings.changes.len())
            }
            ConfigResource::Other(..) => return,
        }
        self.await_settings();
    }

    /// Gives a node the defaults and the behaviour of another release.
    pub(super) fn change_release(&mut self, host: HostId, release: broker::release::Release) {
        let file = self.config.plan.hosts[host.0 as usize].config.typed();
        self.settings.upgraded.insert(host, file.in_release(release));
        self.settings.resolve_nodes(&self.config.plan);
        self.await_settings();
    }

    /// Notes a change of settings, which each node applies in its own time.
    fn await_settings(&mut self) {
        self.settings.changes.push((self.cluster.last_change + 1, self.now));
        self.settings.next_check = Some(self.now);
    }

    /// Records a new high watermark of a node's metadata log.
    pub(super) fn on_metadata_fetched(&mut self, host: HostId, end: Offset) {
        let (fetched, at) = self.hosts[host.0 as usize].fetched_metadata;
        let is_loaded =
            self.now - at >= LOAD_TIME && self.now - at >= LOAD_TIME + self.clock_drift(host, at).1;
        if is_loaded && !self.cluster.is_zookeeper_broker(host) {
            let host = &mut self.hosts[host.0 as usize];
            host.applied_metadata = fetched;
            host.fetched_metadata = (end, self.now);
        }
    }

    /// Drops the old values that a node can no longer use.
    pub(super) fn retire_settings(&mut self) {
        if self.settings.next_check.is_none_or(|at| self.now < at) {
            return;
        }
        self.settings.next_check = None;
        for (_, host) in self.cluster.nodes() {
            let pending = &self.settings.changes[self.settings.applied_by(host, self.now)..];
            let count =
                pending.iter().take_while(|(end, at)| self.must_have_applied(host, *end, *at)).count();
            if count < pending.len() {
                self.settings.next_check = Some(self.now + LOAD_TIME);
            }
            self.settings.applied.entry(host).or_default().extend(std::iter::repeat_n(self.now, count));
        }
        for topic in self.settings.topics.values_mut().filter(|topic| topic.possible.len() > 1) {
            topic.possible.clear();
            for ((host, _), history) in &topic.nodes {
                for index in history.after(self.settings.applied[host].len()) {
                    index_in(&mut topic.possible, &topic.past[*index]);
                }
            }
        }
    }

    fn must_have_applied(&self, host: HostId, end: Offset, at: Instant) -> bool {
        let is_reported = !self.config.is_zookeeper_mode() && self.config.tiered_storage.is_none();
        if is_reported && self.hosts[host.0 as usize].applied_metadata >= end {
            return true;
        }
        let bound = self.config.broker_session_timeout + PROPAGATION_TIME;
        let is_following = match self.cluster.state(host) {
            HostState::Up => self.node_of(host).and_then(|node| self.cluster.is_fenced(node)) != Some(true),
            state => state == HostState::Down,
        };
        let has_had_time = || self.fault_free_since().is_some_and(|since| self.now > since.max(at) + bound);
        is_following && has_had_time() && self.can_propagate_metadata()
    }

    /// Returns whether a controller runs, and nothing holds back its changes from the brokers.
    fn can_propagate_metadata(&self) -> bool {
        let has_controller = self.cluster.controller().is_some_and(|controller| self.is_running(controller));
        let lacks_zookeeper = self.uses_zookeeper() && !self.has_zookeeper_quorum();
        has_controller && !lacks_zookeeper && self.write_behind_since().is_none()
    }
}
