//! A KRaft controller's role as the controller in ZooKeeper (`ZkMigrationLeadershipState`): the takeover,
//! `/migration`, and the two version checks that fence each write.
//!
//! Differs from Kafka: the migration driver repeats a request whose ZooKeeper session has expired in the next
//! session, and a takeover that was applied and then sent again counts as successful.

use bytes::Bytes;

use super::Failure;
use crate::ids::{LeaderEpoch, NodeId, Offset};
use crate::zookeeper_client::{
    ANY_VERSION, CreateMode, KeeperError, Op, OpResult, Request, Response, Version,
};
use crate::zookeeper_controller::controller::batch::Sender;
use crate::zookeeper_controller::znodes::{
    self, CONTROLLER, CONTROLLER_EPOCH, ControllerInfo, MIGRATION, MigrationProgress,
};
use crate::zookeeper_controller::{Zk, ZkResult};

/// What a driver knows of `/controller_epoch` and `/migration`.
pub(super) struct Leadership {
    zk: Zk,
    progress: MigrationProgress,
    migration_version: Version,
    controller_epoch: i32,
    controller_epoch_version: Version,
}

impl Leadership {
    /// Creates the state of controller `id`, which leads the quorum in `epoch`, before it has read anything.
    pub fn new(zk: Zk, id: NodeId, epoch: LeaderEpoch) -> Leadership {
        let progress = MigrationProgress {
            kraft_controller_id: id,
            kraft_controller_epoch: epoch,
            kraft_metadata_offset: -1,
            kraft_metadata_epoch: -1,
        };
        Leadership { zk, progress, migration_version: 0, controller_epoch: -1, controller_epoch_version: 0 }
    }

    pub fn zk(&self) -> &Zk {
        &self.zk
    }

    pub fn quorum_epoch(&self) -> LeaderEpoch {
        self.progress.kraft_controller_epoch
    }

    pub fn controller_epoch(&self) -> i32 {
        self.controller_epoch
    }

    /// Returns the epoch and offset of the last record that ZooKeeper has. Kafka compares them in this order.
    pub fn position(&self) -> (LeaderEpoch, Offset) {
        (self.progress.kraft_metadata_epoch, self.progress.kraft_metadata_offset)
    }

    /// Returns whether `/migration` says that the metadata has been copied.
    pub fn is_copied(&self) -> bool {
        self.progress.kraft_metadata_offset > 0
    }

    /// Returns the header of this controller's requests to brokers.
    pub fn sender(&self) -> Sender {
        let controller_id = self.progress.kraft_controller_id;
        let controller_epoch = self.controller_epoch;
        Sender { controller_id, controller_epoch, is_kraft_controller: true, request_type: 0 }
    }

    /// Reads `/migration`, after creating it if it is missing.
    pub async fn recover(&mut self) {
        loop {
            match self.zk.data(MIGRATION, false).await {
                Ok(Some((data, stat))) => {
                    let stored = znodes::decode(&data).unwrap_or(self.progress);
                    self.progress.kraft_metadata_offset = stored.kraft_metadata_offset;
                    self.progress.kraft_metadata_epoch = stored.kraft_metadata_epoch;
                    self.migration_version = stat.version;
                    return;
                }
                Ok(None) => {
                    _ = self
                        .zk
                        .create(MIGRATION, znodes::encode(&self.progress), CreateMode::Persistent)
                        .await
                }
                Err(_) => {}
            }
        }
    }

    /// Replaces `/controller` by a persistent znode, and raises `/controller_epoch` in the same transaction.
    /// Returns `false` if that has to be tried again.
    ///
    /// # Errors
    ///
    /// Fails if a KRaft controller with a higher quorum epoch has taken over.
    pub async fn claim(&mut self) -> Result<bool, Failure> {
        let read = self.zk.all_data(vec![CONTROLLER_EPOCH.to_owned(), CONTROLLER.to_owned()], false).await;
        let Ok([Some((epoch, stat)), controller]) = read.as_deref() else { return Ok(false) };
        let Some(epoch) = znodes::decode::<i32>(epoch) else { return Ok(false) };
        let claim = ControllerInfo {
            brokerid: self.progress.kraft_controller_id,
            kraft_controller_epoch: self.quorum_epoch(),
        };
        match controller.as_ref().and_then(|(data, stat)| Some((znodes::decode(data)?, stat.czxid))) {
            Some((current, created)) if claim == current => {
                self.controller_epoch = epoch;
                self.controller_epoch_version = stat.version;
                return Ok(created == stat.mzxid);
            }
            Some((current, _)) if current.kraft_controller_epoch >= claim.kraft_controller_epoch => {
                return Err(Failure::Replaced);
            }
            _ => {}
        }
        self.controller_epoch = epoch.saturating_add(1);
        self.controller_epoch_version = stat.version.wrapping_add(1);
        let path = CONTROLLER_EPOCH.to_owned();
        let data = self.controller_epoch.to_string().into();
        let mut ops = vec![Op::SetData { path, data, version: stat.version }];
        let delete = |version| Op::Delete { path: CONTROLLER.to_owned(), version };
        ops.extend(controller.as_ref().map(|(_, stat)| delete(stat.version)));
        ops.push(create(CONTROLLER, znodes::encode(&claim)));
        Ok(matches!(self.zk.call(Request::Multi(ops)).await, Ok(Response::Multi(Ok(_)))))
    }

    /// Writes `/migration` unconditionally to learn its version, since the previous driver may have written it
    /// after it was read (KAFKA-16171, KAFKA-16667).
    pub async fn refresh_version(&mut self) -> Result<(), Failure> {
        self.write_progress(ANY_VERSION).await
    }

    /// Records that ZooKeeper has the metadata log up to this record.
    pub async fn record_position(&mut self, epoch: LeaderEpoch, offset: Offset) -> Result<(), Failure> {
        self.progress.kraft_metadata_epoch = epoch;
        self.progress.kraft_metadata_offset = offset;
        self.write_progress(self.migration_version).await
    }

    async fn write_progress(&mut self, version: Version) -> Result<(), Failure> {
        let set = Op::SetData { path: MIGRATION.to_owned(), data: znodes::encode(&self.progress), version };
        match in_any_session(|| self.zk.call(Request::Write(set.clone()))).await {
            Ok(Response::Written(OpResult::DataSet(stat))) => {
                self.migration_version = stat.version;
                Ok(())
            }
            Err(KeeperError::BadVersion) => Err(Failure::VersionConflict),
            _ => Err(Failure::Replaced),
        }
    }

    /// Applies each operation in its own fenced transaction, in order. Returns the error of each, if any.
    pub async fn write_all(&self, ops: Vec<Op>) -> Result<Vec<Option<KeeperError>>, Failure> {
        let check = |path: &str, version| Op::Check { path: path.to_owned(), version };
        let checks = [
            check(CONTROLLER_EPOCH, self.controller_epoch_version),
            check(MIGRATION, self.migration_version),
        ];
        let fenced = |op: &Op| Request::Multi([&checks[..], std::slice::from_ref(op)].concat());
        let mut errors = Vec::with_capacity(ops.len());
        while errors.len() < ops.len() {
            for result in self.zk.call_all(ops[errors.len()..].iter().map(fenced).collect()).await {
                errors.push(match result {
                    Err(KeeperError::SessionExpired) => break,
                    Ok(Response::Multi(Err((1, KeeperError::BadVersion)))) => {
                        return Err(Failure::VersionConflict);
                    }
                    Ok(Response::Multi(Err((0 | 1, _)))) => return Err(Failure::Replaced),
                    Ok(Response::Multi(Err((_, error)))) | Err(error) => Some(error),
                    Ok(_) => None,
                });
            }
        }
        Ok(errors)
    }
}

/// Returns the operation that creates a persistent znode.
pub(super) fn create(path: &str, data: Bytes) -> Op {
    Op::Create { path: path.to_owned(), data, mode: CreateMode::Persistent }
}

/// Repeats `attempt` until it ends within one session.
pub(super) async fn in_any_session<T, F: Future<Output = ZkResult<T>>>(
    attempt: impl Fn() -> F,
) -> ZkResult<T> {
    loop {
        match attempt().await {
            Err(KeeperError::SessionExpired) => {}
            result => return result,
        }
    }
}
