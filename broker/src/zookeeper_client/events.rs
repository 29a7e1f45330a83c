//! The events that ZooKeeper's servers and clients emit for checkers and traces.

use std::fmt;

use super::{SessionId, Zxid};
use crate::time::{Duration, Instant};

/// The role of a server in the ensemble.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ServerRole {
    /// The server is electing or synchronizing with a leader, and refuses clients.
    Looking,
    /// The server has synchronized with the leader, and serves clients.
    Following,
    /// A quorum has synchronized with this server, which orders all writes and serves clients.
    Leading,
}

/// The way in which a follower gets the leader's history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SyncMode {
    /// It appends the transactions that it lacks.
    Diff,
    /// It first removes its transactions after this one.
    Trunc(Zxid),
    /// It first replaces everything by the leader's snapshot at this transaction.
    Snap(Zxid),
}

/// An event of a ZooKeeper server or client. A transaction's effects follow its `Applied`, also when a leader
/// replays its log. A `clock` is the leader's own, which a fault may have skewed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum ZooKeeperEvent {
    /// A server has a new role in this epoch. `leader` is a server id.
    RoleChanged { role: ServerRole, epoch: i64, leader: Option<u32>, last_zxid: Zxid },
    /// A starting server has found a history up to this transaction on its disk.
    Recovered { last_zxid: Zxid },
    /// A follower whose history ended at `from` has adopted that of the leader of `epoch`, up to `to`.
    HistoryAdopted { epoch: i64, mode: SyncMode, from: Zxid, to: Zxid },
    /// A server's history is durable up to this transaction.
    LogSynced { zxid: Zxid },
    /// A server has applied a committed transaction after `previous`. `digest` covers all up to this one.
    Applied { zxid: Zxid, previous: Zxid, digest: u32 },
    /// The leader has applied the start of a session.
    SessionOpened { session: SessionId, timeout: Duration },
    /// The leader has applied the end of a session, which has deleted these znodes.
    SessionClosed { session: SessionId, deleted: Box<[String]> },
    /// The leader has applied a request that creates an ephemeral znode for `owner`, or deletes one.
    EphemeralChanged { path: Box<str>, owner: Option<SessionId> },
    /// The leader has moved a session's expiry to a later tick.
    SessionRenewed { session: SessionId, clock: Instant },
    /// The leader proposes to end a session, after its timeout or because a fault forces it to.
    SessionExpired { session: SessionId, clock: Instant, is_forced: bool },
    /// A server at `zxid` has refused a client that has seen a later transaction.
    ClientRefused { session: SessionId, seen: Zxid, zxid: Zxid },
    /// A client is connected to the server with this host name.
    Connected { session: SessionId, server: String },
    /// A client has lost its connection. Its session may still be valid.
    Disconnected { session: SessionId },
    /// A server has told the client that its session has expired.
    ExpiryNoticed { session: SessionId },
}

impl fmt::Display for ZooKeeperEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RoleChanged { role: ServerRole::Leading, epoch, last_zxid, .. } => {
                write!(f, "leads the ensemble in epoch {epoch}, from zxid {last_zxid:#x}")
            }
            Self::RoleChanged { role: ServerRole::Following, epoch, leader: Some(leader), .. } => {
                write!(f, "follows zookeeper-{leader} in epoch {epoch}")
            }
            Self::RoleChanged { last_zxid, .. } => write!(f, "looks for a leader, at zxid {last_zxid:#x}"),
            Self::Recovered { last_zxid } => write!(f, "recovers its log up to zxid {last_zxid:#x}"),
            Self::HistoryAdopted { mode, from, to, .. } => {
                write!(f, "synchronizes with the leader from zxid {from:#x} to {to:#x}")?;
                match mode {
                    SyncMode::Diff => write!(f, " (DIFF)"),
                    SyncMode::Trunc(zxid) => write!(f, " (TRUNC to {zxid:#x})"),
                    SyncMode::Snap(zxid) => write!(f, " (SNAP at {zxid:#x})"),
                }
            }
            Self::LogSynced { zxid } => write!(f, "has synced its log up to zxid {zxid:#x}"),
            Self::Applied { zxid, .. } => write!(f, "applies zxid {zxid:#x}"),
            Self::SessionOpened { session, timeout } => {
                write!(f, "opens session {session:#x} with a timeout of {} ms", timeout.as_millis())
            }
            Self::SessionClosed { session, deleted } => {
                write!(f, "closes session {session:#x} and deletes [{}]", deleted.join(", "))
            }
            Self::EphemeralChanged { path, owner: Some(owner) } => {
                write!(f, "creates the ephemeral znode {path} for session {owner:#x}")
            }
            Self::EphemeralChanged { path, .. } => write!(f, "deletes the ephemeral znode {path}"),
            Self::SessionRenewed { session, .. } => write!(f, "renews session {session:#x}"),
            Self::SessionExpired { session, .. } => write!(f, "expires session {session:#x}"),
            Self::ClientRefused { session, seen, zxid } => {
                write!(f, "refuses session {session:#x}, which has seen zxid {seen:#x}, at zxid {zxid:#x}")
            }
            Self::Connected { session, server } => write!(f, "connects session {session:#x} to {server}"),
            Self::Disconnected { session } => write!(f, "loses the connection of session {session:#x}"),
            Self::ExpiryNoticed { session } => write!(f, "learns that session {session:#x} has expired"),
        }
    }
}
