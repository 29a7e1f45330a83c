//! An application that shares out partitions itself, and tells its members more than partitions
//! (`ConsumerPartitionAssignor` with user data). It is cooperative, and may take its time to decide.

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::TopicPartition;
use broker::time::Instant;
use broker::wire::messages::{ConsumerProtocolAssignment, ConsumerProtocolSubscription, JoinGroupResponse};
use broker::wire::{decode_versioned, encode_versioned};
use bytes::Bytes;

use super::membership::{Membership, Stage};
use super::subscription::{ASSIGNMENT_VERSION, SUBSCRIPTION_VERSION, assignment, subscriber, text};
use super::{Assignor, GroupConsumer, GroupMetadata};
use crate::host::Outputs;

/// What goes between a member and the leader, either way.
#[derive(Debug, Clone)]
pub struct Letter {
    /// `member.id`.
    pub member: Arc<str>,
    /// What it has, or is given.
    pub partitions: VecSet<TopicPartition>,
    pub user_data: Bytes,
}

/// What a leader has to decide on.
#[derive(Debug)]
pub struct Round {
    pub members: Vec<Letter>,
    /// Of the topics that are read.
    pub partition_counts: VecMap<Arc<str>, i32>,
    attempt: u64,
}

#[derive(Debug, Default)]
pub(super) struct Custom {
    pub name: &'static str,
    user_data: Bytes,
    round: Option<Round>,
    /// The last assignment as it came.
    pub given: Bytes,
}

impl Custom {
    /// A subscription with the application's user data.
    pub fn enclose(&self, subscription: Bytes) -> Bytes {
        let told: ConsumerProtocolSubscription = decode_versioned(subscription).unwrap_or_default();
        encode_versioned(SUBSCRIPTION_VERSION, &told.with_user_data(Some(self.user_data.clone())))
            .unwrap_or_default()
    }
}

impl Membership {
    /// The leader waits for its application, and says meanwhile that it lives.
    pub(super) fn ask_application(&mut self, response: &JoinGroupResponse) {
        let members = response.members.iter().map(|member| {
            let told: ConsumerProtocolSubscription =
                decode_versioned(member.metadata.clone()).unwrap_or_default();
            let known = subscriber(Assignor::CooperativeSticky, member);
            Letter {
                member: known.id,
                partitions: known.claim.partitions,
                user_data: told.user_data.unwrap_or_default(),
            }
        });
        let partition_counts = self.decided_on.clone().unwrap_or_default();
        if let Some(custom) = &mut self.custom {
            custom.round =
                Some(Round { members: members.collect(), partition_counts, attempt: self.attempt });
        }
        self.stage = Stage::Syncing;
    }
}

impl GroupConsumer {
    /// Its application assigns, under this name of a protocol. Its config must name `cooperative-sticky` alone.
    pub fn assigned_by_application(mut self, name: &'static str) -> Self {
        self.membership.custom = Some(Custom { name, ..Custom::default() });
        self
    }

    /// What it tells the leader, should the next poll join.
    pub fn offer(&mut self, user_data: impl FnOnce() -> Bytes) {
        let may_join = self.membership.wants_to_join(&self.coordinator) || self.membership.is_given;
        if let Some(custom) = self.membership.custom.as_mut().filter(|_| may_join) {
            custom.user_data = user_data();
        }
    }

    /// It leads, and the group waits for [`GroupConsumer::decide`]. Says so once.
    pub fn take_round(&mut self) -> Option<Round> {
        self.membership.custom.as_mut()?.round.take()
    }

    /// Gives out the shares, unless the round is over.
    pub fn decide(&mut self, round: &Round, shares: Vec<Letter>, now: Instant, out: &mut Outputs) {
        if round.attempt != self.membership.attempt || self.membership.stage != Stage::Syncing {
            return;
        }
        if !self.coordinator.ready(now, out) {
            return self.membership.lost_coordinator();
        }
        let shares = shares.into_iter().map(|share| {
            let told: ConsumerProtocolAssignment =
                decode_versioned(assignment(&share.partitions)).unwrap_or_default();
            (
                share.member,
                encode_versioned(ASSIGNMENT_VERSION, &told.with_user_data(Some(share.user_data)))
                    .unwrap_or_default(),
            )
        });
        let protocol = self.membership.custom.as_ref().map(|custom| text(custom.name));
        self.membership.sync(shares.collect(), protocol, &mut self.coordinator, now, out);
    }

    /// The share that the next poll takes over. Until then it can commit what it has (`onPartitionsRevoked`).
    pub fn next_share(&self) -> Option<Letter> {
        let Membership { custom: Some(custom), is_given: true, member_id, last, .. } = &self.membership
        else {
            return None;
        };
        let told: ConsumerProtocolAssignment = decode_versioned(custom.given.clone()).unwrap_or_default();
        Some(Letter {
            member: member_id.clone(),
            partitions: last.partitions.clone(),
            user_data: told.user_data.unwrap_or_default(),
        })
    }

    /// Who it is in the newest generation; `None` while it joins.
    pub fn standing(&self) -> Option<GroupMetadata> {
        let Membership { stage, generation, member_id, member, .. } = &self.membership;
        (*stage == Stage::Stable).then(|| GroupMetadata {
            group: member.group.clone(),
            generation: *generation,
            member_id: member_id.clone(),
            instance_id: member.instance_id.clone(),
        })
    }

    /// Will the next poll find that others may have its partitions (`onPartitionsLost`)?
    pub fn is_lost(&self) -> bool {
        self.membership.is_lost
    }

    /// `enforceRebalance`.
    pub fn enforce_rebalance(&mut self) {
        self.membership.must_join = true;
    }

    /// Leaves without a commit; the next poll joins as a new member (`unsubscribe`, `subscribe`).
    pub fn resubscribe(&mut self, now: Instant, out: &mut Outputs) {
        self.membership.give_place(&mut self.coordinator, now, out);
    }

    /// Does it know all its topics?
    pub fn knows_topics(&self) -> bool {
        self.coordinator.knows_topics()
    }

    /// Has it delivered all that it knows a partition to have (`currentLag`, KIP-695)?
    pub fn is_at_end(&self, one: &TopicPartition) -> bool {
        self.readers.get(&one.topic).is_some_and(|reader| reader.is_at_end(one.partition))
    }
}
