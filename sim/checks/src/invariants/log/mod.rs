//! Checks of partition logs: replicas agree, and acknowledged records are not lost.
//!
//! | file | checks |
//! |---|---|
//! | `acked.rs` | `acked-writes-durable`, `acked-when-committed` |
//! | `compaction.rs` | `compaction-keeps-latest`, `compaction-lag`, `order-kept`, `tombstones-seen` |
//! | `flushed.rs` | `flushed-before-ack` |
//! | `matching.rs` | `log-matching`, `log-bounds`, `true-high-watermark-monotone` |
//! | `matching_reference.rs` | a reference implementation of `log-matching` with whole logs, for tests |
//! | `retained.rs` | `deletion-legal`, `retention-legal`, `offsets-never-reused`, `recovery-is-prefix`, `recovery-finds-damage` |
//! | `throttled.rs` | `replication-throttled` |
//! | `truncation.rs` | `truncation-legal` |

mod acked;
mod compaction;
mod flushed;
mod matching;
#[cfg(test)]
mod matching_reference;
mod retained;
mod throttled;
mod truncation;

pub use acked::{AckedDurable, AckedWhenCommitted, report_absent, report_unchecked_losses};
pub use compaction::{CompactionKeepsLatest, CompactionLag, OrderKept, TombstonesSeen};
pub use flushed::FlushedBeforeAck;
pub use matching::{LogBounds, LogMatching, TrueHighWatermarkMonotone, agrees_below_high_watermark};
pub use retained::{
    DeletionLegal, OffsetsNeverReused, RecoveryFindsDamage, RecoveryIsPrefix, RetentionLegal,
};
pub use throttled::ReplicationThrottled;
pub use truncation::TruncationLegal;
