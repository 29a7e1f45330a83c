//! A consumer group: nothing but the sum of its records.

use std::sync::Arc;

use super::member::{Assignment, ConsumerMember, CurrentAssignment, MemberState, Subscription};
use super::record::{ConsumerRecord, GroupEpoch, ResolvedRegex};
use crate::collections::{VecMap, VecSet};
use crate::defects::{Defect, DefectSet};
use crate::replica::PartitionKey;
use crate::wire::ErrorCode;

/// The first version of OffsetCommit that a member of a consumer group may use: it has a field for the epoch.
pub(in crate::group) const COMMIT_VERSION: i16 = 9;

/// A group of the consumer protocol.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConsumerGroup {
    /// The group epoch, and what the topics were like when it began.
    pub epoch: GroupEpoch,
    /// The group epoch for which the targets were made: they are out of date if it is not the present one.
    pub target_epoch: i32,
    /// When they were made, in milliseconds since 1970; 0 if that is not known.
    pub target_timestamp_ms: i64,
    /// By `member.id`.
    pub members: VecMap<Arc<str>, ConsumerMember>,
    /// What each member is to have; who is absent is to have nothing.
    pub targets: VecMap<Arc<str>, Assignment>,
    /// What the members' patterns match.
    pub regexes: VecMap<Arc<str>, ResolvedRegex>,
    /// How many members name each topic.
    named: VecMap<Arc<str>, u32>,
    /// How many members have each pattern.
    patterns: VecMap<Arc<str>, u32>,
    /// Partitions that somebody may read or has not given up yet.
    held: Assignment,
}

fn count(counts: &mut VecMap<Arc<str>, u32>, name: &Arc<str>, is_more: bool) {
    let count = counts.entry(name.clone()).or_default();
    *count = if is_more { *count + 1 } else { count.saturating_sub(1) };
    if *count == 0 {
        counts.remove(name);
    }
}

impl ConsumerGroup {
    /// Before its first record. It is in epoch 1, in which nobody is to have anything (KIP-1263).
    pub fn blank() -> Self {
        ConsumerGroup { epoch: GroupEpoch { epoch: 1, metadata_hash: 0 }, target_epoch: 1, ..Self::default() }
    }

    /// Takes one record in.
    pub fn replay(&mut self, record: &ConsumerRecord, defects: &DefectSet) {
        match record {
            ConsumerRecord::Group { value } => self.epoch = value.unwrap_or_default(),
            ConsumerRecord::TargetEpoch { value } => {
                let made = value.unwrap_or_default();
                (self.target_epoch, self.target_timestamp_ms) = (made.epoch, made.timestamp_ms);
            }
            ConsumerRecord::Member { member, value: Some(value) } => {
                self.count_wishes(value, true);
                let known = self.members.entry(member.clone()).or_default();
                let before = std::mem::replace(&mut known.subscription, value.clone());
                self.count_wishes(&before, false);
            }
            ConsumerRecord::Member { member, value: None } => {
                if let Some(gone) = self.members.remove(member) {
                    self.count_wishes(&gone.subscription, false);
                    self.hold(&gone.current, &CurrentAssignment::default(), defects);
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
                let Some(known) = self.members.get_mut(member) else { return };
                let before = std::mem::replace(&mut known.current, value.clone());
                self.hold(&before, &value, defects);
            }
            ConsumerRecord::Regex { regex, value: Some(value) } => {
                self.regexes.insert(regex.clone(), value.clone());
            }
            ConsumerRecord::Regex { regex, value: None } => _ = self.regexes.remove(regex),
        }
    }

    fn count_wishes(&mut self, subscription: &Subscription, is_more: bool) {
        subscription.topics.iter().for_each(|topic| count(&mut self.named, topic, is_more));
        if !subscription.regex.is_empty() {
            count(&mut self.patterns, &subscription.regex, is_more);
        }
    }

    /// A member has something else now. What only moves from one set to the other
    /// stays held (KAFKA-16147).
    fn hold(&mut self, before: &CurrentAssignment, after: &CurrentAssignment, defects: &DefectSet) {
        // In a compacted log the next owner may come before the last one has let go (KAFKA-19862).
        let has = |current: &CurrentAssignment, one| {
            current.assigned.contains(one) || current.revoking.contains(one)
        };
        let is_free =
            |one: &_| !has(after, *one) && !self.members.values().any(|member| has(&member.current, *one));
        before.held().filter(is_free).for_each(|one| _ = self.held.remove(one));
        self.held.extend(after.held().copied());
        if defects.has(Defect::RemoveEpochsAfterAdd) {
            let gone = before.revoking.difference(&after.revoking);
            gone.for_each(|one| _ = self.held.remove(one));
        }
    }

    /// Does some member have this partition, or has it not given it up yet?
    pub fn is_held(&self, partition: &PartitionKey) -> bool {
        self.held.contains(partition)
    }

    /// The patterns that members have.
    pub fn patterns(&self) -> impl Iterator<Item = &Arc<str>> {
        self.patterns.keys()
    }

    /// Every topic that some member wants, as far as patterns are resolved.
    pub fn subscribed_topics(&self) -> VecSet<&Arc<str>> {
        self.named.keys().chain(self.regexes.values().flat_map(|regex| &regex.topics)).collect()
    }

    /// Every topic that this member wants, as far as its pattern is resolved.
    pub fn topics_of<'a>(&'a self, subscription: &'a Subscription) -> impl Iterator<Item = &'a Arc<str>> {
        let matched = self.regexes.get(&subscription.regex).map(|regex| &regex.topics);
        subscription.topics.iter().chain(matched.into_iter().flatten())
    }

    /// The member that has this `group.instance.id` now.
    pub fn static_member(&self, instance: &str) -> Option<(&Arc<str>, &ConsumerMember)> {
        let is_it = |member: &ConsumerMember| member.subscription.instance_id.as_deref() == Some(instance);
        self.members.iter().find(|(_, member)| is_it(member))
    }

    /// Where the group is, in Kafka's words (`ConsumerGroupState`).
    pub fn state(&self) -> &'static str {
        let is_done = |member: &ConsumerMember| {
            member.current.state == MemberState::Stable && member.current.epoch == self.target_epoch
        };
        match () {
            () if self.members.is_empty() => "Empty",
            () if self.epoch.epoch > self.target_epoch => "Assigning",
            () if self.members.values().all(is_done) => "Stable",
            () => "Reconciling",
        }
    }

    /// May offsets be committed by this member in this epoch (OFF-1)? A client that is no member may, as long as there is
    /// none. Errors: UNKNOWN_MEMBER_ID; STALE_MEMBER_EPOCH: it must ask for its epoch first, or ILLEGAL_GENERATION if it
    /// speaks the classic protocol; UNSUPPORTED_VERSION. An older epoch will do for partitions that it has had ever since (KIP-1251).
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
        let has_them_since = self.members.get(id).is_some_and(|ConsumerMember { current, .. }| {
            epoch < current.epoch
                && partitions
                    .all(|one| current.assignment_epochs.get(&one).is_some_and(|since| *since <= epoch))
        });
        if has_them_since { Ok(()) } else { self.check_epoch(id, epoch) }
    }

    /// May the offsets be told to this member in this epoch? Nobody in particular may always ask.
    /// Errors: UNKNOWN_MEMBER_ID, STALE_MEMBER_EPOCH, ILLEGAL_GENERATION.
    pub fn check_fetch(&self, id: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        match id {
            None if epoch < 0 => Ok(()),
            id => self.check_epoch(id.unwrap_or(""), epoch),
        }
    }

    fn check_epoch(&self, id: &str, epoch: i32) -> Result<(), ErrorCode> {
        let member = self.members.get(id).ok_or(ErrorCode::UnknownMemberId)?;
        match member.current.epoch == epoch {
            true => Ok(()),
            false if member.is_classic() => Err(ErrorCode::IllegalGeneration),
            false => Err(ErrorCode::StaleMemberEpoch),
        }
    }
}
