//! Share sessions: one for each member of a group on each broker (`ShareSessionCache`).

use std::sync::Arc;

use crate::collections::{VecMap, VecSet};
use crate::io::ConnectionId;
use crate::replica::PartitionKey;
use crate::wire::ErrorCode;

/// The session epoch that opens a session.
pub(super) const INITIAL_EPOCH: i32 = 0;
/// The session epoch that closes a session.
pub(super) const FINAL_EPOCH: i32 = -1;

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Member {
    pub group: Arc<str>,
    pub id: Arc<str>,
}

#[derive(Debug)]
pub(super) struct Session {
    /// The connection that opened it. Closing that one closes the session.
    connection: ConnectionId,
    /// The epoch of the next request.
    pub epoch: i32,
    /// The partitions that a ShareFetch request reads.
    pub partitions: VecSet<PartitionKey>,
    /// Those that later responses leave out while they have no records: the ones of the first request, and any that have
    /// been in a response, unless with an error.
    pub reported: VecSet<PartitionKey>,
}

/// The share sessions of a broker.
#[derive(Debug)]
pub(super) struct Sessions {
    max_sessions: usize,
    sessions: VecMap<Member, Session>,
    /// The member of each connection that has opened a session, even if that has ended.
    connections: VecMap<ConnectionId, Member>,
}

impl Sessions {
    pub fn new(max_sessions: usize) -> Sessions {
        Sessions { max_sessions, sessions: VecMap::new(), connections: VecMap::new() }
    }

    /// Opens or continues the session of a request. A new session replaces an open one, whose locks stay.
    ///
    /// # Errors
    ///
    /// SHARE_SESSION_LIMIT_REACHED, SHARE_SESSION_NOT_FOUND or INVALID_SHARE_SESSION_EPOCH.
    pub fn enter(
        &mut self,
        member: &Member,
        epoch: i32,
        connection: ConnectionId,
    ) -> Result<&mut Session, ErrorCode> {
        if epoch == INITIAL_EPOCH {
            self.sessions.remove(member);
            if self.sessions.len() >= self.max_sessions {
                return Err(ErrorCode::ShareSessionLimitReached);
            }
            self.sessions.insert(
                member.clone(),
                Session { connection, epoch, partitions: VecSet::new(), reported: VecSet::new() },
            );
            self.connections.insert(connection, member.clone());
        }
        let session = self.sessions.get_mut(member).ok_or(ErrorCode::ShareSessionNotFound)?;
        if epoch != FINAL_EPOCH {
            if epoch != session.epoch {
                return Err(ErrorCode::InvalidShareSessionEpoch);
            }
            session.epoch = epoch.checked_add(1).unwrap_or(1);
        }
        Ok(session)
    }

    /// Returns a member's session, if it is open.
    pub fn get_mut(&mut self, member: &Member) -> Option<&mut Session> {
        self.sessions.get_mut(member)
    }

    /// Closes a member's session, and returns its partitions.
    pub fn close(&mut self, member: &Member) -> VecSet<PartitionKey> {
        self.sessions.remove(member).map(|session| session.partitions).unwrap_or_default()
    }

    /// Forgets a connection, and closes the session that it opened. Returns its member and the partitions of that session.
    pub fn disconnect(&mut self, connection: ConnectionId) -> Option<(Member, VecSet<PartitionKey>)> {
        let member = self.connections.remove(&connection)?;
        let is_own = self.sessions.get(&member).is_some_and(|session| session.connection == connection);
        let partitions = if is_own { self.close(&member) } else { VecSet::new() };
        Some((member, partitions))
    }

    /// Returns whether any member of a group has a session.
    pub fn has_group(&self, group: &str) -> bool {
        self.sessions.keys().any(|member| *member.group == *group)
    }
}
