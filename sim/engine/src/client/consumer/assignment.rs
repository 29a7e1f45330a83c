//! What a consumer reads when somebody else decides it: a group.

use broker::ids::{LeaderEpoch, Offset, TopicPartition};

use super::fetcher::Consumer;
use super::position::{Position, Stage};
use crate::client::config::OffsetReset;
use crate::history::{HistoryEvent, PositionReason};
use crate::host::Outputs;

impl Consumer {
    /// Reads this partition too from now on: from the offset that its group has committed, with the leader epoch of the
    /// record before it; `None`: by `auto.offset.reset`.
    pub fn start(&mut self, number: i32, committed: Option<(Offset, LeaderEpoch)>, out: &mut Outputs) {
        let is_free = self.config.auto_offset_reset == OffsetReset::None;
        let stage = if is_free { Stage::Unset } else { Stage::Reset(PositionReason::Start) };
        let mut position = Position::new(stage);
        if let Some((offset, epoch)) = committed {
            let reason = PositionReason::Committed;
            self.cluster.saw_epoch(&self.name(number), epoch);
            // It is not known to be good under the leader: the position is validated (KIP-320).
            position.move_to(offset, epoch, None);
            out.history.push(HistoryEvent::Positioned { partition: self.name(number), offset, reason });
        }
        self.positions.insert(number, position);
        self.assigned.get_or_insert_default().push(number);
        self.changed.insert(number);
        // The position does not know the leader yet.
        self.version = 0;
    }

    /// Reads this partition no more.
    pub fn stop(&mut self, number: i32) {
        self.fetch_from(number, None);
        self.positions.remove(&number);
        self.assigned.iter_mut().for_each(|assigned| assigned.retain(|other| *other != number));
    }

    /// Is there a partition of which nobody says where to begin?
    pub fn lacks_offset(&self) -> bool {
        self.positions.values().any(|position| position.stage == Stage::Unset)
    }

    /// Goes on at this offset, with the leader epoch of the record before it, if the partition is being read (`seek`).
    pub fn seek(&mut self, number: i32, (offset, epoch): (Offset, LeaderEpoch), out: &mut Outputs) {
        let Some(position) = self.positions.get_mut(&number).filter(|position| position.is_known()) else {
            return;
        };
        position.move_to(offset, epoch, position.leader);
        let reason = PositionReason::Sought;
        out.history.push(HistoryEvent::Positioned { partition: self.name(number), offset, reason });
        self.changed.insert(number);
        // The leader may have changed since.
        self.version = 0;
    }

    /// Whether it delivers nothing of this partition and asks for nothing of it (`pause`, `resume`).
    pub fn pause(&mut self, number: i32, is_paused: bool) {
        if let Some(position) = self.positions.get_mut(&number).filter(|p| p.is_paused != is_paused) {
            position.is_paused = is_paused;
            self.changed.insert(number);
        }
    }

    /// The next offset of every partition that has a position, and the leader epoch of the record before it.
    pub fn positions(&self) -> Vec<(TopicPartition, Offset, LeaderEpoch)> {
        let known = self.positions.iter().filter(|(_, position)| position.is_known());
        known.map(|(number, p)| (self.name(*number), p.offset, p.offset_epoch)).collect()
    }
}
