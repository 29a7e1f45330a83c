//! The context passed to every part of the group coordinator, and helpers for group configs and client
//! errors.

use crate::coordinator::CoordinatorLog;
use crate::metadata::{MetadataImage, ResourceType, TopicImage};
use crate::rpc::Outbox;
use crate::security::Access;
use crate::time::{Duration, Instant};
use crate::wire::ErrorCode;

/// The internal topic that stores group metadata and committed offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The context of one call into the group coordinator.
pub struct CoordinatorContext<'a> {
    /// The logs of [`OFFSETS_TOPIC`].
    pub log: &'a mut dyn CoordinatorLog,
    /// The committed metadata.
    pub image: &'a MetadataImage,
    /// The current time.
    pub now: Instant,
    /// The buffer for outgoing responses and trace events.
    pub out: &'a mut Outbox,
    /// The access of the client whose request is handled, if ACLs apply to it.
    pub access: Option<Access>,
}

/// Returns Java's `String.hashCode`.
pub fn java_hash(text: &str) -> i32 {
    text.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)))
}

/// Returns the partition of [`OFFSETS_TOPIC`] for a group id: the absolute value of Java's `String.hashCode`,
/// modulo the partition count (`partitionFor`).
pub fn partition_of(group: &str, partitions: i32) -> i32 {
    let hash = java_hash(group);
    hash.checked_abs().unwrap_or(0) % partitions.max(1)
}

/// Returns the partition of a coordinator's topic that stores this group or transactional id.
pub fn partition_in(topic: &TopicImage, key: &str, image: &MetadataImage) -> i32 {
    let configured = image.coordinator_partitions.get(&*topic.name).copied().unwrap_or(0);
    partition_of(key, configured.max(topic.partitions.len() as i32))
}

/// Returns a dynamic group config: the value set on this group, or else the cluster-wide dynamic broker
/// config of that name with the prefix `group.` (KIP-848).
pub(crate) fn group_config<'a>(group: &str, name: &str, image: &'a MetadataImage) -> Option<&'a str> {
    let cluster_default =
        || image.broker_config(None).iter().find(|(key, _)| key.strip_prefix("group.") == Some(name));
    Some(image.config(ResourceType::Group, group).get_key_value(name).or_else(cluster_default)?.1)
}

/// Returns a dynamic group config that is given in milliseconds, as a duration.
pub(crate) fn group_duration_config(group: &str, name: &str, image: &MetadataImage) -> Option<Duration> {
    crate::config::ms(name, group_config(group, name, image)?).ok()
}

/// Maps the error of a failed write to the error returned to clients (`handleOperationException`).
pub(crate) fn client_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::NotEnoughReplicas
        | ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut
        | ErrorCode::UnknownTopicOrPartition => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => ErrorCode::UnknownServerError,
        other => other,
    }
}
