//! Checks of consumer groups: partition ownership and committed offsets.
//!
//! | file | checks |
//! |---|---|
//! | `assignment.rs` | `group-owners`, `group-subscribed`, `group-single-holder`, `group-epochs` |
//! | `balance.rs` | `group-balanced` |
//! | `restarts.rs` | when a group may restart from epoch 0 |
//! | `commit_fencing.rs` | `commit-fencing` |
//! | `commits.rs` | `committed-offsets-durable`, `commits-behind-reads` |
//! | `stored_commits.rs` | the part of `committed-offsets-durable` that compares logs |
//! | `fixture.rs` | traces of a group, for tests |
//! | `handover.rs` | `group-resumes`, `group-hands-over` |
//! | `members.rs` | `heartbeat-fencing` |
//! | `retained.rs` | `group-keeps-partitions` |

mod assignment;
mod balance;
mod commit_fencing;
mod commits;
pub mod fixture;
mod handover;
mod members;
mod restarts;
mod retained;
mod stored_commits;

pub use assignment::{GroupEpochs, GroupOwners, GroupSingleHolder, GroupSubscribed};
pub use balance::GroupBalanced;
pub use commit_fencing::CommitFencing;
pub use commits::{CommitsBehindReads, CommittedOffsetsDurable};
pub use handover::{GroupHandsOver, GroupResumes};
pub use members::HeartbeatFencing;
pub use retained::GroupKeepsPartitions;

use std::sync::Arc;

use broker::collections::VecMap;

/// The epoch of a consumer group, and those of its members (KIP-848).
type Epochs = (i32, VecMap<Arc<str>, i32>);
