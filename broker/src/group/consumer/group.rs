//! The state of a consumer group, which is derived entirely from its records.

use std::sync::Arc;

use super::member::{Assignment, ConsumerMember, CurrentAssignment, MemberState, Subscription};
use super::record::{ConsumerRecord, GroupEpoch, ResolvedRegex};
use crate::collections::{VecMap, VecSet};
use crate::defects::{Defect, DefectSet};
use crate::replica::PartitionKey;
use crate::wire::ErrorCode;

/// The first OffsetCommit version that a consumer-protocol member may use, because it carries the member
/// epoch.
pub(in crate::group) const COMMIT_VERSION: i16 = 9;

/// A group that uses the consumer rebalance protocol (KIP-848).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConsumerGroup {
    /// The group epoch, with the hash of the subscribed topics' metadata in that epoch.
    pub epoch: GroupEpoch,
    /// The group epoch for which the target assignment was computed. The target is stale if this is not the
    /// current epoch.
    pub target_epoch: i32,
    /// The time when the target assignment was computed, in milliseconds since the Unix epoch, or 0 if
    /// unknown.
    pub target_timestamp_ms: i64,
    /// The members by `member.id`.
    pub members: VecMap<Arc<str>, ConsumerMember>,
    /// The target assignment by member. A member without an entry has an empty target.
    pub targets: VecMap<Arc<str>, Assignment>,
    /// The topics that match each subscribed regular expression.
    pub regexes: VecMap<Arc<str>, ResolvedRegex>,
    /// The number of members that subscribe to each topic by name.
    topic_subscribers: VecMap<Arc<str>, u32>,
    /// The number of members that subscribe to each regular expression.
    patterns: VecMap<Arc<str>, u32>,
    /// The partitions that are assigned to a member or pending revocation.
    held: Assignment,
}

fn count(counts: &mut VecMap<Arc<str>, u32>, name: &Arc<str>, increment: bool) {
    let count = counts.entry(name.clone()).or_default();
    *count = if increment { *count + 1 } else { count.saturating_sub(1) };
    if *count == 0 {
        counts.remove(name);
    }
}

impl ConsumerGroup {
    /// Creates a group with no records. It starts in epoch 1, with an empty target assignment (KIP-1263).
    pub fn initial() -> Self {
        ConsumerGroup { epoch: GroupEpoch { epoch: 1, metadata_hash: 0 }, target_epoch: 1, ..Self::default() }
    }

    /// Applies one record to the group.
    pub fn replay(&mut self, record: &ConsumerRecord, defects: &DefectSet) {
        match record {
            ConsumerRecord::Group { value } => self.epoch = value.unwrap_or_default(),
            ConsumerRecord::TargetEpoch { value } => {
                let target_epoch = value.unwrap_or_default();
                self.target_epoch = target_epoch.epoch;
                self.target_timestamp_ms = target_epoch.timestamp_ms;
            }
            ConsumerRecord::Member { member, value: Some(value) } => {
                self.count_subscription(value, true);
                let state = self.members.entry(member.clone()).or_default();
                let before = std::mem::replace(&mut state.subscription, value.clone());
                self.count_subscription(&before, false);
            }
            ConsumerRecord::Member { member, value: None } => {
                if let Some(removed) = self.members.remove(member) {
                    self.count_subscription(&removed.subscription, false);
                    self.update_held(&removed.current, &CurrentAssignment::default(), defects);
                }
            }
            ConsumerRecord::Target { member, value: Some(value) } => {
                self.targets.insert(member.clone(), value.clone());
            }
            ConsumerRecord::Target { member, value: None } => _ = self.targets.remove(member),
            ConsumerRecord::Current { member, value } => {
                if value.is_some() {
                    // In a compacted log a member's subscription may come after its assignment.
                    self.members.entry(member.clone()).or_default();
                }
                let value = value.clone().unwrap_or_default();
                let Some(state) = self.members.get_mut(member) else { return };
                let before = std::mem::replace(&mut state.current, value.clone());
                self.update_held(&before, &value, defects);
            }
            ConsumerRecord::Regex { regex, value: Some(value) } => {
                self.regexes.insert(regex.clone(), value.clone());
            }
            ConsumerRecord::Regex { regex, value: None } => _ = self.regexes.remove(regex),
        }
    }

    fn count_subscription(&mut self, subscription: &Subscription, increment: bool) {
        for topic in &subscription.topics {
            count(&mut self.topic_subscribers, topic, increment);
        }
        if !subscription.regex.is_empty() {
            count(&mut self.patterns, &subscription.regex, increment);
        }
    }

    /// Updates the set of held partitions when a member's assignment changes. A partition that only moves
    /// between the member's assigned and revoking sets stays held (KAFKA-16147).
    fn update_held(&mut self, before: &CurrentAssignment, after: &CurrentAssignment, defects: &DefectSet) {
        // In a compacted log the new owner's record may precede the previous owner's release (KAFKA-19862).
        let has = |current: &CurrentAssignment, partition| {
            current.assigned.contains(partition) || current.revoking.contains(partition)
        };
        let is_free = |partition: &_| {
            !has(after, *partition) && !self.members.values().any(|member| has(&member.current, *partition))
        };
        for partition in before.held().filter(is_free) {
            self.held.remove(partition);
        }
        self.held.extend(after.held().copied());
        if defects.has(Defect::RemoveEpochsAfterAdd) {
            let removed = before.revoking.difference(&after.revoking);
            for partition in removed {
                self.held.remove(partition);
            }
        }
    }

    /// Returns whether a partition is assigned to a member or pending revocation.
    pub fn is_held(&self, partition: &PartitionKey) -> bool {
        self.held.contains(partition)
    }

    /// Returns the regular expressions that members subscribe to.
    pub fn patterns(&self) -> impl Iterator<Item = &Arc<str>> {
        self.patterns.keys()
    }

    /// Returns all topics that any member subscribes to, by name or through a resolved regular expression.
    pub fn subscribed_topics(&self) -> VecSet<&Arc<str>> {
        self.topic_subscribers.keys().chain(self.regexes.values().flat_map(|regex| &regex.topics)).collect()
    }

    /// Returns the topics of one subscription: those it names and those that its resolved regular expression
    /// matches.
    pub fn topics_of<'a>(&'a self, subscription: &'a Subscription) -> impl Iterator<Item = &'a Arc<str>> {
        let matched = self.regexes.get(&subscription.regex).map(|regex| &regex.topics);
        subscription.topics.iter().chain(matched.into_iter().flatten())
    }

    /// Returns the member that currently holds this `group.instance.id`.
    pub fn static_member(&self, instance: &str) -> Option<(&Arc<str>, &ConsumerMember)> {
        let matches_instance =
            |member: &ConsumerMember| member.subscription.instance_id.as_deref() == Some(instance);
        self.members.iter().find(|(_, member)| matches_instance(member))
    }

    /// Returns Kafka's name for the group's state (`ConsumerGroupState`).
    pub fn state(&self) -> &'static str {
        let is_done = |member: &ConsumerMember| {
            member.current.state == MemberState::Stable && member.current.epoch == self.target_epoch
        };
        if self.members.is_empty() {
            "Empty"
        } else if self.epoch.epoch > self.target_epoch {
            "Assigning"
        } else if self.members.values().all(is_done) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    /// Checks that a member may commit offsets in this epoch (OFF-1). A non-member may commit only while the
    /// group is empty. An older epoch is accepted for partitions that the member has owned since that epoch
    /// (KIP-1251).
    ///
    /// # Errors
    ///
    /// UNKNOWN_MEMBER_ID; STALE_MEMBER_EPOCH, or ILLEGAL_GENERATION for a classic member, if the epoch is
    /// wrong; UNSUPPORTED_VERSION.
    pub fn check_commit(
        &self,
        id: &str,
        epoch: i32,
        version: i16,
        mut partitions: impl Iterator<Item = PartitionKey>,
    ) -> Result<(), ErrorCode> {
        if epoch < 0 && self.members.is_empty() {
            return Ok(());
        }
        let has_epoch = self.members.get(id).is_some_and(|member| !member.is_classic());
        if has_epoch && version < COMMIT_VERSION {
            return Err(ErrorCode::UnsupportedVersion);
        }
        let owned_since_epoch = self.members.get(id).is_some_and(|ConsumerMember { current, .. }| {
            epoch < current.epoch
                && partitions.all(|partition| {
                    current.assignment_epochs.get(&partition).is_some_and(|since| *since <= epoch)
                })
        });
        if owned_since_epoch { Ok(()) } else { self.check_epoch(id, epoch) }
    }

    /// Checks that a member may fetch offsets in this epoch. A request without a member id and epoch is
    /// always allowed.
    ///
    /// # Errors
    ///
    /// UNKNOWN_MEMBER_ID, STALE_MEMBER_EPOCH or ILLEGAL_GENERATION.
    pub fn check_fetch(&self, id: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        match id {
            None if epoch < 0 => Ok(()),
            id => self.check_epoch(id.unwrap_or(""), epoch),
        }
    }

    fn check_epoch(&self, id: &str, epoch: i32) -> Result<(), ErrorCode> {
        let member = self.members.get(id).ok_or(ErrorCode::UnknownMemberId)?;
        if member.current.epoch == epoch {
            Ok(())
        } else if member.is_classic() {
            Err(ErrorCode::IllegalGeneration)
        } else {
            Err(ErrorCode::StaleMemberEpoch)
        }
    }
}
