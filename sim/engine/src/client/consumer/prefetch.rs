//! librdkafka's prefetching: it fetches in the background until its queue is full, however slowly the
//! application polls (`rd_kafka_toppar_fetch_decide`). Java fetches a partition again only when its last
//! records are delivered.
//!
//! Differs from Kafka: each partition of a topic has an equal share of the limits of librdkafka's prefetch
//! queue. `auto.offset.reset` applies only when the partition's queue is empty.

use broker::ids::{LeaderEpoch, Offset};
use broker::log::batches;
use bytes::Bytes;

use super::fetcher::Consumer;
use super::position::Position;

/// The end of a fetch in librdkafka's queue.
#[derive(Debug, Clone, Copy)]
pub(super) struct QueueMark {
    /// The offset after the last complete batch.
    pub offset: Offset,
    /// The leader epoch of that batch.
    epoch: LeaderEpoch,
    /// The size of this fetch and of all that were queued before it since the queue was empty, in bytes.
    total_bytes: usize,
}

impl Position {
    /// Returns the offset at which the next fetch begins.
    pub(super) fn fetch_offset(&self) -> Offset {
        self.queue_end().map_or(self.offset, |end| end.offset)
    }

    /// Returns the leader epoch of the batch before the next fetch.
    pub(super) fn fetch_epoch(&self) -> LeaderEpoch {
        self.queue_end().map_or(self.offset_epoch, |end| end.epoch)
    }

    pub(super) fn queue_end(&self) -> Option<QueueMark> {
        self.fetched.back()?.end
    }

    /// Returns where the queue ends with these batches added; `None` if no batch is complete.
    pub(super) fn queue_end_with(&self, records: &Bytes) -> Option<QueueMark> {
        let last = batches(records.clone()).map_while(Result::ok).last()?.header;
        let total_bytes = self.queue_end().map_or(0, |end| end.total_bytes) + records.len();
        let end = QueueMark { offset: last.next_offset(), epoch: last.leader_epoch, total_bytes };
        Some(end).filter(|end| end.offset > self.fetch_offset())
    }

    /// Returns the number of offsets and of bytes in the queue; `None` if nothing can be added to it.
    fn queued(&self) -> Option<(u64, u64)> {
        let first = self.fetched.front()?;
        let end = self.queue_end()?;
        let bytes = end.total_bytes - first.end?.total_bytes + first.records.len();
        Some(((end.offset - self.offset).max(0) as u64, bytes as u64))
    }
}

impl Consumer {
    /// Decides whether a partition is fetched although it has undelivered records.
    pub(super) fn update_prefetching(&mut self, number: i32) {
        let shares = self.positions.len() as u64;
        let Some(position) = self.positions.get_mut(&number) else { return };
        let has_room = position.queued().is_some_and(|(records, bytes)| {
            records * shares < u64::from(self.config.queued_min_messages)
                && bytes * shares < u64::from(self.config.queued_max_kbytes) * 1024
        });
        if std::mem::replace(&mut position.prefetches, has_room) != has_room {
            self.changed.insert(number);
        }
    }
}
