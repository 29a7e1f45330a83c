//! A server's transaction history, and the tree of the part that it knows to be committed. Source:
//! `ZKDatabase` and `LearnerHandler.syncFollower`.
//!
//! Differs from ZooKeeper: a starting server applies its log only once a leader has committed it, and a DIFF
//! is never read from disk.

use std::collections::VecDeque;

use broker::defects::Defect;
use broker::io::{Disk, DiskError, Effects};
use broker::time::Duration;
use broker::zookeeper_client::jute::{Jute, get};
use broker::zookeeper_client::wire::Packet;
use broker::zookeeper_client::{SyncMode, ZooKeeperEvent, Zxid};

use crate::clients::Clients;
use crate::context::{Context, Stop};
use crate::message::{Action, Base, Epoch, Message, Position, Txn, epoch_of};
use crate::storage::{BootError, Storage};
use crate::tree::{DataTree, ZnodeChange};

/// The number of applied transactions that are kept for followers (`zookeeper.commitLogCount`).
const COMMIT_LOG_COUNT: u32 = 500;

/// A function that is called in zxid order for each transaction that a server applies, with the tree after
/// it. The leader reports a transaction before any client can see it. Other servers report it again, as does
/// a server that replays its log after a restart.
pub type CommitListener = Box<dyn FnMut(Zxid, &[ZnodeChange], &DataTree, &mut Effects) + Send>;

pub(crate) struct Database {
    pub storage: Storage,
    pub tree: DataTree,
    /// The latest applied transactions, and the one before them.
    applied: VecDeque<Txn>,
    before_applied: Zxid,
    /// The transactions that are logged, but not known to be committed.
    proposed: VecDeque<Txn>,
    listener: CommitListener,
}

impl Database {
    pub fn recover(disk: &mut dyn Disk, listener: CommitListener) -> Result<Database, BootError> {
        let (storage, tree, txns) = Storage::recover(disk)?;
        let before_applied = tree.zxid;
        Ok(Database {
            storage,
            tree,
            applied: VecDeque::new(),
            before_applied,
            proposed: txns.into(),
            listener,
        })
    }

    pub fn position(&self) -> Position {
        let Storage { current_epoch, last_zxid, .. } = self.storage;
        Position { current_epoch, last_zxid, applied_zxid: self.tree.zxid }
    }

    /// Returns the last transaction that this server may acknowledge.
    pub fn acknowledged_zxid(&self, ctx: &Context) -> Zxid {
        let is_early = ctx.config.defects.has(Defect::ZooKeeperAckBeforeSync);
        if is_early { self.storage.last_zxid } else { self.storage.durable_zxid }
    }

    pub fn append(&mut self, ctx: &mut Context, txn: Txn) -> Result<(), DiskError> {
        self.storage.append(ctx.disk, &txn)?;
        self.proposed.push_back(txn);
        if self.storage.logged >= ctx.config.snap_count { self.snapshot(ctx) } else { Ok(()) }
    }

    fn snapshot(&mut self, ctx: &mut Context) -> Result<(), DiskError> {
        self.storage.snapshot(ctx.disk, &self.tree, self.proposed.iter().cloned().collect())
    }

    /// Applies the transactions up to `zxid`, and answers the clients that wait for them.
    pub fn commit(&mut self, ctx: &mut Context, zxid: Zxid, clients: &mut Clients, is_leader: bool) {
        while let Some(txn) = self.proposed.pop_front_if(|txn| txn.zxid <= zxid) {
            let previous = self.tree.zxid;
            let outcome = self.tree.apply(&txn);
            ctx.observe(ZooKeeperEvent::Applied { zxid: txn.zxid, previous, digest: self.tree.digest });
            if is_leader {
                report_sessions(ctx, &txn, &outcome.changes);
            }
            (self.listener)(txn.zxid, &outcome.changes, &self.tree, ctx.out);
            clients.on_applied(ctx, &self.tree, &txn, outcome);
            self.applied.push_back(txn);
            if self.applied.len() > COMMIT_LOG_COUNT.min(ctx.config.snap_count) as usize
                && let Some(oldest) = self.applied.pop_front()
            {
                self.before_applied = oldest.zxid;
            }
        }
    }

    /// Returns the message that makes a follower's history equal to this one.
    pub fn history_for(&self, follower: Position) -> Message {
        let history = || self.applied.iter().chain(&self.proposed);
        let zxids = [self.before_applied].into_iter().chain(history().map(|txn| txn.zxid));
        let (base, after) = match zxids.take_while(|zxid| *zxid <= follower.last_zxid).last() {
            Some(zxid) if zxid == follower.last_zxid => (Base::Diff, zxid),
            // The follower is certain to have an earlier transaction only if it is of the same epoch.
            Some(zxid) if epoch_of(zxid) == epoch_of(follower.last_zxid) && zxid >= follower.applied_zxid => {
                (Base::Trunc { zxid }, zxid)
            }
            _ => {
                let mut tree = Vec::new();
                self.tree.put(&mut tree);
                (Base::Snap { tree: tree.into() }, self.tree.zxid)
            }
        };
        Message::NewLeader { base, txns: history().filter(|txn| txn.zxid > after).cloned().collect() }
    }

    /// Replaces this history by the leader's.
    pub fn adopt(&mut self, ctx: &mut Context, epoch: Epoch, base: Base, txns: Vec<Txn>) -> Result<(), Stop> {
        let from = self.storage.last_zxid;
        let mode = match base {
            Base::Diff => SyncMode::Diff,
            Base::Trunc { zxid } => {
                self.proposed.retain(|txn| txn.zxid <= zxid);
                SyncMode::Trunc(zxid)
            }
            Base::Snap { mut tree } => {
                self.tree = get(&mut tree).map_err(|_| Stop::Look)?;
                self.before_applied = self.tree.zxid;
                self.applied.clear();
                self.proposed.clear();
                SyncMode::Snap(self.tree.zxid)
            }
        };
        if mode == SyncMode::Diff {
            txns.into_iter().try_for_each(|txn| self.append(ctx, txn))?;
        } else {
            self.proposed.extend(txns);
            self.snapshot(ctx)?;
        }
        ctx.observe(ZooKeeperEvent::HistoryAdopted { epoch, mode, from, to: self.storage.last_zxid });
        Ok(())
    }
}

/// Emits the events for a transaction's effects on sessions and ephemeral znodes.
fn report_sessions(ctx: &mut Context, txn: &Txn, changes: &[ZnodeChange]) {
    let session = txn.session;
    match txn.action {
        Action::OpenSession { timeout_ms } => {
            let timeout = Duration::from_millis(timeout_ms.max(0) as u64);
            ctx.observe(ZooKeeperEvent::SessionOpened { session, timeout });
        }
        Action::Execute { packet: Packet::CloseSession } => {
            let deleted = changes.iter().map(|change| change.path.clone()).collect();
            ctx.observe(ZooKeeperEvent::SessionClosed { session, deleted });
        }
        _ => {
            for ZnodeChange { path, before, after } in changes {
                if let (Some((_, stat)), None) | (None, Some((_, stat))) = (before, after)
                    && stat.ephemeral_owner != 0
                {
                    let owner = after.is_some().then_some(stat.ephemeral_owner);
                    ctx.observe(ZooKeeperEvent::EphemeralChanged { path: path.as_str().into(), owner });
                }
            }
        }
    }
}
