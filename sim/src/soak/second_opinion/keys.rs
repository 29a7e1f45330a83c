//! Assigns history keys. A topic that is deleted and re-created gets new keys, because its offsets start
//! again.

use std::ops::Range;

use broker::collections::{VecMap, VecSet};
use broker::ids::{LogId, Offset, TopicId, TopicPartition};

use crate::plan::HostId;

/// Identifies a partition of one incarnation of a topic, as an index into [`Keys::all`].
pub type KeyId = usize;

/// One partition of one incarnation of a topic.
pub struct Key {
    pub log: LogId,
    /// `orders/0`, or `orders/0#1` for the second incarnation.
    pub name: String,
    pub is_compacted: bool,
    /// Whether an earlier topic had a partition of this name. Consumers can carry their positions over from
    /// it.
    pub is_recreated: bool,
    /// The offset at which a consumer that read the whole log last reached its end.
    pub end: Option<Offset>,
    /// The offset after the highest one that any consumer received.
    pub polled_to: Offset,
    /// The highest log start offset that any replica had.
    pub start: Offset,
    /// The offsets that a replica had again after a restart, although they were below `start`.
    pub undeleted: Vec<Range<Offset>>,
    /// The offsets by which a commit has lowered a group's offset, if no client got its response. It was delayed.
    pub uncommitted: Vec<Range<Offset>>,
}

/// The keys of a run, and the topic id that each client uses for each topic name.
#[derive(Default)]
pub struct Keys {
    pub all: Vec<Key>,
    /// The ids of all topics that were deleted.
    pub deleted: VecSet<TopicId>,
    /// The id that each name had last in the cluster's metadata.
    newest: VecMap<String, TopicId>,
    known: VecMap<HostId, VecMap<String, TopicId>>,
}

impl Keys {
    /// Notes a topic in the metadata log. Every controller replays that log, so an old record can come again.
    pub fn on_topic_created(&mut self, topic: &str, id: TopicId) {
        if !self.deleted.contains(&id) {
            self.newest.insert(topic.to_owned(), id);
        }
    }

    /// Returns whether the topic of a key has been deleted.
    pub fn is_deleted(&self, key: KeyId) -> bool {
        self.deleted.contains(&self.all[key].log.topic_id)
    }

    /// Notes the id that a client uses for a topic name from now on.
    pub fn on_client_metadata(&mut self, host: HostId, topic: &str, id: TopicId) {
        self.known.entry(host).or_default().insert(topic.to_owned(), id);
    }

    /// Forgets what a client knew before its restart.
    pub fn on_client_restart(&mut self, host: HostId) {
        self.known.remove(&host);
    }

    /// Returns the key that a client means by a partition name. A client without metadata means the newest
    /// topic.
    pub fn of_client(&mut self, host: HostId, partition: &TopicPartition) -> KeyId {
        let known = self.known.get(&host).and_then(|topics| topics.get(&*partition.topic));
        let id = known.or_else(|| self.newest.get(&*partition.topic)).copied().unwrap_or_default();
        self.of(partition, id)
    }

    /// Returns the key of a partition of the topic with this id.
    pub fn of(&mut self, partition: &TopicPartition, topic_id: TopicId) -> KeyId {
        let is_it = |key: &Key| key.log.topic_id == topic_id && key.log.partition == *partition;
        self.all.iter().position(is_it).unwrap_or_else(|| {
            let earlier = self.all.iter().filter(|key| key.log.partition == *partition).count();
            let is_recreated = earlier > 0;
            let name = if is_recreated { format!("{partition}#{earlier}") } else { partition.to_string() };
            let log = LogId { partition: partition.clone(), topic_id };
            self.all.push(Key {
                log,
                name,
                is_compacted: false,
                is_recreated,
                end: None,
                polled_to: 0,
                start: 0,
                undeleted: Vec::new(),
                uncommitted: Vec::new(),
            });
            self.all.len() - 1
        })
    }
}
