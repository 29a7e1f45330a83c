//! The configs of a client, under librdkafka's names.

use std::collections::BTreeMap;

use broker::config::ConfigError;
use broker::io::{Address, Listener};
use plan::config::{ConsumerConfig, ProducerConfig};
use scenarios::catalogue::{Section, librdkafka};
use scenarios::model::ConfigMap;

use super::ClientContext;
use super::error::{KafkaError, KafkaResult};
use super::types::RDKafkaConfRes::{RD_KAFKA_CONF_INVALID, RD_KAFKA_CONF_UNKNOWN};

/// The prefixes of the configs that are accepted without an effect: they change no result of a call.
const WITHOUT_EFFECT: [&str; 7] =
    ["compression.", "debug", "log.", "log_level", "socket.nagle.", "statistics.", "broker.address."];

/// A level of librdkafka's log. The simulated clients have no log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RDKafkaLogLevel {
    Emerg,
    Alert,
    Critical,
    Error,
    Warning,
    Notice,
    Info,
    Debug,
}

/// The configs from which a client is created.
#[derive(Debug, Clone, Default)]
pub struct ClientConfig(ConfigMap);

/// A client that can be created from configs.
pub trait FromClientConfig: Sized {
    /// Creates the client. See [`ClientConfig::create`].
    fn from_config(config: &ClientConfig) -> KafkaResult<Self>;
}

/// A client that can be created from configs and a context.
pub trait FromClientConfigAndContext<C: ClientContext>: Sized {
    /// Creates the client. See [`ClientConfig::create`].
    fn from_config_and_context(config: &ClientConfig, context: C) -> KafkaResult<Self>;
}

impl ClientConfig {
    /// Creates an empty set of configs.
    pub fn new() -> ClientConfig {
        ClientConfig::default()
    }

    /// Returns all configs that are set.
    pub fn config_map(&self) -> BTreeMap<&str, &str> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
    }

    /// Returns the value of a config, if it is set.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    /// Sets a config.
    pub fn set<K: Into<String>, V: Into<String>>(&mut self, key: K, value: V) -> &mut ClientConfig {
        self.0.insert(key.into(), value.into());
        self
    }

    /// Removes a config.
    pub fn remove<'a>(&'a mut self, key: &str) -> &'a mut ClientConfig {
        self.0.remove(key);
        self
    }

    /// Does nothing.
    pub fn set_log_level(&mut self, _log_level: RDKafkaLogLevel) -> &mut ClientConfig {
        self
    }

    /// Creates a client. Its `client.id` defaults to the name of the instance.
    ///
    /// # Errors
    ///
    /// Fails if librdkafka refuses the configs, or one that is not simulated differs from its default.
    pub fn create<T: FromClientConfig>(&self) -> KafkaResult<T> {
        T::from_config(self)
    }

    /// Like [`ClientConfig::create`], with a context for callbacks.
    pub fn create_with_context<C: ClientContext, T: FromClientConfigAndContext<C>>(
        &self,
        context: C,
    ) -> KafkaResult<T> {
        T::from_config_and_context(self, context)
    }

    /// Returns the simulated configs under Java's names, and the addresses of `bootstrap.servers`.
    pub(crate) fn translate(&self, section: Section) -> KafkaResult<(ConfigMap, Vec<Address>)> {
        let mut java = ConfigMap::new();
        for (name, value) in &self.0 {
            java.extend(translate(name, value)?);
        }
        if let Some(refusal) = scenarios::librdkafka_refusal(&java, section) {
            return Err(KafkaError::ClientCreation(refusal));
        }
        let servers = java.remove("bootstrap.servers").unwrap_or_default();
        let addresses = servers.split(',').map(address).collect::<Option<_>>().ok_or_else(|| {
            let expected = "expected the value of Application::bootstrap_servers";
            KafkaError::ClientCreation(format!("bootstrap.servers is {servers:?}: {expected}"))
        })?;
        Ok((java, addresses))
    }
}

/// Returns a config under Java's name; `None` if it has no effect.
fn translate(name: &str, value: &str) -> KafkaResult<Option<(String, String)>> {
    let refuse =
        |kind, why: &str| KafkaError::ClientConfig(kind, why.to_owned(), name.to_owned(), value.to_owned());
    if !librdkafka::is_known(name) {
        return Err(refuse(RD_KAFKA_CONF_UNKNOWN, "librdkafka has no such config:"));
    }
    let java = librdkafka::java_name(name);
    let rows = ProducerConfig::ROWS.iter().chain(ConsumerConfig::ROWS);
    if rows.map(|row| row.name).chain(["group.id", "group.instance.id"]).any(|simulated| simulated == java) {
        let value = librdkafka::java_value(name, value);
        let value = value.map_err(|invalid| refuse(RD_KAFKA_CONF_INVALID, &format!("{invalid}:")))?;
        return Ok(Some((java.to_owned(), value)));
    }
    let default = librdkafka::find(name).and_then(|property| property.default);
    if default.is_some_and(|default| default.eq_ignore_ascii_case(value))
        || WITHOUT_EFFECT.iter().any(|prefix| name.starts_with(prefix))
    {
        return Ok(None);
    }
    Err(refuse(RD_KAFKA_CONF_INVALID, "this config is not simulated, so leave it out in tests:"))
}

/// Converts the error of a value that the simulated client refuses.
pub(crate) fn invalid(error: ConfigError) -> KafkaError {
    let why = format!("expected {}:", error.expected);
    KafkaError::ClientConfig(RD_KAFKA_CONF_INVALID, why, error.name.to_string(), error.value.to_string())
}

/// Parses `host` or `host:port`.
fn address(server: &str) -> Option<Address> {
    match server.trim().split_once(':') {
        Some((host, port)) => Some(Address::new(host, port.parse().ok()?)),
        None => Some(Address::new(server.trim(), Listener::Client.port()))
            .filter(|address| !address.host.is_empty()),
    }
}

impl FromIterator<(String, String)> for ClientConfig {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(configs: I) -> ClientConfig {
        ClientConfig(configs.into_iter().collect())
    }
}

impl Extend<(String, String)> for ClientConfig {
    fn extend<I: IntoIterator<Item = (String, String)>>(&mut self, configs: I) {
        self.0.extend(configs);
    }
}
