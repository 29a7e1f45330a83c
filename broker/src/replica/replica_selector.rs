//! Rack-aware selection of a consumer's preferred read replica (KIP-392).

use crate::ids::NodeId;
use crate::metadata::MetadataImage;
use crate::replica::PartitionKey;
use crate::replica::follower_state::FollowerState;
use crate::replica::partition::Partition;
use crate::replica::partitions::Partitions;
use crate::replica::session::FetchSession;

/// Returns whether this broker may redirect the session's consumer to a preferred read replica. Only the
/// leader does so.
pub(super) fn may_redirect(partitions: &Partitions, session: &FetchSession, partition: &Partition) -> bool {
    partitions.config().is_rack_aware && session.has_rack() && partition.is_leader()
}

/// Returns the consumer's preferred read replica: an unfenced ISR member in its rack whose log contains the
/// fetch offset. Among several, picks the one with the highest log end offset. In Kafka a tie goes to the
/// follower that fetched last, which is a race, so the seed decides it. Returns `None` if the leader itself is in
/// that rack. Source: `ReplicaManager.findPreferredReadReplica`, `RackAwareReplicaSelector`.
pub(super) fn preferred_read_replica(
    partitions: &Partitions,
    key: &PartitionKey,
    session: &FetchSession,
    image: &MetadataImage,
) -> Option<NodeId> {
    let partition = partitions.get(key).filter(|partition| may_redirect(partitions, session, partition))?;
    let leadership = partition.leadership()?;
    let requested = session.requested(key)?;
    let is_in_client_rack = |id: NodeId| {
        let broker = image.broker(id).filter(|broker| !broker.fenced);
        broker.is_some_and(|broker| broker.rack.as_deref() == Some(session.rack.as_str()))
    };
    if is_in_client_rack(partitions.rules().me) {
        return None;
    }
    let has_offset = |remote: &FollowerState| {
        remote.log_start.is_some_and(|start| start <= requested.fetch_offset)
            && remote.log_end.is_some_and(|end| end >= requested.fetch_offset)
    };
    let can_serve = |remote: &&FollowerState| {
        let is_in_sync = leadership.isr.committed().binary_search(&remote.id).is_ok();
        is_in_sync && has_offset(remote) && is_in_client_rack(remote.id)
    };
    let candidates = leadership.remotes.iter().filter(can_serve);
    let furthest =
        candidates.max_by_key(|remote| (remote.log_end, partitions.timing.rank(remote.id), remote.id))?;
    Some(furthest.id)
}
