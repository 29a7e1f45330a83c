//! The specifications of admin operations that have several alternatives.

use super::{Kind, TableSpec, optional, required};
use crate::model::tables::{ADD_PARTITIONS, DELETE_RECORDS, MOVE_LOG, REFUSED, UPDATE_FEATURE};

/// The keys of `alter = { ... }`.
pub(crate) static ALTER: TableSpec = TableSpec {
    name: "alter",
    about: "Sets configs of a topic, a broker or all brokers while they run (IncrementalAlterConfigs).",
    keys: &[
        optional("topic", Kind::Text, "none", "Whose: a topic."),
        optional("broker", Kind::Int, "none", "Whose: one broker."),
        optional("brokers", Kind::Bool, "false", "Whose: `true` for the default of all brokers."),
        required("config", Kind::AlteredConfig, "Kafka configs of the topic or broker."),
        REFUSED,
    ],
};

/// The keys of `admin = { ... }`.
pub(crate) static ADMIN: TableSpec = TableSpec {
    name: "admin",
    about: "One request of an administrator.",
    keys: &[
        optional("delete_topic", Kind::Text, "none", "Deletes a topic with all its records."),
        optional(
            "recreate_topic",
            Kind::Text,
            "none",
            "Deletes a topic and creates it again as the file declares it.",
        ),
        optional(
            "add_partitions",
            Kind::Table(&ADD_PARTITIONS.spec),
            "none",
            "Gives a topic more partitions.",
        ),
        optional(
            "delete_records",
            Kind::Table(&DELETE_RECORDS.spec),
            "none",
            "Moves the start of a partition's log up.",
        ),
        optional("move_log", Kind::Table(&MOVE_LOG.spec), "none", "Moves replicas to another log directory."),
        optional("unregister", Kind::Target, "none", "Forgets a broker that is not coming back."),
        optional(
            "update_feature",
            Kind::Table(&UPDATE_FEATURE.spec),
            "none",
            "Finalizes a feature at a level.",
        ),
        optional("quota", Kind::Table(&QUOTA), "none", "Limits what clients send and fetch."),
        optional("add_voter", Kind::Target, "none", "Makes an observer a voter of the metadata quorum."),
        optional("remove_voter", Kind::Target, "none", "Makes a voter an observer."),
        REFUSED,
    ],
};

/// The keys of `admin = { quota = { ... } }`.
pub(crate) static QUOTA: TableSpec = TableSpec {
    name: "quota",
    about: "Limits what clients send to and fetch from each broker, in bytes per second (AlterClientQuotas).",
    keys: &[
        optional(
            "client",
            Kind::Text,
            "each client that has no quota by name",
            "Whose: a client of this file.",
        ),
        optional("producer_byte_rate", Kind::Int, "as before", "Bytes produced; 0 takes the quota away."),
        optional("consumer_byte_rate", Kind::Int, "as before", "Bytes fetched; 0 takes the quota away."),
    ],
};
