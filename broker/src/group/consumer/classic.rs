//! Classic-protocol members of a consumer group, during an online migration between the two protocols
//! (KIP-848).
//!
//! They are reconciled from epoch to epoch like other members, but through classic requests: the generation
//! is the member epoch, SyncGroup returns the assignment, and a member that must advance gets
//! REBALANCE_IN_PROGRESS and rejoins. The group has no leader.
//!
//! ```text
//!  member   Heartbeat ──▶ REBALANCE_IN_PROGRESS    JoinGroup: has 0, 1 ──▶ generation 6    SyncGroup ──▶ 0, 2
//!  group    epoch 6, the member is in 5            target: 0, 2                            1 is free
//! ```
//!
//! Source: `GroupMetadataManager` (`classicGroupJoinToConsumerGroup` and the methods after it).

use std::sync::Arc;

use bytes::{Buf, Bytes};

use super::group::ConsumerGroup;
use super::member::{Assignment, ClassicMetadata, ConsumerMember, MemberState, Subscription};
use super::record::ConsumerRecord;
use crate::group::classic::CONSUMER;
use crate::metadata::MetadataImage;
use crate::replica::PartitionKey;
use crate::wire::messages::consumer_protocol_assignment::TopicPartition as AssignedTopic;
use crate::wire::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, JoinGroupRequest, TopicName,
};
use crate::wire::{ErrorCode, StrBytes, decode_versioned, encode_versioned};

/// The highest supported version of `ConsumerProtocolAssignment`.
const ASSIGNMENT_VERSION_MAX: i16 = 3;

/// A decoded JoinGroup request to a consumer group.
#[derive(Debug)]
pub struct ClassicJoin<'a> {
    /// The `member.id` from the request, or the one generated for a new member.
    pub member: Arc<str>,
    /// The member's `client.id`.
    pub client_id: &'a str,
    /// The original request.
    pub request: &'a JoinGroupRequest,
    subscription: ConsumerProtocolSubscription,
}

impl<'a> ClassicJoin<'a> {
    /// Decodes the subscription from the request's first protocol. All protocols carry the same subscription.
    ///
    /// # Errors
    ///
    /// UNKNOWN_SERVER_ERROR if the subscription cannot be decoded, as in Kafka.
    pub fn new(
        member: Arc<str>,
        client_id: &'a str,
        request: &'a JoinGroupRequest,
    ) -> Result<Self, ErrorCode> {
        let first = request.protocols.first().map(|protocol| protocol.metadata.clone());
        let subscription =
            decode_versioned(first.unwrap_or_default()).map_err(|_| ErrorCode::UnknownServerError)?;
        Ok(ClassicJoin { member, client_id, request, subscription })
    }

    /// Returns the partitions that the member still owns. The set is empty for an eager consumer, which
    /// revokes everything before it joins.
    pub fn owned(&self, image: &MetadataImage) -> Assignment {
        let topics = self.subscription.owned_partitions.iter();
        assignment_by_topic_id(topics.map(|topic| (topic.topic.as_str(), &topic.partitions[..])), image)
    }

    fn updated(&self, previous: &Subscription) -> Subscription {
        let request = self.request;
        let previous = previous.clone();
        let protocols = request.protocols.iter();
        Subscription {
            instance_id: request.group_instance_id.as_deref().map(Arc::from).or(previous.instance_id),
            rack_id: self.subscription.rack_id.as_deref().map(Arc::from).or(previous.rack_id),
            client_id: Arc::from(self.client_id),
            topics: self.subscription.topics.iter().map(|topic| Arc::from(topic.as_str())).collect(),
            regex: Arc::default(),
            rebalance_timeout_ms: match request.rebalance_timeout_ms {
                -1 => request.session_timeout_ms,
                given => given,
            },
            assignor: previous.assignor,
            classic: Some(ClassicMetadata {
                session_timeout_ms: request.session_timeout_ms,
                protocols: protocols.map(|p| (Arc::from(p.name.as_str()), p.metadata.clone())).collect(),
            }),
        }
    }
}

/// Converts partitions given by topic name, as classic members know them, to partitions by topic id. Omits
/// topics that do not exist.
pub fn assignment_by_topic_id<'a>(
    topics: impl Iterator<Item = (&'a str, &'a [i32])>,
    image: &MetadataImage,
) -> Assignment {
    let existing = topics.filter_map(|(topic, numbers)| Some((image.topic_by_name(topic)?.id, numbers)));
    existing.flat_map(|(id, numbers)| numbers.iter().map(move |number| (id, *number))).collect()
}

/// Encodes an assignment for a classic member, in the version of the member's subscription `metadata`
/// (`ConsumerProtocol`).
pub fn encode_assignment<'a>(
    assignment: impl Iterator<Item = &'a PartitionKey>,
    mut metadata: &[u8],
    image: &MetadataImage,
) -> Bytes {
    let assignment: Assignment = assignment.copied().collect();
    let assignment: Vec<_> = assignment.into_iter().collect();
    let topics = assignment.chunk_by(|a, b| a.0 == b.0).filter_map(|topic| {
        let name = TopicName(StrBytes::from_string(image.topic(&topic[0].0)?.name.to_string()));
        let numbers = topic.iter().map(|(_, number)| *number).collect();
        Some(AssignedTopic::default().with_topic(name).with_partitions(numbers))
    });
    let message = ConsumerProtocolAssignment::default().with_assigned_partitions(topics.collect());
    let version = metadata.try_get_i16().unwrap_or_default().clamp(0, ASSIGNMENT_VERSION_MAX);
    encode_versioned(version, &message).unwrap_or_default()
}

impl ConsumerGroup {
    /// Returns whether a joining member supports an assignor that all classic members of the group support.
    pub fn supports_protocols(&self, request: &JoinGroupRequest) -> bool {
        let is_known = |name: &str| {
            let mut classic = self.members.values().filter_map(|member| member.subscription.classic.as_ref());
            classic.all(|member| member.protocols.iter().any(|(protocol, _)| **protocol == *name))
        };
        &*request.protocol_type == CONSUMER && request.protocols.iter().any(|p| is_known(&p.name))
    }

    /// Returns the records for a classic member that joins or rejoins. A static member replaces the previous
    /// holder of its instance id, whichever protocol that one used. A dynamic member that the group no longer
    /// knows is admitted under its old id.
    ///
    /// # Errors
    ///
    /// UNKNOWN_MEMBER_ID, or FENCED_INSTANCE_ID if another member holds the instance id.
    pub fn admit_classic(&self, join: &ClassicJoin<'_>) -> Result<Vec<ConsumerRecord>, ErrorCode> {
        let is_new_member = join.request.member_id.is_empty();
        let mut records = Vec::new();
        let existing = match join.request.group_instance_id.as_deref() {
            None => self.members.get(&join.member),
            Some(instance) => match self.static_member(instance) {
                Some((before, member)) if is_new_member => {
                    records = self.replace_static_member(before, member, &join.member);
                    Some(member)
                }
                None if is_new_member => None,
                _ => Some(self.validate_member(&join.member, Some(instance))?),
            },
        };
        let before = existing.map(|existing| &existing.subscription);
        let now = join.updated(before.unwrap_or(&Subscription::default()));
        records.extend(self.update(&join.member, before, now)?);
        Ok(records)
    }

    /// Returns the member that a request identifies.
    ///
    /// # Errors
    ///
    /// UNKNOWN_MEMBER_ID, or FENCED_INSTANCE_ID if another member holds the instance id.
    pub fn validate_member(&self, id: &str, instance: Option<&str>) -> Result<&ConsumerMember, ErrorCode> {
        let Some(instance) = instance else {
            return self.members.get(id).ok_or(ErrorCode::UnknownMemberId);
        };
        let (static_member, member) = self.static_member(instance).ok_or(ErrorCode::UnknownMemberId)?;
        if **static_member == *id { Ok(member) } else { Err(ErrorCode::FencedInstanceId) }
    }

    /// Returns the classic member that a request identifies, with its classic metadata, after checking its
    /// generation.
    ///
    /// # Errors
    ///
    /// UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID or ILLEGAL_GENERATION.
    pub fn classic_member(
        &self,
        id: &str,
        instance: Option<&str>,
        generation: i32,
    ) -> Result<(&ConsumerMember, &ClassicMetadata), ErrorCode> {
        let member = self.validate_member(id, instance)?;
        let classic = member.subscription.classic.as_ref().ok_or(ErrorCode::UnknownMemberId)?;
        let is_current = member.current.epoch == generation;
        if is_current { Ok((member, classic)) } else { Err(ErrorCode::IllegalGeneration) }
    }

    /// Returns whether the group epoch has advanced since the member joined. Returns false while the member
    /// still has partitions to revoke, which it must do first.
    pub fn is_behind(&self, member: &ConsumerMember) -> bool {
        member.current.epoch < self.epoch.epoch && member.current.state != MemberState::Unrevoked
    }

    /// Returns whether a classic member must rejoin: there is a new group epoch, it must acknowledge a
    /// revocation, or the partitions that it waits for have been released.
    pub fn must_rejoin(&self, id: &str, member: &ConsumerMember) -> bool {
        let waits = || {
            let missing =
                self.targets.get(id).into_iter().flat_map(|all| all.difference(&member.current.assigned));
            missing.into_iter().any(|partition| self.is_held(partition))
        };
        member.current.epoch < self.epoch.epoch
            || match member.current.state {
                MemberState::Stable => false,
                MemberState::Unrevoked => true,
                MemberState::Unreleased => !waits(),
            }
    }

    /// Returns whether removing the members in `removed` leaves a non-empty group of only classic members.
    pub fn is_classic_without(&self, removed: &[Arc<str>]) -> bool {
        let mut left = self.members.iter().filter(|(id, _)| !removed.contains(id)).peekable();
        left.peek().is_some() && left.all(|(_, member)| member.is_classic())
    }
}
