//! What a group is expected to read.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use engine::trace::{Fact, TraceEvent, WorldFact};

use crate::Model;

/// From which offset on each partition is due to a group: what was committed when the first of its members began to start is
/// history, which only `auto.offset.reset=earliest` brings. Source: ours.
#[derive(Debug, Clone, Default)]
pub struct Due {
    /// Where partitions ended when the first member of a group started. Those that are younger are due from 0 on.
    ends: VecMap<Arc<str>, VecMap<TopicPartition, Offset>>,
}

impl Due {
    /// Takes one event in; starts of machines are what it needs.
    pub fn observe(&mut self, event: &TraceEvent, model: &Model) {
        let (Fact::World(WorldFact::Started { .. }), Some(host)) = (&event.fact, event.host) else { return };
        let Some(group) = model.config().group_of(host).filter(|group| !self.ends.contains_key(*group))
        else {
            return;
        };
        let facts = &model.config().groups[group];
        let logs = model.logs().filter(|(_, log)| facts.wants(&log.id.partition.topic));
        let ends = logs.map(|(_, log)| (log.id.partition.clone(), log.committed.end())).collect();
        self.ends.insert(Arc::from(group), ends);
    }

    /// A topic that is created again is new from its first offset on.
    pub fn topic_gone(&mut self, topic: &str) {
        self.ends.values_mut().for_each(|ends| ends.retain(|partition, _| *partition.topic != *topic));
    }

    /// The first offset that is due to a group, unless it wants history too.
    pub fn from(&self, group: &str, partition: &TopicPartition) -> Offset {
        self.ends.get(group).and_then(|ends| ends.get(partition)).copied().unwrap_or(0)
    }
}
