//! The specification of topics.

use super::{Kind, TableSpec, optional, required};
use crate::catalogue::Section;
use crate::model::tables::ON_CLUSTER;

/// The keys of `[[topic]]`.
pub(crate) static TOPIC: TableSpec = TableSpec {
    name: "[[topic]]",
    about: "A topic that exists before clients start.",
    keys: &[
        required("name", Kind::Text, "Kafka topic name."),
        optional("partitions", Kind::IntDraw, "num.partitions of the brokers (1)", "Number of partitions."),
        optional(
            "replication_factor",
            Kind::IntDraw,
            "default.replication.factor of the brokers (1)",
            "Replicas of each partition.",
        ),
        optional(
            "assignment",
            Kind::IntLists,
            "placed by the controller",
            "Replica lists, one per partition.",
        ),
        optional("config", Kind::Config(Section::Topic), "{}", "Kafka configs of the topic."),
        ON_CLUSTER,
    ],
};
