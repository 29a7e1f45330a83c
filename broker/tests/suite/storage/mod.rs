//! Operations on one partition, with the responses, the read results and the batches on disk that they gave on Apache
//! Kafka 4.4.0. Each sequence ran twice on 2026-12-18, on one KRaft node, with the same results.
//!
//! `node.rs` sends the requests, and `describe.rs` describes the log.

mod compaction;
mod describe;
mod node;
mod timestamps;
