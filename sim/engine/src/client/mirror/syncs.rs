//! Decides which copied records get an offset sync, and sends the syncs (`OffsetSyncWriter`).

use std::collections::VecDeque;

use broker::defects::Defect;
use broker::ids::{Offset, TopicPartition};
use plan::history::MirrorEvent;

use super::internal_topics::{PartitionKey, TopicWriter, key_of};
use super::node::Context;
use super::translation::OffsetPair;
use crate::client::ProducerConfig;

/// The maximum number of unacknowledged syncs of one task.
const MAX_IN_FLIGHT: usize = 10;

struct PartitionSyncs {
    partition: TopicPartition,
    last_copied: Option<OffsetPair>,
    /// The downstream offset of the last sync that was due when its record was copied.
    last_due: Offset,
    /// The sync that waits for the next offset flush (KAFKA-15906).
    delayed: Option<OffsetPair>,
}

/// The offset syncs of one source task. Partitions are given by their index in the task.
pub(super) struct SyncWriter {
    context: Context,
    partitions: Vec<PartitionSyncs>,
    /// The syncs to send next, at most one for each partition.
    due: VecDeque<(usize, OffsetPair)>,
    pub writer: TopicWriter<PartitionKey, OffsetPair>,
}

impl SyncWriter {
    pub fn new(context: &Context, partitions: &[TopicPartition]) -> SyncWriter {
        let new = |partition| PartitionSyncs { partition, last_copied: None, last_due: 0, delayed: None };
        SyncWriter {
            context: context.clone(),
            partitions: partitions.iter().cloned().map(new).collect(),
            due: VecDeque::new(),
            writer: TopicWriter::new(context, context.syncs_topic(), ProducerConfig::default()),
        }
    }

    /// Handles a record that was acknowledged, or in exactly-once mode committed.
    pub fn on_copied(&mut self, index: usize, copied: OffsetPair) {
        let state = &mut self.partitions[index];
        let is_due = state.last_copied.replace(copied).is_none_or(|last| {
            copied.downstream - state.last_due > self.context.config.offset_lag_max
                || copied.upstream != last.upstream + 1
                || copied.downstream < last.downstream
        });
        state.delayed = (!is_due).then_some(copied);
        if is_due {
            state.last_due = copied.downstream;
            self.make_due(index, copied);
        }
        self.send_due();
    }

    /// Makes the delayed syncs due, and sends as many as the limit allows.
    pub fn flush(&mut self) {
        for index in 0..self.partitions.len() {
            if let Some(sync) = self.partitions[index].delayed.take()
                && !self.context.defects.has(Defect::NoDelayedSync)
            {
                self.make_due(index, sync);
            }
        }
        self.send_due();
    }

    /// Handles the producer's input. A sync that fails is not sent again.
    pub fn poll(&mut self) {
        self.writer.poll();
    }

    fn make_due(&mut self, index: usize, sync: OffsetPair) {
        match self.due.iter_mut().find(|(other, _)| *other == index) {
            Some((_, older)) => *older = sync,
            None => self.due.push_back((index, sync)),
        }
    }

    fn send_due(&mut self) {
        while self.writer.pending() < MAX_IN_FLIGHT
            && let Some((index, sync @ OffsetPair { upstream, downstream })) = self.due.pop_front()
        {
            let partition = &self.partitions[index].partition;
            self.writer.write(key_of(partition), sync);
            let event = MirrorEvent::SyncSent { partition: partition.clone(), upstream, downstream };
            self.context.report_about(&partition.topic, event);
        }
    }
}
