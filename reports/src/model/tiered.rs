//! The results of tiered topics.

use serde::{Deserialize, Serialize};

/// How one topic has used its disks and the object store (KIP-405).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TieredTopic {
    /// The number of uploaded segments.
    pub uploaded_segments: u64,
    /// The bytes in the object store at the end.
    pub remote_bytes: u64,
    /// The most bytes that one broker has had on its disks.
    pub peak_local_bytes: u64,
    /// The most bytes beyond local retention on one broker: the extra disk space that the run has needed.
    pub peak_excess_bytes: u64,
    /// The most bytes that were due to be uploaded on one leader.
    pub peak_upload_lag_bytes: u64,
    /// The longest time from the first attempt to upload a segment to a finished upload, in microseconds.
    pub longest_upload_lag_us: u64,
    /// The number of calls to the object store that failed.
    pub failed_calls: u64,
    /// The number of segments in the object store at the end that no log refers to.
    pub unreferenced_segments: u64,
    /// The size of those segments.
    pub unreferenced_bytes: u64,
    /// The longest stall of each consumer that got no remote records for a second or more, the longest first.
    pub stalled_consumers: Vec<RemoteReadStall>,
}

/// A time in which a consumer's fetches of one remote offset returned no records. The Java client's `poll` throws nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RemoteReadStall {
    /// The consumer's `client.id`, or the id of a share group.
    pub client_id: String,
    /// The partition, as `topic/index`.
    pub partition: String,
    /// The time from the first such fetch to the last, in microseconds.
    pub duration_us: u64,
    /// The number of fetches whose read exceeded `remote.fetch.max.wait.ms`.
    pub timeouts: u64,
    /// The number of fetches that got UNKNOWN_SERVER_ERROR.
    pub errors: u64,
}
