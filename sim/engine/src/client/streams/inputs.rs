//! Input records buffered for their task (`PartitionGroup`).

use std::collections::VecDeque;

use broker::ids::{LeaderEpoch, Offset, TopicPartition};
use broker::log::readable_batches;
use plan::history::{HistoryEvent, StreamEvent, raw};
use streams::format::RawRecord;
use streams::{Position, Record, TopicId};

use crate::client::{GroupConsumer, Polled};

/// The offset and leader epoch to commit once a record is processed.
pub(super) type OffsetAndEpoch = (Offset, LeaderEpoch);

/// Polled records of one partition.
pub(super) type Delivery = (TopicPartition, Vec<(OffsetAndEpoch, RawRecord)>);

/// Decodes the polled records. `events` is the poll's history, which says which records of the batches were
/// delivered.
pub(crate) fn decode_polled(polled: Vec<Polled>, events: &[HistoryEvent]) -> Vec<Delivery> {
    let delivered = events.iter().filter_map(|event| {
        if let HistoryEvent::Polled { records, .. } = event { Some(records) } else { None }
    });
    let delivery = |(polled, delivered): (Polled, &Vec<_>)| {
        let mut offsets = delivered.iter().map(|(offset, _)| *offset).peekable();
        let mut records = Vec::with_capacity(delivered.len());
        let all =
            readable_batches(polled.batches).skip_while(|batch| batch.header.next_offset() <= polled.first);
        for batch in all.take_while(|batch| batch.header.base_offset < polled.next) {
            let polled_records = batch
                .records()
                .map_while(Result::ok)
                .filter(|record| offsets.next_if_eq(&record.offset).is_some());
            records.extend(
                polled_records.map(|record| ((record.offset + 1, batch.header.leader_epoch), raw(&record))),
            );
        }
        (polled.partition, records)
    };
    polled.into_iter().zip(delivered).map(delivery).collect()
}

/// Returns the event that gives the checker the contents of a delivery.
pub(super) fn received((partition, records): &Delivery) -> StreamEvent {
    let records = records.iter().map(|((next, _), content)| (next - 1, content.clone()));
    StreamEvent::Received { partition: partition.clone(), records: records.collect() }
}

/// The buffer of one source partition of a task.
pub(super) struct RecordQueue {
    pub topic: TopicId,
    pub partition: TopicPartition,
    /// The buffered records; `None` for one that cannot be decoded and is skipped.
    pub waiting: VecDeque<(OffsetAndEpoch, Option<Record>)>,
    /// The task's position, if it has not been committed.
    pub uncommitted: Option<OffsetAndEpoch>,
}

/// Takes the record with the lowest timestamp. Returns `None` while an empty buffer's partition has unfetched
/// records (`max.task.idle.ms=0`, KIP-695).
pub(super) fn next(
    queues: &mut [RecordQueue],
    consumer: &GroupConsumer,
) -> Option<((TopicId, Position), Option<Record>)> {
    let head = |(n, queue): (usize, &RecordQueue)| {
        Some((queue.waiting.front()?.1.as_ref().map(|record| record.timestamp), n))
    };
    let (_, first) = queues.iter().enumerate().filter_map(head).min()?;
    if queues.iter().any(|queue| queue.waiting.is_empty() && !consumer.is_at_end(&queue.partition)) {
        return None;
    }
    let (position, record) = queues[first].waiting.pop_front()?;
    queues[first].uncommitted = Some(position);
    let position = Position { partition: queues[first].partition.partition, offset: position.0 - 1 };
    Some(((queues[first].topic, position), record))
}
