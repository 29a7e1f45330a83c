//! A scripted cluster for client tests. It handles connections, metadata and producer ids itself and queues
//! all other requests for the test to respond to.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{TopicId, Uuid};
use broker::io::{Address, ConnectionId, Effect, Input};
use broker::time::{Duration, Instant};
use broker::wire::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use broker::wire::messages::{BrokerId, InitProducerIdResponse, MetadataResponse, ProducerId, TopicName};
use broker::wire::{ErrorCode, Request, RequestHead, Response, StrBytes, decode_request, encode_response};
use plan::history::HistoryEvent;

use crate::host::Outputs;

pub(crate) const TOPIC: &str = "orders";
pub(crate) const TOPIC_ID: TopicId = Uuid::from_u128(77);

/// A client that the scripted cluster can drive.
pub(crate) trait Client {
    fn step(&mut self, now: Instant, input: Input, out: &mut Outputs);
    fn next_deadline(&self) -> Option<Instant>;
}

impl Client for super::Producer {
    fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        super::Producer::step(self, now, input, out);
    }
    fn next_deadline(&self) -> Option<Instant> {
        super::Producer::next_deadline(self)
    }
}

impl Client for super::Consumer {
    fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        super::Consumer::step(self, now, input, out);
    }
    fn next_deadline(&self) -> Option<Instant> {
        super::Consumer::next_deadline(self)
    }
}

/// Drives the consumer with an application that polls all available records.
impl Client for super::GroupConsumer {
    fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        super::GroupConsumer::step(self, now, input, out);
        while !self.poll(now, out).is_empty() {}
    }
    fn next_deadline(&self) -> Option<Instant> {
        super::GroupConsumer::next_deadline(self)
    }
}

impl Client for super::Admin {
    fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        super::Admin::step(self, now, input, out);
    }
    fn next_deadline(&self) -> Option<Instant> {
        super::Admin::next_deadline(self)
    }
}

impl Client for super::Operator {
    fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        super::Operator::step(self, now, input, out);
    }
    fn next_deadline(&self) -> Option<Instant> {
        super::Operator::next_deadline(self)
    }
}

/// A request that is waiting for the test to respond.
#[derive(Debug)]
pub(crate) struct ReceivedRequest {
    pub(crate) connection: ConnectionId,
    pub(crate) broker: i32,
    pub(crate) head: RequestHead,
    pub(crate) request: Request,
}

pub(crate) struct FakeCluster<C> {
    pub(crate) client: C,
    pub(crate) now: Instant,
    pub(crate) received: VecDeque<ReceivedRequest>,
    pub(crate) history: Vec<HistoryEvent>,
    /// The error with which the client exited.
    pub exit: Option<String>,
    /// Partition to (leader, leader epoch).
    pub(crate) leaders: VecMap<i32, (i32, i32)>,
    /// The replicas of every partition.
    pub(crate) replicas: Vec<i32>,
    /// Brokers that refuse connections.
    pub(crate) down: VecSet<i32>,
    pub(crate) is_topic_known: bool,
    pub(crate) metadata_requests: usize,
    next_producer_id: i64,
    connections: VecMap<ConnectionId, i32>,
    /// Correlation ids of the requests that the test has not responded to yet, in request order.
    awaiting_response: VecMap<ConnectionId, Vec<i32>>,
    /// Automatically handled requests that are queued behind unanswered requests on the same connection.
    queued: Vec<ReceivedRequest>,
}

pub(crate) fn topic() -> Arc<str> {
    Arc::from(TOPIC)
}

/// Returns brokers 1 to 3 as `bootstrap.servers`.
pub(crate) fn bootstrap() -> Vec<Address> {
    (1..=3).map(|id| Address::new(format!("b{id}"), 9092)).collect()
}

pub(crate) fn values(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect()
}

impl<C: Client> FakeCluster<C> {
    /// Creates a cluster in which broker 1 leads partition 0 in epoch 1, and steps the client once.
    pub(crate) fn new(client: C) -> Self {
        let mut cluster = Self::unstarted(client);
        cluster.input(Input::TimerDue);
        cluster
    }

    /// Like [`FakeCluster::new`], without stepping the client.
    pub(crate) fn unstarted(client: C) -> Self {
        FakeCluster {
            client,
            now: Instant(1_000_000),
            received: VecDeque::new(),
            history: Vec::new(),
            exit: None,
            leaders: VecMap::from([(0, (1, 1))]),
            replicas: Vec::new(),
            down: VecSet::new(),
            is_topic_known: true,
            metadata_requests: 0,
            next_producer_id: 4_000,
            connections: VecMap::new(),
            awaiting_response: VecMap::new(),
            queued: Vec::new(),
        }
    }

    /// Gives the client one input and executes the resulting effects immediately.
    pub(crate) fn input(&mut self, input: Input) {
        let mut out = Outputs::default();
        self.client.step(self.now, input, &mut out);
        self.apply_outputs(out);
    }

    /// Calls a method of the client outside a step and executes the resulting effects.
    pub(crate) fn act<R>(&mut self, act: impl FnOnce(&mut C, Instant, &mut Outputs) -> R) -> R {
        let mut out = Outputs::default();
        let result = act(&mut self.client, self.now, &mut out);
        self.apply_outputs(out);
        result
    }

    /// Executes the client's effects.
    pub(crate) fn apply_outputs(&mut self, out: Outputs) {
        self.history.extend(out.history);
        for effect in out.effects.list {
            match effect {
                Effect::AwaitFetch { .. } => {}
                Effect::Connect { connection, to } => {
                    let broker: i32 = to.host.trim_start_matches('b').parse().unwrap();
                    if self.down.contains(&broker) {
                        self.input(Input::ConnectionClosed { connection });
                    } else {
                        self.connections.insert(connection, broker);
                        self.input(Input::ConnectionOpened { connection });
                    }
                }
                Effect::Close { connection } => self.forget(connection),
                Effect::Send { connection, frame } => {
                    let (head, request) = decode_request(frame).unwrap();
                    let broker = self.connections[&connection];
                    if matches!(request, Request::ApiVersions(_)) {
                        self.input(Input::FrameReceived { connection, frame: bytes::Bytes::new() });
                    } else {
                        self.receive(ReceivedRequest { connection, broker, head, request });
                    }
                }
                Effect::Observe(_) => {}
                Effect::Halt { reason } => self.exit = Some(reason.to_string()),
            }
        }
    }

    fn forget(&mut self, connection: ConnectionId) {
        self.connections.remove(&connection);
        self.awaiting_response.remove(&connection);
        self.received.retain(|received| received.connection != connection);
        self.queued.retain(|received| received.connection != connection);
    }

    fn receive(&mut self, received: ReceivedRequest) {
        match &received.request {
            Request::Metadata(_) | Request::InitProducerId(_) if !self.is_next(&received) => {
                self.queued.push(received);
            }
            Request::Metadata(_) => {
                self.metadata_requests += 1;
                let response = self.metadata();
                self.reply(&received, response);
            }
            Request::InitProducerId(request) if request.transactional_id.is_none() => {
                self.next_producer_id += 1;
                let response = InitProducerIdResponse::default()
                    .with_producer_id(ProducerId(self.next_producer_id))
                    .with_producer_epoch(0);
                self.reply(&received, response);
            }
            Request::Produce(request) if request.acks == 0 => self.received.push_back(received),
            _ => {
                self.awaiting_response
                    .entry(received.connection)
                    .or_default()
                    .push(received.head.correlation_id);
                self.received.push_back(received);
            }
        }
    }

    /// Returns whether every earlier request on the same connection has a response.
    fn is_next(&self, received: &ReceivedRequest) -> bool {
        let first = self.awaiting_response.get(&received.connection).and_then(|ids| ids.first());
        first.is_none_or(|id| *id > received.head.correlation_id)
    }

    fn metadata(&self) -> MetadataResponse {
        let brokers = (1..=3).filter(|id| !self.down.contains(id)).map(|id| {
            MetadataResponseBroker::default()
                .with_node_id(BrokerId(id))
                .with_host(StrBytes::from_string(format!("b{id}")))
                .with_port(9092)
        });
        let partitions = self.leaders.iter().map(|(partition, (leader, epoch))| {
            MetadataResponsePartition::default()
                .with_partition_index(*partition)
                .with_leader_id(BrokerId(*leader))
                .with_leader_epoch(*epoch)
                .with_replica_nodes(self.replicas.iter().copied().map(BrokerId).collect())
        });
        let topic = MetadataResponseTopic::default()
            .with_name(Some(TopicName::from(StrBytes::from_static_str(TOPIC))));
        let topic = if self.is_topic_known {
            topic.with_topic_id(TOPIC_ID).with_partitions(partitions.collect())
        } else {
            topic.with_error_code(ErrorCode::UnknownTopicOrPartition.code())
        };
        MetadataResponse::default().with_brokers(brokers.collect()).with_topics(vec![topic])
    }

    /// Responds to a request. Responses on one connection must be given in request order.
    pub(crate) fn respond(&mut self, received: &ReceivedRequest, response: impl Into<Response>) {
        if let Some(awaiting_response) = self.awaiting_response.get_mut(&received.connection) {
            awaiting_response.retain(|id| *id != received.head.correlation_id);
        }
        self.reply(received, response);
        while let Some(i) = self.queued.iter().position(|received| self.is_next(received)) {
            let next = self.queued.remove(i);
            self.receive(next);
        }
    }

    fn reply(&mut self, received: &ReceivedRequest, response: impl Into<Response>) {
        let frame =
            encode_response(&response.into(), received.head.api_version, received.head.correlation_id)
                .unwrap();
        self.input(Input::FrameReceived { connection: received.connection, frame });
    }

    /// Closes the connection on which this request arrived.
    pub(crate) fn disconnect(&mut self, received: &ReceivedRequest) {
        self.forget(received.connection);
        self.input(Input::ConnectionClosed { connection: received.connection });
    }

    /// Makes all brokers unreachable.
    pub(crate) fn all_down(&mut self) {
        self.down.extend(1..=3);
        for connection in self.connections.keys().copied().collect::<Vec<_>>() {
            self.forget(connection);
            self.input(Input::ConnectionClosed { connection });
        }
    }

    /// Takes the oldest request that is waiting for a response.
    pub(crate) fn next(&mut self) -> ReceivedRequest {
        self.received.pop_front().expect("the client has sent a request")
    }

    /// Advances time, firing the client's timers as they become due.
    pub(crate) fn advance(&mut self, time: Duration) {
        let end = self.now + time;
        for _ in 0..100_000 {
            match self.client.next_deadline().filter(|at| *at <= end) {
                Some(at) => {
                    self.now = self.now.max(at);
                    self.input(Input::TimerDue);
                }
                None => {
                    self.now = end;
                    return;
                }
            }
        }
        panic!("the client's timers make no progress at {}", self.now);
    }

    /// As [`FakeCluster::advance`], in milliseconds.
    pub(crate) fn advance_ms(&mut self, ms: u64) {
        self.advance(Duration::from_millis(ms));
    }
}
