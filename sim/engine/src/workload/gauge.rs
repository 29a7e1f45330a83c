//! The progress of a workload, as the run observes it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

#[derive(Debug, Default)]
struct Cells {
    is_done: AtomicBool,
    accepted: AtomicU64,
    refused: AtomicU64,
}

/// Progress counters shared between a program, its machines and the run. They survive crashes and never
/// influence a machine.
#[derive(Debug, Clone, Default)]
pub struct Gauge(Arc<Cells>);

impl Gauge {
    /// Returns whether the workload is done. For [`super::Setup`], all topics exist; for
    /// [`super::ProduceLoad`], no more records will be sent and all have completed.
    pub fn is_done(&self) -> bool {
        self.0.is_done.load(Ordering::Relaxed)
    }

    /// Returns the number of records that the producer accepted.
    pub fn accepted(&self) -> u64 {
        self.0.accepted.load(Ordering::Relaxed)
    }

    /// Returns the number of records that the producer did not accept within `max.block.ms`.
    pub fn refused(&self) -> u64 {
        self.0.refused.load(Ordering::Relaxed)
    }

    pub(super) fn set_done(&self, is_done: bool) {
        self.0.is_done.store(is_done, Ordering::Relaxed);
    }

    pub(super) fn count_accepted(&self, records: u64) {
        self.0.accepted.fetch_add(records, Ordering::Relaxed);
    }

    pub(super) fn count_refused(&self) {
        self.0.refused.fetch_add(1, Ordering::Relaxed);
    }
}
