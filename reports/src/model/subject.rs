//! What a harm is about.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::partition::is_internal_topic;
use super::{EffectSubject, PartitionName};

/// What a harm is about. A report has it as the text in `anomalies[].partition`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum HarmSubject {
    /// The records or the availability of a partition.
    Partition(PartitionName),
    /// Records of a topic that belong to no single partition.
    Topic(String),
    /// The committed offsets of the group with this id.
    Group(String),
    /// A node or a client that stays down.
    Host(String),
    /// The metadata quorum, which stays without a leader.
    Quorum,
    /// The changes of the ISR of a partition, which the controller no longer accepts.
    IsrChanges(PartitionName),
    /// The KRaft metadata log.
    MetadataLog,
    /// The metadata in ZooKeeper.
    Znodes,
    /// A migration from ZooKeeper to KRaft.
    Migration,
    /// The check has named nothing.
    #[default]
    Unnamed,
}

impl HarmSubject {
    /// Returns the partition, if the subject is one.
    pub fn partition(&self) -> Option<&PartitionName> {
        match self {
            HarmSubject::Partition(partition) => Some(partition),
            _ => None,
        }
    }

    /// Returns the name of the topic without its cluster, if the subject is a topic or a partition.
    pub fn topic(&self) -> Option<&str> {
        match self {
            HarmSubject::Partition(partition) => Some(partition.topic()),
            HarmSubject::Topic(topic) => Some(topic),
            _ => None,
        }
    }

    /// Returns whether it is Kafka's own state: metadata, committed offsets or an internal topic.
    pub fn is_internal(&self) -> bool {
        use HarmSubject::{Group, MetadataLog, Migration, Znodes};
        matches!(self, Group(_) | MetadataLog | Znodes | Migration)
            || self.topic().is_some_and(is_internal_topic)
    }

    /// Returns the subject of the effect that adds up its harm.
    pub fn effect_subject(&self) -> EffectSubject {
        use HarmSubject::*;
        match self {
            Partition(partition) => EffectSubject::Topic(partition.qualified_topic()),
            Topic(_) | Unnamed => EffectSubject::Topic(self.to_string()),
            Group(id) => EffectSubject::Group(id.clone()),
            Host(_) | Quorum | IsrChanges(_) => EffectSubject::Host(self.to_string()),
            MetadataLog | Znodes | Migration => EffectSubject::Deployment,
        }
    }

    /// Describes the loss of a subject that is neither a log nor a group.
    pub fn breakdown(&self) -> Option<&'static str> {
        match self {
            HarmSubject::Znodes => Some("ZooKeeper lost committed metadata"),
            HarmSubject::Migration => Some("the migration to KRaft broke down"),
            _ => None,
        }
    }

    /// Reads the text of a stored report. A plain name is read as a topic, although a host is written in the same way.
    fn read(text: &str) -> HarmSubject {
        use HarmSubject::*;
        let fixed = [Quorum, MetadataLog, Znodes, Migration, Unnamed];
        let isr_changes = || {
            let (index, topic) = text.strip_prefix("AlterPartition for partition ")?.split_once(" of ")?;
            Some(IsrChanges(PartitionName::new(topic, index.parse().ok()?)))
        };
        fixed
            .into_iter()
            .find(|subject| subject.to_string() == text)
            .or_else(|| text.strip_prefix("group ").map(|id| Group(id.to_owned())))
            .or_else(isr_changes)
            .unwrap_or_else(|| text.parse().map_or_else(|_| Topic(text.to_owned()), Partition))
    }
}

impl fmt::Display for HarmSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HarmSubject::Partition(partition) => partition.fmt(f),
            HarmSubject::Topic(name) | HarmSubject::Host(name) => f.write_str(name),
            HarmSubject::Group(id) => write!(f, "group {id}"),
            HarmSubject::Quorum => f.write_str("the metadata quorum"),
            HarmSubject::IsrChanges(partition) => {
                write!(f, "AlterPartition for partition {} of {}", partition.index(), partition.topic())
            }
            HarmSubject::MetadataLog => f.write_str("__cluster_metadata/0"),
            HarmSubject::Znodes => f.write_str("znodes of ZooKeeper"),
            HarmSubject::Migration => f.write_str("migration to KRaft"),
            HarmSubject::Unnamed => Ok(()),
        }
    }
}

impl Serialize for HarmSubject {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for HarmSubject {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<HarmSubject, D::Error> {
        Ok(HarmSubject::read(&String::deserialize(deserializer)?))
    }
}
