//! Branch points: a run that repeats another up to an event and then diverges.

use crate::nemesis::SuppressedFaults;
use crate::seed::Seed;

/// A branch point: the event at which a run diverges from its plan, and how it continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BranchPoint {
    /// The run is unchanged until the end of the step that contains this event.
    pub after: u64,
    /// The new seed for the network, the disks and programs that boot later. Running programs and faults keep
    /// their random streams.
    pub seed: Seed,
    /// The faults that are disabled from the branch point on. A single fault is disabled for the whole run.
    pub left_out: SuppressedFaults,
}
