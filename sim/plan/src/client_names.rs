//! The names under which a scenario's users know the configs of their clients.

use scenarios::Parsed;
use scenarios::catalogue::librdkafka::JAVA_NAMES;
use scenarios::model::ClientLibrary;

use crate::Plan;

/// The configs whose Java names are unusual in librdkafka, apart from `request.timeout.ms`.
const UNUSUAL: [(&str, ClientRole); 5] = [
    ("buffer.memory", ClientRole::Writers),
    ("delivery.timeout.ms", ClientRole::Writers),
    ("fetch.max.wait.ms", ClientRole::Readers),
    ("max.request.size", ClientRole::Writers),
    ("metadata.max.age.ms", ClientRole::Readers),
];

/// The clients that a text is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientRole {
    /// Those that produce.
    Writers,
    /// Those that consume.
    Readers,
}

/// Chooses librdkafka's name for a config if all clients concerned use librdkafka, and otherwise Java's.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClientNames {
    /// By role, whether all its clients use librdkafka.
    is_librdkafka: [bool; 2],
    /// Which Java names the scenario sets. They stay, because they would override librdkafka's.
    is_set: [bool; UNUSUAL.len()],
    /// Whether some producer has no delivery timeout, because `retries` alone limits its sends.
    has_only_retries: bool,
}

impl ClientNames {
    /// Returns the names for the clients of a plan.
    pub fn of(plan: &Plan) -> ClientNames {
        let writing =
            plan.members.iter().filter(|member| member.transform.is_some() || member.stream.is_some());
        let writers =
            plan.producers.iter().map(|producer| producer.client).chain(writing.map(|member| member.client));
        let consumers = plan.consumers.iter().filter(|consumer| !consumer.is_verifier).map(|_| true);
        let readers = plan.members.iter().map(|member| !member.client.is_librdkafka()).chain(consumers);
        let has_java = [writers.map(|client| !client.is_librdkafka()).max(), readers.max()];
        ClientNames {
            is_librdkafka: has_java.map(|has_java| has_java == Some(false)),
            is_set: UNUSUAL.map(|(java, _)| plan.source.java_names.iter().any(|name| name == java)),
            has_only_retries: plan
                .producers
                .iter()
                .any(|producer| producer.client.behaviour().connection_uses_retry),
        }
    }

    /// Returns librdkafka's name for a config, if Java's is unusual there.
    pub fn in_librdkafka(java: &str) -> Option<&'static str> {
        // librdkafka's `request.timeout.ms` is only sent to the leader.
        if java == "request.timeout.ms" {
            return Some("socket.timeout.ms");
        }
        UNUSUAL.iter().find(|(name, _)| *name == java)?;
        JAVA_NAMES.iter().find(|(_, name)| *name == java).map(|(librdkafka, _)| *librdkafka)
    }

    /// Returns the name of the config for how long a request waits for its response.
    pub fn response_timeout(self, role: ClientRole) -> &'static str {
        if self.is_librdkafka[role as usize] { "socket.timeout.ms" } else { "request.timeout.ms" }
    }

    /// Returns what limits the time for which a producer retries a send.
    pub fn send_limit(self) -> &'static str {
        if self.has_only_retries { "number of retries" } else { self.name("delivery.timeout.ms") }
    }

    /// Returns the name of any other config, given Java's.
    pub fn name(self, java: &'static str) -> &'static str {
        let mut all = UNUSUAL.into_iter().zip(self.is_set);
        let is_own =
            all.any(|((name, role), is_set)| name == java && !is_set && self.is_librdkafka[role as usize]);
        if is_own { Self::in_librdkafka(java).unwrap_or(java) } else { java }
    }

    /// Returns the name of a config and the value in its unit, given Java's.
    pub fn setting(self, java: &'static str, value: u128) -> (&'static str, u128) {
        let name = self.name(java);
        (name, if java == "buffer.memory" && name != java { value.div_ceil(1024) } else { value })
    }

    /// Describes a setting of a client.
    pub fn describe(name: &str, value: impl std::fmt::Display) -> String {
        // Brokers have a config of the same name.
        let owner = if name == "message.max.bytes" { "the producer's " } else { "" };
        format!("{owner}{name}={value}")
    }
}

impl Plan {
    /// Returns whether any client uses librdkafka.
    pub fn uses_librdkafka(&self) -> bool {
        self.libraries().any(ClientLibrary::is_librdkafka)
    }

    /// Returns the library of each producer and group member.
    pub fn libraries(&self) -> impl Iterator<Item = ClientLibrary> {
        let of_producers = self.producers.iter().map(|producer| producer.client);
        of_producers.chain(self.members.iter().map(|member| member.client))
    }
}

/// Returns [`crate::PlanSource::java_names`]. A parsed scenario has only Java's names, so this takes them from its source.
pub(crate) fn java_names(parsed: &Parsed) -> Vec<String> {
    let is_set = |name: &String| {
        let lines = parsed.text.lines().filter(|line| !line.trim_start().starts_with('#'));
        let paths = parsed.overrides.set.iter().map(|(path, _)| path.as_str());
        lines.chain(paths).any(|text| text.contains(name))
    };
    UNUSUAL.iter().map(|(name, _)| (*name).to_owned()).filter(is_set).collect()
}
