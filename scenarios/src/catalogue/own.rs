//! Configs that the language defines itself: those that a scenario sets through other keys, and some without
//! effect whose values are validated.

use super::Section::{self, Broker, Consumer, Producer, Stream, Transform};
use super::{ConfigKind, ConfigSpec, Effect};

const POSITIVE_INT: ConfigKind = ConfigKind::Int { min: 1, max: i32::MAX as i64 };
const PROTOCOLS: ConfigKind = ConfigKind::OneOf(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]);

const fn layout(section: Section, name: &'static str, key: &'static str) -> (Section, ConfigSpec) {
    let doc = "Decided by the layout of the scenario.";
    let effect = Effect::OwnedByLayout(key);
    (
        section,
        ConfigSpec {
            name,
            default: "null",
            kind: ConfigKind::Text,
            unit: "none",
            doc,
            effect,
            is_for_controllers: false,
            is_read_only: false,
        },
    )
}

const fn no_effect(
    section: Section,
    name: &'static str,
    default: &'static str,
    kind: ConfigKind,
    unit: &'static str,
    doc: &'static str,
) -> (Section, ConfigSpec) {
    (
        section,
        ConfigSpec {
            name,
            default,
            kind,
            unit,
            doc,
            effect: Effect::NoEffect,
            is_for_controllers: false,
            is_read_only: false,
        },
    )
}

pub(super) const LANGUAGE_CONFIGS: &[(Section, ConfigSpec)] = &[
    layout(Broker, "advertised.listeners", "[network]"),
    layout(Broker, "broker.id", "[cluster] brokers"),
    layout(Broker, "broker.rack", "[cluster] racks"),
    layout(Broker, "controller.listener.names", "[network]"),
    layout(Broker, "controller.quorum.bootstrap.servers", "[cluster] controllers"),
    layout(Broker, "controller.quorum.voters", "[cluster] controllers"),
    no_effect(
        Broker,
        "eligible.leader.replicas.enable",
        "false",
        ConfigKind::Bool,
        "none",
        "Eligible leader replicas (KIP-966).",
    ),
    no_effect(
        Broker,
        "inter.broker.protocol.version",
        "3.9",
        ConfigKind::Text,
        "none",
        "Protocol version of Kafka 3.9's brokers.",
    ),
    layout(Broker, "listeners", "[network]"),
    no_effect(
        Broker,
        "log.message.format.version",
        "3.0",
        ConfigKind::Text,
        "none",
        "Record format of Kafka 3.9's brokers.",
    ),
    layout(Broker, "metadata.log.dir", "the first of log.dirs"),
    layout(Broker, "node.id", "[cluster] brokers"),
    layout(Broker, "process.roles", "[cluster] mode"),
    no_effect(
        Broker,
        "security.inter.broker.protocol",
        "PLAINTEXT",
        PROTOCOLS,
        "none",
        "Protocol of broker traffic.",
    ),
    layout(Broker, "zookeeper.connect", "[cluster] coordination"),
    no_effect(
        Broker,
        "zookeeper.connection.timeout.ms",
        "null",
        POSITIVE_INT,
        "ms",
        "How long a starting broker waits for ZooKeeper.",
    ),
    no_effect(
        Broker,
        "zookeeper.max.in.flight.requests",
        "10",
        POSITIVE_INT,
        "none",
        "Most unanswered requests to ZooKeeper.",
    ),
    layout(Broker, "zookeeper.metadata.migration.enable", "[[fault]] migrate"),
    no_effect(
        Broker,
        "zookeeper.set.acl",
        "false",
        ConfigKind::Bool,
        "none",
        "Whether znodes get secure ACLs.",
    ),
    no_effect(
        Broker,
        "zookeeper.ssl.client.enable",
        "false",
        ConfigKind::Bool,
        "none",
        "Whether ZooKeeper is reached over TLS.",
    ),
    no_effect(
        Producer,
        "compression.type",
        "none",
        ConfigKind::OneOf(&["none", "gzip", "snappy", "lz4", "zstd"]),
        "none",
        "Compression of batches.",
    ),
    no_effect(Producer, "security.protocol", "PLAINTEXT", PROTOCOLS, "none", "Protocol of the connection."),
    layout(Consumer, "group.id", "[[group]] id"),
    layout(Consumer, "group.instance.id", "[[group]] static"),
    no_effect(Consumer, "security.protocol", "PLAINTEXT", PROTOCOLS, "none", "Protocol of the connection."),
    layout(Transform, "group.id", "[[transform]] group"),
    layout(Transform, "group.instance.id", "[[transform]] static"),
    layout(Transform, "transactional.id", "[[transform]] transactional_id"),
    layout(Stream, "application.id", "[[stream]] name"),
    layout(Stream, "client.id", "[[stream]] name"),
    layout(Stream, "group.id", "[[stream]] name"),
    layout(Stream, "group.instance.id", "[[stream]] static"),
    layout(Stream, "transactional.id", "[[stream]] name"),
];
