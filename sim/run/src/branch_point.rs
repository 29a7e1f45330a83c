//! Branch points: a run that repeats another up to an event and then diverges.

use engine::nemesis::SuppressedFaults;
use plan::Plan;
use plan::seed::Seed;

/// A branch point: the event at which a run diverges from its plan, and how it continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BranchPoint {
    /// The run is unchanged until the end of the step that contains this event.
    pub after: u64,
    /// The new seed for the network, the disks and programs that boot later. Running programs and faults keep
    /// their random streams.
    pub seed: Seed,
    /// The faults that are disabled from the branch point on. A single fault is disabled for the whole run. Its index
    /// counts the faults of all clusters, in the order of [`Plan::clusters`].
    pub left_out: SuppressedFaults,
}

impl BranchPoint {
    /// Returns the branch point for the further cluster with this index. Each cluster reaches it in a step of its own,
    /// so each has another seed.
    pub(super) fn for_cluster(self, cluster: usize, first: &Plan) -> BranchPoint {
        let earlier = first.clusters().take(cluster).map(|plan| plan.faults.len()).sum();
        let left_out = match self.left_out {
            SuppressedFaults::Fault(index) => {
                index.checked_sub(earlier).map_or(SuppressedFaults::Nothing, SuppressedFaults::Fault)
            }
            other => other,
        };
        BranchPoint { seed: Seed(self.seed.derive(&format!("cluster/{cluster}"))), left_out, ..self }
    }
}
