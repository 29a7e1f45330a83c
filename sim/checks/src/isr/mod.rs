//! Who is in sync with the leader of a partition, and may become one.
//!
//! | file | checks |
//! |---|---|
//! | `candidates.rs` | `leader-complete`, `candidates-complete`, `unclean-exclusion` |
//! | `commit.rs` | `high-watermark-on-quorum`, `replication-quorum-superset` |
//! | `legal.rs` | `isr-legal` |
//! | `members.rs` | `isr-shrinks`, `isr-stable` |

mod candidates;
mod commit;
mod legal;
mod members;

pub use candidates::{CandidatesComplete, LeaderComplete, UncleanExclusion};
pub use commit::{HighWatermarkOnQuorum, QuorumSuperset};
pub use legal::IsrLegal;
pub use members::{IsrShrinks, IsrStable};
