//! Resolves the effective value of a config and its source (KIP-226).

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::{ELIGIBLE_LEADER_REPLICAS, MetadataImage, ResourceType};
use crate::config::{BrokerConfig, ConfigDef};
use crate::ids::NodeId;

/// The source of a config value (`DescribeConfigsResponse.ConfigSource`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigSource {
    /// A dynamic config of the topic.
    Topic = 1,
    /// A dynamic config of this broker.
    Broker = 2,
    /// A dynamic default for all brokers.
    DefaultBroker = 3,
    /// The node's static config file.
    Static = 4,
    /// The built-in default.
    Default = 5,
    /// A dynamic config of the client metrics subscription.
    ClientMetrics = 7,
    /// A dynamic config of the group.
    Group = 8,
}

/// The effective value of one config on a node, with its synonyms.
#[derive(Debug)]
pub struct EffectiveConfig {
    /// The effective value, or `None` if the config has no value.
    pub value: Option<String>,
    /// The source, name and value of every synonym, highest precedence first.
    pub synonyms: Vec<(ConfigSource, String, String)>,
}

impl EffectiveConfig {
    /// Returns the source of the effective value.
    pub fn source(&self) -> ConfigSource {
        self.synonyms.first().map_or(ConfigSource::Default, |first| first.0)
    }
}

/// A node's config values by source, highest precedence first, and the defaults in which its release differs.
pub struct ConfigLayers<'a>(
    Vec<(ConfigSource, Cow<'a, BTreeMap<String, String>>)>,
    Vec<(&'static str, &'static str)>,
);

impl<'a> ConfigLayers<'a> {
    /// Builds the layers for a node with the static config `static_config`. Per-broker dynamic configs are
    /// included only if `broker` is given.
    pub fn new(image: &'a MetadataImage, broker: Option<NodeId>, static_config: &'a BrokerConfig) -> Self {
        let overrides = broker.map(|_| (ConfigSource::Broker, Cow::Borrowed(image.broker_config(broker))));
        let defaults =
            (ConfigSource::DefaultBroker, Cow::Owned(Self::cluster_defaults(image, static_config)));
        let file = (ConfigSource::Static, Cow::Borrowed(&static_config.given));
        ConfigLayers(
            overrides.into_iter().chain([defaults, file]).collect(),
            static_config.release.broker_defaults(),
        )
    }

    /// Returns the cluster-wide dynamic defaults. With ELR enabled they always include `min.insync.replicas`
    /// (KIP-966).
    ///
    /// Differs from Kafka: the initial cluster-wide `min.insync.replicas` is not a metadata record. Every node
    /// has the first controller's value in its static config.
    pub fn cluster_defaults(image: &MetadataImage, static_config: &BrokerConfig) -> BTreeMap<String, String> {
        let mut values = image.broker_config(None).clone();
        if image.features.contains_key(ELIGIBLE_LEADER_REPLICAS) {
            values
                .entry("min.insync.replicas".into())
                .or_insert_with(|| static_config.min_insync_replicas.to_string());
        }
        values
    }

    /// Resolves a broker config. Source: `ConfigHelper.configSynonyms`.
    pub fn resolve_broker(&self, config: &ConfigDef) -> EffectiveConfig {
        let mut synonyms = self.synonyms(config);
        synonyms.drain(..synonyms.iter().take_while(|(_, name, _)| name != config.name).count());
        EffectiveConfig { value: synonyms.first().map(|(.., value)| config.canonical(value)), synonyms }
    }

    /// Resolves a config of a topic, group or client metrics subscription whose overrides are `overrides`.
    pub fn resolve(
        &self,
        resource: ResourceType,
        config: &ConfigDef,
        overrides: &BTreeMap<String, String>,
    ) -> EffectiveConfig {
        let default = if config.default != "null" { Some(self.default_of(config).to_owned()) } else { None };
        let synonym = config.synonyms().next().and_then(|synonym| ConfigDef::find("broker", synonym));
        let mut synonyms = synonym.map_or_else(Vec::new, |synonym| self.resolve_broker(synonym).synonyms);
        if resource == ResourceType::Group && synonym.is_none() {
            synonyms.extend(default.clone().map(|value| (ConfigSource::Default, config.name.into(), value)));
        }
        let Some(value) = overrides.get(config.name).map(|value| config.canonical(value)) else {
            let set = self.synonyms(config).into_iter().find(|(source, ..)| *source != ConfigSource::Default);
            let inherited = set.map(|(_, name, value)| in_milliseconds(&name, config.canonical(&value)));
            return EffectiveConfig { value: inherited.or(default), synonyms };
        };
        let source = match resource {
            ResourceType::Group => ConfigSource::Group,
            ResourceType::ClientMetrics => ConfigSource::ClientMetrics,
            _ => ConfigSource::Topic,
        };
        synonyms.insert(0, (source, config.name.into(), value.clone()));
        EffectiveConfig { value: Some(value), synonyms }
    }

    /// Returns the default of a config in the node's release. That of a topic config is its broker synonym's.
    fn default_of(&self, config: &ConfigDef) -> &'static str {
        let entry = self.1.iter().find(|(name, _)| config.synonyms().next() == Some(*name));
        entry.map_or(config.default, |(_, value)| value)
    }

    fn synonyms(&self, config: &ConfigDef) -> Vec<(ConfigSource, String, String)> {
        let set = self.0.iter().flat_map(|(source, values)| {
            config.synonyms().filter_map(|name| Some((*source, name, values.get(name)?.as_str())))
        });
        let defaults = config.synonyms().filter_map(|name| ConfigDef::find("broker", name));
        let all = set.chain(defaults.map(|def| (ConfigSource::Default, def.name, self.default_of(def))));
        all.filter(|setting| setting.2 != "null")
            .map(|(source, name, value)| (source, name.into(), value.into()))
            .collect()
    }
}

/// Converts a broker config given in hours or minutes to the milliseconds that topic configs use.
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
    fn static_retention_hours_take_effect_and_are_reported_as_a_default() {
        let image = MetadataImage::default();
        let hours = [("log.retention.hours".into(), "2".into())];
        let static_config = BrokerConfig::from_map(&hours.into()).unwrap();
        let config = ConfigDef::find("topic", "retention.ms").unwrap();
        let found = ConfigLayers::new(&image, None, &static_config).resolve(
            ResourceType::Topic,
            config,
            &BTreeMap::new(),
        );
        assert_eq!((found.value.as_deref(), found.source()), (Some("7200000"), ConfigSource::Default));
    }
}
