//! Checks of the records and offsets that consumers receive.
//!
//! | file | checks |
//! |---|---|
//! | `offsets.rs` | `offsets-consistent` |
//! | `truncation.rs` | `truncation-noticed` |
//! | `visible.rs` | `high-watermark-visible` |

mod offsets;
mod truncation;
mod visible;

pub use offsets::OffsetsConsistent;
pub use truncation::TruncationNoticed;
pub use visible::HighWatermarkVisible;
