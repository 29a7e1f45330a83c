//! The transaction coordinator: atomic writes to several partitions, including consumer offsets (KIP-98).
//!
//! The coordinator of a transactional id is the leader of the `__transaction_state` partition that the id
//! maps to. It tracks the id's current producer and the partitions of its open transaction, persists the
//! commit or abort, and writes markers to those partitions.
//!
//! ```text
//!              AddPartitionsToTxn         EndTxn                     every partition has its marker
//!   Empty ────────────▶ Ongoing ────────────▶ PrepareCommit ──────────────────────▶ CompleteCommit
//!                         │ ▲                                                             │
//!                         │ └───────────────────── the next transaction ──────────────────┤
//!                         └─ EndTxn, timeout, another producer ──▶ PrepareAbort ─▶ CompleteAbort
//! ```
//!
//! | item | purpose |
//! |---|---|
//! | [`TransactionCoordinator`] (`service.rs`) | entry point: elections, completion of committed changes, timers |
//! | `requests.rs` | InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn, EndTxn |
//! | `epoch_bump.rs` | EndTxn at `transaction.version` 2, which bumps the producer epoch (KIP-890) |
//! | `verification.rs` | transaction verification requests from partition leaders (KIP-890) |
//! | `admin.rs` | ListTransactions, DescribeTransactions |
//! | [`TransactionMetadata`] (`metadata.rs`) | the state of one transactional id, and its transitions |
//! | `TransactionState` (`state.rs`) | the legal state transitions (TXN-1) |
//! | `markers.rs` | sending markers to the partitions |
//! | `record.rs` | Kafka's record format, and the state replayed from the log |
//!
//! *Invariant:* a transaction's outcome is fixed when its `Prepare*` record is committed, and any later
//! coordinator completes it (TXN-5, TXN-8). No change to a transaction starts before the previous one is
//! committed (TXN-2).
//!
//! Differs from Kafka: an open transaction is fenced and aborted in one step, which changes nothing if it
//! fails, so there is no `PrepareEpochFence` state.
//!
//! Differs from Kafka: the transaction log uses Kafka's first record format at every `transaction.version`, so
//! a new coordinator does not know the next producer id of a producer whose epoch was exhausted by the
//! transaction being completed. It also sends that transaction's markers without their version.

mod admin;
mod epoch_bump;
mod markers;
mod metadata;
mod record;
mod requests;
mod service;
mod state;
#[cfg(test)]
mod tests;
mod verification;

pub use metadata::TransactionMetadata;
pub use record::{TransactionRecord, TransactionShard};
pub use service::{CoordinatorContext, TRANSACTION_STATE_TOPIC, TransactionCoordinator};
