//! Checks of ISR membership, leader eligibility and the high watermark.
//!
//! | file | checks |
//! |---|---|
//! | `candidates.rs` | `leader-complete`, `candidates-complete`, `unclean-exclusion` |
//! | `commit.rs` | `high-watermark-on-quorum`, `replication-quorum-superset` |
//! | `fencing.rs` | `fencing-legal` |
//! | `kept.rs` | `candidates-kept` |
//! | `legal.rs` | `isr-legal` |
//! | `members.rs` | `isr-shrinks`, `isr-stable` |
//! | `progress.rs` | `high-watermark-advances` |

mod candidates;
mod commit;
mod fencing;
mod kept;
mod legal;
mod members;
mod progress;

pub use candidates::{CandidatesComplete, LeaderComplete, UncleanExclusion};
pub use commit::{HighWatermarkOnQuorum, QuorumSuperset};
pub use fencing::FencingLegal;
pub use kept::CandidatesKept;
pub use legal::IsrLegal;
pub use members::{IsrShrinks, IsrStable};
pub use progress::HighWatermarkAdvances;
