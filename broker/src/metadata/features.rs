//! The features whose levels are finalized cluster-wide (KIP-584).

use super::registration::SupportedLevels;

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

/// A feature that the simulated nodes support.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Feature {
    /// The feature's name in Kafka.
    pub name: &'static str,
    /// The levels that a node supports; level 0 means that the feature is off.
    pub supported: SupportedLevels,
    /// The level in a new cluster, unless `NodeConfig::features` overrides it.
    pub initial: i16,
}

impl Feature {
    /// Returns whether this level is supported.
    pub fn supports(&self, level: i16) -> bool {
        (self.supported.min..=self.supported.max).contains(&level)
    }
}

const fn feature(name: &'static str, min: i16, max: i16, initial: i16) -> Feature {
    Feature { name, supported: SupportedLevels { min, max }, initial }
}

/// Every feature that has a level in the metadata, `metadata.version` first, with the initial levels of a
/// Kafka 4.4 cluster. Sources: Kafka's `MetadataVersion` (7 is 3.3-IV3, 33 is 4.4-IV2), `Feature`.
///
/// Differs from Kafka: `share.version` is off unless the cluster is formatted with it, as it is for `serve`
/// and for scenarios with share groups.
pub const FEATURES: [Feature; 6] = [
    feature(METADATA_VERSION, 7, 33, 33),
    feature("transaction.version", 0, 2, 2),
    feature(GROUP_VERSION, 0, 1, 1),
    feature(ELIGIBLE_LEADER_REPLICAS, 0, 1, 1),
    feature(STREAMS_VERSION, 0, 1, 1),
    feature(SHARE_VERSION, 0, 2, 0),
];

/// The feature that enables voter set changes (KIP-853). Its level is stored in Raft control records, not in
/// metadata records.
///
/// Differs from Kafka (affects results): a quorum without a configured `kraft.version` is static until its
/// first voter change, which performs the upgrade to level 1. At level 1 the voters get their directory ids
/// when they first fetch, not when they are formatted.
pub const KRAFT_VERSION: Feature = feature("kraft.version", 0, 1, 1);

/// Returns the feature with this name, if there is one.
pub fn find_feature(name: &str) -> Option<&'static Feature> {
    FEATURES.iter().find(|feature| feature.name == name)
}
