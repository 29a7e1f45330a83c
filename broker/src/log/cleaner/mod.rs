//! Compaction of one log: of each key the last record stays (CMP-1 to CMP-4; KIP-58, KIP-354, KIP-534).
//!
//! A *pass* notes the last offset of each key in the dirty segments, then copies all segments up to there, a group at a time, without
//! what is obsolete. Each arrow waits for the disk, and a crash may come at any of them:
//!
//! ```text
//! flush the log ─▶ write X.log.cleaned ─▶ rename to X.log.swap ─▶ old ones to .deleted, X.log.swap to X.log ─▶ next group
//!   recovery:        removes it             completes the swap      removes what is left of them
//! ```
//!
//! | file | what is inside |
//! |---|---|
//! | [`Dirt`] (`dirt.rs`) | how far a log may be cleaned, and whether it is worth it |
//! | `sieve.rs` | which records and batches stay |
//! | `rewrite.rs` | a batch with fewer records |
//! | [`Cleaning`] (`pass.rs`) | the steps above |
//! | `extents.rs` | how far a cleaned segment reaches; what recovery makes of a pass that was cut short |
//! | `facts.rs` | records as observers see them |
//!
//! Differs from Kafka: all keys of the dirty segments are held at once (no `log.cleaner.dedupe.buffer.size`), and old segments go
//! at once (no `file.delete.delay.ms`).

mod dirt;
mod extents;
mod facts;
mod pass;
mod rewrite;
mod sieve;
#[cfg(test)]
mod tests;

pub use dirt::{CompactionSettings, Dirt};
pub(super) use extents::{Extent, Extents, extents_path, finish_swaps, write_extents_of};
pub use pass::Cleaning;
pub(super) use pass::Pass;
