//! A ZooKeeper server as a pure state machine, with the inputs, effects and disk of [`broker::io`]. It knows
//! nothing about Kafka. Its client protocol is [`broker::zookeeper_client`]. Source: ZooKeeper 3.8.4; Junqueira,
//! Reed and Serafini, "Zab: High-performance broadcast for primary-backup systems" (2011).
//!
//! | file | responsibility |
//! |---|---|
//! | `server.rs` | [`Server`]: routes each input, and changes the role |
//! | `config.rs`, `context.rs` | [`ServerConfig`]; the time, disk and effects of one step |
//! | `election.rs` | fast leader election |
//! | `leader.rs`, `follower.rs` | ZAB: discovery, synchronization and broadcast |
//! | `sessions.rs` | the leader's session timeouts |
//! | `clients.rs` | client connections: request order, reads and watches |
//! | `database.rs` | the transaction history, and how much of it is applied |
//! | `tree.rs` | [`DataTree`]: znodes and sessions |
//! | `storage.rs` | the transaction log, snapshot and epochs on disk |
//! | `message.rs` | transactions, and the messages between servers |
//!
//! Differs from ZooKeeper: the files and the messages between servers have their own encoding. There are no
//! observers, read-only servers or reconfiguration.

mod clients;
mod config;
mod context;
mod database;
mod election;
mod follower;
mod leader;
mod message;
mod server;
mod sessions;
mod storage;
#[cfg(test)]
mod tests;
mod tree;

pub use config::ServerConfig;
pub use database::CommitListener;
pub use server::Server;
pub use storage::BootError;
pub use tree::{DataTree, ZnodeChange};
