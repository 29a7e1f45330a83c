//! Reads the output of `kafka-topics --describe`. Source: `TopicCommand`.

use broker::config::split_list;
use scenarios::model::ConfigMap;

use super::count;
use crate::init::description::MIN_ISR;
use crate::init::{ClusterDescription, FileError};

/// Returns whether a text has the first line of a topic's description.
pub fn is_topic_list(text: &str) -> bool {
    text.lines().any(|line| line.trim_start().starts_with("Topic:") && line.contains("PartitionCount:"))
}

/// Returns the word after a label. Copying from a terminal may have turned tabs into spaces.
fn field<'a>(line: &'a str, label: &str) -> Option<&'a str> {
    line.split_once(label)?.1.split_whitespace().next().filter(|word| !word.ends_with(':'))
}

/// Parses `a=1,b=2`, in which a value may contain commas too.
pub fn configs(list: &str) -> ConfigMap {
    let mut configs: Vec<(String, String)> = Vec::new();
    for part in split_list(list) {
        match (part.split_once('='), configs.last_mut()) {
            (Some((name, value)), _) => configs.push((name.into(), value.into())),
            (None, Some((_, value))) => *value += &format!(",{part}"),
            (None, None) => {}
        }
    }
    configs.into_iter().collect()
}

/// Adds the topics, with their configs and replica assignments.
pub fn read(description: &mut ClusterDescription, text: &str) -> Result<(), FileError> {
    for record in text.split("Topic:").skip(1) {
        let name = record.split_whitespace().next().unwrap_or_default();
        if record.contains("PartitionCount:") {
            let size = |label| count(field(record, label), label);
            // A terminal may have wrapped the line.
            let list = record
                .split_once("Configs:")
                .map_or("", |(_, list)| list)
                .replace(['\r', '\n'], "")
                .replace(", ", ",");
            let config = configs(list.split_whitespace().next().unwrap_or_default());
            // The tool also prints the values that a topic inherits, unless they are Kafka's defaults.
            description.hints.has_default_min_isr |= !config.contains_key(MIN_ISR);
            description.add_topic(name, size("PartitionCount:")?, size("ReplicationFactor:")?, config)?;
            continue;
        }
        let ids = |label| {
            split_list(field(record, label).unwrap_or_default())
                .filter_map(|id| id.parse::<i32>().ok())
                .collect::<Vec<_>>()
        };
        let mut replicas = ids("Replicas:");
        let adding = ids("Adding Replicas:");
        replicas.retain(|id| !adding.contains(id));
        if ids("Isr:").len() < replicas.len() {
            description
                .note(format!("{name} is under-replicated; in the scenario all replicas start in sync"));
        }
        description.hints.replica_holders.extend(&replicas);
        if let Some(topic) = description.topics.iter_mut().find(|topic| topic.name == name) {
            topic.assignment.push(replicas);
        }
    }
    Ok(())
}
