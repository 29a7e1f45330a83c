//! WriteTxnMarkers: the transaction coordinator ends a transaction in the partitions that this broker leads
//! (TXN-5, TXN-6).

use crate::log::Marker;
use crate::replica::delayed_produce::{AwaitedOffset, DelayedProduce, PendingPartition, PendingResponse};
use crate::replica::partitions::Partitions;
use crate::replica::produce::{AppendOrigin, append};
use crate::replica::{PartitionKey, Scope};
use crate::rpc::ReplyTo;
use crate::wire::messages::write_txn_markers_request::WritableTxnMarker;
use crate::wire::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use crate::wire::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use crate::wire::{ApiKey, ErrorCode};

/// Appends the transaction markers. Returns the delayed response, which waits for their replication.
pub(super) fn write_txn_markers(
    partitions: &mut Partitions,
    to: ReplyTo,
    request: &WriteTxnMarkersRequest,
    scope: &mut Scope<'_>,
) -> DelayedProduce {
    let mut awaited = Vec::new();
    let results = request
        .markers
        .iter()
        .enumerate()
        .map(|(at, marker)| write_marker(partitions, marker, at, &mut awaited, scope));
    let response = WriteTxnMarkersResponse::default().with_markers(results.collect());
    let deadline = scope.now + partitions.config().request_timeout;
    DelayedProduce {
        to,
        response: PendingResponse::Markers(response),
        until: AwaitedOffset::HighWatermark,
        awaited,
        deadline,
    }
}

/// Returns whether a marker is a late duplicate, which must not end the transaction that is open now. At
/// `transaction.version` 2, a marker has a higher epoch than the records that it ends (KIP-1228).
fn is_of_earlier_transaction(
    marker: &WritableTxnMarker,
    key: &PartitionKey,
    partitions: &Partitions,
) -> bool {
    let is_checked = partitions.config().release.max_version(ApiKey::WriteTxnMarkers) >= Some(2);
    if !is_checked || marker.transaction_version < 2 || marker.producer_epoch == i16::MAX {
        return false;
    }
    let Some(partition) = partitions.get(key).filter(|partition| partition.is_leader()) else { return false };
    partition.log.open_transaction_epoch(marker.producer_id.0) == Some(marker.producer_epoch)
}

fn write_marker(
    partitions: &mut Partitions,
    marker: &WritableTxnMarker,
    at: usize,
    awaited: &mut Vec<PendingPartition>,
    scope: &mut Scope<'_>,
) -> WritableTxnMarkerResult {
    let record = Marker { is_commit: marker.transaction_result, coordinator_epoch: marker.coordinator_epoch };
    let mut count = 0;
    let mut topics = Vec::with_capacity(marker.topics.len());
    for topic in &marker.topics {
        let topic_id = scope.image.topic_id(topic.name.0.as_str()).ok_or(ErrorCode::UnknownTopicOrPartition);
        let origin = AppendOrigin::coordinator_of(topic.name.0.as_str(), partitions.config().release);
        let mut results = Vec::with_capacity(topic.partition_indexes.len());
        for partition in &topic.partition_indexes {
            let batch = record.to_batch(marker.producer_id.0, marker.producer_epoch, scope.now);
            let appended = topic_id.and_then(|id| {
                if is_of_earlier_transaction(marker, &(id, *partition), partitions) {
                    return Err(ErrorCode::InvalidProducerEpoch);
                }
                append(partitions, (id, *partition), batch, origin, scope).map_err(|refusal| refusal.error)
            });
            let mut result = WritableTxnMarkerPartitionResult::default().with_partition_index(*partition);
            match appended {
                Ok(info) => awaited.push(PendingPartition {
                    key: (topic_id.unwrap_or_default(), *partition),
                    required: info.last_offset + 1,
                    at: (at, count),
                }),
                Err(error) => result.error_code = error.code(),
            }
            count += 1;
            results.push(result);
        }
        let result = WritableTxnMarkerTopicResult::default().with_name(topic.name.clone());
        topics.push(result.with_partitions(results));
    }
    WritableTxnMarkerResult::default().with_producer_id(marker.producer_id).with_topics(topics)
}
