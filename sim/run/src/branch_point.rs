//! Branch points: a run that repeats another up to an event and then diverges.

use plan::seed::Seed;

/// A branch point: the event at which a run diverges from its plan, and how it continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BranchPoint {
    /// The run is unchanged until the end of the step that contains this event.
    pub after: u64,
    /// The new seed for the network, the disks and programs that boot later. Running programs and faults keep
    /// their random streams.
    pub seed: Seed,
}

impl BranchPoint {
    /// Returns the branch point for the further cluster with this index. Each cluster reaches it in a step of its own,
    /// so each has another seed.
    pub(super) fn for_cluster(self, cluster: usize) -> BranchPoint {
        BranchPoint { seed: Seed(self.seed.derive(&format!("cluster/{cluster}"))), ..self }
    }
}
