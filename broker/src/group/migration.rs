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

use super::classic::{CONSUMER, ClassicGroup, GroupState, Member, Store, from_millis, millis};
use super::consumer::{
    Assignment, ClassicMetadata, ConsumerGroup, ConsumerRecord, CurrentAssignment, GroupEpoch,
    MemberHeartbeat, Subscription, TargetEpoch, by_id, encode_assignment, everything, hash, without,
};
use super::groups::{Groups, LoadedGroup};
use super::members::Members;
use super::record::GroupRecord;
use super::scope::Scope;
use crate::collections::VecSet;
use crate::metadata::MetadataImage;
use crate::wire::messages::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use crate::wire::{ErrorCode, decode_versioned};

/// Returns the records that convert a classic group to a consumer group. The generation becomes the group
/// epoch and every member keeps its assignment. Returns `None` if the protocol type is not `consumer` or
/// [`consumer_of`] rejects a member.
fn consumers_of(group: &ClassicGroup, image: &MetadataImage) -> Option<Vec<ConsumerRecord>> {
    if **group.protocol_type() != *CONSUMER {
        return None;
    }
    let epoch = group.generation();
    let (mut records, mut topics) = (Vec::new(), VecSet::new());
    for (id, member) in group.members() {
        let (subscription, assigned) = consumer_of(member, group.protocol(), image)?;
        topics.extend(subscription.topics.iter().cloned());
        let current = CurrentAssignment {
            epoch,
            previous_epoch: epoch,
            assigned: assigned.clone(),
            ..Default::default()
        };
        let current = current.dated(&Default::default(), epoch);
        records.extend([
            ConsumerRecord::Member { member: id.clone(), value: Some(subscription) },
            ConsumerRecord::Target { member: id.clone(), value: Some(assigned) },
            ConsumerRecord::Current { member: id.clone(), value: Some(current) },
        ]);
    }
    // A rebalance in progress must still complete: a metadata hash of 0 forces a new group epoch.
    let is_stable = group.state() == GroupState::Stable;
    let metadata_hash = if is_stable { hash(topics.iter(), image) } else { 0 };
    let group_epoch = ConsumerRecord::Group { value: Some(GroupEpoch { epoch, metadata_hash }) };
    records.extend([
        group_epoch,
        ConsumerRecord::TargetEpoch { value: Some(TargetEpoch { epoch, timestamp_ms: 0 }) },
    ]);
    Some(records)
}

/// Decodes a classic member's subscription and assignment. Returns `None` if either cannot be decoded, or if
/// the assignment has user data, which the conversion would lose.
fn consumer_of(
    member: &Member,
    protocol: Option<&Arc<str>>,
    image: &MetadataImage,
) -> Option<(Subscription, Assignment)> {
    let protocol = protocol.or(member.protocols.first().map(|(name, _)| name))?;
    let wants: ConsumerProtocolSubscription = decode_versioned(member.metadata(protocol)).ok()?;
    let has: ConsumerProtocolAssignment = match member.assignment.is_empty() {
        true => ConsumerProtocolAssignment::default(),
        false => decode_versioned(member.assignment.clone()).ok()?,
    };
    if has.user_data.is_some_and(|data| !data.is_empty()) {
        return None;
    }
    let topics = has.assigned_partitions.iter();
    let assigned = by_id(topics.map(|topic| (topic.topic.as_str(), &topic.partitions[..])), image);
    let classic = ClassicMetadata {
        session_timeout_ms: millis(member.session_timeout),
        protocols: member.protocols.clone(),
    };
    let subscription = Subscription {
        instance_id: member.instance_id.clone(),
        rack_id: wants.rack_id.as_deref().map(Arc::from),
        client_id: member.client_id.clone(),
        topics: wants.topics.iter().map(|topic| Arc::from(topic.as_str())).collect(),
        regex: Arc::default(),
        rebalance_timeout_ms: millis(member.rebalance_timeout),
        assignor: None,
        classic: Some(classic),
    };
    Some((subscription, assigned))
}

/// Builds a classic group from the classic-protocol members of a consumer group, leaving out those in `gone`.
///
/// Differs from Kafka: members keep their current assignment, not their target assignment. Neither is sent to
/// them before the rebalance completes, but the group may be upgraded again before that, and partitions that
/// they still own must then not be assigned to other members.
fn classic_of(
    id: &Arc<str>,
    group: &ConsumerGroup,
    gone: &[Arc<str>],
    image: &MetadataImage,
) -> ClassicGroup {
    let left = group.members.iter().filter(|(id, _)| !gone.contains(id));
    let members = left.filter_map(|(id, member)| {
        let (wants, classic) = (&member.subscription, member.subscription.classic.as_ref()?);
        let metadata = classic.protocols.first().map(|(_, metadata)| &metadata[..]).unwrap_or_default();
        let mut converted = Member::new(classic.protocols.clone());
        converted.instance_id = wants.instance_id.clone();
        converted.client_id = wants.client_id.clone();
        converted.session_timeout = from_millis(classic.session_timeout_ms);
        converted.rebalance_timeout = from_millis(wants.rebalance_timeout_ms);
        converted.assignment = encode_assignment(member.current.held(), metadata, image);
        Some((id.clone(), converted))
    });
    ClassicGroup::of_consumers(id.clone(), group.epoch.epoch, members.collect())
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
/// in the consumer format; or an error from [`ConsumerGroup::admit`]. The group is then unchanged.
pub(super) fn upgrade(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    id: &Arc<str>,
    beat: &MemberHeartbeat<'_>,
    scope: &mut Scope<'_>,
) -> Result<(), ErrorCode> {
    let classic = &groups.classic.get(id).ok_or(ErrorCode::GroupIdNotFound)?.group;
    let is_small = classic.members().len() <= groups.config.group_consumer_max_size as usize;
    let is_allowed = groups.config.group_consumer_migration_policy.upgrades && is_small;
    let converted = is_allowed.then(|| consumers_of(classic, scope.image)).flatten();
    let mut records = converted.ok_or(ErrorCode::GroupIdNotFound)?;
    let mut group = ConsumerGroup::default();
    records.iter().for_each(|record| group.replay(record, &groups.defects));
    if groups.is_full(&group) {
        return Err(ErrorCode::GroupMaxSizeReached);
    }
    // Report the existing members first: the joining member may be one of them, and starts over.
    let mut facts = vec![everything(id, &group, scope.image)];
    records.extend(group.admit(beat, true)?);
    let gone = GroupRecord::Group { group: id.clone(), value: None };
    groups.append(
        coordinator_partition,
        [gone].into_iter().chain(records_of(id, records)).collect(),
        scope,
    )?;
    groups.close_classic(id, scope);
    if let Some(group) = groups.consumer_group(coordinator_partition, id) {
        facts.push(everything(id, group, scope.image));
        let names: Vec<Arc<str>> = group.members.keys().cloned().collect();
        names.iter().for_each(|member| {
            members.expect_consumer(groups, coordinator_partition, id, member, false, scope)
        });
        groups.state(coordinator_partition, facts, scope);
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
    gone: &[Arc<str>],
    scope: &mut Scope<'_>,
) -> Result<(), ErrorCode> {
    if !downgrade(groups, members, coordinator_partition, id, gone, scope)? {
        groups.advance(coordinator_partition, id, scope, |group| Ok(group.remove(gone)))?;
    }
    gone.iter().for_each(|member| members.expect_nothing(id, member));
    Ok(())
}

/// Converts a consumer group to a classic group if the policy allows it and only classic members remain
/// without those in `gone`. Returns whether it was converted.
///
/// # Errors
///
/// The error of a failed append.
pub(super) fn downgrade(
    groups: &mut Groups,
    members: &mut Members,
    coordinator_partition: i32,
    id: &Arc<str>,
    gone: &[Arc<str>],
    scope: &mut Scope<'_>,
) -> Result<bool, ErrorCode> {
    let is_allowed = groups.config.group_consumer_migration_policy.downgrades;
    let group = groups
        .consumer_group(coordinator_partition, id)
        .filter(|group| is_allowed && group.is_classic_without(gone));
    let Some(group) = group else { return Ok(false) };
    let classic = classic_of(id, group, gone, scope.image);
    let names: Vec<Arc<str>> = group.members.keys().cloned().collect();
    let fact = without(id, group, gone);
    let stored = GroupRecord::Group { group: id.clone(), value: Some(classic.to_stored(scope.now)) };
    groups.append(
        coordinator_partition,
        records_of(id, group.dissolve()).chain([stored]).collect(),
        scope,
    )?;
    names.iter().for_each(|member| members.expect_nothing(id, member));
    groups.classic.insert(id.clone(), LoadedGroup { partition: coordinator_partition, group: classic });
    groups.state(coordinator_partition, vec![fact], scope);
    groups.act(id, scope, |group, turn| {
        group.wake(turn);
        Store::No
    });
    Ok(true)
}

#[cfg(test)]
mod tests;
