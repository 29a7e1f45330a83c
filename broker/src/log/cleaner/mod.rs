//! Log compaction: retains the last record of each key (CMP-1 to CMP-4; KIP-58, KIP-354, KIP-534).
//!
//! A *pass* builds a map of each key's last offset in the dirty segments, then copies all segments up to the
//! end of the dirty range, one group at a time, omitting obsolete records. Each arrow below waits for the
//! disk, and a crash may occur at any of them:
//!
//! ```text
//! flush the log ─▶ write X.log.cleaned ─▶ rename to X.log.swap ─▶ old ones to .deleted, X.log.swap to X.log ─▶ next group
//!   recovery:        removes it             completes the swap      removes what is left of them
//! ```
//!
//! | file | contents |
//! |---|---|
//! | [`DirtyRange`] (`dirty_range.rs`) | the cleanable range, and whether cleaning is due |
//! | `record_filter.rs` | which records and batches are retained |
//! | `rewrite.rs` | rebuilding a batch with fewer records |
//! | [`CleaningStatus`] (`pass.rs`) | the steps above |
//! | `extents.rs` | offset ranges of cleaned segments; recovery from an interrupted pass |
//! | `summaries.rs` | record summaries for events |
//!
//! Limit (simulation): the cleaner's offset map holds all keys of the dirty segments (no
//! `log.cleaner.dedupe.buffer.size`), and cleaned segments are deleted immediately (no `file.delete.delay.ms`).

mod dirty_range;
mod extents;
mod pass;
mod record_filter;
mod rewrite;
mod summaries;
#[cfg(test)]
mod tests;

pub use dirty_range::{CompactionSettings, DirtyRange};
pub(super) use extents::{DELETED, Extent, Extents, extents_path, finish_swaps, write_extents_of};
pub(super) use pass::CleaningPass;
pub use pass::CleaningStatus;
