//! Followers whose fetch offset is only in the object store (`TierStateMachine`, KIP-405, KIP-1023).
//!
//! Differs from Kafka: OFFSET_MOVED_TO_TIERED_STORAGE carries the offsets at which the follower can start, so
//! that it needs no ListOffsets and OffsetForLeaderEpoch requests.

use crate::ids::{LeaderEpoch, NO_EPOCH, Offset};
use crate::io::Disk;
use crate::log::{LogSnapshot, PartitionLog, batches};
use crate::replica::partitions::{PartitionEvent, Partitions};
use crate::replica::{PartitionKey, Scope};
use crate::tiered::{CallId, Pool};
use crate::time::Instant;
use crate::wire::messages::fetch_response::PartitionData;

/// Adds the leader's local log start offset and its first offset that awaits an upload to a response, each with the
/// leader epoch of the record before it.
pub(in crate::replica) fn add_start_hints(data: &mut PartitionData, log: &PartitionLog) {
    let with_epoch = |offset: Offset| (offset, log.epoch_of(offset - 1).unwrap_or(NO_EPOCH));
    let local = log.local_log_start_offset();
    let pending =
        Some(log.highest_uploaded_offset() + 1).filter(|next| (local..=log.high_watermark()).contains(next));
    data.log_start_offset = log.log_start_offset();
    (data.diverging_epoch.end_offset, data.diverging_epoch.epoch) = with_epoch(local);
    (data.snapshot_id.end_offset, data.snapshot_id.epoch) = with_epoch(pending.unwrap_or(local));
}

/// A follower's read of the state at which its local log restarts.
#[derive(Debug)]
pub(in crate::replica) struct RemoteStart {
    pub call: CallId,
    log_start: Offset,
    offset: Offset,
    /// The leader epoch of the record before `offset`.
    epoch: LeaderEpoch,
}

impl RemoteStart {
    /// Starts the read for a response with OFFSET_MOVED_TO_TIERED_STORAGE.
    pub fn begin(
        key: &PartitionKey,
        data: &PartitionData,
        partitions: &mut Partitions,
        now: Instant,
    ) -> RemoteStart {
        let log = &partitions[key].log;
        let is_empty = log.log_start_offset() == log.log_end_offset();
        let (offset, epoch) = if is_empty && partitions.config().starts_at_last_tiered_offset {
            (data.snapshot_id.end_offset, data.snapshot_id.epoch)
        } else {
            (data.diverging_epoch.end_offset, data.diverging_epoch.epoch)
        };
        let id = log.id().clone();
        let call = partitions.remote.calls.start(Pool::Fetchers, &id, now);
        RemoteStart { call, log_start: data.log_start_offset, offset, epoch }
    }

    /// Restarts the local log after the call has succeeded. Returns `false` if the segment is unknown or gone.
    pub fn finish(&self, key: &PartitionKey, partitions: &mut Partitions, scope: &mut Scope<'_>) -> bool {
        let Some((state, log)) = self.state(key, partitions, scope.disk).zip(partitions.log_mut(key)) else {
            return false;
        };
        if let Err(error) = log.start_from_remote(self.log_start, self.offset, state, scope.disk, scope.out) {
            scope.out.fail_log_dir(log.log_dir(), format!("failed to copy to {}", log.id()), error);
        }
        partitions.push_event(*key, PartitionEvent::HighWatermark);
        true
    }

    fn state(&self, key: &PartitionKey, partitions: &Partitions, disk: &dyn Disk) -> Option<LogSnapshot> {
        let remote =
            partitions.remote_log(key).ok().filter(|remote| remote.log.settings().tiering.is_some())?;
        let segment = remote.segments.find(self.epoch, self.offset - 1)?;
        let mut state = segment.indexes(disk).ok()?.before;
        let all = batches(segment.records(disk).ok()?).map_while(Result::ok);
        for batch in all.take_while(|batch| batch.header.base_offset < self.offset) {
            state.apply(&batch);
        }
        Some(state)
    }
}
