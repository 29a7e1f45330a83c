//! What applications experience of transactions and exactly-once processing.
//!
//! | file | checks |
//! |---|---|
//! | `commits.rs` | `transactions-commit` |
//! | `exactly_once.rs` | `exactly-once` |
//! | `no_aborted_reads.rs` | `no-aborted-reads` |

mod commits;
mod exactly_once;
mod no_aborted_reads;

pub use commits::TransactionsCommit;
pub use exactly_once::ExactlyOnce;
pub use no_aborted_reads::NoAbortedReads;
