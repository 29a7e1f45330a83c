//! The events that ZooKeeper's servers and clients emit for checkers and traces.

use std::fmt;

use super::{SessionId, Zxid};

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

/// An event of a ZooKeeper server or client.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum ZooKeeperEvent {
    /// A server has a new role in this epoch. `leader` is a server id.
    RoleChanged { role: ServerRole, epoch: i64, leader: Option<u32>, last_zxid: Zxid },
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
            Self::Connected { session, server } => write!(f, "connects session {session:#x} to {server}"),
            Self::Disconnected { session } => write!(f, "loses the connection of session {session:#x}"),
            Self::ExpiryNoticed { session } => write!(f, "learns that session {session:#x} has expired"),
        }
    }
}
