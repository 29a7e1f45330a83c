//! Checks of the transaction coordinator.
//!
//! | file | checks |
//! |---|---|
//! | `states.rs` | `transaction-states` |
//! | `timeouts.rs` | `transaction-timeouts` |

mod states;
mod timeouts;

pub use states::TransactionStates;
pub use timeouts::TransactionTimeouts;
