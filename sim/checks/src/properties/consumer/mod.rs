//! Checks of the records and offsets that consumers receive.
//!
//! | file | checks |
//! |---|---|
//! | `offsets.rs` | `offsets-consistent` |
//! | `reads.rs` | `reads-monotonic`, `high-watermark-visible` |
//! | `truncation.rs` | `truncation-noticed` |

mod offsets;
mod reads;
mod truncation;

pub use offsets::OffsetsConsistent;
pub use reads::{HighWatermarkVisible, ReadsMonotonic};
pub use truncation::TruncationNoticed;
