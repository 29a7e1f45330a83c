//! Checks of ZAB, ZooKeeper's atomic broadcast. A transaction counts as committed once a server has applied
//! it. Source: Junqueira, Reed and Serafini, "Zab: High-performance broadcast for primary-backup systems".

use broker::collections::VecMap;
use broker::zookeeper_client::{ServerRole, SyncMode, ZooKeeperEvent, Zxid};
use plan::HostId;
use state::Model;
use thiserror::Error;

use super::Comparison::{self, Holds, Inconsistent, Lost, Skipped, Violated};
use super::Property;

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum BroadcastViolation {
    #[error("becomes the leader of epoch {epoch}, which {earlier} has led")]
    EpochLedTwice { epoch: i64, earlier: String },
    #[error("applies zxid {zxid:#x} after {last_applied:#x}, expected after {expected:#x}")]
    WrongPredecessor { zxid: Zxid, last_applied: Zxid, expected: Zxid },
    #[error("applies zxid {zxid:#x} although the history up to {newest:#x} was committed without it")]
    NotInHistory { zxid: Zxid, newest: Zxid },
    #[error("applies zxid {zxid:#x} with digest {digest:08x}, expected {expected:08x}")]
    WrongDigest { zxid: Zxid, digest: u32, expected: u32 },
    #[error("truncates its history to zxid {kept:#x}, but {zxid:#x} is committed")]
    CommittedTruncated { kept: Zxid, zxid: Zxid },
    #[error("commits zxid {zxid:#x} when {copies} of {servers} servers have synced it, too few")]
    CommitWithoutMajority { zxid: Zxid, copies: usize, servers: usize },
    #[error("leads with a history up to zxid {last_zxid:#x}, but {committed:#x} is committed")]
    LeaderIncomplete { last_zxid: Zxid, committed: Zxid },
    #[error("is at zxid {zxid:#x} under the latest leader, but a client has seen {seen:#x}")]
    BehindClient { zxid: Zxid, seen: Zxid },
}

/// An epoch is established once, by one leader. A standalone server has only epoch 0.
#[derive(Default)]
pub(crate) struct ElectionSafety {
    leaders: VecMap<i64, HostId>,
}

impl Property for ElectionSafety {
    fn compare(&mut self, host: HostId, event: &ZooKeeperEvent, model: &Model) -> Option<Comparison> {
        let ZooKeeperEvent::RoleChanged { role: ServerRole::Leading, epoch, .. } = *event else {
            return None;
        };
        Some(match self.leaders.insert(epoch, host) {
            Some(earlier) if epoch > 0 || earlier != host => {
                Inconsistent(BroadcastViolation::EpochLedTwice { epoch, earlier: model.name(earlier) }.into())
            }
            _ => Holds,
        })
    }
}

/// All servers apply the same transactions in the same order, with the same effects and without a gap, and no
/// follower drops a committed transaction when it synchronizes.
#[derive(Default)]
pub(crate) struct HistoriesAgree {
    /// The digest at each committed transaction.
    committed: VecMap<Zxid, u32>,
    /// The last transaction that each server has applied since it last loaded a snapshot.
    applied: VecMap<HostId, Zxid>,
    elections: ElectionSafety,
    /// The first zxid of an epoch that has had two leaders, which `zookeeper-election-safety` reports.
    ambiguous_from: Option<Zxid>,
}

impl HistoriesAgree {
    fn on_applied(&mut self, host: HostId, zxid: Zxid, previous: Zxid, digest: u32) -> Comparison {
        let newest = self.committed.last_key_value().map_or(0, |(zxid, _)| *zxid);
        let expected = self.committed.range(..zxid).next_back().map_or(0, |(zxid, _)| *zxid);
        if zxid > newest {
            self.committed.insert(zxid, digest);
        }
        let last_applied = self.applied.insert(host, zxid).unwrap_or(previous);
        let problem = if last_applied != expected {
            BroadcastViolation::WrongPredecessor { zxid, last_applied, expected }
        } else {
            match self.committed.get(&zxid) {
                None => BroadcastViolation::NotInHistory { zxid, newest },
                Some(first) if *first != digest => {
                    BroadcastViolation::WrongDigest { zxid, digest, expected: *first }
                }
                Some(_) => return Holds,
            }
        };
        if self.ambiguous_from.is_some_and(|from| from <= zxid) {
            return Skipped("an epoch had two leaders");
        }
        Inconsistent(problem.into())
    }

    /// Compares the synchronization of a follower that keeps its history up to `kept` and had it up to
    /// `from`.
    fn on_truncated(&self, epoch: i64, kept: Zxid, from: Zxid) -> Option<Comparison> {
        // A newer leader can commit a transaction that a stale one, which never had a quorum, still removes.
        if self.elections.leaders.last_key_value().is_some_and(|(newest, _)| *newest > epoch) {
            return None;
        }
        Some(match self.committed.range(..=from).next_back() {
            Some((zxid, _)) if *zxid > kept => {
                Inconsistent(BroadcastViolation::CommittedTruncated { kept, zxid: *zxid }.into())
            }
            _ => Holds,
        })
    }
}

impl Property for HistoriesAgree {
    fn compare(&mut self, host: HostId, event: &ZooKeeperEvent, model: &Model) -> Option<Comparison> {
        match *event {
            ZooKeeperEvent::Applied { zxid, previous, digest } => {
                return Some(self.on_applied(host, zxid, previous, digest));
            }
            ZooKeeperEvent::HistoryAdopted { epoch, mode: SyncMode::Trunc(kept), from, .. } => {
                return self.on_truncated(epoch, kept, from);
            }
            ZooKeeperEvent::HistoryAdopted { epoch, mode: SyncMode::Snap(zxid), from, to } => {
                self.applied.insert(host, zxid);
                return self.on_truncated(epoch, to, from);
            }
            ZooKeeperEvent::Recovered { .. } => _ = self.applied.remove(&host),
            ZooKeeperEvent::RoleChanged { epoch, .. } => {
                if let Some(Inconsistent(_)) = self.elections.compare(host, event, model) {
                    self.ambiguous_from.get_or_insert(epoch << 32);
                }
            }
            _ => {}
        }
        None
    }
}

/// A transaction is committed only after a majority of the servers has synced it.
#[derive(Default)]
pub(crate) struct CommitOnQuorum {
    committed: Zxid,
    /// The highest zxid that each server has ever synced. Its acknowledgement may arrive after it has
    /// stopped.
    synced: VecMap<HostId, Zxid>,
}

impl Property for CommitOnQuorum {
    fn compare(&mut self, host: HostId, event: &ZooKeeperEvent, model: &Model) -> Option<Comparison> {
        match *event {
            ZooKeeperEvent::LogSynced { zxid } => {
                let synced = self.synced.entry(host).or_default();
                *synced = zxid.max(*synced);
                None
            }
            ZooKeeperEvent::Applied { zxid, .. } if zxid > self.committed => {
                self.committed = zxid;
                let copies = self.synced.values().filter(|synced| **synced >= zxid).count();
                let servers = model.cluster().ensemble().servers().len();
                Some(if copies * 2 > servers {
                    Holds
                } else {
                    Violated(BroadcastViolation::CommitWithoutMajority { zxid, copies, servers }.into())
                })
            }
            _ => None,
        }
    }
}

/// No leader of the newest epoch lacks a committed transaction. Only the loss of a disk can violate this,
/// because one such server can complete a quorum for a candidate that is behind.
#[derive(Default)]
pub(crate) struct CommitDurable {
    is_reported: bool,
}

impl Property for CommitDurable {
    fn compare(&mut self, _host: HostId, event: &ZooKeeperEvent, model: &Model) -> Option<Comparison> {
        let ensemble = model.cluster().ensemble();
        let problem = match *event {
            ZooKeeperEvent::RoleChanged { role: ServerRole::Leading, last_zxid, .. } => {
                let committed = ensemble.committed();
                BroadcastViolation::LeaderIncomplete { last_zxid, committed }
            }
            ZooKeeperEvent::ClientRefused { seen, zxid, .. } => {
                BroadcastViolation::BehindClient { zxid, seen }
            }
            _ => return None,
        };
        if !ensemble.has_lost_commits() {
            return Some(Holds);
        }
        if std::mem::replace(&mut self.is_reported, true) {
            return None;
        }
        Some(Lost(problem.into()))
    }
}
