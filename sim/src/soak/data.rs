//! Adds work that takes time in proportion to data to a random scenario.

use scenarios::model::{DiskMode, Fault, FaultAction, Operation};

use super::{Kind, SimRng};

/// Makes slow disks block appends and, unless the plan must be safe, throttles reassignments. Returns a
/// `[data]` table whose work takes a few seconds.
pub(super) fn add(kind: Kind, faults: &mut [Fault], rng: &mut SimRng) -> String {
    for fault in faults {
        match &mut fault.action {
            FaultAction::Disk(disk) if disk.mode == DiskMode::SlowSync => disk.mode = DiskMode::Slow,
            FaultAction::Operate { operation: Operation::Reassign { throttle, .. }, .. }
                if kind == Kind::Any =>
            {
                *throttle = Some(rng.pick(&[100, 10_000]));
            }
            _ => {}
        }
    }
    let keys = ["unflushed", "offsets_partition", "transactions_partition", "task_state"];
    let lines = keys.map(|key| format!("{key} = \"{}MB\"\n", rng.pick(&[0, 150, 500])));
    format!("\n[data]\n{}", lines.concat())
}
