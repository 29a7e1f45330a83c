//! Collects the topics that files declare, and completes what they leave open.

use broker::TRANSACTION_STATE_TOPIC;
use broker::collections::sort_by_key;
use broker::group::OFFSETS_TOPIC;
use scenarios::catalogue::Section;
use scenarios::model::ConfigMap;

use super::FileError;
use super::description::{ClusterDescription, MIN_ISR, Topic};

/// Returns the broker configs that give an internal topic this size, or `None` for any other topic.
pub fn internal_topic_configs(
    name: &str,
    partitions: usize,
    replicas: usize,
) -> Option<[(String, String); 2]> {
    let family = match name {
        OFFSETS_TOPIC => "offsets.topic",
        TRANSACTION_STATE_TOPIC => "transaction.state.log",
        _ => return None,
    };
    let sizes = [("num.partitions", partitions), ("replication.factor", replicas)];
    Some(sizes.map(|(name, size)| (format!("{family}.{name}"), size.to_string())))
}

impl ClusterDescription {
    /// Adds a topic. If it is known already, only configs that it lacks are added.
    pub(super) fn add_topic(
        &mut self,
        name: &str,
        partitions: Option<usize>,
        replication_factor: Option<usize>,
        settings: ConfigMap,
    ) -> Result<(), FileError> {
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)) {
            return Err(FileError::Value("a topic's name".into()));
        }
        if let Some(configs) =
            internal_topic_configs(name, partitions.unwrap_or(50), replication_factor.unwrap_or(3))
        {
            self.hints.internal_topics.extend(configs);
            return Ok(());
        }
        if name.starts_with("__") {
            self.skip("internal topics", name);
            return Ok(());
        }
        let config = self.import_configs(Section::Topic, settings);
        if config.iter().any(|(name, value)| name.ends_with(".throttled.replicas") && !value.is_empty()) {
            self.note(format!("{name} has throttled replicas; the rates are dynamic broker configs, and are assumed to be unlimited (see `kafkasim show throttle-left-behind`)"));
        }
        match self.topics.iter_mut().find(|topic| topic.name == name) {
            Some(topic) => {
                for (name, value) in config {
                    topic.config.entry(name).or_insert(value);
                }
            }
            None => self.topics.push(Topic {
                name: name.into(),
                is_defined: true,
                partitions,
                replication_factor,
                config,
                ..Topic::default()
            }),
        }
        Ok(())
    }

    /// Keeps only the `wanted` topics and the sources of a script, or all topics if `wanted` is empty, and adds topics
    /// that are named but not defined. The wanted topics, or else the producers' topics, are sorted first.
    pub(super) fn complete_topics(&mut self, wanted: &[String]) {
        let mut topics = std::mem::take(&mut self.topics);
        topics.retain(|topic| {
            wanted.is_empty() || wanted.contains(&topic.name) || self.source(&topic.name).is_some()
        });
        let mut first = wanted.to_vec();
        if wanted.is_empty() {
            first.extend(self.producers.iter().filter_map(|producer| producer.topic.clone()));
        }
        if first.is_empty() && topics.is_empty() {
            first.push("orders".into());
        }
        for name in &first {
            if !topics.iter().any(|topic| topic.name == *name) {
                topics.push(Topic { name: name.clone(), ..Topic::default() });
            }
        }
        sort_by_key(&mut topics, |topic| {
            (
                first.iter().position(|name| *name == topic.name).unwrap_or(usize::MAX),
                topic.name.starts_with('_'),
            )
        });
        for topic in &mut topics {
            self.check_assignment(topic);
            self.assume_size(topic);
        }
        self.topics = topics;
        for broker in self.brokers.values_mut() {
            broker.config.extend(self.hints.internal_topics.clone());
        }
    }

    /// Discards an assignment that a scenario cannot have.
    fn check_assignment(&mut self, topic: &mut Topic) {
        let Some(fewest) = topic.assignment.iter().map(Vec::len).min() else { return };
        topic.replication_factor = Some(fewest);
        let is_usable = |replicas: &Vec<i32>| {
            replicas.len() == fewest && replicas.iter().all(|id| self.brokers.contains_key(id))
        };
        if Some(topic.assignment.len()) != topic.partitions || !topic.assignment.iter().all(is_usable) {
            topic.assignment.clear();
            self.note(format!("the assignment of {} is incomplete, uneven or has unknown brokers: a new one with replication_factor = {fewest} is assumed", topic.name));
        }
    }

    fn assume_size(&mut self, topic: &mut Topic) {
        if topic.partitions.is_some() && topic.replication_factor.is_some() {
            return;
        }
        let mut partitions = self.highest("num.partitions").unwrap_or(1);
        let mut replicas = 1;
        if !topic.is_defined {
            partitions = self.groups.iter().map(|group| group.members).fold(partitions, usize::max);
            replicas = self.highest(MIN_ISR).unwrap_or(0).max(2) + 1;
        }
        let default = self.highest("default.replication.factor");
        let replicas = default.unwrap_or(replicas).min(self.brokers.len());
        let is_above_default = default.is_none() && topic.replication_factor.is_none() && replicas > 1;
        if default > Some(self.brokers.len()) {
            self.note(
                "default.replication.factor exceeds the number of brokers: no topic can be created with it",
            );
        }
        let partitions = *topic.partitions.get_or_insert(partitions);
        let replication_factor = *topic.replication_factor.get_or_insert(replicas);
        self.note(format!("topic {} is assumed, with partitions = {partitions} and replication_factor = {replication_factor}", topic.name));
        if is_above_default {
            self.note("CHECK how topics are created: without default.replication.factor, an automatically created one has 1 replica");
        }
    }
}
