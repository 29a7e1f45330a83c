//! One member of a consumer group: what it wants to read, and what it has.

use std::sync::Arc;

use bytes::Bytes;

use crate::collections::{VecMap, VecSet};
use crate::records::record;
use crate::replica::PartitionKey;

/// Partitions, by topic id and number.
pub type Assignment = VecSet<PartitionKey>;

record! {
    /// What a member says about itself (`ConsumerGroupMemberMetadataValue`).
    #[derive(Default)]
    pub struct Subscription {
        /// `group.instance.id` of a static member (KIP-345).
        instance_id: Option<Arc<str>>,
        /// `client.rack`.
        rack_id: Option<Arc<str>>,
        /// `client.id`.
        client_id: Arc<str>,
        // Not told apart from the client here.
        [client_host: Arc<str> = |member| member.client_id.clone()],
        /// The topics that it names.
        topics: VecSet<Arc<str>>,
        /// It also wants every topic whose whole name matches this; none if empty.
        regex: Arc<str>,
        /// `max.poll.interval.ms`: how long it may take to give partitions up.
        rebalance_timeout_ms: i32,
        /// `group.remote.assignor`: who should assign, if it cares.
        assignor: Option<Arc<str>>,
    } tagged {
        /// It speaks the classic protocol.
        0 => classic: Option<ClassicMetadata>,
    }
}

record! {
    /// What a member says besides that speaks the classic protocol (`ClassicMemberMetadata`).
    pub struct ClassicMetadata {
        /// `session.timeout.ms`.
        session_timeout_ms: i32,
        /// The assignors that it knows, the preferred one first, each with what it told it.
        protocols: Vec<(Arc<str>, Bytes)>,
    }
}

/// How far a member is on the way to its target assignment (CG-7).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum MemberState {
    /// It has what it was to have in its epoch.
    #[default]
    Stable,
    /// It must give partitions up before it can go on.
    Unrevoked,
    /// It is in the target's epoch and waits for partitions that others have not given up yet.
    Unreleased,
}

impl MemberState {
    /// Kafka's number.
    pub fn code(self) -> i8 {
        match self {
            MemberState::Stable => 0,
            MemberState::Unrevoked => 1,
            MemberState::Unreleased => 2,
        }
    }

    /// The other way round.
    pub fn of_code(code: i8) -> Option<Self> {
        [MemberState::Stable, MemberState::Unrevoked, MemberState::Unreleased]
            .into_iter()
            .find(|state| state.code() == code)
    }
}

/// What a member has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CurrentAssignment {
    /// The group epoch whose target it follows; 0 before the first one, -2 while a static member is away (CG-6).
    pub epoch: i32,
    /// The one before: a member that missed the last answer still comes with it.
    pub previous_epoch: i32,
    /// How far it is.
    pub state: MemberState,
    /// It may read these.
    pub assigned: Assignment,
    /// It was told to give these up and has not said that it did.
    pub revoking: Assignment,
    /// The epoch in which it was given each partition of the two (KIP-1251).
    pub assignment_epochs: VecMap<PartitionKey, i32>,
}

impl CurrentAssignment {
    /// Everything that nobody else may have.
    pub fn held(&self) -> impl Iterator<Item = &PartitionKey> {
        self.assigned.iter().chain(&self.revoking)
    }

    /// With its assignment epochs: what is not among those of `before` it has from `epoch` on.
    pub fn dated(self, before: &VecMap<PartitionKey, i32>, epoch: i32) -> Self {
        let assignment_epochs = self.held().map(|one| (*one, *before.get(one).unwrap_or(&epoch))).collect();
        CurrentAssignment { assignment_epochs, ..self }
    }
}

/// One member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConsumerMember {
    /// What it wants.
    pub subscription: Subscription,
    /// What it has.
    pub current: CurrentAssignment,
}

impl ConsumerMember {
    /// Does it speak the classic protocol?
    pub fn is_classic(&self) -> bool {
        self.subscription.classic.is_some()
    }
}
