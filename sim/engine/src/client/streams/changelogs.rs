//! The restore consumer (`StoreChangelogReader`). Its reads are left out of the history, where they would
//! count as reads by the group; the restored store contents are recorded instead.

use broker::collections::VecMap;
use broker::defects::Defect;
use broker::ids::{NO_EPOCH, Offset, TopicPartition};
use broker::io::Input;
use broker::time::{Instant, earliest};
use plan::history::PositionReason::{Reset, TruncationDetected};
use plan::history::{HistoryEvent, StreamEvent};
use streams::TopicId;

use super::Application;
use super::end_offsets::EndOffsets;
use super::inputs::{Delivery, decode_polled};
use crate::client::{Consumer, ConsumerConfig, OffsetReset};
use crate::host::Outputs;

/// The first connection id, distinct from those of the instance's other clients.
const CONNECTIONS: u64 = 3 << 60;

pub(super) struct ChangelogReader {
    pub ends: EndOffsets,
    readers: VecMap<TopicId, Consumer>,
}

impl ChangelogReader {
    /// Creates a reader for these topics, which follows no partition yet.
    pub fn new(
        application: &Application,
        topics: impl Iterator<Item = TopicId>,
        name: &str,
        seed: u64,
    ) -> ChangelogReader {
        let Application { topology, consumer, brokers, defects, .. } = application;
        let is_read_committed = consumer.is_read_committed && !defects.has(Defect::RestoresUncommitted);
        let config = ConsumerConfig {
            is_read_committed,
            auto_offset_reset: OffsetReset::Earliest,
            ..consumer.clone()
        };
        let readers = topics.map(|store| {
            let topic = topology.topics[store].name.clone();
            let mut reader = Consumer::new(config.clone(), name, brokers, topic, Some(Vec::new()), seed);
            reader.set_first_connection_id(CONNECTIONS + ((store as u64) << 32));
            reader.deliver_on_poll();
            (store, reader)
        });
        ChangelogReader { ends: EndOffsets::new(application, name, seed), readers: readers.collect() }
    }

    /// Starts reading a changelog partition from an offset, or stops (`None`).
    pub fn follow(&mut self, store: TopicId, partition: i32, from: Option<Offset>) {
        let Some(reader) = self.readers.get_mut(&store) else { return };
        reader.unassign(partition);
        if let Some(offset) = from {
            reader.assign(partition, Some((offset, NO_EPOCH)), &mut Outputs::default());
        }
    }

    pub fn position(&self, store: TopicId, partition: i32) -> Option<Offset> {
        self.readers.get(&store)?.position(partition)
    }

    /// Handles one input. Returns the records read, and the changelog partitions whose position was invalid
    /// (`InvalidOffsetException`).
    pub fn step(
        &mut self,
        now: Instant,
        input: &Input,
        out: &mut Outputs,
    ) -> (Vec<Delivery>, Vec<TopicPartition>) {
        let events = out.history.len();
        let mut polled = Vec::new();
        self.ends.step(now, input.clone(), out);
        for reader in self.readers.values_mut() {
            reader.step(now, input.clone(), out);
            polled.extend(reader.poll(usize::MAX, now, out));
        }
        let events = out.history.split_off(events);
        for event in &events {
            if let HistoryEvent::Positioned { partition, offset: offset @ 1.., reason: Reset } = event {
                let skipped =
                    StreamEvent::RestoreSkipped { changelog: partition.clone(), log_start: *offset };
                out.history.push(HistoryEvent::Stream(skipped));
            }
        }
        let moved = events.iter().filter_map(|event| match event {
            HistoryEvent::Positioned { partition, reason: Reset | TruncationDetected, .. } => {
                Some(partition.clone())
            }
            _ => None,
        });
        (decode_polled(polled, &events), moved.collect())
    }

    pub fn pump(&mut self, now: Instant, out: &mut Outputs) {
        let history_len = out.history.len();
        self.ends.pump(now, out);
        for reader in self.readers.values_mut() {
            reader.fetch(now, out);
        }
        out.history.truncate(history_len);
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.readers.values().map(Consumer::next_deadline).fold(self.ends.next_deadline(), earliest)
    }
}
