//! One node with the topic `t`, and the requests that tests send to it.

use std::collections::BTreeMap;

use kafkasim_broker::config::BrokerConfig;
use kafkasim_broker::ids::{NodeId, TopicId};
use kafkasim_broker::log::BatchBuilder;
use kafkasim_broker::time::Duration;
use kafkasim_broker::wire::messages::create_topics_request::CreatableTopicConfig;
use kafkasim_broker::wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafkasim_broker::wire::messages::*;
use kafkasim_broker::wire::{Request, Response, StrBytes};

use crate::harness::net::{self, TestCluster};

pub const NODE: NodeId = NodeId(0);
pub const TOPIC: &str = "t";
const TRANSACTIONAL_ID: &str = "X";
/// One minute in milliseconds, the unit of timestamps.
pub const MINUTE: i64 = 60_000;
/// The broker configs with which Kafka ran.
const BROKER_CONFIGS: [(&str, &str); 3] = [
    ("log.cleaner.backoff.ms", "1000"),
    ("log.retention.check.interval.ms", "5000"),
    ("log.initial.task.delay.ms", "1000"),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Producer {
    /// A producer without idempotence.
    Plain,
    /// The idempotent producer with this number.
    Idempotent(u8),
    Transactional,
}

impl Producer {
    fn transactional_id(self) -> Option<TransactionalId> {
        if self == Producer::Transactional { Some(TransactionalId(text(TRANSACTIONAL_ID))) } else { None }
    }
}

pub struct ProducerState {
    pub id: i64,
    epoch: i16,
    next_sequence: i32,
}

pub struct Node {
    pub cluster: TestCluster,
    pub topic_id: TopicId,
    pub producers: BTreeMap<Producer, ProducerState>,
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

impl Node {
    /// Starts a node, and creates the topic with one partition and these configs.
    pub fn new(topic: &[(&str, &str)]) -> Node {
        let mut config = BrokerConfig {
            transaction_topic_partitions: 1,
            transaction_topic_replication_factor: 1,
            transaction_topic_min_isr: 1,
            ..BrokerConfig::default()
        };
        for (name, value) in BROKER_CONFIGS {
            assert_eq!(config.set(name, value), Ok(true));
        }
        let mut cluster = TestCluster::configured(1, 1, &config);
        cluster.run_for(Duration::from_secs(10));
        let Request::CreateTopics(mut create) = net::create_topic(TOPIC, 1, 1) else { unreachable!() };
        let configs = topic.iter().map(|(name, value)| {
            CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
        });
        create.topics[0].configs.extend(configs);
        cluster.call(NODE, Request::CreateTopics(create));
        cluster.call(
            NODE,
            FindCoordinatorRequest::default()
                .with_key_type(1)
                .with_coordinator_keys(vec![text(TRANSACTIONAL_ID)])
                .into(),
        );
        cluster.call(NODE, net::init_producer_id()); // makes the node fetch a block of ids
        cluster.run_for(Duration::from_secs(1));
        Node { topic_id: cluster.topic_id(NODE, TOPIC), cluster, producers: BTreeMap::new() }
    }

    pub fn call(&mut self, request: impl Into<Request>) -> Response {
        self.cluster.call(NODE, request.into()).expect("a response")
    }

    pub fn now_ms(&self) -> i64 {
        self.cluster.now().as_unix_ms()
    }

    pub fn wait(&mut self, time: Duration) {
        self.cluster.run_for(time);
    }

    /// Waits a little longer than `log.cleaner.backoff.ms`.
    pub fn wait_for_cleaner(&mut self) {
        self.wait(Duration::from_millis(1_100));
    }

    /// Sends InitProducerId.
    pub fn init(&mut self, producer: Producer) {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(producer.transactional_id())
            .with_transaction_timeout_ms(60_000);
        let Response::InitProducerId(response) = self.call(request) else { unreachable!() };
        assert_eq!(response.error_code, 0);
        let state =
            ProducerState { id: response.producer_id.0, epoch: response.producer_epoch, next_sequence: 0 };
        self.producers.insert(producer, state);
    }

    /// Writes a batch of one record, and returns its offset.
    pub fn write(&mut self, producer: Producer, key: &str, value: &str, timestamp: i64) -> i64 {
        self.produce(producer, key, Some(value), timestamp)
    }

    /// Writes a batch of one tombstone without idempotence, and returns its offset.
    pub fn write_tombstone(&mut self, key: &str, timestamp: i64) -> i64 {
        self.produce(Producer::Plain, key, None, timestamp)
    }

    fn produce(&mut self, producer: Producer, key: &str, value: Option<&str>, timestamp: i64) -> i64 {
        if producer != Producer::Plain && !self.producers.contains_key(&producer) {
            self.init(producer);
        }
        let mut batch = BatchBuilder::new();
        if producer == Producer::Transactional {
            batch = batch.transactional();
        }
        if let Some(state) = self.producers.get_mut(&producer) {
            batch = batch.producer(state.id, state.epoch, state.next_sequence);
            state.next_sequence += 1;
        }
        batch.push(timestamp, Some(key.as_bytes()), value.map(str::as_bytes), &[]);
        let Request::Produce(mut request) = net::produce(self.topic_id, -1, b"") else { unreachable!() };
        request.transactional_id = producer.transactional_id();
        request.topic_data[0].partition_data[0].records = Some(batch.build());
        let Response::Produce(response) = self.call(Request::Produce(request)) else { unreachable!() };
        response.responses[0].partition_responses[0].base_offset
    }

    pub fn commit(&mut self) {
        self.end_transaction(true);
    }

    pub fn abort(&mut self) {
        self.end_transaction(false);
    }

    fn end_transaction(&mut self, is_commit: bool) {
        let ProducerState { id, epoch, .. } = self.producers[&Producer::Transactional];
        let request = EndTxnRequest::default()
            .with_transactional_id(TransactionalId(text(TRANSACTIONAL_ID)))
            .with_producer_id(id.into())
            .with_producer_epoch(epoch)
            .with_committed(is_commit);
        let Response::EndTxn(response) = self.call(request) else { unreachable!() };
        assert_eq!(response.error_code, 0);
        let state = ProducerState { id, epoch: response.producer_epoch, next_sequence: 0 };
        self.producers.insert(Producer::Transactional, state);
        self.cluster.run_for(Duration::from_millis(20)); // the marker is written after the response
    }

    /// Sends DeleteRecords, and returns the low watermark.
    pub fn delete_records(&mut self, before: i64) -> i64 {
        let topic = DeleteRecordsTopic::default()
            .with_name(TopicName(text(TOPIC)))
            .with_partitions(vec![DeleteRecordsPartition::default().with_offset(before)]);
        let Response::DeleteRecords(response) =
            self.call(DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(1_000))
        else {
            unreachable!()
        };
        response.topics[0].partitions[0].low_watermark
    }
}
