//! A whole topology without a cluster (`TopologyTestDriver`): one partition a topic, no cache, and each record is worked off
//! before the next, which comes a second later by the wall clock.

use std::collections::VecDeque;

use crate::format::Raw;
use crate::task::Task;
use crate::topology::{TopicId, Topology};
use crate::value::{Millis, Record};

/// A topology with its state.
pub struct Driver<'a> {
    topology: &'a Topology,
    task: Task,
    now: Millis,
}

impl<'a> Driver<'a> {
    /// With empty stores.
    pub fn new(topology: &'a Topology) -> Self {
        Driver { topology, task: Task::new(0), now: 0 }
    }

    /// Appends a record to a topic. Returns it and all that was written because of it, to any topic, as a reader finds it;
    /// nothing if it does not fit its schema.
    pub fn pipe(&mut self, topic: TopicId, raw: Raw) -> Vec<(TopicId, Record)> {
        self.now += 1_000;
        let codec = |topic: TopicId| &self.topology.topics[topic].codec;
        let (mut waiting, mut written) = (VecDeque::from([(topic, raw)]), Vec::new());
        while let Some((topic, raw)) = waiting.pop_front() {
            let Some(record) = codec(topic).decode(&raw) else { continue };
            self.task.process(self.topology, topic, record.clone(), self.now);
            written.push((topic, record));
            waiting.extend(self.task.output.drain(..).map(|(to, record)| (to, codec(to).encode(&record))));
        }
        written
    }
}
