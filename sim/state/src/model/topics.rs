//! Tracks which topic each client means by a topic name. A topic that is deleted and re-created is a
//! different topic (KIP-516), and a client learns of that later than the cluster. Until then, its responses
//! concern records that were deleted on request.

use broker::collections::VecMap;
use broker::ids::{TopicId, TopicPartition};
use broker::time::Instant;
use broker::trace::{MetadataEvent, Observation};
use broker::wire::ClientError;
use plan::history::{AdminRequest, ExternalEvent, HistoryEvent};
use plan::trace::{EventData, TraceEvent, WorldEvent};
use plan::{HostId, Plan};
use scenarios::model::Operation;

use super::{ContributingEvent, Model};
use crate::Firings;

/// The deletion of a topic, with all its records.
#[derive(Debug, Clone)]
pub struct TopicDeletion {
    /// The name of the topic.
    pub topic: String,
    /// The operator's request; `None` if there was none.
    pub request: Option<ContributingEvent>,
}

impl TopicDeletion {
    /// Returns whether this partition belongs to the deleted topic, by name.
    pub fn includes(&self, partition: &TopicPartition) -> bool {
        *partition.topic == *self.topic
    }
}

/// The way in which a client event is presented to the checks, given the topics that were deleted.
pub enum EventView {
    /// The event is passed on unchanged.
    Unchanged,
    /// The event is replaced by this one.
    Replaced(Box<TraceEvent>),
    /// The event concerns a deleted topic and is not passed on.
    DeletedTopic,
}

/// The current topic id of each name, and the id that each client knows.
#[derive(Debug, Clone, Default)]
pub struct Topics {
    /// The first topic id of each name.
    first: VecMap<String, TopicId>,
    /// The current topic id of each name; absent while the topic does not exist.
    newest: VecMap<String, TopicId>,
    /// The topic id that each client knows for a name. If absent, the first id is assumed.
    known: VecMap<(HostId, String), TopicId>,
    /// The event and the time of the last deletion of each name.
    deleted: VecMap<String, (u64, Instant)>,
    /// The requests of external clients to delete topics that still exist.
    requested_deletions: VecMap<String, ContributingEvent>,
    /// The topics that a client has re-created, each with the time and the new id.
    auto_created: VecMap<String, (Instant, TopicId)>,
    /// Whether the last created topic has no partition yet. The configs of its CreateTopics request come first.
    is_creating: bool,
    /// The topic id of the records that each client received last. Absent if it has received nothing since
    /// the first deletion, in which case the first id is assumed.
    last_polled_topic: VecMap<(HostId, TopicPartition), Option<TopicId>>,
}

/// A partition of the topic that has had a name between two deletions. State that is kept under this key does not
/// carry over to a re-created topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionKey {
    /// The name and the number of the partition.
    pub name: TopicPartition,
    after_deletion: Option<u64>,
}

impl Model {
    /// Returns the event and the time at which a topic of this name was last deleted.
    pub fn last_deletion(&self, topic: &str) -> Option<(u64, Instant)> {
        self.topics.deleted.get(topic).copied()
    }

    /// Returns the key of the partition that has this name now.
    pub fn key_of(&self, partition: &TopicPartition) -> PartitionKey {
        PartitionKey {
            name: partition.clone(),
            after_deletion: self.last_deletion(&partition.topic).map(|(event, _)| event),
        }
    }

    /// Returns the name of a partition, unless its topic has been deleted.
    pub fn existing<'a>(&self, key: &'a PartitionKey) -> Option<&'a TopicPartition> {
        if self.key_of(&key.name) != *key {
            return None;
        }
        Some(&key.name)
    }

    /// Returns whether a client has re-created this topic, which then has the brokers' defaults.
    pub fn is_auto_created(&self, topic: &str) -> bool {
        self.topics.auto_created.contains_key(topic)
    }

    /// Returns the topics that a client has re-created, each with the time and the new id.
    pub fn auto_created_topics(&self) -> impl Iterator<Item = (&String, &(Instant, TopicId))> {
        self.topics.auto_created.iter()
    }
}

impl Topics {
    /// Processes one event. `is_first` is set for the first report of a committed metadata record.
    pub fn observe(
        &mut self,
        event: &TraceEvent,
        is_first: bool,
        firings: &Firings,
        plan: &Plan,
    ) -> Option<TopicDeletion> {
        match (&event.data, event.host) {
            (EventData::Node(Observation::MetadataCommitted { record: data, .. }), _) if is_first => {
                self.on_metadata_record(data, event, firings, plan)
            }
            (
                EventData::Client(HistoryEvent::External(ExternalEvent::AdminRequested { client, request })),
                _,
            ) => {
                let AdminRequest::DeleteTopics(topics) = &**request else { return None };
                for topic in topics {
                    let request =
                        ContributingEvent::event(event, format!("{client} requests to delete topic {topic}"));
                    self.requested_deletions.insert(topic.to_string(), request);
                }
                None
            }
            (EventData::Client(HistoryEvent::Polled { partition, topic_id, .. }), Some(host))
                if !self.deleted.is_empty() =>
            {
                let id = topic_id.or_else(|| self.known(host, &partition.topic));
                self.last_polled_topic.insert((host, partition.clone()), id);
                None
            }
            (
                EventData::Client(
                    HistoryEvent::TopicFound { topic, topic_id }
                    | HistoryEvent::TopicReplaced { topic, topic_id },
                ),
                Some(host),
            ) => {
                self.known.insert((host, topic.clone()), *topic_id);
                None
            }
            (EventData::World(WorldEvent::Started { .. }), Some(host)) if !self.deleted.is_empty() => {
                // A restarted client learns the current topic ids without reporting a replacement.
                let now = self.newest.iter().map(|(topic, id)| ((host, topic.clone()), *id));
                self.known.extend(now);
                None
            }
            _ => None,
        }
    }

    fn on_metadata_record(
        &mut self,
        data: &MetadataEvent,
        &TraceEvent { event, at, .. }: &TraceEvent,
        firings: &Firings,
        plan: &Plan,
    ) -> Option<TopicDeletion> {
        let request =
            |topic: &str| firings.requests().rfind(|(_, operation)| operation.deleted_topic() == Some(topic));
        match data {
            MetadataEvent::TopicCreated { topic, topic_id } => {
                self.first.entry(topic.clone()).or_insert(*topic_id);
                self.newest.insert(topic.clone(), *topic_id);
                self.is_creating = true;
                let is_left_deleted = matches!(request(topic), Some((_, Operation::DeleteTopic { .. })));
                if self.deleted.contains_key(topic) && is_left_deleted && plan.is_recreated_by_clients(topic)
                {
                    _ = self.auto_created.insert(topic.clone(), (at, *topic_id));
                } else {
                    _ = self.auto_created.remove(topic);
                }
                None
            }
            MetadataEvent::PartitionChanged { .. } => {
                self.is_creating = false;
                None
            }
            // A topic that is created with configs comes from a retry of the scenario's own CreateTopics.
            MetadataEvent::ConfigChanged { resource, .. } if self.is_creating => {
                let topic = resource.topic()?;
                self.auto_created.retain(|name, (created, _)| name != topic || *created != at);
                None
            }
            MetadataEvent::TopicDeleted { topic, topic_id } => {
                self.first.entry(topic.clone()).or_insert(*topic_id);
                self.newest.retain(|_, id| id != topic_id);
                self.deleted.insert(topic.clone(), (event, at));
                let planned = request(topic).map(|(firing, _)| firing.start.clone());
                Some(TopicDeletion {
                    topic: topic.clone(),
                    request: self.requested_deletions.remove(topic).or(planned),
                })
            }
            _ => None,
        }
    }

    /// Returns how an event is presented to the checks. A response about a deleted topic says nothing about
    /// the current one, and a write acknowledged there has an unknown outcome.
    pub fn event_view(&self, event: &TraceEvent) -> EventView {
        let (EventData::Client(data), Some(host)) = (&event.data, event.host) else {
            return EventView::Unchanged;
        };
        if self.deleted.is_empty() {
            return EventView::Unchanged;
        }
        match data {
            HistoryEvent::Acked { partition, values, .. } if self.knows_deleted_topic(host, partition) => {
                let data = EventData::Client(HistoryEvent::Failed {
                    partition: partition.clone(),
                    is_definite: false,
                    error: ClientError::AckedByDeletedTopic,
                    setting: None,
                    values: values.clone(),
                });
                EventView::Replaced(Box::new(TraceEvent { data, ..event.clone() }))
            }
            HistoryEvent::Polled { partition, .. }
            | HistoryEvent::Processed { partition, .. }
            | HistoryEvent::RecordProcessed { partition, .. }
            | HistoryEvent::ProcessingFailed { partition, .. }
            | HistoryEvent::Derived { from: partition, .. }
                if self.polled_deleted_topic(host, partition) =>
            {
                EventView::DeletedTopic
            }
            HistoryEvent::Positioned { partition, .. }
            | HistoryEvent::CaughtUp { partition, .. }
            | HistoryEvent::EndOffset { partition, .. }
                if self.knows_deleted_topic(host, partition) =>
            {
                EventView::DeletedTopic
            }
            HistoryEvent::OffsetsCommitted { .. } | HistoryEvent::OffsetsFetched { .. } => {
                self.without_deleted_offsets(data.clone(), host, event)
            }
            _ => EventView::Unchanged,
        }
    }

    /// Returns the event with the offsets of deleted topics removed.
    fn without_deleted_offsets(&self, mut data: HistoryEvent, host: HostId, event: &TraceEvent) -> EventView {
        match &mut data {
            HistoryEvent::OffsetsCommitted { offsets, .. } => {
                offsets.retain(|(partition, _)| !self.knows_deleted_topic(host, partition));
            }
            HistoryEvent::OffsetsFetched { offsets, .. } => {
                offsets.retain(|(partition, _)| !self.knows_deleted_topic(host, partition));
            }
            _ => {}
        }
        EventView::Replaced(Box::new(TraceEvent { data: EventData::Client(data), ..event.clone() }))
    }

    /// Returns the topic id that a client knows for this name.
    fn known(&self, host: HostId, topic: &str) -> Option<TopicId> {
        self.known.get(&(host, topic.to_owned())).or(self.first.get(topic)).copied()
    }

    /// Returns whether the client still knows this partition's topic by the id of a deleted topic.
    fn knows_deleted_topic(&self, host: HostId, partition: &TopicPartition) -> bool {
        let topic = &*partition.topic;
        self.deleted.contains_key(topic) && self.known(host, topic).as_ref() != self.newest.get(topic)
    }

    /// Returns whether the records that the client received last belong to a deleted topic. It may still
    /// process them long after it has learned of the new one.
    fn polled_deleted_topic(&self, host: HostId, partition: &TopicPartition) -> bool {
        let topic = &*partition.topic;
        let of = self.last_polled_topic.get(&(host, partition.clone())).copied();
        let of = of.unwrap_or_else(|| self.first.get(topic).copied());
        self.deleted.contains_key(topic) && (of.is_none() || of.as_ref() != self.newest.get(topic))
    }
}
