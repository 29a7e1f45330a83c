//! The results across clusters: MirrorMaker flows, lost sites and failovers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Offset;

/// The results of a run with several clusters. Elsewhere in the report, a partition or group of any cluster but the
/// first has `@` and the cluster's name appended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Mirroring {
    /// The MirrorMaker flows, in file order.
    pub flows: Vec<MirrorFlow>,
    /// The sites that were lost.
    pub lost_sites: Vec<LostSite>,
    /// The failovers of clients to another cluster, in chronological order.
    pub failovers: Vec<SiteFailover>,
}

/// Records that a source cluster has acknowledged, and that the target lacks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MirrorLag {
    /// Their number.
    pub records: u64,
    /// The time since the oldest was acknowledged, in microseconds.
    pub age_us: u64,
}

/// One MirrorMaker flow (KIP-382).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MirrorFlow {
    /// The source cluster.
    pub from: String,
    /// The target cluster.
    pub to: String,
    /// The number of records that have a copy.
    pub copied: u64,
    /// The number of further copies that a `read_committed` consumer gets.
    pub duplicates: u64,
    /// The highest lag after the first copy or fault. A record that never arrives counts until the flow has passed it.
    pub max_lag: MirrorLag,
    /// The longest time after the first copy or fault for which records of a partition waited and none was copied, in microseconds.
    #[serde(default)]
    pub longest_stall_us: u64,
    /// The final offsets of each group that no failover has moved.
    pub offsets: BTreeMap<String, Vec<TranslatedOffset>>,
    /// The overrides in which a copy differs from its source at the end, or that a config sync has deleted; and a
    /// default retention that is shorter on the target.
    pub config_differences: Vec<ConfigDifference>,
    /// The failed tasks and refused configs, one sentence each.
    pub errors: Vec<String>,
}

/// A group's offset on a source partition, and on its copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TranslatedOffset {
    /// The source partition, as `topic/index`.
    pub partition: String,
    /// The committed offset on the source.
    pub committed: Offset,
    /// The committed offset on the copy; null if there is none.
    pub translated: Option<Offset>,
    /// Why there is none.
    pub reason: Option<String>,
    /// The number of records that the group has received or committed, and gets again from `translated` on.
    pub repeats: u64,
}

/// One config of a copy. A null value is the cluster's default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConfigDifference {
    /// The name of the copy.
    pub topic: String,
    /// The name of the config.
    pub name: String,
    /// The override on the source.
    pub source: Option<String>,
    /// The override on the copy.
    pub target: Option<String>,
    /// The override that a config sync has deleted from the copy.
    pub deleted: Option<String>,
}

/// A site that is gone for good.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LostSite {
    /// The name of its cluster.
    pub cluster: String,
    /// The time of the loss, in microseconds.
    pub t_us: u64,
    /// Its records that were never copied, or whose copies had expired or had been lost with their site.
    pub recovery_point: MirrorLag,
}

/// A move of clients to another cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SiteFailover {
    /// The time at which it began, in microseconds.
    pub t_us: u64,
    /// The cluster that the clients left.
    pub from: String,
    /// The cluster that they moved to.
    pub to: String,
    /// Whether the operator waited for MirrorMaker.
    pub is_planned: bool,
    /// The records that the new cluster lacked when the first clients started there.
    pub recovery_point: MirrorLag,
    /// The longest interruption of the writes or of a group, in microseconds; null if any of them did not resume.
    pub recovery_time_us: Option<u64>,
    /// The time from the interruption of the writes until every producer had an acknowledgement from the new cluster, in
    /// microseconds; null if one had none, or if none moved.
    pub writes_unavailable_us: Option<u64>,
    /// The groups that moved, by id.
    pub groups: BTreeMap<String, MovedGroup>,
}

/// The effect of a failover on one consumer group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MovedGroup {
    /// The number of records that it received both before and after the failover.
    pub read_again: u64,
    /// The number of surviving records that it never received; null if the group moved again.
    pub skipped: Option<u64>,
    /// The time from its interruption until it received a record on the new cluster or found none to read, in
    /// microseconds; null if it did neither.
    pub unavailable_us: Option<u64>,
    /// Its offsets when it started on the new cluster.
    pub offsets: Vec<TranslatedOffset>,
}
