//! The steps by which a heartbeat updates a consumer group (`GroupMetadataManager.consumerGroupHeartbeat`).
//!
//! Each step reads the group's latest written state and returns the records to write next:
//!
//! | step | what it decides |
//! |---|---|
//! | [`ConsumerGroup::admit`] | the member's identity and subscription |
//! | [`ConsumerGroup::resolve_regexes`] | which topics the regular expressions match |
//! | [`ConsumerGroup::check_topic_metadata`] | whether topics were created, deleted or expanded |
//! | [`ConsumerGroup::assign`] | the target assignment, if any of the above changed |
//! | [`ConsumerGroup::reconcile`] | this member's next assignment |
//!
//! Differs from Kafka: each step of a ConsumerGroupHeartbeat is written as its own batch, whereas Kafka writes
//! one batch for all. If a crash leaves only some of them, the next heartbeat continues from that state.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use regex::Regex;

use super::assignor::{self, MemberSpec};
use super::group::ConsumerGroup;
use super::member::{Assignment, ConsumerMember, CurrentAssignment, Subscription};
use super::record::{ConsumerRecord, GroupEpoch, ResolvedRegex, TargetEpoch};
use crate::collections::{VecMap, sort_by_key};
use crate::ids::{Offset, TopicId};
use crate::metadata::{MetadataImage, digest};
use crate::security::Access;
use crate::security::acl::ResourceKind;
use crate::time::{Duration, Instant};
use crate::timing::ProcessTiming;
use crate::wire::ApiKey;
use crate::wire::messages::ConsumerGroupHeartbeatRequest;
use crate::wire::{ErrorCode, StrBytes};

/// The member epoch that a member sends to leave the group.
pub const LEAVE_EPOCH: i32 = -1;
/// The member epoch that a static member sends to leave the group temporarily.
pub const LEAVE_STATIC_EPOCH: i32 = -2;
/// The member epoch that a member sends to join or rejoin the group.
pub const JOIN_EPOCH: i32 = 0;
/// The minimum interval between two resolutions of a regular expression
/// (`REGEX_BATCH_REFRESH_MIN_INTERVAL_MS`).
const RESOLVE_INTERVAL: Duration = Duration::from_secs(10);
/// How often regular expressions are resolved again because ACLs may have changed: the default of
/// `group.consumer.regex.refresh.interval.ms`.
const ACL_REFRESH_INTERVAL: Duration = Duration::from_secs(600);

/// A decoded heartbeat from a member that joins or stays in the group.
#[derive(Debug)]
pub struct MemberHeartbeat<'a> {
    /// The `member.id` from the request, or the one generated for a new member.
    pub member: Arc<str>,
    /// The member's `client.id`.
    pub client_id: &'a str,
    /// The original request.
    pub request: &'a ConsumerGroupHeartbeatRequest,
    /// The partitions that the member reports as owned, if the request includes them.
    pub owned: Option<Assignment>,
}

fn name(text: &StrBytes) -> Arc<str> {
    Arc::from(text.as_str())
}

impl<'a> MemberHeartbeat<'a> {
    /// Decodes a heartbeat request.
    pub fn new(member: Arc<str>, client_id: &'a str, request: &'a ConsumerGroupHeartbeatRequest) -> Self {
        let owned = request.topic_partitions.as_ref().map(|topics| {
            let of_topic = topics.iter().map(|topic| (topic.topic_id, &topic.partitions));
            of_topic.flat_map(|(id, all)| all.iter().map(move |partition| (id, *partition))).collect()
        });
        MemberHeartbeat { member, client_id, request, owned }
    }

    /// Returns whether this is a full heartbeat, with all fields set. A member sends one when it joins and
    /// after it has missed a response.
    pub fn is_full(&self) -> bool {
        let has_subscription =
            self.request.subscribed_topic_names.is_some() || self.request.subscribed_topic_regex.is_some();
        self.request.rebalance_timeout_ms != -1 && has_subscription && self.owned.is_some()
    }

    /// Returns the `known` subscription, updated with the fields that this heartbeat sets.
    fn updated(&self, previous: &Subscription) -> Subscription {
        let request = self.request;
        let previous = previous.clone();
        let topics = request.subscribed_topic_names.as_ref();
        Subscription {
            instance_id: request.instance_id.as_ref().map(name).or(previous.instance_id),
            rack_id: request.rack_id.as_ref().map(name).or(previous.rack_id),
            client_id: Arc::from(self.client_id),
            topics: topics.map_or(previous.topics, |topics| topics.iter().map(|topic| name(topic)).collect()),
            regex: request.subscribed_topic_regex.as_ref().map_or(previous.regex, name),
            rebalance_timeout_ms: match request.rebalance_timeout_ms {
                -1 => previous.rebalance_timeout_ms,
                given => given,
            },
            assignor: request.server_assignor.as_ref().map(name).or(previous.assignor),
            classic: None,
        }
    }
}

/// Compiles a regular expression that must match a whole topic name. Fails with INVALID_REGULAR_EXPRESSION.
fn compile(pattern: &str) -> Result<Regex, ErrorCode> {
    let whole = Regex::new(pattern).and_then(|_| Regex::new(&format!("^(?:{pattern})$")));
    whole.map_err(|_| ErrorCode::InvalidRegularExpression)
}

impl ConsumerGroup {
    /// Validates the member's id and epoch (CG-6) and returns the records that update its metadata. A changed
    /// subscription bumps the group epoch.
    ///
    /// # Errors
    ///
    /// - UNKNOWN_MEMBER_ID.
    /// - FENCED_MEMBER_EPOCH: the member must revoke all partitions and rejoin, which is allowed unless
    ///   `may_rejoin` is false (KAFKA-19233).
    /// - FENCED_INSTANCE_ID: another member holds the instance id.
    /// - UNRELEASED_INSTANCE_ID: a joining member's instance id is held, even if by that member itself.
    /// - INVALID_REGULAR_EXPRESSION.
    pub fn admit(
        &self,
        heartbeat: &MemberHeartbeat<'_>,
        may_rejoin: bool,
    ) -> Result<Vec<ConsumerRecord>, ErrorCode> {
        let is_joining = heartbeat.request.member_epoch == JOIN_EPOCH;
        let mut records = Vec::new();
        let static_member =
            heartbeat.request.instance_id.as_ref().and_then(|instance| self.static_member(instance));
        // A classic member never announces a temporary leave, so it can always be replaced (KAFKA-17317).
        // A member without an epoch has just been admitted by the upgrade that this heartbeat started.
        let is_held = static_member.is_some_and(|(id, holder)| {
            let is_upgrading = *id == heartbeat.member && holder.current.epoch == JOIN_EPOCH;
            !holder.is_classic() && !is_upgrading && holder.current.epoch != LEAVE_STATIC_EPOCH
        });
        if is_joining && is_held {
            return Err(ErrorCode::UnreleasedInstanceId);
        }
        let existing = match static_member.filter(|(id, _)| **id != heartbeat.member) {
            Some(_) if !is_joining => return Err(ErrorCode::FencedInstanceId),
            Some((id, before)) => {
                records = self.replace_static_member(id, before, &heartbeat.member);
                Some(before)
            }
            None => self.members.get(&heartbeat.member),
        };
        match existing {
            None if !is_joining => return Err(ErrorCode::UnknownMemberId),
            Some(existing) if records.is_empty() && !(is_joining && may_rejoin) => {
                check_epoch(&existing.current, heartbeat)?;
            }
            _ => {}
        }
        let wanted = existing.map(|existing| &existing.subscription);
        let updated = heartbeat.updated(wanted.unwrap_or(&Subscription::default()));
        records.extend(self.update(&heartbeat.member, wanted, updated)?);
        Ok(records)
    }

    /// Returns the records that persist a member's metadata if it changed, and that bump the group epoch if
    /// its subscription changed.
    ///
    /// # Errors
    ///
    /// INVALID_REGULAR_EXPRESSION.
    pub(super) fn update(
        &self,
        member: &Arc<str>,
        before: Option<&Subscription>,
        now: Subscription,
    ) -> Result<Vec<ConsumerRecord>, ErrorCode> {
        let empty = Subscription::default();
        let wanted = before.unwrap_or(&empty);
        let subscription_changed = (&wanted.topics, &wanted.regex) != (&now.topics, &now.regex);
        if subscription_changed && !now.regex.is_empty() && !self.regexes.contains_key(&now.regex) {
            compile(&now.regex)?;
        }
        let mut records = Vec::new();
        if before != Some(&now) {
            records.push(ConsumerRecord::Member { member: member.clone(), value: Some(now) });
        }
        if subscription_changed {
            records.push(self.next_epoch());
        }
        Ok(records)
    }

    /// Returns the records that move a static member's subscription and assignments to its new member id
    /// (KIP-345).
    pub(super) fn replace_static_member(
        &self,
        before: &Arc<str>,
        member: &ConsumerMember,
        id: &Arc<str>,
    ) -> Vec<ConsumerRecord> {
        let mut records = member_tombstones(before);
        let current = CurrentAssignment { epoch: 0, previous_epoch: 0, ..member.current.clone() };
        records.extend([
            ConsumerRecord::Member { member: id.clone(), value: Some(member.subscription.clone()) },
            ConsumerRecord::Target { member: id.clone(), value: self.targets.get(before).cloned() },
            ConsumerRecord::Current { member: id.clone(), value: Some(current) },
        ]);
        records
    }

    /// Returns the record that starts a new group epoch if the members' preferred assignor is no longer
    /// `before`.
    pub fn check_preferred_assignor(&self, before: &str, assignors: &[String]) -> Vec<ConsumerRecord> {
        let epoch = ConsumerRecord::Group { value: Some(self.fresh_epoch(self.epoch.metadata_hash)) };
        if self.assignor(assignors) == before { Vec::new() } else { vec![epoch] }
    }

    fn next_epoch(&self) -> ConsumerRecord {
        ConsumerRecord::Group { value: Some(GroupEpoch { epoch: self.epoch.epoch + 1, ..self.epoch }) }
    }

    /// Returns the next group epoch with this metadata hash. The epoch is not bumped if the current one has
    /// no target assignment yet.
    fn fresh_epoch(&self, metadata_hash: i64) -> GroupEpoch {
        let is_assigned = self.epoch.epoch == self.target_epoch;
        GroupEpoch { epoch: self.epoch.epoch + i32::from(is_assigned), metadata_hash }
    }

    /// Returns the records that remove these members and bump the group epoch, so that their partitions are
    /// reassigned.
    pub fn remove(&self, members: &[Arc<str>]) -> Vec<ConsumerRecord> {
        members.iter().flat_map(member_tombstones).chain([self.next_epoch()]).collect()
    }

    /// Returns the tombstones that delete the group.
    pub fn tombstones(&self) -> Vec<ConsumerRecord> {
        let regexes =
            self.regexes.keys().map(|regex| ConsumerRecord::Regex { regex: regex.clone(), value: None });
        let members = self.members.keys().flat_map(member_tombstones);
        members
            .chain(regexes)
            .chain([ConsumerRecord::TargetEpoch { value: None }, ConsumerRecord::Group { value: None }])
            .collect()
    }

    /// Returns the record for a static member that leaves temporarily. It keeps its assignment, and its
    /// partitions pending revocation are released.
    pub fn leave_temporarily(&self, id: &Arc<str>, member: &ConsumerMember) -> Vec<ConsumerRecord> {
        let current = CurrentAssignment {
            epoch: LEAVE_STATIC_EPOCH,
            revoking: Assignment::new(),
            ..member.current.clone()
        };
        let current = current.with_assignment_epochs(&VecMap::new(), JOIN_EPOCH);
        vec![ConsumerRecord::Current { member: id.clone(), value: Some(current) }]
    }

    /// Returns the records that resolve new regular expressions, and refresh those resolved before
    /// `topics_version`: the metadata offset at which a topic was last created or deleted. With `access`,
    /// only topics that the member may describe match, and results are also refreshed every ten minutes.
    ///
    /// Differs from Kafka: the regular expression of a subscription is resolved at once. Kafka resolves it on
    /// another thread, so a member can get its partitions one heartbeat later.
    pub fn resolve_regexes(
        &self,
        image: &MetadataImage,
        topics_version: Offset,
        access: Option<&Access>,
        now: Instant,
    ) -> Vec<ConsumerRecord> {
        let now_ms = now.as_unix_ms();
        let is_due = |regex: &ResolvedRegex| {
            let is_older = |age: Duration| now_ms - regex.timestamp_ms > age.as_millis() as i64;
            regex.version < topics_version && is_older(RESOLVE_INTERVAL)
                || access.is_some() && is_older(ACL_REFRESH_INTERVAL)
        };
        let is_visible = |topic: &str| {
            access.is_none_or(|access| {
                access.permits(ApiKey::ConsumerGroupHeartbeat, ResourceKind::Topic, topic)
            })
        };
        let mut records = Vec::new();
        let mut has_changed = false;
        for pattern in self.patterns() {
            let previous = self.regexes.get(pattern);
            if !previous.is_none_or(is_due) {
                continue;
            }
            let Ok(regex) = compile(pattern) else {
                continue;
            };
            let topics = image
                .topic_ids
                .keys()
                .filter(|topic| regex.is_match(topic) && is_visible(topic))
                .cloned()
                .collect();
            has_changed |= previous.is_none_or(|previous| previous.topics != topics);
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

    /// Returns the record that starts a new group epoch if a subscribed topic was created, deleted,
    /// re-created or given more partitions.
    pub fn check_topic_metadata(&self, image: &MetadataImage) -> Vec<ConsumerRecord> {
        let metadata_hash = topics_hash(self.subscribed_topics().into_iter(), image);
        if metadata_hash == self.epoch.metadata_hash {
            return Vec::new();
        }
        vec![ConsumerRecord::Group { value: Some(self.fresh_epoch(metadata_hash)) }]
    }

    /// Returns the records of the target assignment for a new group epoch. `known` lists
    /// `group.consumer.assignors`, from which the members choose by majority. Returns nothing within
    /// `interval` of the previous assignment; a later heartbeat then computes it (KIP-1263).
    pub fn assign(
        &self,
        image: &MetadataImage,
        assignors: &[String],
        interval: Duration,
        timing: ProcessTiming,
        now: Instant,
    ) -> Vec<ConsumerRecord> {
        let target_epoch = TargetEpoch { epoch: self.epoch.epoch, timestamp_ms: now.as_unix_ms() };
        let last = TargetEpoch { epoch: self.target_epoch, timestamp_ms: self.target_timestamp_ms };
        if target_epoch.epoch == last.epoch || last.is_within(interval, now) {
            return Vec::new();
        }
        let empty = Assignment::new();
        let topic = |name: &Arc<str>| {
            let topic = image.topic_by_name(name)?;
            Some((topic.id, topic.partitions.len() as i32))
        };
        // Most members have the same subscription, so resolve each distinct one only once.
        let mut wanted: VecMap<_, VecMap<TopicId, i32>> = VecMap::new();
        for subscription in self.members.values().map(|member| &member.subscription) {
            let existing = || self.topics_of(subscription).filter_map(topic).collect();
            wanted.entry((&subscription.topics, &subscription.regex)).or_insert_with(existing);
        }
        let assignor = self.assignor(assignors);
        let mut members: Vec<_> = self.members.iter().collect();
        // `uniform` follows a hash table of member ids. Those of classic members begin with a name, so their order is
        // not random. `range` sorts them in Kafka too.
        if assignor != "range" && self.members.values().any(ConsumerMember::is_classic) {
            sort_by_key(&mut members, |(id, _)| timing.rank(id));
        }
        let candidates = members.iter().map(|&(id, member)| MemberSpec {
            topics: &wanted[&(&member.subscription.topics, &member.subscription.regex)],
            target: self.targets.get(id).unwrap_or(&empty),
            instance_id: member.subscription.instance_id.as_deref(),
        });
        let candidates: Vec<MemberSpec<'_>> = candidates.collect();
        let targets = assignor::assign(assignor, &candidates);
        let changed =
            members.iter().zip(&candidates).zip(targets).filter_map(|((&(id, _), before), target)| {
                let Cow::Owned(target) = target else { return None };
                if target != *before.target { Some((id, target)) } else { None }
            });
        let records =
            changed.map(|(id, target)| ConsumerRecord::Target { member: id.clone(), value: Some(target) });
        records.chain([ConsumerRecord::TargetEpoch { value: Some(target_epoch) }]).collect()
    }

    /// Returns the assignor that most members request, or the first of `known` if none requests one.
    pub fn assignor<'a>(&'a self, assignors: &'a [String]) -> &'a str {
        let mut votes: VecMap<&str, usize> = VecMap::new();
        for wanted in self.members.values().filter_map(|member| member.subscription.assignor.as_deref()) {
            *votes.entry(wanted).or_default() += 1;
        }
        let best = votes.into_iter().max_by_key(|(name, count)| (*count, std::cmp::Reverse(*name)));
        best.map(|(name, _)| name).or(assignors.first().map(String::as_str)).unwrap_or("uniform")
    }
}

/// Returns the tombstones that delete a member.
fn member_tombstones(member: &Arc<str>) -> Vec<ConsumerRecord> {
    let member = || member.clone();
    vec![
        ConsumerRecord::Current { member: member(), value: None },
        ConsumerRecord::Target { member: member(), value: None },
        ConsumerRecord::Member { member: member(), value: None },
    ]
}

/// Accepts the member's current epoch, or its previous epoch if it owns only partitions that are assigned to
/// it, which means that it missed a response. Fails with FENCED_MEMBER_EPOCH otherwise.
fn check_epoch(current: &CurrentAssignment, heartbeat: &MemberHeartbeat<'_>) -> Result<(), ErrorCode> {
    let epoch = heartbeat.request.member_epoch;
    let has_missed = epoch == current.previous_epoch
        && epoch < current.epoch
        && heartbeat.owned.as_ref().is_some_and(|owned| owned.is_subset(&current.assigned));
    if epoch == current.epoch || has_missed { Ok(()) } else { Err(ErrorCode::FencedMemberEpoch) }
}

/// Hashes the names, ids and partition counts of those `topics` that exist. Returns 0 if none exists.
/// `topics` must be sorted by name.
pub fn topics_hash<'a>(topics: impl Iterator<Item = &'a Arc<str>>, image: &MetadataImage) -> i64 {
    let described = |topic: &Arc<str>| {
        let topic = image.topic_by_name(topic)?;
        let count = topic.partitions.len() as i32;
        Some(Bytes::from([topic.name.as_bytes(), topic.id.as_bytes(), &count.to_be_bytes()].concat()))
    };
    let described: Vec<Bytes> = topics.filter_map(described).collect();
    if described.is_empty() { 0 } else { digest(described.iter()) as i64 }
}
