//! Checks of partition leadership and replica fetching.
//!
//! | file | checks |
//! |---|---|
//! | `availability.rs` | `availability` |
//! | `epochs.rs` | `one-leader-per-epoch`, `epochs-monotone`, `last-known-leader-kept` |
//! | `fetching.rs` | `fetcher-state`, `fetch-session-equivalence` |

mod availability;
mod epochs;
mod fetching;

pub use availability::Availability;
pub use epochs::{EpochsMonotone, LastKnownLeaderKept, OneLeader};
pub use fetching::{FetchSessionEquivalence, FetcherState};
