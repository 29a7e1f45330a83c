//! Reads the topic resources of four providers. Source: the documentation of each resource.

use std::collections::BTreeMap;

use scenarios::model::ConfigMap;
use serde_json::Value;

use super::Resource;
use crate::init::description::MIN_ISR;
use crate::init::formats::yaml::{entries, items};
use crate::init::{ClusterDescription, FileError};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Service {
    Aiven,
    Confluent,
    Msk,
}

/// The names of the attributes of a topic resource.
#[derive(Clone, Copy)]
pub(super) struct Schema {
    name: &'static str,
    partitions: &'static str,
    /// `None` if the service decides.
    replicas: Option<&'static str>,
    config: &'static str,
    /// The service, and the JSON pointer to the cluster's id. `None` if the provider works with any cluster.
    cluster: Option<(Service, &'static str)>,
}

/// Returns the schema of a resource type, if it is a topic.
pub(super) fn schema(kind: &str) -> Option<Schema> {
    let plain = Schema {
        name: "name",
        partitions: "partitions",
        replicas: Some("replication_factor"),
        config: "config",
        cluster: None,
    };
    Some(match kind {
        "kafka_topic" => plain,
        "aiven_kafka_topic" => Schema {
            name: "topic_name",
            replicas: Some("replication"),
            cluster: Some((Service::Aiven, "/service_name")),
            ..plain
        },
        "aws_msk_topic" => Schema {
            partitions: "partition_count",
            config: "configs",
            cluster: Some((Service::Msk, "/cluster_arn")),
            ..plain
        },
        "confluent_kafka_topic" => Schema {
            name: "topic_name",
            partitions: "partitions_count",
            replicas: None,
            cluster: Some((Service::Confluent, "/kafka_cluster/0/id")),
            ..plain
        },
        _ => return None,
    })
}

/// Fails if the resources name different clusters, or define a topic twice. A cluster that a plan creates has no id.
pub(super) fn require_one_cluster(
    msk: Option<&Resource<'_>>,
    topics: &[(&Resource<'_>, Schema)],
) -> Result<(), FileError> {
    let mut first = msk.map(|cluster| (cluster, (Service::Msk, cluster.values["arn"].as_str())));
    let mut by_name = BTreeMap::new();
    for &(topic, schema) in topics {
        if let Some(other) = by_name.insert(topic.text(schema.name)?, topic) {
            return Err(other.unrelated(topic));
        }
        let Some((service, pointer)) = schema.cluster else { continue };
        let cluster = (service, topic.values.pointer(pointer).and_then(Value::as_str));
        let (other, expected) = *first.get_or_insert((topic, cluster));
        if cluster != expected {
            return Err(other.unrelated(topic));
        }
    }
    Ok(())
}

/// Adds one topic.
pub(super) fn read(
    description: &mut ClusterDescription,
    topic: &Resource<'_>,
    schema: Schema,
) -> Result<(), FileError> {
    let replicas = match schema.replicas {
        Some(name) if topic.values[name] != -1 => Some(topic.count(name)?),
        Some(_) => None,
        None => {
            description.note("topics in Confluent Cloud are assumed to have 3 replicas");
            Some(3)
        }
    };
    let mut settings = settings(topic, schema)?;
    if let Some((Service::Aiven, _)) = schema.cluster {
        settings = from_aiven(topic, settings);
    }
    if topic.unknown[schema.config] == true {
        // Only the providers of services compute the configs of a topic that sets none.
        if !matches!(schema.cluster, Some((Service::Aiven | Service::Confluent, _))) {
            return Err(topic.invalid(schema.config));
        }
        description.skip("configs that are known only after apply", topic.text(schema.name)?);
    }
    description.add_topic(topic.text(schema.name)?, Some(topic.count(schema.partitions)?), replicas, settings)
}

/// Returns the configs of a topic, which are a map, a list of one block, or a map in a JSON string.
fn settings(topic: &Resource<'_>, schema: Schema) -> Result<ConfigMap, FileError> {
    if let Some((name, _)) =
        entries(&topic.unknown[schema.config]).find(|(_, is_unknown)| **is_unknown == true)
    {
        return Err(topic.invalid(name));
    }
    let config = match &topic.values[schema.config] {
        Value::String(text) if !text.is_empty() => {
            Value::Object(serde_json::from_str(text).map_err(|_| topic.invalid(schema.config))?)
        }
        other => other.clone(),
    };
    let mut settings = ConfigMap::new();
    for (name, value) in items(&config).iter().flat_map(entries) {
        // A block has every attribute, and those that are not set are null or empty.
        if !value.is_null() && value != "" {
            settings.insert(name.clone(), value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        }
    }
    Ok(settings)
}

/// Translates the names of Aiven's `config` block, and the deprecated attribute for the minimum ISR.
fn from_aiven(topic: &Resource<'_>, block: ConfigMap) -> ConfigMap {
    let mut settings = ConfigMap::new();
    if let Ok(count) = topic.count("minimum_in_sync_replicas") {
        settings.insert(MIN_ISR.into(), count.to_string());
    }
    for (name, value) in block {
        // A state has 0 for a number that is not set.
        if name != "min_cleanable_dirty_ratio" || value != "0" {
            settings.insert(name.replace('_', "."), value);
        }
    }
    settings
}
