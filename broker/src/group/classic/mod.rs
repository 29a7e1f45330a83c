//! The classic rebalance protocol: members join, the group leader computes the assignment, and each member
//! fetches its part (CG-1 to CG-4).
//!
//! ```text
//!            a member joins                       all joined, or timeout
//!  Empty ──────────────────▶ PreparingRebalance ───────────────────────────▶ CompletingRebalance
//!    ▲                        ▲      │      ▲                                     │      │
//!    │ no members left        │      │      └── a member joins, leaves, expires ──┘      │ the leader's
//!    └────────────────────────┼──────┘                                                   │ assignment is
//!                             └─ a member joins, leaves, expires ──── Stable ◀──────────┘ committed
//! ```
//!
//! | file | purpose |
//! |---|---|
//! | `group.rs` | [`ClassicGroup`]: its state, and the validation common to all requests |
//! | `member.rs` | [`Member`] and its pending requests |
//! | `join.rs` | JoinGroup, and the completion of the join phase |
//! | `sync.rs` | SyncGroup, and the distribution of the assignment |
//! | `leave.rs` | Heartbeat, LeaveGroup, session expiration |
//!
//! *Invariant:* a client that receives a generation in a response is a member of that generation, and no
//! assignment is sent before it is committed (CG-2).
//!
//! Source: `GroupMetadataManager` (its classic half), `ClassicGroup`, KIP-62, KIP-345, KIP-394.

mod group;
mod join;
mod leave;
mod member;
mod sync;
#[cfg(test)]
mod tests;

pub use group::{CONSUMER, ClassicGroup, GroupContext, GroupState, GroupTimer, Persist};
pub(super) use join::join_error;
pub use member::{Member, from_millis, millis};
