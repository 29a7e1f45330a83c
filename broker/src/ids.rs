//! Identifier types, with Kafka's names. Offsets and epochs have Kafka's integer widths.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
pub use uuid::Uuid;

/// A `node.id`. Brokers and controllers share one id space (KIP-500).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(pub i32);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The position of a record in a log, starting at 0. End offsets are exclusive.
pub type Offset = i64;
/// The leader epoch of a partition or of the metadata quorum, which increases with each new leader (KIP-101,
/// KIP-595).
pub type LeaderEpoch = i32;
/// The partition epoch, which increases with each change to a partition's registration in the metadata
/// (KIP-497's `zkVersion`).
pub type PartitionEpoch = i32;
/// The broker epoch: the offset of a broker's registration record, which strictly increases with each
/// registration (KIP-631).
pub type BrokerEpoch = i64;
/// The id of an idempotent producer (KIP-98).
pub type ProducerId = i64;
/// The producer epoch, which fences earlier incarnations of a producer id (KIP-98).
pub type ProducerEpoch = i16;
/// The unique id of a topic. A re-created topic gets a new one (KIP-516).
pub type TopicId = Uuid;

/// The value that Kafka uses for an unknown or missing epoch.
pub const NO_EPOCH: LeaderEpoch = -1;
/// The topic whose only partition is the metadata log (KIP-595).
pub const METADATA_TOPIC: &str = "__cluster_metadata";
/// The fixed topic id of the metadata topic (KIP-516: `Uuid.METADATA_TOPIC_ID`).
pub const METADATA_TOPIC_ID: TopicId = Uuid::from_u128(1);

/// A topic's name and a partition number.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct TopicPartition {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition's number, from 0.
    pub partition: i32,
}

impl TopicPartition {
    /// Creates a topic partition from a topic name and a partition number.
    pub fn new(topic: impl Into<Arc<str>>, partition: i32) -> Self {
        TopicPartition { topic: topic.into(), partition }
    }
}

impl Ord for TopicPartition {
    /// Orders by topic name, then by partition. Compares pointers first, since most comparisons share the
    /// same name allocation.
    fn cmp(&self, other: &Self) -> Ordering {
        let names = if Arc::ptr_eq(&self.topic, &other.topic) {
            Ordering::Equal
        } else {
            self.topic.cmp(&other.topic)
        };
        names.then(self.partition.cmp(&other.partition))
    }
}

impl PartialOrd for TopicPartition {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.topic, self.partition)
    }
}

impl fmt::Debug for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The identity of a log: a partition of one incarnation of a topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogId {
    /// The partition.
    pub partition: TopicPartition,
    /// The topic id, which distinguishes incarnations of a re-created topic.
    pub topic_id: TopicId,
}

impl LogId {
    /// Returns the id of the metadata log.
    pub fn metadata() -> Self {
        LogId { partition: TopicPartition::new(METADATA_TOPIC, 0), topic_id: METADATA_TOPIC_ID }
    }

    /// Returns whether this is the metadata log.
    pub fn is_metadata(&self) -> bool {
        self.topic_id == METADATA_TOPIC_ID
    }
}

impl fmt::Display for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.partition, f)
    }
}

/// Returns why `name` is not a valid topic name, or `None` if it is valid. Source: Kafka's `Topic.validate`.
pub fn topic_name_error(name: &str) -> Option<&'static str> {
    let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    match name {
        "" | "." | ".." => Some("it cannot be empty, \".\" or \"..\""),
        _ => {
            if name.len() > 249 {
                Some("it is longer than 249 characters")
            } else if name.chars().all(is_legal) {
                None
            } else {
                Some("it contains characters other than ASCII alphanumerics, '.', '_' and '-'")
            }
        }
    }
}
