//! Assignment, seek and pause operations, used when a group decides what the consumer reads.

use broker::ids::{LeaderEpoch, NO_EPOCH, Offset, TopicPartition};
use broker::wire::ClientError;
use plan::config::OffsetReset;
use plan::history::{HistoryEvent, PositionReason};

use super::fetcher::Consumer;
use super::position::{Position, Stage};
use crate::host::Outputs;

impl Consumer {
    /// Adds a partition to the assignment. `committed` is the group's committed offset with the leader epoch
    /// of the preceding record; with `None`, `auto.offset.reset` applies.
    pub fn assign(&mut self, number: i32, committed: Option<(Offset, LeaderEpoch)>, out: &mut Outputs) {
        let mut position = Position::new(self.initial_stage());
        if let Some((offset, epoch)) = committed {
            let epoch = if self.library.behaviour().validates_position { epoch } else { NO_EPOCH };
            let reason = PositionReason::Committed;
            self.cluster.update_last_seen_epoch(&self.topic_partition(number), epoch);
            // No leader is given, so the position gets validated (KIP-320).
            position.move_to(offset, epoch, None);
            out.history.push(HistoryEvent::Positioned {
                partition: self.topic_partition(number),
                offset,
                reason,
            });
        }
        self.positions.insert(number, position);
        self.assigned.get_or_insert_default().push(number);
        self.changed.insert(number);
        // The position does not know its leader yet.
        self.applied_metadata = None;
    }

    /// Removes a partition from the assignment.
    pub fn unassign(&mut self, number: i32) {
        self.fetch_from(number, None);
        self.positions.remove(&number);
        if let Some(assigned) = &mut self.assigned {
            assigned.retain(|other| *other != number);
        }
    }

    /// Returns the stage of a partition without a committed offset.
    pub(super) fn initial_stage(&self) -> Stage {
        match self.config.auto_offset_reset {
            OffsetReset::None => Stage::Unset,
            _ => Stage::Reset(PositionReason::Start),
        }
    }

    /// Returns the exception that `poll` throws, and that ends an application. Only the Java client throws any.
    pub fn exception(&self) -> Option<ClientError> {
        if !self.library.is_java() {
            return None;
        }
        self.exception.or(self.lacks_offset().then_some(ClientError::NoOffset))
    }

    /// Returns whether a partition has neither a committed offset nor a reset policy.
    pub fn lacks_offset(&self) -> bool {
        self.positions.values().any(|position| position.stage == Stage::Unset)
    }

    /// Moves a partition's position, if it has one, to this offset and the leader epoch of the preceding
    /// record (`seek`).
    pub fn seek(&mut self, number: i32, offset: Offset, epoch: LeaderEpoch, out: &mut Outputs) {
        let Some(position) = self.positions.get_mut(&number).filter(|position| position.is_known()) else {
            return;
        };
        position.move_to(offset, epoch, position.leader);
        let reason = PositionReason::Sought;
        out.history.push(HistoryEvent::Positioned {
            partition: self.topic_partition(number),
            offset,
            reason,
        });
        self.changed.insert(number);
        // The leader may have changed since.
        self.applied_metadata = None;
    }

    /// Pauses or resumes fetching and delivery of a partition (`pause`, `resume`).
    pub fn pause(&mut self, number: i32, is_paused: bool) {
        if let Some(position) = self.positions.get_mut(&number).filter(|p| p.is_paused != is_paused) {
            position.is_paused = is_paused;
            self.changed.insert(number);
        }
    }

    /// Returns, for every partition with a position, the next offset and the leader epoch of the preceding
    /// record.
    pub fn positions(&self) -> Vec<(TopicPartition, Offset, LeaderEpoch)> {
        let positioned = self.positions.iter().filter(|(_, position)| position.is_known());
        positioned.map(|(number, p)| (self.topic_partition(*number), p.offset, p.offset_epoch)).collect()
    }
}
