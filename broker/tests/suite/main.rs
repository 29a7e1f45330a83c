//! The broker from outside: one binary, so that the harness and the generic code of messages are compiled and linked once.
//!
//! | room | what |
//! |---|---|
//! | `harness/` | what they have in common |
//! | `cluster/` | whole nodes fit together |
//! | `conformance/` | every API in every version, and no harm from any frame |
//! | `controller/` | stories about the controller, and random walks |
//! | `replica_stories.rs`, played by `replica_world/` | stories about one broker's partitions |
//! | `replica_model.rs`, played by `replica_cluster/` | replication among three brokers, in any order |
//! | `raft_model/` | the quorum, in any order |
//! | `storage/` | compaction, retention and timestamps against what Kafka 4.4.0 did (`tests/storage/`) |
//! | `log_model.rs` | a log against a list |
//! | `record_bytes/` | the bytes of the records that nodes write for themselves |
//!
//! Deliberately absent: `hostile_bytes`, whose allocator counts and would slow everything else.

mod cluster;
mod conformance;
mod controller;
mod harness;
mod log_model;
mod raft_model;
mod record_bytes;
mod replica_cluster;
mod replica_model;
mod replica_stories;
mod replica_world;
mod storage;
