//! The state of one member of a consumer group: its subscription and its current assignment.

use std::sync::Arc;

use bytes::Bytes;

use crate::collections::{VecMap, VecSet};
use crate::records::record;
use crate::replica::PartitionKey;

/// A set of partitions, identified by topic id and partition index.
pub type Assignment = VecSet<PartitionKey>;

record! {
    /// A member's metadata and subscription (`ConsumerGroupMemberMetadataValue`).
    #[derive(Default)]
    pub struct Subscription {
        /// `group.instance.id` of a static member (KIP-345).
        instance_id: Option<Arc<str>>,
        /// The member's `client.rack`.
        rack_id: Option<Arc<str>>,
        /// The member's `client.id`.
        client_id: Arc<str>,
        // Client hosts are not modelled, so the client id is stored instead.
        [client_host: Arc<str> = |member| member.client_id.clone()],
        /// The topics that the member subscribes to by name.
        topics: VecSet<Arc<str>>,
        /// The subscribed regular expression, which must match a whole topic name. Empty if there is none.
        regex: Arc<str>,
        /// The time that the member may take to revoke partitions (`max.poll.interval.ms`).
        rebalance_timeout_ms: i32,
        /// The server-side assignor that the member prefers, if any (`group.remote.assignor`).
        assignor: Option<Arc<str>>,
    } tagged {
        /// The extra metadata of a member that uses the classic protocol. `None` for other members.
        0 => classic: Option<ClassicMetadata>,
    }
}

record! {
    /// The extra metadata of a consumer group member that uses the classic protocol
    /// (`ClassicMemberMetadata`).
    pub struct ClassicMetadata {
        /// The member's `session.timeout.ms`.
        session_timeout_ms: i32,
        /// The supported protocols (assignors) in order of preference, each with the member's metadata for
        /// it.
        protocols: Vec<(Arc<str>, Bytes)>,
    }
}

/// A member's progress in reconciling with its target assignment (CG-7).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum MemberState {
    /// The member has the target assignment of its epoch.
    #[default]
    Stable,
    /// The member must revoke partitions before it can advance to the next epoch.
    Unrevoked,
    /// The member is in the target's epoch and waits for partitions that other members have not yet revoked.
    Unreleased,
}

impl MemberState {
    /// Returns Kafka's numeric code for the state.
    pub fn code(self) -> i8 {
        match self {
            MemberState::Stable => 0,
            MemberState::Unrevoked => 1,
            MemberState::Unreleased => 2,
        }
    }

    /// Returns the state with this numeric code, if there is one.
    pub fn from_code(code: i8) -> Option<Self> {
        [MemberState::Stable, MemberState::Unrevoked, MemberState::Unreleased]
            .into_iter()
            .find(|state| state.code() == code)
    }
}

/// A member's current assignment and reconciliation state.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CurrentAssignment {
    /// The member epoch: the group epoch whose target the member follows. It is 0 before the first target,
    /// and -2 while a static member has left temporarily (CG-6).
    pub epoch: i32,
    /// The previous member epoch, which a member that missed the last response still sends.
    pub previous_epoch: i32,
    /// The member's progress towards its target assignment.
    pub state: MemberState,
    /// The partitions that the member may consume.
    pub assigned: Assignment,
    /// The partitions that the member was told to revoke and has not yet acknowledged.
    pub revoking: Assignment,
    /// The epoch in which each assigned or revoking partition was given to the member (KIP-1251).
    pub assignment_epochs: VecMap<PartitionKey, i32>,
}

impl CurrentAssignment {
    /// Returns the assigned and revoking partitions, which no other member may be given.
    pub fn held(&self) -> impl Iterator<Item = &PartitionKey> {
        self.assigned.iter().chain(&self.revoking)
    }

    /// Fills in the assignment epochs: each partition keeps its epoch from `before`, or gets `epoch` if it is
    /// new.
    pub fn with_assignment_epochs(self, before: &VecMap<PartitionKey, i32>, epoch: i32) -> Self {
        let assignment_epochs =
            self.held().map(|partition| (*partition, *before.get(partition).unwrap_or(&epoch))).collect();
        CurrentAssignment { assignment_epochs, ..self }
    }
}

/// A member of a consumer group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConsumerMember {
    /// The member's metadata and subscription.
    pub subscription: Subscription,
    /// The member's current assignment.
    pub current: CurrentAssignment,
}

impl ConsumerMember {
    /// Returns whether the member uses the classic protocol.
    pub fn is_classic(&self) -> bool {
        self.subscription.classic.is_some()
    }
}
