//! The reads from the object store that a ShareFetch request waits for (KAFKA-19019, KAFKA-19291).
//!
//! Differs from Kafka: the remote reads of ShareFetch requests do not share their threads with those of Fetch
//! requests.

use bytes::Bytes;

use super::LeaderContext;
use super::partitions::SharePartitions;
use super::request::PendingRequest;
use crate::ids::Offset;
use crate::replica::PartitionKey;
use crate::tiered::{Pool, RemoteRecords, TieredChange};
use crate::wire::ErrorCode;

/// Starts a read at each of these positions that is only in the store, unless the request has reads already. Returns
/// whether it must wait for them, which it does for `remote.fetch.max.wait.ms` beyond its own time.
pub(super) fn must_wait(
    request: &mut PendingRequest,
    positions: impl Iterator<Item = (PartitionKey, Offset)>,
    partitions: &mut SharePartitions,
    context: &LeaderContext<'_>,
) -> bool {
    let Some((limits, _)) = &mut request.fetch else { return false };
    if request.remote_reads.is_empty() {
        for (key, offset) in positions {
            if let Some(remote) = context.replica.remote_log(&key)
                && remote.log.is_remote(offset)
                && remote.segment_at(offset).is_some()
            {
                let call = partitions.store.start(Pool::Readers, remote.log.id(), context.now);
                request.remote_reads.insert(key, call);
            }
        }
        if !request.remote_reads.is_empty() {
            limits.deadline = limits.deadline.max(context.now) + partitions.broker.remote_fetch_max_wait;
        }
    }
    context.now < limits.deadline && !are_done(request, partitions)
}

/// Returns whether none of a request's reads is still running.
pub(super) fn are_done(request: &PendingRequest, partitions: &SharePartitions) -> bool {
    request.remote_reads.values().all(|call| partitions.store.result(*call).is_some())
}

/// Returns the batches of a partition's read, unless it is late or has failed. A failure is the partition's error.
pub(super) fn read(
    request: &mut PendingRequest,
    key: PartitionKey,
    offset: Offset,
    max_bytes: usize,
    at_least_one: bool,
    partitions: &SharePartitions,
    context: &mut LeaderContext<'_>,
) -> Option<Bytes> {
    let remote = context.replica.remote_log(&key)?;
    let result = partitions.store.result(*request.remote_reads.get(&key)?);
    if result == Some(Ok(()))
        && let Ok(RemoteRecords { segment, offsets, records }) =
            remote.read(offset, max_bytes, at_least_one, context.disk)
    {
        if !offsets.is_empty() {
            TieredChange::Read { segment, offsets }.emit(remote.log.id(), context.out);
        }
        return Some(records);
    }
    if result.is_some() {
        request.fail_fetch(key, ErrorCode::UnknownServerError);
    }
    let client_id = request.member.group.clone();
    let timeout = result.is_none().then_some(partitions.broker.remote_fetch_max_wait);
    TieredChange::ReadFailed { client_id, offset, timeout }.emit(remote.log.id(), context.out);
    None
}
