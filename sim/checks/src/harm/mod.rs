//! Harm: what applications experience. The checks of harm count it, whether or not a cause is known, and cannot see the
//! causes.
//!
//! | module | checks of |
//! |---|---|
//! | `producer/` | failed, duplicated and reordered records |
//! | `consumer.rs`, `group.rs`, `share.rs` | records that a reader skips or never receives |
//! | `transaction/` | transactions and exactly-once processing |
//! | `stream/` | the results of stream applications |
//! | `mirror.rs` | the copies on other clusters |
//! | `liveness/` | what is left undone or unavailable at the end |
//! | `external/` | external clients |
//!
//! `label.rs` gives each anomaly its cause, also that of an invariant.

pub mod consumer;
pub mod external;
pub mod group;
pub(crate) mod label;
pub mod liveness;
pub mod mirror;
pub mod producer;
pub mod share;
pub mod stream;
pub mod transaction;
