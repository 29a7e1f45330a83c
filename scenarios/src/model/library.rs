//! Whose client an application uses, and which defaults come with it.

use serde::{Deserialize, Serialize};

use super::ConfigMap;

pub(super) const LIBRARIES: &[&str] = &["java", "librdkafka"];

/// What the coordinator decides for members of the consumer protocol: clients refuse each beside `group.protocol=consumer`. Source: KIP-848.
pub const OF_CLASSIC_MEMBERS: [&str; 3] =
    ["heartbeat.interval.ms", "partition.assignment.strategy", "session.timeout.ms"];

/// What steers the instance of a stream application that shares out tasks: with `group.protocol=streams` none does (KIP-1071).
pub const OF_CLASSIC_INSTANCES: [&str; 4] = [
    "acceptable.recovery.lag",
    "max.warmup.replicas",
    "num.standby.replicas",
    "probing.rebalance.interval.ms",
];

/// A client library. Configs have Java's names whichever it is. Source of the defaults: librdkafka's `CONFIGURATION.md`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientLibrary {
    /// Apache Kafka's own.
    #[default]
    Java,
    /// What is under confluent-kafka and kcat.
    Librdkafka,
}

impl ClientLibrary {
    /// Is it the default?
    pub fn is_java(&self) -> bool {
        *self == ClientLibrary::Java
    }

    /// A producer's configs, over what makes it behave as this library's: that is not idempotent, and accepts records in an outage.
    pub fn producer_config(self, given: &ConfigMap) -> ConfigMap {
        let is_idempotent = given.get("enable.idempotence").is_some_and(|it| it == "true");
        let defaults = [
            ("delivery.timeout.ms", "300000"),
            ("enable.idempotence", "false"),
            ("max.in.flight.requests.per.connection", if is_idempotent { "5" } else { "1000000" }),
            ("metadata.recovery.strategy", "none"),
        ];
        self.over(&defaults, given)
    }

    /// The same for a member of a group.
    pub fn member_config(self, given: &ConfigMap) -> ConfigMap {
        self.over(&[("isolation.level", "read_committed")], given)
    }

    fn over(self, defaults: &[(&str, &str)], given: &ConfigMap) -> ConfigMap {
        let defaults = defaults
            .iter()
            .filter(|_| !self.is_java())
            .map(|(name, value)| (name.to_string(), value.to_string()));
        defaults.chain(given.clone()).collect()
    }
}
