//! Transactions of one producer (`TransactionManager`, KIP-98, KIP-890).
//!
//! | file | what |
//! |---|---|
//! | `state.rs` | [`Transactions`]: how far it is, and what must be asked next |
//! | `requests.rs` | the questions themselves |
//! | `answers.rs` | what answers and errors mean |
//! | `door.rs` | what an application may do: begin, hand over offsets, commit, abort |
//!
//! One question is under way at a time. A partition is added to the transaction before its first batch is sent, offsets
//! are committed before the transaction ends, and it ends when every batch has come to its end. With `transaction.version` 2 the
//! leaders add the partitions, and each end brings a new epoch.
//!
//! Differs from Kafka: no call blocks; the application looks at [`TransactionStage`] instead of waiting, and only offsets that
//! nobody takes are given up after `max.block.ms`.

mod answers;
mod door;
mod requests;
mod state;
#[cfg(test)]
mod tests;

pub use state::TransactionStage;
pub(super) use state::{Asked, Transactions};
