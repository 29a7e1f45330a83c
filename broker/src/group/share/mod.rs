//! The group coordinator's part of share groups (KIP-932): members, assignment, and which partitions have state.
//!
//! Members never have to give a partition up before another one gets it, so there is no reconciliation. A partition is
//! assigned only after the share coordinator has initialized it. The rest is in [`crate::share`].
//!
//! | file | purpose |
//! |---|---|
//! | `group.rs`, `record.rs` | the state of a group, and its records |
//! | `assignor.rs` | the `simple` assignor |
//! | `membership.rs` | ShareGroupHeartbeat, ShareGroupDescribe |
//! | `offsets.rs` | describing, altering and deleting start offsets; deleting a group |
//! | `operations.rs` | the calls to share coordinators on which those wait |

mod assignor;
mod group;
pub(super) mod membership;
pub(super) mod offsets;
mod operations;
mod record;

pub use group::{ShareGroup, ShareMember};
pub(super) use operations::ShareOperations;
pub use record::{ShareAssignment, ShareGroupEpoch, ShareRecord, ShareSubscription, StatePartitions};
