//! Reads and writes MirrorMaker's own topics, each of which is one compacted partition (`KafkaBasedLog`).
//!
//! Differs from Kafka: the keys and values of MirrorMaker's own topics are JSON arrays.

use std::collections::VecDeque;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::log::{Header, readable_batches};
use broker::time::{Duration, Instant, earliest};
use broker::timing::Periodic;
use plan::config::MirrorTopic;
use plan::history::{HistoryEvent, Value};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::admin::{AdminClient, MAX_BACKOFF};
use super::node::{Client, Context};
use crate::client::{Consumer, ConsumerConfig, NewRecord, OffsetReset, Producer, ProducerConfig, records_of};

/// The headers of a record that has no [`Value`].
const NO_ID: &[Header<'static>] = &[(b"id", None)];
/// `fetch.max.wait.ms` of a reader.
///
/// Differs from Kafka: the readers of MirrorMaker's own topics have a longer `fetch.max.wait.ms`. Kafka's 500
/// ms only cause more empty responses.
const FETCH_WAIT: Duration = Duration::from_secs(10);

/// A topic's name and a partition number.
pub(super) type PartitionKey = (String, i32);

pub(super) fn key_of(partition: &TopicPartition) -> PartitionKey {
    (partition.topic.to_string(), partition.partition)
}

pub(super) fn partition_of((topic, number): &PartitionKey) -> TopicPartition {
    TopicPartition::new(topic.as_str(), *number)
}

pub(super) fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("no map with other keys than strings is encoded")
}

/// Returns a record of an internal topic. Only its producer knows it by `id`.
pub(super) fn record<'a>(id: u64, key: &'a [u8], value: &'a [u8], now: Instant) -> NewRecord<'a> {
    NewRecord {
        id: Value(id),
        timestamp_ms: now.as_unix_ms(),
        key: Some(key),
        value: Some(value),
        headers: Some(NO_ID),
    }
}

/// Creates a topic unless it exists, however long that takes.
pub(super) async fn create(context: &Context, topic: &MirrorTopic) {
    let mut admin = AdminClient::new(context, context.cluster_of(topic));
    let MirrorTopic { name, partitions, replication_factor, config, .. } = topic;
    while admin.create_topic(name, *partitions as i32, *replication_factor, config.clone()).await.is_err() {
        context.sleep(MAX_BACKOFF).await;
    }
}

/// Writes a record to the topic `heartbeats` at each interval (`MirrorHeartbeatTask`).
///
/// Differs from Kafka: no heartbeat is written while the last one is unacknowledged.
pub(super) async fn emit_heartbeats(context: &Context) {
    let topic = context.config.heartbeats_topic();
    create(context, &topic).await;
    let mut writer = TopicWriter::new(context, topic, worker_producer());
    loop {
        context
            .sleep_until(
                context.next_run(Periodic::MirrorHeartbeat, context.config.heartbeat_record_interval),
            )
            .await;
        writer
            .write((context.target.alias.clone(), context.source.alias.clone()), context.now().as_unix_ms());
        writer.flush().await;
    }
}

/// Returns the config of a producer that a Connect worker creates: it retries for ever, and keeps the order
/// without idempotence.
pub(super) fn worker_producer() -> ProducerConfig {
    ProducerConfig {
        enable_idempotence: false,
        max_in_flight_requests_per_connection: 1,
        delivery_timeout: Duration::from_millis(i32::MAX as u64),
        ..ProducerConfig::default()
    }
}

/// A producer for one internal topic. A record that fails is dropped.
pub(super) struct TopicWriter<K, V> {
    context: Context,
    topic: MirrorTopic,
    config: ProducerConfig,
    producer: Client<Producer>,
    /// The records that the producer has yet to accept.
    queued: VecDeque<(K, V)>,
    in_flight: VecMap<u64, (K, V)>,
    next_id: u64,
}

impl<K: Serialize, V: Serialize> TopicWriter<K, V> {
    pub fn new(context: &Context, topic: MirrorTopic, config: ProducerConfig) -> Self {
        let mut producer = context.producer(context.cluster_of(&topic), config.clone(), None);
        producer.inner.add_topic(&topic.name.as_str().into());
        producer.call(Producer::pump);
        let (queued, in_flight) = Default::default();
        TopicWriter { context: context.clone(), topic, config, producer, queued, in_flight, next_id: 0 }
    }

    /// Queues a record for the next [`TopicWriter::poll`].
    pub fn write(&mut self, key: K, value: V) {
        self.queued.push_back((key, value));
    }

    /// Returns the number of records that have neither been acknowledged nor failed.
    pub fn pending(&self) -> usize {
        self.queued.len() + self.in_flight.len()
    }

    /// Handles the producer's input and sends the queued records. Returns the records that were acknowledged.
    pub fn poll(&mut self) -> Vec<(K, V)> {
        self.producer.handle_input(Producer::next_deadline, Producer::step);
        if self.producer.fatal_error.is_some() {
            self.producer =
                self.context.producer(self.context.cluster_of(&self.topic), self.config.clone(), None);
            self.in_flight.clear();
        }
        if !self.queued.is_empty() {
            self.send_queued();
        }
        let mut acknowledged = Vec::new();
        for event in self.producer.out.history.drain(..) {
            if let HistoryEvent::Acked { values, .. } | HistoryEvent::Failed { values, .. } = &event {
                let finished: Vec<_> = values.iter().filter_map(|id| self.in_flight.remove(&id.0)).collect();
                if matches!(event, HistoryEvent::Acked { .. }) {
                    acknowledged.extend(finished);
                }
            }
        }
        acknowledged
    }

    fn send_queued(&mut self) {
        let topic = Arc::from(self.topic.name.as_str());
        self.producer.call(|producer, now, out| {
            while let Some(entry) = self.queued.pop_front() {
                let key = encode(&entry.0);
                let value = encode(&entry.1);
                let record = record(self.next_id, &key, &value, now);
                if producer.send_to_partition(now, &topic, Some(0), record, out).is_err() {
                    self.queued.push_front(entry);
                    break;
                }
                self.in_flight.insert(self.next_id, entry);
                self.next_id += 1;
            }
            producer.pump(now, out);
        });
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.producer.inner.next_deadline()
    }

    /// Waits until no record is pending.
    pub async fn flush(&mut self) {
        self.poll();
        while self.pending() > 0 {
            self.context.wait(self.next_deadline()).await;
            self.poll();
        }
    }
}

/// A consumer of the committed records of one internal topic, from its start.
pub(super) struct TopicReader {
    context: Context,
    topic: MirrorTopic,
    consumer: Client<Consumer>,
}

impl TopicReader {
    pub fn new(context: &Context, topic: MirrorTopic) -> TopicReader {
        let config = ConsumerConfig {
            auto_offset_reset: OffsetReset::Earliest,
            is_read_committed: true,
            allow_auto_create_topics: false,
            fetch_max_wait: FETCH_WAIT,
            ..ConsumerConfig::default()
        };
        let mut consumer = context.consumer(context.cluster_of(&topic), config, topic.name.as_str().into());
        consumer.call(|consumer, _, out| consumer.assign(0, None, out));
        TopicReader { context: context.clone(), topic, consumer }
    }

    /// Returns the records that have arrived, and fetches more.
    pub fn poll<K: DeserializeOwned, V: DeserializeOwned>(&mut self) -> Vec<(K, V)> {
        self.consumer.handle_input(Consumer::next_deadline, Consumer::step);
        let mut entries = Vec::new();
        for polled in self.consumer.call(|consumer, now, out| consumer.poll(usize::MAX, now, out)) {
            let mut delivered = records_of(&polled, &self.consumer.out.history).peekable();
            for batch in readable_batches(polled.batches.clone()) {
                entries.extend(batch.records().flatten().filter_map(|record| {
                    delivered.next_if(|(offset, _)| *offset == record.offset)?;
                    serde_json::from_slice(record.key?).ok().zip(serde_json::from_slice(record.value?).ok())
                }));
            }
        }
        self.consumer.call(Consumer::fetch);
        self.consumer.out.history.clear();
        entries
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.consumer.inner.next_deadline()
    }

    /// Returns the records up to the high watermark, and so waits for the transactions that are open.
    pub async fn read_to_end<K: DeserializeOwned, V: DeserializeOwned>(&mut self) -> Vec<(K, V)> {
        let mut admin = AdminClient::new(&self.context, self.context.cluster_of(&self.topic));
        let partition = TopicPartition::new(self.topic.name.as_str(), 0);
        let mut entries = Vec::new();
        let mut end = Offset::MAX;
        loop {
            // The end is looked up again, because an unclean election can lower it.
            end = end.min(admin.end_offset(&partition).await.unwrap_or(end));
            let look_up_at = self.context.now() + FETCH_WAIT;
            while self.context.now() < look_up_at {
                entries.extend(self.poll());
                if self.consumer.inner.position(0).unwrap_or(0) >= end {
                    return entries;
                }
                self.context.wait(earliest(self.next_deadline(), Some(look_up_at))).await;
            }
        }
    }
}
