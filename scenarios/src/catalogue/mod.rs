//! The catalogue of Kafka's configs: default, type, unit, and whether the simulator models them.
//!
//! A known config without effect is accepted with a warning, which the report repeats. An unknown name is an
//! error. Defaults are those of Kafka 4.4.0, as Kafka prints them. The simulator supplies them: see
//! [`Configs::new`].
//!
//! | file | contents |
//! |---|---|
//! | `own.rs` | configs that a scenario sets through other keys, and the types of some that have no effect |
//! | `librdkafka.rs` | librdkafka's names for client configs |
//! | `value.rs` | value types and their canonical text |

pub mod librdkafka;
mod own;
mod value;

use std::collections::BTreeMap;

use serde::Serialize;

pub use value::{ConfigKind, InvalidValue, by_duration};

use crate::names::nearest;

/// The kind of component that a config table configures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Section {
    /// The configs of brokers: `[broker.config]` and `[[broker.override]]` in a scenario file.
    Broker,
    /// The configs of controllers: `[controller.config]` in a scenario file.
    Controller,
    /// The configs of a topic: `[topic.config]` in a scenario file.
    Topic,
    /// The configs of a producer: `[producer.config]` in a scenario file.
    Producer,
    /// The configs of a consumer: `[consumer.config]` in a scenario file.
    Consumer,
    /// `[transform.config]`: configs of consumers and of producers.
    Transform,
    /// `[stream.config]`: configs of consumers, producers and Kafka Streams.
    Stream,
    /// `[share_group.config]`: configs of share consumers, and the group configs of share groups.
    ShareGroup,
    /// `[mirror.config]`: configs of MirrorMaker 2, without the prefix that names the flow.
    Mirror,
}

impl Section {
    /// The kinds of component that Kafka documents configs for. Transforms and streams reuse those of
    /// clients.
    pub const ALL: [Section; 5] =
        [Section::Broker, Section::Controller, Section::Topic, Section::Producer, Section::Consumer];

    /// Returns the section's name as written in files and messages.
    pub fn name(self) -> &'static str {
        match self {
            Section::Broker => "broker",
            Section::Controller => "controller",
            Section::Topic => "topic",
            Section::Producer => "producer",
            Section::Consumer => "consumer",
            Section::Transform => "transform",
            Section::Stream => "stream",
            Section::ShareGroup => "share_group",
            Section::Mirror => "mirror",
        }
    }
}

/// The definition of one Kafka config.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct ConfigSpec {
    /// The config's name in Kafka.
    pub name: &'static str,
    /// Kafka's default, as Kafka prints it; `null` if it has none.
    pub default: &'static str,
    /// The type of the value.
    pub kind: ConfigKind,
    /// The unit: `ms`, `seconds`, `minutes`, `hours`, `bytes`, `percent`, `count`, or `none` for enums and
    /// booleans.
    pub unit: &'static str,
    /// A one-line description.
    pub doc: &'static str,
    /// How the simulator treats the config.
    pub effect: Effect,
    /// For a server config, whether only controllers use it.
    #[serde(skip)]
    pub is_for_controllers: bool,
    /// For a server config, whether it is read-only, that is, read only when the node starts.
    #[serde(skip)]
    pub is_read_only: bool,
}

/// How the simulator treats a config.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    /// The simulator models the config.
    Modelled,
    /// The config has an effect only with real sockets, in `kafkasim serve`.
    Served,
    /// The config is accepted, with a warning that it has no effect.
    NoEffect,
    /// A scenario can set the config only to its default, because a simulation would not enforce it. It
    /// concerns encryption, authentication or authorization.
    Security,
    /// A scenario cannot set the config, because another key determines it, as `[cluster] racks` does
    /// `broker.rack`. Holds that key.
    OwnedByLayout(&'static str),
}

/// Returns whether a config of a broker or client concerns encryption, authentication or authorization.
pub fn is_security_config(name: &str) -> bool {
    const WORDS: [&str; 10] = [
        "acl",
        "authentication",
        "authorizer",
        "delegation",
        "principal",
        "reauth",
        "sasl",
        "security",
        "ssl",
        "super",
    ];
    name.split('.').any(|word| WORDS.contains(&word))
}

/// The nodes that use a server config. Kafka accepts every name in every `server.properties`, and silently
/// ignores those that do not apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigRole {
    /// Only brokers use the config.
    Brokers,
    /// Only controllers use the config.
    Controllers,
    /// Both brokers and controllers use the config.
    Both,
}

/// The name prefixes of configs that only brokers use.
const BROKER_ONLY_PREFIXES: &[&str] = &[
    "broker.heartbeat.",
    "fetch.",
    "group.",
    "log.",
    "max.incremental.fetch.",
    "message.max.",
    "offset.metadata.",
    "offsets.",
    "producer.id.",
    "quota.window.",
    "replica.",
];

/// Every config of every section, sorted by name.
#[derive(Debug, Default, PartialEq)]
pub struct Configs(BTreeMap<Section, Vec<ConfigSpec>>);

impl Configs {
    /// Builds the catalogue from all configs that Kafka documents or the simulator models, each with its
    /// section. Brokers and controllers share one list, as in Kafka. A transform has the configs of a
    /// consumer and a producer.
    pub fn new(specs: impl IntoIterator<Item = (Section, ConfigSpec)>) -> Configs {
        let mut all: BTreeMap<Section, BTreeMap<&str, ConfigSpec>> = BTreeMap::new();
        let (documented, modelled): (Vec<_>, Vec<_>) =
            specs.into_iter().partition(|(_, config)| config.effect == Effect::NoEffect);
        // Later entries are more specific and override earlier ones.
        for (section, mut config) in
            documented.into_iter().chain(own::LANGUAGE_CONFIGS.iter().copied()).chain(modelled)
        {
            if is_security_config(config.name) {
                config.effect = Effect::Security;
            }
            all.entry(section).or_default().insert(config.name, config);
        }
        let of = |section| all.get(&section).cloned().unwrap_or_default();
        let mut transform = of(Section::Consumer);
        transform.extend(of(Section::Producer));
        let mut stream = transform.clone();
        stream.extend(of(Section::Stream));
        transform.extend(of(Section::Transform));
        let mut share_group = of(Section::Consumer);
        share_group.extend(of(Section::ShareGroup));
        all.insert(Section::Controller, of(Section::Broker));
        all.insert(Section::ShareGroup, share_group);
        all.insert(Section::Transform, transform);
        all.insert(Section::Stream, stream);
        Configs(
            all.into_iter().map(|(section, configs)| (section, configs.into_values().collect())).collect(),
        )
    }

    /// Returns every config of one kind of component, sorted by name.
    pub fn of(&self, section: Section) -> &[ConfigSpec] {
        self.0.get(&section).map_or(&[], Vec::as_slice)
    }

    /// Returns the config with this name.
    pub fn find(&self, section: Section, name: &str) -> Option<&ConfigSpec> {
        let configs = self.of(section);
        configs.binary_search_by(|config| config.name.cmp(name)).ok().map(|at| &configs[at])
    }

    /// Returns the default of a config as text; `None` if the section has no such config.
    pub fn default(&self, section: Section, name: &str) -> Option<&'static str> {
        self.find(section, name).map(|config| config.default)
    }

    /// Returns which nodes use a server config.
    pub fn role(&self, name: &str) -> ConfigRole {
        if self.find(Section::Controller, name).is_some_and(|config| config.is_for_controllers) {
            ConfigRole::Controllers
        } else if BROKER_ONLY_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            ConfigRole::Brokers
        } else {
            ConfigRole::Both
        }
    }

    /// Returns help text for a name that `section` does not have: the section it belongs to, or a similar
    /// name.
    pub fn help_for_unknown(&self, section: Section, name: &str) -> String {
        let is_client =
            matches!(section, Section::Producer | Section::Consumer | Section::Transform | Section::Stream);
        let is_java = self.find(Section::Transform, name).is_some();
        if let Some(help) = librdkafka::help(name)
            && is_client
            && !is_java
        {
            return help;
        }
        let elsewhere = Section::ALL.into_iter().find(|other| self.find(*other, name).is_some());
        if let Some(other) = elsewhere {
            let kind = if matches!(other, Section::Broker) { "broker" } else { other.name() };
            return format!("`{name}` is a {kind} config: move it to the config of the {kind}");
        }
        let names = |section: Section| self.of(section).iter().map(|config| config.name);
        if let Some(near) = nearest(name, names(section)) {
            return format!("did you mean `{near}`?");
        }
        for other in Section::ALL {
            if let Some(near) = nearest(name, names(other)) {
                return format!("did you mean `{near}`? that is a {} config", other.name());
            }
        }
        "only names from Kafka's documentation are accepted here; `kafkasim list configs` prints them"
            .to_owned()
    }
}
