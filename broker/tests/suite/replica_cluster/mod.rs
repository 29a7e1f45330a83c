//! The replication model: three brokers and one partition, with messages that are reordered and lost.

mod checks;
mod controller;

use std::collections::BTreeMap;

use kafkasim_broker::Outbox;
use kafkasim_broker::config::{BrokerConfig, NodeConfig};
use kafkasim_broker::defects::DefectSet;
use kafkasim_broker::ids::{NodeId, TopicId, Uuid};
use kafkasim_broker::io::{ConnectionId, Listener};
use kafkasim_broker::log::BatchBuilder;
use kafkasim_broker::metadata::{
    BrokerRegistration, MetadataDelta, MetadataImage, PartitionRegistration, TopicImage,
};
use kafkasim_broker::testing::{
    Outgoing, ReplicaManager, ReplyTo, Scope, VerificationResults, broker_registration, node_config,
    partition_registration,
};
use kafkasim_broker::time::{Duration, Instant};
use kafkasim_broker::wire::messages::*;
use kafkasim_broker::wire::{ApiKey, Request, Response, StrBytes};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::harness::{CallOrigin, Calls, InFlight, Machine};

const CONTROLLER: NodeId = NodeId(9);
pub const TOPIC: TopicId = Uuid::from_u128(7);

/// The effect of one metadata record.
#[derive(Clone)]
pub enum Change {
    Broker(BrokerRegistration),
    Partition(PartitionRegistration),
}

pub struct Broker {
    pub machine: Machine<ReplicaManager>,
    image: MetadataImage,
    applied: usize,
}

pub struct Model {
    rng: ChaCha8Rng,
    now: Instant,
    pub brokers: BTreeMap<NodeId, Broker>,
    /// The committed metadata: every change in order, and the resulting state.
    changes: Vec<Change>,
    image: MetadataImage,
    pub calls: Calls,
    /// The value of each Produce request that has no response yet.
    sent: BTreeMap<ConnectionId, String>,
    pub acknowledged: BTreeMap<i64, String>,
    produced: u32,
    must_check: bool,
}

fn config(id: NodeId, defects: &DefectSet) -> NodeConfig {
    let values = [
        ("replica.lag.time.max.ms", "2000"),
        ("replica.fetch.backoff.ms", "100"),
        ("replica.fetch.wait.max.ms", "200"),
        ("replica.high.watermark.checkpoint.interval.ms", "1000"),
        ("min.insync.replicas", "2"),
    ];
    let values = values.map(|(name, value)| (name.to_string(), value.to_string()));
    NodeConfig {
        broker: BrokerConfig::from_map(&BTreeMap::from(values)).expect("settings"),
        defects: defects.clone(),
        ..node_config(id)
    }
}

fn apply_change(image: &mut MetadataImage, change: &Change) -> MetadataDelta {
    let mut delta = MetadataDelta::default();
    match change {
        Change::Broker(registration) => {
            image.brokers.insert(registration.id, registration.clone());
            delta.changed_brokers.insert(registration.id);
        }
        Change::Partition(registration) => {
            let topic = image.topics.entry(TOPIC).or_insert_with(|| TopicImage {
                name: "t".into(),
                id: TOPIC,
                partitions: Default::default(),
            });
            topic.partitions.insert(0, registration.clone());
            image.topic_ids.insert("t".into(), TOPIC);
            delta.changed_partitions.insert((TOPIC, 0));
        }
    }
    delta
}

impl Model {
    pub fn new(seed: u64, defects: DefectSet) -> Model {
        let mut model = Model {
            rng: ChaCha8Rng::seed_from_u64(seed),
            now: Instant::ZERO,
            brokers: BTreeMap::new(),
            changes: Vec::new(),
            image: MetadataImage::default(),
            calls: Calls::default(),
            sent: BTreeMap::new(),
            acknowledged: BTreeMap::new(),
            produced: 0,
            must_check: false,
        };
        let all: Vec<NodeId> = (1..=3).map(NodeId).collect();
        for id in &all {
            let machine = Machine::new(config(*id, &defects));
            model.brokers.insert(*id, Broker { machine, image: MetadataImage::default(), applied: 0 });
            model.boot(*id);
            model.unfence(*id);
        }
        model.commit(Change::Partition(partition_registration(all.clone(), all, Some(NodeId(1)))));
        model
    }

    // ---- brokers ----

    pub fn boot(&mut self, id: NodeId) {
        let epoch = self.changes.len() as i64;
        self.commit(Change::Broker(BrokerRegistration { fenced: true, ..broker_registration(id, epoch) }));
        self.leave(id);
        let broker = self.brokers.get_mut(&id).expect("a known broker");
        let mut out = Outbox::default();
        broker.machine.boot_registered(epoch, self.now, &mut out);
        broker.image = MetadataImage::default();
        broker.applied = 0;
        self.apply_effects(id, out);
    }

    pub fn crash(&mut self, id: NodeId) {
        self.brokers.get_mut(&id).expect("a known broker").machine.crash(None);
        self.calls.drop_calls_from(id);
        self.calls.disconnect(id);
        self.boot(id);
    }

    pub fn act(&mut self, id: NodeId, what: impl FnOnce(&mut ReplicaManager, &mut Scope<'_>)) {
        let mut out = Outbox::default();
        let Broker { machine, image, .. } = self.brokers.get_mut(&id).expect("a known broker");
        machine.act(|manager, disk| what(manager, &mut Scope { image, now: self.now, disk, out: &mut out }));
        self.apply_effects(id, out);
    }

    pub fn apply_effects(&mut self, from: NodeId, out: Outbox) {
        let boot = self.brokers[&from].machine.boots;
        for effect in out.list {
            match effect {
                Outgoing::Call(call) => {
                    self.calls.send_request(CallOrigin::of(from, boot, &call), call.request)
                }
                Outgoing::CallController(call) => {
                    let (caller, id, request) = (call.caller, call.id, call.request);
                    self.calls.send_request(
                        CallOrigin { node: from, boot, caller, id, target: CONTROLLER },
                        request,
                    )
                }
                Outgoing::Reply { to, response } => self.handle_response(to, response),
                Outgoing::Event(kafkasim_broker::trace::Observation::Truncated { .. }) => {
                    self.must_check = true
                }
                Outgoing::Halt { reason } => panic!("broker {from} halted: {reason}"),
                _ => {}
            }
        }
    }

    pub fn handle_response(&mut self, to: ReplyTo, response: Response) {
        if let Response::Produce(reply) = &response {
            let data = &reply.responses[0].partition_responses[0];
            if let (Some(value), 0) = (self.sent.remove(&to.connection), data.error_code) {
                self.acknowledged.insert(data.base_offset, value);
                self.must_check = true;
            }
        } else {
            self.calls.reply(to, response);
        }
    }

    // ---- steps ----

    pub fn step(&mut self) {
        let id = NodeId(self.rng.gen_range(1..=3));
        match self.rng.gen_range(0..1000) {
            0..600 => self.deliver(),
            600..780 => self.apply_metadata(id),
            780..880 => {
                // Mostly produce to the leader, and sometimes to a broker that a client may mistake for it.
                let leader = self.registration().and_then(|state| state.leader);
                let is_to_leader = self.rng.gen_bool(0.8);
                let to = if is_to_leader { leader.unwrap_or(id) } else { id };
                self.produce(to);
            }
            880..945 => self.advance_time(),
            945..955 => self.fence(id),
            955..990 => {
                let is_caught_up = |b: &Broker| {
                    self.image.broker(id).is_some_and(|r| b.applied as i64 > r.registration_offset)
                };
                if self.brokers.get(&id).is_some_and(is_caught_up) {
                    self.unfence(id);
                }
            }
            990..993 => self.crash(id),
            993..996 => {
                // The controller moves the leadership, or confirms it in a new epoch.
                if let Some(state) = self.registration().filter(|state| state.leader.is_some()) {
                    self.commit_partition(state, true);
                }
            }
            _ => self.lose(),
        }
    }

    /// Picks a random in-flight message.
    fn pick(&mut self) -> Option<usize> {
        let count = self.calls.messages.len();
        if count > 0 { Some(self.rng.gen_range(0..count)) } else { None }
    }

    pub fn lose(&mut self) {
        if let Some(k) = self.pick() {
            self.calls.lose(k);
        }
    }

    pub fn deliver(&mut self) {
        let Some(k) = self.pick() else { return };
        match self.calls.messages.remove(k) {
            InFlight::Request(origin, Request::AlterPartition(request)) => {
                let response = self.alter_partition(&request);
                self.calls.send_result(origin, Ok(response.into()));
            }
            InFlight::Request(origin, Request::Fetch(request)) => {
                let to = self.calls.accept(origin, ApiKey::Fetch, 17, Listener::Replication);
                self.act(origin.target, |b, scope| b.fetch(to, Default::default(), *request, scope));
            }
            InFlight::Request(_, other) => panic!("unexpected request {other:?}"),
            InFlight::Response(CallOrigin { node, caller, id, target: requested, .. }, result) => {
                self.act(node, |b, scope| b.handle_result(caller, id, requested, result, scope));
            }
        }
    }

    pub fn apply_metadata(&mut self, id: NodeId) {
        let count = self.rng.gen_range(1..4);
        for _ in 0..count {
            let Some(broker) = self.brokers.get_mut(&id) else { return };
            let Some(change) = self.changes.get(broker.applied).cloned() else { return };
            broker.applied += 1;
            let delta = apply_change(&mut broker.image, &change);
            self.act(id, |b, scope| b.apply(&delta, scope));
        }
    }

    pub fn produce(&mut self, id: NodeId) {
        self.produced += 1;
        let value = format!("v{}", self.produced);
        let to = self.calls.connect(ApiKey::Produce, 12, Listener::Client);
        self.sent.insert(to.connection, value.clone());
        let mut batch = BatchBuilder::new();
        batch.push(self.now.as_unix_ms(), None, Some(value.as_bytes()), &[]);
        let data = produce_request::PartitionProduceData::default().with_records(Some(batch.build()));
        let topic = produce_request::TopicProduceData::default()
            .with_name(TopicName(StrBytes::from_static_str("t")))
            .with_partition_data(vec![data]);
        let request =
            ProduceRequest::default().with_acks(-1).with_timeout_ms(30_000).with_topic_data(vec![topic]);
        self.act(id, |b, scope| b.produce(to, request, &VerificationResults::new(), scope));
    }

    pub fn advance_time(&mut self) {
        self.now += Duration::from_millis(self.rng.gen_range(1..400));
        for id in (1..=3).map(NodeId) {
            let is_due = |b: &Broker| b.machine.running().next_deadline().is_some_and(|at| at <= self.now);
            if self.brokers.get(&id).is_some_and(is_due) {
                self.act(id, |b, scope| b.handle_timer(scope));
            }
        }
    }
}
