//! The cluster: nodes, configs, topics, and the ground they stand on.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Distribution, Micros, Ppm, Span, Target, Value};
use crate::catalogue::Section;
use crate::table::table;

/// Kafka config names, verbatim, with canonical values as Kafka prints them (`true`, `all`, `9000`). Holds only
/// what the file sets; defaults are in [`crate::catalogue`].
pub type ConfigMap = BTreeMap<String, String>;

/// Most nodes of a kind: far beyond what one process simulates usefully.
pub(crate) const NODES_MAX: u32 = 1_000;

table! {
    /// How many nodes of which role. Brokers are numbered from 0.
    CLUSTER "[cluster]" => struct Cluster or Default {
        /// Number of brokers.
        brokers: Value<u32> = int_draw(1, NODES_MAX) as IntDraw, "3", Value::Fixed(3);
        /// Number of controllers.
        /// They are voters. `None`: [`controllers_by_default`] of the drawn number of brokers.
        controllers: Option<Value<u32>> = int_draw(1, NODES_MAX) as IntDraw, "min(3, brokers)";
        /// Whether controllers share the processes of the first brokers.
        mode: Value<Mode> = draw(|walk, node| walk.one_of(node, MODES)) as WordDraw(MODES),
            "combined", Value::Fixed(Mode::Combined);
        /// Whether nodes take the time of a JVM on Linux to boot, shut down, apply metadata and reconnect.
        machine: MachineProfile = one_of(MACHINES) as Word(MACHINES), "jvm", MachineProfile::Jvm;
        /// Rack name to broker ids.
        racks: BTreeMap<String, Vec<u32>> = racks() as Map, "{}", BTreeMap::new();
        /// Feature levels that the cluster is formatted with.
        /// As with `kafka-storage format --feature`.
        features: BTreeMap<String, i16> = features() as Map, "Kafka's levels", BTreeMap::new();
        /// Brokers, numbered after the others, that do not boot until a fault restarts them.
        standby: Value<u32> = int_draw(0, NODES_MAX) as IntDraw, "0", Value::Fixed(0);
        /// Controllers of their own, numbered after the others, that are no voters at first.
        observers: Value<u32> = int_draw(0, NODES_MAX) as IntDraw, "0", Value::Fixed(0);
    }
}

/// The number of controllers when the file gives none: `min(3, brokers)`.
pub fn controllers_by_default(brokers: u32) -> u32 {
    brokers.min(3)
}

const MACHINES: &[&str] = &["jvm", "instant"];

/// How long machines take for what no config of Kafka decides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MachineProfile {
    /// As long as Apache Kafka on Linux.
    Jvm,
    /// As little as possible: more happens in a run, and scripts have fewer accidents.
    Instant,
}

const MODES: &[&str] = &["combined", "isolated"];

/// Where controllers run (`process.roles` in Kafka).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// Controller `i` shares the node of broker `i`: they crash together.
    Combined,
    /// Controllers are nodes of their own.
    Isolated,
}

table! {
    /// Configs of brokers.
    BROKER "[broker]" => struct Broker or Default {
        /// Kafka configs of every broker.
        config: ConfigMap = initial_config(Section::Broker) as Config(Section::Broker), "{}", ConfigMap::new();
        /// Configs of some brokers.
        overrides "override": Vec<BrokerOverride> = tables(&OVERRIDE) as Tables(&OVERRIDE.spec), "[]", Vec::new();
    }
}

table! {
    /// Configs of some brokers, over those of all.
    OVERRIDE "[[broker.override]]" => struct BrokerOverride {
        /// Broker ids.
        brokers: Vec<u32> = broker_ids() as Ints;
        /// Their Kafka configs.
        config: ConfigMap = initial_config(Section::Broker) as Config(Section::Broker);
        ..span
    }
}

table! {
    /// Configs of controllers.
    CONTROLLER "[controller]" => struct Controller or Default {
        /// Kafka configs of every controller.
        config: ConfigMap = config(Section::Controller) as Config(Section::Controller), "{}", ConfigMap::new();
    }
}

/// `[[topic]]`: a topic created before clients start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topic {
    /// Kafka topic name. Required.
    pub name: String,
    /// Number of partitions. Default: config `num.partitions` (1); with `assignment` its length.
    pub partitions: Value<u32>,
    /// Replicas per partition. Default: config `default.replication.factor` (1); with `assignment` the length of
    /// its first list.
    pub replication_factor: Value<u32>,
    /// Explicit replica lists, one per partition; the first of each is the preferred leader. Default: the
    /// controller places replicas.
    pub assignment: Option<Vec<Vec<u32>>>,
    /// Topic configs.
    pub config: ConfigMap,
    /// The table.
    pub span: Span,
}

table! {
    /// Every link, unless [[network.link]] says otherwise.
    NETWORK "[network]" => struct Network or Default {
        /// One-way latency of a message.
        latency: Distribution = distribution() as Distribution, "lognormal, median 400us, p99 6ms", lognormal(400, 6_000);
        /// Probability that a message is lost.
        /// The connection then sees a gap and resets.
        loss: Ppm = probability() as Probability, "0", Ppm(0);
        /// Exceptions; later ones win.
        links "link": Vec<NetworkLink> = tables(&NETWORK_LINK) as Tables(&NETWORK_LINK.spec), "[]", Vec::new();
    }
}

table! {
    /// The links between two sets of nodes, both ways.
    NETWORK_LINK "[[network.link]]" => struct NetworkLink {
        /// The two ends: brokers, controllers, clients, racks.
        between: (Target, Target) = two_static_targets() as TwoTargets;
        /// One-way latency of a message.
        latency: Option<Distribution> = distribution() as Distribution, "that of [network]";
        /// Probability that a message is lost.
        loss: Option<Ppm> = probability() as Probability, "that of [network]";
        not_yet bandwidth;
        ..span
    }
}

table! {
    /// How long disk calls take, on every node.
    DISK "[disk]" => struct Disk or Default {
        /// A write into the page cache.
        write: Distribution = distribution() as Distribution, "lognormal, median 80us, p99 2ms", lognormal(80, 2_000);
        /// A sync to stable storage.
        fsync: Distribution = distribution() as Distribution, "lognormal, median 1ms, p99 30ms", lognormal(1_000, 30_000);
    }
}

/// In microseconds.
const fn lognormal(median: u64, p99: u64) -> Distribution {
    Distribution::LogNormal { median: Micros(median), p99: Micros(p99) }
}
