//! The totals of external clients: those of `serve`, and applications under test.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// What external clients have written, read and processed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExternalClients {
    /// The clients that have sent or fetched records, by `client.id`.
    pub clients: BTreeMap<String, ExternalClient>,
    /// The groups whose application reports the records that it has processed, by `group.id`.
    pub groups: BTreeMap<String, ExternalGroup>,
    /// The members that were evicted from their group again and again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub evictions: Vec<RepeatedEviction>,
    /// The topics that clients of `serve` have written to without `POST /sent`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unreported_sends: BTreeSet<String>,
    /// The topics that clients of `serve` have fetched without `POST /processed`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unreported_processing: BTreeSet<String>,
}

/// The evictions of one `client.id` from one group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RepeatedEviction {
    /// `group.id`.
    pub group: String,
    /// `client.id`.
    pub client: String,
    /// The most evictions without a fault in between.
    pub count: u64,
}

/// The records in the requests and responses of one `client.id`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExternalClient {
    /// The number of records in Produce requests, without retries.
    pub sent: u64,
    /// How often one of them was sent again.
    #[serde(default)]
    pub retries: u64,
    /// The number of acknowledged records.
    pub acked: u64,
    /// The number of records in Fetch responses, without aborted ones under `read_committed`.
    pub fetched: u64,
}

/// The records that the application of one group has reported as processed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExternalGroup {
    /// The number of distinct records.
    pub processed: u64,
    /// The number of further reports of these records.
    pub processed_again: u64,
}

impl ExternalClients {
    /// Returns whether no external client has sent, fetched or processed a record, or was evicted repeatedly.
    pub fn is_empty(&self) -> bool {
        self.clients.is_empty() && self.groups.is_empty() && self.evictions.is_empty()
    }
}
