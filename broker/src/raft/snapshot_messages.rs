//! Building and parsing FetchSnapshot messages (KIP-630).

use bytes::Bytes;

use super::Leadership;
use super::messages::{ResponseHead, code, metadata_topic, node, wire_id};
use super::snapshot_file::SnapshotId;
use crate::ids::{LeaderEpoch, METADATA_TOPIC, NodeId, Uuid};
use crate::wire::messages::{
    BrokerId, FetchSnapshotRequest, FetchSnapshotResponse, fetch_snapshot_request, fetch_snapshot_response,
};
use crate::wire::{ErrorCode, NO_ERROR, StrBytes};

/// The content of a FetchSnapshot request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotFetch {
    /// The id of the fetching replica.
    pub replica: NodeId,
    /// The replica's directory id (KIP-853).
    pub directory_id: Uuid,
    /// The replica's current epoch.
    pub epoch: LeaderEpoch,
    /// The snapshot to fetch.
    pub id: SnapshotId,
    /// The byte position in the snapshot at which to start.
    pub position: i64,
    /// The maximum number of bytes to return.
    pub max_bytes: i32,
}

/// Builds a FetchSnapshot request.
pub fn snapshot_request(cluster_id: &str, fetch: &SnapshotFetch) -> FetchSnapshotRequest {
    let id = fetch_snapshot_request::SnapshotId::default()
        .with_end_offset(fetch.id.end_offset)
        .with_epoch(fetch.id.epoch);
    let partition = fetch_snapshot_request::PartitionSnapshot::default()
        .with_partition(0)
        .with_current_leader_epoch(fetch.epoch)
        .with_snapshot_id(id)
        .with_position(fetch.position)
        .with_replica_directory_id(fetch.directory_id);
    let topic = fetch_snapshot_request::TopicSnapshot::default()
        .with_name(metadata_topic())
        .with_partitions(vec![partition]);
    FetchSnapshotRequest::default()
        .with_cluster_id(Some(StrBytes::from_string(cluster_id.to_string())))
        .with_replica_id(BrokerId(fetch.replica.0))
        .with_max_bytes(fetch.max_bytes)
        .with_topics(vec![topic])
}

/// Parses a FetchSnapshot request. Returns `None` if it is malformed. An out-of-range position is accepted
/// here, because it has its own error code.
pub fn read_snapshot_request(request: &FetchSnapshotRequest) -> Option<SnapshotFetch> {
    let [topic] = request.topics.as_slice() else { return None };
    let [p] = topic.partitions.as_slice() else { return None };
    let is_sane = topic.name.0.as_str() == METADATA_TOPIC
        && p.partition == 0
        && p.current_leader_epoch >= 0
        && request.max_bytes >= 0;
    if !is_sane {
        return None;
    }
    Some(SnapshotFetch {
        replica: node(request.replica_id.0)?,
        directory_id: p.replica_directory_id,
        epoch: p.current_leader_epoch,
        id: SnapshotId { end_offset: p.snapshot_id.end_offset, epoch: p.snapshot_id.epoch },
        position: p.position,
        max_bytes: request.max_bytes,
    })
}

/// A chunk of a snapshot file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotChunk {
    /// The snapshot that the chunk belongs to.
    pub id: SnapshotId,
    /// Size of the whole file in bytes.
    pub size: i64,
    /// The chunk's byte position in the file.
    pub position: i64,
    /// The chunk's bytes, which need not be aligned to batch boundaries.
    pub bytes: Bytes,
}

/// Builds a FetchSnapshot response with a chunk or an error.
pub fn snapshot_response(result: Result<SnapshotChunk, ErrorCode>, at: Leadership) -> FetchSnapshotResponse {
    let leader = fetch_snapshot_response::LeaderIdAndEpoch::default()
        .with_leader_id(wire_id(at.leader))
        .with_leader_epoch(at.epoch);
    let mut partition =
        fetch_snapshot_response::PartitionSnapshot::default().with_index(0).with_current_leader(leader);
    match result {
        Err(error) => partition.error_code = code(Some(error)),
        Ok(chunk) => {
            partition.snapshot_id = fetch_snapshot_response::SnapshotId::default()
                .with_end_offset(chunk.id.end_offset)
                .with_epoch(chunk.id.epoch);
            partition.size = chunk.size;
            partition.position = chunk.position;
            partition.unaligned_records = chunk.bytes;
        }
    }
    let topic = fetch_snapshot_response::TopicSnapshot::default()
        .with_name(metadata_topic())
        .with_partitions(vec![partition]);
    FetchSnapshotResponse::default().with_topics(vec![topic])
}

/// Parses a FetchSnapshot response. Returns `None` if it is malformed. The chunk is meaningless if the head
/// has an error.
pub fn read_snapshot_response(response: &FetchSnapshotResponse) -> Option<(ResponseHead, SnapshotChunk)> {
    let nothing = SnapshotChunk {
        id: SnapshotId { end_offset: -1, epoch: -1 },
        size: -1,
        position: -1,
        bytes: Bytes::new(),
    };
    if response.error_code != NO_ERROR {
        return Some((ResponseHead::refused(response.error_code), nothing));
    }
    let [topic] = response.topics.as_slice() else { return None };
    let [p] = topic.partitions.as_slice() else { return None };
    let head = ResponseHead::new(p.error_code, p.current_leader.leader_epoch, p.current_leader.leader_id.0);
    let chunk = SnapshotChunk {
        id: SnapshotId { end_offset: p.snapshot_id.end_offset, epoch: p.snapshot_id.epoch },
        size: p.size,
        position: p.position,
        bytes: p.unaligned_records.clone(),
    };
    Some((head, chunk))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: SnapshotId = SnapshotId { end_offset: 9, epoch: 2 };

    #[test]
    fn a_request_round_trips() {
        let fetch = SnapshotFetch {
            replica: NodeId(4),
            directory_id: Uuid::from_u128(8),
            epoch: 3,
            id: ID,
            position: 5,
            max_bytes: 70,
        };
        assert_eq!(read_snapshot_request(&snapshot_request("c", &fetch)), Some(fetch));
        let without_id = SnapshotFetch { replica: NodeId(-1), ..fetch };
        assert_eq!(read_snapshot_request(&snapshot_request("c", &without_id)), None);
        assert_eq!(read_snapshot_request(&FetchSnapshotRequest::default()), None);
    }

    #[test]
    fn every_kind_of_response_round_trips() {
        let at = Leadership { epoch: 3, leader: Some(NodeId(1)) };
        let chunk = SnapshotChunk { id: ID, size: 7, position: 5, bytes: Bytes::from_static(b"ab") };
        let head = ResponseHead { error: 0, leadership: Some(at) };
        assert_eq!(read_snapshot_response(&snapshot_response(Ok(chunk.clone()), at)), Some((head, chunk)));
        let refused = snapshot_response(Err(ErrorCode::SnapshotNotFound), at);
        let head = read_snapshot_response(&refused).map(|(head, _)| head.error);
        assert_eq!(head, Some(ErrorCode::SnapshotNotFound.code()));
    }
}
