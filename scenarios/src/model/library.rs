//! The client library that an application uses, and its default configs.

use serde::{Deserialize, Serialize};

use super::ConfigMap;
use crate::catalogue::librdkafka;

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

/// The defaults of librdkafka's producer that differ from Java's, under Java's names.
///
/// Differs from Kafka (affects results): the default `client.id` of a librdkafka client is its name, not
/// `rdkafka`, so clients do not share a quota by default.
const LIBRDKAFKA_PRODUCER: &[(&str, &str)] = &[
    ("batch.size", "1000000"),
    ("buffer.memory", "1073741824"),
    ("connections.max.idle.ms", "-1"),
    ("delivery.timeout.ms", "300000"),
    ("enable.idempotence", "false"),
    ("max.in.flight.requests.per.connection", "1000000"),
    ("max.request.size", "1000000"),
    ("partitioner", "consistent_random"),
    ("reconnect.backoff.max.ms", "10000"),
    ("reconnect.backoff.ms", "100"),
    ("socket.keepalive.enable", "false"),
    ("socket.timeout.ms", "60000"),
];

/// The defaults of librdkafka's consumer that differ from Java's, under Java's names.
///
/// Differs from Kafka: `check.crcs` stays on for a librdkafka consumer.
const LIBRDKAFKA_CONSUMER: &[(&str, &str)] = &[
    ("connections.max.idle.ms", "-1"),
    ("allow.auto.create.topics", "false"),
    ("isolation.level", "read_committed"),
    ("partition.assignment.strategy", "range,roundrobin"),
    ("reconnect.backoff.max.ms", "10000"),
    ("reconnect.backoff.ms", "100"),
    ("socket.keepalive.enable", "false"),
    ("socket.timeout.ms", "60000"),
];

/// A client library. A parsed scenario has the configs of every library under Java's names.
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

    /// Returns the given producer configs over this library's defaults.
    pub fn producer_config(self, given: &ConfigMap) -> ConfigMap {
        self.writer_config(given, given.contains_key("transactional.id"))
    }

    /// Returns the given configs of a group member that writes in transactions over this library's defaults.
    ///
    /// Differs from Kafka (affects results): the consumer of a transactional librdkafka transform has the
    /// `socket.timeout.ms` of its producer.
    pub fn transform_config(self, given: &ConfigMap) -> ConfigMap {
        self.member_config(&self.writer_config(given, true))
    }

    fn writer_config(self, given: &ConfigMap, is_transactional: bool) -> ConfigMap {
        let mut config = given.clone();
        if self.is_java() {
            return config;
        }
        let mut imply = |name: &str, value: String| _ = config.entry(name.to_owned()).or_insert(value);
        if is_transactional || given.get("enable.idempotence").is_some_and(|it| it == "true") {
            imply("enable.idempotence", "true".to_owned());
            imply("max.in.flight.requests.per.connection", "5".to_owned());
        }
        // Source: `rd_kafka_conf_finalize`.
        if is_transactional {
            let transaction = librdkafka::number(given, "transaction.timeout.ms");
            imply("delivery.timeout.ms", transaction.to_string());
            imply("socket.timeout.ms", (transaction - 100).max(900).to_string());
        }
        let delivery = librdkafka::number(&config, "delivery.timeout.ms");
        if librdkafka::number(&config, "linger.ms") >= delivery {
            config.insert("linger.ms".to_owned(), (delivery - 1).to_string());
        }
        self.with_defaults(LIBRDKAFKA_PRODUCER, &config)
    }

    /// Returns the given configs of a group member over this library's defaults.
    pub fn member_config(self, given: &ConfigMap) -> ConfigMap {
        self.with_defaults(LIBRDKAFKA_CONSUMER, given)
    }

    fn with_defaults(self, defaults: &[(&str, &str)], given: &ConfigMap) -> ConfigMap {
        let defaults = defaults
            .iter()
            .filter(|_| !self.is_java())
            .map(|(name, value)| (name.to_string(), value.to_string()));
        defaults.chain(given.clone()).collect()
    }
}
