//! Checks of the KRaft metadata quorum: votes, epochs, roles, voter changes and committed records.
//!
//! | file | checks |
//! |---|---|
//! | `commit.rs` | `quorum-log-matching`, `quorum-commit-on-majority`, `no-truncation-below-commit`, `commit-in-own-epoch` |
//! | `durable.rs` | `quorum-commit-durable`, `quorum-high-watermark-monotone`, `synced-before-promised` |
//! | `roles.rs` | `pre-vote-quiet`, `single-active-controller`, `quorum-roles-legal` |
//! | `voters_change.rs` | `voters-one-at-a-time` |
//! | `votes.rs` | `quorum-election-safety`, `one-vote`, `quorum-epoch-monotone` |

mod commit;
mod durable;
mod roles;
mod voters_change;
mod votes;

pub use commit::{CommitInOwnEpoch, NoTruncationBelowCommit, QuorumCommitOnMajority, QuorumLogMatching};
pub use durable::{QuorumCommitDurable, QuorumHighWatermarkMonotone, SyncedBeforePromised};
pub use roles::{PreVoteQuiet, QuorumRolesLegal, SingleActiveController};
pub use voters_change::VotersOneAtATime;
pub use votes::{OneVote, QuorumElectionSafety, QuorumEpochMonotone};
