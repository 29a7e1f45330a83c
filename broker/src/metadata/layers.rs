//! Which value of a config is in force, and where it comes from (KIP-226).

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::{ELIGIBLE_LEADER_REPLICAS, MetadataImage, ResourceType};
use crate::config::{BrokerConfig, ConfigDef};
use crate::ids::NodeId;

/// Where a value comes from (`DescribeConfigsResponse.ConfigSource`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigSource {
    /// Set on the topic.
    Topic = 1,
    /// Set on this broker while it ran.
    Broker = 2,
    /// Set on all brokers.
    DefaultBroker = 3,
    /// The node's file.
    Static = 4,
    /// Nobody has set it.
    Default = 5,
    /// Set on the subscription.
    ClientMetrics = 7,
    /// Set on the group.
    Group = 8,
}

/// One config as a node sees it.
#[derive(Debug)]
pub struct InForce {
    /// `None`: it has none.
    pub value: Option<String>,
    /// Origin, name and value of all that could be in force, the one that is first.
    pub synonyms: Vec<(ConfigSource, String, String)>,
}

impl InForce {
    /// Where the value comes from.
    pub fn source(&self) -> ConfigSource {
        self.synonyms.first().map_or(ConfigSource::Default, |first| first.0)
    }
}

/// The values of a node's configs, the strongest first.
pub struct ConfigLayers<'a>(Vec<(ConfigSource, Cow<'a, BTreeMap<String, String>>)>);

impl<'a> ConfigLayers<'a> {
    /// Of a node with this file. `broker`: its id, if what is set on that counts.
    pub fn new(image: &'a MetadataImage, broker: Option<NodeId>, file: &'a BrokerConfig) -> Self {
        let own = broker.map(|_| (ConfigSource::Broker, Cow::Borrowed(image.broker_config(broker))));
        let of_all = (ConfigSource::DefaultBroker, Cow::Owned(Self::of_all_brokers(image, file)));
        ConfigLayers(
            own.into_iter().chain([of_all, (ConfigSource::Static, Cow::Borrowed(&file.given))]).collect(),
        )
    }

    /// What is set on all brokers: with eligible leader replicas `min.insync.replicas` always is (KIP-966).
    ///
    /// Differs from Kafka: its first value is no record; whoever starts the nodes writes it into the file of each.
    pub fn of_all_brokers(image: &MetadataImage, file: &BrokerConfig) -> BTreeMap<String, String> {
        let mut values = image.broker_config(None).clone();
        if image.features.contains_key(ELIGIBLE_LEADER_REPLICAS) {
            values
                .entry("min.insync.replicas".into())
                .or_insert_with(|| file.min_insync_replicas.to_string());
        }
        values
    }

    /// One of the node's own configs. Source: `ConfigHelper.configSynonyms`.
    pub fn of_broker(&self, config: &ConfigDef) -> InForce {
        let mut synonyms = self.synonyms(config);
        synonyms.drain(..synonyms.iter().take_while(|(_, name, _)| name != config.name).count());
        InForce { value: synonyms.first().map(|(.., value)| config.canonical(value)), synonyms }
    }

    /// A config of a topic, group or subscription that has `own` values.
    pub fn of(&self, resource: ResourceType, config: &ConfigDef, own: &BTreeMap<String, String>) -> InForce {
        let default = (config.default != "null").then(|| config.default.to_owned());
        let twin = config.synonyms().next().and_then(|twin| ConfigDef::find("broker", twin));
        let mut synonyms = twin.map_or_else(Vec::new, |twin| self.of_broker(twin).synonyms);
        if resource == ResourceType::Group && twin.is_none() {
            synonyms.extend(default.clone().map(|value| (ConfigSource::Default, config.name.into(), value)));
        }
        let Some(value) = own.get(config.name).map(|value| config.canonical(value)) else {
            let set = self.synonyms(config).into_iter().find(|(source, ..)| *source != ConfigSource::Default);
            let inherited = set.map(|(_, name, value)| in_milliseconds(&name, config.canonical(&value)));
            return InForce { value: inherited.or(default), synonyms };
        };
        let source = match resource {
            ResourceType::Group => ConfigSource::Group,
            ResourceType::ClientMetrics => ConfigSource::ClientMetrics,
            _ => ConfigSource::Topic,
        };
        synonyms.insert(0, (source, config.name.into(), value.clone()));
        InForce { value: Some(value), synonyms }
    }

    fn synonyms(&self, config: &ConfigDef) -> Vec<(ConfigSource, String, String)> {
        let set = self.0.iter().flat_map(|(source, values)| {
            config.synonyms().filter_map(|name| Some((*source, name, values.get(name)?.as_str())))
        });
        let defaults = config.synonyms().filter_map(|name| ConfigDef::find("broker", name));
        let all = set.chain(defaults.map(|one| (ConfigSource::Default, one.name, one.default)));
        all.filter(|one| one.2 != "null")
            .map(|(source, name, value)| (source, name.into(), value.into()))
            .collect()
    }
}

/// Brokers may say in hours or minutes what topics have in milliseconds.
fn in_milliseconds(name: &str, value: String) -> String {
    match (name.rsplit('.').next(), value.parse::<i64>()) {
        (Some("hours"), Ok(hours @ 0..)) => hours.saturating_mul(3_600_000).to_string(),
        (Some("minutes"), Ok(minutes @ 0..)) => minutes.saturating_mul(60_000).to_string(),
        _ => value,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hours_in_the_file_are_in_force_and_called_a_default() {
        let (image, hours) = (MetadataImage::default(), [("log.retention.hours".into(), "2".into())]);
        let file = BrokerConfig::from_map(&hours.into()).unwrap();
        let config = ConfigDef::find("topic", "retention.ms").unwrap();
        let found = ConfigLayers::new(&image, None, &file).of(ResourceType::Topic, config, &BTreeMap::new());
        assert_eq!((found.value.as_deref(), found.source()), (Some("7200000"), ConfigSource::Default));
    }
}
