//! The state of the ZooKeeper ensemble derived from the trace: the role of each server, and the session of
//! each broker.

use broker::collections::{VecMap, VecSet};
use broker::ids::Offset;
use broker::zookeeper_client::{ServerRole, SessionId, ZooKeeperEvent, Zxid};
use plan::HostId;

/// Returns the offset of the first committed metadata record of a ZooKeeper transaction. Offsets are unique
/// for up to 65,536 records in each transaction, and 2^28 transactions in each epoch.
pub fn first_offset_of(zxid: Zxid) -> Offset {
    (zxid >> 32) << 44 | (zxid & 0xfff_ffff) << 16
}

/// The state of the ZooKeeper ensemble. It has no servers in a cluster with KRaft.
#[derive(Debug, Clone, Default)]
pub struct Ensemble {
    servers: Vec<HostId>,
    /// The role and epoch of each server that serves clients, or did when it was paused.
    roles: VecMap<HostId, (ServerRole, i64)>,
    /// The last session of each broker's process.
    sessions: VecMap<HostId, SessionId>,
    /// The last transaction that any server has applied.
    committed: Zxid,
    /// The newest epoch that has had a leader since a disk was last replaced.
    newest_epoch: i64,
    /// The highest epoch that has ever had a leader, and whether it has had two.
    highest_epoch: (i64, bool),
    /// The servers that have not synchronized with the only leader of the highest epoch since their disks
    /// were replaced. Such a server has forgotten the epochs that it accepted, and can form a quorum in an
    /// older one.
    emptied: VecSet<HostId>,
    has_lost_commits: bool,
}

impl Ensemble {
    pub(super) fn new(servers: Vec<HostId>) -> Ensemble {
        Ensemble { servers, ..Ensemble::default() }
    }

    pub(super) fn observe(&mut self, host: HostId, event: &ZooKeeperEvent) {
        match event {
            ZooKeeperEvent::RoleChanged { role: ServerRole::Looking, .. } => _ = self.roles.remove(&host),
            ZooKeeperEvent::RoleChanged { role, epoch, last_zxid, .. } => {
                self.roles.insert(host, (*role, *epoch));
                // A server that learns of its election after a newer epoch has begun is a stale leader.
                if *role == ServerRole::Leading && *epoch >= self.newest_epoch {
                    self.newest_epoch = *epoch;
                    self.has_lost_commits |= *last_zxid < self.committed;
                }
                if *role == ServerRole::Leading && *epoch >= self.highest_epoch.0 {
                    self.highest_epoch = (*epoch, *epoch == self.highest_epoch.0 && *epoch > 0);
                }
                if !self.has_lost_commits && self.highest_epoch == (*epoch, false) {
                    self.emptied.remove(&host);
                }
            }
            ZooKeeperEvent::Applied { zxid, .. } => self.committed = self.committed.max(*zxid),
            // The start of an epoch is a zxid that clients see, so even the loss of an empty epoch matters.
            ZooKeeperEvent::ClientRefused { seen, .. } => {
                self.has_lost_commits |= self.newest_epoch > 0 && seen >> 32 > self.newest_epoch;
            }
            ZooKeeperEvent::Connected { session, .. } => _ = self.sessions.insert(host, *session),
            ZooKeeperEvent::ExpiryNoticed { .. } => _ = self.sessions.remove(&host),
            _ => {}
        }
    }

    pub(super) fn on_host_down(&mut self, host: HostId) {
        self.roles.remove(&host);
        self.sessions.remove(&host);
    }

    pub(super) fn on_disk_replaced(&mut self, host: HostId) {
        if self.servers.contains(&host) {
            self.emptied.insert(host);
            self.newest_epoch = 0;
        }
    }

    /// Returns the last transaction that any server has applied.
    pub fn committed(&self) -> Zxid {
        self.committed
    }

    /// Returns whether a server has become the leader without a transaction that was committed, or in an
    /// older epoch than a client has seen.
    pub fn has_lost_commits(&self) -> bool {
        self.has_lost_commits
    }

    /// Returns whether a server has not synchronized with the latest leader since its disk was replaced or
    /// restored.
    pub fn is_emptied(&self, host: HostId) -> bool {
        self.emptied.contains(&host)
    }

    /// Returns the servers, in order of id.
    pub fn servers(&self) -> &[HostId] {
        &self.servers
    }

    /// Returns whether a host is a server that neither leads nor follows.
    pub fn is_looking(&self, host: HostId) -> bool {
        self.servers.contains(&host) && !self.roles.contains_key(&host)
    }

    /// Returns the leader of the newest epoch in which any server serves, unless it is down or has resigned.
    pub fn leader(&self) -> Option<HostId> {
        let newest = self.roles.values().map(|(_, epoch)| *epoch).max()?;
        self.roles.iter().find(|(_, state)| **state == (ServerRole::Leading, newest)).map(|(host, _)| *host)
    }

    /// Returns whether the leader and a majority of the servers in its epoch satisfy `works`.
    pub fn has_quorum(&self, works: impl Fn(HostId) -> bool) -> bool {
        let Some(leader) = self.leader().filter(|leader| works(*leader)) else { return false };
        let epoch = self.roles.get(&leader).map(|(_, epoch)| *epoch);
        let members = self
            .roles
            .iter()
            .filter(|(host, (_, member_epoch))| Some(*member_epoch) == epoch && works(**host));
        members.count() * 2 > self.servers.len()
    }

    /// Returns the session that a broker's process last had, unless it knows that it has expired.
    pub fn session_of(&self, broker: HostId) -> Option<SessionId> {
        self.sessions.get(&broker).copied()
    }
}
