//! A stream application, and the topics and producers that its sources need.

use super::description::{ClusterDescription, Producer, Topic};

/// A ksqlDB script.
#[derive(Debug)]
pub(super) struct Application {
    pub name: String,
    pub sql: String,
    pub sources: Vec<Source>,
}

/// A topic that the script reads and does not write.
#[derive(Debug, Clone)]
pub(super) struct Source {
    pub topic: String,
    pub partitions: Option<usize>,
    pub replication_factor: Option<usize>,
    /// The keys of a `[[producer]]` that make its records fit the declared columns.
    pub records: toml_edit::Table,
}

impl ClusterDescription {
    /// Returns the application's source on a topic.
    pub(super) fn source(&self, topic: &str) -> Option<&Source> {
        self.application.as_ref()?.sources.iter().find(|source| source.topic == topic)
    }

    /// Adds a topic and a producer for each source that lacks one. They replace the producers whose topic is not
    /// known, and get the configs of the first.
    pub(super) fn complete_sources(&mut self) {
        let Some(sources) = self.application.as_ref().map(|application| application.sources.clone()) else {
            return;
        };
        self.note("the keys and values are samples that fit the declared columns: edit them to match the conditions of the queries");
        self.note("the script is assumed to run on 2 instances, with the defaults of Kafka Streams");
        let declared = |source: &Source| self.topics.iter().find(|topic| topic.name == source.topic);
        // Joined topics need the same number of partitions.
        let most = sources
            .iter()
            .filter_map(|source| declared(source).map_or(source.partitions, |topic| topic.partitions))
            .max();
        let template = self.producers.iter().find(|producer| producer.topic.is_none());
        let Producer { config, is_librdkafka, .. } = template.cloned().unwrap_or_default();
        for Source { topic: name, partitions, replication_factor, .. } in sources {
            if self.producers.iter().all(|producer| producer.topic.as_ref() != Some(&name)) {
                self.add_producer(Some(name.clone()), config.clone(), is_librdkafka);
            }
            if self.topics.iter().all(|topic| topic.name != name) {
                let partitions = partitions.or(most);
                self.topics.push(Topic { name, partitions, replication_factor, ..Topic::default() });
            }
        }
        self.producers.retain(|producer| producer.topic.is_some());
    }
}
