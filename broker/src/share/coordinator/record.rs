//! The records of `__share_group_state`, in Kafka's formats.

use std::sync::Arc;

use crate::ids::{LeaderEpoch, Offset, TopicId};
use crate::records::{coordinator_records, record};
use crate::share::ShareKey;
use crate::wire::share::{CompleteCount, StateBatch};

coordinator_records! {
    /// A record of `__share_group_state`. A snapshot without a value deletes the share-partition.
    pub enum ShareStateRecord {
        /// The whole state of a share-partition (`ShareSnapshotKey`).
        Snapshot { group: Arc<str>, topic: TopicId, partition: i32 } = 0 => ShareSnapshot, flexible 0;
        /// A change since its last snapshot (`ShareUpdateKey`).
        Update { group: Arc<str>, topic: TopicId, partition: i32 } = 1 => ShareUpdate, flexible 0;
    }
}

impl ShareStateRecord {
    pub(super) fn snapshot(key: &ShareKey, value: Option<ShareSnapshot>) -> ShareStateRecord {
        ShareStateRecord::Snapshot {
            group: key.group.clone(),
            topic: key.partition.0,
            partition: key.partition.1,
            value,
        }
    }

    pub(super) fn update(key: &ShareKey, value: ShareUpdate) -> ShareStateRecord {
        let group = key.group.clone();
        let (topic, partition) = key.partition;
        ShareStateRecord::Update { group, topic, partition, value: Some(value) }
    }

    pub(super) fn key(&self) -> ShareKey {
        let (ShareStateRecord::Snapshot { group, topic, partition, .. }
        | ShareStateRecord::Update { group, topic, partition, .. }) = self;
        ShareKey::new(group, *topic, *partition)
    }
}

record! {
    /// The whole state of a share-partition (`ShareSnapshotValue`).
    pub struct ShareSnapshot {
        /// The number of earlier snapshots.
        snapshot_epoch: i32,
        /// The epoch of the last initialization.
        state_epoch: i32,
        /// The epoch of the last leader that read or wrote the state.
        leader_epoch: LeaderEpoch,
        /// The start offset, or -1 if none is stored.
        start_offset: Offset,
        /// When the state was first written as a snapshot, in milliseconds since the Unix epoch.
        create_timestamp_ms: i64,
        /// When this snapshot was written. It is later if the share-partition was idle.
        write_timestamp_ms: i64,
        /// The states of the records from the start offset on.
        batches: Vec<StateBatch>,
    } tagged {
        /// The number of complete deliveries from the start offset on.
        0 => complete_count: CompleteCount,
    }
}

record! {
    /// A change of a share-partition (`ShareUpdateValue`).
    pub struct ShareUpdate {
        /// The epoch of the snapshot that it follows.
        snapshot_epoch: i32,
        /// The epoch of the leader that read or wrote the state.
        leader_epoch: LeaderEpoch,
        /// The start offset, or -1 if none is stored.
        start_offset: Offset,
        /// The records whose state has changed.
        batches: Vec<StateBatch>,
    } tagged {
        /// The number of complete deliveries from the start offset on.
        0 => complete_count: CompleteCount,
    }
}
