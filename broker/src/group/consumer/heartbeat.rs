//! What a heartbeat does to its group, step by step (`GroupMetadataManager.consumerGroupHeartbeat`).
//!
//! Each step looks at the group as it is written by then and says what to write next:
//!
//! | step | what it decides |
//! |---|---|
//! | [`ConsumerGroup::admit`] | who the member is, and what it wants |
//! | [`ConsumerGroup::resolve`] | which topics the patterns match |
//! | [`ConsumerGroup::look_at_topics`] | whether topics came, went or grew |
//! | [`ConsumerGroup::assign`] | who is to have what, if anything of that has changed |
//! | [`ConsumerGroup::reconcile`] | what this member has next |
//!
//! Differs from Kafka: each step is a batch of its own, where Kafka writes one for all. What a crash leaves of them is a
//! group with which the next heartbeat goes on.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use regex::Regex;

use super::assignor::{self, Candidate};
use super::group::ConsumerGroup;
use super::member::{Assignment, ConsumerMember, CurrentAssignment, Subscription};
use super::record::{ConsumerRecord, GroupEpoch, ResolvedRegex, TargetEpoch};
use crate::collections::VecMap;
use crate::ids::{Offset, TopicId};
use crate::metadata::{MetadataImage, digest};
use crate::time::{Duration, Instant};
use crate::wire::messages::ConsumerGroupHeartbeatRequest;
use crate::wire::{ErrorCode, StrBytes};

/// The epoch with which a member leaves.
pub const LEAVE_EPOCH: i32 = -1;
/// The epoch with which a static member leaves for a while.
pub const LEAVE_STATIC_EPOCH: i32 = -2;
/// The epoch with which a member joins, the first time or again.
pub const JOIN_EPOCH: i32 = 0;
/// Patterns are not looked at again for new topics before this time (`REGEX_BATCH_REFRESH_MIN_INTERVAL_MS`).
const RESOLVE_INTERVAL: Duration = Duration::from_secs(10);

/// A heartbeat of a member that is to stay.
#[derive(Debug)]
pub struct Beat<'a> {
    /// `member.id`, its own or the one that it gets now.
    pub member: Arc<str>,
    /// `client.id`.
    pub client_id: &'a str,
    /// As it came.
    pub request: &'a ConsumerGroupHeartbeatRequest,
    /// What it says that it reads.
    pub owned: Option<Assignment>,
}

fn name(text: &StrBytes) -> Arc<str> {
    Arc::from(text.as_str())
}

impl<'a> Beat<'a> {
    /// Reads a request.
    pub fn new(member: Arc<str>, client_id: &'a str, request: &'a ConsumerGroupHeartbeatRequest) -> Self {
        let owned = request.topic_partitions.as_ref().map(|topics| {
            let of_topic = topics.iter().map(|topic| (topic.topic_id, &topic.partitions));
            of_topic.flat_map(|(id, all)| all.iter().map(move |partition| (id, *partition))).collect()
        });
        Beat { member, client_id, request, owned }
    }

    /// Does it say everything about itself? A member does when it joins, and when it missed an answer.
    pub fn is_full(&self) -> bool {
        let has_wishes =
            self.request.subscribed_topic_names.is_some() || self.request.subscribed_topic_regex.is_some();
        self.request.rebalance_timeout_ms != -1 && has_wishes && self.owned.is_some()
    }

    /// What the member says about itself now, on top of what is known.
    fn updated(&self, known: &Subscription) -> Subscription {
        let (request, known) = (self.request, known.clone());
        let topics = request.subscribed_topic_names.as_ref();
        Subscription {
            instance_id: request.instance_id.as_ref().map(name).or(known.instance_id),
            rack_id: request.rack_id.as_ref().map(name).or(known.rack_id),
            client_id: Arc::from(self.client_id),
            topics: topics.map_or(known.topics, |topics| topics.iter().map(|topic| name(topic)).collect()),
            regex: request.subscribed_topic_regex.as_ref().map_or(known.regex, name),
            rebalance_timeout_ms: match request.rebalance_timeout_ms {
                -1 => known.rebalance_timeout_ms,
                given => given,
            },
            assignor: request.server_assignor.as_ref().map(name).or(known.assignor),
            classic: None,
        }
    }
}

/// A pattern that must match the whole name of a topic. Errors: INVALID_REGULAR_EXPRESSION.
fn compile(pattern: &str) -> Result<Regex, ErrorCode> {
    let whole = Regex::new(pattern).and_then(|_| Regex::new(&format!("^(?:{pattern})$")));
    whole.map_err(|_| ErrorCode::InvalidRegularExpression)
}

impl ConsumerGroup {
    /// Is it the member that it says, and in its epoch (CG-6)? Then what it says about itself is written down; if it wants
    /// something else than before, a new group epoch begins.
    ///
    /// Errors: UNKNOWN_MEMBER_ID; FENCED_MEMBER_EPOCH: it must give up everything and join again (which it may unless
    /// `may_rejoin` is off, KAFKA-19233); FENCED_INSTANCE_ID, UNRELEASED_INSTANCE_ID: another consumer has its place;
    /// INVALID_REGULAR_EXPRESSION.
    ///
    /// Differs from Kafka: a static member that was fenced may join again under its own id at once. Kafka answers
    /// UNRELEASED_INSTANCE_ID until its session is over.
    pub fn admit(&self, beat: &Beat<'_>, may_rejoin: bool) -> Result<Vec<ConsumerRecord>, ErrorCode> {
        let is_joining = beat.request.member_epoch == JOIN_EPOCH;
        let mut records = Vec::new();
        let occupant = beat.request.instance_id.as_ref().and_then(|instance| self.static_member(instance));
        let known = match occupant.filter(|(id, _)| **id != beat.member) {
            Some(_) if !is_joining => return Err(ErrorCode::FencedInstanceId),
            // Who speaks the classic protocol never says that it is away: it gives way (KAFKA-17317).
            Some((_, before)) if !before.is_classic() && before.current.epoch != LEAVE_STATIC_EPOCH => {
                return Err(ErrorCode::UnreleasedInstanceId);
            }
            Some((id, before)) => {
                records = self.replace(id, before, &beat.member);
                Some(before)
            }
            None => self.members.get(&beat.member),
        };
        match known {
            None if !is_joining => return Err(ErrorCode::UnknownMemberId),
            Some(known) if records.is_empty() && !(is_joining && may_rejoin) => {
                check_epoch(&known.current, beat)?;
            }
            _ => {}
        }
        let wanted = known.map(|known| &known.subscription);
        let updated = beat.updated(wanted.unwrap_or(&Subscription::default()));
        records.extend(self.update(&beat.member, wanted, updated)?);
        Ok(records)
    }

    /// What a member says about itself is written down if it is news; if it wants something else than before, a new group
    /// epoch begins. Errors: INVALID_REGULAR_EXPRESSION.
    pub(super) fn update(
        &self,
        member: &Arc<str>,
        before: Option<&Subscription>,
        now: Subscription,
    ) -> Result<Vec<ConsumerRecord>, ErrorCode> {
        let nothing = Subscription::default();
        let wanted = before.unwrap_or(&nothing);
        let wants_else = (&wanted.topics, &wanted.regex) != (&now.topics, &now.regex);
        if wants_else && !now.regex.is_empty() && !self.regexes.contains_key(&now.regex) {
            compile(&now.regex)?;
        }
        let mut records = Vec::new();
        if before != Some(&now) {
            records.push(ConsumerRecord::Member { member: member.clone(), value: Some(now) });
        }
        if wants_else {
            records.push(self.next_epoch());
        }
        Ok(records)
    }

    /// A static member comes back under another id, and finds everything as it was (KIP-345).
    pub(super) fn replace(
        &self,
        before: &Arc<str>,
        member: &ConsumerMember,
        id: &Arc<str>,
    ) -> Vec<ConsumerRecord> {
        let mut records = forgotten(before);
        let current = CurrentAssignment { epoch: 0, previous_epoch: 0, ..member.current.clone() };
        records.extend([
            ConsumerRecord::Member { member: id.clone(), value: Some(member.subscription.clone()) },
            ConsumerRecord::Target { member: id.clone(), value: self.targets.get(before).cloned() },
            ConsumerRecord::Current { member: id.clone(), value: Some(current) },
        ]);
        records
    }

    /// The members used to choose this assignor: if they choose another one now, a new group epoch begins.
    pub fn look_at_assignor(&self, before: &str, known: &[String]) -> Vec<ConsumerRecord> {
        let epoch = ConsumerRecord::Group { value: Some(self.fresh_epoch(self.epoch.metadata_hash)) };
        if self.assignor(known) == before { Vec::new() } else { vec![epoch] }
    }

    fn next_epoch(&self) -> ConsumerRecord {
        ConsumerRecord::Group { value: Some(GroupEpoch { epoch: self.epoch.epoch + 1, ..self.epoch }) }
    }

    /// The same, unless nobody has been assigned anything in the present epoch yet.
    fn fresh_epoch(&self, metadata_hash: i64) -> GroupEpoch {
        let is_assigned = self.epoch.epoch == self.target_epoch;
        GroupEpoch { epoch: self.epoch.epoch + i32::from(is_assigned), metadata_hash }
    }

    /// These members are out, and the others get what they had.
    pub fn remove(&self, members: &[Arc<str>]) -> Vec<ConsumerRecord> {
        members.iter().flat_map(forgotten).chain([self.next_epoch()]).collect()
    }

    /// Nothing is left of the group.
    pub fn dissolve(&self) -> Vec<ConsumerRecord> {
        let regexes =
            self.regexes.keys().map(|regex| ConsumerRecord::Regex { regex: regex.clone(), value: None });
        let members = self.members.keys().flat_map(forgotten);
        members
            .chain(regexes)
            .chain([ConsumerRecord::TargetEpoch { value: None }, ConsumerRecord::Group { value: None }])
            .collect()
    }

    /// A static member is away for a while: it keeps its place, and what it was to give up is free.
    pub fn leave_for_a_while(&self, id: &Arc<str>, member: &ConsumerMember) -> Vec<ConsumerRecord> {
        let current = CurrentAssignment {
            epoch: LEAVE_STATIC_EPOCH,
            revoking: Assignment::new(),
            ..member.current.clone()
        };
        let current = current.dated(&VecMap::new(), JOIN_EPOCH);
        vec![ConsumerRecord::Current { member: id.clone(), value: Some(current) }]
    }

    /// Patterns are new, or topics came and went since they were last looked at: `topics_version` is the offset at which
    /// the last one did.
    ///
    /// Differs from Kafka: done at once, not by another thread, and not once more every
    /// `group.consumer.regex.refresh.interval.ms`, since nobody's rights change here.
    pub fn resolve(
        &self,
        image: &MetadataImage,
        topics_version: Offset,
        now: Instant,
    ) -> Vec<ConsumerRecord> {
        let now_ms = now.as_unix_ms();
        let is_due = |regex: &ResolvedRegex| {
            let is_old = now_ms - regex.timestamp_ms > RESOLVE_INTERVAL.as_millis() as i64;
            regex.version < topics_version && is_old
        };
        let mut records = Vec::new();
        let mut has_changed = false;
        for pattern in self.patterns() {
            let known = self.regexes.get(pattern);
            let Some(regex) = known.is_none_or(is_due).then(|| compile(pattern).ok()).flatten() else {
                continue;
            };
            let topics = image.topic_ids.keys().filter(|topic| regex.is_match(topic)).cloned().collect();
            has_changed |= known.is_none_or(|known| known.topics != topics);
            let value = ResolvedRegex { topics, version: image.applied_offset, timestamp_ms: now_ms };
            records.push(ConsumerRecord::Regex { regex: pattern.clone(), value: Some(value) });
        }
        let is_wanted = |regex: &Arc<str>| self.patterns().any(|pattern| pattern == regex);
        let unwanted = self.regexes.keys().filter(|regex| !is_wanted(regex));
        records.extend(unwanted.map(|regex| ConsumerRecord::Regex { regex: regex.clone(), value: None }));
        if has_changed {
            records.push(ConsumerRecord::Group { value: Some(self.fresh_epoch(self.epoch.metadata_hash)) });
        }
        records
    }

    /// Topics came, went, were made anew or have more partitions: a new group epoch begins.
    pub fn look_at_topics(&self, image: &MetadataImage) -> Vec<ConsumerRecord> {
        let metadata_hash = hash(self.subscribed_topics().into_iter(), image);
        if metadata_hash == self.epoch.metadata_hash {
            return Vec::new();
        }
        vec![ConsumerRecord::Group { value: Some(self.fresh_epoch(metadata_hash)) }]
    }

    /// Makes the targets of a new group epoch. `known`: the names of `group.consumer.assignors`, of which the members choose
    /// by majority. Not before `interval` has passed since the last time: a later heartbeat does it (KIP-1263).
    pub fn assign(
        &self,
        image: &MetadataImage,
        known: &[String],
        interval: Duration,
        now: Instant,
    ) -> Vec<ConsumerRecord> {
        let made = TargetEpoch { epoch: self.epoch.epoch, timestamp_ms: now.as_unix_ms() };
        let last = TargetEpoch { epoch: self.target_epoch, timestamp_ms: self.target_timestamp_ms };
        if made.epoch == last.epoch || last.is_within(interval, now) {
            return Vec::new();
        }
        let nothing = Assignment::new();
        let topic = |name: &Arc<str>| {
            let topic = image.topic_by_name(name)?;
            Some((topic.id, topic.partitions.len() as i32))
        };
        // Most members want the same.
        let mut wanted: VecMap<_, VecMap<TopicId, i32>> = VecMap::new();
        for subscription in self.members.values().map(|member| &member.subscription) {
            let existing = || self.topics_of(subscription).filter_map(topic).collect();
            wanted.entry((&subscription.topics, &subscription.regex)).or_insert_with(existing);
        }
        let candidates = self.members.iter().map(|(id, member)| Candidate {
            topics: &wanted[&(&member.subscription.topics, &member.subscription.regex)],
            target: self.targets.get(id).unwrap_or(&nothing),
            instance_id: member.subscription.instance_id.as_deref(),
        });
        let candidates: Vec<Candidate<'_>> = candidates.collect();
        let targets = assignor::assign(self.assignor(known), &candidates);
        let changed =
            self.members.keys().zip(&candidates).zip(targets).filter_map(|((id, before), target)| {
                let Cow::Owned(target) = target else { return None };
                (target != *before.target).then_some((id, target))
            });
        let records =
            changed.map(|(id, target)| ConsumerRecord::Target { member: id.clone(), value: Some(target) });
        records.chain([ConsumerRecord::TargetEpoch { value: Some(made) }]).collect()
    }

    /// The assignor that most members ask for; the first known one if none does.
    pub fn assignor<'a>(&'a self, known: &'a [String]) -> &'a str {
        let mut votes: VecMap<&str, usize> = VecMap::new();
        for wanted in self.members.values().filter_map(|member| member.subscription.assignor.as_deref()) {
            *votes.entry(wanted).or_default() += 1;
        }
        let best = votes.into_iter().max_by_key(|(name, count)| (*count, std::cmp::Reverse(*name)));
        best.map(|(name, _)| name).or(known.first().map(String::as_str)).unwrap_or("uniform")
    }
}

/// Nothing is left of this member.
fn forgotten(member: &Arc<str>) -> Vec<ConsumerRecord> {
    let member = || member.clone();
    vec![
        ConsumerRecord::Current { member: member(), value: None },
        ConsumerRecord::Target { member: member(), value: None },
        ConsumerRecord::Member { member: member(), value: None },
    ]
}

/// A member may come in its epoch, or in the one before with nothing that it may not have: then it missed the answer.
/// Errors: FENCED_MEMBER_EPOCH.
fn check_epoch(current: &CurrentAssignment, beat: &Beat<'_>) -> Result<(), ErrorCode> {
    let epoch = beat.request.member_epoch;
    let has_missed = epoch == current.previous_epoch
        && epoch < current.epoch
        && beat.owned.as_ref().is_some_and(|owned| owned.is_subset(&current.assigned));
    (epoch == current.epoch || has_missed).then_some(()).ok_or(ErrorCode::FencedMemberEpoch)
}

/// Stands for these topics as far as they exist: names, ids and numbers of partitions. 0: there are none. They come in order of
/// their names.
pub fn hash<'a>(topics: impl Iterator<Item = &'a Arc<str>>, image: &MetadataImage) -> i64 {
    let described = |topic: &Arc<str>| {
        let topic = image.topic_by_name(topic)?;
        let count = topic.partitions.len() as i32;
        Some(Bytes::from([topic.name.as_bytes(), topic.id.as_bytes(), &count.to_be_bytes()].concat()))
    };
    let described: Vec<Bytes> = topics.filter_map(described).collect();
    if described.is_empty() { 0 } else { digest(described.iter()) as i64 }
}
