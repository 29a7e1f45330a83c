//! Resolves a topology against the cluster's topics: the partition counts of its internal topics and its
//! number of tasks (`InternalTopicManager`).

use std::sync::Arc;

use crate::collections::{VecMap, VecSet};
use crate::group::consumer::topics_hash;
use crate::metadata::MetadataImage;
use crate::wire::ErrorCode;
use crate::wire::streams::{CopartitionGroup, Status, Subtopology, TopicInfo, Topology};

/// A topology resolved against the topics that exist.
#[derive(Debug, Default)]
pub struct ConfiguredTopology {
    /// The hash of the metadata of the topology's existing topics.
    pub metadata_hash: i64,
    /// The status that explains why the topology cannot run, if it cannot.
    pub not_ready: Option<Status>,
    /// The number of tasks of each subtopology. Empty if the topology cannot run.
    pub tasks: VecMap<Arc<str>, i32>,
    /// The internal topics that must be created, with their partition counts.
    pub missing: Vec<TopicInfo>,
}

/// The reason why a topology cannot be resolved.
enum TopologyError {
    /// The topology is invalid on any cluster.
    Invalid,
    /// The topology does not match this cluster's current topics.
    NotReady(Status),
}

fn mismatch(detail: String) -> TopologyError {
    TopologyError::NotReady(Status::new(Status::INCORRECTLY_PARTITIONED_TOPICS, detail))
}

fn listed<'a>(names: impl Iterator<Item = &'a Arc<str>>) -> String {
    names.map(|name| &**name).collect::<VecSet<_>>().into_iter().collect::<Vec<_>>().join(", ")
}

impl ConfiguredTopology {
    /// Resolves a topology against the topics in `image`.
    ///
    /// # Errors
    ///
    /// STREAMS_INVALID_TOPOLOGY if a subtopology has no source, or reads a repartition topic that no
    /// subtopology writes.
    pub fn new(topology: &Topology, image: &MetadataImage) -> Result<ConfiguredTopology, ErrorCode> {
        let subtopologies = &topology.subtopologies[..];
        let internal = subtopologies.iter().flat_map(Subtopology::internal_topics).map(|topic| &topic.name);
        let names: VecSet<_> =
            subtopologies.iter().flat_map(|subtopology| &subtopology.source_topics).chain(internal).collect();
        let metadata_hash = topics_hash(names.into_iter(), image);
        match (PartitionCounts { subtopologies, image, decided: VecMap::new() }).configure() {
            Ok(configured) => Ok(ConfiguredTopology { metadata_hash, ..configured }),
            Err(TopologyError::NotReady(status)) => Ok(ConfiguredTopology {
                metadata_hash,
                not_ready: Some(status),
                ..ConfiguredTopology::default()
            }),
            Err(TopologyError::Invalid) => Err(ErrorCode::StreamsInvalidTopology),
        }
    }
}

struct PartitionCounts<'a> {
    subtopologies: &'a [Subtopology],
    image: &'a MetadataImage,
    /// The partition counts determined so far for internal topics.
    decided: VecMap<&'a Arc<str>, i32>,
}

impl<'a> PartitionCounts<'a> {
    fn configure(mut self) -> Result<ConfiguredTopology, TopologyError> {
        let sources = self.subtopologies.iter().flat_map(|subtopology| &subtopology.source_topics);
        let absent = listed(sources.filter(|name| self.existing(name).is_none()));
        if !absent.is_empty() {
            let detail = format!("Source topics {absent} are missing.");
            return Err(TopologyError::NotReady(Status::new(Status::MISSING_SOURCE_TOPICS, detail)));
        }
        self.decide_repartition_topics()?;
        for subtopology in self.subtopologies {
            subtopology
                .copartition_groups
                .iter()
                .try_for_each(|group| self.copartition(subtopology, group))?;
        }
        let mut tasks = VecMap::new();
        for subtopology in self.subtopologies {
            let count = subtopology
                .sources()
                .filter_map(|name| self.count(name))
                .max()
                .ok_or(TopologyError::Invalid)?;
            self.decided.extend(subtopology.state_changelog_topics.iter().map(|topic| (&topic.name, count)));
            tasks.insert(subtopology.id.clone(), count);
        }
        let missing = self.missing()?;
        if missing.is_empty() {
            return Ok(ConfiguredTopology { tasks, ..ConfiguredTopology::default() });
        }
        let detail =
            format!("Internal topics are missing: {}", listed(missing.iter().map(|topic| &topic.name)));
        let not_ready = Some(Status::new(Status::MISSING_INTERNAL_TOPICS, detail));
        Ok(ConfiguredTopology { not_ready, missing, ..ConfiguredTopology::default() })
    }

    fn existing(&self, name: &str) -> Option<i32> {
        self.image.topic_by_name(name).map(|topic| topic.partitions.len() as i32)
    }

    fn count(&self, name: &Arc<str>) -> Option<i32> {
        self.existing(name).or(self.decided.get(&name).copied())
    }

    /// Determines the partition counts of repartition topics. One without an explicit count gets that of the
    /// largest source topic of the subtopology that writes it.
    fn decide_repartition_topics(&mut self) -> Result<(), TopologyError> {
        let read =
            || self.subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_source_topics);
        self.decided.extend(
            read().filter(|topic| topic.partitions != 0).map(|topic| (&topic.name, topic.partitions)),
        );
        let sinks = |subtopology: &'a Subtopology| {
            subtopology.repartition_sink_topics.iter().map(move |sink| (subtopology, sink))
        };
        let mut open: Vec<_> = self.subtopologies.iter().flat_map(sinks).collect();
        while !open.is_empty() {
            let before = open.len();
            open.retain(|(subtopology, sink)| {
                let sources = subtopology
                    .repartition_source_topics
                    .iter()
                    .map(|topic| self.decided.get(&&topic.name).copied());
                let most = sources
                    .chain(subtopology.source_topics.iter().map(|name| self.existing(name)))
                    .flatten()
                    .max();
                if let Some(most) = most {
                    self.decided.entry(sink).or_insert(most);
                }
                !self.decided.contains_key(sink)
            });
            if open.len() == before {
                return Err(TopologyError::Invalid);
            }
        }
        if read().all(|topic| self.decided.contains_key(&&topic.name)) {
            Ok(())
        } else {
            Err(TopologyError::Invalid)
        }
    }

    /// Enforces co-partitioning: the repartition topics of a group get the partition count of the topics
    /// whose count is fixed, or else the largest count among them.
    fn copartition(
        &mut self,
        subtopology: &'a Subtopology,
        group: &CopartitionGroup,
    ) -> Result<(), TopologyError> {
        fn at<'a, T>(all: &'a [T], indexes: &[i16]) -> Result<Vec<&'a T>, TopologyError> {
            indexes.iter().map(|index| all.get(*index as usize).ok_or(TopologyError::Invalid)).collect()
        }
        let sources = at(&subtopology.source_topics, &group.source_topics)?;
        let repartition_topics =
            at(&subtopology.repartition_source_topics, &group.repartition_source_topics)?;
        let fixed = repartition_topics.iter().filter(|topic| topic.partitions != 0).map(|topic| &topic.name);
        let given: Vec<_> = sources.into_iter().chain(fixed).collect();
        let counts: VecSet<i32> = given.iter().filter_map(|name| self.count(name)).collect();
        if counts.len() > 1 {
            return Err(mismatch(format!(
                "Co-partitioned topics {} have different partition counts.",
                listed(given.into_iter())
            )));
        }
        let largest = repartition_topics.iter().filter_map(|topic| self.count(&topic.name)).max();
        let count = counts.first().copied().or(largest);
        self.decided.extend(repartition_topics.into_iter().filter_map(|topic| Some((&topic.name, count?))));
        Ok(())
    }

    fn missing(&self) -> Result<Vec<TopicInfo>, TopologyError> {
        let mut missing = VecMap::new();
        for topic in self.subtopologies.iter().flat_map(Subtopology::internal_topics) {
            let name = &topic.name;
            let partitions = if topic.partitions == 0 { self.decided[&name] } else { topic.partitions };
            match self.existing(name) {
                None => _ = missing.insert(name, TopicInfo { partitions, ..topic.clone() }),
                Some(actual) if actual == partitions => {}
                Some(actual) => {
                    return Err(mismatch(format!(
                        "Topic {name} has {actual} partitions, expected {partitions}."
                    )));
                }
            }
        }
        Ok(missing.into_iter().map(|(_, topic)| topic).collect())
    }
}
