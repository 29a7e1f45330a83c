//! Converts a consumer group's records to the events that observers receive once the records are committed.

use std::sync::Arc;

use super::group::ConsumerGroup;
use super::heartbeat::JOIN_EPOCH;
use super::member::Assignment;
use super::record::ConsumerRecord;
use crate::collections::VecSet;
use crate::ids::{LogId, TopicPartition};
use crate::metadata::{MetadataImage, TopicImage};
use crate::replica::PartitionKey;
use crate::trace::{MemberSnapshot, Observation};

/// Resolves partitions from topic ids to topic names, omitting topics that do not exist. Consecutive
/// partitions of a topic share one lookup.
fn named<'a>(
    partitions: impl Iterator<Item = &'a PartitionKey>,
    image: &'a MetadataImage,
) -> impl Iterator<Item = (&'a TopicImage, TopicPartition)> {
    let mut last: Option<&TopicImage> = None;
    partitions.filter_map(move |(id, number)| {
        last = last.filter(|topic| topic.id == *id).or_else(|| image.topic(id));
        last.map(|topic| (topic, TopicPartition::new(topic.name.clone(), *number)))
    })
}

/// Converts partitions to the log ids that identify them in trace events, omitting topics that do not exist.
fn logs<'a>(partitions: impl Iterator<Item = &'a PartitionKey>, image: &'a MetadataImage) -> Vec<LogId> {
    named(partitions, image).map(|(topic, partition)| LogId { partition, topic_id: topic.id }).collect()
}

/// Returns the trace events for `records`, which must already have been applied to `group`.
pub fn events(
    id: &Arc<str>,
    group: &ConsumerGroup,
    records: &[ConsumerRecord],
    image: &MetadataImage,
) -> Vec<Observation> {
    if records.contains(&ConsumerRecord::Group { value: None }) {
        return vec![membership_snapshot(id, group, image)];
    }
    let mut events = Vec::new();
    if records.iter().any(|record| matches!(record, ConsumerRecord::TargetEpoch { value: Some(_) })) {
        let empty = Assignment::new();
        let targets = group.members.keys().map(|member| {
            let target = group.targets.get(member).unwrap_or(&empty);
            let mut partitions = Vec::with_capacity(target.len());
            partitions.extend(named(target.iter(), image).map(|(_, partition)| partition));
            (member.clone(), partitions)
        });
        events.push(Observation::GroupTarget {
            group: id.clone(),
            group_epoch: group.target_epoch,
            assignment: targets.collect(),
        });
    }
    let touched = records.iter().filter_map(|record| match record {
        ConsumerRecord::Current { member, .. } => Some(member),
        _ => None,
    });
    let touched: VecSet<&Arc<str>> = touched.collect();
    if !touched.is_empty() {
        events.push(members(id, group, touched.into_iter(), false, image));
    }
    events
}

/// Returns a trace event with the group's complete membership, for observers that may have missed updates.
/// For an empty group it resets what they know.
pub fn membership_snapshot(id: &Arc<str>, group: &ConsumerGroup, image: &MetadataImage) -> Observation {
    members(id, group, group.members.keys(), true, image)
}

/// Returns the trace event for a heartbeat accepted in `epoch`, or none if `epoch` is the join epoch or the
/// member's `current` epoch.
pub fn accepted_heartbeat(id: &Arc<str>, member: &Arc<str>, epoch: i32, current: i32) -> Vec<Observation> {
    if epoch == JOIN_EPOCH || epoch == current {
        return Vec::new();
    }
    vec![Observation::HeartbeatInOtherEpoch { group: id.clone(), member: member.clone(), epoch }]
}

/// Returns the trace event for a downgrade in which the members in `removed` are removed and the others
/// continue as a classic group.
pub fn downgrade_event(id: &Arc<str>, group: &ConsumerGroup, removed: &[Arc<str>]) -> Observation {
    let removed = removed.iter().map(|member| MemberSnapshot {
        member: member.clone(),
        instance: None,
        epoch: None,
        partitions: Vec::new(),
    });
    let group_epoch = group.epoch.epoch;
    let members = removed.collect();
    Observation::GroupMembers { group: id.clone(), group_epoch, is_all: false, members }
}

fn members<'a>(
    id: &Arc<str>,
    group: &ConsumerGroup,
    touched: impl Iterator<Item = &'a Arc<str>>,
    is_all: bool,
    image: &MetadataImage,
) -> Observation {
    let member = |member: &Arc<str>| {
        let current = group.members.get(member).map(|state| &state.current);
        MemberSnapshot {
            member: member.clone(),
            instance: group.members.get(member).and_then(|state| state.subscription.instance_id.clone()),
            epoch: current.map(|current| current.epoch),
            partitions: current.map(|current| logs(current.held(), image)).unwrap_or_default(),
        }
    };
    Observation::GroupMembers {
        group: id.clone(),
        group_epoch: group.epoch.epoch,
        is_all,
        members: touched.map(member).collect(),
    }
}
