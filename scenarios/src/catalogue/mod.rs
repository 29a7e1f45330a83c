//! Kafka's configuration names: default, type, unit, and whether the simulator acts upon them.
//!
//! A name that is known and has no effect is accepted with a warning that the report repeats; a name that nobody
//! knows is an error. Defaults are those of Kafka 4.4.0 as Kafka prints them. They come from the simulator:
//! see [`Configs::new`].
//!
//! | file | holds |
//! |---|---|
//! | `own.rs` | what a scenario says elsewhere, and words of some that have no effect |
//! | `librdkafka.rs` | what other clients call them |
//! | `value.rs` | types of values and their canonical text |

mod librdkafka;
mod own;
mod value;

use std::collections::BTreeMap;

use serde::Serialize;

pub use librdkafka::NAMES as LIBRDKAFKA_NAMES;
pub use value::{ConfigKind, by_duration};

use crate::names::nearest;

/// Whose configuration a table holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Section {
    /// `[broker.config]` and `[[broker.override]]`.
    Broker,
    /// `[controller.config]`.
    Controller,
    /// `[topic.config]`.
    Topic,
    /// `[producer.config]`.
    Producer,
    /// `[consumer.config]`.
    Consumer,
    /// `[transform.config]`: configs of consumers and of producers.
    Transform,
    /// `[stream.config]`: those, and the configs of Kafka Streams.
    Stream,
}

impl Section {
    /// Every section that has names of its own.
    pub const ALL: [Section; 5] =
        [Section::Broker, Section::Controller, Section::Topic, Section::Producer, Section::Consumer];

    /// As written in a file and in messages.
    pub fn word(self) -> &'static str {
        match self {
            Section::Broker => "broker",
            Section::Controller => "controller",
            Section::Topic => "topic",
            Section::Producer => "producer",
            Section::Consumer => "consumer",
            Section::Transform => "transform",
            Section::Stream => "stream",
        }
    }
}

/// One config.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct ConfigSpec {
    /// Kafka's name.
    pub name: &'static str,
    /// Kafka's default, as Kafka prints it; `null` if it has none.
    pub default: &'static str,
    /// Type of the value.
    pub kind: ConfigKind,
    /// `ms`, `seconds`, `minutes`, `hours`, `bytes`, `percent`, `count`, or `none` for words and switches.
    pub unit: &'static str,
    /// One line.
    pub doc: &'static str,
    /// What the simulator does with it.
    pub effect: Effect,
    /// Of a server config: do only controllers act upon it?
    #[serde(skip)]
    pub is_for_controllers: bool,
    /// Of a server config: does a node read it only when it starts?
    #[serde(skip)]
    pub is_read_only: bool,
}

/// What the simulator does with a config.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    /// It acts upon it.
    Modelled,
    /// It acts upon it where clients have real sockets: in `kafkasim serve`.
    Served,
    /// It accepts it and says that it has no effect.
    NoEffect,
    /// The scenario says it elsewhere; the text is the key to use.
    OwnedByLayout(&'static str),
}

/// The nodes that look at a server config. Kafka takes every name in every `server.properties`, and says nothing where nobody
/// looks at it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reader {
    /// Brokers only.
    Brokers,
    /// Controllers only.
    Controllers,
    /// All nodes.
    Both,
}

/// What the names of brokers' configs begin with.
const OF_BROKERS: &[&str] = &[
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
    /// `known`: all that Kafka documents or the simulator acts upon, and whose they are. Brokers and controllers share one list,
    /// as in Kafka; a transform has those of a consumer and of a producer.
    pub fn new(known: impl IntoIterator<Item = (Section, ConfigSpec)>) -> Configs {
        let mut all: BTreeMap<Section, BTreeMap<&str, ConfigSpec>> = BTreeMap::new();
        let (documented, acted_upon): (Vec<_>, Vec<_>) =
            known.into_iter().partition(|(_, config)| config.effect == Effect::NoEffect);
        // Who comes last knows it best.
        for (section, config) in documented.into_iter().chain(own::OWN.iter().copied()).chain(acted_upon) {
            all.entry(section).or_default().insert(config.name, config);
        }
        let of = |section| all.get(&section).cloned().unwrap_or_default();
        let mut transform = of(Section::Consumer);
        transform.extend(of(Section::Producer));
        let mut stream = transform.clone();
        stream.extend(of(Section::Stream));
        transform.extend(of(Section::Transform));
        all.insert(Section::Controller, of(Section::Broker));
        all.insert(Section::Transform, transform);
        all.insert(Section::Stream, stream);
        Configs(
            all.into_iter().map(|(section, configs)| (section, configs.into_values().collect())).collect(),
        )
    }

    /// Every config of the section, sorted by name.
    pub fn of(&self, section: Section) -> &[ConfigSpec] {
        self.0.get(&section).map_or(&[], Vec::as_slice)
    }

    /// The config with this name.
    pub fn find(&self, section: Section, name: &str) -> Option<&ConfigSpec> {
        let configs = self.of(section);
        configs.binary_search_by(|config| config.name.cmp(name)).ok().map(|at| &configs[at])
    }

    /// The default of a config as text; `None` if the section has no such name.
    pub fn default(&self, section: Section, name: &str) -> Option<&'static str> {
        self.find(section, name).map(|config| config.default)
    }

    /// Who looks at a server config.
    pub fn reader(&self, name: &str) -> Reader {
        if self.find(Section::Controller, name).is_some_and(|config| config.is_for_controllers) {
            Reader::Controllers
        } else if OF_BROKERS.iter().any(|beginning| name.starts_with(beginning)) {
            Reader::Brokers
        } else {
            Reader::Both
        }
    }

    /// Help for a name that `section` does not have: where it belongs, or what was probably meant.
    pub fn help_for_unknown(&self, section: Section, name: &str) -> String {
        let is_client =
            matches!(section, Section::Producer | Section::Consumer | Section::Transform | Section::Stream);
        if let Some(help) = librdkafka::help(name).filter(|_| is_client) {
            return help;
        }
        let elsewhere = Section::ALL.into_iter().find(|other| self.find(*other, name).is_some());
        if let Some(other) = elsewhere {
            let kind = if matches!(other, Section::Broker) { "broker" } else { other.word() };
            return format!("`{name}` is a {kind} config: move it to the config of the {kind}");
        }
        let names = |section: Section| self.of(section).iter().map(|config| config.name);
        if let Some(near) = nearest(name, names(section)) {
            return format!("did you mean `{near}`?");
        }
        for other in Section::ALL {
            if let Some(near) = nearest(name, names(other)) {
                return format!("did you mean `{near}`? that is a {} config", other.word());
            }
        }
        "only names from Kafka's documentation are accepted here; `kafkasim list configs` prints them"
            .to_owned()
    }
}
