//! The client library that an application uses, and its default configs.

use serde::{Deserialize, Serialize};

use super::ConfigMap;

pub(super) const LIBRARIES: &[&str] = &["java", "librdkafka"];

/// The configs that the coordinator controls under the consumer protocol. Clients reject them with
/// `group.protocol=consumer`. Source: KIP-848.
pub const CLASSIC_CONSUMER_CONFIGS: [&str; 3] =
    ["heartbeat.interval.ms", "partition.assignment.strategy", "session.timeout.ms"];

/// The configs of client-side task assignment in a stream application. They do not apply with
/// `group.protocol=streams` (KIP-1071).
pub const CLASSIC_STREAMS_CONFIGS: [&str; 4] = [
    "acceptable.recovery.lag",
    "max.warmup.replicas",
    "num.standby.replicas",
    "probing.rebalance.interval.ms",
];

/// A client library. Configs always use Java's names. Source of the defaults: librdkafka's
/// `CONFIGURATION.md`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientLibrary {
    /// Apache Kafka's Java client.
    #[default]
    Java,
    /// librdkafka, on which confluent-kafka and kcat are built.
    Librdkafka,
}

impl ClientLibrary {
    /// Returns whether this is the Java client, the default.
    pub fn is_java(&self) -> bool {
        *self == ClientLibrary::Java
    }

    /// Returns the given producer configs over this library's defaults. librdkafka's producer is not
    /// idempotent by default, and accepts records during an outage.
    pub fn producer_config(self, given: &ConfigMap) -> ConfigMap {
        let is_idempotent = given.get("enable.idempotence").is_some_and(|it| it == "true");
        let defaults = [
            ("delivery.timeout.ms", "300000"),
            ("enable.idempotence", "false"),
            ("max.in.flight.requests.per.connection", if is_idempotent { "5" } else { "1000000" }),
            ("metadata.recovery.strategy", "none"),
        ];
        self.with_defaults(&defaults, given)
    }

    /// Returns the given configs of a group member over this library's defaults.
    pub fn member_config(self, given: &ConfigMap) -> ConfigMap {
        self.with_defaults(&[("isolation.level", "read_committed")], given)
    }

    fn with_defaults(self, defaults: &[(&str, &str)], given: &ConfigMap) -> ConfigMap {
        let defaults = defaults
            .iter()
            .filter(|_| !self.is_java())
            .map(|(name, value)| (name.to_string(), value.to_string()));
        defaults.chain(given.clone()).collect()
    }
}
