//! The offsets from which a group is expected to read.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use plan::trace::{EventData, TraceEvent, WorldEvent};
use state::Model;

/// The offset from which each group is expected to read each partition. Records committed before the group's
/// first member started are delivered only with `auto.offset.reset=earliest`. Source: ours.
#[derive(Debug, Clone, Default)]
pub struct ExpectedStarts {
    /// The end offsets of the partitions when each group's first member started. Partitions created later are
    /// expected from offset 0.
    ends: VecMap<Arc<str>, VecMap<TopicPartition, Offset>>,
}

impl ExpectedStarts {
    /// Processes one event. Only host starts are relevant.
    pub fn observe(&mut self, event: &TraceEvent, model: &Model) {
        let (EventData::World(WorldEvent::Started { .. }), Some(host)) = (&event.data, event.host) else {
            return;
        };
        let Some(group) = model.config().group_of(host).filter(|group| !self.ends.contains_key(*group))
        else {
            return;
        };
        let spec = &model.config().groups[group];
        let logs = model.logs().filter(|(_, log)| spec.subscribes_to(&log.id.partition.topic));
        let mut ends = VecMap::new();
        for (_, log) in logs {
            let key = (Arc::from(group), log.id.partition.clone());
            // A group that a failover has moved here continues at its translated offset.
            let translated = model.commits(&key).last().map_or(0, |commit| commit.offset);
            ends.insert(
                key.1,
                if model.arrivals.contains_key(group) { translated } else { log.committed.end() },
            );
        }
        self.ends.insert(Arc::from(group), ends);
    }

    /// Forgets a deleted topic, so that a re-created one is expected from offset 0.
    pub fn on_topic_deleted(&mut self, topic: &str) {
        self.ends.values_mut().for_each(|ends| ends.retain(|partition, _| *partition.topic != *topic));
    }

    /// Returns the first offset that a group is expected to read, unless it also reads older records.
    pub fn start_offset(&self, group: &str, partition: &TopicPartition) -> Offset {
        self.ends.get(group).and_then(|ends| ends.get(partition)).copied().unwrap_or(0)
    }
}
