//! Checks of the guarantees given to producers.
//!
//! | file | checks |
//! |---|---|
//! | `errors.rs` | `rejections-legal`, `retries-legal` |
//! | `broker_state.rs` | `producer-state-is-fold`, `retry-same-offset`, `producer-id-unique` |

mod broker_state;
mod errors;

pub use broker_state::{ProducerIdUnique, ProducerStateIsFold, RetrySameOffset};
pub use errors::{RejectionsLegal, RetriesLegal};
