//! The state of one member of a classic group.

use std::sync::Arc;

use bytes::Bytes;

use crate::group::record::StoredMember;
use crate::rpc::ReplyTo;
use crate::time::Duration;

/// A member of a classic group.
#[derive(Debug, Clone)]
pub struct Member {
    /// `group.instance.id` of a static member.
    pub instance_id: Option<Arc<str>>,
    /// The member's `client.id`.
    pub client_id: Arc<str>,
    /// The longest time that the member may go without a heartbeat.
    pub session_timeout: Duration,
    /// The longest time that the member may take to rejoin in a rebalance.
    pub rebalance_timeout: Duration,
    /// The supported protocols (assignors) in order of preference, each with the member's metadata for it.
    pub protocols: Vec<(Arc<str>, Bytes)>,
    /// The member's assignment in the last generation whose assignment is committed.
    pub assignment: Bytes,
    /// The member's assignment in this generation, which is sent to it once committed.
    pub pending_assignment: Bytes,
    /// The member's pending JoinGroup request, which waits for the other members.
    pub awaiting_join: Option<ReplyTo>,
    /// The member's pending SyncGroup request, which waits for the assignment.
    pub awaiting_sync: Option<ReplyTo>,
    /// Whether the member has received its JoinGroup response but has not yet sent SyncGroup.
    pub must_sync: bool,
    /// Whether the member has not been part of a generation yet.
    pub is_new: bool,
}

impl Member {
    /// Creates a member that supports these protocols, with all other fields empty.
    pub fn new(protocols: Vec<(Arc<str>, Bytes)>) -> Self {
        Member {
            instance_id: None,
            client_id: Arc::default(),
            session_timeout: Duration::ZERO,
            rebalance_timeout: Duration::ZERO,
            protocols,
            assignment: Bytes::new(),
            pending_assignment: Bytes::new(),
            awaiting_join: None,
            awaiting_sync: None,
            must_sync: false,
            is_new: false,
        }
    }

    /// Returns whether the member has a pending JoinGroup or SyncGroup, in which case no heartbeats are
    /// expected from it.
    pub fn is_waiting(&self) -> bool {
        self.awaiting_join.is_some() || self.awaiting_sync.is_some()
    }

    /// Returns the member's metadata for a protocol, or empty bytes if it does not support that protocol.
    pub fn metadata(&self, protocol: &str) -> Bytes {
        let supported = self.protocols.iter().find(|(name, _)| **name == *protocol);
        supported.map(|(_, metadata)| metadata.clone()).unwrap_or_default()
    }

    /// Returns the member's persisted form, with its metadata for `protocol` and the assignment `assignment`.
    pub fn to_stored(&self, id: &Arc<str>, protocol: &str, assignment: Bytes) -> StoredMember {
        StoredMember {
            member_id: id.clone(),
            instance_id: self.instance_id.clone(),
            client_id: self.client_id.clone(),
            rebalance_timeout_ms: millis(self.rebalance_timeout),
            session_timeout_ms: millis(self.session_timeout),
            subscription: self.metadata(protocol),
            assignment,
        }
    }

    /// Restores a member from the state that an earlier coordinator persisted.
    pub fn from_stored(stored: &StoredMember, protocol: &Arc<str>) -> Self {
        Member {
            instance_id: stored.instance_id.clone(),
            client_id: stored.client_id.clone(),
            session_timeout: from_millis(stored.session_timeout_ms),
            rebalance_timeout: from_millis(stored.rebalance_timeout_ms),
            assignment: stored.assignment.clone(),
            ..Member::new(vec![(protocol.clone(), stored.subscription.clone())])
        }
    }
}

/// Converts milliseconds from a request to a duration. Negative values become zero.
pub fn from_millis(ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

/// Converts a duration to milliseconds, saturating at `i32::MAX`.
pub fn millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}
