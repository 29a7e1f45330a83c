//! Translates a committed offset of the source into one of the copy (`OffsetSyncStore`).
//!
//! The kept syncs are dense near the end of the log and exponentially sparser before it (KAFKA-14666,
//! KAFKA-15202).

use broker::defects::{Defect, DefectSet};
use broker::ids::Offset;
use serde::{Deserialize, Serialize};

const SLOTS: usize = 64;

/// An offset on the source and one on the target: an offset sync, or a checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OffsetPair {
    pub upstream: Offset,
    pub downstream: Offset,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Slot {
    /// The number of earlier syncs. It distinguishes two syncs with the same offsets.
    number: u64,
    sync: OffsetPair,
}

impl Slot {
    /// Returns whether `older` is recent enough for slot `index`, behind this sync.
    fn is_near(self, older: Slot, index: usize) -> bool {
        self.sync.upstream - older.sync.upstream <= 1 << (index - 1)
    }

    /// Returns whether `older` is old enough to be worth keeping behind this sync in slot `index`.
    fn is_apart(self, older: Slot, index: usize) -> bool {
        self == older || self.sync.upstream - older.sync.upstream >= 1 << index.saturating_sub(2)
    }
}

/// The syncs that are kept of one partition, the newest first.
#[derive(Debug)]
pub(super) struct KeptSyncs([Slot; SLOTS]);

impl KeptSyncs {
    pub fn new(sync: OffsetPair) -> KeptSyncs {
        KeptSyncs([Slot { number: 0, sync }; SLOTS])
    }

    /// Adds a sync. One below the newest replaces all others.
    pub fn add(&mut self, sync: OffsetPair) {
        let old = self.0;
        if sync.upstream < old[0].sync.upstream {
            return *self = KeptSyncs::new(sync);
        }
        let mut carry = Slot { number: old[0].number + 1, sync };
        let mut next = 0;
        self.0[0] = carry;
        for index in 1..SLOTS {
            let newer = self.0[index - 1];
            loop {
                let candidate = old[next];
                let is_apart = newer.is_apart(candidate, index - 1);
                let is_taken = is_apart
                    && newer.is_near(candidate, index)
                    && old.get(index + 1).is_none_or(|older| candidate.is_apart(*older, index));
                let is_skipped = !is_apart || candidate == old[next + 1];
                if is_taken {
                    carry = candidate;
                }
                next += usize::from(is_taken || is_skipped);
                if !is_skipped || next >= index {
                    break;
                }
            }
            if newer.is_near(old[index], index) {
                return;
            }
            self.0[index] = carry;
        }
    }

    /// Returns the offset on the target from which no record at or after `committed` is skipped; `None` if all
    /// kept syncs are later.
    pub fn translate(&self, committed: Offset, defects: &DefectSet) -> Option<Offset> {
        let sync = self.0.iter().map(|slot| slot.sync).find(|sync| sync.upstream <= committed)?;
        let distance = committed - sync.upstream;
        let step = if defects.has(Defect::TranslationAddsDistance) { distance } else { distance.min(1) };
        Some(sync.downstream.saturating_add(step))
    }
}
