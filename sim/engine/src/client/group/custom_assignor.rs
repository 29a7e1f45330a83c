//! Support for an application that computes assignments itself and exchanges user data with its members
//! (`ConsumerPartitionAssignor` with user data). It is cooperative, and the assignment may take time to
//! compute.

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

/// A member's subscription or assignment, as exchanged with the group leader.
#[derive(Debug, Clone)]
pub struct MemberPayload {
    /// `member.id`.
    pub member: Arc<str>,
    /// The partitions that the member owns or is assigned.
    pub partitions: VecSet<TopicPartition>,
    pub user_data: Bytes,
}

/// The input from which the group leader computes an assignment.
#[derive(Debug)]
pub struct AssignmentRound {
    pub members: Vec<MemberPayload>,
    /// The partition counts of the subscribed topics.
    pub partition_counts: VecMap<Arc<str>, i32>,
    attempt: u64,
}

#[derive(Debug, Default)]
pub(super) struct CustomAssignor {
    pub name: &'static str,
    user_data: Bytes,
    round: Option<AssignmentRound>,
    /// The last assignment received, still encoded.
    pub encoded_assignment: Bytes,
}

impl CustomAssignor {
    /// Adds the application's user data to an encoded subscription.
    pub fn add_user_data(&self, subscription: Bytes) -> Bytes {
        let decoded: ConsumerProtocolSubscription = decode_versioned(subscription).unwrap_or_default();
        encode_versioned(SUBSCRIPTION_VERSION, &decoded.with_user_data(Some(self.user_data.clone())))
            .unwrap_or_default()
    }
}

impl Membership {
    /// Hands the subscriptions to the application. The leader keeps sending heartbeats while it waits for the
    /// assignment.
    pub(super) fn start_custom_assignment(&mut self, response: &JoinGroupResponse) {
        let members = response.members.iter().map(|member| {
            let decoded: ConsumerProtocolSubscription =
                decode_versioned(member.metadata.clone()).unwrap_or_default();
            let subscription = subscriber(Assignor::CooperativeSticky, member);
            MemberPayload {
                member: subscription.id,
                partitions: subscription.claim.partitions,
                user_data: decoded.user_data.unwrap_or_default(),
            }
        });
        let partition_counts = self.assigned_partition_counts.clone().unwrap_or_default();
        if let Some(custom) = &mut self.custom {
            custom.round =
                Some(AssignmentRound { members: members.collect(), partition_counts, attempt: self.attempt });
        }
        self.stage = Stage::Syncing;
    }
}

impl GroupConsumer {
    /// Lets the application compute assignments, under this protocol name. The config must list only
    /// `cooperative-sticky`.
    pub fn assigned_by_application(mut self, name: &'static str) -> Self {
        self.membership.custom = Some(CustomAssignor { name, ..CustomAssignor::default() });
        self
    }

    /// Sets the subscription user data, in case the next poll joins the group.
    pub fn set_user_data(&mut self, user_data: impl FnOnce() -> Bytes) {
        let may_join = self.membership.needs_rejoin(&self.coordinator) || self.membership.has_new_assignment;
        if may_join && let Some(custom) = self.membership.custom.as_mut() {
            custom.user_data = user_data();
        }
    }

    /// Takes the pending assignment round, if this member is the leader and the group is waiting for
    /// [`GroupConsumer::complete_round`].
    pub fn take_round(&mut self) -> Option<AssignmentRound> {
        self.membership.custom.as_mut()?.round.take()
    }

    /// Sends the assignments in SyncGroup, unless the round is obsolete.
    pub fn complete_round(
        &mut self,
        round: &AssignmentRound,
        assignments: Vec<MemberPayload>,
        now: Instant,
        out: &mut Outputs,
    ) {
        if round.attempt != self.membership.attempt || self.membership.stage != Stage::Syncing {
            return;
        }
        if !self.coordinator.ready(now, out) {
            return self.membership.on_coordinator_lost();
        }
        let assignments = assignments.into_iter().map(|payload| {
            let decoded: ConsumerProtocolAssignment =
                decode_versioned(assignment(&payload.partitions)).unwrap_or_default();
            (
                payload.member,
                encode_versioned(ASSIGNMENT_VERSION, &decoded.with_user_data(Some(payload.user_data)))
                    .unwrap_or_default(),
            )
        });
        let protocol = self.membership.custom.as_ref().map(|custom| text(custom.name));
        self.membership.sync(assignments.collect(), protocol, &mut self.coordinator, now, out);
    }

    /// Returns the assignment that the next poll will apply. Until then the member can commit its current
    /// partitions (`onPartitionsRevoked`).
    pub fn next_assignment(&self) -> Option<MemberPayload> {
        let Membership {
            custom: Some(custom),
            has_new_assignment: true,
            member_id,
            last_assignment: last,
            ..
        } = &self.membership
        else {
            return None;
        };
        let decoded: ConsumerProtocolAssignment =
            decode_versioned(custom.encoded_assignment.clone()).unwrap_or_default();
        Some(MemberPayload {
            member: member_id.clone(),
            partitions: last.partitions.clone(),
            user_data: decoded.user_data.unwrap_or_default(),
        })
    }

    /// Returns the member's identity in the current generation; `None` while it is joining.
    pub fn stable_metadata(&self) -> Option<GroupMetadata> {
        let Membership { stage, generation, member_id, member, .. } = &self.membership;
        if *stage != Stage::Stable {
            return None;
        }
        Some(GroupMetadata {
            group: member.group.clone(),
            generation: *generation,
            member_id: member_id.clone(),
            instance_id: member.instance_id.clone(),
        })
    }

    /// Returns whether the next poll will report the member's partitions as lost (`onPartitionsLost`).
    pub fn is_lost(&self) -> bool {
        self.membership.is_lost
    }

    /// Records that the application processes buffered records, and has not polled since `polled_at`.
    pub fn set_busy_since(&mut self, polled_at: Instant) {
        self.busy_since = Some(polled_at);
    }

    /// Makes the next poll rejoin the group, which triggers a rebalance (`enforceRebalance`).
    pub fn enforce_rebalance(&mut self) {
        self.membership.must_join = true;
    }

    /// Leaves without a commit; the next poll joins as a new member (`unsubscribe`, `subscribe`).
    pub fn resubscribe(&mut self, now: Instant, out: &mut Outputs) {
        self.membership.leave_and_reset(&mut self.coordinator, now, out);
    }

    /// Closes the consumer of a stream application, and returns whether the caller must wait for
    /// [`GroupConsumer::is_closed`]. With `must_leave` it leaves its group, even if it is static. Otherwise
    /// it keeps its assignment until its session expires, and under the streams protocol a static member
    /// releases its `group.instance.id` (`StreamsMembershipManager.leaveGroupEpoch`).
    pub fn close_instance(&mut self, must_leave: bool, now: Instant, out: &mut Outputs) -> bool {
        self.membership.must_leave = must_leave;
        let releases_id = self.membership.keeps_assignment() && self.membership.remote.is_some();
        if releases_id {
            self.membership.leave(&mut self.coordinator, now, out);
        }
        if must_leave || releases_id {
            self.close(now, out);
        }
        must_leave || releases_id
    }

    /// Returns whether the metadata contains all subscribed topics.
    pub fn knows_topics(&self) -> bool {
        self.coordinator.knows_topics()
    }

    /// Returns whether all records up to a partition's known end offset have been delivered (`currentLag`,
    /// KIP-695).
    pub fn is_at_end(&self, partition: &TopicPartition) -> bool {
        self.readers.get(&partition.topic).is_some_and(|reader| reader.is_at_end(partition.partition))
    }
}
