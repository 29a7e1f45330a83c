//! Checks of the transaction coordinator.
//!
//! | file | checks |
//! |---|---|
//! | `states.rs` | `transaction-states` |
//! | `markers.rs` | its part about markers |
//! | `timeouts.rs` | `transaction-timeouts` |

mod markers;
mod states;
mod timeouts;

pub use states::TransactionStates;
pub use timeouts::TransactionTimeouts;
