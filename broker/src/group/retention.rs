//! Expiration of committed offsets, and their removal when a topic is deleted (OFF-4, KIP-211).

use std::sync::Arc;

use super::groups::{Groups, PendingOperation};
use super::record::GroupRecord;
use super::scope::Scope;
use super::shard::{GroupOffsets, GroupShard};
use crate::defects::Defect;
use crate::ids::TopicPartition;
use crate::trace::Observation;

/// Deletes all committed offsets of deleted topics, so that a topic re-created with the same name starts
/// without offsets (`GroupCoordinatorService.onPartitionsDeleted`).
pub(super) fn forget_topics(groups: &mut Groups, gone: &[Arc<str>], scope: &mut Scope<'_>) {
    let of_them = |shard: &GroupShard| -> Vec<GroupRecord> {
        let offsets =
            shard.offsets.iter().flat_map(|(group, offsets)| offsets.keys().map(move |key| (group, key)));
        let of_them = offsets.filter(|(_, (topic, _))| gone.contains(topic));
        let record = |(group, (topic, partition)): (&Arc<str>, &(Arc<str>, i32))| {
            let (group, topic) = (group.clone(), topic.clone());
            GroupRecord::Offset { group, topic, partition: *partition, value: None }
        };
        of_them.map(record).collect()
    };
    let shards: Vec<_> =
        groups.runtime.partitions().map(|(partition, shard)| (partition, of_them(&shard.written))).collect();
    for (partition, records) in shards.into_iter().filter(|(_, records)| !records.is_empty()) {
        for record in &records {
            if let GroupRecord::Offset { group, topic, partition, .. } = record {
                let (group, partition) = (group.clone(), TopicPartition::new(topic.clone(), *partition));
                scope.out.fact(Observation::OffsetForgotten { group, partition });
            }
        }
        groups.write(partition, records, PendingOperation::NoResponse, scope);
    }
}

/// Expires offsets older than `offsets.retention.minutes`. For an empty group the age counts from when the
/// last member left. In a non-empty group only offsets of unsubscribed topics expire. An empty group with no
/// offsets left is deleted. Nothing expires while a classic group rebalances
/// (`ClassicGroup.offsetExpirationCondition`).
///
/// A consumer group does not persist when it became empty, so its offsets age from their commit time, as in
/// Kafka.
pub(super) fn expire_offsets(groups: &mut Groups, scope: &mut Scope<'_>) {
    let now_ms = scope.now.as_unix_ms();
    let oldest_ms = now_ms - i64::try_from(groups.config.offsets_retention.as_millis()).unwrap_or(i64::MAX);
    let expires_in_use = groups.defects.has(Defect::OffsetsExpireInUse);
    for id in groups.group_ids() {
        let Some(readers) = groups.readers(&id, scope.image).filter(|readers| !readers.is_rebalancing) else {
            continue;
        };
        let Ok(shard) = groups.runtime.shard(readers.coordinator_partition) else { continue };
        let nothing = GroupOffsets::new();
        let offsets = shard.written.offsets.get(&id).unwrap_or(&nothing);
        // For an empty classic group, the stored timestamp is when the last member left.
        let left_ms = shard.written.groups.get(&id).map_or(0, |stored| stored.state_timestamp_ms);
        let is_over = |(topic, _): &(Arc<str>, i32), committed_ms: i64| {
            (!readers.read(topic) || expires_in_use)
                && committed_ms.max(if readers.is_empty { left_ms } else { 0 }) <= oldest_ms
        };
        let records: Vec<GroupRecord> = offsets
            .iter()
            .filter(|(key, offset)| is_over(key, offset.commit_timestamp_ms))
            .filter(|((topic, partition), _)| !shard.written.pending.has(&id, topic, *partition))
            .map(|((topic, partition), _)| {
                let (group, topic) = (id.clone(), topic.clone());
                GroupRecord::Offset { group, topic, partition: *partition, value: None }
            })
            .collect();
        // Source: `OffsetMetadataManager.cleanupExpiredOffsets`.
        let is_gone =
            readers.is_empty && records.len() == offsets.len() && !shard.written.pending.has_any(&id);
        if !records.is_empty() {
            groups.write(readers.coordinator_partition, records, PendingOperation::NoResponse, scope);
        }
        if is_gone {
            groups.forget_group(readers.coordinator_partition, &id, scope);
        }
    }
}
