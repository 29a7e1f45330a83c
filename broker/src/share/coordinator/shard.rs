//! The state replayed from one partition of `__share_group_state`, and the rules for changing it
//! (`ShareCoordinatorShard`).

use std::cmp::Ordering;

use bytes::Bytes;

use super::record::{ShareSnapshot, ShareStateRecord, ShareUpdate};
use crate::collections::VecMap;
use crate::coordinator::{Shard, ShardLoadError};
use crate::ids::{NO_EPOCH, Offset};
use crate::metadata::MetadataImage;
use crate::records;
use crate::share::state::{PartitionState, ShareKey, StateOperation, merge};
use crate::time::{Duration, Instant};
use crate::wire::ErrorCode;
use crate::wire::share::{CompleteCount, StateBatch};

/// The start offset of a share-partition that has none.
const NO_START_OFFSET: Offset = -1;

#[derive(Debug, Clone)]
struct Stored {
    /// The last snapshot, with the updates after it applied.
    current: ShareSnapshot,
    updates: u32,
}

impl Stored {
    fn apply(&mut self, update: &ShareUpdate) {
        let current = &mut self.current;
        current.leader_epoch = update.leader_epoch;
        current.start_offset = update.start_offset;
        current.complete_count = update.complete_count;
        current.batches = merge(&current.batches, &update.batches, update.start_offset);
        self.updates += 1;
    }

    fn state(&self) -> PartitionState {
        let ShareSnapshot { state_epoch, leader_epoch, start_offset, complete_count, .. } = self.current;
        PartitionState {
            state_epoch,
            leader_epoch,
            start_offset,
            complete_count,
            batches: self.current.batches.clone(),
        }
    }

    /// Fails if a newer leader or a newer initialization has replaced the writer of a change.
    fn check_epochs(&self, change: &PartitionState) -> Result<(), ErrorCode> {
        let is_fenced = |requested, stored| requested != NO_EPOCH && requested < stored;
        if is_fenced(change.leader_epoch, self.current.leader_epoch) {
            return Err(ErrorCode::FencedLeaderEpoch);
        }
        if is_fenced(change.state_epoch, self.current.state_epoch) {
            Err(ErrorCode::FencedStateEpoch)
        } else {
            Ok(())
        }
    }

    /// Returns the update for a change. A late write moves neither the start offset nor the count backwards.
    fn update_for(&self, change: &PartitionState) -> ShareUpdate {
        let current = &self.current;
        let start_offset = change.start_offset.max(current.start_offset);
        ShareUpdate {
            snapshot_epoch: current.snapshot_epoch,
            leader_epoch: change.leader_epoch.max(current.leader_epoch),
            start_offset,
            batches: merge(&[], &change.batches, start_offset),
            complete_count: match change.start_offset.cmp(&current.start_offset) {
                Ordering::Less => current.complete_count,
                Ordering::Equal => change.complete_count.max(current.complete_count),
                Ordering::Greater => change.complete_count,
            },
        }
    }

    /// Returns the record that stores a change: an update, or a snapshot if there have been enough updates.
    fn record_for(
        &self,
        key: &ShareKey,
        change: &PartitionState,
        most_updates: u32,
        now: Instant,
    ) -> ShareStateRecord {
        let update = self.update_for(change);
        if self.updates < most_updates {
            return ShareStateRecord::update(key, update);
        }
        let mut next = self.clone();
        next.apply(&update);
        let snapshot = ShareSnapshot { create_timestamp_ms: now.as_unix_ms(), ..next.snapshot(now) };
        ShareStateRecord::snapshot(key, Some(snapshot))
    }

    fn snapshot(&self, now: Instant) -> ShareSnapshot {
        let snapshot_epoch = self.current.snapshot_epoch.wrapping_add(1);
        ShareSnapshot { snapshot_epoch, write_timestamp_ms: now.as_unix_ms(), ..self.current.clone() }
    }
}

/// The share-partitions that are stored in one partition.
#[derive(Debug, Clone, Default)]
pub(super) struct ShareShard(VecMap<ShareKey, Stored>);

impl ShareShard {
    /// Returns the record that an operation writes, if any, and the state that it returns.
    ///
    /// # Errors
    ///
    /// INVALID_REQUEST for invalid values or a share-partition that is not initialized, FENCED_LEADER_EPOCH,
    /// FENCED_STATE_EPOCH, or UNKNOWN_TOPIC_OR_PARTITION.
    pub fn decide(
        &self,
        key: &ShareKey,
        operation: StateOperation,
        updates_per_snapshot: u32,
        image: &MetadataImage,
        now: Instant,
    ) -> Result<(Option<ShareStateRecord>, PartitionState), ErrorCode> {
        let stored = self.0.get(key);
        self.validate(key, &operation)?;
        image.partition(&key.partition.0, key.partition.1).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let write = |change: &PartitionState| {
            stored.map(|stored| stored.record_for(key, change, updates_per_snapshot, now))
        };
        let none = PartitionState { start_offset: NO_START_OFFSET, ..PartitionState::default() };
        Ok(match operation {
            StateOperation::Initialize { state_epoch, start_offset } => {
                let snapshot = ShareSnapshot {
                    snapshot_epoch: stored.map_or(0, |stored| stored.current.snapshot_epoch.wrapping_add(1)),
                    state_epoch,
                    leader_epoch: 0,
                    start_offset,
                    complete_count: CompleteCount(if start_offset == NO_START_OFFSET { -1 } else { 0 }),
                    create_timestamp_ms: now.as_unix_ms(),
                    write_timestamp_ms: now.as_unix_ms(),
                    batches: Vec::new(),
                };
                (Some(ShareStateRecord::snapshot(key, Some(snapshot))), none)
            }
            // The new leader's epoch is stored, so that the old one stays fenced after a failover (KAFKA-17796).
            StateOperation::Read { leader_epoch } => {
                let state = stored.map_or(none.clone(), Stored::state);
                let is_new_leader = leader_epoch > state.leader_epoch;
                let record =
                    if is_new_leader { write(&PartitionState { leader_epoch, ..none }) } else { None };
                (record, state)
            }
            StateOperation::Write(change) => (write(&change), none),
            StateOperation::Delete => (stored.map(|_| ShareStateRecord::snapshot(key, None)), none),
            StateOperation::Summarize => (None, stored.map_or(none, Stored::state)),
        })
    }

    fn validate(&self, key: &ShareKey, operation: &StateOperation) -> Result<(), ErrorCode> {
        let is_valid = |batch: &StateBatch| {
            (0..=batch.last_offset).contains(&batch.first_offset) && batch.last_offset < Offset::MAX
        };
        let epochs = |state_epoch, leader_epoch| PartitionState {
            state_epoch,
            leader_epoch,
            ..PartitionState::default()
        };
        if key.partition.1 < 0 {
            return Err(ErrorCode::InvalidRequest);
        }
        match (operation, self.0.get(key)) {
            (StateOperation::Read { .. } | StateOperation::Write(_), None) => Err(ErrorCode::InvalidRequest),
            (StateOperation::Write(change), _) if !change.batches.iter().all(is_valid) => {
                Err(ErrorCode::InvalidRequest)
            }
            (StateOperation::Write(change), Some(stored)) => stored.check_epochs(change),
            (StateOperation::Read { leader_epoch }, Some(stored)) => {
                stored.check_epochs(&epochs(NO_EPOCH, *leader_epoch))
            }
            (StateOperation::Initialize { state_epoch, .. }, Some(stored)) => {
                stored.check_epochs(&epochs(*state_epoch, NO_EPOCH))
            }
            _ => Ok(()),
        }
    }

    /// Returns the tombstones of the share-partitions whose topics no longer exist.
    pub fn tombstones_of_deleted_topics(&self, image: &MetadataImage) -> Vec<ShareStateRecord> {
        let deleted = self.0.keys().filter(|key| image.topic(&key.partition.0).is_none());
        deleted.map(|key| ShareStateRecord::snapshot(key, None)).collect()
    }

    /// Returns new snapshots of the share-partitions whose last one is at least `age` old, so that the old ones can be
    /// pruned. Returns none if all are still idle since this was last done.
    pub fn snapshots_of_idle(&self, age: Duration, now: Instant) -> Vec<ShareStateRecord> {
        let is_copy = |stored: &Stored| {
            stored.updates == 0 && stored.current.create_timestamp_ms != stored.current.write_timestamp_ms
        };
        if self.0.values().all(is_copy) {
            return Vec::new();
        }
        let old = self.0.iter().filter(|(_, stored)| {
            now.as_unix_ms() - stored.current.write_timestamp_ms >= age.as_millis() as i64
        });
        old.map(|(key, stored)| ShareStateRecord::snapshot(key, Some(stored.snapshot(now)))).collect()
    }
}

impl Shard for ShareShard {
    type Record = ShareStateRecord;

    fn encode(record: &ShareStateRecord) -> (Bytes, Option<Bytes>) {
        records::encode(record)
    }

    fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<ShareStateRecord>, ShardLoadError> {
        Ok(records::decode(key, value)?)
    }

    fn replay(&mut self, record: &ShareStateRecord) {
        let key = record.key();
        match (record, self.0.get_mut(&key)) {
            (ShareStateRecord::Snapshot { value: Some(snapshot), .. }, _) => {
                self.0.insert(key, Stored { current: snapshot.clone(), updates: 0 });
            }
            (ShareStateRecord::Snapshot { value: None, .. }, _) => _ = self.0.remove(&key),
            (ShareStateRecord::Update { value: Some(update), .. }, Some(stored)) => stored.apply(update),
            // The snapshot before this update was pruned, so a later one follows.
            (ShareStateRecord::Update { .. }, _) => {}
        }
    }
}
