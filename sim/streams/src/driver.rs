//! Runs a whole topology without a cluster, like `TopologyTestDriver`. Each topic has one partition and there
//! is no cache. Each record is fully processed before the next, which arrives one second later in wall-clock
//! time.

use std::collections::VecDeque;

use crate::format::RawRecord;
use crate::task::{GlobalStores, Task};
use crate::topology::{TopicId, Topology};
use crate::value::{Millis, Position, Record};

/// A test driver that holds a topology's state stores and processes one record at a time.
pub struct Driver<'a> {
    topology: &'a Topology,
    task: Task,
    now: Millis,
    /// The position of the next record of each topic.
    next: Vec<Position>,
}

impl<'a> Driver<'a> {
    /// Creates a driver with empty state stores.
    pub fn new(topology: &'a Topology) -> Self {
        Driver {
            topology,
            task: Task::new(0),
            now: 0,
            next: vec![Position::default(); topology.topics.len()],
        }
    }

    /// Returns the position that the next record of a topic gets, which the caller may change.
    pub fn next_position(&mut self, topic: TopicId) -> &mut Position {
        &mut self.next[topic]
    }

    /// Writes a record to a topic and processes it. Returns that record and all records that it caused in any
    /// topic, decoded as a consumer would see them. Returns nothing if the record does not match the topic's
    /// schema.
    pub fn pipe(&mut self, topic: TopicId, raw: RawRecord) -> Vec<(TopicId, Record)> {
        self.now += 1_000;
        let codec = |topic: TopicId| &self.topology.topics[topic].codec;
        let mut waiting = VecDeque::from([(topic, raw)]);
        let mut written = Vec::new();
        while let Some((topic, raw)) = waiting.pop_front() {
            let position = self.next[topic];
            self.next[topic].offset = position.offset.saturating_add(1);
            let Some(record) = codec(topic).decode(&raw) else { continue };
            self.task.process(self.topology, &GlobalStores::new(), topic, position, record.clone(), self.now);
            written.push((topic, record));
            waiting.extend(self.task.output.drain(..).map(|(to, record)| (to, codec(to).encode(&record))));
        }
        written
    }
}
