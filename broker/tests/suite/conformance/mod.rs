//! Protocol conformance of a whole node: every API in every version, and robustness against arbitrary bytes.
//!
//! | file | content |
//! |---|---|
//! | `samples.rs` | a valid request for every API, version and listener |
//! | `versions.rs` | each gets Kafka's response, in its own version |
//! | `hostile.rs` | truncated, mutated and malicious frames never cause a panic |
//! | `invalid_requests.rs` | invalid admin requests get Kafka's error and have no effect |
//! | `quotas.rs` | clients over their quota are throttled and lose nothing (QUO-1) |
//! | `groups.rs` | consumer groups and their offsets in every version |
//! | `share.rs` | the sample requests of share groups |
//! | `transactions.rs` | a transaction in every version |
//! | `sasl.rs`, `acls.rs` | every API refuses unauthenticated and unauthorized clients |
//! | `bad_batches.rs` | every kind of invalid produced batch, and its error |
//! | `idempotence.rs` | duplicates, gaps and old epochs, also after a failover and a restart (IDM-1..4) |
//!
//! *Invariant:* the tests use only frames over connections, and never inspect a node's state.

mod acls;
mod bad_batches;
mod configs;
mod groups;
mod hostile;
mod idempotence;
mod invalid_requests;
mod quotas;
mod records_deleted;
pub mod samples;
mod sasl;
mod share;
mod transactions;
mod versions;
