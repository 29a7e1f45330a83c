//! The settle phase's wait for slow members to commit what they have received. Without it the run would end during
//! a long poll, before it shows whether the member is removed from its group and gets the same records again.

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::{Duration, Instant};
use plan::history::HistoryEvent;
use plan::{HostId, Plan, PlannedMember};

/// The time that is allowed for a rebalance between two polls. Source: ours.
const REBALANCE_TIME: Duration = Duration::from_secs(30);

/// The progress of a group in a partition.
#[derive(Debug, Default)]
struct Progress {
    received: Offset,
    committed: Offset,
    /// Until when the run waits for `received` to be committed.
    due: Instant,
}

/// The records that slow members have received and not committed.
#[derive(Debug)]
pub(super) struct ProcessingWait {
    /// Each slow member, with the time and the number of records of its last poll.
    members: VecMap<HostId, (PlannedMember, Instant, u64)>,
    partitions: VecMap<(String, TopicPartition), Progress>,
}

impl ProcessingWait {
    pub fn new(plan: &Plan) -> ProcessingWait {
        // A stream thread reports by itself that it has uncommitted work.
        let members = plan
            .slow_members()
            .filter(|one| one.stream.is_none())
            .map(|one| (one.host, (one.clone(), Instant::ZERO, 0)));
        ProcessingWait { members: members.collect(), partitions: VecMap::new() }
    }

    /// Processes an event of a client.
    pub fn observe(&mut self, host: HostId, event: &HistoryEvent, now: Instant) {
        let Some((member, polled_at, count)) = self.members.get_mut(&host) else { return };
        let group = &member.group;
        match event {
            HistoryEvent::Polled { partition, records, .. } => {
                *count = records.len() as u64 + if *polled_at == now { *count } else { 0 };
                *polled_at = now;
                let wait = Duration::from_micros(member.processing_us(*count)) * 2 + REBALANCE_TIME;
                let progress = self.partitions.entry((group.clone(), partition.clone())).or_default();
                if let Some((last, _)) = records.last().filter(|(last, _)| *last >= progress.received) {
                    (progress.received, progress.due) = (last + 1, now + wait);
                }
            }
            HistoryEvent::OffsetsCommitted { offsets, .. } => {
                for (partition, offset) in offsets {
                    self.partitions.entry((group.clone(), partition.clone())).or_default().committed =
                        *offset;
                }
            }
            _ => {}
        }
    }

    /// Returns the end of the wait, if any records are not committed.
    pub fn end(&self) -> Option<Instant> {
        self.partitions.values().filter(|one| one.committed < one.received).map(|one| one.due).max()
    }
}
