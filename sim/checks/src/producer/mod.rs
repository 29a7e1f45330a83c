//! What producers are promised.
//!
//! | file | checks |
//! |---|---|
//! | `no_duplicates.rs` | `no-duplicates` |
//! | `order.rs` | `producer-order`, `key-order` |
//! | `state.rs` | `producer-state-is-fold`, `retry-same-offset`, `producer-id-unique` |
//! | `writes_succeed.rs` | `writes-succeed` |

mod no_duplicates;
mod order;
mod state;
pub mod writes_succeed;

pub use no_duplicates::NoDuplicates;
pub use order::{KeyOrder, ProducerOrder};
pub use state::{ProducerIdUnique, ProducerStateIsFold, RetrySameOffset};
pub use writes_succeed::WritesSucceed;
