//! The name of a partition.

use std::borrow::Borrow;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A partition of one cluster. It is written as `topic/index`, or as `topic/index@NAME` for a further cluster. Names are
/// sorted as texts.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionName {
    /// It is the first field, so that the order is that of [`Borrow<str>`].
    text: String,
    topic: String,
    index: i32,
    cluster: Option<String>,
}

/// The error for a text that is not the name of a partition.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected a partition as `topic/index`, found `{found}`")]
pub struct ParsePartitionError {
    found: String,
}

/// Returns whether the topic with this name is internal to Kafka, like `__consumer_offsets`.
pub(crate) fn is_internal_topic(name: &str) -> bool {
    name.starts_with("__")
}

impl PartitionName {
    /// Creates the name of a partition of the first cluster.
    pub fn new(topic: &str, index: i32) -> PartitionName {
        PartitionName { text: format!("{topic}/{index}"), topic: topic.to_owned(), index, cluster: None }
    }

    /// Moves the name to a further cluster. With `None` it stays as it is.
    pub fn in_cluster(self, cluster: Option<&str>) -> PartitionName {
        let Some(cluster) = cluster else { return self };
        let text = format!("{}/{}@{cluster}", self.topic, self.index);
        PartitionName { text, cluster: Some(cluster.to_owned()), ..self }
    }

    /// Returns the name of its topic, without the cluster.
    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// Returns its index in its topic.
    pub fn index(&self) -> i32 {
        self.index
    }

    /// Returns the name of its cluster, unless that is the first.
    pub fn cluster(&self) -> Option<&str> {
        self.cluster.as_deref()
    }

    /// Returns its topic as effects and the ledger name it: `topic`, or `topic@NAME` for a further cluster.
    pub fn qualified_topic(&self) -> String {
        match &self.cluster {
            Some(cluster) => format!("{}@{cluster}", self.topic),
            None => self.topic.clone(),
        }
    }

    /// Returns whether its topic is internal to Kafka, like `__consumer_offsets`.
    pub fn is_internal(&self) -> bool {
        is_internal_topic(&self.topic)
    }

    /// Returns it as it is written.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl Borrow<str> for PartitionName {
    fn borrow(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for PartitionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

impl FromStr for PartitionName {
    type Err = ParsePartitionError;

    fn from_str(text: &str) -> Result<PartitionName, ParsePartitionError> {
        let invalid = || ParsePartitionError { found: text.to_owned() };
        let (topic, rest) = text.rsplit_once('/').ok_or_else(invalid)?;
        let (index, cluster) = match rest.split_once('@') {
            Some((index, cluster)) => (index, Some(cluster)),
            None => (rest, None),
        };
        Ok(PartitionName::new(topic, index.parse().map_err(|_| invalid())?).in_cluster(cluster))
    }
}

impl Serialize for PartitionName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl<'de> Deserialize<'de> for PartitionName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<PartitionName, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
impl schemars::JsonSchema for PartitionName {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> std::borrow::Cow<'static, str> {
        "PartitionName".into()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        String::json_schema(generator)
    }
}
