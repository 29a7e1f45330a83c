//! A minimal network of whole nodes, with fixed latency, in-order delivery, and disks that sync immediately.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use kafkasim_broker::Node;
use kafkasim_broker::config::{BrokerConfig, NodeConfig, SecurityConfig};
use kafkasim_broker::ids::{METADATA_TOPIC, NodeId, TopicId};
use kafkasim_broker::io::{Address, ConnectionId, Disk, Effect, Effects, ExitReason, Input, Listener, Peer};
use kafkasim_broker::log::{BatchBuilder, batches, list_partitions};
use kafkasim_broker::metadata::SHARE_VERSION;
use kafkasim_broker::testing::{MemoryStore, quorum_config};
use kafkasim_broker::time::{Duration, Instant};
use kafkasim_broker::trace::Observation;
use kafkasim_broker::wire::messages::create_topics_request::CreatableTopic;
use kafkasim_broker::wire::messages::fetch_request::{FetchPartition, FetchTopic};
use kafkasim_broker::wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafkasim_broker::wire::messages::metadata_request::MetadataRequestTopic;
use kafkasim_broker::wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafkasim_broker::wire::messages::*;
use kafkasim_broker::wire::{self, Request, Response, StrBytes};
use kafkasim_broker::zookeeper_controller::Shared;

use crate::harness::Machine;

const LATENCY: Duration = Duration::from_micros(300);

/// The pseudo node id that owns the client ends of connections.
const CLIENT: NodeId = NodeId(-1);

type End = (NodeId, ConnectionId);

pub struct TestCluster {
    machines: BTreeMap<NodeId, Machine<Node>>,
    now: Instant,
    queue: BTreeMap<(Instant, u64), (NodeId, u64, Input)>,
    sequence: u64,
    /// The other end of each connection end.
    peers: BTreeMap<End, End>,
    next_incoming: u64,
    pub responses: BTreeMap<ConnectionId, Bytes>,
    /// Client connections that the other side closed.
    pub closed: BTreeSet<ConnectionId>,
    next_client_connection: u64,
    /// An optional function that modifies frames between nodes.
    pub tamper: Option<Box<dyn FnMut(Bytes) -> Bytes>>,
    active: Option<NodeId>,
    halted: Vec<NodeId>,
    settings: BrokerConfig,
    security: Option<Arc<SecurityConfig>>,
    voters: Vec<NodeId>,
    /// The metadata digests that nodes reported, by offset.
    pub digests: BTreeMap<i64, BTreeSet<u64>>,
    /// The nodes that loaded a snapshot, in order.
    pub loaded: Vec<NodeId>,
    /// The object store of all brokers.
    pub store: Shared<MemoryStore>,
}

impl TestCluster {
    /// Creates a cluster in combined mode, in which the first `controllers` brokers are voters.
    pub fn new(brokers: i32, controllers: i32) -> TestCluster {
        TestCluster::configured(brokers, controllers, &BrokerConfig::default())
    }

    /// Creates a cluster in combined mode with the given broker config.
    pub fn configured(brokers: i32, controllers: i32, settings: &BrokerConfig) -> TestCluster {
        TestCluster::secured(brokers, controllers, settings, None)
    }

    /// Like [`TestCluster::configured`], with security settings for the clients of [`TestCluster::dial_external`].
    pub fn secured(
        brokers: i32,
        controllers: i32,
        settings: &BrokerConfig,
        security: Option<SecurityConfig>,
    ) -> TestCluster {
        let mut cluster = TestCluster {
            machines: BTreeMap::new(),
            now: Instant(0),
            queue: BTreeMap::new(),
            sequence: 0,
            peers: BTreeMap::new(),
            next_incoming: 0,
            responses: BTreeMap::new(),
            closed: BTreeSet::new(),
            next_client_connection: 0,
            tamper: None,
            active: None,
            halted: Vec::new(),
            settings: settings.clone(),
            security: security.map(Arc::new),
            voters: (0..controllers).map(NodeId).collect(),
            digests: BTreeMap::new(),
            loaded: Vec::new(),
            store: Shared::default(),
        };
        for _ in 0..brokers {
            cluster.add_broker();
        }
        cluster
    }

    /// Adds a broker to the cluster and returns its id.
    pub fn add_broker(&mut self) -> NodeId {
        let id = NodeId(self.machines.len() as i32);
        let config = NodeConfig {
            is_broker: true,
            broker: self.settings.clone(),
            security: self.security.clone(),
            features: [(SHARE_VERSION.to_owned(), 2)].into(),
            ..quorum_config(id, &self.voters)
        };
        self.machines.entry(id).or_insert(Machine::new(config)).disk.object_store = Some(self.store.clone());
        self.restart(id);
        id
    }

    /// Returns the file names of a node's metadata log.
    pub fn metadata_files(&self, id: NodeId) -> Vec<String> {
        self.machines[&id].disk.list(&format!("{METADATA_TOPIC}-0"))
    }

    pub fn disk(&self, id: NodeId) -> &dyn Disk {
        &self.machines[&id].disk
    }

    pub fn now(&self) -> Instant {
        self.now
    }

    /// Returns the names of the logs on a broker's disk.
    pub fn logs(&self, id: NodeId) -> Vec<String> {
        list_partitions(&self.machines[&id].disk).iter().map(|log| log.to_string()).collect()
    }

    pub fn restart(&mut self, id: NodeId) {
        let mut out = Effects::default();
        let machine = self.machines.get_mut(&id).expect("a known node");
        machine.boot(|config, seed, disk| Node::boot(config.clone(), disk, self.now, seed, &mut out));
        self.apply_effects(id, out);
    }

    pub fn crash(&mut self, id: NodeId) {
        self.machines.get_mut(&id).expect("a known node").crash(None);
        let ends: Vec<End> = self.peers.keys().copied().filter(|(node, _)| *node == id).collect();
        for end in ends {
            if let Some(other) = self.peers.remove(&end) {
                self.peers.remove(&other);
                self.post(other.0, LATENCY, Input::ConnectionClosed { connection: other.1 });
            }
        }
    }

    /// Suspends a process, which receives nothing until it is passed to [`TestCluster::thaw`].
    pub fn freeze(&mut self, id: NodeId) -> Node {
        self.machines.get_mut(&id).and_then(|machine| machine.process.take()).expect("the node runs")
    }

    /// Resumes a process, and resets its connections.
    pub fn thaw(&mut self, id: NodeId, process: Node) {
        self.machines.get_mut(&id).expect("a known node").process = Some(process);
        for ((node, connection), _) in
            self.peers.extract_if(.., |left, right| left.0 == id || right.0 == id).collect::<Vec<_>>()
        {
            self.post(node, LATENCY, Input::ConnectionClosed { connection });
        }
    }

    /// Requests a controlled shutdown of a node.
    pub fn shut_down(&mut self, id: NodeId) {
        self.deliver(id, Input::ShutdownRequested);
    }

    /// Returns the nodes that halted by themselves, in order.
    pub fn halted(&self) -> &[NodeId] {
        &self.halted
    }

    pub fn active_controller(&self) -> Option<NodeId> {
        self.active
    }

    fn post(&mut self, to: NodeId, delay: Duration, input: Input) {
        let incarnation = self.machines.get(&to).map_or(0, |m| m.boots);
        self.sequence += 1;
        self.queue.insert((self.now + delay, self.sequence), (to, incarnation, input));
    }

    pub fn run_for(&mut self, duration: Duration) {
        let until = self.now + duration;
        while self.advance(until) {}
        self.now = until;
    }

    /// Processes the next event, if it is due by `until`.
    fn advance(&mut self, until: Instant) -> bool {
        let timer = self
            .machines
            .iter()
            .filter_map(|(id, m)| Some((m.process.as_ref()?.next_deadline()?, *id)))
            .min();
        let event = self.queue.first_key_value().map(|(key, _)| *key);
        match (event, timer) {
            (Some((at, _)), Some((due, id))) if due.max(self.now) < at => self.timer(due, id, until),
            (Some(key), _) => {
                if key.0 > until {
                    return false;
                }
                let (to, incarnation, input) = self.queue.remove(&key).expect("just seen");
                self.now = self.now.max(key.0);
                if self.machines.get(&to).is_none_or(|m| m.boots == incarnation) {
                    self.deliver(to, input);
                }
                true
            }
            (None, Some((due, id))) => self.timer(due, id, until),
            (None, None) => false,
        }
    }

    fn timer(&mut self, due: Instant, id: NodeId, until: Instant) -> bool {
        if due > until {
            return false;
        }
        self.now = self.now.max(due);
        self.deliver(id, Input::TimerDue);
        true
    }

    fn deliver(&mut self, to: NodeId, input: Input) {
        if to == CLIENT {
            match input {
                Input::FrameReceived { connection, frame } => {
                    self.responses.insert(connection, frame);
                }
                Input::ConnectionClosed { connection } => {
                    self.closed.insert(connection);
                }
                _ => {}
            }
            return;
        }
        let machine = self.machines.get_mut(&to).expect("a known node");
        let mut out = Effects::default();
        machine.act(|node, disk| node.step(self.now, input, disk, &mut out));
        self.apply_effects(to, out);
    }

    fn apply_effects(&mut self, from: NodeId, out: Effects) {
        for effect in out.list {
            match effect {
                Effect::AwaitFetch { .. } => {}
                Effect::Connect { connection, to } => self.connect((from, connection), &to, None),
                Effect::Close { connection } => {
                    if let Some(other) = self.peers.remove(&(from, connection)) {
                        self.peers.remove(&other);
                        self.post(other.0, LATENCY, Input::ConnectionClosed { connection: other.1 });
                    }
                }
                Effect::Send { connection, frame } => {
                    if let Some(&(node, connection)) = self.peers.get(&(from, connection)) {
                        let tamper = if node != CLIENT { self.tamper.as_mut() } else { None };
                        let frame = match tamper {
                            Some(tamper) => tamper(frame),
                            None => frame,
                        };
                        self.post(node, LATENCY, Input::FrameReceived { connection, frame });
                    }
                }
                Effect::Observe(Observation::ControllerActive { active: true, .. }) => {
                    self.active = Some(from)
                }
                Effect::Observe(
                    Observation::MetadataApplied { offset, digest }
                    | Observation::SnapshotWritten { offset, digest, .. },
                ) => _ = self.digests.entry(offset).or_default().insert(digest),
                Effect::Observe(Observation::SnapshotLoaded { offset, digest, .. }) => {
                    self.digests.entry(offset).or_default().insert(digest);
                    self.loaded.push(from);
                }
                Effect::Observe(_) => {}
                Effect::Halt { reason } => {
                    assert_eq!(reason, ExitReason::ControlledShutdown, "{from} halted");
                    self.halted.push(from);
                    self.machines.get_mut(&from).expect("a known node").process = None;
                }
            }
        }
        let machine = self.machines.get_mut(&from).expect("a known node");
        for token in machine.disk.complete_all() {
            self.post(from, Duration::from_micros(50), Input::DiskSynced { token, result: Ok(()) });
        }
    }

    fn connect(&mut self, from: End, to: &Address, external: Option<Peer>) {
        let peer = self
            .machines
            .iter()
            .find(|(_, m)| m.config.host == to.host && m.process.is_some())
            .map(|(id, _)| *id);
        let listener = Listener::from_port(to.port);
        let (Some(peer), Some(listener)) = (peer, listener) else {
            return self.post(from.0, LATENCY, Input::ConnectionClosed { connection: from.1 });
        };
        self.next_incoming += 1;
        let connection = ConnectionId::incoming(self.next_incoming);
        self.peers.insert(from, (peer, connection));
        self.peers.insert((peer, connection), from);
        let accepted = match external {
            Some(client) => Input::ExternalClientAccepted { connection, peer: Arc::new(client) },
            None => Input::ConnectionAccepted { connection, listener },
        };
        self.post(peer, LATENCY, accepted);
        self.post(from.0, LATENCY * 2, Input::ConnectionOpened { connection: from.1 });
    }

    /// Sends a request to a broker over a new connection and runs the cluster until the response arrives (at
    /// most 40 s).
    pub fn call(&mut self, broker: NodeId, request: Request) -> Option<Response> {
        self.call_in(wire::sent_version(request.api_key()), broker, request)
    }

    /// Like [`TestCluster::call`], in this version of the API.
    pub fn call_in(&mut self, version: i16, broker: NodeId, request: Request) -> Option<Response> {
        let connection = self.dial(broker, Listener::Client);
        let api_key = request.api_key();
        let frame = wire::encode_request(&request, version, 1, &StrBytes::from_static_str("test")).ok()?;
        self.send(connection, frame);
        let response = self.receive(connection, Duration::from_secs(40))?;
        Some(wire::decode_response(api_key, version, response).ok()?.1)
    }

    /// Opens a client connection.
    pub fn dial(&mut self, node: NodeId, listener: Listener) -> ConnectionId {
        self.dial_as(node, listener, None)
    }

    /// Opens the connection of an external client with the address 10.0.0.7.
    pub fn dial_external(&mut self, node: NodeId) -> ConnectionId {
        self.dial_as(
            node,
            Listener::Client,
            Some(Peer { host: [10, 0, 0, 7].into(), certificate_subject: None }),
        )
    }

    fn dial_as(&mut self, node: NodeId, listener: Listener, external: Option<Peer>) -> ConnectionId {
        self.next_client_connection += 1;
        let connection = ConnectionId::outgoing(self.next_client_connection);
        let host = self.machines[&node].config.host.clone();
        self.connect((CLIENT, connection), &Address::new(host, listener.port()), external);
        connection
    }

    /// Closes a client connection.
    pub fn close(&mut self, connection: ConnectionId) {
        if let Some(other) = self.peers.remove(&(CLIENT, connection)) {
            self.peers.remove(&other);
            self.post(other.0, LATENCY * 3, Input::ConnectionClosed { connection: other.1 });
        }
    }

    /// Sends arbitrary bytes over a client connection.
    pub fn send(&mut self, connection: ConnectionId, frame: Bytes) {
        if let Some(&(node, other)) = self.peers.get(&(CLIENT, connection)) {
            self.post(node, LATENCY * 3, Input::FrameReceived { connection: other, frame });
        }
    }

    /// Runs the cluster until a client connection has a response or is closed, or the timeout `timeout`
    /// expires.
    pub fn receive(&mut self, connection: ConnectionId, timeout: Duration) -> Option<Bytes> {
        let until = self.now + timeout;
        let is_over = |cluster: &TestCluster| {
            cluster.responses.contains_key(&connection) || cluster.closed.contains(&connection)
        };
        while !is_over(self) && self.advance(until) {}
        self.responses.remove(&connection)
    }

    pub fn topic_id(&mut self, broker: NodeId, topic: &str) -> TopicId {
        match self.call(broker, metadata(topic)) {
            Some(Response::Metadata(response)) => response.topics[0].topic_id,
            other => panic!("no metadata: {other:?}"),
        }
    }
}

fn name(topic: &str) -> TopicName {
    TopicName(StrBytes::from_string(topic.into()))
}

pub fn metadata(topic: &str) -> Request {
    let topic = MetadataRequestTopic::default().with_name(Some(name(topic)));
    MetadataRequest::default().with_topics(Some(vec![topic])).into()
}

pub fn create_topic(topic: &str, replication_factor: i16, min_isr: i32) -> Request {
    let config = create_topics_request::CreatableTopicConfig::default()
        .with_name(StrBytes::from_static_str("min.insync.replicas"))
        .with_value(Some(StrBytes::from_string(min_isr.to_string())));
    let topic = CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(1)
        .with_replication_factor(replication_factor)
        .with_configs(vec![config]);
    CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000).into()
}

/// Builds a request that reassigns partition 0 to these replicas.
pub fn reassign(topic: &str, replicas: &[i32]) -> Request {
    let partition = alter_partition_reassignments_request::ReassignablePartition::default()
        .with_replicas(Some(replicas.iter().copied().map(BrokerId).collect()));
    let topic = alter_partition_reassignments_request::ReassignableTopic::default()
        .with_name(TopicName(StrBytes::from_string(topic.into())))
        .with_partitions(vec![partition]);
    AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]).into()
}

pub fn produce(topic_id: TopicId, acks: i16, value: &'static [u8]) -> Request {
    let mut batch = BatchBuilder::new();
    batch.push(0, None, Some(value), &[]);
    let data = PartitionProduceData::default().with_index(0).with_records(Some(batch.build()));
    let topic = TopicProduceData::default().with_topic_id(topic_id).with_partition_data(vec![data]);
    ProduceRequest::default().with_acks(acks).with_timeout_ms(30_000).with_topic_data(vec![topic]).into()
}

pub fn fetch(topic_id: TopicId, offset: i64) -> Request {
    let partition = FetchPartition::default()
        .with_partition(0)
        .with_fetch_offset(offset)
        .with_current_leader_epoch(-1)
        .with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic_id(topic_id).with_partitions(vec![partition]);
    FetchRequest::default()
        .with_max_wait_ms(500)
        .with_min_bytes(1)
        .with_max_bytes(1 << 20)
        .with_topics(vec![topic])
        .into()
}

pub fn list_end_offset(topic: &str) -> Request {
    let partition = ListOffsetsPartition::default()
        .with_partition_index(0)
        .with_timestamp(-1)
        .with_current_leader_epoch(-1);
    let topic = ListOffsetsTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]).into()
}

pub fn listed_offset(response: Response) -> Option<i64> {
    let Response::ListOffsets(response) = response else { return None };
    let partition = response.topics.first()?.partitions.first()?;
    (partition.error_code == 0).then_some(partition.offset)
}

pub fn init_producer_id() -> Request {
    InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_producer_id((-1).into())
        .with_producer_epoch(-1)
        .into()
}

pub fn values(records: Option<Bytes>) -> Vec<Vec<u8>> {
    batches(records.unwrap_or_default())
        .flat_map(|batch| {
            let batch = batch.expect("whole batches");
            batch
                .records()
                .map(|r| r.expect("whole records").value.unwrap_or_default().to_vec())
                .collect::<Vec<_>>()
        })
        .collect()
}
