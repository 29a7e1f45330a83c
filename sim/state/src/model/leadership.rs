//! What the leaders of one log have done: how the newest took over, when they committed, and with how many copies.

use broker::ids::{LeaderEpoch, NO_EPOCH, NodeId, Offset};
use broker::time::{Duration, Instant};
use broker::trace::PartitionSnapshot;
use plan::HostId;

use super::ContributingEvent;
use crate::effective_min_isr;

/// The steps by which a replica last became the leader of a log.
#[derive(Debug, Clone)]
pub struct Takeover {
    /// The host that last began to lead in the newest epoch.
    pub(super) newest_leader: Option<HostId>,
    /// The newest epoch that a leader has begun.
    pub started_epoch: LeaderEpoch,
    /// The newest epoch during which a broker began to lead without a new leader epoch, as a restarted leader
    /// can.
    pub resumed_epoch: LeaderEpoch,
    /// The event at which a replica last became the leader.
    pub event: u64,
    /// The time at which the newest leader's high watermark reached the start of its epoch.
    pub caught_up_at: Option<Instant>,
}

impl Default for Takeover {
    fn default() -> Takeover {
        Takeover {
            newest_leader: None,
            started_epoch: NO_EPOCH,
            resumed_epoch: NO_EPOCH,
            event: 0,
            caught_up_at: None,
        }
    }
}

/// Since when a log's high watermark is due to move.
#[derive(Debug, Clone, Default)]
pub struct CommitProgress {
    /// Since when a leader has had records above its high watermark without advancing it.
    uncommitted_since: Option<Instant>,
}

impl CommitProgress {
    /// How long uncommitted records count as in flight. After that they count as stuck.
    const MAX_IN_FLIGHT_TIME: Duration = Duration::from_secs(1);

    /// Returns whether the leader has uncommitted records that are recent enough to count as in flight.
    pub fn has_recent_uncommitted(&self, now: Instant) -> bool {
        self.uncommitted_since.is_some_and(|since| now - since < Self::MAX_IN_FLIGHT_TIME)
    }

    /// Records that a leader has appended records that are not yet committed.
    pub fn record_leader_append(&mut self, now: Instant) {
        self.uncommitted_since.get_or_insert(now);
    }

    /// Records that the newest epoch's leader has committed everything below `high_watermark`.
    pub fn record_commit(&mut self, high_watermark: Offset, leader_end: Offset, now: Instant) {
        self.uncommitted_since = (high_watermark < leader_end).then_some(now);
    }
}

/// The number of copies that a partition's committed records are guaranteed to have, and what has lowered it.
#[derive(Debug, Clone)]
pub struct Copies {
    /// The number of replicas that have, or had until they lost it, every committed record:
    /// `min.insync.replicas` while the ISR is that large, and at most the number of replicas.
    pub guaranteed: usize,
    /// The event at which a leader committed under an old, lower `min.insync.replicas`, so that eligible
    /// replicas may lack committed records. Cleared once enough replicas are in sync again.
    pub committed_under_old_min_isr: Option<ContributingEvent>,
    /// The setting whose change cleared the eligible leader replicas. Kept while the ISR is too small.
    pub elr_cleared_by: Option<&'static str>,
    /// The replicas that have been eligible ever since that feature was disabled. An unclean shutdown no longer removes them.
    pub stale_elr: Vec<NodeId>,
    /// The fewest replicas that the partition ever had.
    pub fewest_replicas: usize,
    /// The most replicas that the partition ever had.
    pub most_replicas: usize,
}

impl Default for Copies {
    fn default() -> Copies {
        Copies {
            guaranteed: usize::MAX,
            committed_under_old_min_isr: None,
            elr_cleared_by: None,
            stale_elr: Vec::new(),
            fewest_replicas: usize::MAX,
            most_replicas: 0,
        }
    }
}

impl Copies {
    /// Applies a committed partition registration. Added replicas do not count as copies until they are in sync.
    pub(super) fn update(&mut self, state: &PartitionSnapshot) {
        let min_isr = effective_min_isr(state).max(1);
        if state.isr.len() >= min_isr {
            self.guaranteed = min_isr;
            self.elr_cleared_by = None;
            self.committed_under_old_min_isr = None;
        }
        self.guaranteed = self.guaranteed.min(min_isr);
        self.fewest_replicas = self.fewest_replicas.min(state.replicas.len());
        self.most_replicas = self.most_replicas.max(state.replicas.len());
        self.stale_elr.retain(|node| state.elr.contains(node));
    }
}
