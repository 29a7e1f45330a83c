//! Apache ZooKeeper's client side: its protocol and a client. It knows nothing about Kafka, which uses it
//! through [`crate::zookeeper_controller`]. The server is the crate `kafkasim-zookeeper`. Source: ZooKeeper 3.8.4.
//!
//! | file | responsibility |
//! |---|---|
//! | `protocol.rs` | requests, responses, errors and watch notifications |
//! | `jute.rs`, `wire.rs` | their encoding |
//! | `client.rs` | the client: connection, pings, request queue and watches |
//! | `events.rs` | the events that servers and clients emit for checkers and traces |

mod client;
mod events;
pub mod jute;
mod protocol;
pub mod wire;

pub use client::{Client, ClientEvent};
pub use events::{ServerRole, SyncMode, ZooKeeperEvent};
pub use protocol::*;
