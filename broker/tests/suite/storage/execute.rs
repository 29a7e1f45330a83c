//! Executes the operations of a test case as requests to one node.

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
/// The name of the transactional producer.
const X: &str = "X";
const MINUTE_MS: i64 = 60_000;

pub struct Node {
    pub cluster: TestCluster,
    pub topic_id: TopicId,
    /// The timestamp that the test case calls T.
    pub t_ms: i64,
    /// Each producer's id, epoch and next sequence number.
    pub producers: BTreeMap<String, (i64, i16, i32)>,
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn transactional_id(producer: &str) -> Option<TransactionalId> {
    if producer == X { Some(TransactionalId(text(X))) } else { None }
}

fn number(text: &str) -> i64 {
    text.parse().expect("a number")
}

impl Node {
    pub fn new(broker: &[(&str, &str)], topic: &[(&str, &str)]) -> Node {
        let mut config = BrokerConfig {
            transaction_topic_partitions: 1,
            transaction_topic_replication_factor: 1,
            transaction_topic_min_isr: 1,
            ..BrokerConfig::default()
        };
        for (name, value) in broker {
            assert_eq!(config.set(name, value), Ok(true));
        }
        let mut cluster = TestCluster::configured(1, 1, &config);
        cluster.run_for(Duration::from_secs(10));
        let Request::CreateTopics(mut create) = net::create_topic(TOPIC, 1, 1) else { unreachable!() };
        let own = topic.iter().map(|(name, value)| {
            CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
        });
        create.topics[0].configs.extend(own);
        cluster.call(NODE, Request::CreateTopics(create));
        cluster.call(
            NODE,
            FindCoordinatorRequest::default().with_key_type(1).with_coordinator_keys(vec![text(X)]).into(),
        );
        cluster.call(NODE, net::init_producer_id()); // makes the node fetch a block of ids
        cluster.run_for(Duration::from_secs(1));
        Node {
            topic_id: cluster.topic_id(NODE, TOPIC),
            t_ms: cluster.now().as_unix_ms(),
            cluster,
            producers: BTreeMap::new(),
        }
    }

    pub fn call(&mut self, request: impl Into<Request>) -> Response {
        self.cluster.call(NODE, request.into()).expect("a response")
    }

    /// Executes an operation and returns its result in the wording of the test case files.
    pub fn execute(&mut self, operation: &str) -> String {
        if let Some((times, steps)) = operation.split_once(" times: ") {
            let first = self.offset(-1).0;
            for n in 0..number(times) {
                for step in steps.replace("N (N from 0)", &n.to_string()).split("; ") {
                    self.execute(step);
                }
            }
            return format!("offsets {first} to {}", self.offset(-1).0 - 1);
        }
        if let Some((producer, record)) = operation.split_once(" writes ") {
            return format!("offset {}", self.write(producer, record));
        }
        if let Some(time) = operation.strip_prefix("offsetsForTimes(") {
            return match self.offset(self.timestamp(time.trim_end_matches(')'))) {
                (-1, _) => "nothing".to_owned(),
                (offset, found) => {
                    format!("offset {offset}, timestamp T+{} min", (found - self.t_ms) / MINUTE_MS)
                }
            };
        }
        match operation.split(' ').collect::<Vec<_>>()[..] {
            [.., "initTransactions"] => self.init(X),
            [X, "begins", ..] => String::new(),
            [X, end] => self.end_transaction(end == "commits"),
            ["wait", seconds, "s"] => {
                self.cluster.run_for(Duration::from_secs_f64(seconds.parse().expect("seconds")));
                String::new()
            }
            ["wait", "until", ..] => {
                self.cluster.run_for(Duration::from_millis(1_100));
                format!("its checkpoint is {}", self.checkpoint())
            }
            ["look", ..] => self.checkpoint().to_string(),
            ["DeleteRecords", .., offset] => self.delete_records(number(offset)),
            _ => panic!("what is `{operation}`?"),
        }
    }

    fn timestamp(&self, args: &str) -> i64 {
        match args.split(' ').collect::<Vec<_>>()[..] {
            ["now"] => self.cluster.now().as_unix_ms(),
            ["2099-01-01"] => 4_070_908_800_000,
            ["T"] => self.t_ms,
            [shift, "ms"] => self.t_ms + number(&shift[1..]),
            [shift, "min"] => self.t_ms + number(&shift[1..]) * MINUTE_MS,
            [shift, "year"] => self.t_ms + number(&shift[1..]) * MINUTE_MS * 60 * 24 * 365,
            _ => panic!("when is `{args}`?"),
        }
    }

    fn init(&mut self, producer: &str) -> String {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(transactional_id(producer))
            .with_transaction_timeout_ms(60_000);
        let Response::InitProducerId(response) = self.call(request) else { unreachable!() };
        assert_eq!(response.error_code, 0);
        self.producers.insert(producer.to_owned(), (response.producer_id.0, response.producer_epoch, 0));
        "ok".to_owned()
    }

    fn write(&mut self, producer: &str, record: &str) -> i64 {
        if producer != "W" && !self.producers.contains_key(producer) {
            self.init(producer);
        }
        let mut batch = if producer == X { BatchBuilder::new().transactional() } else { BatchBuilder::new() };
        if let Some((id, epoch, sequence)) = self.producers.get_mut(producer) {
            batch = batch.producer(*id, *epoch, *sequence);
            *sequence += 1;
        }
        let (pair, time) = record.split_once(", timestamp ").expect("a timestamp");
        let (key, value) = pair.split_once('=').expect("key=value");
        batch.push(
            self.timestamp(time),
            Some(key.as_bytes()),
            (value != "null").then_some(value.as_bytes()),
            &[],
        );
        let Request::Produce(mut request) = net::produce(self.topic_id, -1, b"") else { unreachable!() };
        request.transactional_id = transactional_id(producer);
        request.topic_data[0].partition_data[0].records = Some(batch.build());
        let Response::Produce(response) = self.call(Request::Produce(request)) else { unreachable!() };
        response.responses[0].partition_responses[0].base_offset
    }

    fn end_transaction(&mut self, is_commit: bool) -> String {
        let (id, epoch, _) = self.producers[X];
        let request = EndTxnRequest::default()
            .with_transactional_id(TransactionalId(text(X)))
            .with_producer_id(id.into())
            .with_producer_epoch(epoch)
            .with_committed(is_commit);
        let Response::EndTxn(response) = self.call(request) else { unreachable!() };
        assert_eq!(response.error_code, 0);
        self.producers.insert(X.to_owned(), (id, response.producer_epoch, 0));
        self.cluster.run_for(Duration::from_millis(20)); // the marker is written after the response
        "ok".to_owned()
    }

    fn delete_records(&mut self, before: i64) -> String {
        let topic = DeleteRecordsTopic::default()
            .with_name(TopicName(text(TOPIC)))
            .with_partitions(vec![DeleteRecordsPartition::default().with_offset(before)]);
        let Response::DeleteRecords(response) =
            self.call(DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(1_000))
        else {
            unreachable!()
        };
        format!("low watermark {}", response.topics[0].partitions[0].low_watermark)
    }
}
