//! Controllers on an in-memory ZooKeeper, with brokers that accept every request at once.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::ids::{NodeId, TopicId, TopicPartition};
use crate::io::Listener;
use crate::rpc::{Call, CallError, Outbox, Outgoing};
use crate::testing;
use crate::time::{Duration, Instant};
use crate::wire::control::*;
use crate::wire::{self, versions};
use crate::zookeeper_client::*;
use crate::zookeeper_controller::znodes::{self, BrokerInfo, PartitionState, TopicAssignment};
use crate::zookeeper_controller::{Zk, ZkController, ZkResult};

pub const TOPIC: &str = "orders";
pub const TOPIC_ID: TopicId = TopicId::from_u128(7);

pub fn partition() -> TopicPartition {
    TopicPartition::new(TOPIC, 0)
}

pub fn nodes(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

type Tree = BTreeMap<String, (Bytes, Stat)>;

struct Session {
    zk: Zk,
    controller: ZkController,
    /// The watched paths, each with whether its children are watched instead of its data.
    watches: BTreeSet<(String, bool)>,
}

#[derive(Default)]
pub struct Cluster {
    tree: Tree,
    zxid: Zxid,
    now: Instant,
    sessions: BTreeMap<i32, Session>,
    /// Every state that `orders/0` has had, as `leader/leader epoch/ISR`.
    states: Vec<String>,
    /// The requests that brokers have received.
    pub received: Vec<(i32, wire::Request)>,
    pub replies: Vec<wire::Response>,
    /// The brokers that get no notifications.
    pub deaf: Vec<i32>,
    /// The brokers whose connections fail.
    pub unreachable: Vec<i32>,
    /// The brokers whose log directory has failed.
    pub offline_dirs: Vec<i32>,
    /// The next transaction that writes this path is applied, and then sent again.
    pub resend: Option<String>,
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

fn path_of(op: &Op) -> &String {
    let (Op::Create { path, .. }
    | Op::Delete { path, .. }
    | Op::SetData { path, .. }
    | Op::Check { path, .. }) = op;
    path
}

fn apply(tree: &mut Tree, op: Op, zxid: Zxid, session: SessionId) -> ZkResult<OpResult> {
    if let Op::Delete { path, version } | Op::SetData { path, version, .. } | Op::Check { path, version } =
        &op
    {
        let (_, stat) = tree.get(path).ok_or(KeeperError::NoNode)?;
        if ![ANY_VERSION, stat.version].contains(version) {
            return Err(KeeperError::BadVersion);
        }
    }
    match op {
        Op::Create { path, .. } if tree.contains_key(&path) => Err(KeeperError::NodeExists),
        Op::Create { path, data, mode } => {
            let ephemeral_owner = if mode == CreateMode::Ephemeral { session } else { 0 };
            tree.insert(path.clone(), (data, Stat { czxid: zxid, ephemeral_owner, ..Stat::default() }));
            Ok(OpResult::Created { path })
        }
        Op::Delete { path, .. } if tree.keys().any(|other| parent(other) == path) => {
            Err(KeeperError::NotEmpty)
        }
        Op::Delete { path, .. } => Ok(tree.remove(&path).map_or(OpResult::Checked, |_| OpResult::Deleted)),
        Op::SetData { path, data, .. } => {
            let znode = tree.get_mut(&path).unwrap();
            *znode = (data, Stat { version: znode.1.version + 1, ..znode.1 });
            Ok(OpResult::DataSet(znode.1))
        }
        Op::Check { .. } => Ok(OpResult::Checked),
    }
}

impl Cluster {
    /// Starts brokers, of which the first becomes the controller, and creates `orders` with one partition.
    pub fn new(brokers: &[i32], replicas: &[i32]) -> Cluster {
        let mut cluster = Cluster::default();
        cluster.put(znodes::PRODUCER_ID_BLOCK, Bytes::new());
        for id in brokers {
            cluster.register(*id).run();
        }
        cluster.assign(&[replicas]).run();
        cluster
    }

    /// Writes the assignment of `orders`.
    pub fn assign(&mut self, partitions: &[&[i32]]) -> &mut Cluster {
        let partitions = (0..).zip(partitions.iter().map(|replicas| nodes(replicas))).collect();
        let assignment = TopicAssignment { topic_id: TOPIC_ID, partitions, ..TopicAssignment::default() };
        self.put(&znodes::topic(TOPIC), znodes::encode(&assignment))
    }

    /// Opens a session for a broker, and registers it.
    pub fn register(&mut self, id: i32) -> &mut Cluster {
        let data = znodes::encode(&BrokerInfo::new(&[], None));
        let create = Op::Create { path: znodes::broker(NodeId(id)), data, mode: CreateMode::Ephemeral };
        self.commit(vec![create], id).unwrap();
        let zk = Zk::default();
        let mut controller = ZkController::new(&testing::node_config(NodeId(id)), zk.clone());
        controller.on_registered();
        self.sessions.insert(id, Session { zk, controller, watches: BTreeSet::new() });
        self
    }

    /// Ends a broker's session and its process.
    pub fn kill(&mut self, id: i32) -> &mut Cluster {
        self.sessions.remove(&id);
        let owned = self.tree.iter().filter(|(_, (_, stat))| stat.ephemeral_owner == i64::from(id));
        let ops = owned.map(|(path, _)| Op::Delete { path: path.clone(), version: ANY_VERSION }).collect();
        self.commit(ops, 0).unwrap();
        self
    }

    /// Creates or overwrites a znode.
    pub fn put(&mut self, path: &str, data: Bytes) -> &mut Cluster {
        let op = if self.tree.contains_key(path) {
            Op::SetData { path: path.to_owned(), data, version: ANY_VERSION }
        } else {
            Op::Create { path: path.to_owned(), data, mode: CreateMode::Persistent }
        };
        self.commit(vec![op], 0).unwrap();
        self
    }

    pub fn delete(&mut self, path: &str) -> &mut Cluster {
        self.commit(vec![Op::Delete { path: path.to_owned(), version: ANY_VERSION }], 0).unwrap();
        self
    }

    pub fn get<T: serde::de::DeserializeOwned>(&self, path: &str) -> Option<(T, Stat)> {
        let (data, stat) = self.tree.get(path)?;
        Some((znodes::decode(data)?, *stat))
    }

    pub fn paths_with(&self, text: &str) -> usize {
        self.tree.keys().filter(|path| path.contains(text)).count()
    }

    pub fn broker_epoch(&self, id: i32) -> i64 {
        self.tree[&znodes::broker(NodeId(id))].1.czxid
    }

    pub fn controller(&mut self, id: i32) -> &mut ZkController {
        &mut self.sessions.get_mut(&id).unwrap().controller
    }

    /// Returns the brokers that believe that they are the controller.
    pub fn active(&self) -> Vec<i32> {
        self.sessions
            .iter()
            .filter(|(_, session)| session.controller.is_active())
            .map(|(id, _)| *id)
            .collect()
    }

    /// Runs the cluster, and returns the states that `orders/0` has had since the last call.
    pub fn states(&mut self) -> String {
        std::mem::take(&mut self.run().states).join(" ")
    }

    /// Queues a request at a broker's controller.
    pub fn submit(&mut self, to: i32, request: impl Into<wire::Request>) -> &mut Cluster {
        let request = request.into();
        let reply_to =
            testing::reply_to(request.api_key(), versions(request.api_key()).1, Listener::Controller);
        self.controller(to).handle_request(reply_to, request, &mut Outbox::default());
        self
    }

    /// Sends a request to a broker's controller, and returns the response.
    pub fn call(&mut self, to: i32, request: impl Into<wire::Request>) -> wire::Response {
        self.submit(to, request).run().replies.pop().unwrap()
    }

    pub fn wait(&mut self, ms: u64) -> &mut Cluster {
        self.run().now += Duration::from_millis(ms);
        self.run()
    }

    /// Runs all controllers until none has anything to do.
    pub fn run(&mut self) -> &mut Cluster {
        let ids: Vec<i32> = self.sessions.keys().copied().collect();
        while ids.iter().filter(|id| self.step(**id)).count() > 0 {}
        self
    }

    fn step(&mut self, id: i32) -> bool {
        let mut out = Outbox::default();
        let now = self.now;
        let zk = self.sessions[&id].zk.clone();
        self.controller(id).poll(now, &mut out);
        let mut is_busy = !out.list.is_empty();
        for outgoing in out.list {
            match outgoing {
                Outgoing::Reply { response, .. } => self.replies.push(response),
                Outgoing::Call(call) => self.deliver(id, call),
                _ => {}
            }
        }
        while let Some((number, request)) = zk.next_request() {
            zk.complete(number, self.serve(id, request));
            is_busy = true;
        }
        is_busy
    }

    fn deliver(&mut self, from: i32, call: Call) {
        let result = if self.unreachable.contains(&call.to.0) || !self.sessions.contains_key(&call.to.0) {
            Err(CallError::Disconnected)
        } else {
            self.received.push((call.to.0, call.request.clone()));
            Ok(respond(call.request, self.offline_dirs.contains(&call.to.0)))
        };
        let now = self.now;
        self.controller(from).handle_result(call.id, call.to, result, now);
    }

    fn serve(&mut self, id: i32, request: Request) -> ZkResult {
        let watches = &mut self.sessions.get_mut(&id).unwrap().watches;
        match request {
            Request::Exists { path, watch } => {
                if watch {
                    watches.insert((path.clone(), false));
                }
                Ok(Response::Exists(self.tree.get(&path).ok_or(KeeperError::NoNode)?.1))
            }
            Request::GetData { path, watch } => {
                let (data, stat) = self.tree.get(&path).ok_or(KeeperError::NoNode)?;
                if watch {
                    watches.insert((path, false));
                }
                Ok(Response::Data(data.clone(), *stat))
            }
            Request::GetChildren { path, watch } => {
                let children = self.tree.keys().filter(|child| parent(child) == path);
                let names = children.map(|child| child[path.len() + 1..].to_owned()).collect();
                if watch {
                    watches.insert((path, true));
                }
                Ok(Response::Children(names))
            }
            Request::Write(op) => match self.commit(vec![op], id) {
                Ok(mut results) => Ok(Response::Written(results.remove(0))),
                Err((_, error)) => Err(error),
            },
            Request::Multi(ops) => Ok(Response::Multi(self.commit(ops, id))),
        }
    }

    fn commit(&mut self, ops: Vec<Op>, session: i32) -> Result<Vec<OpResult>, (usize, KeeperError)> {
        if self.resend.take_if(|path| ops.iter().any(|op| path_of(op) == path)).is_some() {
            self.commit(ops.clone(), session)?;
        }
        let mut tree = self.tree.clone();
        let mut results = Vec::new();
        self.zxid += 1;
        for (index, op) in ops.iter().enumerate() {
            results.push(
                apply(&mut tree, op.clone(), self.zxid, session.into()).map_err(|error| (index, error))?,
            );
        }
        self.tree = tree;
        for op in &ops {
            let (path, kind) = match op {
                Op::Create { path, .. } => (path, WatchKind::Created),
                Op::Delete { path, .. } => (path, WatchKind::Deleted),
                Op::SetData { path, .. } => (path, WatchKind::DataChanged),
                Op::Check { .. } => continue,
            };
            self.notify(path, kind);
            if kind != WatchKind::DataChanged {
                self.notify(parent(path), WatchKind::ChildrenChanged);
            }
            let state = if *path == znodes::partition_state(&partition()) {
                self.get::<PartitionState>(path)
            } else {
                None
            };
            self.states.extend(state.map(|(state, _)| describe(&state)));
        }
        Ok(results)
    }

    fn notify(&mut self, path: &str, kind: WatchKind) {
        for (_, session) in self.sessions.iter_mut().filter(|(id, _)| !self.deaf.contains(id)) {
            if session.watches.remove(&(path.to_owned(), kind == WatchKind::ChildrenChanged)) {
                session.controller.on_watch(&WatchedEvent { path: path.to_owned(), kind });
            }
        }
    }
}

fn describe(state: &PartitionState) -> String {
    let isr: String = state.isr.iter().map(NodeId::to_string).collect();
    let recovering = if state.leader_recovery_state == 1 { "(recovering)" } else { "" };
    format!("{}/{}/{isr}{recovering}", state.leader, state.leader_epoch)
}

fn respond(request: wire::Request, is_dir_offline: bool) -> wire::Response {
    let error_code = if is_dir_offline { wire::ErrorCode::KafkaStorageError.code() } else { 0 };
    match request {
        wire::Request::LeaderAndIsr(_) => {
            let partition_errors = vec![LeaderAndIsrPartitionError { partition_index: 0, error_code }];
            let topics = vec![LeaderAndIsrTopicErrors { topic_id: TOPIC_ID, partition_errors }];
            LeaderAndIsrResponse { error_code: 0, topics }.into()
        }
        wire::Request::StopReplica(_) => {
            let result =
                StopReplicaPartitionError { topic_name: TOPIC.into(), partition_index: 0, error_code };
            StopReplicaResponse { error_code: 0, partition_errors: vec![result] }.into()
        }
        _ => UpdateMetadataResponse::default().into(),
    }
}
