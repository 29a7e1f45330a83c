//! The offsets of one replica, as its node reports them.

use broker::ids::{LeaderEpoch, Offset};
use broker::trace::Observation;

/// One replica's log.
#[derive(Debug, Clone, Copy, Default, Hash)]
pub struct ReplicaOffsets {
    /// The log start offset, which may not be on the disk yet.
    pub log_start: Offset,
    /// The high watermark.
    pub high_watermark: Offset,
    /// The log end offset.
    pub log_end: Offset,
    /// The offset up to which the log was last flushed.
    pub flushed: Offset,
    /// The highest high watermark that the replica ever had.
    pub committed: Offset,
    /// The first offset of an open transaction.
    pub first_unstable_offset: Option<Offset>,
    /// The epoch in which the replica believes that it is the leader.
    pub leads: Option<LeaderEpoch>,
}

impl ReplicaOffsets {
    /// Applies an event of this replica.
    pub fn observe(&mut self, observation: &Observation) {
        match *observation {
            Observation::LogOpened { log_start, log_end, high_watermark, .. } => {
                *self = ReplicaOffsets {
                    log_start,
                    high_watermark,
                    log_end,
                    first_unstable_offset: None,
                    leads: None,
                    ..*self
                }
            }
            Observation::LogCreated { .. } | Observation::LogDeleted { .. } => {
                *self = ReplicaOffsets { committed: self.committed, ..ReplicaOffsets::default() }
            }
            Observation::BecameLeader { leader_epoch, .. } => self.leads = Some(leader_epoch),
            Observation::Appended { batch, .. } => self.log_end = batch.last_offset + 1,
            Observation::Truncated { to, .. } => {
                self.log_start = self.log_start.min(to);
                self.log_end = to;
                self.high_watermark = self.high_watermark.min(to);
            }
            Observation::LogStartAdvanced { to, .. } => self.log_start = to,
            Observation::HighWatermark { to, log_end, .. } => {
                self.high_watermark = to;
                self.log_end = log_end;
                self.committed = self.committed.max(to);
            }
            Observation::Flushed { up_to, .. } => self.flushed = up_to,
            Observation::FirstUndecided { offset, .. } => self.first_unstable_offset = offset,
            _ => {}
        }
    }
}
