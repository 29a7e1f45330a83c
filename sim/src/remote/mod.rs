//! A cluster that is not ours, over TCP.
//!
//! | file | what |
//! |---|---|
//! | `link.rs` | [`Link`]: one connection, and the versions that its broker speaks |
//! | `dialect.rs` | [`Dialect`]: the newest messages as older brokers know them, and back |
//! | `cluster.rs` | [`Remote`]: questions that any broker answers |
//!
//! Deliberately absent: TLS and SASL.

mod cluster;
mod dialect;
mod link;

pub use cluster::{Remote, Resource, address_of, in_scenario_order, name_of, refusal, text};
pub use dialect::Dialect;
pub use link::{Link, RemoteError, parse_address, read_frame};
