//! Looks up the directory id that a voter change needs, as `kafka-metadata-quorum.sh describe` does (KIP-853).

use broker::ids::{METADATA_TOPIC, Uuid};
use broker::wire::messages::describe_quorum_request::{PartitionData, TopicData};
use broker::wire::messages::{DescribeQuorumRequest, DescribeQuorumResponse, TopicName};
use broker::wire::{NO_ERROR, Request, StrBytes};

/// The id that is sent for a controller whose own is unknown, so that the quorum's leader decides about the change.
const UNKNOWN_DIRECTORY: Uuid = Uuid::from_u128(u128::MAX);

/// Returns the request for the replicas of the metadata log.
pub(super) fn describe_quorum() -> Request {
    let topic = TopicData::default()
        .with_topic_name(TopicName(StrBytes::from_static_str(METADATA_TOPIC)))
        .with_partitions(vec![PartitionData::default()]);
    DescribeQuorumRequest::default().with_topics(vec![topic]).into()
}

/// Returns a controller's directory id as a voter, or else as the observer that has fetched last. Returns `None` if
/// the response has an error.
pub(super) fn directory_id(response: &DescribeQuorumResponse, controller: i32) -> Option<Uuid> {
    let quorum =
        response.topics.first()?.partitions.first().filter(|quorum| quorum.error_code == NO_ERROR)?;
    let voter = quorum.current_voters.iter().find(|voter| voter.replica_id == controller);
    let observers = quorum.observers.iter().filter(|observer| observer.replica_id == controller);
    let replica = voter.or(observers.max_by_key(|observer| observer.last_fetch_timestamp));
    let id = replica.map(|replica| replica.replica_directory_id).filter(|id| !id.is_nil());
    Some(id.unwrap_or(UNKNOWN_DIRECTORY))
}
