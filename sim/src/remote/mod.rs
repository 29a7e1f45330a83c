//! A minimal client for a real Kafka cluster, over TCP.
//!
//! | file | contents |
//! |---|---|
//! | `link.rs` | [`Link`]: one connection, and the API versions that its broker supports |
//! | `conversion.rs` | [`Dialect`]: converts messages for older brokers |
//! | `cluster.rs` | [`Remote`]: requests that any broker can serve |
//!
//! TLS and SASL are deliberately not supported.

mod cluster;
mod dialect;
mod link;

pub use cluster::{Remote, Resource, address_of, in_scenario_order, name_of, refusal, text};
pub use dialect::Dialect;
pub use link::{AddressError, Link, RemoteError, parse_address, read_frame};
