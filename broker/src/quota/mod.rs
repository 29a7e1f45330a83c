//! Client quotas on produce and fetch byte rates (QUO-1, KIP-13).
//!
//! A broker sums each client's bytes over a sliding window. A client that exceeds its quota gets a response
//! with a throttle time, never an error, and its channel is muted for that time (KIP-219). Each quota type
//! has its own manager. `crate::node` counts produced bytes when it responds. `crate::replica` counts
//! fetched bytes before it responds, because a throttled fetch returns no data.
//!
//! | file | responsibility |
//! |---|---|
//! | `manager.rs` | [`ClientQuotaManager`]: quota lookup and throttle times |
//! | `rate.rs` | [`Rate`]: a sum over a sliding window |
//!
//! *Invariant:* a broker without quotas counts nothing.

mod manager;
mod rate;

pub use manager::{ClientIdentity, ClientQuotaManager};
pub use rate::{Rate, Window};
