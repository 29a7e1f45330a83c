//! The follower side of replication (REP-2, REP-4).
//!
//! A follower fetches from its log end offset and sends the epoch of its last record. Depending on the
//! response, it appends records or truncates to the point where its log matches the leader's. It never
//! truncates on its own initiative.
//!
//! | item | responsibility |
//! |---|---|
//! | `ReplicaFetcherManager` | assigns partitions to fetchers, sends requests, applies responses |
//! | [`Fetcher`] | the state for one leader: one in-flight fetch, backoff after errors |
//! | `process_partition_data` | applies one partition of a response to its log |

mod fetcher;
mod fetchers;
mod response;

pub use fetcher::{Fetcher, RequestedPosition};
pub(super) use fetchers::ReplicaFetcherManager;
pub use response::{ReplicationOutcome, process_partition_data};
