//! Online migration of non-empty groups between the classic and consumer protocols
//! (`group.consumer.migration.policy`, KIP-848).
//!
//! ```text
//!                  a consumer-protocol member joins
//!  ClassicGroup ─────────────────────────────────────────────────────▶ ConsumerGroup
//!  generation 5 ◀───────────────────────────────────────────────────── group epoch 5
//!                  the last such member leaves, others remain
//! ```
//!
//! In both directions the members keep their assignments, the generation or epoch carries over, and a
//! rebalance starts immediately. The conversion is written as one batch, so the next coordinator loads the
//! group entirely in one protocol or the other.
//!
//! Source: `GroupMetadataManager.convertToConsumerGroup`, `convertToClassicGroup`.

use std::sync::Arc;

use super::classic::{CONSUMER, ClassicGroup, GroupState, Member, Persist, from_millis, millis};
use super::consumer::{
    Assignment, ClassicMetadata, ConsumerGroup, ConsumerRecord, CurrentAssignment, GroupEpoch,
    MemberHeartbeat, Subscription, TargetEpoch, assignment_by_topic_id, downgrade_event, encode_assignment,
    membership_snapshot, topics_hash,
};
use super::context::CoordinatorContext;
use super::groups::{Groups, LoadedGroup};
use super::members::Members;
use super::record::GroupRecord;
use crate::collections::{VecMap, VecSet};
use crate::defects::Hang;
use crate::metadata::MetadataImage;
use crate::trace::Observation;
use crate::wire::messages::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use crate::wire::{ErrorCode, decode_versioned};

/// Returns the records that convert a classic group to a consumer group. The generation becomes the group
/// epoch and every member keeps its assignment. Returns `None` if the protocol type is not `consumer` or
/// [`to_consumer_member`] rejects a member.
fn to_consumer_records(group: &ClassicGroup, image: &MetadataImage) -> Option<Vec<ConsumerRecord>> {
    if **group.protocol_type() != *CONSUMER {
        return None;
    }
    let epoch = group.generation();
    let mut records = Vec::new();
    let mut topics = VecSet::new();
    for (id, member) in group.members() {
        let (subscription, assigned) = to_consumer_member(member, group.protocol()?, image)?;
        topics.extend(subscription.topics.iter().cloned());
        let current = CurrentAssignment {
            epoch,
            previous_epoch: epoch,
            assigned: assigned.clone(),
            ..Default::default()
        };
        let current = current.with_assignment_epochs(&Default::default(), epoch);
        records.extend([
            ConsumerRecord::Member { member: id.clone(), value: Some(subscription) },
            ConsumerRecord::Target { member: id.clone(), value: Some(assigned) },
            ConsumerRecord::Current { member: id.clone(), value: Some(current) },
        ]);
    }
    // A rebalance in progress must still complete: a metadata hash of 0 forces a new group epoch.
    let is_stable = group.state() == GroupState::Stable;
    let metadata_hash = if is_stable { topics_hash(topics.iter(), image) } else { 0 };
    let group_epoch = ConsumerRecord::Group { value: Some(GroupEpoch { epoch, metadata_hash }) };
    records.extend([
        group_epoch,
        ConsumerRecord::TargetEpoch { value: Some(TargetEpoch { epoch, timestamp_ms: 0 }) },
    ]);
    Some(records)
}

/// Decodes a classic member's subscription and assignment. Returns `None` if either cannot be decoded, or if
/// the assignment has user data, which the conversion would lose.
fn to_consumer_member(
    member: &Member,
    protocol: &str,
    image: &MetadataImage,
) -> Option<(Subscription, Assignment)> {
    let subscribed: ConsumerProtocolSubscription = decode_versioned(member.metadata(protocol)).ok()?;
    let assignment: ConsumerProtocolAssignment = if member.assignment.is_empty() {
        ConsumerProtocolAssignment::default()
    } else {
        decode_versioned(member.assignment.clone()).ok()?
    };
    if assignment.user_data.is_some_and(|data| !data.is_empty()) {
        return None;
    }
    let topics = assignment.assigned_partitions.iter();
    let assigned =
        assignment_by_topic_id(topics.map(|topic| (topic.topic.as_str(), &topic.partitions[..])), image);
    let classic = ClassicMetadata {
        session_timeout_ms: millis(member.session_timeout),
        protocols: member.protocols.clone(),
    };
    let subscription = Subscription {
        instance_id: member.instance_id.clone(),
        rack_id: subscribed.rack_id.as_deref().map(Arc::from),
        client_id: member.client_id.clone(),
        topics: subscribed.topics.iter().map(|topic| Arc::from(topic.as_str())).collect(),
        regex: Arc::default(),
        rebalance_timeout_ms: millis(member.rebalance_timeout),
        assignor: None,
        classic: Some(classic),
    };
    Some((subscription, assigned))
}

/// Builds a classic group from the classic-protocol members of a consumer group, leaving out those in
/// `removed`. Each member gets its target assignment, whatever it owns (`ClassicGroup.fromConsumerGroup`).
fn to_classic_group(
    id: &Arc<str>,
    group: &ConsumerGroup,
    removed: &[Arc<str>],
    groups: &Groups,
    image: &MetadataImage,
) -> ClassicGroup {
    let left = group.members.iter().filter(|(id, _)| !removed.contains(id));
    let members = left.filter_map(|(id, member)| {
        let subscribed = &member.subscription;
        let classic = member.subscription.classic.as_ref()?;
        let metadata = classic.protocols.first().map(|(_, metadata)| &metadata[..]).unwrap_or_default();
        let mut converted = Member::new(classic.protocols.clone());
        converted.instance_id = subscribed.instance_id.clone();
        converted.client_id = subscribed.client_id.clone();
        converted.session_timeout = from_millis(classic.session_timeout_ms);
        converted.rebalance_timeout = from_millis(subscribed.rebalance_timeout_ms);
        let target = group.targets.get(id).into_iter().flat_map(|target| target.iter());
        converted.assignment = encode_assignment(target, metadata, image);
        Some((id.clone(), converted))
    });
    let members: VecMap<Arc<str>, Member> = members.collect();
    // A group that is stored without a leader rebalances when it is loaded.
    let first = members.keys().min_by_key(|member| groups.timing.rank(member));
    let leader = first.filter(|_| !groups.defects.corrects(Hang::DowngradedGroup)).cloned();
    ClassicGroup::from_consumer_group(id.clone(), group.epoch.epoch, members, leader)
}

fn records_of(id: &Arc<str>, records: Vec<ConsumerRecord>) -> impl Iterator<Item = GroupRecord> {
    records.into_iter().map(|record| GroupRecord::Consumer { group: id.clone(), record })
}

/// Converts a non-empty classic group to a consumer group and adds the joining consumer to it. Members with a
/// pending JoinGroup or SyncGroup are told to rejoin.
///
/// # Errors
///
/// GROUP_ID_NOT_FOUND if the policy forbids upgrades, the group is too large, or its members' metadata is not
/// in the consumer format; UNKNOWN_SERVER_ERROR during the first rebalance since the group was empty, because it
/// has no protocol yet (`ConsumerGroup.fromClassicGroup`, seen with Kafka 4.4.0); or an error from
/// [`ConsumerGroup::admit`]. The group is then unchanged.
///
/// Differs from Kafka: a failed upgrade of a classic group does not tell the members with a pending JoinGroup
/// to rejoin.
pub(super) fn upgrade(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    id: &Arc<str>,
    heartbeat: &MemberHeartbeat<'_>,
    context: &mut CoordinatorContext<'_>,
) -> Result<(), ErrorCode> {
    let classic = &groups.classic.get(id).ok_or(ErrorCode::GroupIdNotFound)?.group;
    let is_small = classic.members().len() <= groups.config.group_consumer_max_size as usize;
    let is_allowed = groups.config.group_consumer_migration_policy.upgrades && is_small;
    if is_allowed && **classic.protocol_type() == *CONSUMER && classic.protocol().is_none() {
        context.out.emit(Observation::GroupUpgradeFailed { group: id.clone() });
        return Err(ErrorCode::UnknownServerError);
    }
    let converted = if is_allowed { to_consumer_records(classic, context.image) } else { None };
    let mut records = converted.ok_or(ErrorCode::GroupIdNotFound)?;
    let mut group = ConsumerGroup::default();
    for record in &records {
        group.replay(record, &groups.defects);
    }
    if groups.is_full(&group) {
        return Err(ErrorCode::GroupMaxSizeReached);
    }
    // Report the existing members first: the joining member may be one of them, and starts over.
    let mut events = vec![membership_snapshot(id, &group, context.image)];
    records.extend(group.admit(heartbeat, true)?);
    let tombstone = GroupRecord::Group { group: id.clone(), value: None };
    groups.append(
        coordinator_partition,
        [tombstone].into_iter().chain(records_of(id, records)).collect(),
        context,
    )?;
    groups.close_classic(id, context);
    if let Some(group) = groups.consumer_group(coordinator_partition, id) {
        events.push(membership_snapshot(id, group, context.image));
        let names: Vec<Arc<str>> = group.members.keys().cloned().collect();
        for member in &names {
            members.schedule_consumer_timeouts(groups, coordinator_partition, id, member, false, context);
        }
        groups.emit_on_commit(coordinator_partition, events, context);
    }
    Ok(())
}

/// Removes members from a consumer group. Downgrades the group to a classic group if only classic members
/// remain.
///
/// # Errors
///
/// The error of a failed append.
pub(super) fn remove_consumers(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    id: &Arc<str>,
    removed: &[Arc<str>],
    context: &mut CoordinatorContext<'_>,
) -> Result<(), ErrorCode> {
    if !downgrade(groups, members, coordinator_partition, id, removed, context)? {
        groups.update_consumer(coordinator_partition, id, context, |group| Ok(group.remove(removed)))?;
    }
    for member in removed {
        members.cancel_timeouts(id, member);
    }
    Ok(())
}

/// Converts a consumer group to a classic group if the policy allows it and only classic members remain
/// without those in `removed`. Returns whether it was converted.
///
/// # Errors
///
/// The error of a failed append.
pub(super) fn downgrade(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    id: &Arc<str>,
    removed: &[Arc<str>],
    context: &mut CoordinatorContext<'_>,
) -> Result<bool, ErrorCode> {
    let is_allowed = groups.config.group_consumer_migration_policy.downgrades;
    let group = groups
        .consumer_group(coordinator_partition, id)
        .filter(|group| is_allowed && group.is_classic_without(removed))
        .filter(|group| {
            group.members.len().saturating_sub(removed.len()) <= groups.config.group_max_size as usize
        });
    let Some(group) = group else { return Ok(false) };
    let classic = to_classic_group(id, group, removed, groups, context.image);
    let names: Vec<Arc<str>> = group.members.keys().cloned().collect();
    let events =
        vec![downgrade_event(id, group, removed), Observation::GroupDowngraded { group: id.clone() }];
    let stored = GroupRecord::Group { group: id.clone(), value: Some(classic.to_stored(context.now)) };
    groups.append(
        coordinator_partition,
        records_of(id, group.tombstones()).chain([stored]).collect(),
        context,
    )?;
    for member in &names {
        members.cancel_timeouts(id, member);
    }
    groups.classic.insert(id.clone(), LoadedGroup { partition: coordinator_partition, group: classic });
    groups.emit_on_commit(coordinator_partition, events, context);
    groups.update_classic(id, context, |group, group_context| {
        group.rebalance_after_downgrade(group_context);
        Persist::No
    });
    Ok(true)
}

#[cfg(test)]
mod tests;
