//! Checks of ISR membership, leader eligibility and the high watermark.
//!
//! | file | checks |
//! |---|---|
//! | `candidates.rs` | `leader-complete`, `candidates-complete`, `unclean-exclusion` |
//! | `commit.rs` | `high-watermark-on-quorum`, `replication-quorum-superset` |
//! | `kept.rs` | `candidates-kept` |
//! | `legal.rs` | `isr-legal` |
//! | `members.rs` | `isr-shrinks` |

mod candidates;
mod commit;
mod kept;
mod legal;
mod members;

pub use candidates::{CandidatesComplete, LeaderComplete, UncleanExclusion};
pub use commit::{HighWatermarkOnQuorum, QuorumSuperset};
pub use kept::CandidatesKept;
pub use legal::IsrLegal;
pub use members::IsrShrinks;

use broker::ids::NodeId;
use broker::trace::PartitionSnapshot;

/// Returns whether a clean election can choose this replica.
fn is_candidate(state: &PartitionSnapshot, node: NodeId) -> bool {
    state.isr.contains(&node) || state.elr.contains(&node)
}
