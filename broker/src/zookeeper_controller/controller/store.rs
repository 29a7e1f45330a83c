//! The controller's reads and writes in ZooKeeper (`KafkaZkClient`).
//!
//! Two fences protect the metadata from a stale controller. Every write is a transaction that checks the
//! version of `/controller_epoch` (KAFKA-6082). And a partition's state is written on the version that was
//! read, and never if a controller with a higher epoch has written it.

use std::sync::Arc;

use bytes::Bytes;
use serde::de::DeserializeOwned;

use super::batch::Broker;
use super::context::Leadership;
use super::event::{Abort, Handled, Output};
use super::term::Term;
use crate::collections::VecMap;
use crate::defects::Defect;
use crate::ids::{NodeId, PartitionEpoch, TopicPartition};
use crate::zookeeper_client::{
    ANY_VERSION, CreateMode, KeeperError, Op, OpResult, Request, Response, Stat, Version,
};
use crate::zookeeper_controller::znodes::{self, BrokerInfo};
use crate::zookeeper_controller::{ZkModeEvent, ZkResult};

/// A controller epoch, and the version of `/controller_epoch` that holds it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Fence {
    pub(super) epoch: i32,
    pub(super) version: Version,
}

impl Fence {
    /// Returns a transaction that applies `op` unless another controller has been elected.
    pub(super) fn guard(self, op: Op) -> Request {
        let check = Op::Check { path: znodes::CONTROLLER_EPOCH.to_owned(), version: self.version };
        Request::Multi(vec![check, op])
    }
}

/// The states of some partitions.
pub(super) type States = Vec<(TopicPartition, Leadership)>;

/// The results of writing the states of some partitions.
#[derive(Debug, Default)]
pub(super) struct Written {
    /// The partitions whose new state is in ZooKeeper and in the cache.
    pub(super) done: Vec<TopicPartition>,
    /// The partitions whose znode had another version.
    pub(super) conflicts: Vec<TopicPartition>,
}

impl Term {
    /// Reads and decodes znodes. One that is missing or malformed is `None`.
    pub(super) async fn read<T: DeserializeOwned>(
        &self,
        paths: Vec<String>,
        watch: bool,
    ) -> Handled<Vec<Option<(T, Stat)>>> {
        let decode = |(data, stat): (Bytes, Stat)| Some((znodes::decode(&data)?, stat));
        Ok(self.host.zk.all_data(paths, watch).await?.into_iter().map(|data| data.and_then(decode)).collect())
    }

    /// Reads and watches the names of a znode's children.
    pub(super) async fn watch_children(&self, path: &str) -> Handled<Vec<Arc<str>>> {
        Ok(self.host.zk.children(path, true).await?.into_iter().map(Arc::from).collect())
    }

    /// Reads the registered brokers, and watches for changes.
    pub(super) async fn read_brokers(&self) -> Handled<VecMap<NodeId, Broker>> {
        let names = self.watch_children(znodes::BROKER_IDS).await?;
        let ids: Vec<NodeId> = names.iter().filter_map(|name| name.parse().ok().map(NodeId)).collect();
        let infos = self.read::<BrokerInfo>(ids.iter().copied().map(znodes::broker).collect(), false).await?;
        let brokers = ids.into_iter().zip(infos).filter_map(|(id, info)| {
            let (info, stat) = info?;
            let endpoints = info.listeners();
            let rack = info.rack.map(Arc::from);
            Some((id, Broker { epoch: stat.czxid, endpoints, rack }))
        });
        Ok(brokers.collect())
    }

    /// Reads the states of those partitions that have one.
    pub(super) async fn read_states(&self, ids: &[TopicPartition]) -> Handled<States> {
        let read = self.read(ids.iter().map(znodes::partition_state).collect(), false).await?;
        let states = ids.iter().zip(read).filter_map(|(id, read)| {
            read.map(|(state, stat)| (id.clone(), Leadership { state, partition_epoch: stat.version }))
        });
        Ok(states.collect())
    }

    /// Reads the states of those partitions that have one which this controller may change.
    pub(super) async fn read_states_to_change(&self, ids: &[TopicPartition]) -> Handled<States> {
        let mut states = self.read_states(ids).await?;
        states.retain(|(_, leadership)| leadership.state.controller_epoch <= self.fence.epoch);
        Ok(states)
    }

    /// Applies each operation in its own fenced transaction, without waiting in between.
    async fn write_all(&self, ops: Vec<Op>) -> Handled<Vec<ZkResult<OpResult>>> {
        let version = if self.host.defects.has(Defect::UnfencedControllerWrites) {
            ANY_VERSION
        } else {
            self.fence.version
        };
        let requests = ops.into_iter().map(|op| Fence { version, ..self.fence }.guard(op)).collect();
        let results = self.host.zk.call_all(requests).await.into_iter().map(|response| match response? {
            Response::Multi(Ok(mut results)) => Ok(results.pop().ok_or(KeeperError::BadArguments)),
            Response::Multi(Err((0, KeeperError::BadVersion))) => Err(Abort::Moved),
            Response::Multi(Err((0, error))) => Err(error.into()),
            Response::Multi(Err((_, error))) => Ok(Err(error)),
            _ => Err(KeeperError::BadArguments.into()),
        });
        results.collect()
    }

    /// Writes each state on its partition epoch. A write that was sent again after it had been applied is
    /// reported as a conflict.
    pub(super) async fn write_states(&mut self, mut states: States) -> Handled<Written> {
        let ops = states.iter_mut().map(|(id, leadership)| {
            leadership.state.controller_epoch = self.fence.epoch;
            let path = znodes::partition_state(id);
            let data = znodes::encode(&leadership.state);
            Op::SetData { path, data, version: leadership.partition_epoch }
        });
        let ops = ops.collect();
        let results = self.write_all(ops).await?;
        let mut written = Written::default();
        for ((id, Leadership { state, .. }), result) in states.into_iter().zip(results) {
            match result {
                Ok(OpResult::DataSet(Stat { version: partition_epoch, .. })) => {
                    self.context.update(&id, |partition| {
                        partition.leadership = Some(Leadership { state, partition_epoch })
                    });
                    written.done.push(id);
                }
                Err(KeeperError::BadVersion) => written.conflicts.push(id),
                _ => {}
            }
        }
        Ok(written)
    }

    /// Reports that a state was not written on this partition epoch, and is not written again. As in Kafka,
    /// that includes a write that had been applied, and was sent again because its response was lost
    /// (`findings/zookeeper-write-retry-is-not-recognised.sh`).
    pub(super) fn abandon_write(&self, partition: TopicPartition, partition_epoch: PartitionEpoch) {
        self.host.output(Output::Emit(ZkModeEvent::WriteAbandoned { partition, partition_epoch }));
    }

    /// Creates state znodes and their ancestors, and returns the partitions for which that has succeeded.
    pub(super) async fn create_states(&mut self, states: States) -> Handled<Vec<TopicPartition>> {
        let create = |path, data| Op::Create { path, data, mode: CreateMode::Persistent };
        let mut topics: Vec<Op> =
            states.iter().map(|(id, _)| create(znodes::partitions(&id.topic), Bytes::new())).collect();
        topics.dedup();
        self.write_all(topics).await?;
        let parents = states.iter().map(|(id, _)| create(znodes::partition(id), Bytes::new())).collect();
        self.write_all(parents).await?;
        let ops = states
            .iter()
            .map(|(id, leadership)| create(znodes::partition_state(id), znodes::encode(&leadership.state)));
        let ops = ops.collect();
        let results = self.write_all(ops).await?;
        let mut created = Vec::new();
        for ((id, leadership), result) in states.into_iter().zip(results) {
            if result.is_ok() {
                self.context.update(&id, |partition| partition.leadership = Some(leadership));
                created.push(id);
            } else {
                self.abandon_write(id, 0);
            }
        }
        Ok(created)
    }

    /// Writes a topic's cached assignment to its znode.
    pub(super) async fn write_assignment(&self, topic: &str) -> Handled {
        let data = znodes::encode(&self.context.topic_znode(topic));
        let op = Op::SetData { path: znodes::topic(topic), data, version: ANY_VERSION };
        self.write_all(vec![op]).await?.into_iter().try_for_each(|result| result.map(drop))?;
        Ok(())
    }

    /// Deletes those of the znodes that exist and have no children.
    pub(super) async fn delete(&self, paths: Vec<String>) -> Handled {
        let ops = paths.into_iter().map(|path| Op::Delete { path, version: ANY_VERSION }).collect();
        self.write_all(ops).await.map(drop)
    }

    /// Deletes a znode and its descendants, one at a time.
    pub(super) async fn delete_recursively(&self, root: String) -> Handled {
        let mut stack = vec![(root, false)];
        while let Some((path, is_listed)) = stack.pop() {
            if is_listed {
                self.delete(vec![path]).await?;
                continue;
            }
            let children = self.host.zk.children(&path, false).await?;
            stack.push((path.clone(), true));
            stack.extend(children.iter().rev().map(|child| (format!("{path}/{child}"), false)));
        }
        Ok(())
    }
}
