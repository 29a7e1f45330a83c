//! The transactions of one producer (`TransactionManager`, KIP-98, KIP-890).
//!
//! | file | contents |
//! |---|---|
//! | `state.rs` | [`TransactionManager`]: the state, and the choice of the next request |
//! | `requests.rs` | building and sending requests |
//! | `responses.rs` | handling of responses and errors |
//! | `api.rs` | the application API: begin, send offsets, commit, abort |
//!
//! One coordinator request is in flight at a time. A partition is added to the transaction before its first
//! batch is sent, and the transaction ends after its offsets are committed and all its batches have
//! completed. With `transaction.version` 2 the leaders add the partitions, and every EndTxn bumps the epoch.

mod api;
mod requests;
mod responses;
mod state;
#[cfg(test)]
mod tests;

pub use state::TransactionStage;
pub(super) use state::{TransactionManager, TransactionTag};
