//! The features whose levels are finalized cluster-wide (KIP-584). A [`crate::release::Release`] has their levels.

/// The feature whose level determines the metadata format (KIP-778).
pub const METADATA_VERSION: &str = "metadata.version";
/// The feature that enables eligible leader replicas (KIP-966).
pub const ELIGIBLE_LEADER_REPLICAS: &str = "eligible.leader.replicas.version";
/// The feature that enables the consumer group protocol with server-side assignment (KIP-848).
pub const GROUP_VERSION: &str = "group.version";
/// The feature that enables streams groups (KIP-1071).
pub const STREAMS_VERSION: &str = "streams.version";
/// The feature that enables share groups (KIP-932), and at level 2 their dead-letter topics (KIP-1191).
pub const SHARE_VERSION: &str = "share.version";
/// The feature that selects the transaction protocol (KIP-890).
pub const TRANSACTION_VERSION: &str = "transaction.version";
/// The feature that enables voter set changes (KIP-853). Its level is stored in Raft control records, not in
/// metadata records.
///
/// Differs from Kafka: a quorum without a configured `kraft.version` is static until its first voter change,
/// which performs the upgrade to level 1. At level 1 the voters get their directory ids when they first fetch,
/// not when they are formatted.
pub const KRAFT_VERSION: &str = "kraft.version";
/// The first `metadata.version` that records the log directory of each replica, 3.7-IV2 (KIP-858).
pub(super) const DIRECTORY_ASSIGNMENT_VERSION: i16 = 17;

/// Returns the lowest `metadata.version` at which a feature can have this level. Source:
/// `EligibleLeaderReplicasVersion.dependencies`.
pub fn required_metadata_version(feature: &str, level: i16) -> i16 {
    if feature == ELIGIBLE_LEADER_REPLICAS && level > 0 { 23 } else { 0 }
}
