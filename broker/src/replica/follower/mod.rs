//! The follower side of replication (REP-2, REP-4).
//!
//! A follower fetches from its log end offset and sends the epoch of its last record. Depending on the
//! response, it appends records or truncates to the point where its log matches the leader's. It never
//! truncates on its own initiative.
//!
//! | item | responsibility |
//! |---|---|
//! | `Fetchers` | assigns partitions to fetchers, sends requests, applies responses |
//! | [`Fetcher`] | the state for one leader: one in-flight fetch, backoff after errors |
//! | `copy` | applies one partition of a response to its log |

mod copy;
mod fetcher;
mod fetchers;

pub use copy::{CopyOutcome, copy};
pub use fetcher::{Fetcher, Requested};
pub(super) use fetchers::Fetchers;
