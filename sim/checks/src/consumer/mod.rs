//! Checks of the records and offsets that consumers receive.
//!
//! | file | checks |
//! |---|---|
//! | `reads.rs` | `offsets-consistent`, `reads-monotonic`, `high-watermark-visible` |
//! | `truncation.rs` | `truncation-noticed` |

mod reads;
mod truncation;

pub use reads::{HighWatermarkVisible, OffsetsConsistent, ReadsMonotonic};
pub use truncation::TruncationNoticed;
