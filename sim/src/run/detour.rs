//! A run that is the same up to a moment, and another one from there.

use crate::nemesis::LeftOut;
use crate::seed::Seed;

/// Where a run leaves its way, and how it goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Detour {
    /// Everything is as ever until the end of the step with this event.
    pub after: u64,
    /// Network, disks, and programs that boot later draw from this one. Programs that run and faults keep their dice.
    pub seed: Seed,
    /// Faults that do nothing from then on; a single one does nothing at all.
    pub left_out: LeftOut,
}
