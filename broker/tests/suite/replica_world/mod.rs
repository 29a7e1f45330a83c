//! One broker whose environment is driven by a test script: the controller, other brokers, clients, clock and
//! disk.
//!
//! | command | meaning |
//! |---|---|
//! | `broker [R01,..] [name=value ..]` | boots broker 1 with defects and settings; brokers 2 and 3 are registered too |
//! | `metadata t/0 leader=2 epoch=3 isr=1,2 [replicas=..] [version=..] [min.insync.replicas=..]` | a committed partition state |
//! | `node 2 fenced` / `unfenced` / `epoch=202` / `rack=b` | a broker's registration changes |
//! | `delete t` | deletes the topic; the next `metadata` for that name has another topic id |
//! | `produce t/0 a,b [acks=1] [timeout=..] [version=..]` | a producer sends one batch |
//! | `fetch 2 t/0 offset=3 epoch=1 last=1 [wait=..] [broker=102]` | broker 2 fetches |
//! | `consume t/0 offset=3 [epoch=..] [wait=..] [min=..] [rack=b] [version=..]` | a consumer fetches |
//! | `fetch 2 .. session=new`, `fetch 2 [t/0 ..] [forget=t/1] session=@1` | starts a fetch session; continues the last one at this epoch |
//! | `offsets t/0 latest [epoch=..] [version=..]`, `end-of-epoch t/0 2` | ListOffsets, OffsetForLeaderEpoch |
//! | `leader t/0 [records=a,b at=4 in=2] [hw=..] [diverging=1@4] [error=..] [start=..] [session=7] [call=-1] [from=..]` | the leader responds to the last fetch |
//! | `leader disconnects` | the last fetch gets no response |
//! | `controller t/0 isr=1,2 version=5 [epoch=..]` / `error=..` / `controller timeout` | the controller responds to the last AlterPartition |
//! | `wait 500` | milliseconds pass, timers fire |
//! | `close` | the client's connection closes |
//! | `synced`, `shutdown`, `crash`, `power loss` | the disk completes its syncs; the broker stops and boots again |
//! | `log t/0` | prints the log |

mod requests;
mod responses;
mod show;

use kafkasim_broker::config::{BrokerConfig, NodeConfig};
use kafkasim_broker::defects::{Defect, DefectSet};
use kafkasim_broker::ids::{NodeId, Uuid};
use kafkasim_broker::io::{ConnectionId, Listener};
use kafkasim_broker::log::BatchBuilder;
use kafkasim_broker::metadata::{
    BrokerRegistration, Endpoint, MetadataDelta, MetadataImage, PartitionRegistration, ResourceType,
    TopicImage, listener_name,
};
use kafkasim_broker::testing::{
    CallError, Caller, Outgoing, ReplicaManager, Scope, broker_registration, node_config,
    partition_registration,
};
use kafkasim_broker::time::{Duration, Instant};
use kafkasim_broker::wire::Response;
use kafkasim_broker::wire::messages::*;
use kafkasim_broker::{Outbox, UnsyncedData};

use crate::harness::{Args, Machine};

const ME: NodeId = NodeId(1);
const CONTROLLER: NodeId = NodeId(9);

#[derive(Default)]
pub struct World {
    machine: Option<Machine<ReplicaManager>>,
    image: MetadataImage,
    now: Instant,
    requests: i32,
    topics: u128,
    last_fetch: Option<(u64, NodeId)>,
    last_proposal: u64,
    /// The id of the fetch session most recently returned by the broker.
    last_session: i32,
}

impl World {
    /// Executes one script line and returns all its effects.
    pub fn execute(&mut self, command: &str) -> Vec<String> {
        let args = Args::of(command);
        let mut out = Outbox::default();
        match (args.positional[0], args.positional.get(1).copied()) {
            ("broker", _) => self.first_boot(&args, &mut out),
            ("metadata", _) => self.metadata(&args, &mut out),
            ("node", _) => self.node(&args, &mut out),
            ("delete", Some(topic)) => self.delete(topic, &mut out),
            ("produce", _) => self.produce(&args, &mut out),
            ("fetch", _) => self.fetch(&args, &mut out),
            ("consume", _) => self.consume(&args, &mut out),
            ("offsets", _) => self.offsets(&args, &mut out),
            ("end-of-epoch", _) => self.end_of_epoch(&args, &mut out),
            ("leader", Some("disconnects")) => self.leader(Err(CallError::Disconnected), &args, &mut out),
            ("leader", _) => self.leader(Ok(self.fetch_response(&args)), &args, &mut out),
            ("controller", Some("timeout")) => self.controller(Err(CallError::TimedOut), &mut out),
            ("controller", Some("refuses")) => {
                let response = AlterPartitionResponse::default().with_error_code(args.error());
                self.controller(Ok(response.into()), &mut out);
            }
            ("controller", _) => self.controller(Ok(self.alter_partition_response(&args)), &mut out),
            ("wait", Some(ms)) => self.wait(ms.parse().expect("milliseconds"), &mut out),
            ("close", _) => self.with(&mut out, |b, scope| b.connection_closed(client(), scope.now)),
            ("synced", _) => self.synced(&mut out),
            ("shutdown", _) => self.with(&mut out, |b, scope| b.shutdown(scope.disk, scope.out)),
            ("crash", _) => {
                self.machine().crash(None);
                self.boot(&mut out);
            }
            ("power", _) => {
                self.machine().crash(Some(UnsyncedData::Dropped));
                self.boot(&mut out);
            }
            ("log", _) => return vec![self.show_log(&args)],
            (other, _) => panic!("unknown script command: {other}"),
        }
        self.note_calls(&out);
        out.list.iter().filter_map(|effect| show::effect(effect, &self.image)).collect()
    }

    fn machine(&mut self) -> &mut Machine<ReplicaManager> {
        self.machine.as_mut().expect("a script must begin with `broker`")
    }

    fn with(&mut self, out: &mut Outbox, act: impl FnOnce(&mut ReplicaManager, &mut Scope<'_>)) {
        let machine = self.machine.as_mut().expect("a script must begin with `broker`");
        machine.act(|broker, disk| act(broker, &mut Scope { image: &self.image, now: self.now, disk, out }));
    }

    fn note_calls(&mut self, out: &Outbox) {
        for effect in &out.list {
            match effect {
                Outgoing::Call(call) if call.caller == Caller::Fetcher => {
                    self.last_fetch = Some((call.id, call.to))
                }
                Outgoing::CallController(call) => self.last_proposal = call.id,
                Outgoing::Reply { response: Response::Fetch(body), .. } if body.session_id != 0 => {
                    self.last_session = body.session_id;
                }
                _ => {}
            }
        }
    }

    fn first_boot(&mut self, args: &Args, out: &mut Outbox) {
        let named = args.values().map(|(name, value)| (name.to_string(), value.to_string()));
        let defects = args.positional[1..].iter().map(|id| Defect::find(id).expect("a defect"));
        let config = NodeConfig {
            broker: BrokerConfig::from_map(&named.collect()).expect("settings"),
            defects: DefectSet::of(defects),
            ..node_config(ME)
        };
        // A second `broker` command in one script keeps the disk.
        self.machine.get_or_insert_with(|| Machine::new(node_config(ME))).config = config;
        for id in [2, 3] {
            self.register(NodeId(id), 100 + i64::from(id));
        }
        self.boot(out);
    }

    fn register(&mut self, id: NodeId, broker_epoch: i64) {
        let registration = BrokerRegistration {
            endpoints: vec![client_endpoint(id)],
            ..broker_registration(id, broker_epoch)
        };
        self.image.brokers.insert(id, registration);
    }

    /// Boots and registers the broker. No metadata is applied before the next `metadata`, `node` or `wait`
    /// command.
    fn boot(&mut self, out: &mut Outbox) {
        let epoch = 101 + self.machine().boots as i64 * 100;
        let now = self.now;
        self.machine().boot_registered(epoch, now, out);
        self.register(ME, epoch);
    }

    fn apply(&mut self, delta: &MetadataDelta, out: &mut Outbox) {
        self.with(out, |broker, scope| broker.apply(delta, scope));
    }

    fn metadata(&mut self, args: &Args, out: &mut Outbox) {
        let (name, number) = args.partition(1);
        let mut delta = MetadataDelta::default();
        let id = match self.image.topic_id(name) {
            Some(id) => id,
            None => {
                self.topics += 1;
                let id = Uuid::from_u128(self.topics << 64);
                let topic = TopicImage { name: name.into(), id, partitions: Default::default() };
                self.image.topic_ids.insert(name.into(), id);
                self.image.topics.insert(id, topic);
                id
            }
        };
        if let Some(value) = args.value("min.insync.replicas") {
            let configs = self.image.configs.entry((ResourceType::Topic, name.to_string())).or_default();
            configs.insert("min.insync.replicas".into(), value.to_string());
            delta.changed_configs.insert(name.into());
        }
        let partitions = &mut self.image.topics.get_mut(&id).expect("just made").partitions;
        let old = partitions.get(&number).cloned();
        let old_version = old.as_ref().map_or(-1, |old| old.partition_epoch);
        let replicas = args.nodes("replicas").or(old.map(|old| old.replicas));
        let leader = args.or("leader", -1);
        let replicas = replicas.unwrap_or_else(|| vec![NodeId(1), NodeId(2), NodeId(3)]);
        let isr = args.nodes("isr").expect("isr");
        let registration = PartitionRegistration {
            leader_epoch: args.number("epoch").expect("epoch"),
            partition_epoch: args.or("version", old_version + 1),
            ..partition_registration(replicas, isr, (leader >= 0).then_some(NodeId(leader)))
        };
        partitions.insert(number, registration);
        delta.changed_partitions.insert((id, number));
        self.apply(&delta, out);
    }

    fn node(&mut self, args: &Args, out: &mut Outbox) {
        let id = NodeId(args.positional[1].parse().expect("a node"));
        let registration = self.image.brokers.get_mut(&id).expect("a registered node");
        match args.positional.get(2) {
            Some(&"fenced") => registration.fenced = true,
            Some(&"unfenced") => registration.fenced = false,
            Some(&"leaving") => registration.in_controlled_shutdown = true,
            _ => {
                if args.value("rack").is_some() {
                    registration.rack = args.value("rack").map(Into::into);
                } else {
                    registration.broker_epoch = args.number("epoch").expect("epoch");
                }
            }
        }
        self.apply(
            &MetadataDelta { changed_brokers: std::iter::once(id).collect(), ..Default::default() },
            out,
        );
    }

    fn delete(&mut self, name: &str, out: &mut Outbox) {
        let id = self.image.topic_ids.remove(name).expect("a topic");
        self.image.topics.remove(&id);
        self.apply(&MetadataDelta { deleted_topics: vec![(id, name.into())], ..Default::default() }, out);
    }

    fn wait(&mut self, ms: u64, out: &mut Outbox) {
        let until = self.now + Duration::from_millis(ms);
        while let Some(at) = self.machine().running().next_deadline().filter(|at| *at <= until) {
            self.now = self.now.max(at);
            self.with(out, |b, scope| b.handle_timer(scope));
        }
        self.now = until;
    }

    fn synced(&mut self, out: &mut Outbox) {
        while !self.machine().disk.pending_syncs().is_empty() {
            for token in self.machine().disk.complete_all() {
                self.with(out, |b, scope| {
                    b.handle_synced(token, &Ok(()), scope);
                });
            }
        }
    }

    fn show_log(&self, args: &Args) -> String {
        let (topic, number) = args.partition(1);
        let machine = self.machine.as_ref().expect("booted");
        match machine.running().partition(&self.topic_id(topic), number) {
            Some(partition) => show::log(&partition.log, &machine.disk),
            None => "no such partition here".to_string(),
        }
    }
}

/// Returns a broker's client endpoint.
fn client_endpoint(id: NodeId) -> Endpoint {
    let name = listener_name(Listener::Client).to_string();
    Endpoint { name, host: format!("b{id}").into(), port: 9092, security_protocol: 0 }
}

fn client() -> ConnectionId {
    ConnectionId::incoming(1)
}

/// Builds a batch with one record for each word.
fn batch(args: &str, base_offset: i64, epoch: i32, now: Instant) -> bytes::Bytes {
    let mut builder = BatchBuilder::new().base_offset(base_offset).leader_epoch(epoch);
    for word in args.split(',').filter(|word| !word.is_empty()) {
        builder.push(now.as_unix_ms(), None, Some(word.as_bytes()), &[]);
    }
    builder.build()
}
