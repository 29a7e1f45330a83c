//! A broker's producer and consumer of `__remote_log_metadata` (`TopicBasedRemoteLogMetadataManager`).
//!
//! Differs from Kafka: a broker's producer and consumer of `__remote_log_metadata` use its own metadata and the
//! inter-broker listener. A write is retried without a time limit, and readers ignore its duplicates. Another
//! hash assigns partitions to metadata partitions.

use std::sync::Arc;

use bytes::Bytes;

use super::segment::SegmentRecord;
use super::{RemoteSegment, RemoteSegments, SegmentState, TieredChange};
use crate::collections::VecMap;
use crate::config::BrokerConfig;
use crate::ids::{NodeId, Offset, TopicId};
use crate::io::Listener;
use crate::log::{BatchBuilder, batches};
use crate::metadata::TopicImage;
use crate::rpc::{Call, CallResult, Caller, Outbox};
use crate::time::{Duration, Instant};
use crate::wire::messages::fetch_request::{FetchPartition, FetchTopic};
use crate::wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use crate::wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use crate::wire::messages::{BrokerId, FetchRequest, ListOffsetsRequest, ProduceRequest, TopicName};
use crate::wire::{ErrorCode, NO_ERROR, Request, Response, StrBytes};

/// The topic that stores the states of remote segments.
pub const REMOTE_METADATA_TOPIC: &str = "__remote_log_metadata";

/// The defaults of the Java clients: `request.timeout.ms`, `fetch.max.wait.ms` and `max.partition.fetch.bytes`.
const TIMEOUT: Duration = Duration::from_secs(30);
const FETCH_WAIT_MS: i32 = 500;
const FETCH_BYTES: i32 = 1 << 20;
/// The pause after a failed request.
const BACKOFF: Duration = Duration::from_millis(250);

type PartitionKey = (TopicId, i32);

/// Returns the configs with which the metadata topic is created.
pub fn metadata_topic_configs(broker: &BrokerConfig) -> [(&'static str, String); 4] {
    [
        ("cleanup.policy", "delete".to_owned()),
        ("retention.ms", "-1".to_owned()),
        ("remote.storage.enable", "false".to_owned()),
        ("min.insync.replicas", broker.remote_topic_min_isr.to_string()),
    ]
}

/// Returns which of the `count` partitions of the metadata topic describes a partition.
pub fn metadata_partition((topic, partition): PartitionKey, count: usize) -> i32 {
    (crc32c::crc32c_append(partition as u32, topic.as_bytes()) as usize % count.max(1)) as i32
}

/// The id of a write to the metadata topic.
pub(crate) type WriteId = u64;

#[derive(Debug)]
struct Write {
    key: PartitionKey,
    batch: Bytes,
    /// The broker that has the request in flight.
    sent_to: Option<NodeId>,
    /// The offset of the batch, once it is acknowledged.
    offset: Option<Offset>,
}

/// The consumer's progress in one metadata partition.
#[derive(Debug, Default)]
struct Position {
    next: Offset,
    /// The high watermark when the consumer began. The metadata is loaded when `next` reaches it.
    initial_end: Option<Offset>,
}

/// The remote segments that a broker knows, and its requests to the metadata topic.
#[derive(Debug, Default)]
pub(crate) struct MetadataTopic {
    /// The topic's partition count, or 0 before it exists.
    count: usize,
    segments: VecMap<PartitionKey, RemoteSegments>,
    positions: VecMap<i32, Position>,
    /// The offset of the last record that was read for each partition. Records up to it are skipped, even if an unclean
    /// election has replaced them (`ConsumerTask.shouldProcess`).
    read_offsets: VecMap<PartitionKey, Offset>,
    writes: VecMap<WriteId, Write>,
    last_write: WriteId,
    /// The leaders that the consumer must not send a request to: until its response, or until a backoff ends.
    busy: VecMap<NodeId, Option<Instant>>,
    /// The end of the producer's backoff.
    retry_at: Option<Instant>,
}

impl MetadataTopic {
    /// Starts to consume the metadata of a partition.
    pub fn subscribe(&mut self, key: PartitionKey, topic: &TopicImage) {
        if self.count == 0 {
            self.count = topic.partitions.len();
        }
        self.positions.entry(metadata_partition(key, self.count)).or_default();
        self.segments.entry(key).or_default();
    }

    /// Returns the remote segments of a partition, or `None` until its metadata is loaded.
    pub fn segments(&self, key: &PartitionKey) -> Option<&RemoteSegments> {
        let position = self.positions.get(&metadata_partition(*key, self.count))?;
        if position.initial_end.is_some_and(|end| end <= position.next) {
            self.segments.get(key)
        } else {
            None
        }
    }

    /// Queues the record for a new state of a segment.
    pub fn write(
        &mut self,
        segment: &RemoteSegment,
        state: SegmentState,
        me: NodeId,
        now: Instant,
    ) -> WriteId {
        let mut batch = BatchBuilder::new();
        batch.push(now.as_unix_ms(), None, Some(&segment.to_record(state, me, now.as_unix_ms())), &[]);
        let key = (segment.log.topic_id, segment.log.partition.partition);
        self.last_write += 1;
        self.writes.insert(self.last_write, Write { key, batch: batch.build(), sent_to: None, offset: None });
        self.last_write
    }

    /// Returns whether a record is committed and this broker has consumed it.
    pub fn is_complete(&self, id: WriteId) -> bool {
        !self.writes.contains_key(&id)
    }

    /// Returns when a backoff ends, so that [`MetadataTopic::send`] must be called.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.busy.values().chain([&self.retry_at]).flatten().min().copied()
    }

    /// Sends the requests that are due. `topic` is `None` while the metadata topic does not exist.
    pub fn send(&mut self, topic: Option<&TopicImage>, now: Instant, out: &mut Outbox) {
        self.busy.retain(|_, until| until.is_none_or(|until| now < until));
        self.retry_at.take_if(|at| *at <= now);
        let Some(topic) = topic else { return };
        let leader = |partition: i32| topic.partitions.get(&partition)?.leader;
        let mut call = |caller, id, to, request| {
            out.call(Call { caller, id, to, listener: Listener::Replication, request, timeout: TIMEOUT })
        };
        for (id, write) in
            self.writes.iter_mut().filter(|(_, write)| write.sent_to.is_none() && write.offset.is_none())
        {
            let partition = metadata_partition(write.key, self.count);
            write.sent_to = if self.retry_at.is_none() { leader(partition) } else { None };
            if let Some(to) = write.sent_to {
                call(Caller::RemoteMetadataProducer, *id, to, produce(topic, partition, &write.batch));
            }
        }
        for to in self.positions.keys().filter_map(|partition| leader(*partition)) {
            if !self.busy.contains_key(&to) {
                self.busy.insert(to, None);
                let led = self.positions.iter().filter(|(partition, _)| leader(**partition) == Some(to));
                call(
                    Caller::RemoteMetadataConsumer,
                    0,
                    to,
                    consume(topic, &led.into_iter().collect::<Vec<_>>()),
                );
            }
        }
    }

    /// Handles the response to a request of the producer or the consumer.
    pub fn on_response(
        &mut self,
        caller: Caller,
        id: u64,
        from: NodeId,
        result: CallResult,
        now: Instant,
        out: &mut Outbox,
    ) {
        if caller == Caller::RemoteMetadataConsumer {
            if result.is_ok_and(|response| self.on_consumed(&response, out)) {
                self.busy.remove(&from);
            } else {
                self.busy.insert(from, Some(now + BACKOFF));
            };
        } else if let Some(write) = self.writes.get_mut(&id) {
            write.sent_to = None;
            write.offset = result.ok().as_ref().and_then(acknowledged_offset);
            if self.retry_at.is_none() && write.offset.is_none() {
                self.retry_at = Some(now + BACKOFF);
            }
        }
        self.writes.retain(|_, write| {
            let position = self.positions.get(&metadata_partition(write.key, self.count));
            write.offset.zip(position).is_none_or(|(offset, position)| position.next <= offset)
        });
    }

    /// Applies a response to the consumer, and returns whether it has no error.
    fn on_consumed(&mut self, response: &Response, out: &mut Outbox) -> bool {
        let mut is_ok = true;
        if let Response::ListOffsets(response) = response {
            for found in response.topics.iter().flat_map(|topic| &topic.partitions) {
                is_ok &= found.error_code == NO_ERROR;
                let end = (found.error_code == NO_ERROR).then_some(found.offset);
                self.positions.entry(found.partition_index).and_modify(|position| position.initial_end = end);
            }
        }
        let Response::Fetch(response) = response else { return is_ok };
        for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
            is_ok &= data.error_code == NO_ERROR;
            let Some(position) = self.positions.get_mut(&data.partition_index) else { continue };
            if data.error_code == ErrorCode::OffsetOutOfRange.code() {
                *position = Position { next: data.log_start_offset, initial_end: None };
            }
            for batch in batches(data.records.clone().unwrap_or_default()).map_while(Result::ok) {
                if batch.header.next_offset() > position.next {
                    position.next = batch.header.next_offset();
                    let records = batch.map_records(|record| SegmentRecord::decode(record.value?).ok());
                    for update in records.into_iter().flatten().flatten() {
                        let read = self.read_offsets.entry(update.key()).or_insert(-1);
                        if *read < position.next - 1 {
                            *read = position.next - 1;
                            apply(&mut self.segments, update, out);
                        }
                    }
                }
            }
        }
        is_ok && response.error_code == NO_ERROR
    }
}

fn apply(all: &mut VecMap<PartitionKey, RemoteSegments>, record: SegmentRecord, out: &mut Outbox) {
    let (segment, state) = match record {
        SegmentRecord::Added(segment) => (Arc::new(segment), SegmentState::CopyStarted),
        SegmentRecord::Updated { partition, id, state } => {
            let Some(segment) = all.get(&partition).and_then(|segments| segments.get(id)) else { return };
            (segment.clone(), state)
        }
    };
    if all.entry((segment.log.topic_id, segment.log.partition.partition)).or_default().apply(&segment, state)
    {
        TieredChange::Recorded(segment.clone(), state).emit(&segment.log, out);
    }
}

fn produce(topic: &TopicImage, partition: i32, batch: &Bytes) -> Request {
    let data = PartitionProduceData::default().with_index(partition).with_records(Some(batch.clone()));
    let data = TopicProduceData::default().with_topic_id(topic.id).with_partition_data(vec![data]);
    let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(TIMEOUT.as_millis() as i32);
    request.with_topic_data(vec![data]).into()
}

fn acknowledged_offset(response: &Response) -> Option<Offset> {
    let Response::Produce(response) = response else { return None };
    let result = response.responses.first()?.partition_responses.first()?;
    (result.error_code == NO_ERROR).then_some(result.base_offset)
}

/// Returns the consumer's next request to one leader: for the end offsets that it lacks, or else for records.
fn consume(topic: &TopicImage, positions: &[(&i32, &Position)]) -> Request {
    let epoch = |partition: &i32| topic.partitions[partition].leader_epoch;
    let new =
        positions.iter().filter(|(_, position)| position.initial_end.is_none()).map(|(partition, _)| {
            let latest = ListOffsetsPartition::default().with_partition_index(**partition).with_timestamp(-1);
            latest.with_current_leader_epoch(epoch(partition))
        });
    let new: Vec<_> = new.into_iter().collect();
    if !new.is_empty() {
        let name = TopicName(StrBytes::from_static_str(REMOTE_METADATA_TOPIC));
        let topic = ListOffsetsTopic::default().with_name(name).with_partitions(new);
        return ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]).into();
    }
    let partitions = positions.iter().map(|(partition, position)| {
        let wanted = FetchPartition::default().with_partition(**partition).with_fetch_offset(position.next);
        wanted.with_current_leader_epoch(epoch(partition)).with_partition_max_bytes(FETCH_BYTES)
    });
    let topic = FetchTopic::default().with_topic_id(topic.id).with_partitions(partitions.collect());
    FetchRequest::default().with_max_wait_ms(FETCH_WAIT_MS).with_min_bytes(1).with_topics(vec![topic]).into()
}
