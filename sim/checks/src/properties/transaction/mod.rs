//! Checks of transactions and exactly-once processing.
//!
//! | file | checks |
//! |---|---|
//! | `commits.rs` | `transactions-commit` |
//! | `exactly_once.rs` | `exactly-once` |
//! | `no_aborted_reads.rs` | `no-aborted-reads` |
//! | `states.rs` | `transaction-states` |
//! | `timeouts.rs` | `transaction-timeouts` |

mod commits;
mod exactly_once;
mod no_aborted_reads;
mod states;
mod timeouts;

pub use commits::TransactionsCommit;
pub use exactly_once::ExactlyOnce;
pub use no_aborted_reads::NoAbortedReads;
pub use states::TransactionStates;
pub use timeouts::TransactionTimeouts;
