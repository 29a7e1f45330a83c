//! What every part of the coordinator is handed, and what it tells clients.

use crate::coordinator::CoordinatorLog;
use crate::metadata::{MetadataImage, ResourceType};
use crate::rpc::Outbox;
use crate::time::{Duration, Instant};
use crate::wire::ErrorCode;

/// The topic in which groups and offsets are kept.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// What one call of the coordinator may use.
pub struct Scope<'a> {
    /// The logs of [`OFFSETS_TOPIC`].
    pub log: &'a mut dyn CoordinatorLog,
    /// The committed metadata.
    pub image: &'a MetadataImage,
    /// Now.
    pub now: Instant,
    /// Answers go here.
    pub out: &'a mut Outbox,
}

/// The partition of [`OFFSETS_TOPIC`] on which a name falls: the absolute value of Java's `String.hashCode` (`partitionFor`).
pub fn partition_of(group: &str, partitions: i32) -> i32 {
    let hash =
        group.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    hash.checked_abs().unwrap_or(0) % partitions.max(1)
}

/// What an operator has set on this group, or on all brokers while they run (KIP-848).
pub(super) fn own_config<'a>(group: &str, name: &str, image: &'a MetadataImage) -> Option<&'a str> {
    let of_all =
        || image.broker_config(None).iter().find(|(twin, _)| twin.strip_prefix("group.") == Some(name));
    Some(image.config(ResourceType::Group, group).get_key_value(name).or_else(of_all)?.1)
}

/// The same of a time.
pub(super) fn own_time(group: &str, name: &str, image: &MetadataImage) -> Option<Duration> {
    crate::config::ms(name, own_config(group, name, image)?).ok()
}

/// What clients are told about a failed append: only errors that make them look for the coordinator again or wait
/// (`handleOperationException`).
pub(super) fn told(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::NotEnoughReplicas
        | ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut
        | ErrorCode::UnknownTopicOrPartition => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        other => other,
    }
}
