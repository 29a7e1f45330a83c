//! Configs that are parsed once and then shared.

use std::ops::Deref;
use std::sync::{Arc, LazyLock};

use broker::config::{BrokerConfig, ConfigError};
use scenarios::model::ConfigMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{ConsumerConfig, ProducerConfig, StreamsConfig};

/// The configs of one node or client: the names and values that the scenario sets, and their typed form `T`
/// with Kafka's defaults filled in.
///
/// It is immutable, so the two cannot disagree, and cheap to clone. It dereferences to the names and values,
/// and is compared and serialised as those.
#[derive(Debug, Clone)]
pub struct Configs<T>(Arc<(ConfigMap, T)>);

/// A typed config that can be built from Kafka's config names and values.
pub trait FromConfigMap: Sized {
    /// Builds the config from the defaults, overridden by `values`.
    ///
    /// # Errors
    ///
    /// Fails if a value is invalid, or two values conflict.
    fn from_config_map(values: &ConfigMap) -> Result<Self, ConfigError>;

    /// Like [`from_config_map`](Self::from_config_map), with the same defaults as this config.
    fn with_values(&self, values: &ConfigMap) -> Result<Self, ConfigError> {
        Self::from_config_map(values)
    }
}

/// The typed configs of a group member. A scenario sets those of all its clients in one table.
#[derive(Debug, Clone)]
pub struct MemberConfig {
    /// The config of the member's consumer.
    pub consumer: ConsumerConfig,
    /// The config of its producer; unused if the member writes nothing.
    pub producer: ProducerConfig,
    /// The config of Kafka Streams; unused unless the member is an instance of a stream application.
    pub streams: StreamsConfig,
}

impl<T: FromConfigMap> Configs<T> {
    /// Parses config names and values.
    ///
    /// # Errors
    ///
    /// Fails if a value is invalid, or two values conflict.
    pub fn parse(values: ConfigMap) -> Result<Self, ConfigError> {
        let typed = T::from_config_map(&values)?;
        Ok(Configs(Arc::new((values, typed))))
    }

    /// Returns these configs with one value set.
    ///
    /// # Errors
    ///
    /// Fails if the value is invalid, or conflicts with another.
    pub fn with(&self, name: &str, value: &str) -> Result<Self, ConfigError> {
        let mut values = ConfigMap::clone(self);
        values.insert(name.to_owned(), value.to_owned());
        let typed = self.typed().with_values(&values)?;
        Ok(Configs(Arc::new((values, typed))))
    }

    /// Returns the typed values, including the defaults.
    pub fn typed(&self) -> &T {
        &self.0.1
    }
}

impl<T: FromConfigMap> Default for Configs<T> {
    fn default() -> Self {
        Self::parse(ConfigMap::new()).expect("the defaults are valid")
    }
}

impl Configs<BrokerConfig> {
    /// Returns what a node of this release makes of the same file.
    pub fn in_release(&self, release: broker::release::Release) -> Self {
        Configs(Arc::new((ConfigMap::clone(self), self.typed().in_release(release))))
    }

    /// Returns the configs of a node that sets nothing.
    pub fn defaults() -> &'static Self {
        static DEFAULTS: LazyLock<Configs<BrokerConfig>> = LazyLock::new(|| Configs(Arc::default()));
        &DEFAULTS
    }
}

impl<T> Deref for Configs<T> {
    type Target = ConfigMap;

    fn deref(&self) -> &ConfigMap {
        &self.0.0
    }
}

impl<T> PartialEq for Configs<T> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl<T> Eq for Configs<T> {}

impl<T> Serialize for Configs<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (**self).serialize(serializer)
    }
}

impl<'de, T: FromConfigMap> Deserialize<'de> for Configs<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse(ConfigMap::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

impl FromConfigMap for BrokerConfig {
    fn with_values(&self, values: &ConfigMap) -> Result<Self, ConfigError> {
        Ok(Self::from_map(values)?.in_release(self.release))
    }

    fn from_config_map(values: &ConfigMap) -> Result<Self, ConfigError> {
        Self::from_map(values)
    }
}

impl FromConfigMap for ProducerConfig {
    fn from_config_map(values: &ConfigMap) -> Result<Self, ConfigError> {
        Self::from_map(values)
    }
}

impl FromConfigMap for ConsumerConfig {
    fn from_config_map(values: &ConfigMap) -> Result<Self, ConfigError> {
        Self::from_map(values)
    }
}

impl FromConfigMap for MemberConfig {
    fn from_config_map(values: &ConfigMap) -> Result<Self, ConfigError> {
        Ok(MemberConfig {
            consumer: ConsumerConfig::from_map(values)?,
            producer: ProducerConfig::from_map(values)?,
            streams: StreamsConfig::from_map(values)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Acks;

    #[test]
    fn configs_are_serialised_as_written_and_validated_when_read() {
        let read = serde_json::from_str::<Configs<ProducerConfig>>;
        let configs = read(r#"{"acks":"1"}"#).unwrap();
        assert_eq!(configs.typed().acks, Acks::Leader);
        assert_eq!(serde_json::to_string(&configs).unwrap(), r#"{"acks":"1"}"#);
        assert!(read(r#"{"acks":"2"}"#).unwrap_err().to_string().contains("acks"));
    }
}
