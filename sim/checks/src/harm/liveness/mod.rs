//! What clients have left undone at the end of a run, and what stays unavailable.
//!
//! | file | checks |
//! |---|---|
//! | `clients.rs` | `writes-resolve`, `groups-converge`, `readers-progress` |
//! | `overall.rs` | `liveness` |

mod clients;
mod overall;

pub use clients::{GroupsConverge, ReadersProgress, WritesResolve};
pub use overall::Liveness;
