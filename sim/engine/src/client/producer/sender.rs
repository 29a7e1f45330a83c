//! The producer's state and its send loop (`Sender`).

use std::sync::Arc;

use broker::collections::VecMap;
use broker::defects::{Defect, DefectSet};
use broker::ids::{NO_EPOCH, NodeId, TopicId, TopicPartition};
use broker::io::{Address, Input};
use broker::time::{Duration, Instant, earliest};
use broker::timing::ProcessTiming;
use broker::wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use broker::wire::messages::{InitProducerIdRequest, ProduceRequest, ProducerId, TopicName};
use broker::wire::{ErrorCode, StrBytes};
use plan::config::{Backoff, ProducerConfig};
use plan::history::{Acks, HistoryEvent, Value};
use plan::seed::{ChaCha8Rng, Seed};
use scenarios::model::{ClientLibrary, RetryUnit};

use super::accumulator::Accumulator;
use super::batch::{BatchId, NewRecord};
use super::missing_topic::MissingTopic;
use super::partitioner::{Availability, Partitioner};
use super::sequences::Sequences;
use super::transaction::{TransactionManager, TransactionStage, TransactionTag};
use crate::client::cluster::{ClusterClient, ClusterSettings};
use crate::client::network::NetworkSettings;
use crate::host::Outputs;

/// The reason why `send` rejected a record. Nothing was queued; the application may try again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// The topic's partitions are not known yet.
    #[error("topic not present in metadata")]
    NoMetadata,
    /// `buffer.memory` is exhausted.
    #[error("buffer.memory is exhausted")]
    BufferFull,
    /// The record can never fit into a request, so retrying is useless.
    #[error("record of {size} bytes exceeds the limit of {max}")]
    RecordTooLarge { size: usize, max: u64 },
    /// A transactional producer has no transaction open.
    #[error("no transaction is open")]
    NoTransaction,
    /// [`Producer::close`] was called.
    #[error("producer is closed")]
    Closed,
    /// librdkafka's queue has reached this limit.
    #[error("{name}={value}")]
    QueueFull { name: &'static str, value: u64 },
}

impl SendError {
    /// Returns whether the same record may be accepted later (`KafkaProducer.send` would block).
    pub fn would_block(self) -> bool {
        matches!(self, SendError::NoMetadata | SendError::BufferFull)
    }
}

pub(super) fn text(value: &str) -> StrBytes {
    StrBytes::from_string(value.to_owned())
}

/// One batch of a Produce request that is in flight.
#[derive(Debug, Clone, Copy)]
pub(super) struct InFlightBatch {
    pub(super) to: NodeId,
    pub(super) topic_id: TopicId,
    pub(super) partition: i32,
    pub(super) batch: BatchId,
}

#[derive(Debug)]
pub(super) enum RequestTag {
    InitProducerId,
    Produce(Vec<InFlightBatch>),
    /// A request to a transaction or group coordinator.
    Transaction(TransactionTag),
}

/// The state of the InitProducerId request of a non-transactional producer.
#[derive(Debug, Default)]
pub(super) struct ProducerIdRequest {
    pub(super) is_in_flight: bool,
    pub(super) failures: u32,
    pub(super) not_before: Instant,
}

/// A producer. Records are submitted with [`Producer::send`]; their outcomes are recorded in the history.
pub struct Producer {
    /// The library whose reactions to errors apply.
    pub(super) library: ClientLibrary,
    pub(super) config: ProducerConfig,
    /// The age at which a batch expires: `delivery.timeout.ms`.
    pub(super) batch_timeout: Duration,
    /// Whether the planted bug [`Defect::BatchDroppedOnDisconnect`] is enabled.
    pub(super) drops_disconnected_batches: bool,
    pub(super) cluster: ClusterClient<RequestTag>,
    pub(super) accumulator: Accumulator,
    pub(super) sequences: Option<Sequences>,
    pub(super) id_request: ProducerIdRequest,
    /// The transaction state, if the producer has a `transactional.id`.
    pub(super) transactions: Option<TransactionManager>,
    pub(super) retry: Backoff,
    pub(super) rng: ChaCha8Rng,
    pub(super) missing_topic: MissingTopic,
    partitioner: Partitioner,
    availability: Availability,
    requests: usize,
    /// When a request with `acks=0` was last written to each node, until the producer notices that the connection is closed.
    written_at: VecMap<NodeId, Instant>,
    /// The metadata version that was last checked for leader changes.
    seen_metadata: u64,
    is_closed: bool,
    pub(super) is_flushing: bool,
    /// How long ago the application would have sent the next record, if it has held it.
    pub held_for: Duration,
    now: Instant,
}

impl Producer {
    /// Creates a producer that connects through `bootstrap` (`bootstrap.servers`). `name` is its
    /// default `client.id`.
    pub fn new(config: ProducerConfig, name: &str, bootstrap: &[Address], seed: u64, now: Instant) -> Self {
        let retry = config.retry();
        let availability = Availability::new(config.availability_timeout);
        let settings = ClusterSettings {
            network: NetworkSettings {
                client_id: config.client_id_of(name),
                request_timeout: config.response_timeout(),
                reconnect: config.reconnect(),
                setup_timeouts: (config.setup_timeout, config.setup_timeout_max),
                max_in_flight: config.max_in_flight_requests_per_connection as usize,
                is_librdkafka: !config.is_java(),
            },
            retry,
            metadata_max_age: config.metadata_max_age,
            rebootstrap: config.rebootstrap(),
            disconnect_fails_refresh: config.is_java(),
        };
        let batch_size = config.batch_size as usize;
        let mut cluster = ClusterClient::new(settings, bootstrap, seed);
        cluster.report_bootstrap(config.bootstrap_servers.is_some());
        Producer {
            library: ClientLibrary::Java,
            batch_timeout: config.delivery_timeout,
            drops_disconnected_batches: false,
            cluster,
            accumulator: Accumulator::new(batch_size, config.linger, config.buffer_memory),
            sequences: config.enable_idempotence.then(Sequences::default),
            id_request: ProducerIdRequest::default(),
            transactions: None,
            retry,
            rng: Seed(seed).stream("producer/retry"),
            partitioner: Partitioner::new(&config, Seed(seed).stream("producer/partitioner")),
            missing_topic: MissingTopic::default(),
            availability,
            requests: 0,
            written_at: VecMap::new(),
            seen_metadata: 0,
            is_closed: false,
            is_flushing: false,
            held_for: Duration::ZERO,
            now,
            config,
        }
    }

    /// Sets the library whose behaviour the producer has. Call it before the first record.
    pub fn set_library(&mut self, library: ClientLibrary) {
        self.library = library;
        self.accumulator.is_ordered_by_due_time = library.behaviour().retry_unit == RetryUnit::Send;
        // The backoff of such a library belongs to a batch, and each attempt looks up the leader again.
        if library.behaviour().connection_uses_retry {
            self.cluster.use_constant_metadata_backoff();
        }
    }

    /// Sets whether the producer asks brokers to create its topics while they are missing.
    pub fn allow_topic_creation(&mut self, is_allowed: bool) {
        self.cluster.allow_topic_creation(is_allowed);
    }

    /// Sets the phases of its timers, and the orders that Kafka leaves open.
    pub fn set_timing(&mut self, timing: ProcessTiming) {
        self.cluster.set_timing(timing);
    }

    /// Enables the planted bugs of the producer. Call it before the first step.
    pub fn enable_defects(&mut self, defects: &DefectSet) {
        self.partitioner.keeps_sign_bit =
            defects.has(Defect::Murmur2KeepsSignBit) && self.config.partitioner.is_some();
        self.drops_disconnected_batches = defects.has(Defect::BatchDroppedOnDisconnect);
        if defects.has(Defect::ExpiryAtRequestTimeout) {
            self.batch_timeout = self.config.request_timeout;
        }
    }

    /// Appends a record to a batch and returns the chosen partition. Nothing is sent before the next
    /// [`Producer::pump`].
    ///
    /// # Errors
    ///
    /// See [`SendError`]. A rejected record does not appear in the history.
    pub fn send(
        &mut self,
        now: Instant,
        topic: &Arc<str>,
        key: Option<&[u8]>,
        value: &[u8],
        id: Value,
        out: &mut Outputs,
    ) -> Result<TopicPartition, SendError> {
        self.send_record(
            now,
            topic,
            NewRecord { id, timestamp_ms: now.as_unix_ms(), key, value: Some(value), headers: None },
            out,
        )
    }

    /// Like `send`, for a record with an explicit timestamp or without a value.
    ///
    /// # Errors
    ///
    /// See [`SendError`].
    pub fn send_record(
        &mut self,
        now: Instant,
        topic: &Arc<str>,
        record: NewRecord<'_>,
        out: &mut Outputs,
    ) -> Result<TopicPartition, SendError> {
        self.send_to_partition(now, topic, None, record, out)
    }

    /// Like `send_record`, but to partition `number` if it is given.
    ///
    /// # Errors
    ///
    /// See [`SendError`].
    pub fn send_to_partition(
        &mut self,
        now: Instant,
        topic: &Arc<str>,
        number: Option<i32>,
        record: NewRecord<'_>,
        out: &mut Outputs,
    ) -> Result<TopicPartition, SendError> {
        if self.is_closed {
            return Err(SendError::Closed);
        }
        let NewRecord { id, key, .. } = record;
        let size = record.size_bound() + broker::log::HEADER_BYTES;
        let max = self.config.buffer_memory.min(u64::from(self.config.max_request_size));
        if size as u64 > max {
            return Err(SendError::RecordTooLarge { size, max });
        }
        if self.transaction().is_some_and(|stage| stage != TransactionStage::Open) {
            return Err(SendError::NoTransaction);
        }
        self.cluster.add_topic(topic);
        let metadata = match self.library {
            ClientLibrary::Java => self.cluster.metadata().topic(topic),
            _ => self.cluster.metadata().last_seen(topic).or(self.missing_topic.assumed.as_ref()),
        };
        let cached = metadata.ok_or(SendError::NoMetadata)?;
        let is_keyed = key.is_some() && self.config.key_hash().is_some();
        let is_adaptive = self.config.is_adaptive && self.library.is_java();
        let queued = |number| {
            if !is_adaptive {
                return Some(0);
            }
            let length = self.accumulator.queue_len(&TopicPartition::new(topic.clone(), number));
            let leader = cached.partitions.get(&number).and_then(|partition| partition.leader);
            let is_avoided = length > 0 && leader.is_some_and(|leader| self.availability.is_overdue(leader));
            (!is_avoided).then_some(length)
        };
        let number = number
            .or_else(|| {
                self.partitioner.choose(topic, cached, key, now.saturating_sub(self.held_for), queued)
            })
            .ok_or(SendError::NoMetadata)?;
        let partition = TopicPartition::new(topic.clone(), number);
        let is_full = self.accumulator.append(&partition, record, now).ok_or(SendError::BufferFull)?;
        if !is_keyed {
            self.partitioner.appended(topic, size, is_full);
        }
        if let Some(transactions) = &mut self.transactions {
            transactions.add_partition(&partition);
        }
        out.history.push(HistoryEvent::Sent { partition: partition.clone(), values: id.into() });
        Ok(partition)
    }

    /// Sends up to `limit` copies of the record that was just sent without a key, each with the next id. Stops before
    /// a copy that would fill the batch or end the partition's turn. Returns the number of copies.
    ///
    /// The record's value must start with its id, and its event must be the last of `out`.
    pub fn repeat_record(&mut self, record: NewRecord<'_>, limit: u64, out: &mut Outputs) -> u64 {
        let Some(HistoryEvent::Sent { partition, values }) = out.history.last_mut() else { return 0 };
        let size = record.size_bound() + broker::log::HEADER_BYTES;
        let limit = limit
            .min(self.partitioner.remaining_records(&partition.topic, size))
            .min(self.queue_capacity(size));
        let count = self.accumulator.repeat(partition, record, limit);
        self.partitioner.appended(&partition.topic, size * count as usize, false);
        values.last.0 += count;
        count
    }

    /// Returns how many records of this size librdkafka's queue certainly accepts.
    fn queue_capacity(&self, size: usize) -> u64 {
        if !self.library.is_librdkafka() {
            return u64::MAX;
        }
        let (records, bytes) = self.accumulator.queued();
        let by_size = self.config.buffer_memory.saturating_sub(bytes as u64) / size as u64;
        match self.config.queue_max_messages {
            0 => by_size,
            max => by_size.min(u64::from(max).saturating_sub(records as u64)),
        }
    }

    /// Sets the first connection id, so that several clients in one program use distinct ids. Call it before
    /// the first step.
    pub fn set_first_connection_id(&mut self, first: u64) {
        self.cluster.set_first_connection_id(first);
    }

    /// Returns whether the producer has the address of any broker from a Metadata response.
    pub fn knows_brokers(&self) -> bool {
        self.cluster.metadata().broker_count() > 0
    }

    /// Returns a topic's partition count, if it is known.
    pub fn partition_count(&self, topic: &str) -> Option<i32> {
        self.cluster.metadata().topic(topic).map(|topic| topic.partitions.len() as i32)
    }

    /// Returns the leader of a partition, as far as the producer knows.
    pub fn leader(&self, partition: &TopicPartition) -> Option<NodeId> {
        self.cluster.metadata().leader(partition).map(|(node, _)| node)
    }

    /// Returns whether no request has waited for longer than in a healthy cluster.
    pub fn is_answered(&self, now: Instant) -> bool {
        self.cluster.is_answered(now)
    }

    /// Requests a topic's metadata ahead of the first record.
    pub fn add_topic(&mut self, topic: &Arc<str>) {
        self.cluster.add_topic(topic);
    }

    /// Stops accepting records and sends the queued ones without lingering.
    pub fn close(&mut self) {
        self.is_closed = true;
        self.accumulator.close();
    }

    /// Sets whether the application is blocked in `flush`, during which batches do not linger, then calls
    /// [`Producer::pump`].
    pub fn flush(&mut self, is_flushing: bool, now: Instant, out: &mut Outputs) {
        self.is_flushing = is_flushing;
        self.accumulator.flush(is_flushing);
        self.pump(now, out);
    }

    /// Returns the buffered records that no broker can have appended. Records of a transaction are left out,
    /// because they share its outcome.
    pub fn unsent_records(&self) -> Vec<Value> {
        if self.transactions.is_some() {
            return Vec::new();
        }
        self.accumulator.unsent().collect()
    }

    /// Leaves it to [`Producer::check_queue`] to limit the buffered records.
    pub fn use_queue_limits(&mut self) {
        self.accumulator.remove_memory_limit();
    }

    /// Checks that librdkafka's queue can accept another record. Source: `rd_kafka_curr_msgs_add`.
    ///
    /// Differs from Kafka: keys and record headers count towards the size of librdkafka's queue, and one record
    /// may exceed the limit.
    ///
    /// # Errors
    ///
    /// Returns [`SendError::QueueFull`], and never fails for the Java client.
    pub fn check_queue(&self) -> Result<(), SendError> {
        if !self.library.is_librdkafka() {
            return Ok(());
        }
        let (records, bytes) = self.accumulator.queued();
        let full = plan::history::full_queue(
            records as u64,
            bytes as u64,
            self.config.queue_max_messages,
            self.config.buffer_memory,
        );
        full.map_or(Ok(()), |(name, value)| Err(SendError::QueueFull { name, value }))
    }

    /// Returns whether every accepted record has been acknowledged or has failed.
    pub fn is_idle(&self) -> bool {
        self.accumulator.is_empty()
    }

    /// Returns whether there are more unfinished batches than can be in flight to a topic's partitions, so
    /// that another record would only queue.
    pub fn is_saturated(&self, topic: &str) -> bool {
        let partitions = self.cluster.metadata().topic(topic).map_or(1, |topic| topic.partitions.len());
        let window = self.config.max_in_flight_requests_per_connection as usize + 1;
        self.accumulator.len() > window.saturating_mul(partitions.max(1))
    }

    /// Handles one input, then sends the batches that are ready.
    pub fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        for response in self.cluster.step(now, input, out) {
            match response.tag {
                RequestTag::InitProducerId => self.on_producer_id(response.result, now, out),
                RequestTag::Produce(sent) => self.on_produce_response(&sent, response.result, now, out),
                RequestTag::Transaction(tag) => self.on_transaction_response(tag, response.result, now, out),
            }
        }
        self.pump(now, out);
    }

    /// Sends the batches that are ready and expires old ones. Call it after a series of [`Producer::send`]
    /// calls.
    pub fn pump(&mut self, now: Instant, out: &mut Outputs) {
        self.now = now;
        self.expire(now, out);
        self.fail_deleted_partitions(now, out);
        self.check_leader_changes(now);
        if let Some(sequences) = &mut self.sequences {
            sequences.resolve();
            if self.transactions.is_some() {
                self.advance_transaction(now, out);
            } else {
                sequences.bump_epoch(&mut self.accumulator);
                if sequences.producer().is_none() {
                    self.send_init_producer_id(now, out);
                }
            }
        }
        while self.send_round(now, out) {}
        self.cluster.refresh(now, out);
    }

    /// Ends the retry backoff of batches for which new metadata names a newer leader.
    fn check_leader_changes(&mut self, now: Instant) {
        let metadata = self.cluster.metadata();
        if metadata.version() != self.seen_metadata && !self.library.behaviour().connection_uses_retry {
            self.seen_metadata = metadata.version();
            let epoch_of = |partition: &TopicPartition| metadata.leader(partition).map(|(_, epoch)| epoch);
            self.accumulator.leaders_changed(epoch_of, now);
        }
    }

    fn send_init_producer_id(&mut self, now: Instant, out: &mut Outputs) {
        if self.id_request.is_in_flight || self.id_request.not_before > now {
            return;
        }
        if let Some(node) = self.cluster.any_ready(now, out) {
            let request = InitProducerIdRequest::default()
                // The default of the message is an empty transactional id, not none.
                .with_transactional_id(None)
                .with_transaction_timeout_ms(i32::MAX)
                .with_producer_id(ProducerId(-1))
                .with_producer_epoch(-1);
            self.id_request.is_in_flight = true;
            self.cluster.send(node, request, RequestTag::InitProducerId, now, out);
        }
    }

    /// Sends one Produce request to every ready node with ready batches. Returns whether any attempt was made.
    fn send_round(&mut self, now: Instant, out: &mut Outputs) -> bool {
        let mut by_leader: VecMap<NodeId, Vec<TopicPartition>> = VecMap::new();
        let mut is_anything_sent = false;
        for partition in self.accumulator.ready(now) {
            match self.cluster.metadata().leader(&partition) {
                Some((node, _)) => by_leader.entry(node).or_default().push(partition),
                None => {
                    self.cluster.request_update();
                    is_anything_sent |= self.fail_attempt(&partition, now, out);
                }
            }
        }
        for (node, mut partitions) in by_leader {
            let is_ready = self.is_closed_unnoticed(node, now) || self.cluster.ready(node, now, out);
            self.availability.note(node, is_ready, now);
            if !is_ready {
                if self.cluster.is_unavailable(node, now) {
                    for partition in &partitions {
                        is_anything_sent |= self.fail_attempt(partition, now, out);
                    }
                }
                continue;
            }
            // Rotate the partitions, so that max.request.size starves none.
            let first = self.requests % partitions.len();
            partitions.rotate_left(first);
            is_anything_sent |= self.send_to(node, &partitions, now, out);
        }
        is_anything_sent
    }

    /// Spends an attempt of a partition's next batch on a leader that is unknown or unreachable, if the library does
    /// that. Returns whether it did.
    fn fail_attempt(&mut self, partition: &TopicPartition, now: Instant, out: &mut Outputs) -> bool {
        if !self.library.behaviour().connection_uses_retry || !self.may_send(partition) {
            return false;
        }
        let Some(id) = self.accumulator.take(partition).map(|batch| batch.id) else { return false };
        self.on_batch_error(id, ErrorCode::LeaderNotAvailable, -1, now, out);
        true
    }

    /// Returns whether the next request with `acks=0` goes to a connection that is closed. The producer knows of a
    /// connection that it has closed itself, after `connections.max.idle.ms`.
    fn is_closed_unnoticed(&self, node: NodeId, now: Instant) -> bool {
        let Some(&written_at) = self.written_at.get(&node) else { return false };
        !self.cluster.is_up(node) && self.config.max_idle.is_none_or(|idle| now - written_at < idle)
    }

    fn send_to(
        &mut self,
        node: NodeId,
        partitions: &[TopicPartition],
        now: Instant,
        out: &mut Outputs,
    ) -> bool {
        let mut sent = Vec::new();
        let mut topics: VecMap<Arc<str>, TopicProduceData> = VecMap::new();
        let transactional_id = self.transactions.as_ref().map(TransactionManager::id);
        let has_names =
            self.transactions.as_ref().is_some_and(|transactions| !transactions.is_added_by_leaders());
        let mut size = 0;
        for partition in partitions {
            let Some(topic_id) = self.cluster.metadata().topic(&partition.topic).map(|topic| topic.topic_id)
            else {
                continue;
            };
            let Some(head) = self.accumulator.head(partition) else { continue };
            if !self.may_send(partition) {
                continue;
            }
            if !sent.is_empty() && size + head.size_bytes > self.config.max_request_size as usize {
                break;
            }
            let Some(batch) = self.accumulator.take(partition) else { continue };
            batch.leader_epoch =
                self.cluster.metadata().leader(partition).map_or(NO_EPOCH, |(_, epoch)| epoch);
            if let Some(sequences) = &mut self.sequences {
                sequences.assign(batch);
            }
            size += batch.size_bytes;
            let data = PartitionProduceData::default()
                .with_index(partition.partition)
                .with_records(Some(batch.encode(transactional_id.is_some())));
            sent.push(InFlightBatch { to: node, topic_id, partition: partition.partition, batch: batch.id });
            topics
                .entry(partition.topic.clone())
                .or_insert_with(|| {
                    if has_names {
                        TopicProduceData::default().with_name(TopicName(text(&partition.topic)))
                    } else {
                        TopicProduceData::default().with_topic_id(topic_id)
                    }
                })
                .partition_data
                .push(data);
        }
        if sent.is_empty() {
            return false;
        }
        self.requests += 1;
        let acks = match self.config.acks {
            Acks::None => 0,
            Acks::Leader => 1,
            Acks::All => -1,
        };
        let timeout_ms = i32::try_from(self.config.request_timeout.as_millis()).unwrap_or(i32::MAX);
        let request = ProduceRequest::default()
            .with_transactional_id(transactional_id)
            .with_acks(acks)
            .with_timeout_ms(timeout_ms)
            .with_topic_data(topics.into_values().collect());
        if self.config.acks == Acks::None {
            if self.library.behaviour().writes_to_closed_connection && self.cluster.is_up(node) {
                self.written_at.insert(node, now);
            } else {
                self.written_at.remove(&node);
            }
            self.cluster.send_without_response(node, request, out);
            for sent_batch in sent {
                self.acknowledge(sent_batch.batch, None, out);
            }
        } else {
            let timeout = self.produce_timeout(&sent, now);
            self.cluster.send_with_timeout(timeout, node, request, RequestTag::Produce(sent), now, out);
        }
        true
    }

    /// Returns how long a Produce request waits for its response. librdkafka does not wait beyond the
    /// `delivery.timeout.ms` of its oldest record. Source: `rd_kafka_ProduceRequest`.
    fn produce_timeout(&self, sent: &[InFlightBatch], now: Instant) -> Duration {
        let Some(timeout) = self.config.socket_timeout else { return self.config.request_timeout };
        let batches = sent.iter().filter_map(|sent_batch| self.accumulator.get(sent_batch.batch));
        let left =
            batches.map(|batch| (batch.created_at + self.config.delivery_timeout).saturating_since(now));
        // The records expire first, because librdkafka reports them as timed out.
        left.map(|left| left + Duration::from_millis(1)).fold(timeout, Duration::min)
    }

    /// Returns whether a partition's next batch can be sent. With one request in flight per connection, the
    /// partition waits for its response even if the leader moves (`guaranteeMessageOrder`); with idempotence,
    /// sequences keep the order.
    fn may_send(&self, partition: &TopicPartition) -> bool {
        let is_muted = self.config.max_in_flight_requests_per_connection == 1
            && self.accumulator.is_in_flight(partition);
        let head = self.accumulator.head(partition);
        let is_in_order = match (&self.sequences, head) {
            (Some(sequences), Some(batch)) => sequences.may_send(batch),
            _ => true,
        };
        let is_in_transaction =
            self.transactions.as_ref().is_none_or(|transactions| transactions.may_send(partition));
        !is_muted && is_in_order && is_in_transaction
    }

    /// Returns when the producer next needs `Input::TimerDue`.
    pub fn next_deadline(&self) -> Option<Instant> {
        let expiry = self.accumulator.oldest().map(|at| at + self.batch_timeout);
        let is_id_needed = self.sequences.as_ref().is_some_and(|sequences| sequences.producer().is_none());
        let id_at = self.id_request.not_before;
        let id = (is_id_needed && !self.id_request.is_in_flight && id_at > self.now).then_some(id_at);
        let transaction_retry =
            self.transactions.as_ref().and_then(|transactions| transactions.next_deadline(self.now));
        let call = self
            .transactions
            .as_ref()
            .and_then(|transactions| transactions.call_deadline(self.config.max_block));
        let deadline = earliest(earliest(expiry, id), self.accumulator.next_ready(self.now));
        let next = earliest(deadline, earliest(transaction_retry, call));
        earliest(next, self.cluster.next_deadline())
    }
}
