//! The collected description of a real cluster, and the selection of its relevant configs.

use std::collections::{BTreeMap, BTreeSet};

use broker::config::BrokerConfig;
use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use scenarios::catalogue::{ConfigKind, ConfigRole, Effect, Section};
use scenarios::model::ConfigMap;

use crate::client::{ConsumerConfig, ProducerConfig};
use crate::language::LANGUAGE;

pub(super) const MIN_ISR: &str = "min.insync.replicas";

/// The description of a real cluster, using its real node ids.
#[derive(Debug, Default)]
pub struct ClusterDescription {
    pub(super) brokers: BTreeMap<i32, Broker>,
    pub(super) voters: BTreeSet<i32>,
    /// The configs of dedicated controllers.
    pub(super) controller: ConfigMap,
    pub(super) features: BTreeMap<String, i16>,
    /// The topics. The generated variants target the first.
    pub(super) topics: Vec<Topic>,
    pub(super) producers: Vec<ConfigMap>,
    pub(super) consumers: Vec<ConfigMap>,
    pub(super) groups: Vec<Group>,
    /// Notes for the user on assumptions and on surprising configs.
    notes: Vec<String>,
    /// The names of the configs and groups that were not imported, by reason.
    skipped: BTreeMap<&'static str, BTreeSet<String>>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Broker {
    pub rack: Option<String>,
    pub config: ConfigMap,
}

#[derive(Debug)]
pub(super) struct Topic {
    pub name: String,
    pub partitions: usize,
    pub replication_factor: usize,
    /// The replica assignment; empty if unknown.
    pub assignment: Vec<Vec<i32>>,
    pub config: ConfigMap,
}

#[derive(Debug, Default)]
pub(super) struct Group {
    pub id: String,
    pub members: usize,
    pub is_static: bool,
    /// The subscribed topics; empty if unknown.
    pub topics: BTreeSet<String>,
    pub config: ConfigMap,
}

impl ClusterDescription {
    /// Returns whether any broker is known.
    pub fn has_brokers(&self) -> bool {
        !self.brokers.is_empty()
    }

    /// Returns one message for each assumption and for each reason why something was not imported.
    pub fn remarks(&self) -> Vec<String> {
        let skipped = self.skipped.iter().map(|(why, names)| {
            format!("not imported, {why}: {}", Vec::from_iter(names.iter().map(String::as_str)).join(", "))
        });
        self.notes.iter().cloned().chain(skipped).map(|line| line.replace(char::is_control, " ")).collect()
    }

    /// Fills in defaults for whatever is unknown, and drops configs that Kafka ignores. `topics` names the
    /// topics to assume if none is known. Requires at least one broker.
    pub fn complete(&mut self, topics: &[String]) {
        if self.voters.is_empty() {
            self.voters = (-3..0).collect();
            self.note("the controllers are not known: 3 separate ones are assumed");
        }
        if self.topics.is_empty() {
            self.assume_topics(topics);
        }
        if !self.is_combined() {
            self.separate_roles();
        }
        let racks = self.brokers.values().filter(|broker| broker.rack.is_some()).count();
        if (1..self.brokers.len()).contains(&racks) {
            self.brokers.values_mut().for_each(|broker| broker.rack = None);
            self.skip("known for only some brokers", "broker.rack");
        }
        if self.producers.is_empty() {
            self.producers.push(ConfigMap::new());
            self.note("producers have the defaults of the Java client: add --from producer.properties");
        }
        if self.topics.len() > 1 {
            self.note(format!(
                "records are produced only to {}, the first topic; choose another with --topic",
                self.topics[0].name
            ));
        }
    }

    /// Returns whether every controller is also a broker.
    pub(super) fn is_combined(&self) -> bool {
        self.voters.iter().all(|id| self.brokers.contains_key(id))
    }

    pub(super) fn note(&mut self, note: impl Into<String>) {
        let note = note.into();
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    pub(super) fn skip(&mut self, why: &'static str, name: &str) {
        self.skipped.entry(why).or_default().insert(name.to_owned());
    }

    /// Returns the configs that the simulator models, and notes the names of the others.
    pub(super) fn import_configs(&mut self, section: Section, settings: ConfigMap) -> ConfigMap {
        let mut taken = ConfigMap::new();
        for (name, value) in settings {
            match import_value(section, &name, &value) {
                Ok(value) => _ = taken.insert(name, value),
                Err(why) => self.skip(why, &name),
            }
        }
        taken
    }

    /// Returns the highest value of a config across all nodes.
    pub(super) fn highest(&self, name: &str) -> Option<usize> {
        let configs = self.brokers.values().map(|broker| &broker.config).chain([&self.controller]);
        configs.filter_map(|config| config.get(name)?.parse().ok()).max()
    }

    fn assume_topics(&mut self, names: &[String]) {
        let partitions = self.highest("num.partitions").unwrap_or(1);
        let replication_factor =
            self.highest("default.replication.factor").unwrap_or(3).min(self.brokers.len());
        for name in names.iter().cloned().chain(names.is_empty().then(|| "orders".to_owned())) {
            self.note(format!("topic {name} is assumed, with partitions = {partitions} and replication_factor = {replication_factor}"));
            self.topics.push(Topic {
                name,
                partitions,
                replication_factor,
                assignment: Vec::new(),
                config: ConfigMap::new(),
            });
        }
    }

    /// Drops the configs that each role ignores. With eligible leader replicas, the controller's
    /// `min.insync.replicas` applies (KIP-966).
    fn separate_roles(&mut self) {
        if self.voters.iter().any(|id| self.brokers.contains_key(id)) {
            self.note("some controllers are also brokers: in the scenario all are separate");
        }
        let has_own_min_isr = self.features.get(ELIGIBLE_LEADER_REPLICAS) != Some(&0);
        let is_ignored = |name: &String, _: &mut String| {
            if name == MIN_ISR {
                has_own_min_isr
            } else {
                LANGUAGE.configs.role(name) == ConfigRole::Controllers
            }
        };
        let ignored: Vec<_> =
            self.brokers.values_mut().flat_map(|broker| broker.config.extract_if(.., is_ignored)).collect();
        for (name, value) in ignored {
            let default = LANGUAGE.configs.default(Section::Controller, &name).unwrap_or_default();
            let effective = self.controller.get(&name).map_or(default, String::as_str);
            if effective != value {
                self.note(format!("{name}={value} in a broker's file has NO EFFECT: the separate controllers' value applies, here {effective}"));
            }
        }
        let is_ignored = |name: &String, _: &mut String| LANGUAGE.configs.role(name) == ConfigRole::Brokers;
        for (name, _) in self.controller.extract_if(.., is_ignored).collect::<Vec<_>>() {
            self.skip("without effect in a controller's file", &name);
        }
    }
}

/// Returns a config value in the form that a scenario uses, or the reason it is not imported.
pub(super) fn import_value(section: Section, name: &str, value: &str) -> Result<String, &'static str> {
    const VALUE: &str = "with a value that is not understood";
    let spec = LANGUAGE.configs.find(section, name).ok_or("not known")?;
    if spec.effect != Effect::Modelled {
        return Err("not simulated");
    }
    let value = spec.kind.canonical(value).map_err(|_| VALUE)?;
    let alone = ConfigMap::from([(name.to_owned(), value.clone())]);
    // Class names can be validated only by the config parser that uses them.
    let is_known = !matches!(spec.kind, ConfigKind::Text | ConfigKind::List)
        || match section {
            Section::Broker | Section::Controller => BrokerConfig::from_map(&alone).is_ok(),
            Section::Producer => ProducerConfig::from_map(&alone).is_ok(),
            Section::Consumer if name != "group.remote.assignor" => ConsumerConfig::from_map(&alone).is_ok(),
            _ => true,
        };
    (is_known && !value.contains("${")).then_some(value).ok_or(VALUE)
}
